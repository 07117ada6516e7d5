//! The plan as it travels from step to step: who acts, in which order, and with which arguments. Lasts for one run, and is stored
//! nowhere.

use std::collections::BTreeMap;

use ansible_module::Module;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::pve_site::join::Key;
use crate::pve_site::password::Login;
use crate::pve_site::step::{Fields, fields};

/// What is to be done next. The role has a task file of each name.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub(in crate::pve_site) enum Phase {
    /// Finish or undo what an earlier run began, then plan again.
    Resume,
    /// Run the user's script or bring members back, then plan again.
    Ready,
    /// Create the cluster, or join nodes.
    Form,
    /// Check that all nodes can have the package sources, then keep.
    Sources,
    /// The members stay as they are.
    #[default]
    Keep,
}

/// One call of a module.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "snake_case")]
pub(in crate::pve_site) enum Job {
    SettleCreation,
    SettleJoin,
    CheckSources,
    Check,
    Prepare,
    ConfirmPorts,
    Return,
    Claim,
    Listen,
    Measure,
    StopListening,
    CompareLinks,
    CheckRest,
    CheckAll,
    Create,
    Disarm,
    MakeKey,
    /// The member does this one and those down to `Revoke` for the node that has them.
    Outgrow,
    Admit,
    Issue,
    Withdraw,
    Revoke,
    Join,
    SettleFailedJoin,
    Arm,
    Release,
    CheckTrust,
    /// A validation that waits for nothing.
    Glance,
    Trust,
    Validate,
    Compare,
}

impl Job {
    pub fn module(self) -> &'static Module {
        use Job::*;
        match self {
            SettleCreation | Claim | Create | Release => &crate::pve_cluster_create::MODULE,
            SettleJoin | MakeKey | Join | SettleFailedJoin => &crate::pve_cluster_join::MODULE,
            CheckSources | Prepare | ConfirmPorts => &crate::pve_node_prepare::MODULE,
            Check | CheckRest | CheckAll => &crate::pve_preflight::MODULE,
            Return => &crate::pve_cluster_recover::MODULE,
            Listen | Measure | StopListening | CompareLinks => &crate::pve_link_probe::MODULE,
            Disarm | Arm => &crate::pve_ha_disarm::MODULE,
            Outgrow | Admit | Withdraw => &crate::pve_cluster_member::MODULE,
            Issue | Revoke => &crate::pve_join_credential::MODULE,
            CheckTrust | Trust => &crate::pve_cluster_trust::MODULE,
            Glance | Validate | Compare => &crate::pve_cluster_validate::MODULE,
        }
    }

    /// Whether its module runs in check mode in any case.
    pub fn only_looks(self) -> bool {
        matches!(self, Job::CheckSources | Job::CheckTrust)
    }

    pub fn needs_claim(self) -> bool {
        matches!(self, Job::Claim | Job::Create | Job::Release)
    }
}

/// What one host does.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(in crate::pve_site) struct Part {
    pub host: String,
    /// Its node name.
    pub name: String,
    /// The arguments of each of its jobs, without the lists that all nodes share and what earlier steps find out.
    pub jobs: BTreeMap<Job, Fields>,
    /// Checks that may fail until it is prepared.
    pub postponed: Vec<String>,
    pub runs_script: bool,
    pub is_joining: bool,
    pub needs_password: bool,
    /// Where its password is yet to be tried.
    pub login: Option<Login>,
    /// The node as a member admits it.
    pub newcomer: Fields,
    /// Its place in the cluster when the plan was made.
    pub standing: String,
    pub key: Option<Key>,
    /// Why it did not join.
    pub failure: Option<String>,
}

/// The plan.
#[derive(Clone, Default, Deserialize, Serialize)]
pub(in crate::pve_site) struct Plan {
    pub cluster_name: String,
    pub phase: Phase,
    /// The phases of this run before it.
    pub passed: Vec<Phase>,
    /// A member was brought back in this run.
    pub has_returned: bool,
    /// The hosts that have answered, in the inventory's order.
    pub parts: Vec<Part>,
    /// The node that creates the cluster, or admits the others.
    pub primary: Option<String>,
    /// Who joins, in this order; the nodes of one wave together.
    pub waves: Vec<Vec<String>>,
    /// All nodes, with names, addresses and public host keys.
    pub nodes: Vec<Value>,
    /// The same with the facts that the checks compare.
    pub peers: Vec<Value>,
    /// The same with all facts, where a member is brought back.
    pub facts: Vec<Value>,
    /// The members in the end.
    pub expected: Vec<String>,
    /// Members that were off before this run, and that it did not reach.
    pub absent: Vec<String>,
    /// How many nodes may fail once all have joined.
    pub tolerated_failures: Option<usize>,
}

impl Plan {
    /// The first node by name: there controllers meet that form a cluster of the same nodes.
    pub fn first(&self) -> Option<&Part> {
        self.parts.iter().min_by_key(|part| &part.name)
    }

    pub fn primary(&self) -> Option<&Part> {
        self.parts.iter().find(|part| Some(&part.name) == self.primary.as_ref())
    }

    /// Goes on without a node whose join has failed.
    pub fn give_up(&mut self, name: &str, failure: String) {
        self.expected.retain(|expected| expected != name);
        if let Some(part) = self.parts.iter_mut().find(|part| part.name == name) {
            part.jobs.retain(|job, _| ![Job::Trust, Job::Validate, Job::Compare].contains(job));
            part.failure = Some(failure);
        }
    }

    /// What the roles read of it, and the whole as text, which Ansible passes on without looking into it.
    pub fn into_fields(self) -> Fields {
        let hosts = |acts: &dyn Fn(&Part) -> bool| -> Vec<&String> {
            self.parts.iter().filter(|part| acts(part)).map(|part| &part.host).collect()
        };
        let with = |jobs: &[Job]| hosts(&|part| jobs.iter().any(|job| part.jobs.contains_key(job)));
        fields(json!({
            "phase": self.phase,
            "first": self.first().map(|part| &part.host),
            "primary": self.primary().map(|part| &part.host),
            "waves": self.waves,
            "has_failed_join": self.parts.iter().any(|part| part.failure.is_some()),
            "needs_password": hosts(&|part| part.needs_password),
            "tries_password": hosts(&|part| part.login.is_some()),
            "acts": {
                "disarm": with(&[Job::Disarm]),
                "settle": with(&[Job::SettleCreation, Job::SettleJoin]),
                "check": with(&[Job::CheckSources, Job::Check]),
                "prepare": with(&[Job::Prepare]),
                "script": hosts(&|part| part.runs_script),
                "return": with(&[Job::Return]),
                "create": with(&[Job::Create]),
                "trust": with(&[Job::Trust]),
                "validate": with(&[Job::Validate]),
            },
            "document": json!(self).to_string(),
        }))
    }
}
