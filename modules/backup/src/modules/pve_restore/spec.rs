//! The table of `pve_restore`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use host::SecretString;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{
    ATTACHED, AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, NODE, OPERATION, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;

use crate::modules::{CONTENT, FORKS};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    #[option(like = CONTENT)]
    pub content: String,
    /// The archive's password.
    #[option(kind = Str, no_log)]
    pub password: SecretString,
    /// Single things to bring back into a cluster that runs: the id of a guest, C(storage:NAME), or a file of C(/etc/pve), as in
    /// V(firewall/cluster.fw). Without it, this node becomes the first member of the archive's cluster.
    #[option(default = [])]
    pub only: Vec<String>,
    /// All freshly installed nodes with their facts, for a whole cluster.
    #[option(options = &NODE, default = [], most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// Names of the archive's members that do not come back.
    #[option(default = [])]
    pub gone: Vec<String>,
    #[option(like = FORKS)]
    pub forks: usize,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for the whole operation.
    #[option(default = 900, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    check_mode_details: &["Opens the archive, refuses as a real run does, and says what would be written."],
    supports_diff: true,
    returns: &[
        MSG,
        Ret::new("members", Kind::List, &["Names of the nodes that the restored cluster lists."])
            .elements(Kind::Str)
            .returned("without O(only)"),
        Ret::new(
            "gone",
            Kind::List,
            &["Names of the archive's members that the restored cluster does not list."],
        )
        .elements(Kind::Str)
        .returned("without O(only)"),
        Ret::new("files", Kind::List, &["The files of C(/etc/pve) that differed from the archive."])
            .elements(Kind::Str)
            .returned("with O(only)"),
        ATTACHED,
        OPERATION,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "The role P(sddc.pve.restore#role) also joins the other nodes. No guest, scheduled job or replication runs before M(sddc.pve.pve_start).",
        "With O(only), a file that is replaced is kept in C(/var/lib/sddc-pve/replaced) on this node. A guest that runs or is locked is refused, and so is another guest with the same id.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_backup", "Takes an archive.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_restore",
        "Restore a Proxmox VE cluster, or single things of it, from an archive",
        &[
            "Gives a freshly installed node the name, certificate authority, users, tokens, storages, guests and jobs of the archive's cluster. \
 It refuses while a former member answers.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Bring the configuration of a guest back, from an archive that was read with slurp
  sddc.pve.pve_restore:
    cluster_name: sddc-cluster
    content: "{{ file.content | default('') }}"
    password: a long sentence from your vault
    only: ["101"]
  run_once: true
"#;
