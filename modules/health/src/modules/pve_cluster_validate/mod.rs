//! `pve_cluster_validate`: whether the cluster is as it should be, as this member sees it, and whether all
//! members see the same. Changes nothing but a lock that it takes and gives back, and a file for the others to read.

mod names;
pub mod spec;

use std::time::Duration;

use ansible_module::{Failure, Module, Outcome};
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF, SHARED_CONF};
use formats::finding::{Status, fatal_lines, warning_lines};
use host::{Deadline, Node};
use module_support::steps::Steps;
use observe::gather::add_latencies;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::causes;
use crate::validate::{self, Expected, Look, View, Waited};
use spec::Args;

/// For the one small program that reports them.
const LATENCIES: Duration = Duration::from_secs(10);

/// The module.
pub static MODULE: Module = Module {
    spec: &spec::SPEC,
    run: |call| {
        are_views(&call.params["views"])?;
        match call.params["report_only"] == true {
            // A report says what a host lacks.
            true => run(&Node::real(), call.args()?, call.check_mode),
            false => module_support::requirements::on_proxmox(call, run),
        }
    },
};

/// What the module does, given arguments that are within their ranges.
pub fn run(node: &Node, mut args: Args, is_check: bool) -> Result<Outcome, Failure> {
    if args.stable_for >= args.timeout {
        return Err(Failure::new(format!(
            "option \"stable_for\" is {}: it must be less than \"timeout\", which is {}",
            args.stable_for, args.timeout
        )));
    }
    // What can't be read is a finding of the checks.
    let conf = observe::shared_conf_if_mounted(node).ok().flatten();
    let listed = conf.as_ref().map(CorosyncConf::nodes).unwrap_or_default();
    let members = tools::pmxcfs::members_if_mounted(node).ok().flatten();
    for name in args.nodes.iter_mut().flatten().chain(&mut args.absent) {
        *name = names::listed_as(name, &listed, members.as_ref());
    }
    let mut unjoined = Vec::new();
    if is_check && !args.report_only {
        if members.is_some() && !node.exists(SHARED_CONF) && !node.exists(LOCAL_CONF) {
            return Ok(not_validated());
        }
        if let Some(nodes) = args.nodes.as_mut().filter(|_| conf.is_some()) {
            (*nodes, unjoined) =
                nodes.drain(..).partition(|name| listed.iter().any(|node| node.name == *name));
        }
    }
    args.cluster_name = args.cluster_name.or_else(|| own_cluster(node));
    if args.cluster_name.is_none() {
        return Err(Failure::new(
            "this node is not in a cluster: create one with pve_cluster_create, or let it join",
        ));
    }
    let (is_report_only, has_backups) = (args.report_only, args.backups);
    let mut steps = Steps::start(node);
    let deadline = Deadline::after(node, Duration::from_secs(args.timeout));
    let stable_for = Duration::from_secs(args.stable_for);
    let timeout = args.timeout;
    let expected = Expected { is_read_only: is_check, ..args.into() };
    expected.selection().ensure_known(&[&validate::checks(), causes::CHECKS].concat())?;
    let Waited { mut look, looks, is_unproven } = steps.attempt(node, "check until all is well", || {
        validate::wait_until_good(node, &expected, stable_for, deadline)
    })?;
    validate::add_migration(node, &expected, is_report_only, &mut look);
    if has_backups {
        validate::add_backups(node, &expected, &mut look);
        validate::add_replication(node, &expected, &mut look);
        validate::add_room(node, &mut look, LATENCIES);
    }

    let fatal = fatal_lines(&look.checks);
    if is_report_only {
        add_latencies(node, &mut look.facts, LATENCIES);
    } else {
        let shown = look.checks.iter().filter(|check| check.status != Status::Ignored).cloned();
        steps.warnings = warning_lines(&shown.collect::<Vec<_>>());
    }
    let ok = fatal.is_empty() && !is_unproven;
    if !unjoined.is_empty() {
        steps.warnings.push(format!("check mode: the cluster does not list {} yet", unjoined.join(", ")));
    }
    let is_whole = ok && unjoined.is_empty();
    let mut fields = json!({ "view": look.view, "checks": look.checks, "looks": looks, "ok": is_whole });
    if is_report_only {
        fields["info"] = json!(look.facts);
    }
    let (cluster, own, elapsed) = (&expected.cluster_name, &look.facts.node, steps.elapsed(node));
    let unproven = format!(
        "cluster {cluster:?} is healthy now, but did not stay so for {} s within {timeout} s, as {own:?} sees it after \
         {looks} attempts: look for links or members that come and go (\"journalctl -u corosync\"), or raise timeout",
        stable_for.as_secs()
    );
    let failed = format!(
        "cluster {cluster:?} is not healthy, seen from {own:?} after {looks} attempts in {elapsed:.0} of {timeout} s: {} of \
         {} checks failed\n{}",
        fatal.len(),
        look.checks.len(),
        fatal.join("\n")
    );
    let ended = match (ok, is_unproven) {
        (true, _) => Ok(Outcome::unchanged(sentence(&look)).with_fields(fields)),
        (false, _) if is_report_only => {
            let msg = if is_unproven { unproven } else { failed };
            Ok(Outcome::unchanged(msg).with_fields(fields))
        }
        (false, true) => Err(Failure::new(unproven).with_fields(fields)),
        (false, false) => Err(Failure::new(failed).with_fields(fields)),
    };
    steps.finish(node, ended)
}

/// The elements are raw, so that one may be null.
fn are_views(views: &Value) -> Result<(), Failure> {
    let is_view = |view: &Value| view.is_null() || view.is_object() && View::deserialize(view).is_ok();
    match views.as_array().into_iter().flatten().position(|view| !is_view(view)) {
        None => Ok(()),
        Some(at) => Err(Failure::new(format!(
            "element {} of option \"views\" is not a view: pass what this module returned as \"view\" on each member, \
             and names of nodes in \"nodes\"",
            at + 1
        ))),
    }
}

/// corosync has a copy of its file also where pmxcfs does not run.
fn own_cluster(node: &Node) -> Option<String> {
    let name =
        |path: &str| Some(CorosyncConf::parse(&node.read(path).ok()??).ok()?.cluster_name()?.to_owned());
    name(SHARED_CONF).or_else(|| name(LOCAL_CONF))
}

fn not_validated() -> Outcome {
    let text = "check mode: this node is not in a cluster yet, so nothing was validated";
    let fields = json!({ "view": null, "checks": [], "looks": 0, "ok": false, "steps": [], "elapsed": 0 });
    Outcome::unchanged(text).with_fields(fields).warn(text)
}

fn sentence(look: &Look) -> String {
    let passed = look.checks.iter().filter(|check| check.status == Status::Passed).count();
    let (cluster, members) =
        look.view.as_ref().map(|view| (view.cluster.as_str(), view.members.len())).unwrap_or_default();
    let listed = look.facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let is_whole = listed.into_iter().all(|node| node.online == Some(true));
    let online = if is_whole { "all online" } else { "not all of them online" };
    format!(
        "cluster {cluster:?} has {members} members, {online}: {passed} checks passed on {:?}",
        look.facts.node
    )
}

#[cfg(test)]
mod tests {
    use fake::harness::{run_module, fields, invocation, read_tree};
    use fake::{Fake, golden};
    use serde_json::json;

    use super::*;

    fn member() -> Fake {
        let fake =
            Fake::member("pve1", "10.88.0.11", &golden::file_in("05-single-node/files/corosync-conf-pve"));
        crate::validate::tests::link_root_keys(&fake);
        // The first program lets pmxcfs show what follows from the files.
        let _ = observe::gather::gather(&fake.node(), Duration::from_secs(1));
        fake
    }

    #[test]
    fn a_good_cluster_gives_a_view_for_the_others_to_compare() {
        let fake = member();
        let before = read_tree(&fake.path("/"));
        let call = invocation(&MODULE, json!({"cluster_name": "oracle", "nodes": ["pve1"]}));
        let result = fields(run_module(run, &fake.node(), &call));
        assert_eq!(
            result["msg"],
            "cluster \"oracle\" has 1 members, all online: 16 checks passed on \"pve1\""
        );
        assert_eq!(
            (&result["ok"], &result["looks"], &result["changed"]),
            (&json!(true), &json!(1), &json!(false))
        );
        let mut after = read_tree(&fake.path("/"));
        assert!(after.remove(&fake.path("/etc/pve/priv/sddc-pve-seen/pve1")).is_some());
        assert_eq!(after, before);
        let args = json!({"cluster_name": "oracle", "count": 1, "views": [result["view"]]});
        assert_eq!(fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))["ok"], true);
    }

    #[test]
    fn a_failure_says_what_was_seen_last_and_how_long_was_waited() {
        let fake = member();
        let args = json!({"cluster_name": "oracle", "nodes": ["pve1", "pve2"], "timeout": 3});
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
        assert_eq!(result["failed"], true);
        let lines: Vec<&str> = result["msg"].as_str().unwrap().lines().collect();
        assert!(
            lines[0].starts_with("cluster \"oracle\" is not healthy, seen from \"pve1\" after "),
            "{lines:?}"
        );
        assert!(lines[0].ends_with(" in 3 of 3 s: 1 of 20 checks failed"), "{lines:?}");
        assert_eq!(
            lines[1],
            "[ERROR members-complete] not listed: pve2 (bring the nodes up, let them join, or take \
                              them out of the cluster)"
        );
        assert!(result["looks"].as_u64().unwrap() > 3);
    }

    #[test]
    fn checks_that_are_skipped_are_named_and_cost_nothing() {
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
    fn a_group_name_in_skip_stands_for_all_checks_with_its_prefix() {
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
    fn what_is_ignored_is_silent_and_a_report_never_fails() {
        let fake = member();
        let run = |more: serde_json::Value| {
            let mut args = json!({"cluster_name": "oracle", "nodes": ["pve1", "pve2"], "timeout": 1});
            args.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
            fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
        };
        let ignored = run(json!({"ignore": ["members-complete"]}));
        assert_eq!((&ignored["ok"], ignored.get("warnings")), (&json!(true), None), "{ignored:?}");
        let report = run(json!({"report_only": true}));
        assert_eq!((&report["ok"], &report["info"]["node"]), (&json!(false), &json!("pve1")));
        assert!(report.get("failed").is_none() && report.get("warnings").is_none(), "{report:?}");
    }

    #[test]
    fn the_clusters_name_is_read_and_nodes_are_taken_as_an_inventory_has_them() {
        for args in [json!({}), json!({"nodes": ["pve1.example.org"]}), json!({"nodes": ["10.88.0.11"]})] {
            let result = fields(run_module(run, &member().node(), &invocation(&MODULE, args)));
            assert_eq!(
                (&result["ok"], &result["view"]["cluster"]),
                (&json!(true), &json!("oracle")),
                "{result:?}"
            );
        }
        let alone = Fake::standalone("pve1", "10.88.0.11");
        let result = fields(run_module(run, &alone.node(), &invocation(&MODULE, json!({}))));
        assert!(result["msg"].as_str().unwrap().starts_with("this node is not in a cluster"), "{result:?}");
    }

    #[test]
    fn in_check_mode_nodes_that_would_have_joined_are_a_warning_and_never_healthy() {
        let call = |more: &str| {
            let mut args = json!({"cluster_name": "oracle", "nodes": ["pve1", "pve2"], "timeout": 1});
            args[more] = json!(true);
            fake::fixtures::with_check_mode(invocation(&MODULE, args), true)
        };
        for (fake, warning) in [
            (member(), "does not list pve2 yet"),
            (Fake::standalone("pve2", "10.88.0.12"), "not in a cluster yet"),
        ] {
            let mut plain = call("backups");
            plain.params["backups"] = json!(false);
            let result = fields(run_module(run, &fake.node(), &plain));
            assert_eq!((result.get("failed"), &result["ok"]), (None, &json!(false)), "{result:?}");
            assert!(result["warnings"].to_string().contains(warning), "{result:?}");
            let report = fields(run_module(run, &fake.node(), &call("report_only")));
            assert!(report["msg"].as_str().unwrap().contains("is not healthy"), "{report:?}");
        }
    }

    #[test]
    fn names_in_place_of_views_are_the_users_mistake() {
        for views in [json!(["pve1"]), json!([null, {"members": 3}])] {
            let result = fields((MODULE.run)(&invocation(&MODULE, json!({"views": views}))));
            assert!(
                result["msg"].as_str().unwrap().contains("of option \"views\" is not a view"),
                "{result:?}"
            );
        }
    }

    #[test]
    fn a_time_to_stay_good_that_cannot_pass_is_refused() {
        let args = json!({"cluster_name": "oracle", "stable_for": 5, "timeout": 5});
        let result = fields(run_module(run, &member().node(), &invocation(&MODULE, args)));
        assert_eq!(result["msg"], "option \"stable_for\" is 5: it must be less than \"timeout\", which is 5");
    }

    #[test]
    fn a_node_without_a_view_is_a_missing_view_and_no_defect() {
        let fake = member();
        let args =
            json!({"cluster_name": "oracle", "nodes": ["pve1", "pve2"], "views": [null], "timeout": 1});
        let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
        assert!(
            result["msg"].as_str().unwrap().contains("[ERROR views-complete] no view of pve2"),
            "{result:?}"
        );
    }
}
