//! The table of `pve_reinstate`.

#![allow(missing_docs, reason = "shared options and choices are described by the options' texts")]

use ansible_module::{Choices, Kind, Options, Ret, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::shared_spec::{AUDIT, AUTHOR, CLUSTER_NAME, ELAPSED, MSG, NODE, REQUIRES_ROOT, STEPS};
use serde::Deserialize;

use crate::modules::FORKS;

/// Checked arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(plan), on a member, decides who joins. V(hold), on each reinstalled node, keeps its guests from starting. V(failback), on a
    /// member before the join, keeps HA from moving guests to them until they are started. V(revoke), on every
    /// member, removes root's keys of the former installations.
    pub step: Step,
    /// Names of the reinstalled members.
    #[option(default = [])]
    pub names: Vec<String>,
    /// Names of former members that do not come back. Their keys are revoked too.
    #[option(default = [])]
    pub gone: Vec<String>,
    /// All nodes with their facts, for O(step=plan).
    #[option(options = &NODE, default = [], most = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    #[option(like = FORKS)]
    pub forks: usize,
    /// RV(root_keys) of all reinstalled members, for O(step=revoke). These stay.
    #[option(default = [], not_secret)]
    pub root_keys: Vec<String>,
    /// RV(known_keys) of the plan, for O(step=revoke). Those that are not among O(root_keys) are removed under any comment or options.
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

/// The table.
pub static SPEC: Spec = TABLE.strip_docs();

const TABLE: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    examples: EXAMPLES,
    check_mode_details: &["Says what would change."],
    supports_diff: false,
    returns: &[
        MSG,
        Ret::new(
            "joins",
            Kind::Dict,
            &["The nodes that have yet to join, by name, as M(sddc.pve.pve_cluster_member) takes them."],
        )
        .returned("with O(step=plan)"),
        Ret::new("ceph", Kind::Dict, &["The release of Ceph for each node that had daemons, by name."])
            .returned("with O(step=plan)"),
        Ret::new("has_device", Kind::Bool, &["Whether the cluster has a quorum device."])
            .returned("with O(step=plan)"),
        Ret::new(
            "is_restored",
            Kind::Bool,
            &["Whether the cluster was restored, and its guests have not been started since."],
        )
        .returned("with O(step=plan)"),
        Ret::new(
            "known_keys",
            Kind::List,
            &["The public keys that the cluster has under the names of these nodes."],
        )
        .elements(Kind::Str)
        .returned("with O(step=plan)"),
        Ret::new("root_keys", Kind::List, &["The public keys that root has on this node."])
            .elements(Kind::Str)
            .returned("with O(step=hold)"),
        STEPS,
        ELAPSED,
    ],
    seealso: &[SeeAlso::Module("sddc.pve.pve_start", "Starts the guests that are held.")],
    requirements: &[REQUIRES_ROOT],
    author: AUTHOR,
    version_added: "1.1.0",
    ..Spec::new(
        "pve_reinstate",
        "Run one step of reinstating a reinstalled member of a Proxmox VE cluster",
        &[
            "The role P(sddc.pve.reinstate#role) runs them around M(sddc.pve.pve_cluster_join). The member never leaves the cluster's list.",
        ],
    )
};

const EXAMPLES: &str = r#"- name: Keep the guests of a reinstalled node from starting
  sddc.pve.pve_reinstate:
    cluster_name: sddc-cluster
    step: hold
"#;
