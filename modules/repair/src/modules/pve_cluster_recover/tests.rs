//! Tests diagnosis and repair on a fake node whose corosync.conf is older than the cluster's.

use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, golden};
use formats::corosync_conf::CorosyncConf;
use observe::gather::gather;
use serde_json::{Map, Value, json};
use tools::services;

use super::*;

const THREE_NODE_CONF: &str = "12-three-nodes/pve1-files/corosync-conf-pve";
const LOCAL_CONF_PATH: &str = "/etc/corosync/corosync.conf";

/// Returns an isolated pve3, and the newer corosync.conf that pve1 and pve2 have.
fn outdated_node() -> (Fake, String) {
    let mut conf = CorosyncConf::parse(&golden::file_in(THREE_NODE_CONF)).unwrap();
    let fake = Fake::member("pve3", "10.88.0.13", &conf.render());
    fake.machine().online = Some([].into());
    conf.increment_version();
    (fake, conf.render())
}

fn args(fake: &Fake, newest_conf: &str, apply: bool) -> Value {
    let member = |name: &str, address: &str| {
        let other = Fake::member(name, address, newest_conf);
        other.machine().online = Some(["pve1".to_owned(), "pve2".to_owned()].into());
        json!({"name": name, "address": address, "info": gather(&other.node(), Duration::from_secs(1))})
    };
    let own_entry = json!({"name": "pve3", "address": "10.88.0.13", "info": gather(&fake.node(), Duration::from_secs(1))});
    let nodes = [member("pve1", "10.88.0.11"), member("pve2", "10.88.0.12"), own_entry];
    json!({"cluster_name": "oracle", "nodes": nodes, "apply": apply})
}

fn call(fake: &Fake, newest_conf: &str, apply: bool) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args(fake, newest_conf, apply))))
}

/// Makes corosync connect to the other members once it starts with the cluster's configuration.
fn reconnect_on_start(fake: &Fake) {
    fake.on(|machine, cmd| {
        let conf = machine.read(LOCAL_CONF_PATH);
        if cmd.line().starts_with("systemctl start corosync") && conf.contains("config_version: 4") {
            machine.write("/etc/pve/corosync.conf", &conf);
            machine.online = None;
        }
        None
    });
}

#[test]
fn nothing_is_changed_without_apply_or_in_check_mode() {
    let (fake, newest_conf) = outdated_node();
    let apply_args = args(&fake, &newest_conf, true);
    let before = state(&fake);
    let result = call(&fake, &newest_conf, false);
    assert_eq!((&result["changed"], &result["applied"]), (&json!(false), &json!([])), "{result:?}");
    assert_eq!(result["diagnoses"][0]["id"], "older-configuration");
    assert_eq!(result["apply_on"], json!(["pve3"]));
    let report: Vec<&str> = result["report"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
    assert_eq!(report[1], "pve1             member       4       2/3       pve1 pve2");
    assert!(
        report[4].starts_with(
            "pve3 [older-configuration] the node's corosync.conf is outdated (version 3, but the cluster has 4)"
        ),
        "{report:?}"
    );
    let outcome =
        run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, apply_args), true)).unwrap();
    assert!(outcome.changed);
    assert_unchanged(&fake, &before);
}

#[test]
fn outdated_configuration_is_replaced_and_a_second_run_finds_no_problems() {
    let (fake, newest_conf) = outdated_node();
    reconnect_on_start(&fake);
    let first = call(&fake, &newest_conf, true);
    assert_eq!(first["changed"], true, "{first:?}");
    assert_eq!(
        first["applied"][0],
        "pve3 [older-configuration]: corosync is running with config version 4, quorate"
    );
    assert_eq!(fake.machine().read(LOCAL_CONF_PATH), newest_conf);
    let second = call(&fake, &newest_conf, true);
    assert_eq!((&second["changed"], &second["diagnoses"]), (&json!(false), &json!([])), "{second:?}");
}

#[test]
fn remedy_that_cannot_be_audited_is_applied_with_a_warning() {
    let (fake, newest_conf) = outdated_node();
    reconnect_on_start(&fake);
    // The audit log is writable when the remedy starts, but not when it finishes.
    fake.on(|machine, cmd| {
        let log = machine.path(operation::audit::LOG);
        let should_break_log = cmd.line().starts_with("systemctl start corosync") && log.is_file();
        should_break_log
            .then(|| std::fs::remove_file(&log).and_then(|()| std::fs::create_dir(&log)).unwrap());
        None
    });
    let result = call(&fake, &newest_conf, true);
    assert_eq!(result["changed"], true, "{result:?}");
    assert!(result["warnings"][0].as_str().unwrap().starts_with("not audited"), "{result:?}");
}

#[test]
fn rerun_repairs_the_node_after_a_kill_at_any_command() {
    for number in 1.. {
        let (fake, newest_conf) = outdated_node();
        reconnect_on_start(&fake);
        let module =
            |node: &Node| run_module(run, node, &invocation(&MODULE, args(&fake, &newest_conf, true)));
        let has_completed = killed_at(&fake, number, module).is_some();
        call(&fake, &newest_conf, true);
        assert!(fake.machine().is_active("corosync.service"), "killed at command {number}");
        assert_eq!(fake.machine().read(LOCAL_CONF_PATH), newest_conf, "killed at command {number}");
        if has_completed {
            assert!(number > 2, "only {number} kill points were tested");
            break;
        }
    }
}

#[test]
fn newer_or_foreign_configuration_is_never_overwritten() {
    let (fake, newest_conf) = outdated_node();
    let apply_args = args(&fake, &newest_conf, true);
    let newer = newest_conf.replace("config_version: 4", "config_version: 9");
    fake.write(LOCAL_CONF_PATH, &newer);
    fake.write("/etc/pve/corosync.conf", &newer);
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, apply_args)));
    assert!(result["msg"].as_str().unwrap().contains("belongs to another cluster or is newer"), "{result:?}");
    assert_eq!(fake.machine().read(LOCAL_CONF_PATH), newer);
}

#[test]
fn corosync_that_missed_a_reload_is_reloaded() {
    let text = golden::file_in(THREE_NODE_CONF);
    let fake = Fake::member("pve2", "10.88.0.12", &text);
    fake.machine().stale_config_versions.insert(2, 2);
    let own_entry = json!({"name": "pve2", "address": "10.88.0.12", "info": gather(&fake.node(), Duration::from_secs(1))});
    let apply_args = json!({"cluster_name": "oracle", "nodes": [own_entry], "apply": true});
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, apply_args)));
    let message = "pve2 [not-reloaded]: corosync is running with config version 3 on every member";
    assert_eq!((&result["changed"], &result["applied"]), (&json!(true), &json!([message])), "{result:?}");
    assert!(fake.machine().stale_config_versions.is_empty());
}

/// Before pveproxy starts, it runs `pvecm updatecerts`, which waits for quorum.
#[test]
fn services_that_are_still_starting_are_waited_for() {
    let (fake, newest_conf) = outdated_node();
    reconnect_on_start(&fake);
    let mut polls = 0;
    fake.on(move |machine, cmd| {
        if cmd.line().starts_with("systemctl start corosync") {
            machine.units.get_mut("pveproxy.service").unwrap().active = "activating".to_owned();
        } else if cmd.line().starts_with("systemctl show") && !machine.is_active("pveproxy.service") {
            polls += 1;
            if polls == 4 {
                machine.start("pveproxy.service");
            }
        }
        None
    });
    let first = call(&fake, &newest_conf, true);
    assert_eq!(
        first["applied"][0],
        "pve3 [older-configuration]: corosync is running with config version 4, quorate"
    );
    assert!(fake.machine().is_active("pveproxy.service"), "the module did not wait for pveproxy");
}

/// The diagnosis that follows would otherwise find a node that is cut off, or whose pmxcfs is not connected.
#[test]
fn started_corosync_is_given_time_to_connect() {
    let fake = Fake::member("pve2", "10.88.0.12", &golden::file_in(THREE_NODE_CONF));
    services::systemctl(&fake.node(), &["stop", "corosync"], Duration::from_secs(1)).unwrap();
    fake.machine().online = Some([].into());
    let own_entry = json!({"name": "pve2", "address": "10.88.0.12", "info": gather(&fake.node(), Duration::from_secs(1))});
    let mut polls = 0;
    fake.on(move |machine, cmd| {
        polls += u32::from(cmd.program == "corosync-quorumtool");
        machine.online.take_if(|_| polls == 4);
        None
    });
    let args = json!({"cluster_name": "oracle", "nodes": [own_entry], "apply": true});
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, args)));
    assert_eq!(
        result["applied"],
        json!(["pve2 [service-down]: started corosync; the node is quorate"]),
        "{result:?}"
    );
    assert!(observe::is_pmxcfs_quorate(&fake.node()).unwrap());
}

#[test]
fn failed_join_with_a_duplicate_node_id_is_removed_from_both_files() {
    let broken = golden::file_in(THREE_NODE_CONF).replace("nodeid: 3", "nodeid: 1");
    let fakes =
        [1, 2, 3].map(|number| Fake::member(&format!("pve{number}"), &format!("10.88.0.1{number}"), &broken));
    let nodes = fakes.each_ref().map(|fake| {
        fake.machine().online = Some([].into());
        let mut facts = gather(&fake.node(), Duration::from_secs(1));
        facts.quorum = None;
        facts.fingerprint.take_if(|_| facts.node == "pve3");
        json!({"name": facts.node, "address": facts.address, "info": facts})
    });
    let member = &fakes[1];
    member.on(|machine, cmd| {
        machine.online.take_if(|_| cmd.line().starts_with("systemctl start corosync"));
        None
    });
    let args = json!({"cluster_name": "oracle", "nodes": nodes, "apply": true});
    let result = fields(run_module(run, &member.node(), &invocation(&MODULE, args)));
    let applied = ["pve2 [duplicate-nodeid]: corosync is running with config version 4, quorate"];
    assert_eq!(result["applied"], json!(applied), "{result:?}");
    let local_conf = member.machine().read(LOCAL_CONF_PATH);
    assert!(local_conf.contains("pve1") && !local_conf.contains("pve3"), "{local_conf}");
    assert_eq!(member.machine().read("/etc/pve/corosync.conf"), local_conf);
}
