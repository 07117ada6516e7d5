//! Options, return values and documentation of `pve_leave_plan_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::limits;
use module_support::shared_spec::{CLUSTER_NAME, NODE, TIMEOUT_RANGE};
use serde::Deserialize;

use super::plan::Plan;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes in the inventory, with the facts of those that responded.
    #[option(options = &NODE, max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// Names of the nodes that leave.
    pub leave: Vec<String>,
    /// Names of the leaving nodes that are neither in the inventory nor in the cluster.
    #[option(default = [])]
    pub unknown: Vec<String>,
    /// Fail if a leaving node did not respond.
    #[option(default = false)]
    pub reachable: bool,
    /// Whether the nodes rejoin immediately, in which case they may keep shared storages.
    #[option(default = false)]
    pub returns: bool,
    /// Whether the guests of the leaving nodes are migrated to the other nodes.
    #[option(default = false)]
    pub migrate: bool,
    /// IDs of the guests that stay on the leaving nodes.
    #[option(default = [], max_items = limits::GUESTS)]
    pub guests: Vec<u32>,
    /// Whether the inventory has a QNetd host that the cluster may use.
    #[option(default = false)]
    pub has_qnetd: bool,
    /// The hosts that the play does not target.
    #[option(default = [], max_items = limits::HOSTS)]
    pub excluded: Vec<String>,
    /// IDs of the separation and removal checks to ignore.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Whether HA may be disarmed.
    #[option(default = false)]
    pub disarm: bool,
    /// Timeout in seconds, applied separately to each node's separation and to its removal.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    #[result(flatten)]
    pub plan: Plan,
}

/// The module's specification, from which its documentation is generated.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module never changes anything."],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_reset", "Separates a node."),
        SeeAlso::Module("sddc.pve.pve_cluster_member", "Removes a node from the cluster."),
    ],
    former_name: Some("pve_leave_plan"),
    ..Spec::new(
        "pve_leave_plan_info",
        "Plan how nodes leave a Proxmox VE cluster",
        &[
            "Each reachable node separates itself, and is then removed by a member. Fails if no quorate member \
             remains.",
        ],
    )
}
.strip_docs();
