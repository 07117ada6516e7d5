//! The table of `pve_leave_plan_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::limits;
use module_support::shared_spec::{AUTHOR, CLUSTER_NAME, MSG, NODE, TIMEOUT_RANGE};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// All nodes of the inventory, with the facts of those that answered.
    #[option(options = &NODE, most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// Names of the nodes that leave.
    pub leave: Vec<String>,
    /// Those of them that neither the inventory nor the cluster lists.
    #[option(default = [])]
    pub unknown: Vec<String>,
    /// Fail if a node that leaves has not answered.
    #[option(default = false)]
    pub reachable: bool,
    /// The nodes join again at once, and may keep shared storages.
    #[option(default = false)]
    pub returns: bool,
    /// Refusals of the separation or of the removal that you accept, by id.
    #[option(default = [])]
    pub ignore: Vec<String>,
    /// Whether high availability may be disarmed.
    #[option(default = false)]
    pub disarm: bool,
    /// Seconds for the separation of a node, and for its removal.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const fn names(name: &'static str, description: &'static [&'static str]) -> Ret {
    Ret::new(name, Kind::List, description).elements(Kind::Str)
}

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Changes nothing in either mode."],
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new("turns", Kind::List, &["The nodes that leave, in their order."])
            .elements(Kind::Dict)
            .contains(&[
                Ret::new("name", Kind::Str, &["Node name."]),
                Ret::new("host", Kind::Str, &["Its host; C(null) if it has not answered."]),
                Ret::new("node", Kind::Dict, &["The node as M(sddc.pve.pve_cluster_member) takes it."]),
            ]),
        names("separated", &["Hosts that separate themselves."]),
        names("members", &["Hosts of the quorate members that stay. The first one removes the nodes."]),
        names("staying", &["Nodes of the cluster afterwards, including those that have not answered."]),
        names("member_keys", &["Fingerprints of root's ssh keys on the nodes that stay."]),
        names("lost", &["Nodes that M(sddc.pve.pve_ceph_leave) removes from Ceph."]),
        names("foreseen", &["Refusals of the removal that end with the separation."]),
        names("removal_ignores", &["Refusals that M(sddc.pve.pve_cluster_member) ignores."]),
        names("separation_ignores", &["Refusals that M(sddc.pve.pve_cluster_reset) ignores."]),
        Ret::new(
            "device",
            Kind::Str,
            &[
                "Where a quorum device is taken out first: V(returns) if it is set up again, else V(goes). Otherwise C(null).",
            ],
        ),
        Ret::new("disarm", Kind::Bool, &["Whether high availability is disarmed first."]),
        Ret::new("lifetime", Kind::Int, &["Seconds for which it is disarmed at most."]),
    ],
    seealso: &[
        SeeAlso::Module("sddc.pve.pve_cluster_reset", "Separates a node."),
        SeeAlso::Module("sddc.pve.pve_cluster_member", "Removes it from the cluster."),
    ],
    author: AUTHOR,
    former_name: Some("pve_leave_plan"),
    ..Spec::new(
        "pve_leave_plan_info",
        "Plan how nodes leave a Proxmox VE cluster",
        &[
            "A node that answers separates itself, then a member removes it. Fails if no quorate member stays.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Plan the removal of a node that is off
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
