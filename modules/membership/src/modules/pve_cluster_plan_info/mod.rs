//! `pve_cluster_plan_info`: plans which node creates the cluster and which nodes join it. The result depends only on
//! the arguments.

pub mod spec;

use ansible_module::{Diff, Failure, Module, ModuleResult, Outcome};
use host::Node;
use module_support::steps::Steps;
use serde_json::json;

use crate::plan::{self, Action, Decision, Plan, Request, Votes};
use spec::{Args, Output};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let steps = Steps::start(node);
    let fail_on_refuse = args.fail_on_refuse;
    let request = Request::try_from(args)?;
    let plan = plan::plan(&request);

    let refusals = plan.refusals();
    if fail_on_refuse && !refusals.is_empty() {
        let reasons: Vec<String> =
            refusals.iter().map(|(name, reason)| format!("{name}: {reason}")).collect();
        let msg = format!("cannot form cluster {}\n{}", request.cluster_name, reasons.join("\n"));
        return Err(Failure::new(msg).returning(output(&request, plan, steps.elapsed(node))));
    }
    Ok(outcome(&request, &plan, check_mode).returning(output(&request, plan, steps.elapsed(node))))
}

/// Returns a one-sentence summary of the plan with its diffs. This module never changes anything, but Ansible shows
/// diffs only for changed tasks. In check mode, `changed` therefore reports whether the play would change anything.
pub fn outcome(request: &Request, plan: &Plan, check_mode: bool) -> Outcome<Output> {
    let outcome = Outcome::new(check_mode && plan.has_work(), summary(request, plan));
    diffs(request, plan).into_iter().fold(outcome, Outcome::diff)
}

fn output(request: &Request, plan: Plan, elapsed: f64) -> Output {
    Output {
        plan: plan.decisions.iter().map(|(name, decision)| (name.clone(), json!(decision))).collect(),
        peers: plan::peers(request, &plan),
        report: plan::lines(&plan),
        primary: plan.primary,
        joins: plan.joins,
        waves: plan.batches,
        nodes: plan.nodes,
        members: plan.members,
        absent: plan.offline_members,
        behind: plan.outdated_members,
        disarms_ha: plan.disarms_ha,
        outgrown: plan.incompatible_options,
        forecast: plan.forecast,
        notes: plan.notes,
        config_version: plan.config_version,
        elapsed,
    }
}

fn summary(request: &Request, plan: &Plan) -> String {
    let name = &request.cluster_name;
    let nodes_with = |action: Action| -> Vec<&str> {
        let matching = plan.decisions.iter().filter(|(_, decision)| decision.action == action);
        matching.map(|(name, _)| name.as_str()).collect()
    };
    let (refused, creators) = (nodes_with(Action::Refuse), nodes_with(Action::Create));
    let mut parts = Vec::new();
    parts.extend(creators.first().map(|creator| format!("{creator} creates {name:?}")));
    if !plan.joins.is_empty() {
        let verb = if plan.joins.len() == 1 { "joins" } else { "join" };
        let batches: Vec<String> = plan.batches.iter().map(|batch| batch.join(", ")).collect();
        parts.push(format!("{} {verb}", batches.join(", then ")));
    }
    if !refused.is_empty() {
        parts.push(format!("refused: {}", refused.join(", ")));
    }
    if !plan.outdated_members.is_empty() {
        parts.push(format!(
            "the current corosync.conf will be copied to {}",
            plan.outdated_members.join(", ")
        ));
    }
    if parts.is_empty() {
        return format!("cluster {name:?} needs no changes: {}", plan.members.join(", "));
    }
    parts.join("; ")
}

fn diffs(request: &Request, plan: &Plan) -> Vec<Diff> {
    if !plan.has_joins() {
        return Vec::new();
    }
    let header = format!("plan for cluster {:?}", request.cluster_name);
    vec![
        Diff::text(&header, current_state(plan), planned_state(plan)),
        Diff::text("/etc/pve/corosync.conf", plan.conf_before.as_str(), plan.conf_after.as_str()),
    ]
}

/// Describes the current state, with one line per node and one for the votes.
fn current_state(plan: &Plan) -> String {
    let line = |name: &str, decision: &Decision| match decision.action {
        Action::Create | Action::Join => format!("{name}: not in a cluster\n"),
        _ => format!("{name}: {}\n", decision.reason),
    };
    let mut text: String = plan.decisions.iter().map(|(name, decision)| line(name, decision)).collect();
    text.push_str(&format_votes(plan.forecast.first().map(|step| step.before)));
    text
}

/// Describes the planned state, with one line per node and one for the votes.
fn planned_state(plan: &Plan) -> String {
    let primary = plan.primary.as_deref().unwrap_or_default();
    let line = |name: &str, decision: &Decision| match decision.action {
        Action::Create => format!("{name}: creates the cluster\n"),
        Action::Join => {
            let batch_index =
                plan.batches.iter().position(|batch| batch.iter().any(|other| other == name)).unwrap_or(0);
            format!("{name}: joins through {primary} in batch {}\n", batch_index + 1)
        }
        _ => format!("{name}: {}\n", decision.reason),
    };
    let mut text: String = plan.decisions.iter().map(|(name, decision)| line(name, decision)).collect();
    text.push_str(&format_votes(plan.forecast.last().map(|step| step.after)));
    text
}

fn format_votes(votes: Option<Votes>) -> String {
    let Votes { online_votes, expected_votes, quorum, tolerated_failures } = votes.unwrap_or_default();
    format!(
        "votes: {online_votes} of {expected_votes}, quorum {quorum}, tolerated failures: {tolerated_failures}\n"
    )
}

#[cfg(test)]
mod tests {
    use ansible_module::Invocation;
    use std::time::Duration;

    use fake::harness::{self, invocation, run_module};
    use fake::{Fake, golden};
    use observe::gather::gather;
    use serde_json::Value;

    use super::*;

    fn fresh_node(name: &str) -> Value {
        let address = format!("10.88.0.1{}", name.trim_start_matches("pve"));
        let info = gather(&Fake::standalone(name, &address).node(), Duration::from_secs(1));
        json!({"name": name, "address": address, "info": info})
    }

    fn call(args: Value) -> (Invocation, Node, Fake) {
        let fake = Fake::standalone("controller", "10.88.0.1");
        (invocation(&MODULE, args), fake.node(), fake)
    }

    #[test]
    fn plan_for_fresh_nodes_is_reported_in_fields_and_message() {
        let (call, node, fake) =
            call(json!({"cluster_name": "oracle", "nodes": [fresh_node("pve1"), fresh_node("pve2")]}));
        let result = harness::fields(run_module(run, &node, &call));
        assert_eq!(result["msg"], "pve1 creates \"oracle\"; pve2 joins");
        assert_eq!(
            result["plan"]["pve2"],
            json!({"action": "join", "reason": "not in a cluster: will join"})
        );
        assert_eq!((&result["primary"], &result["joins"]), (&json!("pve1"), &json!(["pve2"])));
        let forecast = json!({"nodes": ["pve2"], "action": "join", "quorate_meanwhile": false,
            "before": {"online_votes": 1, "expected_votes": 1, "quorum": 1, "tolerated_failures": 0},
            "after": {"online_votes": 2, "expected_votes": 2, "quorum": 2, "tolerated_failures": 0}});
        assert_eq!(result["waves"], json!([["pve2"]]));
        let links = json!([{"number": 0, "address": "10.88.0.12"}]);
        let args = json!({"cluster_name": "oracle", "nodes": [fresh_node("pve2")], "link_networks": {"0": "10.88.0.0/24"}});
        let with_networks = harness::fields(run_module(run, &node, &invocation(&MODULE, args)));
        assert_eq!(
            with_networks["nodes"],
            json!([{"name": "pve2", "address": "10.88.0.12", "links": links,
            "version": "9.1.10"}])
        );
        assert_eq!(result["forecast"][1], forecast);
        assert_eq!(result["changed"], false);
        assert!(fake.calls().is_empty());
    }

    #[test]
    fn check_mode_diff_shows_the_joins_and_corosync_conf() {
        let nodes = json!([fresh_node("pve1"), fresh_node("pve2"), fresh_node("pve3")]);
        let (mut call, node, _fake) = call(json!({"cluster_name": "oracle", "nodes": nodes}));
        call.check_mode = true;
        let outcome = run_module(run, &node, &call).unwrap();
        assert!(outcome.changed);
        let text = |value: &Option<Value>| value.as_ref().and_then(Value::as_str).unwrap().to_owned();
        assert_eq!(
            text(&outcome.diff[0].before),
            "pve1: not in a cluster\npve2: not in a cluster\npve3: not in a cluster\nvotes: 0 of 0, quorum 0, \
             tolerated failures: 0\n"
        );
        assert_eq!(
            text(&outcome.diff[0].after),
            "pve1: creates the cluster\npve2: joins through pve1 in batch 1\npve3: joins through pve1 in batch \
             1\nvotes: 3 of 3, quorum 2, tolerated failures: 1\n"
        );
        assert_eq!(text(&outcome.diff[1].before), "");
        let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
        // The recorded version is higher because pvecm adds one node at a time.
        assert_eq!(text(&outcome.diff[1].after), conf.replace("config_version: 3", "config_version: 2"));
    }

    #[test]
    fn refusal_fails_with_all_reasons_and_still_returns_the_plan() {
        let nodes = json!([fresh_node("pve1"), {"name": "pve2", "address": "10.88.0.12", "info": null}]);
        let (call, node, _fake) = call(json!({"cluster_name": "oracle", "nodes": nodes}));
        let result = harness::fields(run_module(run, &node, &call));
        assert_eq!(result["failed"], true);
        let lines: Vec<&str> = result["msg"].as_str().unwrap().lines().collect();
        assert_eq!(lines.len(), 3);
        assert!(
            lines[1].starts_with("pve1: no cluster is known, but pve2 could not be checked"),
            "{lines:?}"
        );
        assert_eq!(result["plan"]["pve1"]["action"], "refuse");
        assert_eq!(result["joins"], json!([]));
    }

    #[test]
    fn refusal_does_not_fail_if_fail_on_refuse_is_false() {
        let nodes = json!([{"name": "pve2", "address": "10.88.0.12"}]);
        let args = json!({"cluster_name": "oracle", "nodes": nodes, "fail_on_refuse": false});
        let (call, node, _fake) = call(args);
        let outcome = run_module(run, &node, &call).unwrap();
        assert_eq!((outcome.changed, outcome.msg.as_str()), (false, "refused: pve2"));
    }

    #[test]
    fn complete_cluster_has_an_empty_plan_and_no_diff() {
        let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
        let info = gather(&Fake::member("pve1", "10.88.0.11", &conf).node(), Duration::from_secs(1));
        let nodes = json!([{"name": "pve1", "address": "10.88.0.11", "info": info}]);
        let (mut call, node, _fake) = call(json!({"cluster_name": "oracle", "nodes": nodes}));
        call.check_mode = true;
        let outcome = run_module(run, &node, &call).unwrap();
        assert_eq!((outcome.changed, outcome.diff.len()), (false, 0));
        assert_eq!(outcome.msg, "cluster \"oracle\" needs no changes: pve1");
        assert_eq!(
            (&outcome.fields()["members"], &outcome.fields()["config_version"]),
            (&json!(["pve1"]), &json!(1))
        );
    }
}
