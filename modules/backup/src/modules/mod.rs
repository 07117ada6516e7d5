//! The Ansible modules of this area, one folder each.

use ansible_module::{Kind, Module, Opt};

pub mod pve_backup;
pub mod pve_backup_info;
pub mod pve_reinstate;
pub mod pve_restore;

/// Those of the program for nodes.
pub static ON_NODES: &[&Module] =
    &[&pve_backup::MODULE, &pve_backup_info::MODULE, &pve_restore::MODULE, &pve_reinstate::MODULE];

const CONTENT: Opt = Opt::new(
    "content",
    Kind::Str,
    &["The archive's file in base64, as M(ansible.builtin.slurp) returns it. The file has at most 20 MiB."],
)
.required();
const FORKS: Opt = Opt::new(
    "forks",
    Kind::Int,
    &["How many hosts the controller speaks with at once. Nodes that bring quorum must join together."],
)
.default_text("5");
