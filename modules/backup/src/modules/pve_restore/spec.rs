//! The options, return values and documentation of `pve_restore`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use host::SecretString;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, NODE, REQUIRES_ROOT, TIMEOUT_RANGE};
use serde::Deserialize;

use crate::modules::{CONTENT, FORKS};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The name of the cluster that the archive must belong to. If it is empty, the name in the archive is used.
    #[option(default = "")]
    pub cluster_name: String,
    #[option(like = CONTENT)]
    pub content: String,
    /// The password for the archive.
    #[option(kind = Str, no_log)]
    pub password: SecretString,
    /// Individual items to restore into a running cluster. Each is a guest ID, C(storage:NAME), or a file in
    /// C(/etc/pve) such as V(firewall/cluster.fw). If this option is omitted, this node becomes the first member of the
    /// archived cluster.
    #[option(default = [])]
    pub only: Vec<String>,
    /// All freshly installed nodes with their facts, for restoring a whole cluster.
    #[option(options = &NODE, default = [], max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// The names of archived members that are permanently lost.
    #[option(default = [])]
    pub gone: Vec<String>,
    #[option(like = FORKS)]
    pub forks: usize,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// The timeout for the whole operation, in seconds.
    #[option(default = 900, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// The names of the nodes in the restored cluster's node list.
    #[result(returned = "without O(only)")]
    pub members: Option<Vec<String>>,
    /// The names of the archived members that are not part of the restored cluster.
    #[result(returned = "without O(only)")]
    pub gone: Option<Vec<String>>,
    /// The files in C(/etc/pve) that differed from the archive.
    #[result(returned = "with O(only)")]
    pub files: Option<Vec<String>>,
}

/// The module's options and documentation.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Opens the archive, performs the same checks as a real run, and reports what would be written.",
    ],
    supports_diff: true,
    notes: &[
        "The P(sddc.pve.restore#role) role also joins the other nodes. Guests, scheduled jobs and replication do not \
         run until you use M(sddc.pve.pve_start).",
        "With O(only), a copy of each replaced file is kept in C(/var/lib/sddc-pve/replaced) on this node. The \
         module refuses to overwrite a guest that is running or locked, or a different guest with the same ID.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_backup", "Creates an archive.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_restore",
        "Restore a Proxmox VE cluster, or individual items, from an archive",
        &[
            "Restores the name, certificate authority, users, tokens, storages, guests and jobs of the archived \
             cluster on a freshly installed node. The module refuses to do so while a former member is reachable.",
        ],
    )
}
.strip_docs();
