//! High availability is disarmed over a manager that takes up commands when somebody lets time pass.

use std::collections::BTreeSet;

use fake::harness::{run_module, fields, invocation};
use fake::fixtures::{assert_unchanged, with_check_mode, conf_with_second_node, killed_at, state};
use fake::{Fake, Machine};
use host::Output;
use host::paths::HA_DISARMED;
use serde_json::{Map, Value, json};

use super::*;
use crate::disarm::{ARM, arm_as_unit};

const MANAGER: &str = "/etc/pve/ha/manager_status";
const LRM: &str = "/etc/pve/nodes/pve1/lrm_status";

fn manage(machine: &mut Machine, words: &[&str]) {
    let (disarm, lrm) = match words {
        ["crm-command", "disarm-ha", "freeze"] => {
            (json!({"mode": "freeze", "state": "disarmed"}), "wait_for_agent_lock")
        }
        ["crm-command", "arm-ha"] => (Value::Null, "active"),
        other => panic!("{other:?}"),
    };
    let mut status: Value = serde_json::from_str(&machine.read(MANAGER)).unwrap();
    status["disarm"] = disarm;
    machine.write(MANAGER, status.to_string());
    machine.write(LRM, json!({"mode": "active", "state": lrm}).to_string());
}

/// A member that would reset itself.
fn member() -> Fake {
    let fake = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    fake.write(
        "/var/lib/dpkg/status",
        "Package: pve-ha-manager\nStatus: install ok installed\nVersion: 5.2.0\n",
    );
    fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n\n");
    fake.write(MANAGER, r#"{"master_node":"pve1","timestamp":1795359600}"#);
    fake.write(LRM, r#"{"mode":"active","state":"active"}"#);
    fake.on(|machine, cmd| {
        let words: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
        (cmd.program == "ha-manager").then(|| {
            manage(machine, &words);
            Ok(Output { code: Some(0), ..Output::default() })
        })
    });
    seen(&fake);
    fake
}

fn call(fake: &Fake, state: &str) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "state": state});
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

fn is_disarmed(fake: &Fake) -> bool {
    fake.machine().read(MANAGER).contains("disarmed")
}

fn is_clean(fake: &Fake) -> bool {
    let timer = fake.path(&ARM.path("timer"));
    !fake.path(HA_DISARMED).exists() && !fake.path(&ARM.path("service")).exists() && !timer.exists()
}

/// Has the other member go, and with it quorum, or come back.
fn quorate(fake: &Fake, is_quorate: bool) {
    fake.machine().online = if is_quorate { None } else { Some(BTreeSet::new()) };
    seen(fake);
}

/// Any program makes pmxcfs show the new state.
fn seen(fake: &Fake) {
    let _ = observe::gather::gather(&fake.node(), Duration::from_secs(1));
}

#[test]
fn it_is_disarmed_and_armed_once_and_nothing_is_left() {
    let fake = member();
    let before = state(&fake);
    let args = invocation(&MODULE, json!({"cluster_name": "oracle"}));
    assert!(run_module(run, &fake.node(), &with_check_mode(args, true)).unwrap().changed);
    assert_unchanged(&fake, &before);
    assert_eq!(call(&fake, "present")["changed"], true);
    assert!(is_disarmed(&fake) && fake.path(HA_DISARMED).exists());
    let timer = fake.machine().read(&ARM.path("timer"));
    assert!(timer.contains("OnActiveSec=900"), "{timer}");
    assert_eq!(call(&fake, "absent")["changed"], true);
    assert!(!is_disarmed(&fake) && is_clean(&fake));
    assert_eq!(call(&fake, "absent")["changed"], false);
}

#[test]
fn what_somebody_else_disarmed_stays_so() {
    let fake = member();
    manage(&mut fake.machine(), &["crm-command", "disarm-ha", "freeze"]);
    assert_eq!(call(&fake, "present")["disarmed"], true);
    assert_eq!(call(&fake, "absent")["changed"], false);
    assert!(is_disarmed(&fake) && is_clean(&fake));
}

#[test]
fn an_old_manager_is_refused_before_anything_changes_and_says_how_to_do_it_by_hand() {
    let fake = member();
    fake.write(
        "/var/lib/dpkg/status",
        "Package: pve-ha-manager\nStatus: install ok installed\nVersion: 5.1.2\n",
    );
    let before = state(&fake);
    let msg = call(&fake, "present")["msg"].as_str().unwrap().to_owned();
    assert!(msg.contains("5.1.3") && msg.contains("--state ignored"), "{msg}");
    assert_unchanged(&fake, &before);
}

#[test]
fn without_a_cluster_or_resources_nothing_is_done() {
    let alone = Fake::standalone("pve1", "10.88.0.11");
    let unused = member();
    unused.write("/etc/pve/ha/resources.cfg", "");
    unused.write(LRM, r#"{"mode":"active","state":"wait_for_agent_lock"}"#);
    for fake in [alone, unused] {
        let before = state(&fake);
        assert_eq!(call(&fake, "present")["changed"], false);
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn a_manager_that_does_not_disarm_is_named_and_the_command_is_undone() {
    let fake = member();
    fake.on(|_, cmd| {
        (cmd.program == "ha-manager").then(|| Ok(Output { code: Some(0), ..Output::default() }))
    });
    let result = call(&fake, "present");
    let msg = result["msg"].as_str().unwrap();
    assert!(msg.contains("armed as before") && msg.contains("held on pve1"), "{msg}");
    assert!(fake.calls().iter().any(|line| line == "ha-manager crm-command arm-ha"));
    assert!(is_clean(&fake));
}

#[test]
fn a_run_that_was_cut_off_is_taken_up_without_quorum_and_armed_with_it() {
    let fake = member();
    call(&fake, "present");
    quorate(&fake, false);
    let result = call(&fake, "absent");
    let msg = result["msg"].as_str().unwrap();
    assert!(msg.contains("tries again") && msg.contains("quorum"), "{msg}");
    assert!(fake.machine().is_active("sddc-pve-arm-ha.service"), "nobody tries again");
    // The next run: the unit must not arm in its midst.
    assert_eq!(call(&fake, "present")["disarmed"], true);
    assert!(!fake.machine().is_active("sddc-pve-arm-ha.service"), "it would arm meanwhile");
    quorate(&fake, true);
    arm_as_unit(&fake.node()).unwrap();
    assert!(!is_disarmed(&fake) && is_clean(&fake));
}

#[test]
fn without_quorum_a_node_that_would_reset_itself_is_refused() {
    let fake = member();
    quorate(&fake, false);
    let msg = call(&fake, "present")["msg"].as_str().unwrap().to_owned();
    assert!(msg.contains("no quorum") && msg.contains("sddc.pve.recover"), "{msg}");
    assert!(is_clean(&fake));
}

#[test]
fn at_boot_the_unit_waits_for_the_shared_files() {
    let fake = member();
    call(&fake, "present");
    fake.machine().stop("pve-cluster.service");
    arm_as_unit(&fake.node()).unwrap_err();
    assert!(fake.path(&ARM.path("service")).exists(), "nobody arms it any more");
    fake.machine().start("pve-cluster.service");
    arm_as_unit(&fake.node()).unwrap();
    assert!(!is_disarmed(&fake) && is_clean(&fake));
}

#[test]
fn the_unit_waits_for_the_end_of_an_operation() {
    let fake = member();
    call(&fake, "present");
    let unit = |active: &str| fake::FakeUnit { active: active.into(), enabled: String::new() };
    fake.machine().units.insert("sddc-pve-operation.service".to_owned(), unit("active"));
    let error = arm_as_unit(&fake.node()).unwrap_err().to_string();
    assert!(error.contains("in progress") && is_disarmed(&fake), "{error}");
}

#[test]
fn killed_at_any_program_it_is_armed_again() {
    for number in 1.. {
        let fake = member();
        let args = invocation(&MODULE, json!({"cluster_name": "oracle"}));
        let is_over = killed_at(&fake, number, |node| run_module(run, node, &args)).is_some();
        // What the unit runs in time, or at the next boot.
        assert!(!is_disarmed(&fake) || ARM.is_scheduled(&fake.node()), "killed at {number}, nobody arms it");
        arm_as_unit(&fake.node()).unwrap();
        assert!(!is_disarmed(&fake) && is_clean(&fake), "killed at {number}");
        if is_over {
            assert!(number > 3);
            break;
        }
    }
}

#[test]
fn it_stays_disarmed_while_a_member_that_may_run_its_guests_is_cut_off() {
    let mut conf = formats::corosync_conf::CorosyncConf::parse(&conf_with_second_node()).unwrap();
    let links = [(0, "10.88.0.13".to_owned())].into();
    conf.put_node(&formats::corosync_conf::ConfNode { name: "pve3".into(), nodeid: 3, votes: 1, links });
    for (home, is_armed) in [("pve3", false), ("pve2", true)] {
        let fake = member();
        fake.write("/etc/pve/corosync.conf", conf.render());
        fake.write("/etc/corosync/corosync.conf", conf.render());
        fake.write("/etc/pve/.vmlist", json!({"ids": {"100": {"node": home, "type": "qemu"}}}).to_string());
        seen(&fake);
        assert_eq!(call(&fake, "present")["changed"], true);
        fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
        seen(&fake);
        let result = call(&fake, "absent");
        assert_eq!(!is_disarmed(&fake), is_armed, "{result:?}");
        assert_eq!(result["msg"].to_string().contains("pve3 went offline without a watchdog"), !is_armed);
        fake.machine().online = None;
        seen(&fake);
        call(&fake, "absent");
        assert!(!is_disarmed(&fake));
    }
}

#[test]
fn resources_that_stay_frozen_after_arming_are_reported_with_what_recovers_them() {
    let mut conf = formats::corosync_conf::CorosyncConf::parse(&conf_with_second_node()).unwrap();
    let links = [(0, "10.88.0.13".to_owned())].into();
    conf.put_node(&formats::corosync_conf::ConfNode { name: "pve3".into(), nodeid: 3, votes: 1, links });
    let fake = member();
    fake.write("/etc/pve/corosync.conf", conf.render());
    fake.write("/etc/corosync/corosync.conf", conf.render());
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve3", "type": "qemu"}}}"#);
    fake.write(MANAGER, r#"{"service_status": {"vm:100": {"node": "pve3", "state": "freeze"}}}"#);
    seen(&fake);
    call(&fake, "present");
    fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
    seen(&fake);
    let refusal = call(&fake, "absent")["msg"].to_string();
    assert!(refusal.contains("arm-ha") && refusal.contains("--state ignored"), "{refusal}");

    manage(&mut fake.machine(), &["crm-command", "arm-ha"]);
    let logged = arm_as_unit(&fake.node()).unwrap();
    assert!(logged.contains("vm:100 on pve3"), "{logged}");
    let warnings = || {
        let args = invocation(&MODULE, json!({"cluster_name": "oracle", "state": "absent"}));
        run_module(run, &fake.node(), &args).unwrap().warnings.concat()
    };
    assert!(
        warnings().contains("vm:100 on pve3") && warnings().contains("--state started"),
        "{}",
        warnings()
    );
    quorate(&fake, true);
    assert_eq!(warnings(), "");
}
