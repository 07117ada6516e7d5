//! The table of `pve_upgrade_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, OrDefault, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::limits;
use module_support::shared_spec::{
    LONG_TIMEOUT_RANGE, AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, MSG, NODE, REQUIRES_ROOT, STEPS,
};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The major release, as V(9).
    pub to: u32,
    /// A release of Ceph, as V(tentacle) or V(20). The node is then checked for that alone, and O(to) is of no account.
    pub ceph: Option<String>,
    /// Findings that you accept, by id.
    #[option(default = [])]
    pub accept: Vec<String>,
    /// All nodes with their facts, as for M(sddc.pve.pve_maintenance).
    #[option(options = &NODE, default = [], most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// IDs of guests that may be shut down where they can't move.
    #[option(default = [], most = limits::GUESTS)]
    pub shutdown: Vec<u32>,
    /// Whether disks on local storages may be copied.
    #[option(default = false)]
    pub local_disks: bool,
    /// Whether guests are migrated back, as in M(sddc.pve.pve_maintenance).
    #[option(default = true)]
    pub migrate_back: OrDefault<bool>,
    /// Former name of O(migrate_back). Ignored if that option is given.
    #[option(default = true)]
    pub bring_home: bool,
    /// Refusals of M(sddc.pve.pve_maintenance) to ignore, by id.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Seconds for each reading of package lists, and for Proxmox's checklist.
    #[option(default = 900, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Does the same in either mode."],
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("is_due", Kind::Bool, &["Whether the node lacks the release, and has not begun to install it."]),
        Ret::new("stage", Kind::Str, &["How far an upgrade that has begun is, as of M(sddc.pve.pve_upgrade)."]),
        Ret::new("is_in_maintenance", Kind::Bool, &["Whether the node is out of service."]),
        Ret::new("ceph_daemons", Kind::List, &["Its daemons of Ceph."])
            .elements(Kind::Str)
            .sample(r#"["osd.0", "mon.node1"]"#),
        Ret::new(
            "ceph_release",
            Kind::Int,
            &[
                "The oldest release that Ceph runs or admits; C(null) where the node is not due, or has no daemon.",
                "With O(ceph), a node without a daemon that has a source of Ceph reports the release of its packages.",
            ],
        )
        .sample("18"),
        Ret::new("ceph_newest", Kind::Int, &["The newest release that Ceph runs, or that a daemon of this node would start with."])
            .sample("19"),
        CHECKS,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "A finding does not fail the task: M(sddc.pve.pve_upgrade_plan_info) reports those of all nodes together.",
        "Refreshes apt's lists, and reads those of the new release into a folder of its own. Proxmox's checklist mounts \
         containers that are off, to look into them. Further EFI partitions are mounted read-only for a moment.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_upgrade", "Installs the release.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_upgrade_info",
        "Check a node for the next major release of Proxmox VE or Ceph",
        &["Runs Proxmox's checklist and further checks, and lets apt simulate the upgrade with the new sources."],
    )
};

const EXAMPLES: &str = r#"- name: Check each node for Proxmox VE 9
  sddc.pve.pve_upgrade_info:
    cluster_name: sddc-cluster
    to: 9
    accept: [microcode]
  register: readiness
"#;
