//! The Ansible modules of this area, one folder each.

use ansible_module::Module;

pub mod pve_ha;
pub mod pve_ha_disarm;

/// Those of the program for nodes.
pub static ON_NODES: &[&Module] = &[&pve_ha::MODULE, &pve_ha_disarm::MODULE];
