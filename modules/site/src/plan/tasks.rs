//! The plan as the roles read it: which hosts run which task, and the arguments for the public modules that do not come
//! from a role variable.

use std::collections::BTreeMap;

use ansible_module::Failure;
use membership::plan::DeviceOutcome;
use membership::preflight::Purpose;
use serde::Serialize;
use serde_json::{Value, json};

use super::{HostPlan, Phase, Plan};
use crate::fields::{Fields, fields};

#[derive(Serialize)]
struct Tasks<'a> {
    cluster_name: &'a str,
    phase: Phase,
    first_host: Option<&'a str>,
    primary_host: Option<&'a str>,
    batches: &'a [Vec<String>],
    qdevice_outcome: Option<DeviceOutcome>,
    has_failed_join: bool,
    needs_password: Vec<&'a str>,
    tests_login: Vec<&'a str>,
    hosts_by_step: BTreeMap<&'static str, Vec<&'a str>>,
    /// The arguments for `pve_preflight`, by host. The value of its `nodes` option is in `peers`. A mapping may be
    /// passed as a JSON string, which Ansible does not traverse.
    preflight_args: BTreeMap<&'a str, Value>,
    peers: Vec<String>,
    /// The arguments for `pve_cluster_create`.
    create_args: Option<Fields>,
    /// The arguments for `pve_cluster_validate`. This field and the next two are the same for all hosts, whereas
    /// `validation_timing` is set per host.
    members: &'a [String],
    absent: &'a [String],
    skipped_validation_checks: Vec<&'static str>,
    validation_timing: BTreeMap<&'a str, super::ValidationTiming>,
    /// The input for the steps that run on every host: this field has each host's reduced plan, and the next has all
    /// nodes. Both contain JSON strings, so that Ansible does not traverse them.
    plan_by_host: BTreeMap<&'a str, String>,
    nodes: Vec<String>,
    /// The complete plan, for the steps that run once.
    full_plan: String,
}

impl Plan {
    /// Builds the result of a step that creates or changes the plan. `run_id` is the name under which this run locks
    /// nodes.
    pub fn into_fields(self, run_id: Option<&str>) -> Result<Fields, Failure> {
        let hosts_where = |predicate: &dyn Fn(&HostPlan) -> bool| -> Vec<&str> {
            self.host_plans
                .iter()
                .filter(|host_plan| predicate(host_plan))
                .map(|host_plan| host_plan.host.as_str())
                .collect()
        };
        let is_checked = |host_plan: &HostPlan| {
            host_plan.check.as_ref().is_some_and(|check| check.is_due && check.to_repeat.is_none())
        };
        let changes_sources = |host_plan: &HostPlan| {
            host_plan.preparation.as_ref().is_some_and(|preparation| preparation.variables.changes_sources())
        };
        let mut preflight_args = BTreeMap::new();
        for host_plan in self.host_plans.iter().filter(|host_plan| is_checked(host_plan)) {
            let (variables, skip) =
                (host_plan.variables()?, host_plan.check.as_ref().map(|check| &check.skip));
            let purpose = if self.purpose_of(host_plan) == Purpose::Create { "create" } else { "join" };
            let (method, ignore) = (variables.checked_method(), variables.ignored_checks());
            let args = json!({ "node": host_plan.node.name, "purpose": purpose, "method": method, "ignore": ignore, "skip": skip,
                "with_guests": host_plan.with_guests });
            preflight_args.insert(host_plan.host.as_str(), args);
        }
        let create_args = |host_plan: &HostPlan| {
            fields(
                json!({ "links": host_plan.node.links(), "nodeid": host_plan.node.nodeid, "votes": host_plan.node.votes, "claim": run_id }),
            )
        };
        Ok(fields(Tasks {
            cluster_name: &self.cluster_name,
            phase: self.phase,
            first_host: self.first().map(|host_plan| host_plan.host.as_str()),
            primary_host: self.primary().map(|host_plan| host_plan.host.as_str()),
            batches: &self.batches,
            qdevice_outcome: self.qdevice_outcome,
            has_failed_join: self.host_plans.iter().any(|host_plan| host_plan.failure().is_some()),
            needs_password: hosts_where(&HostPlan::needs_password),
            tests_login: hosts_where(&|host_plan| host_plan.login().is_some()),
            hosts_by_step: BTreeMap::from([
                ("disarm_ha", hosts_where(&|host_plan| host_plan.disarms_ha)),
                ("recover_operation", hosts_where(&|host_plan| host_plan.unfinished_operation.is_some())),
                (
                    "test_sources_and_password",
                    hosts_where(&|host_plan| {
                        changes_sources(host_plan) || is_checked(host_plan) && host_plan.login().is_some()
                    }),
                ),
                ("prepare_node", hosts_where(&|host_plan| host_plan.preparation.is_some())),
                ("run_script", hosts_where(&|host_plan| host_plan.runs_script)),
                ("update_stale_member", hosts_where(&|host_plan| host_plan.is_stale)),
                ("create_cluster", hosts_where(&|host_plan| self.purpose_of(host_plan) == Purpose::Create)),
            ]),
            peers: self.peers.iter().map(|peer| json!(peer).to_string()).collect(),
            preflight_args,
            create_args: self.primary().filter(|_| self.is_creating).map(create_args),
            members: &self.expected_members,
            absent: &self.absent,
            skipped_validation_checks: self.skipped_validation_checks().collect(),
            validation_timing: self
                .host_plans
                .iter()
                .filter_map(|host_plan| Some((host_plan.host.as_str(), host_plan.validation_timing?)))
                .collect(),
            plan_by_host: self
                .host_plans
                .iter()
                .map(|host_plan| (host_plan.host.as_str(), json!(self.for_host(host_plan)).to_string()))
                .collect(),
            nodes: self.nodes.iter().map(|node| json!(node).to_string()).collect(),
            full_plan: json!(self).to_string(),
        }))
    }
}
