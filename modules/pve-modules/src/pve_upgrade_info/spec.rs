//! The table of `pve_upgrade_info`.

use ansible_module::{Kind, Opt, Ret, SeeAlso, Spec};
use pve::formats::inventory::WantedNode;
use serde::Deserialize;

use crate::vocabulary::{AUTHOR, CHECKS, CLUSTER_NAME, ELAPSED, MSG, NODE, ROOT, STEPS, timeout};

/// Checked arguments.
#[derive(Deserialize)]
pub(super) struct Args {
    pub(super) cluster_name: String,
    pub(super) to: u32,
    pub(super) accept: Vec<String>,
    pub(super) nodes: Vec<WantedNode>,
    pub(super) shutdown: Vec<u32>,
    pub(super) local_disks: bool,
    pub(super) ignore: Vec<String>,
    pub(super) timeout: u64,
}

pub(super) static SPEC: Spec = TABLE.as_sent();

const TABLE: Spec = Spec {
    options: &[
        CLUSTER_NAME,
        Opt::new("to", Kind::Int, &["The major release, as V(9)."]).required(),
        Opt::new("accept", Kind::List, &["Findings that you accept, by id."]).elements(Kind::Str).default("[]"),
        Opt::new("nodes", Kind::List, &["All nodes with their facts, as for M(sddc.pve.pve_maintenance)."])
            .elements(Kind::Dict)
            .options(&NODE)
            .default("[]"),
        Opt::new("shutdown", Kind::List, &["IDs of guests that may be shut down where they can't move."])
            .elements(Kind::Int)
            .default("[]"),
        Opt::new("local_disks", Kind::Bool, &["Whether disks on local storages may be copied."]).default("false"),
        Opt::new("ignore", Kind::List, &["Refusals of M(sddc.pve.pve_maintenance) to ignore, by id."])
            .elements(Kind::Str)
            .default("[]"),
        timeout("900", &["Seconds for each reading of package lists, and for Proxmox's checklist."]),
    ],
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
            &["The oldest release that Ceph runs or admits; C(null) where the node is not due, or has no daemon."],
        )
        .sample("18"),
        CHECKS,
        STEPS,
        ELAPSED,
    ],
    notes: &[
        "A finding does not fail the task: M(sddc.pve.pve_upgrade_plan_info) reports those of all nodes together.",
        "Refreshes apt's lists, and reads those of the new release into a folder of its own. Proxmox's checklist mounts \
         containers that are off, to look into them.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_upgrade", "Installs the release.")],
    requirements: &[ROOT],
    author: AUTHOR,
    ..Spec::new(
        "pve_upgrade_info",
        "Check a node for the next major release of Proxmox VE",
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
