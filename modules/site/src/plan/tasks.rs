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
    /// The arguments for `pve_preflight`, by host. Its `nodes` option is in the next field. A mapping may be passed as
    /// a JSON string, which Ansible does not traverse.
    checks: BTreeMap<&'a str, Value>,
    peers: Vec<String>,
    /// The arguments for `pve_cluster_create`.
    creation: Option<Fields>,
    /// The arguments for `pve_cluster_validate`. This field and the next two are the same for all hosts, and are
    /// followed by the timing for each host.
    members: &'a [String],
    absent: &'a [String],
    not_validated: Vec<&'static str>,
    patience: BTreeMap<&'a str, super::ValidationTiming>,
    /// The input for the steps that run on every host: this field has each host's reduced plan, and the next has all
    /// nodes. Both contain JSON strings, so that Ansible does not traverse them.
    own: BTreeMap<&'a str, String>,
    nodes: Vec<String>,
    /// The complete plan, for the steps that run once.
    document: String,
}

impl Plan {
    /// Builds the result of a step that creates or changes the plan. `run_id` is the name under which this run locks
    /// nodes.
    pub fn into_fields(self, run_id: Option<&str>) -> Result<Fields, Failure> {
        let hosts_where = |predicate: &dyn Fn(&HostPlan) -> bool| -> Vec<&str> {
            self.parts
                .iter()
                .filter(|host_plan| predicate(host_plan))
                .map(|host_plan| host_plan.host.as_str())
                .collect()
        };
        let is_checked = |host_plan: &HostPlan| {
            host_plan.check.as_ref().is_some_and(|check| check.is_due && check.left.is_none())
        };
        let changes_sources =
            |host_plan: &HostPlan| host_plan.preparation.as_ref().is_some_and(Preparation::changes_sources);
        let mut checks = BTreeMap::new();
        for host_plan in self.parts.iter().filter(|host_plan| is_checked(host_plan)) {
            let (variables, skip) =
                (host_plan.variables()?, host_plan.check.as_ref().map(|check| &check.skip));
            let purpose = if self.purpose_of(host_plan) == Purpose::Create { "create" } else { "join" };
            let (method, ignore) = (variables.checked_method(), variables.ignored_checks());
            let args = json!({ "node": host_plan.node.name, "purpose": purpose, "method": method, "ignore": ignore, "skip": skip });
            checks.insert(host_plan.host.as_str(), args);
        }
        let creation = |host_plan: &HostPlan| {
            fields(
                json!({ "links": host_plan.node.links(), "nodeid": host_plan.node.nodeid, "votes": host_plan.node.votes, "claim": run_id }),
            )
        };
        Ok(fields(Tasks {
            phase: self.phase,
            first: self.first().map(|host_plan| host_plan.host.as_str()),
            primary: self.primary().map(|host_plan| host_plan.host.as_str()),
            waves: &self.waves,
            device: self.device,
            with_guests: hosts_where(&|host_plan| host_plan.with_guests),
            has_failed_join: self.parts.iter().any(|host_plan| host_plan.failure().is_some()),
            needs_password: hosts_where(&HostPlan::needs_password),
            tries_password: hosts_where(&|host_plan| host_plan.login().is_some()),
            acts: BTreeMap::from([
                ("disarm", hosts_where(&|host_plan| host_plan.disarms)),
                ("settle", hosts_where(&|host_plan| host_plan.unsettled.is_some())),
                (
                    "try",
                    hosts_where(&|host_plan| {
                        changes_sources(host_plan) || is_checked(host_plan) && host_plan.login().is_some()
                    }),
                ),
                ("prepare", hosts_where(&|host_plan| host_plan.preparation.is_some())),
                ("script", hosts_where(&|host_plan| host_plan.runs_script)),
                ("return", hosts_where(&|host_plan| host_plan.is_behind)),
                ("create", hosts_where(&|host_plan| self.purpose_of(host_plan) == Purpose::Create)),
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
                .filter_map(|host_plan| Some((host_plan.host.as_str(), host_plan.patience?)))
                .collect(),
            own: self
                .parts
                .iter()
                .map(|host_plan| (host_plan.host.as_str(), json!(self.for_host(host_plan)).to_string()))
                .collect(),
            nodes: self.nodes.iter().map(|node| json!(node).to_string()).collect(),
            document: json!(self).to_string(),
        }))
    }
}
