//! The table of `pve_datacenter`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Opt, Options, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{
    AUDIT, AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, MSG, NODE, PORTS, REQUIRES_ROOT, TIMEOUT_RANGE, STEPS,
};
use serde::Deserialize;
use serde_json::Value;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// Network over which guests move, as in V(10.10.2.0/24), or V(absent). Whether that is encrypted stays as it is.
    pub migration_network: Option<String>,
    /// Who gets all of Proxmox VE's notifications, by the target C(sddc-mail) and the matcher C(sddc-all). Needs Proxmox
    /// VE 8.1.
    ///
    /// Conditions that you add to the matcher stay. So does Proxmox VE's C(default-matcher), which mails C(root@pam).
    #[option(options = MAIL)]
    pub mail: Option<Value>,
    /// Whether this node sends Proxmox VE's test message, unless it has done so with the same O(mail). The task fails if
    /// the server refuses it.
    #[option(default = true)]
    pub test_mail: bool,
    /// Storage to which the job C(sddc-nightly) backs up all guests. V(absent) removes the job, and no backup.
    ///
    /// What you add to the job stays, such as guests that it leaves out.
    pub backup_storage: Option<String>,
    /// When the job runs, in the nodes' time zone, as in V(sat 21:30).
    #[option(default = "02:00")]
    pub backup_schedule: String,
    /// Which backups of each guest are kept, as in V(keep-last=3,keep-monthly=6) or V(keep-all=1). B(The job deletes all
    /// others) on its storage that are not protected, whoever has made them.
    ///
    /// Without it, a job stays as it is, and a new one has V(keep-daily=7,keep-weekly=4). Required where the job begins
    /// to use a storage that has backups.
    pub backup_keep: Option<String>,
    /// All nodes with their facts, which have their addresses in the migration network.
    #[option(options = &NODE, default = [], most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// Checks that may fail, by id.
    #[option(choices = ["migration-network", "mail-server", "backup-schedule", "backup-storage", "backup-shared"])]
    #[option(default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds for all changes. Each takes one or two.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const MAIL: &[Opt] = &[
    Opt::new("to", Kind::List, &["Addresses that get the mail."]).elements(Kind::Str).default("[]"),
    Opt::new("sender", Kind::Str, &["Address that it comes from."]).default_text("root@localhost"),
    Opt::new("server", Kind::Str, &["Name or address of the mail server."]).default_text("localhost"),
    Opt::new("port", Kind::Int, &["Its port."]).range(PORTS).default("25"),
    Opt::new(
        "mode",
        Kind::Str,
        &["Whether the connection is in clear text, switches to TLS, or begins with TLS."],
    )
    .choices(&["insecure", "starttls", "tls"])
    .default_text("insecure"),
    Opt::new("login", Kind::Str, &["Login at the mail server."]),
    Opt::new("password", Kind::Str, &["Its password."]).no_log(),
    Opt::new("state", Kind::Str, &["V(absent) removes the target and the matcher."])
        .choices(&["present", "absent"])
        .default_text("present"),
];

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks, and says what would be changed. Sends no mail."],
    supports_diff: true,
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("did", Kind::List, &["What was changed, or would be in check mode, one line each."])
            .elements(Kind::Str)
            .sample(r#"["migrate guests over 10.10.2.0/24", "back up all guests to nas at 02:00"]"#),
        CHECKS,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "What is not named stays as it is.",
        "Each node checks for itself: run this in check mode on every member first, as the role C(sddc.pve.datacenter) does.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_validate", "Names guests without a recent backup.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_datacenter",
        "Set the migration network, the mail and the nightly backup of a Proxmox VE cluster",
        &[
            "Checks first whether the settings would work on this node, and changes nothing where they would not.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Back up all guests each night, and mail how it went
  sddc.pve.pve_datacenter:
    cluster_name: sddc-cluster
    migration_network: 10.10.2.0/24
    mail:
      to: [admin@example.org]
      sender: cluster@example.org
    backup_storage: nas
    backup_keep: keep-daily=7,keep-monthly=6
  run_once: true
"#;
