//! The options, return values and documentation of `pve_reinstate`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, NODE, REQUIRES_ROOT, STEPS};
use serde::Deserialize;

use crate::modules::FORKS;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The step to run. V(plan) runs on a member and decides which nodes join. V(hold) runs on each reinstalled node
    /// and prevents its guests from starting. V(failback) runs on a member before the join and prevents HA from moving
    /// guests to the reinstalled nodes until the guests on those nodes are started. V(revoke) runs on every member and
    /// removes the root keys of the previous installations.
    pub step: Step,
    /// The names of the reinstalled members.
    #[option(default = [])]
    pub names: Vec<String>,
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
}

/// The module's options and documentation.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    check_mode_details: &["Reports what would change."],
    supports_diff: false,
    returns: &[
        MSG,
        Ret::new(
            "joins",
            Kind::Dict,
            &["The nodes that have yet to join, by name, in the form that M(sddc.pve.pve_cluster_member) accepts."],
        )
        .returned("with O(step=plan)"),
        Ret::new("ceph", Kind::Dict, &["The Ceph release for each node that had Ceph daemons, by node name."])
            .returned("with O(step=plan)"),
        Ret::new("has_device", Kind::Bool, &["Whether the cluster has a quorum device."])
            .returned("with O(step=plan)"),
        Ret::new(
            "is_restored",
            Kind::Bool,
            &["Whether the cluster was restored from an archive and its guests have not been started since."],
        )
        .returned("with O(step=plan)"),
        Ret::new(
            "known_keys",
            Kind::List,
            &["The public keys that the cluster authorises under the names of these nodes."],
        )
        .elements(Kind::Str)
        .returned("with O(step=plan)"),
        Ret::new("root_keys", Kind::List, &["The public keys of root on this node."])
            .elements(Kind::Str)
            .returned("with O(step=hold)"),
        STEPS,
        ELAPSED,
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_start", "Starts the guests that were prevented from starting.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_reinstate",
        "Run one step of reinstating a reinstalled member of a Proxmox VE cluster",
        &[
            "The P(sddc.pve.reinstate#role) role runs these steps before and after M(sddc.pve.pve_cluster_join). The \
             member stays in the cluster's node list throughout.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Prevent the guests of a reinstalled node from starting
  sddc.pve.pve_reinstate:
    cluster_name: sddc-cluster
    step: hold
"#;
