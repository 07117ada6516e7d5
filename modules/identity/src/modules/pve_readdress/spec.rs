//! The options, return values and documentation of `pve_readdress`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeMap;
use std::net::IpAddr;

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use formation::modules::pve_inventory_info::spec::HostEntry;
use formats::corosync_conf::LinkAddress;
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT};
use module_support::steps::Timing;
use result_docs::Documented;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::address::interfaces::Stages;
use crate::modules::{Pending, Verdict};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The step to run. V(inspect) runs on every member, and plans or refuses the change. V(begin) runs on one member,
    /// records the change and lets the firewall accept the new addresses. V(verify) runs on every member and tests the new
    /// addresses. V(switch) runs on each member in turn, and changes its files, the address that it announces and its
    /// certificate. V(redirect) makes a member's VXLAN tunnels forget the old addresses. V(finish) or V(cancel) runs on one
    /// member, and removes the unused addresses from the firewall. V(describe) reports how far a member has come.
    pub step: Step,
    /// All hosts with their facts, for O(step=inspect) and O(step=begin).
    #[option(default = [], max_items = limits::NODES)]
    pub hosts: Vec<HostEntry>,
    /// The new address of each host that moves, keyed by inventory name, for O(step=inspect) and O(step=begin).
    pub addresses: Option<BTreeMap<String, Value>>,
    /// The new default gateway of this node.
    pub gateway: Option<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
}

#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Step {
    Inspect,
    Begin,
    Verify,
    Switch,
    Redirect,
    Finish,
    Cancel,
    Describe,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    #[result(flatten, returned = "with O(step=inspect)")]
    pub verdict: Option<Verdict>,
    #[result(flatten, returned = "with O(step=inspect), if RV(is_due) is true")]
    pub moves: Option<Moves>,
    /// Whether the new addresses work.
    #[result(returned = "with O(step=verify)")]
    pub is_verified: Option<bool>,
}

/// The result fields that describe the moves.
#[derive(Returns)]
pub struct Moves {
    #[result(flatten)]
    pub pending: Pending,
    /// What happens to this node, for the summary. C(null) if it keeps its address.
    pub change: Option<String>,
    /// Whether nothing depends on the new addresses yet.
    pub is_cancellable: bool,
    /// Whether the controller is connected to the address that this node gives up.
    pub is_connected_to_old_address: bool,
    /// The interfaces of this node for M(sddc.pve.pve_network), at each stage of the move.
    pub interfaces: Stages,
    /// Whether this node has VXLAN tunnels.
    pub has_tunnels: bool,
    /// The members with their future addresses and links.
    #[result(kind = Dict)]
    pub nodes: Vec<DesiredNode>,
    /// The members with their future links, for M(sddc.pve.pve_cluster_links).
    pub link_hosts: Vec<LinkHost>,
    /// The addresses that are given up.
    pub old_addresses: Vec<IpAddr>,
    /// The members with their present addresses and links.
    #[result(kind = Dict)]
    pub current_nodes: Vec<DesiredNode>,
}

/// A member and its links.
#[derive(Serialize, Documented)]
pub struct LinkHost {
    /// The node name.
    pub host: String,
    /// The node's links.
    pub links: Option<Vec<LinkAddress>>,
}

/// The module's options and documentation.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["O(step=inspect) reports what would change. The other steps do nothing."],
    supports_diff: true,
    seealso: &[SeeAlso::Module("sddc.pve.pve_network", "Adds the new address and removes the old one.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.2.0",
    ..Spec::new(
        "pve_readdress",
        "Run one step of changing the management addresses of Proxmox VE cluster members",
        &[
            "The P(sddc.pve.readdress#role) role runs these steps around M(sddc.pve.pve_network) and M(sddc.pve.pve_cluster_links).",
        ],
    )
}
.strip_docs();
