//! Tests taking one of three nodes out of service and returning it, using a fake node.

use fake::fixtures::{assert_unchanged, killed_at, state, with_check_mode};
use fake::harness::{fields, invocation, read_tree, run_module};
use fake::{Fake, golden};
use serde_json::{Map, Value, json};

use super::*;

mod ha_return;
mod temporary;
mod vms;

const NAS: &str = "nfs: nas\n\tserver x\n\tcontent images,rootdir\n\ndir: local\n\tpath /var/lib/vz\n";

/// Returns pve3 with a VM, a container and an HA-managed VM.
fn member() -> Fake {
    let fake =
        Fake::member("pve3", "10.88.0.13", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.write("/etc/pve/storage.cfg", NAS);
    let mut machine = fake.machine();
    machine.put_guest(100, "qemu", "pve3", "memory: 512\nname: web\nscsi0: nas:100/a\n");
    machine.put_guest(101, "lxc", "pve3", "hostname: dns\nrootfs: nas:101/a\n");
    machine.put_guest(102, "qemu", "pve3", "scsi0: nas:102/a\n");
    machine.write("/etc/pve/ha/resources.cfg", "vm: 102\n\tstate started\n");
    machine.guests.managed.insert("vm:102".to_owned(), "pve3".to_owned());
    machine.guests.polls_until_evacuated = 4;
    drop(machine);
    fake
}

fn args(state: &str) -> Value {
    json!({"cluster_name": "oracle", "node": "pve3", "state": state})
}

fn call(fake: &Fake, args: Value) -> Map<String, Value> {
    fields(run_module(run, &fake.node(), &invocation(&MODULE, args)))
}

#[test]
fn all_guests_are_moved_and_a_second_run_changes_nothing() {
    let fake = member();
    let before = state(&fake);
    let predicted =
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args("present")), true)));
    assert_unchanged(&fake, &before);
    let result = call(&fake, args("present"));
    assert_eq!(result["changed"], true, "{result:?}");
    assert_eq!(result["report"], predicted["report"]);
    assert_eq!(
        result["report"],
        json!([
            "VM 100 (web) migrates to pve1",
            "container 101 (dns) migrates to pve1, where it is restarted",
            "VM 102 is moved by HA"
        ])
    );
    assert!(fake.machine().guests.running.is_empty());
    let second_run = call(&fake, args("present"));
    assert_eq!(
        (&second_run["changed"], &second_run["msg"]),
        (&json!(false), &json!("pve3 is out of service: no guests are running on it"))
    );

    let returned = call(&fake, args("absent"));
    assert_eq!(returned["moved"].as_array().map(Vec::len), Some(2), "{returned:?}");
    assert!(fake.machine().guests.maintenance.is_empty());
}

#[test]
fn former_option_bring_home_applies_unless_migrate_back_is_given() {
    for (options, moved) in [
        (vec![("migrate_back", false)], 0),
        (vec![("bring_home", false)], 0),
        (vec![("bring_home", false), ("migrate_back", true)], 2),
    ] {
        let fake = member();
        call(&fake, args("present"));
        let mut arguments = args("absent");
        for &(name, value) in &options {
            arguments[name] = json!(value);
        }
        let returned = call(&fake, arguments);
        assert_eq!(returned["moved"].as_array().map(Vec::len), Some(moved), "{options:?}: {returned:?}");
    }
}

#[test]
fn ignoring_an_unresponsive_ceph_does_not_hide_a_running_daemon_restart() {
    let lock = json!({"pve/ceph-bulk-restart/lock/cluster-osd": json!({"timestamp": u32::MAX}).to_string()});
    for (entries, is_refused) in [(String::new(), false), (lock.to_string(), true)] {
        let fake = member();
        fake.write("/etc/pve/ceph.conf", "[global]\n\tmon_host = 10.88.0.13\n");
        fake.write("/var/lib/ceph/mon/ceph-pve3/keyring", "");
        fake.on(move |_, cmd| {
            let stdout = if cmd.line().contains("config-key dump") { entries.clone() } else { String::new() };
            let output = host::Output { code: Some(stdout.is_empty().into()), stdout, stderr: String::new() };
            (cmd.program == "ceph").then_some(Ok(output))
        });
        let mut args = args("present");
        args["ignore"] = json!(["ceph-forecast"]);
        let result = call(&fake, args);
        assert_eq!(result.contains_key("failed"), is_refused, "{result:?}");
        assert_eq!(
            result["msg"].to_string().contains("[tasks-running] Proxmox VE is restarting"),
            is_refused
        );
    }
}

#[test]
fn ceph_ok_to_stop_is_only_queried_when_the_node_leaves_service() {
    for (state, is_queried) in [("present", true), ("absent", false)] {
        let fake = member();
        fake.write("/etc/pve/ceph.conf", "[global]\n");
        fake.write("/var/lib/ceph/osd/ceph-2/keyring", "");
        call(&fake, args(state));
        assert_eq!(fake.calls().iter().any(|line| line.contains("ok-to-stop")), is_queried, "{state}");
    }
}

#[test]
fn unmovable_guest_blocks_maintenance_until_it_may_be_shut_down() {
    let fake = member();
    fake.machine().put_guest(103, "qemu", "pve3", "hostpci0: 0000:01:00.0\n");
    let before = read_tree(&fake.path("/etc"));
    let refused = call(&fake, args("present"));
    assert_eq!(read_tree(&fake.path("/etc")), before);
    assert_eq!(fake.machine().guests.running.len(), 4);
    let msg = refused["msg"].as_str().unwrap();
    assert!(
        msg.starts_with(
            "nothing was changed: pve3 cannot be taken out of service: [guest-stays] VM 103 cannot be migrated: it \
             uses"
        ),
        "{msg}"
    );

    assert!(msg.ends_with("To shut it down instead, set pve_maintenance_shutdown=103"), "{msg}");
    let mut arguments = args("present");
    arguments["shutdown"] = json!([103]);
    assert_eq!(call(&fake, arguments)["stopped"], json!([{"vmid": 103, "kind": "qemu"}]));
    assert!(fake.machine().guests.running.is_empty());
    call(&fake, args("absent"));
    assert_eq!(fake.machine().guests.running, [103]);
}

#[test]
fn failed_migration_is_reported_and_the_next_run_continues() {
    let fake = member();
    fake.machine().guests.stuck = vec![101];
    let failed = call(&fake, args("present"));
    let msg = failed["msg"].as_str().unwrap();
    assert!(
        msg.contains("container 101 failed to migrate and is still running on pve3: migration aborted"),
        "{msg}"
    );
    assert_eq!(fake.machine().guests.running, [101]);
    fake.machine().guests.stuck.clear();
    assert_eq!(call(&fake, args("present"))["changed"], true);
    // The guests that were moved by either run are migrated back.
    assert_eq!(call(&fake, args("absent"))["moved"].as_array().map(Vec::len), Some(2));
}

/// Returns a member with two containers that cannot be migrated, and the arguments that allow shutting them down. HA
/// manages container 104.
fn member_with_device_containers() -> (Fake, Value) {
    let fake = member();
    for vmid in [103, 104] {
        fake.machine().put_guest(vmid, "lxc", "pve3", "dev0: /dev/ttyUSB0\n");
    }
    fake.machine().guests.managed.insert("ct:104".to_owned(), "pve3".to_owned());
    let mut arguments = args("present");
    arguments["shutdown"] = json!([103, 104]);
    (fake, arguments)
}

#[test]
fn only_ha_guests_stay_stopped_throughout_ha_maintenance_mode() {
    let (fake, arguments) = member_with_device_containers();
    call(&fake, arguments);
    call(&fake, args("absent"));
    let order = [
        "pct shutdown 104",
        "node-maintenance enable",
        "pct shutdown 103",
        "pct start 103",
        "node-maintenance disable",
        "pct start 104",
    ];
    let calls = fake.calls();
    let actual_order: Vec<&str> =
        calls.iter().filter_map(|call| order.into_iter().find(|command| call.contains(command))).collect();
    assert_eq!(actual_order, order);
}

#[test]
fn unmovable_guest_keeps_running_while_its_node_stays_on() {
    let (fake, before_reboot) = member_with_device_containers();
    let mut before_update = before_reboot.clone();
    before_update["stays_on"] = json!(true);
    assert_eq!(call(&fake, before_update.clone())["stopped"], json!([{"vmid": 104, "kind": "lxc"}]));
    assert_eq!(fake.machine().guests.running, [103]);
    assert_eq!(call(&fake, before_update)["changed"], false);
    call(&fake, before_reboot);
    assert!(fake.machine().guests.running.is_empty());
    call(&fake, args("absent"));
    assert_eq!(fake.machine().guests.running, [103, 104]);
}

#[test]
fn container_that_fails_to_start_on_the_target_is_restarted_on_its_own_node() {
    let fake = member();
    fake.machine().guests.unstartable_elsewhere = vec![101];
    let failed = call(&fake, args("present"));
    let msg = failed["msg"].as_str().unwrap();
    assert!(msg.contains("container 101 failed to start on pve1 and is running on pve3 again: "), "{msg}");
    assert_eq!(fake.machine().guests.running, [101]);
    assert!(fake.machine().guests.maintenance.is_empty());
}

#[test]
fn node_in_ha_maintenance_mode_is_not_a_migration_target() {
    let fake = member();
    fake.write("/etc/pve/ha/manager_status", r#"{"node_status": {"pve1": "maintenance", "pve2": "online"}}"#);
    let mut arguments = args("present");
    arguments["ignore"] = json!(["maintenance-forecast"]);
    let predicted =
        fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, arguments), true)));
    assert_eq!(predicted["report"][0], "VM 100 (web) migrates to pve2", "{predicted:?}");
}

#[test]
fn next_run_reaches_the_same_result_after_a_kill_at_any_command() {
    for command_number in 1.. {
        let fake = member();
        let run_module = |node: &Node| run_module(run, node, &invocation(&MODULE, args("present")));
        if killed_at(&fake, command_number, run_module).is_some() {
            break;
        }
        let result = call(&fake, args("present"));
        assert!(result.get("failed").is_none(), "killed at {command_number}: {result:?}");
        assert!(fake.machine().guests.running.is_empty(), "killed at {command_number}");
        assert_eq!(call(&fake, args("present"))["changed"], false, "killed at {command_number}");
        assert_eq!(
            call(&fake, args("absent"))["moved"].as_array().map(Vec::len),
            Some(2),
            "killed at {command_number}"
        );
    }
}

#[test]
fn new_node_that_waits_for_disks_stays_in_ha_maintenance_mode() {
    let fake = member();
    assert_eq!(call(&fake, args("present"))["changed"], true);
    fake.write(&format!("{}/pve3", host::paths::AWAITING_DISKS), "requested\n");
    fake.write("/etc/pve/ha/manager_status", r#"{"node_request": {"pve3": {"maintenance": 1}}}"#);
    let result = call(&fake, args("absent"));
    assert!(result["warnings"].to_string().contains("run sddc.pve.ha"), "{result:?}");
    assert_eq!(fake.machine().guests.maintenance, ["pve3"]);
}
