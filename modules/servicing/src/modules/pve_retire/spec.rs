//! Options, return values and documentation of `pve_retire`.

#![allow(missing_docs, reason = "shared options and choices are documented in the option descriptions")]

use std::collections::BTreeMap;

use ansible_module::{Choices, Options, Returns, SeeAlso, Spec};
use formats::inventory::DesiredNode;
use formats::replication::Job;
use ha::replacement::Waiting;
use module_support::audit::AuditPolicy;
use module_support::limits;
use module_support::session::SessionOutput;
use module_support::shared_spec::{AUDIT, CLUSTER_NAME, LONG_TIMEOUT_RANGE, NODE, REQUIRES_ROOT};
use serde::{Deserialize, Serialize};

use crate::maintenance::retirement::Move;

/// The validated module arguments.
#[derive(Clone, Deserialize, Options)]
pub struct Args {
    #[option(like = CLUSTER_NAME)]
    pub cluster_name: String,
    /// V(plan), on a remaining member, reports what the other steps would do, or refuses. It changes nothing.
    ///
    /// V(replicate), on a remaining member, adds the jobs that replace the copies on the leaving nodes, and waits for their
    /// first run.
    ///
    /// V(migrate), on a leaving node, carries out its part of O(moves).
    ///
    /// V(release), on a remaining member, acts like V(replicate), and then removes the jobs to the leaving nodes.
    pub step: Step,
    /// Names of the nodes that leave.
    #[option(max_items = limits::NODES)]
    pub leave: Vec<String>,
    /// IDs of the guests that migrate to the remaining nodes.
    #[option(default = [], max_items = limits::GUESTS)]
    pub guests: Vec<u32>,
    /// For V(plan), the guests that are yet to be started from a replica, each with the node of that replica.
    pub recovered: Option<BTreeMap<String, String>>,
    /// For V(plan), all nodes with the facts that describe what they provide to guests.
    #[option(options = &NODE, default = [], max_items = limits::NODES)]
    pub nodes: Vec<DesiredNode>,
    /// For V(migrate), the RV(moves) of the plan.
    #[option(kind = Dict, default = [], max_items = limits::GUESTS)]
    pub moves: Vec<Move>,
    /// IDs of the checks to ignore, of a removal and of a maintenance.
    #[option(default = [])]
    pub ignore: Vec<String>,
    #[option(like = AUDIT)]
    pub audit: AuditPolicy,
    /// Seconds after which a migration or a replication that makes no progress is given up.
    #[option(default = 3600, range = LONG_TIMEOUT_RANGE)]
    pub timeout: u64,
    /// Seconds after which an interim result is returned. The action plugin shows it as progress.
    #[option(range = LONG_TIMEOUT_RANGE)]
    pub interim: Option<u64>,
    /// The state returned by the previous interim result.
    #[option(kind = Dict)]
    pub resume: Option<Resume>,
}

#[derive(Clone, Copy, Deserialize, Choices, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub enum Step {
    Plan,
    Replicate,
    Migrate,
    Release,
}

/// State that lets the next call continue after an interim result.
#[derive(Clone, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Resume {
    /// ID of the operation that migrates the guests.
    pub operation: Option<String>,
    /// The number of jobs that have been added.
    pub added: usize,
    /// The number of jobs that have been removed.
    pub removed: usize,
    /// The progress of the replication.
    pub waiting: Waiting,
}

/// The module's result.
#[derive(Default, Returns)]
#[result(shared = SessionOutput)]
pub struct Output {
    /// What happens to the guests and their replication, one line for each change.
    #[result(returned = "for V(plan), and when V(migrate) has moved guests")]
    pub report: Option<Vec<String>>,
    /// The guests that migrate.
    #[result(returned = "for V(plan)")]
    pub moves: Option<Vec<Move>>,
    /// The replication jobs that are added. Proxmox VE reverses a job whose guest moves to its target, and that job is then
    /// removed.
    #[result(returned = "for V(plan)")]
    pub jobs: Option<Vec<Job>>,
    /// The value of O(resume) for the next call.
    #[result(kind = Dict, returned = "in an interim result")]
    pub resume: Option<Resume>,
}

/// The module's specification, from which its documentation is generated.
pub static SPEC: Spec = Spec {
    is_internal: true,
    options: Args::OPTIONS,
    supports_check_mode: true,
    check_mode_details: &["Every step acts like V(plan)."],
    supports_diff: true,
    seealso: &[SeeAlso::Module("sddc.pve.pve_cluster_member", "Removes a node from the cluster.")],
    requirements: &[REQUIRES_ROOT],
    version_added: "1.4.0",
    ..Spec::new(
        "pve_retire",
        "Move the guests and replicas off nodes that leave a Proxmox VE cluster",
        &["Gives each replicated guest another replica before it loses one, and migrates guests and templates for good."],
    )
}
.strip_docs();
