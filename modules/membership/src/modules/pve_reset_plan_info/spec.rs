//! The table of `pve_reset_plan_info`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Kind, Options, Ret, SeeAlso, Spec};
use module_support::limits;
use module_support::shared_spec::{AUTHOR, MSG, TIMEOUT_RANGE};
use serde::Deserialize;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    /// Name of the cluster, for messages.
    pub cluster_name: String,
    /// The result of M(sddc.pve.pve_cluster_reset) in check mode on each node.
    #[option(kind = Dict, most = limits::NODES)]
    pub looks: Vec<Look>,
    /// How many nodes Ansible resets at once.
    #[option(default = 5)]
    pub forks: usize,
    /// Seconds for the reset of one node.
    #[option(default = 180, range = TIMEOUT_RANGE)]
    pub timeout: u64,
}

/// A result of `pve_cluster_reset` in check mode.
#[derive(Clone, Deserialize)]
pub struct Look {
    pub node: Option<String>,
    #[serde(default)]
    pub members: Vec<String>,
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
        Ret::new("lifetime", Kind::Int, &["Seconds for which high availability is disarmed at most."]),
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_reset", "Separates a node.")],
    author: AUTHOR,
    former_name: Some("pve_reset_plan"),
    ..Spec::new(
        "pve_reset_plan_info",
        "Plan the reset of a whole Proxmox VE cluster",
        &["Fails if a member that is online would be left behind, without quorum."],
    )
};

const EXAMPLES: &str = r#"- name: Plan from what sddc.pve.pve_cluster_reset returned on each node in check mode
  sddc.pve.pve_reset_plan_info:
    cluster_name: sddc-cluster
    looks:
      - {node: node1, members: [node1, node2]}
      - {node: node2, members: [node1, node2]}
  run_once: true
  register: reset
"#;
