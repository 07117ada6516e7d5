//! What a node gets, and what is measured, before it is in a cluster: packages, names, time, open ports, and the links for corosync.

pub mod link_probe;
pub mod modules;
pub mod prepare;
