//! The options, return values and documentation of `pve_datacenter`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Kind, Opt, Options, Returns, SeeAlso, Spec};
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, NODE, PORTS, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;
use serde_json::Value;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The network for guest migrations, such as V(10.10.2.0/24), or V(absent) to remove the setting. The encryption
    /// setting for migrations is left unchanged.
    pub migration_network: Option<String>,
    /// Sends all Proxmox VE notifications by email, using the target C(sddc-mail) and the matcher C(sddc-all). Requires
    /// Proxmox VE 8.1 or later.
    ///
    /// Conditions that you add to the matcher are preserved, as is the built-in C(default-matcher), which sends mail to
    /// C(root@pam).
    #[option(options = MAIL)]
    pub mail: Option<Value>,
    /// Whether this node sends the Proxmox VE test message, unless it has already sent one with the same O(mail)
    /// settings. The task fails if the server rejects the message.
    #[option(default = true)]
    pub test_mail: bool,
    /// The storage to which the job C(sddc-nightly) backs up all guests. V(absent) removes the job but keeps existing
    /// backups.
    ///
    /// Options that you add to the job, such as excluded guests, are preserved. If you disable the job or select its
    /// guests yourself, it stays that way, and the module warns.
    pub backup_storage: Option<String>,
    /// The schedule of the job in the nodes' time zone, such as V(sat 21:30).
    #[option(default = "02:00")]
    pub backup_schedule: String,
    /// Which backups of each guest are kept, such as V(keep-last=3,keep-monthly=6) or V(keep-all=1). B(The job deletes
    /// all other unprotected backups) on its storage, regardless of how they were created.
    ///
    /// If omitted, an existing job keeps its retention policy. A new job uses V(keep-daily=7,keep-weekly=4), unless the
    /// storage has its own policy or is a Proxmox Backup Server. Required when the job would prune a new storage
    /// that already contains backups.
    pub backup_keep: Option<String>,
    /// All nodes with their facts, which provide the nodes' addresses in the migration network.
    #[option(options = &NODE, default = [], max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// The IDs of checks whose failure is ignored.
    #[option(choices = ["migration-network", "mail-server", "backup-schedule", "backup-storage", "backup-shared"])]
    #[option(default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout in seconds for all changes. Each change takes one or two seconds.
    #[option(default = 300, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The changes that were made or, in check mode, would be made.
    #[result(returned = "success")]
    #[result(sample = ["migrate guests over 10.10.2.0/24", "back up all guests to nas at 02:00"])]
    pub did: Option<Vec<String>>,
    /// The result of every check.
    pub checks: Vec<Finding>,
}

const MAIL: &[Opt] = &[
    Opt::new("to", Kind::List, &["The recipient addresses."]).elements(Kind::Str).default("[]"),
    Opt::new("sender", Kind::Str, &["The sender address."]).default_text("root@localhost"),
    Opt::new("server", Kind::Str, &["The host name or IP address of the mail server."])
        .default_text("localhost"),
    Opt::new("port", Kind::Int, &["The port of the mail server."]).range(PORTS).default("25"),
    Opt::new(
        "mode",
        Kind::Str,
        &["Whether the connection is unencrypted, is upgraded with STARTTLS, or uses TLS from the start."],
    )
    .choices(&["insecure", "starttls", "tls"])
    .default_text("insecure"),
    Opt::new("login", Kind::Str, &["The user name for the mail server."]),
    Opt::new("password", Kind::Str, &["The password for the mail server."]).no_log(),
    Opt::new("state", Kind::Str, &["V(absent) removes the target and the matcher."])
        .choices(&["present", "absent"])
        .default_text("present"),
];

/// The module specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Runs all checks and reports what would be changed. Does not send mail."],
    supports_diff: true,
    examples: EXAMPLES,
    notes: &[
        "Settings that are not specified are left unchanged.",
        "The checks apply only to the node that runs the module. Run it in check mode on every member first, as the \
         role C(sddc.pve.datacenter) does.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_validate", "Reports guests without a recent backup.")],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_datacenter",
        "Configure the migration network, email notifications and nightly backup of a Proxmox VE cluster",
        &[
            "Checks whether the settings would work on this node before applying them, and changes nothing if a \
             check fails.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Back up all guests every night and email the result
  sddc.pve.pve_datacenter:
    cluster_name: prod
    migration_network: 10.10.2.0/24
    mail:
      to: [admin@example.org]
      sender: cluster@example.org
    backup_storage: nas
    backup_keep: keep-daily=7,keep-monthly=6
  run_once: true
"#;
