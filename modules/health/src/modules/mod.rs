//! The Ansible modules of this area, one folder each.

use ansible_module::Module;

pub mod pve_audit_info;
pub mod pve_cluster_findings_info;
pub mod pve_cluster_info;
pub mod pve_cluster_inventory_info;
pub mod pve_cluster_validate;
pub mod pve_metrics;

/// Those of the program for nodes.
pub static ON_NODES: &[&Module] = &[
    &pve_cluster_validate::MODULE,
    &pve_cluster_info::MODULE,
    &pve_cluster_inventory_info::MODULE,
    &pve_cluster_findings_info::MODULE,
    &pve_metrics::MODULE,
    &pve_audit_info::MODULE,
];
