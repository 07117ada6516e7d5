//! The options, return values and documentation of `pve_reinstate`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::{BTreeMap, BTreeSet};

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, NODE, REQUIRES_ROOT};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::modules::FORKS;
use crate::reinstate::Join;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The step to run. V(plan) runs on a member and decides which nodes join. V(hold) runs on each reinstalled node
    /// and prevents its guests from starting. V(failback) runs on a member before the join and prevents HA from moving
    /// guests to the reinstalled nodes until the guests on those nodes are started. V(revoke) runs on every member and
    /// removes the root keys of the previous installations. V(replicate) runs on every member, and schedules the replication
    /// jobs to the reinstalled nodes.
    pub step: Step,
    /// The names of the reinstalled members.
    #[option(default = [])]
    pub names: Vec<String>,
    /// Those of O(names) that reported RV(is_held), for O(step=replicate). Of the jobs to the others, only the failed ones are
    /// scheduled.
    #[option(default = [])]
    pub held: Vec<String>,
    /// The names of former members that are permanently lost. Their keys are revoked too.
    #[option(default = [])]
    pub gone: Vec<String>,
    /// All nodes with their facts, for O(step=plan).
    #[option(options = &NODE, default = [], max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    #[option(like = FORKS)]
    pub forks: usize,
    /// The RV(root_keys) of all reinstalled members, for O(step=revoke). These keys are kept.
    #[option(default = [], not_secret)]
    pub root_keys: Vec<String>,
    /// The RV(known_keys) of the plan, for O(step=revoke). Keys that are not in O(root_keys) are removed, whatever
    /// their comment or options.
    #[option(default = [], not_secret)]
    pub known_keys: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
}

#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Step {
    Plan,
    Hold,
    Failback,
    Revoke,
    Replicate,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = Timing)]
pub struct Output {
    #[result(flatten, returned = "with O(step=plan)")]
    pub plan: Option<Plan>,
    /// The public keys of root on this node.
    #[result(returned = "with O(step=hold)")]
    pub root_keys: Option<Vec<String>>,
    /// Whether this node's guests are prevented from starting, by this run or by an earlier one that did not finish.
    #[result(returned = "with O(step=hold)")]
    pub is_held: Option<bool>,
}

/// The result of the step `plan`.
#[derive(Returns)]
pub struct Plan {
    /// The nodes that have yet to join, by name, in the form that M(sddc.pve.pve_cluster_member) accepts.
    pub joins: BTreeMap<String, Join>,
    /// The Ceph release for each node that had Ceph daemons, by node name.
    pub ceph: BTreeMap<String, &'static str>,
    /// The ZFS pools of the storages that each node should have, by node name.
    pub pools: BTreeMap<String, BTreeSet<String>>,
    /// The datasets of those storages that are encrypted on another member, each with such a member.
    pub encrypted: BTreeMap<String, String>,
    /// Whether the cluster has a quorum device.
    pub has_device: bool,
    /// Whether the cluster was restored from an archive and its guests have not been started since.
    pub is_restored: bool,
    /// The public keys that the cluster authorises under the names of these nodes.
    pub known_keys: Vec<String>,
}

/// The module's options and documentation.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports what would change."],
    seealso: &[SeeAlso::Module("sddc.pve.pve_start", "Starts the guests that were prevented from starting.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.1.0",
    ..Spec::new(
        "pve_reinstate",
        "Run one step of reinstating a reinstalled member of a Proxmox VE cluster",
        &[
            "The P(sddc.pve.reinstate#role) role runs these steps before and after M(sddc.pve.pve_cluster_join). The \
             member stays in the cluster's node list throughout.",
        ],
    )
}
.strip_docs();
