//! Tests cluster creation on a fake node: idempotence, check mode, recovery after a kill, rollback and refusals.

use fake::fixtures::{
    CONTROLLER_KEY, assert_unchanged, conf_with_second_node, fresh_node, killed_at, records, state,
    with_check_mode,
};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use host::RunError;
use operation::{Journal, audit};
use serde_json::{Value, json};

use super::*;

fn args() -> Value {
    json!({ "cluster_name": "prod", "links": [{ "number": 0, "address": "10.88.0.11", "priority": 20 }] })
}

fn call(fake: &Fake, args: Value) -> serde_json::Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

#[test]
fn first_run_creates_the_cluster_and_second_run_changes_nothing() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let first = call(&fake, args());
    assert_eq!(
        (&first["changed"], &first["msg"]),
        (&json!(true), &json!("node \"pve1\" created cluster \"prod\""))
    );
    assert_eq!((&first["members"], &first["config_version"]), (&json!(["pve1"]), &json!(1)));
    assert!(
        fake.calls()
            .contains(&"pvecm create prod --link0 10.88.0.11,priority=20 --nodeid 1 --votes 1".to_owned())
    );
    let after = state(&fake);
    let second = call(&fake, args());
    assert_eq!((&second["changed"], &second["cluster"]), (&json!(false), &json!("prod")));
    assert_unchanged(&fake, &after);
    let log = fake.machine().read(audit::LOG);
    assert_eq!((log.lines().count(), audit::log::read(&fake.node()).unwrap().ok), (1, true));
    assert!(log.contains("\"operation\":\"create\"") && log.contains("\"result\":\"succeeded\""), "{log}");
}

#[test]
fn cloud_init_root_block_is_not_shared_with_the_cluster() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let blocking_line =
        "command=\"echo 'Please login as the user \\\"debian\\\"';exit 142\" ssh-ed25519 AAAAadmin admin\n";
    fake.write("/etc/pve/priv/authorized_keys", format!("{blocking_line}{CONTROLLER_KEY}\n"));
    assert_eq!(call(&fake, args())["changed"], true);
    assert_eq!(fake.machine().read("/etc/pve/priv/authorized_keys"), format!("{CONTROLLER_KEY}\n"));
    assert_eq!(
        fake.machine().read("/root/.ssh/authorized_keys2"),
        format!("{blocking_line}{CONTROLLER_KEY}\n")
    );
}

#[test]
fn api_that_denies_access_to_its_own_node_is_not_waited_for() {
    let fake = fresh_node("pve1", "10.88.0.11");
    fake.write("/etc/default/pveproxy", "ALLOW_FROM=\"192.0.2.1\"\nDENY_FROM=\"all\"\n");
    fake.on_https(|_, exchange| {
        let reason = "the connection was closed".to_owned();
        Some(Err(host::https::HttpsError::Unreachable { address: exchange.address, reason }))
    });
    let created = call(&fake, args());
    assert_eq!(created["changed"], true, "{created:?}");
    assert_eq!(created["cluster"], "prod");
    let message = "not checked, because /etc/default/pveproxy denies access to this node";
    assert!(created["steps"].to_string().contains(message), "{created:?}");
}

#[test]
fn node_locked_by_another_controller_does_not_create_a_cluster() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let set_lock = |owner: &str, state: &str| {
        call(&fake, json!({ "cluster_name": "prod", "state": state, "claim": owner }))
    };
    let before = state(&fake);
    for result in [set_lock("a", "locked"), set_lock("a", "locked")] {
        assert_eq!(result["changed"], false, "{result:?}");
    }
    assert_unchanged(&fake, &before);
    let other_owner = set_lock("b", "locked");
    assert!(other_owner["msg"].as_str().unwrap().contains("another controller"), "{other_owner:?}");
    assert_eq!(other_owner["claimed_by_another"], true, "{other_owner:?}");
    for args in [args(), json!({ "cluster_name": "prod", "claim": "b" })] {
        let refused = call(&fake, args);
        assert_eq!(refused["claimed_by_another"], true, "{refused:?}");
    }
    // Only the owner can release the lock, and an owner that no longer holds it cannot create the cluster.
    set_lock("b", "unlocked");
    assert_eq!(call(&fake, args())["failed"], true);
    set_lock("a", "unlocked");
    let expired = call(&fake, json!({ "cluster_name": "prod", "claim": "a" }));
    assert!(expired["msg"].as_str().unwrap().contains("expired"), "{expired:?}");
    assert_eq!(expired["claimed_by_another"], false, "{expired:?}");
    assert_unchanged(&fake, &before);
    set_lock("a", "locked");
    let mut owner_args = args();
    owner_args["claim"] = json!("a");
    assert_eq!(call(&fake, owner_args)["changed"], true);
}

#[test]
fn former_states_claimed_and_released_take_and_release_the_lock() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let set_lock = |owner: &str, state: &str| {
        call(&fake, json!({ "cluster_name": "prod", "state": state, "claim": owner }))
    };
    assert_eq!(set_lock("a", "claimed")["changed"], false);
    assert_eq!(set_lock("b", "locked")["claimed_by_another"], true);
    assert_eq!(set_lock("a", "released")["changed"], false);
    assert_eq!(set_lock("b", "locked")["changed"], false);
}

#[test]
fn check_mode_shows_corosync_conf_and_changes_nothing() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let before = fake::harness::read_tree(&fake.path("/"));
    let outcome = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args()), true)).unwrap();
    assert!(outcome.changed);
    let after = outcome.diff[0].after.as_ref().unwrap().as_str().unwrap();
    assert!(after.contains("cluster_name: prod") && after.contains("knet_link_priority: 20"), "{after}");
    assert_eq!(fake::harness::read_tree(&fake.path("/")), before);
}

#[test]
fn rerun_converges_after_a_kill_at_any_command() {
    for number in 1.. {
        let fake = fresh_node("pve1", "10.88.0.11");
        let has_completed =
            killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args()))).is_some();
        let rerun = call(&fake, args());
        assert_eq!(rerun["cluster"], "prod", "killed at command {number}: {rerun:?}");
        assert_eq!(call(&fake, args())["changed"], false);
        if has_completed {
            assert!(number > 3, "the run was killed at only {number} commands");
            break;
        }
    }
}

/// Returns a node for each command at which the creation can be killed.
fn killed_creations() -> impl Iterator<Item = Fake> {
    let kill_at = |number| {
        let fake = fresh_node("pve1", "10.88.0.11");
        let has_completed =
            killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args()))).is_some();
        (!has_completed).then_some(fake)
    };
    (1..).map_while(kill_at)
}

#[test]
fn creation_that_has_discarded_its_snapshot_is_not_reported_as_rolled_back() {
    let journal = |fake: &Fake| {
        operation::unfinished(&fake.node()).unwrap().filter(|journal| journal.marks.contains_key("began"))
    };
    let fake = killed_creations().find(|fake| journal(fake).is_some()).unwrap();
    operation::snapshot::discard(&fake.node(), &journal(&fake).unwrap().id).unwrap();
    // The cluster exists, but corosync is not running.
    fake.write("/etc/corosync/corosync.conf", conf_with_second_node().replace("oracle", "prod"));
    call(&fake, args());
    assert_eq!(Journal::all(&fake.node()).unwrap()[0].state, operation::State::Failed);
}

#[test]
fn creation_is_not_rolled_back_after_other_nodes_have_joined() {
    let fake = killed_creations().last().unwrap();
    let conf = conf_with_second_node().replace("oracle", "prod");
    for path in ["/etc/pve/corosync.conf", "/etc/corosync/corosync.conf"] {
        fake.write(path, &conf);
    }
    fake.machine().online = Some([].into());
    let result = call(&fake, args());
    assert_eq!(result["failed"], true, "{result:?}");
    assert_eq!(fake.machine().read("/etc/corosync/corosync.conf"), conf);
}

#[test]
fn creation_without_quorum_is_rolled_back_and_reports_the_corosync_log() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let before = state(&fake);
    fake.on(|_, cmd| {
        (cmd.line() == "corosync-quorumtool -s").then(|| Err(RunError::NotFound { program: "x".into() }))
    });
    let result = call(&fake, args());
    assert_eq!((&result["failed"], &result["rolled_back"]), (&json!(true), &json!(true)));
    let msg = result["msg"].as_str().unwrap();
    assert!(msg.contains("wait for corosync") && msg.contains("corosync: [KNET  ] host"), "{msg}");
    assert_unchanged(&fake, &before);
    assert!(records(&fake).contains("rolled_back"));
}

#[test]
fn controller_key_is_kept_outside_pmxcfs() {
    let fake = fresh_node("pve1", "10.88.0.11");
    call(&fake, args());
    assert_eq!(fake.machine().read("/root/.ssh/authorized_keys2"), format!("{CONTROLLER_KEY}\n"));
}

#[test]
fn invalid_arguments_are_refused_before_anything_changes() {
    let cases = [
        (json!({"cluster_name": "a_b"}), "contains invalid characters"),
        (
            json!({"links": [{"number": 0, "address": "10.88.0.99"}]}),
            "10.88.0.99 of link 0 is not configured on any interface",
        ),
        (
            json!({"links": [{"number": 0, "address": "10.88.0.11"}, {"number": 1, "address": "10.88.0.11"}]}),
            "used for two links",
        ),
        (json!({"nodeid": 0}), "option \"nodeid\" is 0: it must be from 1 to 4294967295"),
        (json!({"timeout": -1}), "option \"timeout\" is -1: it must be from 1 to 86400"),
        (json!({"votes": 0}), "at least one vote"),
    ];
    for (extra, reason) in cases {
        let fake = fresh_node("pve1", "10.88.0.11");
        let before = state(&fake);
        let mut args = args();
        args.as_object_mut().unwrap().extend(extra.as_object().unwrap().clone());
        let result = call(&fake, args);
        assert!(result["msg"].as_str().unwrap().contains(reason), "{result:?}");
        assert_unchanged(&fake, &before);
        assert!(Journal::all(&fake.node()).unwrap().is_empty());
    }
}

#[test]
fn member_of_another_cluster_is_refused_and_differences_are_warnings() {
    let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    let result = call(&fake, args());
    assert!(
        result["msg"].as_str().unwrap().contains("a member of another cluster, \"oracle\""),
        "{result:?}"
    );
    let requested = json!({"cluster_name": "oracle", "nodeid": 7, "token_coefficient": 650});
    let outcome = run_module(run, &fake.node(), &invocation(&MODULE, requested)).unwrap();
    assert!(!outcome.changed);
    assert!(outcome.warnings[0].starts_with("the node ID is 1, not 7"), "{:?}", outcome.warnings);
    assert!(
        outcome.warnings[1].starts_with("the token coefficient is 125, not 650"),
        "{:?}",
        outcome.warnings
    );
}
