//! From a machine to a node: the installer, Proxmox VE on Debian, and bonds, VLANs and bridges.

pub mod debian;
pub mod modules;
pub mod network;
pub mod provision;
