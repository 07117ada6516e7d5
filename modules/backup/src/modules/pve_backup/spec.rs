//! The table of `pve_backup`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use host::SecretString;
use module_support::audit::AuditPolicy;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The archive's password, of 12 characters or more. Without it nobody can open the archive. Write it in quotes, since YAML
    /// changes unquoted numbers. White space around it, and characters that can't be seen or typed, are refused.
    #[option(kind = Str, no_log)]
    pub password: SecretString,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds in which two readings of C(/etc/pve) must be the same.
    #[option(default = 120, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    check_mode_details: &["Checks the password and the node's quorum, and returns no archive."],
    supports_diff: false,
    returns: &[
        MSG,
        Ret::new("content", Kind::Str, &["The archive, as text to be written into a file."])
            .returned("except in check mode"),
        Ret::new("name", Kind::Str, &["A name for that file, with the cluster and the time."])
            .returned("except in check mode")
            .sample(r#""sddc-cluster-20261229T101500Z.tar.gz.age""#),
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "Run it on one member with quorum. It changes nothing there but the audit trail.",
        "The archive is encrypted on the node. C(age --decrypt FILE | tar xz) opens it.",
        "The disks of guests and the data of Ceph are not in it.",
        "The role P(sddc.pve.restore#role) restores an archive.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_backup_info", "Lists the contents of an archive.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_backup",
        "Take an encrypted archive of a Proxmox VE cluster's configuration",
        &[
            "Returns all of C(/etc/pve) as it was at one moment, corosync's key, and the network and package settings of each member.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Take an archive
  sddc.pve.pve_backup:
    cluster_name: sddc-cluster
    password: a long sentence from your vault
  run_once: true
  register: archive
"#;
