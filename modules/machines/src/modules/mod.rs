//! The Ansible modules of this area, one folder each.

use ansible_module::Module;

pub mod pve_debian;
pub mod pve_network;
pub mod pve_provision;
pub mod pve_provision_info;

/// Those of the program for nodes.
pub static ON_NODES: &[&Module] = &[&pve_debian::MODULE, &pve_network::MODULE];

/// Those of the program for hosts that install others: it has a web server.
pub static ON_INSTALLERS: &[&Module] = &[&pve_provision::MODULE, &pve_provision_info::MODULE];
