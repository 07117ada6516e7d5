//! Diagnosing and applying over a fake node that was given an older corosync.conf than its cluster has.

use fake::harness::{run_module, fields, invocation};
use fake::fixtures::{assert_unchanged, with_check_mode, killed_at, state};
use fake::{Fake, golden};
use formats::corosync_conf::CorosyncConf;
use observe::gather::gather;
use serde_json::{Map, Value, json};

use super::*;

const THREE: &str = "12-three-nodes/pve1-files/corosync-conf-pve";
const LOCAL: &str = "/etc/corosync/corosync.conf";

/// pve3 sees nobody; pve1 and pve2 have the next config version.
fn stuck() -> (Fake, String) {
    let mut conf = CorosyncConf::parse(&golden::file_in(THREE)).unwrap();
    let fake = Fake::member("pve3", "10.88.0.13", &conf.render());
    fake.machine().online = Some([].into());
    conf.increase_version();
    (fake, conf.render())
}

fn args(fake: &Fake, newest: &str, apply: bool) -> Value {
    let member = |name: &str, address: &str| {
        let other = Fake::member(name, address, newest);
        other.machine().online = Some(["pve1".to_owned(), "pve2".to_owned()].into());
        json!({"name": name, "address": address, "info": gather(&other.node(), Duration::from_secs(1))})
    };
    let own = json!({"name": "pve3", "address": "10.88.0.13", "info": gather(&fake.node(), Duration::from_secs(1))});
    let nodes = [member("pve1", "10.88.0.11"), member("pve2", "10.88.0.12"), own];
    json!({"cluster_name": "oracle", "nodes": nodes, "apply": apply})
}

fn call(fake: &Fake, newest: &str, apply: bool) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args(fake, newest, apply))))
}

/// Once it starts with the cluster's configuration, corosync finds the others.
fn finds_the_others(fake: &Fake) {
    fake.on(|machine, cmd| {
        let conf = machine.read(LOCAL);
        if cmd.line().starts_with("systemctl start corosync") && conf.contains("config_version: 4") {
            machine.write("/etc/pve/corosync.conf", &conf);
            machine.online = None;
        }
        None
    });
}

#[test]
fn without_apply_it_only_reports_and_check_mode_foretells() {
    let (fake, newest) = stuck();
    let asked = args(&fake, &newest, true);
    let before = state(&fake);
    let result = call(&fake, &newest, false);
    assert_eq!((&result["changed"], &result["applied"]), (&json!(false), &json!([])), "{result:?}");
    assert_eq!(result["diagnoses"][0]["id"], "older-configuration");
    assert_eq!(result["apply_on"], json!(["pve3"]));
    let report: Vec<&str> = result["report"].as_array().unwrap().iter().filter_map(Value::as_str).collect();
    assert_eq!(report[1], "pve1             member       4       2/3       pve1 pve2");
    assert!(
        report[4].starts_with(
            "pve3 [older-configuration] its corosync.conf is out of date (version 3, the cluster has 4)"
        ),
        "{report:?}"
    );
    let outcome = run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, asked), true)).unwrap();
    assert!(outcome.changed);
    assert_unchanged(&fake, &before);
}

#[test]
fn the_clusters_configuration_is_taken_and_a_second_run_finds_nothing() {
    let (fake, newest) = stuck();
    finds_the_others(&fake);
    let first = call(&fake, &newest, true);
    assert_eq!(first["changed"], true, "{first:?}");
    assert_eq!(
        first["applied"][0],
        "pve3 [older-configuration]: corosync runs with config version 4, quorate"
    );
    assert_eq!(fake.machine().read(LOCAL), newest);
    let second = call(&fake, &newest, true);
    assert_eq!((&second["changed"], &second["diagnoses"]), (&json!(false), &json!([])), "{second:?}");
}

#[test]
fn a_remedy_that_the_audit_trail_lacks_is_applied_with_a_warning() {
    let (fake, newest) = stuck();
    finds_the_others(&fake);
    // The trail takes lines when the remedy begins, and no longer when it ends.
    fake.on(|machine, cmd| {
        let log = machine.path(operation::audit::LOG);
        let is_time = cmd.line().starts_with("systemctl start corosync") && log.is_file();
        is_time.then(|| std::fs::remove_file(&log).and_then(|()| std::fs::create_dir(&log)).unwrap());
        None
    });
    let result = call(&fake, &newest, true);
    assert_eq!(result["changed"], true, "{result:?}");
    assert!(result["warnings"][0].as_str().unwrap().starts_with("not audited"), "{result:?}");
}

#[test]
fn killed_at_any_program_the_next_run_repairs_it() {
    for number in 1.. {
        let (fake, newest) = stuck();
        finds_the_others(&fake);
        let module = |node: &Node| run_module(run, node, &invocation(&MODULE, args(&fake, &newest, true)));
        let is_over = killed_at(&fake, number, module).is_some();
        call(&fake, &newest, true);
        assert!(fake.machine().is_active("corosync.service"), "killed at program {number}");
        assert_eq!(fake.machine().read(LOCAL), newest, "killed at program {number}");
        if is_over {
            assert!(number > 2, "only {number} programs were killed");
            break;
        }
    }
}

#[test]
fn a_newer_or_foreign_configuration_is_never_overwritten() {
    let (fake, newest) = stuck();
    let asked = args(&fake, &newest, true);
    let newer = newest.replace("config_version: 4", "config_version: 9");
    fake.write(LOCAL, &newer);
    fake.write("/etc/pve/corosync.conf", &newer);
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, asked)));
    assert!(result["msg"].as_str().unwrap().contains("belongs to another cluster or is newer"), "{result:?}");
    assert_eq!(fake.machine().read(LOCAL), newer);
}

#[test]
fn a_corosync_that_did_not_read_the_file_reads_it_again() {
    let text = golden::file_in(THREE);
    let fake = Fake::member("pve2", "10.88.0.12", &text);
    fake.machine().stale_config_versions.insert(2, 2);
    let own = json!({"name": "pve2", "address": "10.88.0.12", "info": gather(&fake.node(), Duration::from_secs(1))});
    let asked = json!({"cluster_name": "oracle", "nodes": [own], "apply": true});
    let result = fields(run_module(run, &fake.node(), &invocation(&MODULE, asked)));
    let message = "pve2 [not-reloaded]: corosync of every member runs with config version 3";
    assert_eq!((&result["changed"], &result["applied"]), (&json!(true), &json!([message])), "{result:?}");
    assert!(fake.machine().stale_config_versions.is_empty());
}

/// pveproxy runs `pvecm updatecerts` before it starts, which waits for quorum.
#[test]
fn services_that_start_with_the_node_are_waited_for() {
    let (fake, newest) = stuck();
    finds_the_others(&fake);
    let mut looks = 0;
    fake.on(move |machine, cmd| {
        if cmd.line().starts_with("systemctl start corosync") {
            machine.units.get_mut("pveproxy.service").unwrap().active = "activating".to_owned();
        } else if cmd.line().starts_with("systemctl show") && !machine.is_active("pveproxy.service") {
            looks += 1;
            if looks == 4 {
                machine.start("pveproxy.service");
            }
        }
        None
    });
    let first = call(&fake, &newest, true);
    assert_eq!(
        first["applied"][0],
        "pve3 [older-configuration]: corosync runs with config version 4, quorate"
    );
    assert!(fake.machine().is_active("pveproxy.service"), "it was not waited for");
}

#[test]
fn a_failed_join_with_a_duplicate_node_id_is_taken_out_of_both_files() {
    let broken = golden::file_in(THREE).replace("nodeid: 3", "nodeid: 1");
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
    let applied = ["pve2 [duplicate-nodeid]: corosync runs with config version 4, quorate"];
    assert_eq!(result["applied"], json!(applied), "{result:?}");
    let local = member.machine().read(LOCAL);
    assert!(local.contains("pve1") && !local.contains("pve3"), "{local}");
    assert_eq!(member.machine().read("/etc/pve/corosync.conf"), local);
}
