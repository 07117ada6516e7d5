//! The options, return values and documentation of `pve_cluster_recover`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeSet;

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, NODE, REQUIRES_ROOT, TIMEOUT_RANGE};
use module_support::steps::Timing;
use serde::Deserialize;

use crate::recovery::Action;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes of the cluster, with facts for those that were reachable.
    #[option(options = &NODE, max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// Whether to apply the safe remedies. The module only applies those for the node that it runs on, so run it on
    /// every node. If this is disabled, nothing is changed.
    #[option(default = false)]
    pub apply: bool,
    /// Whether to display RV(report).
    #[option(default = false)]
    pub show: bool,
    /// How a playbook is started in the commands of RV(report), for example V(ansible-playbook -i hosts.ini).
    #[option(default = "ansible-playbook")]
    pub playbook_command: String,
    /// The RV(report) from before the safe remedies were applied. If one of its problems remains, the same remedy is
    /// not advised again.
    pub attempted: Option<Vec<String>>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Timeout for the remedies on this node, in seconds.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = Timing)]
pub struct Output {
    /// The problems found in the cluster, in the order in which they should be repaired.
    pub diagnoses: Vec<Diagnosis>,
    /// The diagnosis as lines of text: a table of the members that each node is connected to, followed by each problem
    /// and its remedy.
    pub report: Vec<String>,
    /// The text that is displayed on the screen, if O(show) is enabled.
    pub shown: String,
    /// The nodes on which O(apply) has remedies to apply.
    pub apply_on: BTreeSet<String>,
    /// The nodes that never came online and should be removed.
    pub withdraw: Vec<String>,
    /// The members that have no certificate.
    pub mend: Vec<String>,
    /// The member whose configuration is authoritative, or C(null) if there is none.
    pub member: Option<String>,
    /// The remedies that were applied on this node.
    pub applied: Vec<String>,
}

/// A problem with its remedy.
#[derive(Returns)]
pub struct Diagnosis {
    /// V(unreachable), V(not-known), V(unknown-node), V(unfinished-operation), V(broken-configuration),
    /// V(other-cluster), V(address-not-local), V(remnants), V(two-quorate-parts), V(no-quorum), V(forced-quorum),
    /// V(duplicate-nodeid), V(renamed), V(removed), V(not-reloaded), V(half-member), V(authkey-differs),
    /// V(older-configuration), V(service-down), V(cut-off), V(old-address), V(incomplete-member),
    /// V(newer-configuration), V(stale-addresses) or V(corosync-only).
    pub id: &'static str,
    /// The affected node. Empty if the problem concerns the whole cluster.
    pub node: String,
    /// A description of the problem.
    pub finding: String,
    /// How to fix the problem.
    pub remedy: String,
    /// How the remedy is applied. This module applies V(settle), V(adopt), V(share_config), V(reload), V(start),
    /// V(restart) and V(restart_corosync) on the affected node. M(sddc.pve.pve_cluster_trust) applies V(mend) on the
    /// affected node, and M(sddc.pve.pve_cluster_member) applies V(withdraw) on a member. V(person) requires a decision
    /// by the administrator.
    #[result(kind = Str)]
    pub action: Action,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Reports which remedies would be applied on this node."],
    notes: &[
        "The configuration of a quorate member is authoritative. If no member is quorate, a newer corosync.conf is \
         only distributed if every node in it has responded. Otherwise the unreachable nodes may be the working \
         cluster, and the reachable ones an isolated partition.",
        "This module never lowers the expected votes and never removes a member. M(sddc.pve.pve_cluster_quorum) does \
         that on explicit request.",
        "If a failed join with a duplicate node ID has cost the cluster its quorum, that node is removed from \
         corosync.conf, provided that every configured node has responded and HA is not active on any of them.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers the facts for O(nodes[].info)."),
        SeeAlso::Module("sddc.pve.pve_cluster_validate", "Verifies that the cluster is healthy again."),
    ],
    requirements: &[REQUIRES_ROOT],
    ..Spec::new(
        "pve_cluster_recover",
        "Diagnose a broken Proxmox VE cluster and apply safe remedies",
        &[
            "Diagnoses a cluster from the facts of all nodes. It reports partitions, differing configurations, loss \
             of quorum, stuck or partial joins, interrupted operations and stopped services.",
            "With O(apply=true), the module resumes or rolls back interrupted operations, replaces an outdated \
             corosync.conf with the cluster's, reloads or restarts corosync if it missed a change, and starts services. Any \
             problem that cannot be distinguished from a network partition is left to the administrator, with the \
             commands to run.",
        ],
    )
}
.strip_docs();
