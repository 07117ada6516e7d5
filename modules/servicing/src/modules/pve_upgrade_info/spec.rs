//! The options and documentation of `pve_upgrade_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Kind, Options, OrDefault, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::limits;
use module_support::shared_spec::{
    AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, LONG_TIMEOUT_RANGE, MSG, NODE, REQUIRES_ROOT, STEPS,
};
use serde::Deserialize;

use crate::modules::pve_update::spec::{IS_INTERRUPTED, STAYS_IN_MAINTENANCE};

/// The module's validated arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The target major release, such as V(9).
    pub to: u32,
    /// A Ceph release, such as V(tentacle) or V(20). If set, the node is checked only for that Ceph upgrade, and O(to)
    /// is ignored.
    pub ceph: Option<String>,
    /// IDs of the findings that you accept.
    #[option(default = [])]
    pub accept: Vec<String>,
    /// All nodes with their facts, as for M(sddc.pve.pve_maintenance).
    #[option(options = &NODE, default = [], max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// IDs of guests that may be shut down if they cannot be migrated.
    #[option(default = [], max_items = limits::GUESTS)]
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
    /// IDs of the checks of M(sddc.pve.pve_maintenance) to ignore.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Timeout in seconds for each refresh of the package lists, and for the Proxmox upgrade checklist.
    #[option(default = 900, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's specification.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Behaves the same in check mode."],
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("is_due", Kind::Bool, &["Whether the node needs the release and has not begun to install it."]),
        Ret::new("stage", Kind::Str, &["The stage of an upgrade in progress, as returned by M(sddc.pve.pve_upgrade)."]),
        Ret::new("is_in_maintenance", Kind::Bool, &["Whether the node is out of service."]),
        IS_INTERRUPTED,
        STAYS_IN_MAINTENANCE,
        Ret::new("ceph_daemons", Kind::List, &["The node's Ceph daemons."])
            .elements(Kind::Str)
            .sample(r#"["osd.0", "mon.node1"]"#),
        Ret::new(
            "ceph_release",
            Kind::Int,
            &[
                "The oldest release that Ceph runs or still accepts. C(null) if the node is not due for an upgrade \
                 or has no daemon.",
                "With O(ceph), a node that has a Ceph package source but no daemon reports the release of its \
                 packages.",
            ],
        )
        .sample("18"),
        Ret::new("ceph_newest", Kind::Int, &["The newest release that Ceph runs, or that a daemon on this node would start with."])
            .sample("19"),
        CHECKS,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "A finding does not fail the task. M(sddc.pve.pve_upgrade_plan_info) reports the findings of all nodes \
         together.",
        "Refreshes the APT package lists, and downloads those of the new release into a separate directory. The \
         Proxmox upgrade checklist mounts stopped containers to inspect them. Additional EFI partitions are briefly \
         mounted read-only.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_upgrade", "Installs the release.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_upgrade_info",
        "Check a node for the next major release of Proxmox VE or Ceph",
        &["Runs the Proxmox upgrade checklist and additional checks, and simulates the upgrade with APT and the \
             new package sources."],
    )
};

const EXAMPLES: &str = r#"- name: Check each node for Proxmox VE 9
  sddc.pve.pve_upgrade_info:
    cluster_name: sddc-cluster
    to: 9
    accept: [microcode]
  register: readiness
"#;
