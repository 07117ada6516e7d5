//! The table of `pve_cluster_plan_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Failure, Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::WantedNode;
use module_support::limits;
use module_support::vocabulary::{AUTHOR, CLUSTER_NAME, ELAPSED, MSG, NODE};
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::plan::{Request, links};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes of the wanted cluster, in the order in which they should join, with the facts of those that could be
    /// reached.
    #[option(options = &NODE, most = limits::NODES)]
    pub nodes: Vec<WantedNode>,
    /// Name of the node that should create the cluster, or of the member that should admit the others. When not given,
    /// the only node with guests that is not in O(with_guests) creates it, else the first; and the first quorate
    /// member admits.
    pub primary: Option<String>,
    /// C(totem.token_coefficient) of a new cluster in milliseconds, for the preview of corosync.conf. When not given,
    /// what C(pvecm create) writes by itself: 125 since pve-cluster 9.1.0, none before.
    #[option(range = 0..=60000)]
    pub token_coefficient: Option<u32>,
    /// Network of each link by its number, as in V({0: 10.10.1.0/24, 1: 10.10.2.0/24}). Each node then takes the one
    /// address it has there. An address that O(nodes[].links) gives a link takes precedence.
    pub link_networks: Option<Map<String, Value>>,
    /// Whether high availability may be disarmed while the second node of a cluster joins, which takes quorum from the
    /// first. Else such a join is refused where high availability is active.
    #[option(default = false)]
    pub disarm_ha: bool,
    /// Nodes that may bring their guests along: O(sddc.pve.pve_cluster_join#module:with_guests).
    #[option(default = [])]
    pub with_guests: Vec<String>,
    /// Whether a quorum device may be taken out while nodes join: O(sddc.pve.pve_qdevice#module:state=paused). Else their
    /// joins are refused.
    #[option(default = false)]
    pub pause_qdevice: bool,
    /// The most nodes that may join together: V(1) for methods by which only one node can join at a time. As many as
    /// quorum allows when not given.
    #[option(range = 1..=1024)]
    pub wave_limit: Option<usize>,
    /// Fail when a node is refused. With V(false) the refusal is only reported in RV(plan).
    #[option(default = true)]
    pub fail_on_refuse: bool,
}

impl TryFrom<Args> for Request {
    type Error = Failure;

    fn try_from(args: Args) -> Result<Self, Failure> {
        Ok(Self {
            cluster_name: args.cluster_name,
            nodes: args.nodes,
            primary: args.primary,
            token_coefficient: args.token_coefficient,
            link_networks: links::networks(args.link_networks)?,
            with_guests: args.with_guests,
            may_pause_device: args.pause_qdevice,
            wave_limit: args.wave_limit,
            may_disarm: args.disarm_ha,
        })
    }
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &[
        "Changes nothing in either mode. In check mode C(changed) says whether anything is to be done, so that \
         Ansible shows the diff; else it is V(false).",
    ],
    supports_diff: true,
    examples: EXAMPLES,
    returns: RETURNS,
    notes: &[
        "Looks at nothing but its arguments, so it may run on any host of the play, once.",
        "V(create) is planned only when the facts of B(every) node of O(nodes) were gathered and none is a member: a \
         host that is unreachable or outside of C(--limit) may be one, and a second cluster of the same name is worse \
         than none.",
        "A member that is off stops no join for which the votes of the others suffice, and RV(notes) names it. A \
         node whose own join is unfinished stops every other: corosync refuses a node that starts with an older \
         corosync.conf.",
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_info", "Gathers what O(nodes[].info) takes."),
        SeeAlso::Module("sddc.pve.pve_preflight", "Checks the nodes themselves."),
        SeeAlso::Module("sddc.pve.pve_cluster_create", "Creates the cluster on the primary."),
        SeeAlso::Module("sddc.pve.pve_cluster_join", "Joins a node."),
    ],
    author: AUTHOR,
    former_name: Some("pve_cluster_plan"),
    ..Spec::new(
        "pve_cluster_plan_info",
        "Plan which node creates a Proxmox VE cluster and which ones join it",
        &[
            "Takes the facts of all nodes and the wanted cluster, and says for each node whether it creates the \
             cluster, joins it, needs nothing, or is refused, with the reason and the remedy.",
            "Refuses nodes of another cluster, clashes of names and addresses, taken node ids, links that the cluster \
             does not have, nodes with guests or with traces of an earlier cluster, and any join while the cluster \
             is without quorum or has a quorum device.",
            "Puts the joining nodes into waves: with E votes expected and O online, no more than 2 O - E - 1 votes \
             are admitted together, so that the members stay quorate until the new nodes are up: 2, 2, 4, 8 nodes. \
             The second node of a cluster is the one exception.",
            "Forecasts votes, quorum and how many nodes may fail before and after each wave, gives advice, and shows \
             corosync.conf as it will be.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Gather the facts of all nodes
  sddc.pve.pve_cluster_info:
  register: node

- name: Plan the cluster
  sddc.pve.pve_cluster_plan_info:
    cluster_name: sddc-cluster
    nodes:
      - name: node1
        address: 10.10.1.21
        info: "{{ hostvars['node1'].node.info | default(omit) }}"
      - name: node2
        address: 10.10.1.22
        info: "{{ hostvars['node2'].node.info | default(omit) }}"
  run_once: true
  register: cluster

- name: Show the plan
  ansible.builtin.debug:
    var: cluster.report
  run_once: true
"#;

const RETURNS: &[Ret] = &[
    Ret::new("plan", Kind::Dict, &["What each node does: C(action) is V(create), V(join), V(none) or V(refuse)."])
        .sample(r#"{"node1": {"action": "create", "reason": "no node is in a cluster: it creates it"}}"#),
    Ret::new("primary", Kind::Str, &["Who creates the cluster or admits the others; C(null) when nobody can."])
        .sample("\"node1\""),
    Ret::new("joins", Kind::List, &["Nodes that join, in this order: first those whose admission is unfinished, then \
                                     those that want a certain node id."])
        .elements(Kind::Str)
        .sample(r#"["node2", "node3", "node4", "node5"]"#),
    Ret::new("waves", Kind::List, &["The same in waves: all nodes of one are admitted, get the one corosync.conf that \
                                     lists them all, and are started together; then the next."])
        .elements(Kind::List)
        .sample(r#"[["node2"], ["node3"], ["node4", "node5"]]"#),
    Ret::new("nodes", Kind::List, &["The nodes of O(nodes) without their facts, with the links that \
                                     O(link_networks) gave them."])
        .elements(Kind::Dict)
        .sample(r#"[{"name": "node1", "address": "10.10.1.21", "links": [{"number": 0, "address": "10.10.1.21"}]}]"#),
    Ret::new("peers", Kind::List, &["The same with those facts that M(sddc.pve.pve_preflight) compares across nodes, for \
                                     its O(sddc.pve.pve_preflight#module:nodes)."])
        .elements(Kind::Dict),
    Ret::new("members", Kind::List, &["Members that are online now, those outside of O(nodes) too."])
        .elements(Kind::Str)
        .sample("[]"),
    Ret::new("absent", Kind::List, &["Members that are not online."]).elements(Kind::Str).sample("[]"),
    Ret::new("behind", Kind::List, &["Members that were off while corosync.conf changed, and can't come back with the older one: \
                                      M(sddc.pve.pve_cluster_recover) with O(sddc.pve.pve_cluster_recover#module:apply=true) on \
                                      each of them gives it the cluster's."])
        .elements(Kind::Str)
        .sample("[]"),
    Ret::new(
        "disarms_ha",
        Kind::Bool,
        &["High availability is active, and is to be disarmed until the nodes have joined: M(sddc.pve.pve_ha_disarm)."],
    ),
    Ret::new("outgrown", Kind::List, &["Lines of C(quorum { }) in corosync.conf that must go before the nodes join. \
                                        M(sddc.pve.pve_cluster_member) takes them out when it admits a node; for nodes that join \
                                        by C(pvecm add), with O(sddc.pve.pve_cluster_member#module:state=prepared)."])
        .elements(Kind::Str)
        .sample(r#"["two_node: 1"]"#),
    Ret::new("forecast", Kind::List, &["Votes before and after the creation and each wave, and whether the cluster stays \
                                        quorate from the admission until the nodes are up. \
                                        C(tolerated_failures) is how many nodes may fail, whichever they are."])
        .elements(Kind::Dict)
        .sample(
            r#"[{"nodes": ["node2"], "action": "join", "quorate_meanwhile": false,
                 "before": {"online_votes": 1, "expected_votes": 1, "quorum": 1, "tolerated_failures": 0},
                 "after": {"online_votes": 2, "expected_votes": 2, "quorum": 2, "tolerated_failures": 0}}]"#,
        ),
    Ret::new("notes", Kind::List, &["Notes and advice that stop nothing."])
        .elements(Kind::Str),
    Ret::new("config_version", Kind::Int, &["C(totem.config_version) of the cluster as it is; 0 without one."]).sample("0"),
    Ret::new("report", Kind::List, &["The plan as lines of text."]).elements(Kind::Str),
    MSG,
    ELAPSED,
];
