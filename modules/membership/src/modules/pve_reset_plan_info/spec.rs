//! Options, return values and documentation of `pve_reset_plan_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formation::modules::pve_inventory_info::spec::HostEntry;
use module_support::limits;
use module_support::shared_spec::TIMEOUT_RANGE;
use serde::Deserialize;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Name of the cluster.
    pub cluster_name: String,
    /// The result of M(sddc.pve.pve_cluster_reset) in check mode on each node.
    #[option(kind = Dict, max_items = limits::NODES, default = [])]
    pub looks: Vec<CheckResult>,
    /// The hosts of the inventory group, in the format that M(sddc.pve.pve_inventory_info) accepts.
    #[option(max_items = limits::NODES, default = [])]
    pub hosts: Vec<HostEntry>,
    /// The hosts that are reset, if the others stay as they are.
    #[option(default = [])]
    pub selected: Vec<String>,
    /// Number of nodes that Ansible resets concurrently.
    #[option(default = 5)]
    pub forks: usize,
    /// Timeout for the reset of one node, in seconds.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// A result of `pve_cluster_reset` in check mode.
#[derive(Clone, Deserialize)]
pub struct CheckResult {
    pub node: Option<String>,
    #[serde(default)]
    pub members: Vec<String>,
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    /// Maximum time for which HA is disarmed, in seconds.
    pub lifetime: u64,
    /// Whether O(selected) consists of whole clusters that only share their name with the cluster of the other hosts.
    pub is_separate: bool,
}

/// The module's specification, from which its documentation is generated.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module never changes anything."],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_reset", "Separates a node.")],
    former_name: Some("pve_reset_plan"),
    ..Spec::new(
        "pve_reset_plan_info",
        "Plan the reset of a whole Proxmox VE cluster",
        &[
            "Fails if an online member would be left behind without quorum.",
            "If only some hosts are reset, determines whether they are a whole cluster.",
        ],
    )
}
.strip_docs();
