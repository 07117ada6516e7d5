//! The Ansible modules of this crate, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_maintenance;
pub mod pve_retire;
pub mod pve_shutdown;
pub mod pve_start;
pub mod pve_update;
pub mod pve_update_info;
pub mod pve_update_plan_info;
pub mod pve_upgrade;
pub mod pve_upgrade_ceph;
pub mod pve_upgrade_info;
pub mod pve_upgrade_plan_info;

/// The modules that this crate contributes to the `pve` binary, which runs on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[
    &pve_maintenance::MODULE,
    &pve_retire::MODULE,
    &pve_update::MODULE,
    &pve_update_info::MODULE,
    &pve_update_plan_info::MODULE,
    &pve_upgrade::MODULE,
    &pve_upgrade_info::MODULE,
    &pve_upgrade_plan_info::MODULE,
    &pve_upgrade_ceph::MODULE,
    &pve_shutdown::MODULE,
    &pve_start::MODULE,
];
