//! The Ansible modules for Ceph, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_ceph;
pub mod pve_ceph_info;
pub mod pve_ceph_keys;
pub mod pve_ceph_leave;
pub mod pve_ceph_plan_info;

/// The Ceph modules that the `pve` binary provides on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[
    &pve_ceph::MODULE,
    &pve_ceph_info::MODULE,
    &pve_ceph_plan_info::MODULE,
    &pve_ceph_leave::MODULE,
    &pve_ceph_keys::MODULE,
];
