//! The Ansible modules of this crate, one per directory.

use ansible_module::AnyModule;

mod probing;
pub mod pve_link_findings_info;
pub mod pve_link_probe;
pub mod pve_link_probe_info;
pub mod pve_node_prepare;

/// The modules that are built into the `pve` binary, which runs on the nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] = &[
    &pve_node_prepare::MODULE,
    &pve_link_probe::MODULE,
    &pve_link_probe_info::MODULE,
    &pve_link_findings_info::MODULE,
];
