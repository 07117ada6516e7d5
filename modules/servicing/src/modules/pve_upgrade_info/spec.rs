//! The options and documentation of `pve_upgrade_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use module_support::limits;
use module_support::shared_spec::{CLUSTER_NAME, LONG_TIMEOUT_RANGE, NODE, REQUIRES_ROOT};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::modules::pve_update::spec::ServiceState;
use crate::upgrade::Stage;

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
    #[option(default = true, aliases = &["bring_home"])]
    pub migrate_back: bool,
    /// IDs of the checks of M(sddc.pve.pve_maintenance) to ignore.
    #[option(choices = crate::modules::pve_maintenance::spec::IGNORABLE, default = [])]
    pub ignore: Vec<String>,
    /// Timeout in seconds for each refresh of the package lists, and for the Proxmox upgrade checklist.
    #[option(default = 900, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// Whether the node needs the release and has not begun to install it.
    pub is_due: bool,
    /// The stage of an upgrade in progress, as returned by M(sddc.pve.pve_upgrade).
    #[result(kind = Str)]
    pub stage: Option<Stage>,
    #[result(flatten)]
    pub service: ServiceState,
    /// The node's Ceph daemons.
    #[result(sample = ["osd.0", "mon.node1"])]
    pub ceph_daemons: Vec<String>,
    /// The oldest release that Ceph runs or still accepts. C(null) if the node is not due for an upgrade or has no
    /// daemon.
    ///
    /// With O(ceph), a node that has a Ceph package source but no daemon reports the release of its packages.
    #[result(sample = 18)]
    pub ceph_release: Option<u32>,
    /// The newest release that Ceph runs, or that a daemon on this node would start with.
    #[result(sample = 19)]
    pub ceph_newest: Option<u32>,
    /// The result of every check.
    pub checks: Vec<Finding>,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Behaves the same in check mode."],
    examples: EXAMPLES,
    notes: &[
        "A finding does not fail the task. The role P(sddc.pve.upgrade#role) reports the findings of all nodes \
         together.",
        "Refreshes the APT package lists, and downloads those of the new release into a separate directory. The \
         Proxmox upgrade checklist mounts stopped containers to inspect them. Additional EFI partitions are briefly \
         mounted read-only.",
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_upgrade", "Installs the release.")],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_upgrade_info",
        "Check a node for the next major release of Proxmox VE or Ceph",
        &[
            "Runs the Proxmox upgrade checklist and additional checks, and simulates the upgrade with APT and the \
             new package sources.",
        ],
    )
}
.strip_docs();

const EXAMPLES: &str = r#"- name: Check each node for Proxmox VE 9
  sddc.pve.pve_upgrade_info:
    cluster_name: prod
    to: 9
    accept: [microcode]
  register: readiness
"#;
