//! The options, return values and documentation of `pve_rename`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeMap;

use ansible_module::{Choices, Options, Returns, Spec};
use formation::modules::pve_inventory_info::spec::HostEntry;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, REQUIRES_ROOT};
use serde::Deserialize;
use serde_json::Value;

use crate::modules::{Pending, Verdict};

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// The step to run. V(inspect) runs on every member, and plans or refuses the change. V(rename) runs on each renamed
    /// node in turn, and changes its name, its directory and the cluster's configuration. V(follow) runs on every member
    /// and changes its own files and statistics. V(finish) runs on one member and removes the record of the change.
    pub step: Step,
    /// All hosts with their facts, for O(step=inspect).
    #[option(default = [], max_items = limits::NODES)]
    pub hosts: Vec<HostEntry>,
    /// The new name of each host that is renamed, keyed by inventory name, for O(step=inspect).
    pub names: Option<BTreeMap<String, Value>>,
    /// The new name of this node, for O(step=rename).
    pub name: Option<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
}

#[derive(Clone, Copy, Debug, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Step {
    Inspect,
    Rename,
    Follow,
    Finish,
}

/// The module's result.
#[derive(Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    #[result(flatten, returned = "with O(step=inspect)")]
    pub verdict: Verdict,
    #[result(flatten, returned = "with O(step=inspect)")]
    pub pending: Pending,
    /// The new name of this node.
    #[result(returned = "with O(step=inspect), if this node is renamed")]
    pub new_name: Option<String>,
    /// What happens to this node, for the summary.
    #[result(returned = "with O(step=inspect), if this node is changed")]
    pub change: Option<String>,
}

/// The module's options and documentation.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["O(step=inspect) reports what would change. The other steps do nothing."],
    supports_diff: true,
    requirements: &[REQUIRES_ROOT],
    version_added: "1.2.0",
    ..Spec::new(
        "pve_rename",
        "Run one step of renaming members of a Proxmox VE cluster",
        &["The P(sddc.pve.rename#role) role runs these steps."],
    )
}
.strip_docs();
