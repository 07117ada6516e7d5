//! The Ansible modules in this crate, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_failover;
pub mod pve_zfs;
pub mod pve_zfs_replace;

/// The modules included in the `pve` binary, which runs on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] =
    &[&pve_zfs::MODULE, &pve_zfs_replace::MODULE, &pve_failover::MODULE];
