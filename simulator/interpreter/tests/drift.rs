//! Compares the interpreter with Ansible on `site`, with scripted replies and injected faults.

use std::time::{Duration, Instant};

use interpreter::{Call, Hosts, Interrupted, Play, Recorder, Reply, compare_with_ansible, run};
use serde_json::{Map, json};

/// The task and the host that fail, and whether the host is unreachable.
struct Scripted(&'static str, &'static str, bool);

impl Hosts for Scripted {
    fn run(&mut self, calls: Vec<Call>) -> Result<Vec<Reply>, Interrupted> {
        let each = |value: serde_json::Value| json!({"a": value, "b": value});
        let plan = json!({
            "phase": "form_cluster", "cluster_name": "lab", "first_host": "a", "primary_host": "a", "full_plan": "plan",
            "plan_by_host": each(json!("part")), "peers": [], "nodes": [], "with_guests": [], "tests_login": [],
            "preflight_args": each(json!({"node": {}, "purpose": "join", "method": "brokered", "ignore": [], "skip": []})),
            "hosts_by_step": {"test_sources_and_password": [], "prepare_node": ["b"], "create_cluster": ["a"]},
            "create_args": {"links": [], "claim": "x"}, "batches": [["b"], ["b"]], "has_failed_join": false,
            "join_args": {"b": {"method": "brokered", "links": []}}, "needs_password": [], "failed_admissions": [],
            "shared_data": {"x": 1}, "members": [], "absent": [], "skipped_validation_checks": [],
            "validation_timing": each(json!({"stable_for": 1, "timeout": 2})),
        });
        let reply = |call: &Call| match (call.task == self.0 && call.host == self.1, self.2) {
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

fn compare(mut hosts: Scripted, is_success: bool) {
    let play = Play {
        playbook: "site".into(),
        hosts: ["a", "b"].map(|name| (name.into(), Map::new())).into(),
        ..Play::default()
    };
    let mut recorder = Recorder::new(&mut hosts);
    let outcome = run(&play, &mut recorder).unwrap();
    assert_eq!(outcome.failures.is_empty(), is_success, "{outcome:?}");
    let transcript = recorder.into_transcript();
    let start = Instant::now();
    run(&play, &mut hosts).unwrap();
    println!("a second run took {:?}", start.elapsed());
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
fn unreachable_during_join() {
    compare(Scripted("Join the cluster", "b", true), false);
}
