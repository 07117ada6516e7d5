//! The Ansible modules of this area, one folder each.

use ansible_module::Module;

mod probing;
pub mod pve_link_findings_info;
pub mod pve_link_probe;
pub mod pve_link_probe_info;
pub mod pve_node_prepare;

/// Those of the program for nodes.
pub static ON_NODES: &[&Module] = &[
    &pve_node_prepare::MODULE,
    &pve_link_probe::MODULE,
    &pve_link_probe_info::MODULE,
    &pve_link_findings_info::MODULE,
];
