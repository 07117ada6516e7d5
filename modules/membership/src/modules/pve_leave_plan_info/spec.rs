//! Options, return values and documentation of `pve_leave_plan_info`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::limits;
use module_support::shared_spec::{AUTHOR, CLUSTER_NAME, MSG, NODE, TIMEOUT_RANGE};
use serde::Deserialize;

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

/// The module's specification, from which its documentation is generated.
pub static SPEC: Spec = TABLE.strip_docs();

const fn string_list(name: &'static str, description: &'static [&'static str]) -> Ret {
    Ret::new(name, Kind::List, description).elements(Kind::Str)
}

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["The module never changes anything."],
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("turns", Kind::List, &["The nodes that leave, in order."]).elements(Kind::Dict).contains(&[
            Ret::new("name", Kind::Str, &["Node name."]),
            Ret::new("host", Kind::Str, &["The node's inventory host, or C(null) if it did not respond."]),
            Ret::new(
                "node",
                Kind::Dict,
                &["The node in the format that M(sddc.pve.pve_cluster_member) expects."],
            ),
        ]),
        string_list("separated", &["Hosts that separate themselves."]),
        string_list("members", &["Hosts of the remaining quorate members. The first one removes the nodes."]),
        string_list("staying", &["Nodes that remain in the cluster, including those that did not respond."]),
        string_list("member_keys", &["Fingerprints of root's SSH keys on the remaining nodes."]),
        string_list("lost", &["Nodes that M(sddc.pve.pve_ceph_leave) removes from Ceph."]),
        Ret::new(
            "is_optional",
            Kind::Bool,
            &["Whether only working members leave. Otherwise the removal is a repair."],
        ),
        string_list("foreseen", &["Removal checks that no longer apply after the separation."]),
        string_list("removal_ignores", &["Checks that M(sddc.pve.pve_cluster_member) ignores."]),
        string_list("separation_ignores", &["Checks that M(sddc.pve.pve_cluster_reset) ignores."]),
        Ret::new(
            "device",
            Kind::Str,
            &[
                "If a quorum device is removed first, V(returns) when it is set up again afterwards and V(goes) when \
                 it is not. Otherwise C(null).",
            ],
        ),
        Ret::new("disarm", Kind::Bool, &["Whether HA is disarmed first."]),
        Ret::new("lifetime", Kind::Int, &["Maximum time for which HA is disarmed, in seconds."]),
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_reset", "Separates a node."),
        SeeAlso::Module("sddc.pve.pve_cluster_member", "Removes a node from the cluster."),
    ],
    author: AUTHOR,
    former_name: Some("pve_leave_plan"),
    ..Spec::new(
        "pve_leave_plan_info",
        "Plan how nodes leave a Proxmox VE cluster",
        &[
            "Each reachable node separates itself, and is then removed by a member. Fails if no quorate member \
             remains.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Plan the removal of a node that is offline
  sddc.pve.pve_leave_plan_info:
    cluster_name: sddc-cluster
    nodes:
      - name: node1
        address: 10.10.1.21
        # From sddc.pve.pve_cluster_info.
        info: {node: node1, state: member, cluster: {name: sddc-cluster}}
      - name: node2
        address: 10.10.1.22
    leave: [node2]
  run_once: true
  register: leaving
"#;
