//! The table of `pve_datacenter`.

use ansible_module::{Kind, Opt, Ret, SeeAlso, Spec};
use pve::formats::inventory::WantedNode;
use serde::Deserialize;
use serde_json::Value;

use crate::audit::Audit;
use crate::vocabulary::{AUDIT, AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, MSG, NODE, ROOT, STEPS, timeout};

/// Checked arguments.
#[derive(Deserialize)]
pub(super) struct Args {
    pub(super) cluster_name: String,
    pub(super) migration_network: Option<String>,
    pub(super) mail: Option<Value>,
    pub(super) test_mail: bool,
    pub(super) backup_storage: Option<String>,
    pub(super) backup_schedule: String,
    pub(super) backup_keep: Option<String>,
    pub(super) nodes: Vec<WantedNode>,
    pub(super) ignore: Vec<String>,
    pub(super) audit: Audit,
    pub(super) timeout: u64,
}

pub(super) static SPEC: Spec = TABLE.as_sent();

const MAIL: &[Opt] = &[
    Opt::new("to", Kind::List, &["Addresses that get the mail."]).elements(Kind::Str).default("[]"),
    Opt::new("sender", Kind::Str, &["Address that it comes from."]).default_text("root@localhost"),
    Opt::new("server", Kind::Str, &["Name or address of the mail server."]).default_text("localhost"),
    Opt::new("port", Kind::Int, &["Its port."]).default("25"),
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
    options: &[
        CLUSTER_NAME,
        Opt::new("migration_network", Kind::Str, &[
            "Network over which guests move, as in V(10.10.2.0/24), or V(absent). Whether that is encrypted stays as it is.",
        ]),
        Opt::new("mail", Kind::Dict, &[
            "Who gets all of Proxmox VE's notifications, by the target C(sddc-mail) and the matcher C(sddc-all). Needs Proxmox VE 8.1.",
            "Conditions that you add to the matcher stay. So does Proxmox VE's C(default-matcher), which mails C(root@pam).",
        ])
        .options(MAIL),
        Opt::new("test_mail", Kind::Bool, &[
            "Whether this node sends Proxmox VE's test message, unless it has done so with the same O(mail). The task fails if the \
             server refuses it.",
        ])
        .default("true"),
        Opt::new("backup_storage", Kind::Str, &[
            "Storage to which the job C(sddc-nightly) backs up all guests. V(absent) removes the job, and no backup.",
            "What you add to the job stays, such as guests that it leaves out.",
        ]),
        Opt::new("backup_schedule", Kind::Str, &["When the job runs, in the nodes' time zone, as in V(sat 21:30)."]).default_text("02:00"),
        Opt::new("backup_keep", Kind::Str, &[
            "Which backups of each guest are kept, as in V(keep-last=3,keep-monthly=6) or V(keep-all=1). B(The job deletes all others) on \
             its storage that are not protected, whoever has made them.",
            "Without it, a job stays as it is, and a new one has V(keep-daily=7,keep-weekly=4). Required where the job begins to use \
             a storage that has backups.",
        ]),
        Opt::new("nodes", Kind::List, &["All nodes with their facts, which have their addresses in the migration network."])
            .elements(Kind::Dict)
            .options(&NODE)
            .default("[]"),
        Opt::new("ignore", Kind::List, &["Checks that may fail, by id."])
            .elements(Kind::Str)
            .choices(&["migration-network", "mail-server", "backup-schedule", "backup-storage", "backup-shared"])
            .default("[]"),
        AUDIT,
        timeout("300", &["Seconds for all changes. Each takes one or two."]),
    ],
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
    requirements: &[ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_datacenter",
        "Set the migration network, the mail and the nightly backup of a Proxmox VE cluster",
        &["Checks first whether the settings would work on this node, and changes nothing where they would not."],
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
