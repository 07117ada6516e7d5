//! The Ansible modules in this crate, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_audit_info;
pub mod pve_cluster_findings_info;
pub mod pve_cluster_info;
pub mod pve_cluster_inventory_info;
pub mod pve_cluster_validate;
pub mod pve_metrics;

/// The modules that are included in the `pve` binary, which runs on the nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[
    &pve_cluster_validate::MODULE,
    &pve_cluster_info::MODULE,
    &pve_cluster_inventory_info::MODULE,
    &pve_cluster_findings_info::MODULE,
    &pve_metrics::MODULE,
    &pve_audit_info::MODULE,
];
