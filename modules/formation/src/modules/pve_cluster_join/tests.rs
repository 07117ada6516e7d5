//! Tests brokered and API joins on a fake node: success, idempotence, check mode, recovery after a kill, refusals,
//! rollback, and that no secret is recorded.

mod concurrency;
mod conflicts;
mod credentials;
mod guests;
mod handover;
mod issuing;
mod join_tokens;
mod links;
mod peer;
mod play_shapes;
mod rollback;
mod root_keys;
mod ssh;

use fake::fixtures::{
    CONTROLLER_KEY, assert_unchanged, conf_with_second_node, joiner, killed_at, records, state,
    with_check_mode,
};
use fake::harness::{fields, invocation, read_tree, run_module};
use fake::{Fake, golden};
use host::ExposeSecret;
use host::https::{Purpose, Reply};
use operation::Journal;
use serde_json::{Map, Value, json};

use super::*;
use crate::admission::encrypted_join_data;
use crate::credential::seal;

const FINGERPRINT: &str =
    "84:C2:AB:39:47:61:53:89:3F:8F:45:34:1D:12:AA:5C:0A:D6:59:AE:FC:F8:AE:20:3D:B7:98:77:BE:FD:D3:3A";
const PASSWORD: &str = "Very-Secret-9!";

fn call(fake: &Fake, args: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

/// Requests a key from the joining node and join data from a member, as a play does. Returns the arguments for the
/// join.
fn brokered_args(fake: &Fake) -> Value {
    let requested = call(fake, json!({"cluster_name": "oracle", "state": "requested"}));
    assert_eq!(
        (&requested["changed"], &requested["join_request"]["address"]),
        (&json!(false), &json!("10.88.0.12"))
    );
    let member = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    let key = requested["join_request"]["public_key"].as_str().unwrap();
    let join_data = encrypted_join_data(&member.node(), "pve2", key).unwrap();
    json!({"cluster_name": "oracle", "links": [{"number": 0, "address": "10.88.0.12"}], "material": join_data})
}

fn api_args() -> Value {
    json!({"cluster_name": "oracle", "method": "api", "peer": "10.88.0.11", "fingerprint": FINGERPRINT,
           "password": PASSWORD, "links": [{"number": 0, "address": "10.88.0.12"}]})
}

#[test]
fn unknown_major_release_joins_only_with_pvecm() {
    let fake = joiner();
    with_peer(&fake, one_node().0, one_node().1);
    fake.write(
        "/var/lib/dpkg/status",
        "Package: pve-manager\nStatus: install ok installed\nVersion: 10.0.1\n",
    );
    for args in [brokered_args(&fake), json!({"cluster_name": "oracle", "token": "unread"})] {
        let before = state(&fake);
        let result = call(&fake, args);
        assert!(result["msg"].to_string().contains("join with pve_join_method=ticket"), "{result:?}");
        assert_unchanged(&fake, &before);
    }
    let result = call(&fake, api_args());
    assert_eq!((result.get("failed"), &result["changed"]), (None, &json!(true)), "{result:?}");
}

#[test]
fn node_keeps_its_own_files_and_reports_the_settings_that_it_loses() {
    for method in ["brokered", "api"] {
        let fake = joiner();
        with_peer(&fake, one_node().0, one_node().1);
        fake.write("/etc/pve/nodes/pve2/host.fw", "[OPTIONS]\n");
        fake.write("/etc/pve/storage.cfg", "dir: tank\n\tpath /srv/tank\n");
        let args = if method == "api" { api_args() } else { brokered_args(&fake) };
        let preview =
            fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args.clone()), true)));
        assert!(preview["msg"].to_string().contains("and lose storage tank; a copy"), "{preview:?}");
        let result = call(&fake, args);
        assert!(
            result["warnings"].to_string().contains("lost these settings when it joined: storage tank."),
            "{result:?}"
        );
        assert_eq!(fake.machine().read("/etc/pve/nodes/pve2/host.fw"), "[OPTIONS]\n", "{method}");
    }
}

#[test]
fn root_login_stays_as_restricted_as_membership_allows() {
    const CONFIG: &str = "/etc/ssh/sshd_config";
    for (before, after, expects_warning) in [
        ("PermitRootLogin prohibit-password", "PermitRootLogin prohibit-password", false),
        ("permitrootlogin prohibit-password", "permitrootlogin prohibit-password", false),
        ("PermitRootLogin no", "PermitRootLogin prohibit-password", true),
    ] {
        let fake = joiner();
        with_peer(&fake, one_node().0, one_node().1);
        fake.write(CONFIG, format!("{before}\n"));
        fake.on(|machine, cmd| {
            if cmd.line().starts_with("pvecm add") {
                machine.write(CONFIG, "PermitRootLogin yes\n");
            }
            let stdout = machine.read(CONFIG).to_lowercase() + "authorizedkeysfile .ssh/authorized_keys2\n";
            (cmd.program == "sshd").then_some(Ok(host::Output {
                code: Some(0),
                stdout,
                stderr: String::new(),
            }))
        });
        let result = call(&fake, api_args());
        assert_eq!(fake.machine().read(CONFIG), format!("{after}\n"), "{result:?}");
        assert_eq!(
            json!(result.get("warnings")).to_string().contains("did not allow root to log in"),
            expects_warning,
            "{result:?}"
        );
    }
}

fn with_peer(fake: &Fake, nodes: Value, status: Value) {
    with_peer_and_ha(fake, nodes, status, "idle");
}

fn with_peer_and_ha(fake: &Fake, nodes: Value, status: Value, lrm: &'static str) {
    peer::serve(fake, peer::Cluster { nodes, status, lrm, ..peer::Cluster::default() }, |_, _, _| {});
}

fn one_node() -> (Value, Value) {
    (
        json!([{"name": "pve1", "node": "pve1", "nodeid": "1", "quorum_votes": "1", "ring0_addr": "10.88.0.11"}]),
        json!([{"type": "cluster", "name": "oracle", "quorate": 1, "nodes": 1, "version": 1, "id": "cluster"},
               {"type": "node", "name": "pve1", "online": 1, "nodeid": 1, "ip": "10.88.0.11"}]),
    )
}

fn api_joiner() -> Fake {
    let fake = joiner();
    let (nodes, status) = one_node();
    with_peer(&fake, nodes, status);
    fake
}

#[test]
fn brokered_join_succeeds_and_is_idempotent() {
    let fake = joiner();
    let args = brokered_args(&fake);
    let first = call(&fake, args.clone());
    assert_eq!((&first["changed"], &first["members"]), (&json!(true), &json!(["pve1", "pve2"])), "{first:?}");
    assert_eq!(fake.machine().read("/etc/corosync/corosync.conf"), conf_with_second_node());
    assert!(fake.path("/var/lib/pve-cluster/backup").read_dir().unwrap().count() == 1);
    // The key was valid for one join only.
    assert!(!fake.node().exists("/run/sddc-pve/join-key.json"));
    let after = state(&fake);
    let second = call(&fake, args);
    assert_eq!((&second["changed"], &second["cluster"]), (&json!(false), &json!("oracle")));
    assert_unchanged(&fake, &after);
}

#[test]
fn api_restart_is_only_triggered_without_wait_for_api() {
    let fake = joiner();
    let mut args = brokered_args(&fake);
    args["wait_for_api"] = json!(false);
    fake.write("/run/pveproxy/pveproxy.pid", "237\n");
    let result = call(&fake, args);
    assert_eq!(result["changed"], true, "{result:?}");
    let steps: Vec<&str> =
        result["steps"].as_array().unwrap().iter().filter_map(|step| step["name"].as_str()).collect();
    assert!(steps.contains(&"begin to restart the API") && !steps.contains(&"wait for the API"), "{steps:?}");
    let position =
        |call: &str| fake.calls().iter().position(|command| command.starts_with(call)).expect(call);
    // If the workers were stopped before the signal, pveproxy would replace them with workers that serve the old
    // certificate.
    assert!(
        position("systemctl kill --signal=HUP --kill-who=main pveproxy") < position("pkill --parent 237 ")
    );
    assert!(position("systemctl start --no-block corosync") < position("systemctl stop pve-cluster"));
}

#[test]
fn a_pmxcfs_that_is_slow_to_stop_is_killed_only_after_it_has_unmounted() {
    for has_unmounted in [true, false] {
        let fake = joiner();
        let args = brokered_args(&fake);
        let mut is_first = true;
        fake.on(move |machine, cmd| {
            (cmd.line() == "systemctl stop pve-cluster" && std::mem::take(&mut is_first)).then(|| {
                if has_unmounted {
                    machine.stop("pve-cluster.service");
                }
                Err(host::RunError::TimedOut { line: cmd.line(), timeout: cmd.timeout, tail: String::new() })
            })
        });
        let result = call(&fake, args);
        assert_eq!(result["members"], json!(["pve1", "pve2"]), "{result:?}");
        let was_killed = fake.calls().contains(&"systemctl kill --signal=KILL pve-cluster".to_owned());
        let is_reported = result["steps"].to_string().contains("and was killed");
        assert_eq!((was_killed, is_reported), (has_unmounted, has_unmounted));
    }
}

#[test]
fn api_join_passes_the_password_on_standard_input_only() {
    let fake = api_joiner();
    let first = call(&fake, api_args());
    assert_eq!((&first["changed"], &first["members"]), (&json!(true), &json!(["pve1", "pve2"])), "{first:?}");
    assert_eq!(fake.machine().passwords, [format!("{PASSWORD}\n")]);
    let line = format!("pvecm add 10.88.0.11 --fingerprint {FINGERPRINT} --link0 10.88.0.12");
    assert!(fake.calls().contains(&line), "{:?}", fake.calls());
    assert_eq!(call(&fake, api_args())["changed"], false);
}

#[test]
fn check_mode_changes_nothing_and_accepts_missing_join_data() {
    let fake = api_joiner();
    let before = read_tree(&fake.path("/"));
    let node = fake.node();
    let requested = run_module(
        run,
        &node,
        &with_check_mode(invocation(&MODULE, json!({"cluster_name": "oracle", "state": "requested"})), true),
    );
    let requested = fields(requested);
    assert!(seal::parse_public_key(requested["join_request"]["public_key"].as_str().unwrap()).is_ok());
    for args in [json!({"cluster_name": "oracle"}), api_args()] {
        let result = fields(run_module(run, &node, &with_check_mode(invocation(&MODULE, args), true)));
        assert_eq!(result["changed"], true, "{result:?}");
    }
    assert_eq!(read_tree(&fake.path("/")), before);
}

#[test]
fn rerun_converges_after_a_kill_at_any_command_and_never_locks_out_the_controller() {
    for is_api in [false, true] {
        for number in 1.. {
            let fake = api_joiner();
            let args = if is_api { api_args() } else { brokered_args(&fake) };
            let finished =
                killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args.clone())));
            let may_log_in = |fake: &Fake| {
                let local_keys = fake.machine().read("/root/.ssh/authorized_keys2");
                local_keys.contains(CONTROLLER_KEY)
                    || fake.machine().read("/etc/pve/priv/authorized_keys").contains(CONTROLLER_KEY)
            };
            assert!(may_log_in(&fake), "killed at command {number}");
            // A rerun of the play requests a new key and new join data.
            let args = if is_api { api_args() } else { brokered_args(&fake) };
            let rerun = call(&fake, args.clone());
            assert_eq!(rerun["cluster"], "oracle", "api {is_api}, killed at command {number}: {rerun:?}");
            assert_eq!(call(&fake, args)["changed"], false);
            assert!(may_log_in(&fake), "after the rerun of a join killed at command {number}");
            if finished.is_some() {
                assert!(number > 3, "the join was killed at only {number} commands");
                break;
            }
        }
    }
}

#[test]
fn join_without_quorum_is_rolled_back() {
    for is_api in [false, true] {
        let fake = api_joiner();
        let args = if is_api { api_args() } else { brokered_args(&fake) };
        let before = state(&fake);
        fake.machine().online = Some(std::collections::BTreeSet::new());
        let result = call(&fake, args);
        assert_eq!((&result["failed"], &result["rolled_back"]), (&json!(true), &json!(true)), "{result:?}");
        let msg = result["msg"].as_str().unwrap();
        assert!(
            msg.contains("1 of 2 votes and no quorum") && msg.contains("last log lines of corosync"),
            "{msg}"
        );
        assert_eq!((&result["stopped"], &result["nodes_before"]), (&json!(true), &json!(1)), "{result:?}");
        assert_unchanged(&fake, &before);
        assert!(!fake.machine().is_active("corosync.service"));
        assert!(
            !fake.path("/var/lib/sddc-pve/snapshots").exists()
                || read_tree(&fake.path("/var/lib/sddc-pve/snapshots")).is_empty()
        );
    }
}

#[test]
fn old_interrupted_join_is_not_rolled_back_on_a_node_with_guests() {
    let killed_joiner = |number| {
        let fake = joiner();
        let args = brokered_args(&fake);
        let is_finished =
            killed_at(&fake, number, |node| run_module(run, node, &invocation(&MODULE, args))).is_some();
        (!is_finished).then_some(fake)
    };
    // The join is killed midway: the cluster's files are in place, but the node is not a member yet.
    let fake = (1..6).map_while(killed_joiner).last().unwrap();
    fake.machine().online = Some([].into());
    let _ = std::fs::remove_file(fake.path("/etc/pve/corosync.conf"));
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve2", "type": "qemu", "version": 1}}}"#);
    fake.write("/var/lib/pve-cluster/config.db", "with the guest");
    let args = brokered_args(&fake);
    let result = call(&fake, args);
    assert_eq!(result["failed"], true, "{result:?}");
    assert_eq!(fake.machine().read("/var/lib/pve-cluster/config.db"), "with the guest");
}

#[test]
fn join_is_rolled_back_when_corosync_fails_to_start() {
    let fake = joiner();
    let args = brokered_args(&fake);
    let before = state(&fake);
    fake.answer("systemctl start corosync", 1, "Job for corosync.service failed.");
    let result = call(&fake, args);
    assert_eq!(result["rolled_back"], true, "{result:?}");
    assert!(result["msg"].as_str().unwrap().contains("Job for corosync.service failed"), "{result:?}");
    assert_unchanged(&fake, &before);
}

#[test]
fn secrets_never_appear_in_records_results_or_command_lines() {
    let fake = api_joiner();
    let result_text = format!("{:?}", call(&fake, api_args()));
    let recorded_text = records(&fake) + &fake.calls().join("\n") + &result_text;
    for secret in [PASSWORD, "TICKET-SECRET", "Very-Secret-9%21"] {
        assert!(!recorded_text.contains(secret), "{secret} leaked into {recorded_text}");
    }
    let fake = joiner();
    let args = brokered_args(&fake);
    let result_text = format!("{:?}", call(&fake, args));
    let recorded_text = records(&fake) + &fake.calls().join("\n") + &result_text;
    // The authkey consists of 256 bytes with the value 7.
    for secret in ["\u{7}\u{7}\u{7}\u{7}", "BwcHBwcH"] {
        assert!(!recorded_text.contains(secret), "the authkey leaked into {recorded_text}");
    }
}

#[test]
fn refused_join_leaves_the_node_unchanged() {
    let assert_refused = |change: &dyn Fn(&Fake), args: Value, reason: &str| {
        let fake = api_joiner();
        change(&fake);
        let before = state(&fake);
        let result = call(&fake, args);
        assert!(result.contains_key("failed"), "{reason}: {result:?}");
        assert!(result["msg"].as_str().unwrap().contains(reason), "{reason}: {result:?}");
        assert_unchanged(&fake, &before);
        assert!(Journal::all(&fake.node()).unwrap().is_empty());
    };
    let no_change = |_: &Fake| {};
    let add_guest = |fake: &Fake| {
        fake.write(
            "/etc/pve/.vmlist",
            r#"{"version": 1, "ids": {"100": {"node": "pve2", "type": "qemu", "version": 1}}}"#,
        );
    };
    assert_refused(&add_guest, api_args(), "this node has guests (100)");
    assert_refused(
        &|fake| fake.write("/etc/corosync/authkey", "x"),
        api_args(),
        "/etc/corosync/authkey is left over from an earlier cluster",
    );
    assert_refused(
        &|fake| {
            fake.machine().names.insert("pve2".into(), vec!["127.0.1.1".into()]);
        },
        api_args(),
        "resolves to [127.0.1.1]",
    );
    let args_with = |key: &str, value: Value| {
        let mut args = api_args();
        args[key] = value;
        args
    };
    assert_refused(
        &no_change,
        args_with("links", json!([{"number": 0, "address": "10.88.0.99"}])),
        "not configured on any interface of this node",
    );
    assert_refused(&no_change, args_with("password", json!("wrong")), "rejected the password of root@pam");
    assert_refused(
        &no_change,
        args_with("fingerprint", json!("AA:BB")),
        "is not a SHA-256 certificate fingerprint",
    );
    assert_refused(
        &no_change,
        args_with("cluster_name", json!("prod")),
        "is in cluster \"oracle\", not \"prod\"",
    );
    assert_refused(&no_change, args_with("nodeid", json!(1)), "node ID 1 of \"pve2\" is taken by \"pve1\"");
    assert_refused(&no_change, args_with("peer", json!("10.88.0.77")), "cannot connect");
    assert_refused(
        &|fake| with_peer_and_ha(fake, one_node().0, one_node().1, "active"),
        api_args(),
        "high availability is active on peer 10.88.0.11",
    );
    assert_refused(&no_change, json!({"cluster_name": "oracle"}), "there is nothing to join with");
    let standalone = json!([{"type": "node", "name": "pve1", "online": 1, "nodeid": 0}]);
    assert_refused(&|fake| with_peer(fake, json!([]), standalone.clone()), api_args(), "is not in a cluster");
    let same_name = json!([{"name": "pve2", "nodeid": "1", "quorum_votes": "1", "ring0_addr": "10.88.0.55"}]);
    let status = json!([{"type": "cluster", "name": "oracle", "quorate": 1, "version": 1},
                        {"type": "node", "name": "pve2", "online": 1}]);
    assert_refused(
        &|fake| with_peer(fake, same_name.clone(), status.clone()),
        api_args(),
        "is already a member",
    );
    let same_address =
        json!([{"name": "pve1", "nodeid": "1", "quorum_votes": "1", "ring0_addr": "10.88.0.12"}]);
    assert_refused(
        &|fake| with_peer(fake, same_address.clone(), one_node().1),
        api_args(),
        "is already used by link 0 of \"pve1\"",
    );
    let two_links = json!([{"name": "pve1", "nodeid": "1", "quorum_votes": "1", "ring0_addr": "10.88.0.11", "ring1_addr": "10.89.0.11"}]);
    assert_refused(
        &|fake| with_peer(fake, two_links.clone(), one_node().1),
        api_args(),
        "has no address in the network of link 1",
    );
}

#[test]
fn member_of_another_cluster_is_refused() {
    let conf = golden::file_in("05-single-node/files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    let result = call(&fake, json!({"cluster_name": "prod", "material": "x"}));
    assert!(result["msg"].as_str().unwrap().contains("member of another cluster, \"oracle\""), "{result:?}");
}

#[test]
fn join_is_completed_for_a_member_without_a_certificate() {
    let fake = joiner();
    let args = brokered_args(&fake);
    call(&fake, args.clone());
    std::fs::remove_file(fake.path("/etc/pve/nodes/pve2/pve-ssl.pem")).unwrap();
    let result = call(&fake, args.clone());
    assert_eq!(
        result["msg"], "node \"pve2\" was already a member of \"oracle\", and its join was completed",
        "{result:?}"
    );
    assert!(fake.path("/etc/pve/nodes/pve2/pve-ssl.pem").exists());
    assert_eq!(call(&fake, args)["changed"], false);
}

#[test]
fn refused_join_is_audited_except_in_check_mode() {
    let fake = api_joiner();
    let mut args = api_args();
    args["password"] = json!("wrong");
    let check_mode_call = with_check_mode(invocation(&MODULE, args.clone()), true);
    assert!(run_module(run, &fake.node(), &check_mode_call).is_err());
    assert_eq!(fake.machine().read(operation::audit::LOG), "");
    call(&fake, args);
    let log = fake.machine().read(operation::audit::LOG);
    let line: Value = serde_json::from_str(&log).unwrap();
    let values = ["operation", "cluster", "method", "result", "node"].map(|key| line[key].as_str().unwrap());
    assert_eq!(values, ["join", "oracle", "api", "refused", "pve2"]);
    assert_eq!((&line["subjects"], &line["id"]), (&json!(["pve2"]), &json!(null)));
    assert!(!log.contains("wrong"), "{log}");
}

#[test]
fn state_settled_is_an_alias_of_recovered() {
    let with_alias = invocation(&MODULE, json!({"cluster_name": "oracle", "state": "settled"}));
    assert!(matches!(with_alias.args::<spec::Args>().unwrap().state, spec::State::Recovered));
}

#[test]
fn node_without_a_vote_is_refused_by_the_methods_that_would_give_it_one() {
    for method in ["api", "expect", "ticket"] {
        let fake = api_joiner();
        let before = state(&fake);
        let mut args = api_args();
        args["method"] = json!(method);
        args["votes"] = json!(0);
        if method == "ticket" {
            args.as_object_mut().unwrap().remove("password");
        }
        let result = call(&fake, args);
        assert!(result["msg"].to_string().contains("would give this node one vote"), "{method}: {result:?}");
        assert_unchanged(&fake, &before);
    }
}
