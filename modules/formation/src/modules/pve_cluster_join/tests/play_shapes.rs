//! Tests that the modules form one cluster or none, wherever and whenever a play runs them.

use fake::fixtures::fresh_node;
use operation::State;

use super::credentials::member;
use super::join_tokens::{create, create_with, node_with_host_key, preflight};
use super::*;

fn nodes() -> [Fake; 3] {
    [1, 2, 3].map(|number| {
        let fake = fresh_node(&format!("pve{number}"), &format!("10.88.0.1{number}"));
        fake.write("/etc/ssh/ssh_host_ed25519_key", format!("private key {number}"));
        fake
    })
}

fn founders(nodes: &[Fake], extra_args: &Value) -> Vec<usize> {
    let mut args = extra_args.clone();
    args["preflight_results"] = nodes.iter().map(preflight).collect();
    for fake in nodes.iter().rev() {
        create_with(fake, args.clone(), false);
    }
    (0..nodes.len()).filter(|index| nodes[*index].node().exists("/etc/pve/corosync.conf")).collect()
}

#[test]
fn only_one_node_creates_the_cluster_if_the_task_runs_on_all() {
    assert_eq!(founders(&nodes(), &json!({})), [0]);
    let with_guest = nodes();
    with_guest[1]
        .write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve2", "type": "qemu", "version": 1}}}"#);
    assert_eq!(founders(&with_guest, &json!({})), [1]);
    assert_eq!(founders(&nodes(), &json!({"other_founder": "server4"})), [0; 0]);
}

#[test]
fn play_may_choose_a_founder_that_is_not_the_first_node() {
    let nodes = nodes();
    let results: Vec<Value> = nodes.iter().map(preflight).collect();
    let created =
        create_with(&nodes[2], json!({"preflight_results": results, "is_only_founder": true}), false);
    assert!(created["msg"].as_str().unwrap().ends_with("issued join tokens for pve1, pve2"), "{created:?}");
}

#[test]
fn member_of_a_separate_cluster_with_the_same_name_is_not_reported_as_joined() {
    let (first, second) = (member(), node_with_host_key());
    let tokens = create(&first, &[preflight(&second)], false)["join_tokens"].clone();
    assert_eq!(create_with(&second, json!({}), false)["changed"], true);
    let joined = call(&second, json!({"cluster_name": "oracle", "join_tokens": tokens}));
    assert!(joined["msg"].as_str().unwrap().contains("does not include 10.88.0.11"), "{joined:?}");
    let created = create(&first, &[preflight(&second)], false);
    assert!(created["msg"].as_str().unwrap().contains("pve1 does not list it as a member"), "{created:?}");
}

#[test]
fn member_that_is_admitting_another_node_passes_its_own_join_task() {
    let member = member();
    member.machine().own_program = Some("/pve".to_owned());
    member.answer(&format!("systemctl is-active {}", operation::UNIT), 0, "active\n");
    for (kind, fails) in [("admit", false), ("reset", true)] {
        Journal { id: "1-running".into(), kind: kind.into(), state: State::Running, ..Journal::default() }
            .save(&member.node())
            .unwrap();
        let result = call(&member, json!({"cluster_name": "oracle", "join_tokens": {}}));
        assert_eq!(result.contains_key("failed"), fails, "{result:?}");
    }
}

#[test]
fn join_in_progress_is_awaited_before_the_missing_quorum_is_reported() {
    let first = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    first.machine().online = Some(["pve1".to_owned()].into());
    let conf = std::fs::File::open(first.path("/etc/pve/corosync.conf")).unwrap();
    conf.set_modified(first.node().now()).unwrap();
    let [_, _, third] = nodes();
    let started = first.node().monotonic();
    let refused =
        create_with(&first, json!({"preflight_results": [preflight(&third)], "timeout": 30}), false);
    assert!(refused["msg"].as_str().unwrap().contains("has no quorum"), "{refused:?}");
    assert!((30..40).contains(&(first.node().monotonic() - started).as_secs()));
}

#[test]
fn cluster_is_not_created_on_a_node_that_has_failed_its_own_checks() {
    let [first, second, _] = nodes();
    let args =
        json!({"preflight_results": [preflight(&second)], "own_preflight": {"ok": false, "links": []}});
    let refused = create_with(&first, args, false);
    assert!(refused["msg"].as_str().unwrap().contains("it has failed the checks"), "{refused:?}");
}

#[test]
fn second_host_with_the_name_of_the_first_is_refused() {
    let refused =
        create(&fresh_node("pve", "10.88.0.11"), &[preflight(&fresh_node("pve", "10.88.0.12"))], false);
    assert!(refused["msg"].as_str().unwrap().contains("two nodes are named \"pve\""), "{refused:?}");
}

#[test]
fn cluster_is_not_created_if_a_host_without_a_result_is_or_may_be_a_member() {
    let member = json!({"corosync_conf": conf_with_second_node()});
    let unreachable = json!({"error": "no route to host"});
    for (number, other, reason) in [
        (2, &member, "server is already a member of \"oracle\", but this task runs on pve3"),
        (1, &member, "if pve2 was reinstalled, run sddc.pve.reinstate"),
        (2, &unreachable, "server may already be a member of \"oracle\", but cannot be checked (no route"),
        (2, &json!({"corosync_conf": "totem {"}), "its corosync.conf is invalid"),
    ] {
        for check_mode in [true, false] {
            let new = &nodes()[number];
            let args = json!({"preflight_results": [preflight(new)], "other_hosts": {"server": other}});
            let refused = create_with(new, args, check_mode);
            assert!(refused["msg"].as_str().unwrap().contains(reason), "{refused:?}");
            assert!(!new.node().exists("/etc/pve/corosync.conf"));
        }
    }
}

#[test]
fn other_hosts_do_not_stop_another_cluster_a_member_or_a_task_without_results() {
    let [first, second, third] = nodes();
    let other_cluster =
        json!({"server": {"corosync_conf": conf_with_second_node().replace("oracle", "test")}});
    let args = json!({"preflight_results": [preflight(&first)], "other_hosts": other_cluster});
    assert_eq!(create_with(&first, args, false)["changed"], true);

    let unreachable = json!({"server": {"error": "no route to host"}});
    let args = json!({"preflight_results": [preflight(&second)], "other_hosts": unreachable});
    assert!(create_with(&first, args, false)["join_tokens"]["pve2"].is_string());

    let created = create_with(&third, json!({"other_hosts": unreachable}), false);
    assert_eq!(created["changed"], true);
    assert!(created["warnings"].to_string().contains("server may already be a member"), "{created:?}");
}
