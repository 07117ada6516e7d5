//! The Ansible modules of this area, one folder each.

use ansible_module::Module;

pub mod pve_access;
pub mod pve_access_info;
pub mod pve_api_address;
pub mod pve_datacenter;

/// Those of the program for nodes.
pub static ON_NODES: &[&Module] =
    &[&pve_access::MODULE, &pve_access_info::MODULE, &pve_datacenter::MODULE, &pve_api_address::MODULE];
