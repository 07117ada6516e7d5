//! The plan as the roles read it: which hosts run which task, and the arguments for the public modules that do not come
//! from a role variable.

use std::collections::BTreeMap;

use ansible_module::Returns;
use formation::preflight::Purpose;
use ha::forecast::Change;
use membership::plan::DeviceOutcome;
use serde_json::{Value, json};

use super::{HostPlan, Phase, Plan, ValidationTiming};
use crate::fields::{Failure, Fields, fields};
use crate::spec::Output;

/// The result fields of a step that creates or changes the plan. Large values are JSON strings, so that Ansible
/// does not traverse them.
#[derive(Returns)]
pub struct Tasks {
    /// The name of the cluster.
    cluster_name: String,
    /// The next phase, which is V(recover_operations), V(prepare_nodes), V(restore_qdevice), V(form_cluster) or
    /// V(maintain_cluster).
    #[result(kind = Str)]
    phase: Phase,
    /// The host that is locked first.
    #[result(returned = "with a plan that has hosts")]
    first_host: Option<String>,
    /// The host that creates the cluster or admits the other nodes.
    #[result(returned = "with a plan that has such a host")]
    primary_host: Option<String>,
    /// The same as RV(sddc.pve.pve_cluster_plan_info#module:waves).
    batches: Vec<Vec<String>>,
    /// What happens to the quorum device after the joins.
    #[result(kind = Str, returned = "with a plan that removes the quorum device first")]
    qdevice_outcome: Option<DeviceOutcome>,
    /// The joins, for M(sddc.pve.pve_protection_info).
    #[result(kind = Dict, returned = "with a plan that adds nodes to a cluster with HA resources")]
    change: Option<Change>,
    /// Whether the joins make a pair that has HA resources and no quorum device.
    makes_ha_pair: bool,
    /// Whether a node has failed to join.
    has_failed_join: bool,
    /// The hosts that join with root's password.
    needs_password: Vec<String>,
    /// The hosts that have yet to test that password.
    tests_login: Vec<String>,
    /// The hosts on which each step runs.
    hosts_by_step: BTreeMap<&'static str, Vec<String>>,
    /// For each host, the arguments of M(sddc.pve.pve_preflight), except for the nodes in RV(peers).
    preflight_args: BTreeMap<String, Value>,
    /// Each node with the facts that checks compare between nodes, as JSON.
    peers: Vec<String>,
    /// The arguments of M(sddc.pve.pve_cluster_create).
    #[result(returned = "with a plan that creates the cluster")]
    create_args: Option<Fields>,
    /// The members that the validation expects.
    #[result(sample = ["pve1", "pve2"])]
    members: Vec<String>,
    /// The members that were already offline before this run.
    absent: Vec<String>,
    /// The checks that the validation skips.
    skipped_validation_checks: Vec<&'static str>,
    /// For each host that is validated, C(stable_for) and C(timeout).
    validation_timing: BTreeMap<String, ValidationTiming>,
    /// For each host, the part of the plan that its steps need, as JSON.
    plan_by_host: BTreeMap<String, String>,
    /// Each node with its names, addresses and host keys, as JSON.
    nodes: Vec<String>,
    /// The plan, as JSON.
    full_plan: String,
}

impl Plan {
    /// Builds the result of a step that creates or changes the plan. `run_id` is the name under which this run locks
    /// nodes.
    pub fn into_output(self, run_id: Option<&str>) -> Result<Output, Failure> {
        let hosts_where = |predicate: &dyn Fn(&HostPlan) -> bool| -> Vec<String> {
            self.host_plans
                .iter()
                .filter(|host_plan| predicate(host_plan))
                .map(|host_plan| host_plan.host.clone())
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
            preflight_args.insert(host_plan.host.clone(), args);
        }
        let create_args = |host_plan: &HostPlan| {
            fields(
                json!({ "links": host_plan.node.links(), "nodeid": host_plan.node.nodeid, "votes": host_plan.node.votes, "claim": run_id }),
            )
        };
        let tasks = Tasks {
            cluster_name: self.cluster_name.clone(),
            phase: self.phase,
            first_host: self.first().map(|host_plan| host_plan.host.clone()),
            primary_host: self.primary().map(|host_plan| host_plan.host.clone()),
            batches: self.batches.clone(),
            qdevice_outcome: self.qdevice_outcome,
            change: self.ha_change.clone(),
            makes_ha_pair: self.makes_ha_pair,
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
            members: self.expected_members.clone(),
            absent: self.absent.clone(),
            skipped_validation_checks: self.skipped_validation_checks().collect(),
            validation_timing: self
                .host_plans
                .iter()
                .filter_map(|host_plan| Some((host_plan.host.clone(), host_plan.validation_timing?)))
                .collect(),
            plan_by_host: self
                .host_plans
                .iter()
                .map(|host_plan| (host_plan.host.clone(), json!(self.for_host(host_plan)).to_string()))
                .collect(),
            nodes: self.nodes.iter().map(|node| json!(node).to_string()).collect(),
            full_plan: json!(self).to_string(),
        };
        Ok(Output { tasks: Some(tasks), ..Output::default() })
    }
}
