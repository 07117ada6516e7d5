//! The options and documentation of `pve_upgrade_plan_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, MSG};
use serde::Deserialize;
use serde_json::{Map, Value};

/// The module's validated arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The target major release, such as V(9).
    pub to: u32,
    /// A Ceph release, such as V(tentacle) or V(20). If set, only Ceph is upgraded.
    pub ceph: Option<String>,
    /// The result of M(sddc.pve.pve_upgrade_info) for each node, keyed by node name.
    pub nodes: Map<String, Value>,
    /// Names of the nodes to upgrade in this run. If empty, all nodes are upgraded.
    #[option(default = [])]
    pub only: Vec<String>,
    /// Nodes on which Ansible is running. The plan is refused if one of them has to be rebooted.
    #[option(default = [])]
    pub controllers: Vec<String>,
}

/// The module's specification.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Changes nothing in either mode."],
    examples: EXAMPLES,
    returns: &[
        MSG,
        Ret::new(
            "ceph",
            Kind::List,
            &["The calls of M(sddc.pve.pve_upgrade_ceph) to make, in order, each with C(node), C(to) and C(part)."],
        )
        .elements(Kind::Dict)
        .sample(r#"[{"node": "node1", "to": 19, "part": "packages"}]"#),
        Ret::new("order", Kind::List, &["The nodes to upgrade, in order."])
            .elements(Kind::Str)
            .sample(r#"["node2", "node1"]"#),
        Ret::new("is_last", Kind::Bool, &["Whether all nodes will have the release after this run."]),
        Ret::new("report", Kind::List, &["A description of the plan, with a line for Ceph and for each node."])
            .elements(Kind::Str),
        Ret::new("refusals", Kind::List, &["Everything that prevents the upgrade, with the affected nodes."])
            .elements(Kind::Str)
            .returned("on refusal"),
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_upgrade_info", "Checks a node.")],
    author: AUTHOR,
    former_name: Some("pve_upgrade_plan"),
    ..Spec::new(
        "pve_upgrade_plan_info",
        "Plan the major upgrade of a Proxmox VE cluster",
        &[
            "Fails with the findings of all nodes unless each is resolved or accepted. Ceph is upgraded first, then \
             a node that is out of service, then the nodes with a Ceph monitor, and then the remaining nodes.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Plan the upgrade from each node's result of sddc.pve.pve_upgrade_info
  sddc.pve.pve_upgrade_plan_info:
    to: 9
    nodes:
      node1: {is_due: false}
      node2: {is_due: true}
  run_once: true
  register: upgrade
"#;
