//! Compares the interpreter with Ansible on `site`, with scripted replies and injected faults.

use std::time::Duration;

use interpreter::{Call, Hosts, Interrupted, Play, Recorder, Reply, compare_with_ansible, run};
use serde_json::{Map, json};

/// The task and the host that fail, and whether the host is unreachable.
#[derive(Clone, Copy)]
struct Scripted(&'static str, &'static str, bool);

/// Records the task and the host of each call.
struct Observed(Scripted, Vec<(String, String)>);

impl Hosts for Observed {
    fn run(&mut self, calls: Vec<Call>) -> Result<Vec<Reply>, Interrupted> {
        self.1.extend(calls.iter().map(|call| (call.task.to_string(), call.host.clone())));
        let Scripted(task, host, is_unreachable) = self.0;
        let each = |value: serde_json::Value| json!({"a": value, "b": value});
        let plan = json!({
            "phase": "form_cluster", "cluster_name": "lab", "first_host": "a", "primary_host": "a", "full_plan": "plan",
            "plan_by_host": each(json!("part")), "peers": [], "nodes": [], "tests_login": [],
            "preflight_args": each(json!({"node": {}, "purpose": "join", "method": "brokered", "ignore": [], "skip": [],
                "with_guests": false})),
            "hosts_by_step": {"test_sources_and_password": [], "prepare_node": ["b"], "create_cluster": ["a"]},
            "create_args": {"links": [], "claim": "x"}, "batches": [["b"], ["c"]], "has_failed_join": false,
            "join_args": {"b": {"method": "brokered"}},
            "needs_password": [], "failed_admissions": [], "makes_ha_pair": false,
            "shared_data": {"x": 1}, "members": [], "absent": [], "skipped_validation_checks": [],
            "validation_timing": each(json!({"stable_for": 1, "timeout": 2})),
        });
        let reply = |call: &Call| match (call.task == task && call.host == host, is_unreachable) {
            (true, true) => Reply::Unreachable("no route".into()),
            (true, false) => {
                Reply::Result(json!({"failed": true, "msg": "broken"}).as_object().unwrap().clone())
            }
            _ => Reply::Result(plan.as_object().unwrap().clone()),
        };
        Ok(calls.iter().map(reply).collect())
    }

    fn sleep(&mut self, _: Duration) -> Result<(), Interrupted> {
        Ok(())
    }

    fn random_text(&mut self, length: usize) -> String {
        "r".repeat(length)
    }
}

/// Also checks that every reachable node is unlocked and that the run is summarised, whatever has failed.
fn compare(script: Scripted, is_success: bool) {
    let mut hosts = Observed(script, Vec::new());
    let play = Play {
        playbook: "site".into(),
        hosts: ["a", "b"].map(|name| (name.into(), Map::new())).into(),
        ..Play::default()
    };
    let mut recorder = Recorder::new(&mut hosts);
    let outcome = run(&play, &mut recorder).unwrap();
    assert_eq!(outcome.failures.is_empty(), is_success, "{outcome:?}");
    let transcript = recorder.into_transcript();
    let hosts_of = |name: &str| {
        Vec::from_iter(hosts.1.iter().filter(|(task, _)| task == name).map(|(_, host)| host.as_str()))
    };
    let reachable = Vec::from_iter(["a", "b"].into_iter().filter(|host| !script.2 || *host != script.1));
    assert_eq!(hosts_of("Unlock the nodes"), reachable);
    assert_eq!(hosts_of("Summarise the run").len(), 1);
    compare_with_ansible(&play, &transcript, &outcome).unwrap();
}

#[test]
fn clean() {
    compare(Scripted("", "", false), true);
}

#[test]
fn fatal_failure_runs_always() {
    compare(Scripted("Create the cluster", "a", false), false);
}

#[test]
fn failure_of_run_once() {
    compare(Scripted("Admit the nodes to the cluster", "a", false), false);
}

#[test]
fn failure_of_planning_under_the_lock() {
    compare(Scripted("Confirm the plan", "a", false), false);
}

#[test]
fn unreachable_during_join() {
    compare(Scripted("Join the cluster", "b", true), false);
}
