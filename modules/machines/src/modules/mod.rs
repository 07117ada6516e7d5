//! The Ansible modules of this crate, one per directory.

use ansible_module::AnyModule;

pub mod pve_debian;
pub mod pve_network;

/// The modules in the `pve` binary, which runs on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[&pve_debian::MODULE, &pve_network::MODULE];
