//! The options, return values and documentation of `pve_cluster_plan_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Options, Returns, SeeAlso, Spec};
use formation::preflight::link_networks;
use formats::excerpts::ComparedFacts;
use formats::inventory::{DesiredNode, NodeWithFacts};
use module_support::limits;
use module_support::shared_spec::{CLUSTER_NAME, NODE};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::plan::{Forecast, Request};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes of the desired cluster, in the order in which they should join. Include the facts of every node that
    /// could be reached.
    #[option(options = &NODE, max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// The name of the node that should create the cluster, or of the member that should admit the other nodes. By
    /// default, if exactly one node has guests and is not in O(with_guests), that node creates the cluster. Otherwise
    /// the first node does. In an existing cluster, the first quorate member admits the other nodes by default.
    pub primary: Option<String>,
    /// The C(totem.token_coefficient) of a new cluster in milliseconds, used for the preview of corosync.conf. Defaults
    /// to the value that C(pvecm create) writes, which is 125 since pve-cluster 9.1.0. Earlier versions do not set it.
    #[option(range = 0..=60000)]
    pub token_coefficient: Option<u32>,
    /// The network of each link by link number, such as V({0: 10.10.1.0/24, 1: 10.10.2.0/24}). Each node uses its only
    /// address in that network. A link address in O(nodes[].links) takes precedence.
    pub link_networks: Option<Map<String, Value>>,
    /// Whether HA may be disarmed while the second node joins, because the first node temporarily loses quorum. If this
    /// is disabled and HA is active, that join is refused.
    #[option(default = false)]
    pub disarm_ha: bool,
    /// The nodes that may import their guests into the cluster. See O(sddc.pve.pve_cluster_join#module:with_guests).
    #[option(default = [])]
    pub with_guests: Vec<String>,
    /// Whether a quorum device may be removed while nodes join, using O(sddc.pve.pve_qdevice#module:state=paused).
    /// Otherwise joins to a cluster with a quorum device are refused.
    #[option(default = false)]
    pub pause_qdevice: bool,
    /// The maximum number of nodes that join together. Use V(1) for methods that can join only one node at a time. By
    /// default, as many nodes join together as quorum allows.
    #[option(range = 1..=1024)]
    pub wave_limit: Option<usize>,
    /// Whether to fail if a node is refused. If V(false), refusals are only reported in RV(plan).
    #[option(default = true)]
    pub fail_on_refuse: bool,
}

impl TryFrom<Args> for Request {
    type Error = anyhow::Error;

    fn try_from(args: Args) -> anyhow::Result<Self> {
        Ok(Self {
            cluster_name: args.cluster_name,
            nodes: args.nodes,
            primary: args.primary,
            token_coefficient: args.token_coefficient,
            link_networks: link_networks::parse_networks(args.link_networks)?,
            with_guests: args.with_guests,
            may_pause_device: args.pause_qdevice,
            batch_limit: args.wave_limit,
            may_disarm: args.disarm_ha,
        })
    }
}

/// The module's result.
#[derive(Returns)]
pub struct Output {
    /// The decision for each node. C(action) is V(create), V(join), V(none) or V(refuse).
    #[result(
        sample = r#"{"node1": {"action": "create", "reason": "no cluster exists yet: will create it"}}"#
    )]
    pub plan: Map<String, Value>,
    /// The node that creates the cluster or admits the other nodes, or C(null) if no node can.
    #[result(sample = "node1")]
    pub primary: Option<String>,
    /// The joining nodes, in join order. Nodes with an unfinished admission come first, followed by those that request
    /// a specific node ID.
    #[result(sample = ["node2", "node3", "node4", "node5"])]
    pub joins: Vec<String>,
    /// The joining nodes, grouped into batches. The nodes of a batch are admitted together, receive the same
    /// corosync.conf that lists all of them, and are started together before the next batch begins.
    #[result(sample = [["node2"], ["node3"], ["node4", "node5"]])]
    pub waves: Vec<Vec<String>>,
    /// The nodes in O(nodes) without their facts, with the links that were chosen from O(link_networks).
    #[result(kind = Dict)]
    #[result(
        sample = r#"[{"name": "node1", "address": "10.10.1.21", "links": [{"number": 0, "address": "10.10.1.21"}]}]"#
    )]
    pub nodes: Vec<DesiredNode>,
    /// The same nodes with the facts that M(sddc.pve.pve_preflight) compares between nodes, for use as
    /// O(sddc.pve.pve_preflight#module:nodes).
    #[result(kind = Dict)]
    pub peers: Vec<NodeWithFacts<ComparedFacts>>,
    /// The members that are currently online, including those that are not in O(nodes).
    #[result(sample = [])]
    pub members: Vec<String>,
    /// The members that are offline.
    #[result(sample = [])]
    pub absent: Vec<String>,
    /// The members that were offline while corosync.conf changed and cannot rejoin with the outdated file. To give them
    /// the current file, run M(sddc.pve.pve_cluster_recover) with O(sddc.pve.pve_cluster_recover#module:apply=true) on
    /// each of them.
    #[result(sample = [])]
    pub behind: Vec<String>,
    /// Whether HA is active and must be disarmed with M(sddc.pve.pve_ha_disarm) until the nodes have joined.
    pub disarms_ha: bool,
    /// The lines of C(quorum { }) in corosync.conf that must be removed before the nodes join.
    /// M(sddc.pve.pve_cluster_member) removes them when it admits a node. For nodes that join with C(pvecm add), use
    /// O(sddc.pve.pve_cluster_member#module:state=prepared) to remove them.
    #[result(sample = ["two_node: 1"])]
    pub outgrown: Vec<String>,
    /// The votes before and after the creation of the cluster and each batch.
    #[result(sample = r#"[{"nodes": ["node2"], "action": "join", "quorate_meanwhile": false,
                 "before": {"online_votes": 1, "expected_votes": 1, "quorum": 1, "tolerated_failures": 0},
                 "after": {"online_votes": 2, "expected_votes": 2, "quorum": 2, "tolerated_failures": 0}}]"#)]
    pub forecast: Vec<Forecast>,
    /// Notes and advice that do not block the plan.
    pub notes: Vec<String>,
    /// The cluster's current C(totem.config_version), or 0 if there is no cluster.
    #[result(sample = 0)]
    pub config_version: u64,
    /// The plan as lines of text.
    pub report: Vec<String>,
    /// Run time of the module on the node, in seconds.
    #[result(sample = 0.041)]
    pub elapsed: f64,
}

/// The module specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "The module never changes anything. In check mode, C(changed) reports whether the plan contains any changes, \
         so that Ansible shows the diff. Otherwise it is V(false).",
    ],
    supports_diff: true,
    notes: &[
        "The result depends only on the arguments, so the module needs to run only once, on any host of the play.",
        "V(create) is planned only if the facts of B(every) node in O(nodes) were gathered and none of them is a \
         member. A host that is unreachable or excluded by C(--limit) could be a member, and a second cluster with \
         the same name is worse than no cluster.",
        "An offline member does not prevent a join if the other members have enough votes. It is reported in \
         RV(notes). An unfinished join prevents all other joins, because corosync rejects a node that starts with an \
         outdated corosync.conf.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers the facts for O(nodes[].info)."),
        SeeAlso::Module("sddc.pve.pve_preflight", "Checks each individual node."),
        SeeAlso::Module("sddc.pve.pve_cluster_create", "Creates the cluster on the primary."),
        SeeAlso::Module("sddc.pve.pve_cluster_join", "Joins a node to the cluster."),
    ],
    former_name: Some("pve_cluster_plan"),
    ..Spec::new(
        "pve_cluster_plan_info",
        "Plan which node creates a Proxmox VE cluster and which nodes join it",
        &[
            "Compares the facts of all nodes with the desired cluster, and reports for each node whether it creates \
             the cluster, joins it, needs no change or is refused, with the reason and any remedy.",
            "Refuses nodes that belong to another cluster, have guests or have leftovers from an earlier cluster. \
             Also refuses conflicting names, addresses and node IDs, links that the cluster does not have, and any \
             join while the cluster has no quorum or has a quorum device.",
            "Groups the joining nodes into batches, which are returned in RV(waves). With E expected votes and O \
             online votes, at most 2 * O - E - 1 votes are admitted together, so that the members stay quorate until \
             the new nodes are online. This gives batches of 2, 2, 4 and 8 nodes. The only exception to the rule is \
             the second node of a cluster.",
            "Predicts the votes, the quorum and the number of tolerated node failures before and after each batch, \
             gives advice, and shows the resulting corosync.conf.",
        ],
    )
}
.strip_docs();
