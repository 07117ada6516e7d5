//! Tests of `pve_ha_disarm` against a fake HA manager that processes the commands to disarm and arm HA.

use std::collections::BTreeSet;

use fake::fixtures::{assert_unchanged, conf_with_second_node, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Machine};
use host::Output;
use host::paths::HA_DISARMED;
use serde_json::{Map, Value, json};

use super::*;
use crate::disarm::{REARM_UNIT, arm_as_unit};

const MANAGER_STATUS: &str = "/etc/pve/ha/manager_status";
const LRM_STATUS: &str = "/etc/pve/nodes/pve1/lrm_status";

fn emulate_ha_manager(machine: &mut Machine, args: &[&str]) {
    let (disarm, lrm) = match args {
        ["crm-command", "disarm-ha", "freeze"] => {
            (json!({"mode": "freeze", "state": "disarmed"}), "wait_for_agent_lock")
        }
        ["crm-command", "arm-ha"] => (Value::Null, "active"),
        other => panic!("{other:?}"),
    };
    let mut status: Value = serde_json::from_str(&machine.read(MANAGER_STATUS)).unwrap();
    status["disarm"] = disarm;
    machine.write(MANAGER_STATUS, status.to_string());
    machine.write(LRM_STATUS, json!({"mode": "active", "state": lrm}).to_string());
}

/// Returns a member with an active watchdog, which would fence itself without quorum.
fn member() -> Fake {
    let fake = Fake::member("pve1", "10.88.0.11", &conf_with_second_node());
    fake.write(
        "/var/lib/dpkg/status",
        "Package: pve-ha-manager\nStatus: install ok installed\nVersion: 5.2.0\n",
    );
    fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n\n");
    fake.write(MANAGER_STATUS, r#"{"master_node":"pve1","timestamp":1795359600}"#);
    fake.write(LRM_STATUS, r#"{"mode":"active","state":"active"}"#);
    fake.on(|machine, cmd| {
        let args: Vec<&str> = cmd.args.iter().map(String::as_str).collect();
        (cmd.program == "ha-manager").then(|| {
            emulate_ha_manager(machine, &args);
            Ok(Output { code: Some(0), ..Output::default() })
        })
    });
    refresh(&fake);
    fake
}

fn call(fake: &Fake, state: &str) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "state": state});
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

fn is_disarmed(fake: &Fake) -> bool {
    fake.machine().read(MANAGER_STATUS).contains("disarmed")
}

fn is_clean(fake: &Fake) -> bool {
    let timer = fake.path(&REARM_UNIT.path("timer"));
    !fake.path(HA_DISARMED).exists() && !fake.path(&REARM_UNIT.path("service")).exists() && !timer.exists()
}

/// Takes the other member offline, so that quorum is lost, or brings it back online.
fn set_quorate(fake: &Fake, is_quorate: bool) {
    fake.machine().online = if is_quorate { None } else { Some(BTreeSet::new()) };
    refresh(fake);
}

/// Runs a command so that the fake pmxcfs picks up the new state.
fn refresh(fake: &Fake) {
    let _ = observe::gather::gather(&fake.node(), Duration::from_secs(1));
}

#[test]
fn disarming_and_rearming_leaves_nothing_behind() {
    let fake = member();
    let before = state(&fake);
    let args = invocation(&MODULE, json!({"cluster_name": "oracle"}));
    assert!(run_module(run, &fake.node(), &with_check_mode(args, true)).unwrap().changed);
    assert_unchanged(&fake, &before);
    assert_eq!(call(&fake, "present")["changed"], true);
    assert!(is_disarmed(&fake) && fake.path(HA_DISARMED).exists());
    let timer = fake.machine().read(&REARM_UNIT.path("timer"));
    assert!(timer.contains("OnActiveSec=900"), "{timer}");
    assert_eq!(call(&fake, "absent")["changed"], true);
    assert!(!is_disarmed(&fake) && is_clean(&fake));
    assert_eq!(call(&fake, "absent")["changed"], false);
}

#[test]
fn externally_disarmed_ha_stays_disarmed() {
    let fake = member();
    emulate_ha_manager(&mut fake.machine(), &["crm-command", "disarm-ha", "freeze"]);
    assert_eq!(call(&fake, "present")["disarmed"], true);
    assert_eq!(call(&fake, "absent")["changed"], false);
    assert!(is_disarmed(&fake) && is_clean(&fake));
}

#[test]
fn old_manager_is_refused_without_changes_and_with_manual_instructions() {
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
fn nothing_is_done_without_a_cluster_or_resources() {
    let standalone = Fake::standalone("pve1", "10.88.0.11");
    let without_resources = member();
    without_resources.write("/etc/pve/ha/resources.cfg", "");
    without_resources.write(LRM_STATUS, r#"{"mode":"active","state":"wait_for_agent_lock"}"#);
    for fake in [standalone, without_resources] {
        let before = state(&fake);
        assert_eq!(call(&fake, "present")["changed"], false);
        assert_unchanged(&fake, &before);
    }
}

#[test]
fn failure_to_disarm_is_reported_and_rolled_back() {
    let fake = member();
    fake.on(|_, cmd| {
        (cmd.program == "ha-manager").then(|| Ok(Output { code: Some(0), ..Output::default() }))
    });
    let result = call(&fake, "present");
    let msg = result["msg"].as_str().unwrap();
    assert!(msg.contains("remains armed") && msg.contains("still active on pve1"), "{msg}");
    assert!(fake.calls().iter().any(|line| line == "ha-manager crm-command arm-ha"));
    assert!(is_clean(&fake));
}

#[test]
fn interrupted_run_is_resumed_without_quorum_and_rearmed_once_quorum_returns() {
    let fake = member();
    call(&fake, "present");
    set_quorate(&fake, false);
    let result = call(&fake, "absent");
    let msg = result["msg"].as_str().unwrap();
    assert!(msg.contains("retries every") && msg.contains("quorum"), "{msg}");
    assert!(fake.machine().is_active("sddc-pve-arm-ha.service"), "the unit that retries is not running");
    // The unit must not rearm HA during the next run.
    assert_eq!(call(&fake, "present")["disarmed"], true);
    assert!(!fake.machine().is_active("sddc-pve-arm-ha.service"), "the unit could rearm HA during the run");
    set_quorate(&fake, true);
    arm_as_unit(&fake.node()).unwrap();
    assert!(!is_disarmed(&fake) && is_clean(&fake));
}

#[test]
fn disarming_is_refused_on_an_armed_node_without_quorum() {
    let fake = member();
    set_quorate(&fake, false);
    let msg = call(&fake, "present")["msg"].as_str().unwrap().to_owned();
    assert!(msg.contains("no quorum") && msg.contains("sddc.pve.recover"), "{msg}");
    assert!(is_clean(&fake));
}

#[test]
fn unit_waits_for_pmxcfs_at_boot() {
    let fake = member();
    call(&fake, "present");
    fake.machine().stop("pve-cluster.service");
    arm_as_unit(&fake.node()).unwrap_err();
    assert!(fake.path(&REARM_UNIT.path("service")).exists(), "the unit was removed before HA was rearmed");
    fake.machine().start("pve-cluster.service");
    arm_as_unit(&fake.node()).unwrap();
    assert!(!is_disarmed(&fake) && is_clean(&fake));
}

#[test]
fn unit_waits_for_a_running_operation() {
    let fake = member();
    call(&fake, "present");
    let unit = |active: &str| fake::FakeUnit { active: active.into(), enabled: String::new() };
    fake.machine().units.insert("sddc-pve-operation.service".to_owned(), unit("active"));
    let error = arm_as_unit(&fake.node()).unwrap_err().to_string();
    assert!(error.contains("in progress") && is_disarmed(&fake), "{error}");
}

#[test]
fn ha_is_rearmed_after_a_kill_at_any_command() {
    for kill_point in 1.. {
        let fake = member();
        let args = invocation(&MODULE, json!({"cluster_name": "oracle"}));
        let is_finished = killed_at(&fake, kill_point, |node| run_module(run, node, &args)).is_some();
        // Whenever HA is disarmed, the unit that rearms it must be installed. The unit runs when the timer expires or
        // at the next boot.
        assert!(
            !is_disarmed(&fake) || REARM_UNIT.is_scheduled(&fake.node()),
            "killed at {kill_point}: rearming is not scheduled"
        );
        arm_as_unit(&fake.node()).unwrap();
        assert!(!is_disarmed(&fake) && is_clean(&fake), "killed at {kill_point}");
        if is_finished {
            assert!(kill_point > 3);
            break;
        }
    }
}

#[test]
fn ha_stays_disarmed_while_a_member_with_resources_is_offline() {
    let mut conf = formats::corosync_conf::CorosyncConf::parse(&conf_with_second_node()).unwrap();
    let links = [(0, "10.88.0.13".to_owned())].into();
    conf.upsert_node(&formats::corosync_conf::ConfNode { name: "pve3".into(), nodeid: 3, votes: 1, links });
    for (resource_node, is_armed) in [("pve3", false), ("pve2", true)] {
        let fake = member();
        fake.write("/etc/pve/corosync.conf", conf.render());
        fake.write("/etc/corosync/corosync.conf", conf.render());
        fake.write(
            "/etc/pve/.vmlist",
            json!({"ids": {"100": {"node": resource_node, "type": "qemu"}}}).to_string(),
        );
        refresh(&fake);
        assert_eq!(call(&fake, "present")["changed"], true);
        fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
        refresh(&fake);
        let result = call(&fake, "absent");
        assert_eq!(!is_disarmed(&fake), is_armed, "{result:?}");
        assert_eq!(
            result["msg"].to_string().contains("pve3 went offline without an active watchdog"),
            !is_armed
        );
        fake.machine().online = None;
        refresh(&fake);
        call(&fake, "absent");
        assert!(!is_disarmed(&fake));
    }
}

#[test]
fn resources_still_frozen_after_arming_are_reported_with_a_remedy() {
    let mut conf = formats::corosync_conf::CorosyncConf::parse(&conf_with_second_node()).unwrap();
    let links = [(0, "10.88.0.13".to_owned())].into();
    conf.upsert_node(&formats::corosync_conf::ConfNode { name: "pve3".into(), nodeid: 3, votes: 1, links });
    let fake = member();
    fake.write("/etc/pve/corosync.conf", conf.render());
    fake.write("/etc/corosync/corosync.conf", conf.render());
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve3", "type": "qemu"}}}"#);
    fake.write(MANAGER_STATUS, r#"{"service_status": {"vm:100": {"node": "pve3", "state": "freeze"}}}"#);
    refresh(&fake);
    call(&fake, "present");
    fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
    refresh(&fake);
    let refusal = call(&fake, "absent")["msg"].to_string();
    assert!(refusal.contains("arm-ha") && refusal.contains("--state ignored"), "{refusal}");

    emulate_ha_manager(&mut fake.machine(), &["crm-command", "arm-ha"]);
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
    set_quorate(&fake, true);
    assert_eq!(warnings(), "");
}

#[test]
fn node_without_the_unit_warns_about_an_offline_member_before_it_names_the_command() {
    let mut conf = formats::corosync_conf::CorosyncConf::parse(&conf_with_second_node()).unwrap();
    let links = [(0, "10.88.0.13".to_owned())].into();
    conf.upsert_node(&formats::corosync_conf::ConfNode { name: "pve3".into(), nodeid: 3, votes: 1, links });
    let fake = member();
    fake.write("/etc/pve/corosync.conf", conf.render());
    fake.write("/etc/corosync/corosync.conf", conf.render());
    fake.write("/etc/pve/.vmlist", r#"{"ids": {"100": {"node": "pve3", "type": "qemu"}}}"#);
    refresh(&fake);
    call(&fake, "present");
    REARM_UNIT.clear(&fake.node()).unwrap();
    fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
    refresh(&fake);
    let msg = call(&fake, "absent")["msg"].to_string();
    let (before_command, _) = msg.split_once("arm-ha").expect(&msg);
    assert!(before_command.contains("only if it is powered off") && msg.contains("run this again"), "{msg}");
}
