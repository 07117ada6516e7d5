//! `pve_cluster_findings_info`: combines the findings of all nodes and reports each root cause once. It runs on one
//! member, which also compares the members' views.

pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult, Outcome};
use formation::modules::pve_inventory_info;
use formats::check;
use formats::facts::{ClusterState, NodeFacts};
use formats::finding::{Finding, Severity};
use formats::inventory::DesiredNode;
use formats::inventory::hosts::{self, Host};
use formats::plural;
use host::{Deadline, Node};
use serde_json::{Map, Value, json};
use tools::names;

use crate::causes::{self, NodeObservation};
use crate::forecast::{self, Forecast};
use crate::ignoring::CLUSTER_WIDE_CHECKS;
use crate::validate::{self, Expected, View};
use spec::{Args, HostReport, Output, Report};

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> =
    Module { spec: &spec::SPEC, run: |node, call| run(node, call.args()?, call.check_mode) };

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    causes::ensure_ignorable(&args.ignore)?;
    let hosts = pve_inventory_info::hosts(args.hosts)?;
    let cluster = args
        .cluster_name
        .or_else(|| hosts::cluster(&hosts).map(|cluster| cluster.name.clone()))
        .or(args.default_cluster_name)
        .ok_or_else(|| Failure::new("no host is in a cluster, so cluster_name is required"))?;
    let nodes = hosts::nodes(&hosts, &cluster);
    let mut observations: Vec<NodeObservation> = hosts
        .iter()
        .zip(&nodes)
        .map(|(host, node)| observation_of(host, node, args.seen.get(&host.host)))
        .collect();
    let ignore = check::resolve_nodes(&args.ignore, |name| {
        let named = hosts.iter().zip(&nodes).find(|(host, _)| host.host == name);
        named.map_or_else(|| name.to_owned(), |(_, node)| node.name.clone())
    });
    let views = args.seen.values().filter_map(|report| report.view.clone());
    let expected = Expected {
        cluster_name: cluster.clone(),
        nodes: Some(nodes.iter().map(|node| node.name.clone()).collect()),
        views: Some(views.filter(|view| view.cluster == cluster).collect::<Vec<View>>()),
        skip: validate::checks()
            .iter()
            .map(|check| check.id.to_owned())
            .filter(|id| !CLUSTER_WIDE_CHECKS.contains(&id.as_str()))
            .collect(),
        ignore,
        is_report: true,
        is_read_only: check_mode,
        ..Expected::default()
    };
    // A node that was given no cluster name has validated whichever cluster it is in.
    for observation in &mut observations {
        if let Some(facts) = observation.facts.as_ref().filter(|facts| !is_member(facts, &expected)) {
            observation.checks = vec![validate::not_a_member(facts, &expected)];
        }
    }
    compare_views(node, &mut observations, &expected, Duration::from_secs(args.timeout))?;

    let mut problems = causes::problems(&observations, &expected.ignore);
    let diagnosis = repair::recovery::diagnose(&cluster, &nodes);
    causes::refer_to_recover(&mut problems, &diagnosis);
    causes::report_separate_clusters(&mut problems, &diagnosis);
    let errors = problems.iter().filter(|problem| problem.severity == Severity::Error).count();
    let mut display_lines =
        causes::lines(&problems, observations.iter().filter(|node| node.facts.is_some()).count());
    let forecast = predict(node, &observations, &expected)?;
    display_lines.extend(forecast.iter().flat_map(|forecast| causes::forecast_lines(forecast, errors > 0)));
    if errors > 0 && !args.report_only {
        let count = if errors == 1 { "1 problem".to_owned() } else { format!("{errors} problems") };
        let msg = format!("{cluster} is not healthy: {count}, see above");
        return Err(
            Failure::new(msg).returning(Output { report: None, shown: Some(display_lines.join("\n")) })
        );
    }
    let size = describe_size(&observations);
    let msg = match (errors, causes::describe_unresponsive(&observations)) {
        (0, None) => format!("{cluster} is healthy: {size}"),
        (0, Some(unresponsive)) => format!("{cluster} is healthy, but {unresponsive}: {size}"),
        _ => format!("{cluster} is not healthy"),
    };
    display_lines.push(msg.clone());
    let report = Report {
        ok: errors == 0,
        findings: problems,
        checks: checks_by_node(&observations),
        passed: passing_nodes(&observations),
        forecast: forecast.and_then(Result::ok),
        nodes: pve_inventory_info::node_fields(&hosts, &nodes),
    };
    let shown = (!args.report_only).then(|| display_lines.join("\n"));
    Ok(Outcome::unchanged(msg).returning(Output { report: Some(report), shown }))
}

/// Combines a host's inventory entry with the result of its own validation.
fn observation_of(host: &Host, node: &DesiredNode, report: Option<&HostReport>) -> NodeObservation {
    let facts: Option<NodeFacts> = host.info.as_deref().cloned();
    let (mut checks, msg) = report
        .map(|report| (report.checks.clone(), report.msg.clone()))
        .unwrap_or_else(|| (Vec::new(), "excluded by --limit".to_owned()));
    let is_unverified = report.is_some_and(|report| !report.ok) && !checks.iter().any(Finding::is_fatal);
    if facts.is_some() && is_unverified {
        let finding = Finding::failed(msg.clone(), "read \"journalctl -u corosync\" on the node");
        checks.push(Finding::from_check(causes::NOT_VERIFIED, Severity::Error, finding));
    }
    NodeObservation { node: node.name.clone(), facts, checks, connection_error: msg }
}

fn is_member(facts: &NodeFacts, expected: &Expected) -> bool {
    facts.cluster.as_ref().is_some_and(|cluster| cluster.name == expected.cluster_name)
}

/// Compares the views of all members, and adds the results to this member's checks.
fn compare_views(
    node: &Node,
    observations: &mut [NodeObservation],
    expected: &Expected,
    timeout: Duration,
) -> anyhow::Result<()> {
    let own_name = names::own_name(node)?;
    let is_own = |observation: &&mut NodeObservation| {
        observation.facts.as_ref().is_some_and(|facts| facts.node == own_name && is_member(facts, expected))
    };
    let all_responded = observations.iter().all(|node| node.facts.is_some());
    let Some(own_observation) = observations.iter_mut().find(is_own) else { return Ok(()) };
    // Do not wait for agreement if a node is down.
    let timeout = if all_responded { timeout } else { Duration::ZERO };
    let validation =
        validate::wait_until_healthy(node, expected, Duration::ZERO, Deadline::after(node, timeout))?
            .inspection;
    for check in
        validation.checks.into_iter().filter(|check| CLUSTER_WIDE_CHECKS.contains(&check.id.as_str()))
    {
        match own_observation.checks.iter_mut().find(|existing| existing.id == check.id) {
            Some(existing) => *existing = check,
            None => own_observation.checks.push(check),
        }
    }
    Ok(())
}

/// Makes the forecast, if this node is a member with quorum.
fn predict(
    node: &Node,
    observations: &[NodeObservation],
    expected: &Expected,
) -> anyhow::Result<Option<anyhow::Result<Forecast>>> {
    let own_name = names::own_name(node)?;
    let mut facts = observations.iter().filter_map(|observation| observation.facts.as_ref());
    let own = facts.find(|facts| facts.node == own_name && is_member(facts, expected));
    let views = expected.views.as_deref().unwrap_or_default();
    Ok(own
        .filter(|facts| facts.state == ClusterState::Member)
        .map(|facts| forecast::from_views(node, facts, views)))
}

/// Describes the size of the cluster, for example `3 nodes, 3 of 3 votes`.
fn describe_size(observations: &[NodeObservation]) -> String {
    let nodes = plural::count(observations.len(), "node");
    let quorum = observations.iter().find_map(|node| node.facts.as_ref()?.quorum.as_ref());
    match quorum {
        Some(quorum) => format!("{nodes}, {} of {} votes", quorum.total_votes, quorum.expected_votes),
        None => nodes,
    }
}

fn checks_by_node(observations: &[NodeObservation]) -> Map<String, Value> {
    observations.iter().map(|node| (node.node.clone(), json!(node.checks))).collect()
}

/// Returns the nodes that responded and had no failed checks other than warnings.
fn passing_nodes(observations: &[NodeObservation]) -> Vec<String> {
    let has_passed =
        |node: &&NodeObservation| node.facts.is_some() && !node.checks.iter().any(Finding::is_fatal);
    observations.iter().filter(has_passed).map(|node| node.node.clone()).collect()
}

#[cfg(test)]
mod tests {
    use fake::harness::{fields, invocation, run_module};
    use fake::{Fake, golden};

    use super::*;

    fn run_findings(other_hosts: Value, extra_args: Value) -> Map<String, Value> {
        let fake =
            Fake::member("pve1", "10.88.0.11", &golden::file_in("05-single-node/files/corosync-conf-pve"));
        crate::validate::tests::link_root_keys(&fake);
        let _ = observe::gather::gather(&fake.node(), Duration::from_secs(1));
        let call = invocation(
            &crate::modules::pve_cluster_validate::MODULE,
            json!({"cluster_name": "oracle", "report_only": true}),
        );
        let validation = fields(run_module(crate::modules::pve_cluster_validate::run, &fake.node(), &call));
        let mut hosts = vec![json!({"host": "pve1", "reached_at": "10.88.0.11", "info": validation["info"]})];
        let mut reports =
            json!({"pve1": {"checks": validation["checks"], "view": validation["view"], "ok": true}});
        for (host, report) in other_hosts.as_object().unwrap() {
            hosts.push(json!({"host": host, "reached_at": "10.88.0.12"}));
            reports[host] = report.clone();
        }
        let mut args = json!({"cluster_name": "oracle", "hosts": hosts, "seen": reports, "timeout": 1});
        args.as_object_mut().unwrap().extend(extra_args.as_object().unwrap().clone());
        fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
    }

    #[test]
    fn cluster_name_defaults_to_that_of_the_hosts() {
        let result = run_findings(json!({}), json!({"cluster_name": null, "default_cluster_name": "new"}));
        assert!(result["msg"].as_str().unwrap().starts_with("oracle is healthy"), "{result:?}");
    }

    #[test]
    fn healthy_cluster_is_reported_with_its_forecast() {
        let result = run_findings(json!({}), json!({}));
        assert_eq!(
            result["shown"],
            "Survives: no node failure (1 of 1 votes, 1 needed)\noracle is healthy: 1 node, 1 of 1 votes"
        );
        assert_eq!((&result["ok"], &result["findings"]), (&json!(true), &json!([])));
        assert_eq!(result["host_of"], json!({"pve1": "pve1"}));
        assert_eq!(result["passed"], json!(["pve1"]));
    }

    #[test]
    fn node_that_validated_a_different_cluster_is_reported() {
        let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
        let member = Fake::member("pve1", "10.88.0.11", &conf);
        crate::validate::tests::link_root_keys(&member);
        let _ = observe::gather::gather(&member.node(), Duration::from_secs(1));
        let call = invocation(&crate::modules::pve_cluster_validate::MODULE, json!({"report_only": true}));
        let validation = fields(run_module(crate::modules::pve_cluster_validate::run, &member.node(), &call));
        let args = json!({
            "cluster_name": "prod",
            "hosts": [{"host": "pve1", "reached_at": "10.88.0.11", "info": validation["info"]}],
            "seen": {"pve1": {"checks": validation["checks"], "view": validation["view"], "ok": true}},
            "report_only": true,
        });
        let result = fields(run_module(run, &member.node(), &invocation(&MODULE, args)));
        assert_eq!(result["ok"], false, "{result:?}");
        assert_eq!(result["findings"][0]["finding"], "the node is in cluster \"oracle\", not in \"prod\"");
    }

    #[test]
    fn clusters_with_the_same_name_are_one_problem() {
        let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
        let first = Fake::member("pve1", "10.88.0.11", &conf);
        let second = Fake::member("pve2", "10.88.0.12", &conf.replace("pve1", "pve2").replace(".11", ".12"));
        let mut hosts = Vec::new();
        let mut seen = json!({});
        for (name, address, fake) in [("pve1", "10.88.0.11", &first), ("pve2", "10.88.0.12", &second)] {
            crate::validate::tests::link_root_keys(fake);
            let _ = observe::gather::gather(&fake.node(), Duration::from_secs(1));
            let call =
                invocation(&crate::modules::pve_cluster_validate::MODULE, json!({"report_only": true}));
            let result = fields(run_module(crate::modules::pve_cluster_validate::run, &fake.node(), &call));
            hosts.push(json!({"host": name, "reached_at": address, "info": result["info"]}));
            seen[name] = json!({"checks": result["checks"], "view": result["view"], "ok": true});
        }
        hosts[1]["info"]["guests"] = json!([{"vmid": 100, "kind": "qemu"}]);
        let args = json!({"hosts": hosts, "seen": seen, "timeout": 1, "report_only": true});
        let result = fields(run_module(run, &first.node(), &invocation(&MODULE, args)));
        let [finding] = result["findings"].as_array().unwrap().as_slice() else {
            panic!("{}", result["findings"])
        };
        assert_eq!(
            finding["finding"],
            "2 separate clusters are named \"oracle\": pve1 (no guests), pve2 (1 guest)"
        );
        let command = "run sddc.pve.reset --limit pve1 -e pve_reset_confirm=oracle";
        assert!(finding["hint"].as_str().unwrap().ends_with(command), "{finding}");
        // The four modules' play has only these checks.
        let checks = result["checks"]["pve1"].to_string();
        assert!(checks.contains("separate clusters") && !checks.contains("pve-cluster\""), "{checks}");
    }

    #[test]
    fn unresponsive_node_fails_the_task_with_one_problem_and_no_extra_fields() {
        let unreachable_host =
            json!({"pve2": {"msg": "ssh: connect to host pve2 port 22: No route to host"}});
        let result = run_findings(unreachable_host.clone(), json!({}));
        assert_eq!(result["msg"], "oracle is not healthy: 1 problem, see above");
        assert!(
            result["shown"].as_str().unwrap().starts_with("ERROR pve2 is in the inventory"),
            "{result:?}"
        );
        assert_eq!(result.len(), 3, "{result:?}");
        let report = run_findings(unreachable_host.clone(), json!({"report_only": true}));
        assert_eq!(report["findings"][0]["follows"][0]["id"], "members-complete");
        assert_eq!(report["passed"], json!([]));
        assert_eq!(run_findings(unreachable_host, json!({"ignore": ["node-off"]}))["ok"], true);
    }

    #[test]
    fn summary_names_a_node_whose_absence_is_accepted() {
        for entry in ["node-off", "node-off:pve2"] {
            let off = json!({"pve2": {"msg": "ssh: connect to host pve2 port 22: No route to host"}});
            let result = run_findings(off, json!({"ignore": [entry]}));
            assert_eq!(result["msg"], "oracle is healthy, but pve2 is off: 2 nodes, 1 of 1 votes");
        }
    }
}
