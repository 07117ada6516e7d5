//! Tests the removal of a node on a fake member: idempotence, check mode, recovery from interruptions, what is removed
//! and what is kept, and the checks that prevent a removal.

use fake::fixtures::{CONTROLLER_KEY, assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, read_tree, run_module};
use fake::{Fake, Port, golden};
use serde_json::{Map, Value, json};

use super::super::MODULE;
use super::*;

const KEYS: &str = "/etc/pve/priv/authorized_keys";
const RULES: &str = "node-affinity: near\n\tresources vm:100\n\tnodes pve1:2,pve3\n";

/// Returns pve1 of a three-node cluster, in which pve3 is powered off and has left files behind.
fn member() -> Fake {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    fake.machine().online = Some(["pve2".to_owned()].into());
    for port in [22, 8006] {
        fake.machine().ports.insert(std::net::SocketAddr::from(([10, 88, 0, 13], port)), Port::Silent);
    }
    for name in ["pve2", "pve3"] {
        fake.write(&format!("/etc/pve/nodes/{name}/pve-ssl.pem"), "certificate");
    }
    fake.write(
        KEYS,
        format!(
            "ssh-rsa AAAA2 root@pve2\nssh-rsa AAAA3 root@pve3\nssh-rsa AAAA root@pve31\n{CONTROLLER_KEY}\n"
        ),
    );
    fake.write("/etc/pve/priv/known_hosts", "pve2 ssh-rsa B\n10.88.0.13 ssh-rsa C\npve31,pve3 ssh-rsa C\n");
    fake.write("/root/.ssh/known_hosts", "pve3 ssh-ed25519 C\n10.88.0.131 ssh-rsa D\n");
    fake.write("/etc/pve/ha/rules.cfg", RULES);
    fake.write("/etc/pve/priv/sddc-pve-seen/pve3", "5");
    fake.write("/etc/pve/storage.cfg", "zfspool: local\n\tnodes pve1,pve3\n");
    fake
}

fn args() -> Value {
    json!({"cluster_name": "oracle", "state": "absent", "nodes": [{"name": "pve3"}]})
}

fn call(fake: &Fake, args: Value) -> Map<String, Value> {
    fields(run_module(super::super::run, &fake.node(), &invocation(&MODULE, args)))
}

fn assert_removed(fake: &Fake) {
    let machine = fake.machine();
    assert!(!machine.read("/etc/pve/corosync.conf").contains("pve3"));
    assert!(!machine.path("/etc/pve/nodes/pve3").exists());
    assert_eq!(
        machine.read(KEYS),
        format!("ssh-rsa AAAA2 root@pve2\nssh-rsa AAAA root@pve31\n{CONTROLLER_KEY}\n")
    );
    assert_eq!(machine.read("/etc/pve/priv/known_hosts"), "pve2 ssh-rsa B\npve31 ssh-rsa C\n");
    assert_eq!(machine.read("/root/.ssh/known_hosts"), "10.88.0.131 ssh-rsa D\n");
    assert_eq!(machine.read("/etc/pve/ha/rules.cfg"), RULES.replace("pve1:2,pve3", "pve1:2"));
    assert!(!machine.path("/etc/pve/priv/sddc-pve-seen/pve3").exists());
    assert!(machine.read("/etc/pve/storage.cfg").contains("pve3"), "storages are left to the administrator");
}

#[test]
fn the_first_run_removes_everything_and_the_second_changes_nothing() {
    let fake = member();
    let first = call(&fake, args());
    assert_eq!((&first["changed"], &first["removed"]), (&json!(true), &json!(["pve3"])), "{first:?}");
    assert_removed(&fake);
    assert_eq!(fake.machine().read(first["copies"][0].as_str().unwrap()), "a copy");
    let after = state(&fake);
    let second = call(&fake, args());
    assert_eq!((&second["changed"], &second["removed"]), (&json!(false), &json!([])), "{second:?}");
    assert_unchanged(&fake, &after);
}

/// Returns pve1 of a three-node cluster, on which the administrator has run `pvecm expected 1`.
fn member_with_lowered_votes() -> Fake {
    let fake = member();
    let mut machine = fake.machine();
    (machine.online, machine.expected_votes) = (Some([].into()), Some(1));
    drop(machine);
    fake
}

fn stopped_nodes(names: &[&str]) -> Value {
    let nodes: Vec<Value> = names.iter().map(|name| json!({"name": name, "proven_stopped": true})).collect();
    json!({"cluster_name": "oracle", "state": "absent", "nodes": nodes})
}

fn assert_writable_without_locks(fake: &Fake) {
    let node = fake.node();
    observe::wait_until_writable(&node, Deadline::after(&node, Duration::from_secs(5))).unwrap();
    assert_eq!(node.list("/etc/pve/priv/lock").unwrap(), [""; 0]);
}

#[test]
fn lowered_expected_votes_outlast_a_removal_after_which_quorum_still_depends_on_them() {
    for names in [&["pve3"][..], &["pve3", "pve2"]] {
        let fake = member_with_lowered_votes();
        let result = call(&fake, stopped_nodes(names));
        assert_eq!(result["removed"], json!(names), "{result:?}");
        assert!(!fake.path("/etc/pve/nodes/pve3").exists());
        assert_writable_without_locks(&fake);
    }
}

#[test]
fn the_diff_announces_lowered_expected_votes_only_if_quorum_depends_on_them() {
    let is_announced = |fake: &Fake| {
        let preview = with_check_mode(invocation(&MODULE, stopped_nodes(&["pve3"])), true);
        let diffs = run_module(super::super::run, &fake.node(), &preview).unwrap().diff;
        let mut texts = diffs.iter().filter_map(|diff| diff.after.as_ref()?.as_str());
        texts.any(|text| text.contains("the expected votes are lowered to 1 again"))
    };
    assert!(is_announced(&member_with_lowered_votes()));
    assert!(!is_announced(&member()));
}

#[test]
fn lowered_expected_votes_outlast_a_withdrawal_while_a_member_is_offline() {
    let fake = member_with_lowered_votes();
    std::fs::remove_file(fake.path("/etc/pve/nodes/pve3/pve-ssl.pem")).unwrap();
    let result = call(&fake, stopped_nodes(&["pve3"]));
    assert_eq!(result["removed"], json!(["pve3"]), "{result:?}");
    assert_writable_without_locks(&fake);
}

#[test]
fn only_the_ten_newest_backup_copies_are_kept() {
    let fake = member();
    for second in 10..22 {
        fake.write(&format!("/var/lib/sddc-pve/removed/10000000{second}-000-remove-1.tar.gz"), "older");
    }
    let backup_path = call(&fake, args())["copies"][0].as_str().unwrap().to_owned();
    let backups = fake.node().list("/var/lib/sddc-pve/removed").unwrap();
    assert_eq!((backups.len(), backups[0].as_str()), (10, "1000000013-000-remove-1.tar.gz"), "{backups:?}");
    assert!(backup_path.ends_with(&backups[9]), "{backups:?}");
}

#[test]
fn check_mode_shows_what_would_be_removed_and_changes_nothing() {
    let fake = member();
    // The fake pmxcfs reflects the machine's state only once the first command has run.
    let _ =
        fake.node().run(&host::Cmd::new("corosync-quorumtool", ["-s"], std::time::Duration::from_secs(1)));
    let before = read_tree(&fake.path("/"));
    let outcome =
        run_module(super::super::run, &fake.node(), &with_check_mode(invocation(&MODULE, args()), true))
            .unwrap();
    assert!(outcome.changed);
    let diff_paths: Vec<&str> =
        outcome.diff.iter().map(|diff| diff.before_header.as_deref().unwrap()).collect();
    for path in [
        "/etc/pve/corosync.conf",
        "/etc/pve/nodes/pve3",
        KEYS,
        "/etc/pve/ha/rules.cfg",
        "/root/.ssh/known_hosts",
    ] {
        assert!(diff_paths.contains(&path), "{path}: {diff_paths:?}");
    }
    assert!(!outcome.diff[0].after.as_ref().unwrap().as_str().unwrap().contains("pve3"));
    assert!(read_tree(&fake.path("/")) == before, "a file has changed");
}

#[test]
fn a_rerun_finishes_the_removal_after_a_kill_at_any_command() {
    for number in 1.. {
        let fake = member();
        let run_removal = |node: &Node| run_module(super::super::run, node, &invocation(&MODULE, args()));
        let has_completed = killed_at(&fake, number, run_removal).is_some();
        let rerun = call(&fake, args());
        assert!(!rerun.contains_key("failed"), "killed at command {number}: {rerun:?}");
        assert_removed(&fake);
        assert!(!fake.path("/etc/pve/priv/lock/sddc-pve-nodelist").exists(), "killed at command {number}");
        assert_eq!(call(&fake, args())["changed"], false);
        if has_completed {
            assert!(number > 2, "only {number} commands were killed");
            break;
        }
    }
}

#[test]
fn leftovers_are_removed_even_if_the_node_is_no_longer_in_corosync_conf() {
    let fake = member();
    fake.on(|_, cmd| (cmd.program == "pvecm").then(|| panic!("{} was called", cmd.line())));
    let mut conf = CorosyncConf::parse(&fake.machine().read("/etc/pve/corosync.conf")).unwrap();
    conf.remove_node("pve3");
    fake.write("/etc/pve/corosync.conf", conf.render());
    fake.write("/etc/corosync/corosync.conf", conf.render());
    let nodes = json!([{"name": "pve3", "address": "10.88.0.13"}]);
    let result = call(&fake, json!({"cluster_name": "oracle", "state": "absent", "nodes": nodes}));
    assert_eq!((&result["changed"], &result["removed"]), (&json!(true), &json!([])), "{result:?}");
    assert_removed(&fake);
}

#[test]
fn an_unknown_or_invalid_node_name_changes_nothing() {
    let fake = member();
    let before = state(&fake);
    let result =
        call(&fake, json!({"cluster_name": "oracle", "state": "absent", "nodes": [{"name": "pvx"}]}));
    assert_eq!((&result["changed"], &result["clean"]), (&json!(false), &json!(["pvx"])));
    for name in ["", "..", "../../root"] {
        let nodes = json!([{"name": name}]);
        let refused = call(&fake, json!({"cluster_name": "oracle", "state": "absent", "nodes": nodes}));
        assert!(refused["msg"].as_str().unwrap().contains("is not a valid node name"), "{refused:?}");
    }
    assert_unchanged(&fake, &before);
}

/// Simulates a host that was removed with `pvecm delnode` and has since been renamed, but still has the guests' disks.
#[test]
fn guests_of_a_deleted_node_are_not_removed_unless_they_are_listed() {
    let fake = member();
    fake.write("/etc/pve/nodes/old/qemu-server/112.conf", "name: nas");
    let vmlist = r#"{"version": 1, "ids": {"112": {"node": "old", "type": "qemu", "version": 1}}}"#;
    fake.write("/etc/pve/.vmlist", vmlist);
    let before = state(&fake);
    let refused =
        call(&fake, json!({"cluster_name": "oracle", "state": "absent", "nodes": [{"name": "old"}]}));
    assert_eq!(refused["refusals"], json!(["guests"]));
    assert!(refused["msg"].as_str().unwrap().contains("has guests (112)"), "{refused:?}");
    assert_unchanged(&fake, &before);
}

#[test]
fn without_quorum_delnode_is_not_suggested_for_an_already_deleted_node() {
    let fake = member();
    let mut conf = CorosyncConf::parse(&fake.machine().read("/etc/pve/corosync.conf")).unwrap();
    conf.remove_node("pve3");
    fake.write("/etc/pve/corosync.conf", conf.render());
    fake.write("/etc/corosync/corosync.conf", conf.render());
    fake.machine().online = Some([].into());
    let result = call(&fake, args());
    assert_eq!(result["refusals"], json!(["no-quorum"]), "{result:?}");
    let text = result["msg"].as_str().unwrap();
    assert!(text.contains("sddc.pve.recover") && !text.contains("delnode"), "{text}");
}

#[test]
fn refusals_report_their_ids_and_change_nothing() {
    let assert_refused = |change: &dyn Fn(&Fake), ids: Value| {
        let fake = member();
        change(&fake);
        let before = state(&fake);
        let result = call(&fake, args());
        assert_eq!(result["refusals"], ids, "{result:?}");
        assert_unchanged(&fake, &before);
        assert!(!fake.calls().iter().any(|line| line.starts_with("pvecm")));
    };
    assert_refused(&|fake| fake.machine().online = None, json!(["node-online"]));
    assert_refused(&|fake| fake.machine().online = Some([].into()), json!(["no-quorum"]));
    assert_refused(&|fake| fake.machine().ports.clear(), json!(["node-answers"]));
    let vmlist = r#"{"version": 1, "ids": {"100": {"node": "pve3", "type": "qemu", "version": 1}}}"#;
    assert_refused(&|fake| fake.write("/etc/pve/.vmlist", vmlist), json!(["guests"]));
    let arm_ha = |fake: &Fake| fake.write("/etc/pve/nodes/pve3/lrm_status", r#"{"state":"active"}"#);
    assert_refused(&arm_ha, json!(["ha-active"]));
    let place_resource = |fake: &Fake| {
        arm_ha(fake);
        let status = r#"{"node_status":{"pve3":"unknown"},"service_status":{"vm:100":{"node":"pve3","state":"error"}}}"#;
        fake.write("/etc/pve/ha/manager_status", status);
    };
    // "unknown" means that the HA manager cannot see the node, not that the node was fenced.
    assert_refused(&place_resource, json!(["ha-resources", "ha-active"]));
    for job in ["local: 100-0\n\ttarget pve3\n", "local:100-0\n\ttarget\tpve3\n"] {
        assert_refused(&|fake| fake.write("/etc/pve/replication.cfg", job), json!(["replication"]));
    }
}

/// corosync considers the node online until the token times out.
#[test]
fn removal_waits_for_a_node_that_was_just_powered_off() {
    let fake = member();
    fake.machine().online = None;
    fake.on(|machine, _| {
        if machine.clock > Duration::from_secs(6) {
            machine.online = Some(["pve2".to_owned()].into());
        }
        None
    });
    let result = call(&fake, args());
    assert_eq!(result["removed"], json!(["pve3"]), "{result:?}");
    assert_removed(&fake);
}

#[test]
fn a_running_node_is_refused_immediately_and_an_unresponsive_one_after_a_wait() {
    let seconds_until_refused = |change: &dyn Fn(&Fake)| {
        let fake = member();
        fake.machine().online = None;
        change(&fake);
        let result = call(&fake, args());
        assert_eq!(result["refusals"], json!(["node-online"]), "{result:?}");
        fake.machine().clock.as_secs()
    };
    assert_eq!(seconds_until_refused(&|fake| fake.machine().ports.clear()), 0);
    assert!((45..60).contains(&seconds_until_refused(&|_| {})));
}

/// The node's LRM last updated its status ten seconds ago, and the HA manager starts its guest on another node in a
/// minute.
#[test]
fn removal_waits_for_ha_to_recover_the_resources() {
    let fake = member();
    let lrm = r#"{"mode":"active","state":"active","timestamp":1795359590}"#;
    fake.write("/etc/pve/nodes/pve3/lrm_status", lrm);
    let status = |node: &str| {
        format!(
            r#"{{"timestamp":1795359600,"service_status":{{"vm:100":{{"node":"{node}","state":"started"}}}}}}"#
        )
    };
    let vmlist =
        |node: &str| format!(r#"{{"ids": {{"100": {{"node": "{node}", "type": "qemu", "version": 1}}}}}}"#);
    fake.write("/etc/pve/ha/manager_status", status("pve3"));
    fake.write("/etc/pve/.vmlist", vmlist("pve3"));
    fake.on(move |machine, _| {
        if machine.clock > Duration::from_secs(60) {
            machine.write("/etc/pve/ha/manager_status", status("pve1"));
            machine.write("/etc/pve/.vmlist", vmlist("pve1"));
        }
        None
    });
    let result = call(
        &fake,
        json!({"cluster_name": "oracle", "state": "absent", "nodes": [{"name": "pve3"}], "timeout": 180}),
    );
    assert_eq!(result["removed"], json!(["pve3"]), "{result:?}");
    assert!(fake.machine().clock >= Duration::from_secs(110), "{:?}", fake.machine().clock);
}

const CEPH_CONF: &str = "[global]\n\tmon_host = 10.88.0.11\n";

#[test]
fn a_node_with_ceph_daemons_is_removed_only_if_the_check_is_ignored() {
    let fake = member();
    fake.write("/etc/pve/ceph.conf", CEPH_CONF);
    let nodes = r#"{"osd":{"pve1":[0],"pve3":[2]},"mon":{"pve3":["pve3"]},"mds":{},"mgr":{}}"#;
    fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 node ls --format json", 0, nodes);
    let refused = call(&fake, args());
    assert_eq!(refused["refusals"], json!(["ceph-services"]), "{refused:?}");
    assert!(
        refused["msg"].as_str().unwrap().contains("Ceph has osd.2, mon.pve3 on node \"pve3\""),
        "{refused:?}"
    );
    let mut with_ignore = args();
    with_ignore["ignore"] = json!(["ceph-services"]);
    let result = call(&fake, with_ignore);
    assert_eq!(result["removed"], json!(["pve3"]), "{result:?}");
}

#[test]
fn two_nodes_with_osds_are_never_removed_together() {
    let conf = golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve");
    let fake = Fake::member("pve1", "10.88.0.11", &conf);
    fake.write("/etc/pve/ceph.conf", CEPH_CONF);
    let nodes = r#"{"osd":{"pve1":[0],"pve2":[1],"pve3":[2]},"mon":{},"mds":{},"mgr":{}}"#;
    fake.answer("ceph --conf /etc/pve/ceph.conf --connect-timeout 10 node ls --format json", 0, nodes);
    let result = call(
        &fake,
        json!({"cluster_name": "oracle", "state": "absent", "nodes": [{"name": "pve2"}, {"name": "pve3"}],
               "ignore": ["ceph-services"]}),
    );
    assert!(result["refusals"].as_array().unwrap().contains(&json!("ceph-services")), "{result:?}");
    assert!(result["msg"].as_str().unwrap().contains("pve2 and pve3 have OSDs"), "{result:?}");
}

#[test]
fn all_nodes_are_checked_before_any_is_removed() {
    let fake = member();
    let before = state(&fake);
    let nodes = json!([{"name": "pve3"}, {"name": "pve2"}]);
    let result = call(&fake, json!({"cluster_name": "oracle", "state": "absent", "nodes": nodes}));
    assert_eq!(result["refusals"], json!(["quorum-forecast", "node-online"]), "{result:?}");
    assert_unchanged(&fake, &before);
}

const ROOT_FILE: &str = "/root/.ssh/authorized_keys";
const SECOND_FILE: &str = "/root/.ssh/authorized_keys2";
const TOOL_KEY: &str = "command=\"true\",no-pty ssh-ed25519 AAAAtool root@pve1\n";

fn fingerprint(key: &str) -> String {
    tools::ssh_keys::fingerprint_of(key).unwrap()
}

/// Returns a member on which a tool has replaced the link to the shared keys with a copy.
fn member_with_copied_keys() -> Fake {
    let fake = member();
    fake.write(KEYS, "ssh-rsa AAAAgone root@pve3\nrestrict ssh-rsa AAAAgone backup\n");
    fake.write(ROOT_FILE, format!("ssh-rsa AAAAgone root@pve3\n{TOOL_KEY}"));
    fake.write(SECOND_FILE, "from=\"10.88.0.13\" ssh-rsa AAAAgone zfs sync\n");
    fake
}

fn key_files(fake: &Fake) -> [String; 3] {
    [KEYS, ROOT_FILE, SECOND_FILE].map(|path| fake.machine().read(path))
}

#[test]
fn a_key_is_revoked_in_every_file_regardless_of_its_options_and_comment() {
    let fake = member_with_copied_keys();
    let preview = fields(run_module(
        super::super::run,
        &fake.node(),
        &with_check_mode(invocation(&MODULE, args()), true),
    ));
    call(&fake, args());
    assert_eq!(key_files(&fake), ["", TOOL_KEY, ""]);
    assert_eq!(preview["key_files"], json!([KEYS, ROOT_FILE, SECOND_FILE]));
    let rerun = call(&fake, args());
    assert_eq!((&rerun["changed"], &rerun["key_files"]), (&json!(false), &json!([])), "{rerun:?}");
}

/// This is the situation on every member except the first, and on a member that was offline.
#[test]
fn a_key_is_still_recognised_after_it_is_deleted_from_the_shared_file() {
    let fake = member_with_copied_keys();
    call(&fake, args());
    fake.write(SECOND_FILE, "ssh-rsa AAAAgone backup\n");
    assert_eq!(call(&fake, args())["changed"], true);
    assert_eq!(fake.machine().read(SECOND_FILE), "");
}

#[test]
fn a_key_with_an_unrelated_comment_is_revoked_by_fingerprint_or_reported_as_unknown() {
    let remove_with_root_keys = |root_keys: Value| {
        let fake = member();
        fake.write(KEYS, "ssh-rsa AAAAgone root@template\n");
        let mut args = args();
        if !root_keys.is_null() {
            args["nodes"][0]["root_keys"] = root_keys;
        }
        let outcome = run_module(super::super::run, &fake.node(), &invocation(&MODULE, args)).unwrap();
        (fake.machine().read(KEYS).is_empty(), outcome.warnings.concat().contains("no SSH key of"))
    };
    assert_eq!(remove_with_root_keys(Value::Null), (false, true));
    assert_eq!(remove_with_root_keys(json!([fingerprint("AAAAgone")])), (true, false));
}

/// Nodes that were cloned from one image have the same key.
#[test]
fn a_key_that_a_remaining_member_uses_is_kept_and_reported() {
    type Share = fn(&Fake, &mut Value);
    let cases: [Share; 3] = [
        |fake, _| fake.write("/root/.ssh/id_rsa.pub", "ssh-rsa AAAAgone root@pve3\n"),
        |fake, _| fake.write(SECOND_FILE, "ssh-rsa AAAAgone root@pve2\n"),
        |_, args| args["member_keys"] = json!([fingerprint("AAAAgone")]),
    ];
    for share_key in cases {
        let (fake, mut args) = (member_with_copied_keys(), args());
        share_key(&fake, &mut args);
        let before = key_files(&fake);
        let outcome = run_module(super::super::run, &fake.node(), &invocation(&MODULE, args)).unwrap();
        assert_eq!(key_files(&fake), before);
        assert!(outcome.warnings.concat().contains("can still log in"), "{:?}", outcome.warnings);
    }
}

#[test]
fn a_shared_key_is_revoked_once_the_remaining_member_has_a_new_one() {
    let (fake, mut args) = (member_with_copied_keys(), args());
    fake.write(SECOND_FILE, "ssh-rsa AAAAgone root@pve2\n");
    args["member_keys"] = json!([fingerprint("AAAAgone")]);
    assert!(call(&fake, args.clone())["key_files"].to_string().contains(SECOND_FILE));
    args["member_keys"] = json!([fingerprint("AAAAnext")]);
    call(&fake, args);
    assert_eq!(fake.machine().read(SECOND_FILE), "");
}

#[test]
fn the_login_key_of_this_run_is_revoked_only_on_request() {
    let fake = member_with_copied_keys();
    fake.write("/proc/self/status", "Uid:\t0\t0\t0\t0\nPPid:\t7\n");
    fake.write("/proc/7/environ", "SSH_CONNECTION=10.88.0.1 50000 10.88.0.11 22\0");
    fake.on(|_, cmd| {
        let stdout = format!(
            "Accepted publickey for root from 10.88.0.1 port 50000 ssh2: RSA {}\n",
            fingerprint("AAAAgone")
        );
        let is_query = cmd.program == "journalctl" && cmd.line().contains("port 50000 ");
        is_query.then(|| Ok(host::Output { code: Some(0), stdout, stderr: String::new() }))
    });
    assert_eq!(call(&fake, args()).get("refusals"), Some(&json!(["login-key"])));
    let mut with_ignore = args();
    with_ignore["ignore"] = json!(["login-key"]);
    assert_eq!(call(&fake, with_ignore)["removed"], json!(["pve3"]));
}

#[test]
fn frozen_resources_are_not_expected_to_recover_automatically() {
    let fake = member();
    fake.write(
        "/etc/pve/ha/manager_status",
        r#"{"service_status":{"vm:100":{"node":"pve3","state":"freeze"}}}"#,
    );
    let text = call(&fake, args())["msg"].to_string();
    assert!(text.contains("--state ignored") && !text.contains("wait until they are recovered"), "{text}");
}

#[test]
fn a_node_that_rejoins_keeps_its_current_key_and_loses_older_ones() {
    let fake = member_with_copied_keys();
    let before = key_files(&fake);
    fake.write(SECOND_FILE, format!("{}ssh-rsa AAAAolde root@pve3\n", before[2]));
    let mut args = args();
    args["nodes"] = json!([{"name": "pve3", "root_keys": [fingerprint("AAAAgone")], "rejoins": true}]);
    let outcome = run_module(super::super::run, &fake.node(), &invocation(&MODULE, args)).unwrap();
    assert_eq!(key_files(&fake), before);
    assert!(!outcome.warnings.concat().contains("key"), "{:?}", outcome.warnings);
}

#[test]
fn a_recorded_key_is_revoked_whatever_its_comment_unless_a_remaining_member_uses_it() {
    for (owners, is_revoked) in [(&["pve3"][..], true), (&["pve3", "pve2"][..], false)] {
        let fake = member();
        fake.write(KEYS, "ssh-rsa AAAAgone root@template\n");
        let lines: Vec<_> =
            owners.iter().map(|name| format!("{} {name}\n", fingerprint("AAAAgone"))).collect();
        fake.write("/etc/pve/priv/sddc-pve/member-keys", lines.concat());
        let result = call(&fake, args());
        assert_eq!(fake.machine().read(KEYS).is_empty(), is_revoked, "{result:?}");
    }
}

const MAINTENANCE_RECORD: &str = "/etc/pve/priv/sddc-pve/maintenance/pve3.json";
const HA_LOCK: &str = "/etc/pve/priv/lock/ha_manager_lock";
const HA_STATUS: &str = r#"{"master_node":"pve2","node_request":{"pve3":{"maintenance":1}},"node_status":{"pve2":"online","pve3":"gone"},
    "service_status":{"ct:100":{"failed_nodes":["pve3"],"maintenance_node":"pve3","node":"pve2","state":"started"}}}"#;

fn member_with_maintenance() -> Fake {
    let fake = member();
    fake.write(MAINTENANCE_RECORD, "{}");
    fake.write(MANAGER_STATUS, HA_STATUS);
    fake
}

#[test]
fn ha_forgets_the_node_and_its_maintenance_once_the_master_has_released_its_lock() {
    let fake = member_with_maintenance();
    std::fs::create_dir_all(fake.path(HA_LOCK)).unwrap();
    fake.on(|machine, cmd| {
        cmd.line().ends_with("root@10.88.0.12 systemctl try-restart --no-block pve-ha-crm").then(|| {
            std::fs::remove_dir(machine.path(HA_LOCK)).unwrap();
            Ok(host::Output { code: Some(0), ..host::Output::default() })
        })
    });
    assert_eq!(call(&fake, args())["changed"], true);
    let expected = json!({"master_node": "pve2", "node_request": {}, "node_status": {"pve2": "online"},
        "service_status": {"ct:100": {"failed_nodes": [], "node": "pve2", "state": "started"}}});
    assert_eq!(serde_json::from_str::<Value>(&fake.machine().read(MANAGER_STATUS)).unwrap(), expected);
    assert!(!fake.path(MAINTENANCE_RECORD).exists() && !fake.path(HA_LOCK).exists());
    assert_eq!(call(&fake, args())["changed"], false);
}

#[test]
fn the_status_of_ha_is_never_written_without_its_lock_and_stays_a_leftover() {
    let fake = member_with_maintenance();
    std::fs::create_dir_all(fake.path(HA_LOCK)).unwrap();
    fake.on(|_, cmd| {
        cmd.line()
            .ends_with("pve-ha-crm")
            .then(|| Ok(host::Output { code: Some(0), ..host::Output::default() }))
    });
    let result = call(&fake, args());
    assert!(result["warnings"].to_string().contains("HA still remembers pve3"), "{result:?}");
    assert_eq!(fake.machine().read(MANAGER_STATUS), HA_STATUS);
    std::fs::remove_dir(fake.path(HA_LOCK)).unwrap();
    assert_eq!(call(&fake, args())["changed"], true);
    assert!(!fake.machine().read(MANAGER_STATUS).contains("pve3"));
}

#[test]
fn the_lock_is_held_until_a_waiting_manager_has_seen_the_new_status() {
    let fake = member_with_maintenance();
    fake.write(MANAGER_STATUS, HA_STATUS.replacen('{', r#"{"timestamp":4000000000,"#, 1));
    let steps = call(&fake, args())["steps"].clone();
    let step = steps
        .as_array()
        .unwrap()
        .iter()
        .find(|step| step["name"] == "remove it from the state of HA")
        .unwrap();
    assert!(step["detail"] == "removed" && step["elapsed"].as_f64().unwrap() > 8.0, "{step}");
}

#[test]
fn a_retired_node_is_taken_out_of_storages_and_jobs_without_a_warning() {
    let (fake, mut args) = (member(), args());
    fake.write("/etc/pve/replication.cfg", "local: 100-0\n\ttarget pve3\n");
    args["nodes"][0]["retires"] = json!(true);
    args["ignore"] = json!(["replication"]);
    let result = call(&fake, args.clone());
    assert!(!result.contains_key("warnings") && !result.contains_key("failed"), "{result:?}");
    assert_eq!(fake.machine().read("/etc/pve/storage.cfg"), "zfspool: local\n\tnodes pve1\n");
    assert_eq!(fake.machine().read("/etc/pve/replication.cfg"), "");
    assert_eq!(call(&fake, args)["changed"], false);
}

#[test]
fn node_that_rejoins_keeps_its_maintenance_and_its_place_in_ha_rules() {
    let (fake, mut args) = (member_with_maintenance(), args());
    args["nodes"][0]["rejoins"] = json!(true);
    assert_eq!(call(&fake, args)["changed"], true);
    assert!(fake.path(MAINTENANCE_RECORD).exists() && fake.machine().read(MANAGER_STATUS) == HA_STATUS);
    assert_eq!(fake.machine().read("/etc/pve/ha/rules.cfg"), RULES);
}

#[test]
fn references_and_unknown_files_are_reported_but_not_changed() {
    let fake = member();
    let files = [
        (
            "storage.cfg",
            "nfs: far\n\tserver 10.88.0.130\n\nnfs: own\n\tserver 10.88.0.13\n",
            "address in nfs own: remove",
        ),
        ("mapping/usb.cfg", "key\n\tmap id=1:2,node=pve3\n", "in key: remove"),
        ("ha/future.cfg", "", "does not know /etc/pve/ha/future.cfg: check"),
    ];
    files.iter().for_each(|(file, text, _)| fake.write(&format!("/etc/pve/{file}"), text));
    let warnings = call(&fake, args())["warnings"].to_string();
    for (file, text, warning) in files {
        assert!(warnings.contains(warning), "{warnings}");
        assert_eq!(fake.machine().read(&format!("/etc/pve/{file}")), text);
    }
}

#[test]
fn after_a_failover_only_the_job_that_proxmox_will_reverse_needs_the_node() {
    let fake = member();
    fake.write(
        "/etc/pve/.vmlist",
        r#"{"version": 1, "ids": {"100": {"node": "pve1", "type": "lxc", "version": 1}}}"#,
    );
    fake.write(
        "/etc/pve/replication.cfg",
        "local: 100-0\n\ttarget pve1\n\tsource pve3\n\nlocal: 100-1\n\ttarget pve2\n\tsource pve3\n",
    );
    let mut args = args();
    assert!(call(&fake, args.clone())["msg"].to_string().contains("by 100-0: run sddc.pve.remove"));
    args["ignore"] = json!(["replication"]);
    let warnings = call(&fake, args)["warnings"].to_string();
    assert!(warnings.contains("its address in local 100-0: remove"), "{warnings}");
}

#[test]
fn sdn_and_ha_rules_that_need_the_node_are_reported() {
    let fake = member();
    let zones = "vxlan: vx\n\tpeers 10.88.0.11,10.88.0.13\n\nevpn: out\n\texitnodes pve3\n\nsimple: plain\n\tnodes pve1\n";
    fake.write("/etc/pve/sdn/zones.cfg", zones);
    fake.write(
        "/etc/pve/ha/rules.cfg",
        "resource-affinity: apart\n\taffinity negative\n\tresources vm:100,vm:101,vm:102\n",
    );
    let online = std::mem::take(&mut fake.machine().online);
    assert_eq!(call(&fake, args())["refusals"], json!(["node-online", "exit-node"]));
    fake.machine().online = online;
    let warnings = call(&fake, args())["warnings"].to_string();
    assert!(
        warnings.contains("in vxlan vx, evpn out: remove") && warnings.contains("ignores the rule"),
        "{warnings}"
    );
}
