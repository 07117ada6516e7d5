//! The table of `pve_upgrade_plan_info`.

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::shared_spec::{AUTHOR, MSG};
use serde::Deserialize;
use serde_json::{Map, Value};

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// The major release, as V(9).
    pub to: u32,
    /// A release of Ceph, as V(tentacle) or V(20). Only Ceph is upgraded then.
    pub ceph: Option<String>,
    /// The result of M(sddc.pve.pve_upgrade_info) on each node, by the node's name.
    pub nodes: Map<String, Value>,
    /// Names of the nodes that are upgraded now; all if it is empty.
    #[option(default = [])]
    pub only: Vec<String>,
    /// Nodes on which Ansible runs. The plan is refused if one has to reboot.
    #[option(default = [])]
    pub controllers: Vec<String>,
}

/// The table.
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
            &["The calls of M(sddc.pve.pve_upgrade_ceph), in their order: C(node), C(to), C(part)."],
        )
        .elements(Kind::Dict)
        .sample(r#"[{"node": "node1", "to": 19, "part": "packages"}]"#),
        Ret::new("order", Kind::List, &["The nodes that are upgraded, in their order."])
            .elements(Kind::Str)
            .sample(r#"["node2", "node1"]"#),
        Ret::new("is_last", Kind::Bool, &["Whether all nodes have the release afterwards."]),
        Ret::new("report", Kind::List, &["What will be done, a line for Ceph and for each node."])
            .elements(Kind::Str),
        Ret::new("refusals", Kind::List, &["All that prevents it, with the nodes that it is about."])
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
            "Fails with the findings of all nodes, unless each is settled or accepted. Ceph goes first; then a node that is out of \
             service, those with a Ceph monitor, and the others.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Plan from what sddc.pve.pve_upgrade_info returned on each node
  sddc.pve.pve_upgrade_plan_info:
    to: 9
    nodes:
      node1: {is_due: false}
      node2: {is_due: true}
  run_once: true
  register: upgrade
"#;
