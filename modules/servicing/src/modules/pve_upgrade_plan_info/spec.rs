//! The options and documentation of `pve_upgrade_plan_info`.

use ansible_module::{Options, Returns, SeeAlso, Spec};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::plan::Plan;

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

/// The module's result.
#[derive(Returns)]
pub struct Output {
    /// The plan, unless it is refused.
    #[result(flatten, returned = "success")]
    pub plan: Option<Plan>,
    /// Everything that prevents the upgrade, with the affected nodes.
    #[result(returned = "on refusal")]
    pub refusals: Option<Vec<String>>,
}

/// The module's specification.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Changes nothing in either mode."],
    seealso: &[SeeAlso::Module("sddc.pve.pve_upgrade_info", "Checks a node.")],
    former_name: Some("pve_upgrade_plan"),
    ..Spec::new(
        "pve_upgrade_plan_info",
        "Plan the major upgrade of a Proxmox VE cluster",
        &[
            "Fails with the findings of all nodes unless each is resolved or accepted. Ceph is upgraded first, then \
             a node that is out of service, then the nodes with a Ceph monitor, and then the remaining nodes.",
        ],
    )
}
.strip_docs();
