//! The Ansible modules of this crate, each in its own directory.

use ansible_module::AnyModule;

pub mod pve_cluster_links;
pub mod pve_cluster_quorum;
pub mod pve_cluster_recover;
pub mod pve_cluster_trust;
pub mod pve_qdevice;

/// The modules that the `pve` binary provides on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[
    &pve_qdevice::MODULE,
    &pve_cluster_links::MODULE,
    &pve_cluster_trust::MODULE,
    &pve_cluster_recover::MODULE,
    &pve_cluster_quorum::MODULE,
];
