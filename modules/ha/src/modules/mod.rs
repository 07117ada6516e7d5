//! The Ansible modules in this crate, each in its own directory.

use ansible_module::Module;

pub mod pve_ha;
pub mod pve_ha_disarm;

/// The modules included in the `pve` binary, which runs on nodes.
pub static ON_NODES: &[&Module<host::Node>] = &[&pve_ha::MODULE, &pve_ha_disarm::MODULE];
