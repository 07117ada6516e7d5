//! The Ansible modules in this crate, one per directory.

use ansible_module::{AnyModule, Kind, Opt};

pub mod pve_backup;
pub mod pve_backup_info;
pub mod pve_reinstate;
pub mod pve_restore;

/// The modules that the `pve` binary provides on nodes.
pub static ON_NODES: &[&dyn AnyModule<host::Node>] =
    &[&pve_backup::MODULE, &pve_backup_info::MODULE, &pve_restore::MODULE, &pve_reinstate::MODULE];

const CONTENT: Opt = Opt::new(
    "content",
    Kind::Str,
    &["The archive file in base64, as returned by M(ansible.builtin.slurp). The maximum file size is 20 MiB."],
)
.required();
const FORKS: Opt = Opt::new(
    "forks",
    Kind::Int,
    &["The number of hosts that the controller works on in parallel. The nodes that are needed for quorum must \
         join at the same time."],
)
.default_text("5");
