//! The Ansible modules for cluster-wide settings, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_access;
pub mod pve_access_info;
pub mod pve_api_address;
pub mod pve_datacenter;

/// The modules included in the `pve` binary, which runs on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] =
    &[&pve_access::MODULE, &pve_access_info::MODULE, &pve_datacenter::MODULE, &pve_api_address::MODULE];
