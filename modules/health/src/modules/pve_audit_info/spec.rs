//! The options, return values and documentation of `pve_audit_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, ELAPSED, MSG, REQUIRES_ROOT};
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The number of most recent entries to return.
    #[option(default = 50, range = 1..=1024)]
    pub count: usize,
}

/// The module specification.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module is read-only, so it behaves the same in check mode."],
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new(
            "ok",
            Kind::Bool,
            &[
                "Whether the log is intact: no line was modified or removed, and each line chains to the previous \
                 one.",
            ],
        ),
        Ret::new("lines", Kind::Int, &["The total number of lines in all files."]),
        Ret::new(
            "is_complete",
            Kind::Bool,
            &["Whether the log goes back to the first operation. If not, older lines were rotated out."],
        ),
        Ret::new("findings", Kind::List, &["The problems that were found, each with its file and line."])
            .elements(Kind::Str),
        Ret::new("files", Kind::List, &["The audit log files, oldest first."]).elements(Kind::Str),
        Ret::new("entries", Kind::List, &["The most recent entries, in chronological order."])
            .elements(Kind::Dict)
            .contains(&[
                Ret::new("time", Kind::Str, &["The time at which the operation finished, in UTC."]),
                Ret::new("node", Kind::Str, &["The node on which the operation ran."]),
                Ret::new("cluster", Kind::Str, &["The cluster name."]),
                Ret::new(
                    "operation",
                    Kind::Str,
                    &["The kind of operation, such as V(join) or V(issue_token)."],
                ),
                Ret::new("method", Kind::Str, &["The method that was used, such as V(brokered)."]),
                Ret::new("credential", Kind::Str, &["The ID of the credential that was used."]),
                Ret::new("subjects", Kind::List, &["The nodes affected by the operation."])
                    .elements(Kind::Str),
                Ret::new("who", Kind::Dict, &["The user, the sudo user and the controller's address."]),
                Ret::new("result", Kind::Str, &["V(succeeded), V(failed) or V(rolled_back)."]),
                Ret::new("duration", Kind::Float, &["The duration in seconds."]),
                Ret::new("id", Kind::Str, &["The ID of the operation's journal."]),
                Ret::new("previous", Kind::Str, &["The hash of the previous line."]),
            ]),
        ELAPSED,
    ],
    notes: &[
        "Each line contains the SHA-256 hash of the previous line, even across rotation by logrotate, and is also \
         copied to the system journal. Modified and removed lines are therefore detected, and so is truncation for as \
         long as the journal retains its copies. A root user who rewrites both is not detected. If that is a concern, \
         forward the journal to another host.",
        "C(pve audit verify) performs the same verification from a shell.",
    ],
    seealso: &[SeeAlso::Module(
        "sddc.pve.pve_cluster_join",
        "Writes to the audit log, as every operation does.",
    )],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_audit_info",
        "Read and verify the audit log of a Proxmox VE node",
        &["Returns the cluster operations that ran on this node and who started them, from \
             C(/var/log/pve-cluster-audit.jsonl) and its rotated copies. Also reports whether the log has been \
             modified."],
    )
};

const EXAMPLES: &str = r#"- name: Verify the audit log
  sddc.pve.pve_audit_info:
  register: audit
  failed_when: not audit.ok
"#;
