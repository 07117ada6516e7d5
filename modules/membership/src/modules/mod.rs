//! The Ansible modules of this crate, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_cluster_create;
pub mod pve_cluster_join;
pub mod pve_cluster_links;
pub mod pve_cluster_member;
pub mod pve_cluster_plan_info;
pub mod pve_cluster_quorum;
pub mod pve_cluster_recover;
pub mod pve_cluster_reset;
pub mod pve_cluster_trust;
pub mod pve_inventory_info;
pub mod pve_join_credential;
pub mod pve_join_credential_info;
pub mod pve_leave_plan_info;
pub mod pve_node_lock;
pub mod pve_preflight;
pub mod pve_qdevice;
pub mod pve_reset_plan_info;

/// The modules that the `pve` binary provides on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[
    &pve_preflight::MODULE,
    &pve_cluster_create::MODULE,
    &pve_cluster_join::MODULE,
    &pve_cluster_member::MODULE,
    &pve_cluster_plan_info::MODULE,
    &pve_inventory_info::MODULE,
    &pve_join_credential::MODULE,
    &pve_join_credential_info::MODULE,
    &pve_qdevice::MODULE,
    &pve_cluster_links::MODULE,
    &pve_cluster_trust::MODULE,
    &pve_cluster_recover::MODULE,
    &pve_cluster_quorum::MODULE,
    &pve_leave_plan_info::MODULE,
    &pve_reset_plan_info::MODULE,
    &pve_cluster_reset::MODULE,
    &pve_node_lock::MODULE,
];
