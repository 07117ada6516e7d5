//! The plan that is passed from step to step: what each node does, and in what order. It exists for one run and is
//! never stored.

mod tasks;
mod variables;

use std::net::IpAddr;

use formation::preflight::Purpose;
use formats::corosync_conf::LinkAddress;
use formats::excerpts::{ComparedFacts, PublicFacts};
use formats::facts::{ClusterState, NodeFacts};
use formats::inventory::{DesiredNode, NodeWithFacts};
use ha::forecast::Change;
use host::https::Fingerprint;
use membership::plan::DeviceOutcome;
use observe::gather::Revision;
use serde::{Deserialize, Serialize};

use crate::fields::Failure;
use crate::inspect::Inspection;
pub(crate) use tasks::Tasks;
pub(crate) use variables::{Cluster, Method, Prepare, Variables};

/// The public key that a node generated for its join, or the reason why key generation failed.
pub(crate) type Key = Result<String, String>;

/// The plan for the next phase of a run.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Plan {
    pub cluster_name: String,
    pub phase: Phase,
    /// The phases that this run has already completed.
    pub completed_phases: Vec<Phase>,
    /// Whether this run has updated a member whose corosync.conf was outdated.
    pub has_updated_stale_member: bool,
    /// The hosts that responded, in inventory order.
    pub hosts: Vec<String>,
    /// The plan for each of these hosts.
    pub host_plans: Vec<HostPlan>,
    /// The number of hosts that are validated.
    pub validated_host_count: usize,
    /// The node that creates the cluster or admits the other nodes.
    pub primary: Option<String>,
    pub is_creating: bool,
    /// Whether the run has just reinstated or restored members, and is holding back their guests.
    pub is_reinstating: bool,
    /// Whether the links are measured. This requires a responder on every node.
    pub probes_links: bool,
    /// Whether corosync.conf has quorum options that must be removed before nodes join.
    pub has_incompatible_options: bool,
    /// Set if the quorum device is removed before the first batch.
    pub qdevice_outcome: Option<DeviceOutcome>,
    /// The batches of joining nodes, in order. The nodes of one batch join together.
    pub batches: Vec<Vec<String>>,
    /// All nodes in the inventory.
    pub nodes: Vec<NodeWithFacts<PublicFacts>>,
    /// The nodes that are online, with their links. Empty unless preflight checks run.
    pub peers: Vec<NodeWithFacts<ComparedFacts>>,
    /// The full facts of all nodes. Empty unless an outdated member is updated.
    pub facts: Vec<NodeWithFacts<NodeFacts>>,
    /// The members that the cluster is expected to have at the end of the run.
    pub expected_members: Vec<String>,
    /// The members that were already offline before this run and have not responded.
    pub absent: Vec<String>,
    /// The number of node failures that the cluster tolerates once all nodes have joined.
    pub tolerated_failures: Option<usize>,
    /// The joins as the forecast needs them, if the cluster has HA resources.
    pub ha_change: Option<Change>,
    /// Whether the joins make a pair that has HA resources and no quorum device.
    pub makes_ha_pair: bool,
}

/// What the run does next. The role has one conditional task for each phase, in this order, so a run never returns to
/// an earlier phase.
#[derive(Clone, Copy, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
    /// Resume or roll back an operation that an earlier run started, then plan again.
    RecoverOperations,
    /// Run the user's script or update outdated members, then plan again.
    PrepareNodes,
    /// Restore the quorum device that an earlier run removed, then plan again.
    RestoreQdevice,
    /// Create the cluster, or join nodes.
    FormCluster,
    /// The membership does not change.
    MaintainCluster,
}

/// The plan for one host.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct HostPlan {
    pub host: String,
    /// The node, with the links that were chosen for it.
    pub node: DesiredNode,
    /// The variables of the `cluster` role, or `None` if only the `node_prepare` role is running.
    pub variables: Option<Cluster>,
    /// The plan is valid only if the revision is still the same once the node is locked.
    pub revision: Revision,
    pub unfinished_operation: Option<UnfinishedOperation>,
    /// Whether the node was offline while corosync.conf changed, and must receive the cluster's version.
    pub is_stale: bool,
    /// Whether the node imports its guests when it joins.
    pub with_guests: bool,
    pub preparation: Option<Preparation>,
    /// The checks that are allowed to fail until the node is prepared.
    pub postponed_checks: Vec<String>,
    pub runs_script: bool,
    pub check: Option<Check>,
    /// Whether the node disarms HA before the next batch.
    pub disarms_ha: bool,
    /// Whether the node rearms HA at the end, even if an earlier run disarmed it.
    pub arms_ha: bool,
    pub join: Option<Join>,
    /// The timing of the validation, or `None` if the node is not validated.
    pub validation_timing: Option<ValidationTiming>,
}

/// An operation that is still running, or whose process was killed.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub(crate) enum UnfinishedOperation {
    Creation,
    Join,
    /// An admission or its withdrawal. The joining node may have continued with another member.
    Admission,
}

/// How a node is prepared.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Preparation {
    pub variables: Prepare,
    /// The networks of the corosync links.
    pub networks: Vec<String>,
    pub writes_host_keys: bool,
    /// Whether new firewall rules only become permanent once a new connection has succeeded.
    pub uses_firewall_trial: bool,
}

/// The preflight checks of a node.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Check {
    /// Whether the node is checked before it is prepared.
    pub is_due: bool,
    /// The checks that are skipped in that first round.
    pub skip: Vec<String>,
    /// The checks that are repeated after the node is prepared. `None` means all checks.
    pub to_repeat: Option<Vec<String>>,
}

/// The join of a node. Check mode only predicts those parts of the join that do not depend on earlier parts.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Join {
    pub needs_key: bool,
    pub key: Option<Key>,
    /// Set if the join password has yet to be tested.
    pub login: Option<Login>,
    /// Whether there is a member that can admit the node, issue its credential, or remove it from the node list.
    pub has_member: bool,
    /// Whether `pve_cluster_join` runs.
    pub is_attempted: bool,
    /// The reason why the node did not join.
    pub failure: Option<String>,
}

/// The member against which the join password is tested.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Login {
    pub member: String,
    pub address: IpAddr,
    pub fingerprint: Fingerprint,
}

/// The timing of a validation, in seconds.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub(crate) struct ValidationTiming {
    pub stable_for: u64,
    pub timeout: u64,
}

impl Plan {
    /// Returns the first node by name. Controllers that form a cluster from the same nodes all lock this node first,
    /// and so detect each other.
    pub fn first(&self) -> Option<&HostPlan> {
        self.host_plans.iter().min_by_key(|host_plan| &host_plan.node.name)
    }

    pub fn primary(&self) -> Option<&HostPlan> {
        self.host_plans.iter().find(|host_plan| Some(&host_plan.node.name) == self.primary.as_ref())
    }

    /// Returns the reduced plan for the steps on one host. It omits the plans and facts of the other hosts, which would
    /// grow with the size of the cluster.
    fn for_host(&self, host_plan: &HostPlan) -> Self {
        Self {
            cluster_name: self.cluster_name.clone(),
            completed_phases: self.completed_phases.clone(),
            hosts: self.hosts.clone(),
            host_plans: vec![host_plan.clone()],
            primary: self.primary.clone(),
            batches: Vec::new(),
            nodes: Vec::new(),
            peers: Vec::new(),
            facts: Vec::new(),
            expected_members: self.expected_members.clone(),
            absent: self.absent.clone(),
            ha_change: None,
            ..*self
        }
    }

    /// Returns the IDs of the checks that the validation skips. Ceph or HA may still be recovering, for example after a
    /// boot, without anything being wrong with the cluster. The `check` playbook reports on them.
    pub fn skipped_validation_checks(&self) -> impl Iterator<Item = &'static str> {
        health::validate::workload_checks().chain(self.is_reinstating.then_some("guests-released"))
    }

    pub fn purpose_of(&self, host_plan: &HostPlan) -> Purpose {
        let is_primary = Some(&host_plan.node.name) == self.primary.as_ref();
        if self.is_creating && is_primary { Purpose::Create } else { Purpose::Join }
    }

    /// Records that a node's join failed, and continues without that node.
    pub fn record_failed_join(&mut self, name: &str, failure: String) {
        self.expected_members.retain(|expected| expected != name);
        if let Some(host_plan) = self.host_plans.iter_mut().find(|host_plan| host_plan.node.name == name) {
            self.validated_host_count -= usize::from(host_plan.validation_timing.take().is_some());
            host_plan.join.get_or_insert_default().failure = Some(failure);
        }
    }
}

impl HostPlan {
    /// Returns the variables of the `cluster` role, or fails if the plan was made without that role.
    pub fn variables(&self) -> Result<&Cluster, Failure> {
        self.variables
            .as_ref()
            .ok_or_else(|| Failure::new("this step requires a plan that was made for the cluster role"))
    }

    pub fn links(&self) -> Vec<LinkAddress> {
        self.node.links()
    }

    pub fn needs_password(&self) -> bool {
        self.join.is_some()
            && self.variables.as_ref().is_some_and(|variables| variables.pve_join_method.needs_password())
    }

    pub fn login(&self) -> Option<&Login> {
        self.join.as_ref()?.login.as_ref()
    }

    /// Returns the reason why the node did not join, if its join failed.
    pub fn failure(&self) -> Option<&str> {
        self.join.as_ref()?.failure.as_deref()
    }
}

impl UnfinishedOperation {
    pub fn from_inspection(inspection: &Inspection) -> Option<Self> {
        let facts = &inspection.facts;
        if inspection.has_pending_guest_import {
            return Some(Self::Join);
        }
        match facts.operation.as_ref()?.kind.as_str() {
            "join" => Some(Self::Join),
            "admit" | "withdraw" => Some(Self::Admission),
            "create" if facts.state == ClusterState::Member => Some(Self::Creation),
            _ => None,
        }
    }
}
