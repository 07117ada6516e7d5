//! The Ansible modules in this crate, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_ha;
pub mod pve_ha_disarm;
pub mod pve_protection_info;

/// The modules included in the `pve` binary, which runs on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] =
    &[&pve_ha::MODULE, &pve_ha_disarm::MODULE, &pve_protection_info::MODULE];
