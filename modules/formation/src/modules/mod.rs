//! The Ansible modules of this crate, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_cluster_create;
pub mod pve_cluster_join;
pub mod pve_inventory_info;
pub mod pve_join_credential;
pub mod pve_join_credential_info;
pub mod pve_node_lock;
pub mod pve_preflight;

/// The modules that the `pve` binary provides on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[
    &pve_preflight::MODULE,
    &pve_cluster_create::MODULE,
    &pve_cluster_join::MODULE,
    &pve_inventory_info::MODULE,
    &pve_join_credential::MODULE,
    &pve_join_credential_info::MODULE,
    &pve_node_lock::MODULE,
];
