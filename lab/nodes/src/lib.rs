//! Containers that look like Proxmox VE hosts from the network. They are used by the project's own tests and by the
//! modules `pve_lab` and `pve_lab_fault`. The crate does not depend on a checkout, and its only connection to Ansible
//! is the inventory that it writes.

pub mod access;
pub mod base;
pub mod cable;
mod cluster;
pub mod disks;
mod emulation;
pub mod engine;
mod fault;
pub mod image;
mod ipv6;
pub mod layout;
mod limits;
pub mod lock;
pub mod nodes;
pub mod privileges;
pub mod ready;
mod repository;
mod snapshot;
pub mod subnets;

pub use fault::Fault;
pub use nodes::Lab;

/// Prints a progress message to standard error.
pub fn log_progress(message: &str) {
    eprintln!("lab: {message}");
}
