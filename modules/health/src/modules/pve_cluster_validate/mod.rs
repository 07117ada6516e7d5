//! `pve_cluster_validate`: checks the cluster from the point of view of this member, and compares the views of all
//! members. It writes only a temporary lock and a test file for the other members to read.

mod names;
mod plan;
mod report;
pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, ModuleResult};
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF, SHARED_CONF};
use host::{Deadline, Node};
use module_support::steps::Steps;
use observe::gather::add_latencies;
use serde::Deserialize;
use serde_json::Value;

use crate::forecast::{self, Forecast};
use crate::validate::{self, Expected, Inspection, View, WaitResult};
use plan::{Cluster, Plan};
use spec::{Args, Output};

/// Timeout for the additional queries of link latencies and storages.
const QUERY_TIMEOUT: Duration = Duration::from_secs(10);

/// The module's specification and entry point.
pub static MODULE: Module<Node, Output> = Module {
    spec: &spec::SPEC,
    run: |node, call| {
        validate_views(&call.params["views"])?;
        if call.params["report_only"] == true {
            // In a report, a missing Proxmox VE installation is a finding, not a failure.
            run(node, call.args()?, call.check_mode)
        } else {
            module_support::requirements::on_proxmox(node, call, run)
        }
    },
};

/// Runs the module with validated arguments.
pub fn run(node: &Node, args: Args, check_mode: bool) -> ModuleResult<Output> {
    let mut steps = Steps::start(node);
    loop {
        let cluster = read_cluster(node);

        let (expected, unjoined) = match plan::plan(&cluster, &args, check_mode)? {
            Plan::NotYetInCluster => return Ok(report::not_validated()),
            Plan::Validate { expected, unjoined } => (expected, unjoined),
        };

        let result = validate(node, &args, &expected, &mut steps)?;
        // Other hosts' joins can follow each other for longer than any timeout, and a new node may resolve an alias.
        if !result.inspection.is_healthy() && cluster.has_grown(&result.inspection.facts) {
            continue;
        }

        steps.warnings = report::warnings(&args, &result, &unjoined);
        let forecast = args.forecast.then(|| predict(node, &expected, &result, &mut steps)).flatten();
        let outcome = report::result(&args, &expected, result, forecast, &unjoined, steps.elapsed(node));
        return steps.finish(node, outcome);
    }
}

/// Reads what the plan needs. Errors are ignored here, because the checks report them.
fn read_cluster(node: &Node) -> Cluster {
    let conf = observe::shared_conf_if_mounted(node).ok().flatten();
    let members = tools::pmxcfs::members_if_mounted(node).ok().flatten();
    Cluster {
        name: observe::own_cluster_name(node),
        nodes: conf.as_ref().map(CorosyncConf::nodes),
        is_standalone: members.is_some() && !node.exists(SHARED_CONF) && !node.exists(LOCAL_CONF),
        members,
    }
}

/// Waits until the cluster is healthy, and adds the checks that run only once.
fn validate(node: &Node, args: &Args, expected: &Expected, steps: &mut Steps) -> anyhow::Result<WaitResult> {
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let mut wait = || {
        let mut result = steps.attempt(node, "wait for all checks to pass", || {
            validate::wait_until_healthy(node, expected, Duration::from_secs(args.stable_for), deadline)
        })?;
        validate::add_peers(node, expected, &mut result.inspection, deadline);
        anyhow::Ok(result)
    };
    let test_storages = || validate::test_storages(node, expected);
    let (storages, result) =
        if args.check_storages { node.join(test_storages, wait) } else { (None, wait()) };
    let mut result = result?;
    let inspection = &mut result.inspection;
    // /etc/pve may have been mounted in the meantime.
    if args.check_storages
        && let Some(states) = storages.or_else(test_storages)
    {
        validate::add_storages(node, expected, inspection, states);
    }
    if args.check_backups {
        validate::add_backups(node, expected, inspection);
        validate::add_replication(node, expected, inspection);
        validate::add_reminders(node, expected, inspection);
    }
    if args.check_backups || args.check_storages {
        validate::add_capacity(node, inspection, QUERY_TIMEOUT);
    }
    inspection.accept_findings(expected);
    if args.report_only {
        add_latencies(node, &mut inspection.facts, QUERY_TIMEOUT);
    }
    Ok(result)
}

/// Makes the forecast. If that is impossible, the reason is a warning, so that the findings are still reported.
fn predict(node: &Node, expected: &Expected, result: &WaitResult, steps: &mut Steps) -> Option<Forecast> {
    let Inspection { facts, view, .. } = &result.inspection;
    let views: Vec<View> = expected.views.iter().flatten().chain(view).cloned().collect();
    forecast::from_views(node, facts, &views)
        .inspect_err(|error| steps.warnings.push(format!("there is no forecast, because {error:#}")))
        .ok()
}

/// Validates the elements of the option `views`. They are declared as raw so that an element can be null.
fn validate_views(views: &Value) -> Result<(), Failure<Output>> {
    let is_view = |view: &Value| view.is_null() || view.is_object() && View::deserialize(view).is_ok();
    match views.as_array().into_iter().flatten().position(|view| !is_view(view)) {
        None => Ok(()),
        Some(index) => Err(Failure::new(format!(
            "element {} of option \"views\" is not a view: pass the \"view\" that this module returned on each \
             member; node names belong in \"nodes\"",
            index + 1
        ))),
    }
}

#[cfg(test)]
mod tests {
    use fake::harness::{fields, invocation, read_tree, run_module};
    use fake::{Fake, golden};
    use serde_json::json;

    use super::*;

    fn member() -> Fake {
        let fake =
            Fake::member("pve1", "10.88.0.11", &golden::file_in("05-single-node/files/corosync-conf-pve"));
        crate::validate::tests::link_root_keys(&fake);
        // The fake pmxcfs derives its status from the files when the first command runs.
        let _ = observe::gather::gather(&fake.node(), Duration::from_secs(1));
        fake
    }

    #[test]
    fn forecast_is_returned_on_request() {
        let forecast =
            |args| fields(run_module(run, &member().node(), &invocation(&MODULE, args))).remove("forecast");
        assert_eq!(forecast(json!({})), None);
        let forecast = forecast(json!({"forecast": true})).unwrap();
        assert_eq!(forecast["summary"], "no node failure (1 of 1 votes, 1 needed)");
        assert_eq!(forecast["nodes"][0]["obstacles"][0]["cause"], "quorum");
    }

    #[test]
    fn healthy_cluster_returns_a_view_for_comparison() {
        let fake = member();
        let before = read_tree(&fake.path("/"));
        let call = invocation(&MODULE, json!({"cluster_name": "oracle", "nodes": ["pve1"]}));
        let result = fields(run_module(run, &fake.node(), &call));
        assert_eq!(
            result["msg"],
            "cluster \"oracle\" has 1 member, all online: 18 checks passed on \"pve1\""
        );
        assert_eq!(
            (&result["ok"], &result["looks"], &result["changed"]),
            (&json!(true), &json!(1), &json!(false))
        );
        let mut after = read_tree(&fake.path("/"));
        assert!(after.remove(&fake.path("/etc/pve/priv/sddc-pve-seen/pve1")).is_some());
        after.retain(|path, _| !path.starts_with(fake.path("/run/sddc-pve")));
        assert_eq!(after, before);
        let args = json!({"cluster_name": "oracle", "count": 1, "views": [result["view"]]});
        assert_eq!(fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))["ok"], true);
    }

    #[test]
    fn failure_reports_the_last_findings_and_the_time_waited() {
        let fake = member();
        let args = json!({"cluster_name": "oracle", "nodes": ["pve1", "pve2"], "timeout": 3});
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
        assert_eq!(result["failed"], true);
        let lines: Vec<&str> = result["msg"].as_str().unwrap().lines().collect();
        assert!(
            lines[0].starts_with("cluster \"oracle\" is not healthy as seen from \"pve1\" after "),
            "{lines:?}"
        );
        assert!(lines[0].ends_with(" in 3 s (timeout 3 s): 1 of 23 checks failed"), "{lines:?}");
        assert_eq!(
            lines[1],
            "[ERROR members-complete] missing from the node list: pve2 (join them with sddc.pve.site)"
        );
        assert!(result["looks"].as_u64().unwrap() > 3);
    }

    #[test]
    fn node_that_will_not_appear_is_not_waited_for() {
        for (args, remedy) in [
            (
                json!({"nodes": ["pve1", "pve2"], "failed_hosts": ["pve2"]}),
                "correct the failure of these hosts",
            ),
            (json!({"nodes": ["server1"]}), "if these are the same nodes under other names"),
        ] {
            let result = fields(run_module(run, &member().node(), &invocation(&MODULE, args)));
            assert!(
                result["attempts"] == 1 && result["msg"].as_str().unwrap().contains(remedy),
                "{result:?}"
            );
        }
    }

    #[test]
    fn inventory_alias_stands_for_its_node_unless_it_is_a_node_name() {
        for (name, alias) in [("server1", "pve1"), ("server1", "10.88.0.11"), ("pve1", "192.0.2.1")] {
            let args = json!({"nodes": [name], "host_aliases": {name: alias}});
            assert_eq!(fields(run_module(run, &member().node(), &invocation(&MODULE, args)))["ok"], true);
        }
    }

    #[test]
    fn validation_starts_again_if_a_node_joins_during_it() {
        let fake = member();
        let started = fake.node().monotonic();
        fake.on(|machine, _| {
            machine.write(SHARED_CONF, fake::fixtures::conf_with_second_node());
            None
        });
        let args =
            json!({"nodes": ["pve1", "server2"], "host_aliases": {"server2": "10.88.0.12"}, "timeout": 5});
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
        assert!(!result["msg"].as_str().unwrap().contains("server2"), "{result:?}");
        assert!(fake.node().monotonic() - started >= Duration::from_secs(10));
    }

    #[test]
    fn headline_precedes_only_a_failure() {
        let message = |nodes: serde_json::Value| {
            let args = json!({"cluster_name": "oracle", "nodes": nodes, "headline": "done", "timeout": 1});
            let result = fields(run_module(run, &member().node(), &invocation(&MODULE, args)));
            result["msg"].as_str().unwrap().to_owned()
        };
        assert!(message(json!(["pve1", "pve2"])).starts_with("done\ncluster \"oracle\" is not healthy"));
        assert!(message(json!(["pve1"])).starts_with("cluster \"oracle\" has 1 member,"));
    }

    #[test]
    fn skipped_checks_are_listed_but_run_no_commands() {
        let fake = member();
        let run = |skip: &str| {
            let args = json!({"cluster_name": "oracle", "nodes": ["pve1"], "skip": [skip]});
            fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
        };
        let result = run("certificates");
        let check = result["checks"].as_array().unwrap().iter().find(|check| check["id"] == "certificates");
        assert_eq!((&result["ok"], &check.unwrap()["status"]), (&json!(true), &json!("skipped")));
        assert!(!fake.calls().iter().any(|call| call.starts_with("openssl")));
        let refused = run("certificate");
        assert!(
            refused["msg"]
                .as_str()
                .unwrap()
                .starts_with("there is no check \"certificate\": the checks are in-cluster, ")
        );
    }

    #[test]
    fn group_name_in_skip_stands_for_all_checks_with_its_prefix() {
        for group in ["ceph", "ha"] {
            let prefix = format!("{group}-");
            let mut expected: Vec<&str> = validate::checks().iter().map(|check| check.id).collect();
            expected.retain(|id| id.starts_with(&prefix));
            assert!(!expected.is_empty());
            expected.push("quorate");
            assert_eq!(validate::expand_groups(vec![group.to_owned(), "quorate".to_owned()]), expected);
        }
        let args = json!({"cluster_name": "oracle", "nodes": ["pve1"], "skip": ["ceph", "ha"]});
        let result = fields(run_module(run, &member().node(), &invocation(&MODULE, args)));
        assert_eq!(result["ok"], true, "{result:?}");
    }

    #[test]
    fn ignored_checks_do_not_warn_and_a_report_never_fails() {
        let fake = member();
        let run = |extra_args: serde_json::Value| {
            let mut args = json!({"cluster_name": "oracle", "nodes": ["pve1", "pve2"], "timeout": 1});
            args.as_object_mut().unwrap().extend(extra_args.as_object().unwrap().clone());
            fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
        };
        let ignored = run(json!({"ignore": ["members-complete"]}));
        assert_eq!((&ignored["ok"], ignored.get("warnings")), (&json!(true), None), "{ignored:?}");
        let report = run(json!({"report_only": true}));
        assert_eq!((&report["ok"], &report["info"]["node"]), (&json!(false), &json!("pve1")));
        assert!(report.get("failed").is_none() && report.get("warnings").is_none(), "{report:?}");
    }

    #[test]
    fn ignored_check_may_name_a_node_but_must_exist() {
        let run = |entry: &str| {
            let fake = member();
            fake.machine().synchronised = Some(false);
            let args = json!({"cluster_name": "oracle", "ignore": [entry], "timeout": 1});
            fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
        };
        for entry in ["time-synchronised:pve1.example.org", "time-synchronised:10.88.0.11"] {
            assert_eq!(run(entry).get("ok"), Some(&json!(true)), "{entry}");
        }
        assert!(run("time-synced:pve1")["msg"].as_str().unwrap().starts_with("there is no check"));
    }

    #[test]
    fn cluster_name_is_detected_and_nodes_may_be_given_by_fqdn_or_address() {
        for args in [json!({}), json!({"nodes": ["pve1.example.org"]}), json!({"nodes": ["10.88.0.11"]})] {
            let result = fields(run_module(run, &member().node(), &invocation(&MODULE, args)));
            assert_eq!(
                (&result["ok"], &result["view"]["cluster"]),
                (&json!(true), &json!("oracle")),
                "{result:?}"
            );
        }
        let standalone = Fake::standalone("pve1", "10.88.0.11");
        let result = fields(run_module(run, &standalone.node(), &invocation(&MODULE, json!({}))));
        assert!(result["msg"].as_str().unwrap().starts_with("this node is not in a cluster"), "{result:?}");
    }

    #[test]
    fn report_without_a_cluster_name_describes_a_standalone_node() {
        let standalone = Fake::standalone("pve1", "10.88.0.11");
        let call = invocation(&MODULE, json!({"report_only": true}));
        let result = fields(run_module(run, &standalone.node(), &call));
        assert_eq!(result.get("failed"), None, "{result:?}");
        assert_eq!((&result["ok"], &result["info"]["node"]), (&json!(false), &json!("pve1")));
        assert_eq!(result["checks"][0]["finding"], "the node is not in a cluster");
    }

    #[test]
    fn unjoined_nodes_in_check_mode_cause_a_warning_and_are_never_healthy() {
        let call = |option: &str| {
            let mut args = json!({"cluster_name": "oracle", "nodes": ["pve1", "pve2"], "timeout": 1});
            args[option] = json!(true);
            fake::fixtures::with_check_mode(invocation(&MODULE, args), true)
        };
        for (fake, warning) in [
            (member(), "does not include pve2 yet"),
            (Fake::standalone("pve2", "10.88.0.12"), "not in a cluster yet"),
        ] {
            let mut default_call = call("check_backups");
            default_call.params["check_backups"] = json!(false);
            let result = fields(run_module(run, &fake.node(), &default_call));
            assert_eq!((result.get("failed"), &result["ok"]), (None, &json!(false)), "{result:?}");
            assert!(result["warnings"].to_string().contains(warning), "{result:?}");
            let report = fields(run_module(run, &fake.node(), &call("report_only")));
            assert!(report["msg"].as_str().unwrap().contains("is not healthy"), "{report:?}");
        }
    }

    #[test]
    fn invalid_elements_in_views_are_refused() {
        for views in [json!(["pve1"]), json!([null, {"members": 3}])] {
            let result = fields((MODULE.run)(&Node::real(), &invocation(&MODULE, json!({"views": views}))));
            assert!(
                result["msg"].as_str().unwrap().contains("of option \"views\" is not a view"),
                "{result:?}"
            );
        }
    }

    #[test]
    fn stable_for_must_be_less_than_the_timeout() {
        let args = json!({"cluster_name": "oracle", "stable_for": 5, "timeout": 5});
        let result = fields(run_module(run, &member().node(), &invocation(&MODULE, args)));
        assert_eq!(result["msg"], "option \"stable_for\" (5) must be less than \"timeout\" (5)");
    }

    #[test]
    fn null_view_is_reported_as_a_missing_view() {
        let fake = member();
        let args =
            json!({"cluster_name": "oracle", "nodes": ["pve1", "pve2"], "views": [null], "timeout": 1});
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
        assert!(
            result["msg"].as_str().unwrap().contains("[ERROR views-complete] no view was supplied for pve2"),
            "{result:?}"
        );
    }
}
