//! The Ansible modules of this crate, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_cluster_member;
pub mod pve_cluster_plan_info;
pub mod pve_cluster_reset;
pub mod pve_leave_plan_info;
pub mod pve_reset_plan_info;

/// The modules that the `pve` binary provides on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[
    &pve_cluster_member::MODULE,
    &pve_cluster_plan_info::MODULE,
    &pve_leave_plan_info::MODULE,
    &pve_reset_plan_info::MODULE,
    &pve_cluster_reset::MODULE,
];
