//! The options, return values and documentation of `pve_audit_info`.

use ansible_module::{Options, Returns, SeeAlso, Spec};
use module_support::shared_spec::REQUIRES_ROOT;
use operation::audit::log::AuditLog;
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The number of most recent entries to return.
    #[option(default = 50, range = 1..=1024)]
    pub count: usize,
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    /// The log with its most recent entries.
    #[result(flatten)]
    pub log: AuditLog,
    /// Run time of the module on the node, in seconds.
    #[result(sample = 0.041)]
    pub elapsed: f64,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module is read-only, so it behaves the same in check mode."],
    examples: EXAMPLES,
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
    ..Spec::new(
        "pve_audit_info",
        "Read and verify the audit log of a Proxmox VE node",
        &["Returns the cluster operations that ran on this node and who started them, from \
             C(/var/log/pve-cluster-audit.jsonl) and its rotated copies. Also reports whether the log has been \
             modified."],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Verify the audit log
  sddc.pve.pve_audit_info:
  register: audit
  failed_when: not audit.ok
"#;
