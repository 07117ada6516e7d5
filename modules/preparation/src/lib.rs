//! Prepares a node before it joins a cluster: installs packages, configures name resolution and time synchronisation,
//! opens firewall ports, and measures the corosync links.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod link_probe;
pub mod modules;
pub mod prepare;
