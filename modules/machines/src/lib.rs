//! Turns a host into a Proxmox VE node: installation on top of Debian, and bonds, VLANs and bridges.

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod debian;
pub mod modules;
pub mod network;
