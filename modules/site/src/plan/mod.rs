//! The plan as it travels from step to step: who acts, and in which order. Lasts for one run, and is stored nowhere.

mod tasks;
mod variables;

use std::net::IpAddr;

use ansible_module::Failure;
use formats::corosync_conf::LinkAddress;
use formats::excerpts::{ComparedFacts, PublicFacts};
use formats::facts::{ClusterState, NodeFacts};
use formats::inventory::{NodeWithFacts, DesiredNode};
use host::https::Fingerprint;
use membership::plan::Device;
use membership::preflight::Purpose;
use preparation::prepare::Repository;
use serde::{Deserialize, Serialize};

use crate::look::Look;
pub(crate) use variables::{Cluster, Method, Prepare, Variables};

/// The public half of the key that a node has made for its join, or why it has none.
pub(crate) type Key = Result<String, String>;

/// The plan.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Plan {
    pub cluster_name: String,
    pub phase: Phase,
    /// The phases of this run before it.
    pub passed: Vec<Phase>,
    /// A member was brought back in this run.
    pub has_returned: bool,
    /// The hosts that have answered, in the inventory's order.
    pub hosts: Vec<String>,
    /// What each of them does.
    pub parts: Vec<Part>,
    /// How many of them are validated.
    pub validated: usize,
    /// The node that creates the cluster, or admits the others.
    pub primary: Option<String>,
    pub is_creating: bool,
    /// The links are measured: all nodes answer each other for that.
    pub is_probed: bool,
    /// corosync.conf has quorum options that go before nodes join.
    pub is_outgrown: bool,
    /// The quorum device is taken out before the first wave.
    pub device: Option<Device>,
    /// Who joins, in this order; the nodes of one wave together.
    pub waves: Vec<Vec<String>>,
    /// All nodes of the inventory.
    pub nodes: Vec<NodeWithFacts<PublicFacts>>,
    /// Those that are up, with their links, where nodes are checked.
    pub peers: Vec<NodeWithFacts<ComparedFacts>>,
    /// All nodes, where a member is brought back.
    pub facts: Vec<NodeWithFacts<NodeFacts>>,
    /// The members in the end.
    pub expected: Vec<String>,
    /// Members that were off before this run, and that it did not reach.
    pub absent: Vec<String>,
    /// How many nodes may fail once all have joined.
    pub tolerated_failures: Option<usize>,
}

/// What is to be done next. The role has a task file of each name.
#[derive(Clone, Copy, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Phase {
    /// Finish or undo what an earlier run began, then plan again.
    Resume,
    /// Run the user's script or bring members back, then plan again.
    Ready,
    /// Settle the quorum device that an earlier run has taken out, then plan again.
    Device,
    /// Create the cluster, or join nodes.
    Form,
    /// Check that all nodes can have the package sources, then keep.
    Sources,
    /// The members stay as they are.
    Keep,
}

/// What one host does.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Part {
    pub host: String,
    /// With the links that were chosen for it.
    pub node: DesiredNode,
    /// None where only the role `node_prepare` is at work.
    pub variables: Option<Cluster>,
    pub standing: Standing,
    pub unsettled: Option<Unsettled>,
    /// It was off while corosync.conf changed, and gets the cluster's.
    pub is_behind: bool,
    /// Its guests come along when it joins.
    pub with_guests: bool,
    pub preparation: Option<Preparation>,
    /// Checks that may fail until it is prepared.
    pub postponed: Vec<String>,
    pub runs_script: bool,
    pub check: Option<Check>,
    /// It disarms high availability before the next wave.
    pub disarms: bool,
    /// It arms high availability in the end, also what an earlier run has left disarmed.
    pub arms: bool,
    pub join: Option<Join>,
    /// None where it is not validated.
    pub patience: Option<Patience>,
}

/// A node's place in the cluster: it must be the same under the claim for a plan to hold.
#[derive(Clone, Deserialize, Serialize, PartialEq, Eq)]
pub(crate) struct Standing(ClusterState, Option<u64>, Option<String>);

/// An operation that goes on, or whose process was killed.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub(crate) enum Unsettled {
    Creation,
    Join,
}

/// What a node is supplied with.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Preparation {
    pub variables: Prepare,
    /// Of corosync's links.
    pub networks: Vec<String>,
    pub writes_host_keys: bool,
    /// New firewall rules hold only once a new connection got in.
    pub is_on_trial: bool,
}

/// The checks of a node before the cluster changes.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Check {
    /// It is checked before it is prepared.
    pub is_due: bool,
    /// What is skipped then.
    pub skip: Vec<String>,
    /// What is checked once it is prepared; all where none.
    pub left: Option<Vec<String>>,
}

/// The join of a node. In check mode only those parts of it are foretold that need nothing of the earlier ones.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(crate) struct Join {
    pub needs_key: bool,
    pub key: Option<Key>,
    /// Where its password is yet to be tried.
    pub login: Option<Login>,
    /// There is a member that can admit it, issue its credential, or take it off the list.
    pub has_member: bool,
    /// `pve_cluster_join` runs.
    pub is_tried: bool,
    /// Why it did not join.
    pub failure: Option<String>,
}

/// The member that is to accept the password.
#[derive(Clone, Deserialize, Serialize)]
pub(crate) struct Login {
    pub member: String,
    pub address: IpAddr,
    pub fingerprint: Fingerprint,
}

/// Seconds of a validation.
#[derive(Clone, Copy, Deserialize, Serialize)]
pub(crate) struct Patience {
    pub stable_for: u64,
    pub timeout: u64,
}

impl Plan {
    /// The first node by name: there controllers meet that form a cluster of the same nodes.
    pub fn first(&self) -> Option<&Part> {
        self.parts.iter().min_by_key(|part| &part.node.name)
    }

    pub fn primary(&self) -> Option<&Part> {
        self.parts.iter().find(|part| Some(&part.node.name) == self.primary.as_ref())
    }

    /// What a step on one host gets: the parts of other hosts, and what is known of them, would grow with the cluster.
    fn of_host(&self, own: &Part) -> Self {
        Self {
            cluster_name: self.cluster_name.clone(),
            passed: self.passed.clone(),
            hosts: self.hosts.clone(),
            parts: vec![own.clone()],
            primary: self.primary.clone(),
            waves: Vec::new(),
            nodes: Vec::new(),
            peers: Vec::new(),
            facts: Vec::new(),
            expected: self.expected.clone(),
            absent: self.absent.clone(),
            ..*self
        }
    }

    pub fn purpose_of(&self, part: &Part) -> Purpose {
        let is_primary = Some(&part.node.name) == self.primary.as_ref();
        if self.is_creating && is_primary { Purpose::Create } else { Purpose::Join }
    }

    /// Goes on without a node whose join has failed.
    pub fn give_up(&mut self, name: &str, failure: String) {
        self.expected.retain(|expected| expected != name);
        if let Some(part) = self.parts.iter_mut().find(|part| part.node.name == name) {
            self.validated -= usize::from(part.patience.take().is_some());
            part.join.get_or_insert_default().failure = Some(failure);
        }
    }
}

impl Part {
    /// Those of the role `cluster`.
    pub fn variables(&self) -> Result<&Cluster, Failure> {
        self.variables.as_ref().ok_or_else(|| Failure::new("this step needs a plan of the role cluster"))
    }

    pub fn links(&self) -> Vec<LinkAddress> {
        self.node.links().into_iter().map(Into::into).collect()
    }

    pub fn needs_password(&self) -> bool {
        self.join.is_some() && self.variables.as_ref().is_some_and(|of| of.pve_join_method.needs_password())
    }

    pub fn login(&self) -> Option<&Login> {
        self.join.as_ref()?.login.as_ref()
    }

    /// Why it did not join.
    pub fn failure(&self) -> Option<&str> {
        self.join.as_ref()?.failure.as_deref()
    }
}

impl Standing {
    pub fn of(facts: &NodeFacts) -> Self {
        let version = facts.cluster.as_ref().map(|cluster| cluster.config_version);
        Self(facts.state, version, facts.operation.as_ref().map(|operation| operation.kind.clone()))
    }
}

impl Unsettled {
    pub fn of(look: &Look) -> Option<Self> {
        let facts = &look.facts;
        if look.has_guests_to_bring {
            return Some(Self::Join);
        }
        match facts.operation.as_ref()?.kind.as_str() {
            "join" => Some(Self::Join),
            "create" if facts.state == ClusterState::Member => Some(Self::Creation),
            _ => None,
        }
    }
}

impl Preparation {
    pub fn changes_sources(&self) -> bool {
        self.variables.pve_repository != Repository::Keep
    }
}
