//! The plan as the roles read it: which hosts run which task, and the arguments for the public modules that do not come
//! from a role variable.

use std::collections::BTreeMap;

use ansible_module::Failure;
use health::validate::workload_checks;
use membership::plan::DeviceOutcome;
use membership::preflight::Purpose;
use serde::Serialize;
use serde_json::{Value, json};

use super::{HostPlan, Phase, Plan, Preparation};
use crate::fields::{Fields, fields};

#[derive(Serialize)]
struct Tasks<'a> {
    phase: Phase,
    first: Option<&'a str>,
    primary: Option<&'a str>,
    waves: &'a [Vec<String>],
    device: Option<DeviceOutcome>,
    with_guests: Vec<&'a str>,
    has_failed_join: bool,
    needs_password: Vec<&'a str>,
    tries_password: Vec<&'a str>,
    acts: BTreeMap<&'static str, Vec<&'a str>>,
    /// The arguments for `pve_preflight`: by host here, and its `nodes` in the next field. A mapping may be passed as a
    /// JSON string, which Ansible does not traverse.
    checks: BTreeMap<&'a str, Value>,
    peers: Vec<String>,
    /// The arguments for `pve_cluster_create`.
    creation: Option<Fields>,
    /// The arguments for `pve_cluster_validate`: first those that all hosts share, then the timing by host.
    members: &'a [String],
    absent: &'a [String],
    not_validated: Vec<&'static str>,
    patience: BTreeMap<&'a str, super::ValidationTiming>,
    /// For the steps that run on every host: each host's reduced plan, followed by all nodes for the steps that need
    /// them. These are JSON strings too, so that Ansible does not traverse them.
    own: BTreeMap<&'a str, String>,
    nodes: Vec<String>,
    /// The complete plan, for the steps that run once.
    document: String,
}

impl Plan {
    /// Builds the result of a step that creates or changes the plan. `claim` is the name under which this run locks
    /// nodes.
    pub fn into_fields(self, claim: Option<&str>) -> Result<Fields, Failure> {
        let hosts = |acts: &dyn Fn(&HostPlan) -> bool| -> Vec<&str> {
            self.parts.iter().filter(|part| acts(part)).map(|part| part.host.as_str()).collect()
        };
        let is_checked =
            |part: &HostPlan| part.check.as_ref().is_some_and(|check| check.is_due && check.left.is_none());
        let changes_sources =
            |part: &HostPlan| part.preparation.as_ref().is_some_and(Preparation::changes_sources);
        let mut checks = BTreeMap::new();
        for part in self.parts.iter().filter(|part| is_checked(part)) {
            let (variables, skip) = (part.variables()?, part.check.as_ref().map(|check| &check.skip));
            let purpose = if self.purpose_of(part) == Purpose::Create { "create" } else { "join" };
            let (method, ignore) = (variables.checked_method(), variables.ignored_checks());
            let args = json!({ "node": part.node.name, "purpose": purpose, "method": method, "ignore": ignore, "skip": skip });
            checks.insert(part.host.as_str(), args);
        }
        let creation = |part: &HostPlan| {
            fields(
                json!({ "links": part.node.links(), "nodeid": part.node.nodeid, "votes": part.node.votes, "claim": claim }),
            )
        };
        Ok(fields(Tasks {
            phase: self.phase,
            first: self.first().map(|part| part.host.as_str()),
            primary: self.primary().map(|part| part.host.as_str()),
            waves: &self.waves,
            device: self.device,
            with_guests: hosts(&|part| part.with_guests),
            has_failed_join: self.parts.iter().any(|part| part.failure().is_some()),
            needs_password: hosts(&HostPlan::needs_password),
            tries_password: hosts(&|part| part.login().is_some()),
            acts: BTreeMap::from([
                ("disarm", hosts(&|part| part.disarms)),
                ("settle", hosts(&|part| part.unsettled.is_some())),
                ("try", hosts(&|part| changes_sources(part) || is_checked(part) && part.login().is_some())),
                ("prepare", hosts(&|part| part.preparation.is_some())),
                ("script", hosts(&|part| part.runs_script)),
                ("return", hosts(&|part| part.is_behind)),
                ("create", hosts(&|part| self.purpose_of(part) == Purpose::Create)),
            ]),
            peers: self.peers.iter().map(|peer| json!(peer).to_string()).collect(),
            checks,
            creation: self.primary().filter(|_| self.is_creating).map(creation),
            members: &self.expected,
            absent: &self.absent,
            // Ceph or HA may still be recovering, for example after a boot, without anything being wrong with the
            // cluster. The `check` playbook reports on them.
            not_validated: workload_checks().collect(),
            patience: self
                .parts
                .iter()
                .filter_map(|part| Some((part.host.as_str(), part.patience?)))
                .collect(),
            own: self
                .parts
                .iter()
                .map(|part| (part.host.as_str(), json!(self.for_host(part)).to_string()))
                .collect(),
            nodes: self.nodes.iter().map(|node| json!(node).to_string()).collect(),
            document: json!(self).to_string(),
        }))
    }
}
