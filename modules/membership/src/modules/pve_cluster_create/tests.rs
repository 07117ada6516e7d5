//! Creating a cluster over a fake node: the four promises of a changing module, and its refusals.

use fake::harness::{run_module, fields, invocation};
use fake::fixtures::{
    CONTROLLER_KEY, assert_unchanged, with_check_mode, conf_with_second_node, fresh_node, killed_at, records, state,
};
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
fn the_first_run_creates_and_the_second_finds_it() {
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
fn a_refusal_of_cloud_init_stays_with_the_node_that_has_it() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let refusal =
        "command=\"echo 'Please login as the user \\\"debian\\\"';exit 142\" ssh-ed25519 AAAAadmin admin\n";
    fake.write("/etc/pve/priv/authorized_keys", format!("{refusal}{CONTROLLER_KEY}\n"));
    assert_eq!(call(&fake, args())["changed"], true);
    assert_eq!(fake.machine().read("/etc/pve/priv/authorized_keys"), format!("{CONTROLLER_KEY}\n"));
    assert_eq!(fake.machine().read("/root/.ssh/authorized_keys2"), format!("{refusal}{CONTROLLER_KEY}\n"));
}

#[test]
fn an_api_that_is_closed_to_its_own_node_is_not_waited_for() {
    let fake = fresh_node("pve1", "10.88.0.11");
    fake.write("/etc/default/pveproxy", "ALLOW_FROM=\"192.0.2.1\"\nDENY_FROM=\"all\"\n");
    fake.on_https(|_, exchange| {
        let reason = "the connection was closed".to_owned();
        Some(Err(host::https::HttpsError::Unreachable { address: exchange.address, reason }))
    });
    let created = call(&fake, args());
    assert_eq!(created["changed"], true, "{created:?}");
    assert_eq!(created["cluster"], "prod");
    let message = "not asked, since /etc/default/pveproxy does not let this node in";
    assert!(created["steps"].to_string().contains(message), "{created:?}");
}

#[test]
fn a_node_that_another_controller_has_claimed_creates_nothing() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let claim = |owner: &str, state: &str| {
        call(&fake, json!({ "cluster_name": "prod", "state": state, "claim": owner }))
    };
    let before = state(&fake);
    for claimed in [claim("a", "locked"), claim("a", "locked")] {
        assert_eq!(claimed["changed"], false, "{claimed:?}");
    }
    assert_unchanged(&fake, &before);
    let others = claim("b", "locked");
    assert!(others["msg"].as_str().unwrap().contains("another controller"), "{others:?}");
    assert_eq!(others["claimed_by_another"], true, "{others:?}");
    for args in [args(), json!({ "cluster_name": "prod", "claim": "b" })] {
        let refused = call(&fake, args);
        assert_eq!(refused["claimed_by_another"], true, "{refused:?}");
    }
    // Given free by who has it only; and a claim that is over does not count.
    claim("b", "unlocked");
    assert_eq!(call(&fake, args())["failed"], true);
    claim("a", "unlocked");
    let over = call(&fake, json!({ "cluster_name": "prod", "claim": "a" }));
    assert!(over["msg"].as_str().unwrap().contains("expired"), "{over:?}");
    assert_eq!(over["claimed_by_another"], false, "{over:?}");
    assert_unchanged(&fake, &before);
    claim("a", "locked");
    let mut mine = args();
    mine["claim"] = json!("a");
    assert_eq!(call(&fake, mine)["changed"], true);
}

#[test]
fn the_former_states_claimed_and_released_take_and_release_the_lock() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let set = |owner: &str, state: &str| {
        call(&fake, json!({ "cluster_name": "prod", "state": state, "claim": owner }))
    };
    assert_eq!(set("a", "claimed")["changed"], false);
    assert_eq!(set("b", "locked")["claimed_by_another"], true);
    assert_eq!(set("a", "released")["changed"], false);
    assert_eq!(set("b", "locked")["changed"], false);
}

#[test]
fn check_mode_shows_corosync_conf_and_touches_nothing() {
    let fake = fresh_node("pve1", "10.88.0.11");
    let before = fake::harness::read_tree(&fake.path("/"));
    let outcome = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args()), true)).unwrap();
    assert!(outcome.changed);
    let after = outcome.diff[0].after.as_ref().unwrap().as_str().unwrap();
    assert!(after.contains("cluster_name: prod") && after.contains("knet_link_priority: 20"), "{after}");
    assert_eq!(fake::harness::read_tree(&fake.path("/")), before);
}

#[test]
fn killed_at_any_program_a_rerun_converges() {
    for number in 1.. {
        let fake = fresh_node("pve1", "10.88.0.11");
        let is_over =
            killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args()))).is_some();
        let rerun = call(&fake, args());
        assert_eq!(rerun["cluster"], "prod", "killed at program {number}: {rerun:?}");
        assert_eq!(call(&fake, args())["changed"], false);
        if is_over {
            assert!(number > 3, "only {number} programs were killed");
            break;
        }
    }
}

#[test]
fn a_cluster_that_others_have_joined_since_is_not_taken_apart() {
    let killed = |number| {
        let fake = fresh_node("pve1", "10.88.0.11");
        let is_over =
            killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args()))).is_some();
        (!is_over).then_some(fake)
    };
    let fake = (1..).map_while(killed).last().unwrap();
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
fn a_cluster_without_quorum_is_separated_again_and_corosync_is_quoted() {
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
fn the_controllers_key_is_kept_where_pmxcfs_does_not_own_it() {
    let fake = fresh_node("pve1", "10.88.0.11");
    call(&fake, args());
    assert_eq!(fake.machine().read("/root/.ssh/authorized_keys2"), format!("{CONTROLLER_KEY}\n"));
}

#[test]
fn what_cannot_be_is_refused_before_anything_changes() {
    let cases = [
        (json!({"cluster_name": "a_b"}), "has other characters"),
        (
            json!({"links": [{"number": 0, "address": "10.88.0.99"}]}),
            "10.88.0.99 of link 0 is on no interface",
        ),
        (
            json!({"links": [{"number": 0, "address": "10.88.0.11"}, {"number": 1, "address": "10.88.0.11"}]}),
            "given to two links",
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
fn a_member_of_another_cluster_is_refused_and_differences_are_warnings() {
    let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    let result = call(&fake, args());
    assert!(
        result["msg"].as_str().unwrap().contains("a member of another cluster, \"oracle\""),
        "{result:?}"
    );
    let wanted = json!({"cluster_name": "oracle", "nodeid": 7, "token_coefficient": 650});
    let outcome = run_module(run, &fake.node(), &invocation(&MODULE, wanted)).unwrap();
    assert!(!outcome.changed);
    assert!(outcome.warnings[0].starts_with("the node id is 1, not 7"), "{:?}", outcome.warnings);
    assert!(
        outcome.warnings[1].starts_with("the token coefficient is 125, not 650"),
        "{:?}",
        outcome.warnings
    );
}
