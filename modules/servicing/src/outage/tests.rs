//! Tests of shutdown and start on one member of a three-node cluster. The SSH responses of the other members are faked.

mod guest_shutdown;
mod guest_start;
mod release;

use std::sync::{Arc, OnceLock};

use fake::fixtures::{killed_at, with_check_mode};
use fake::harness::{fields, invocation, read_tree, run_module};
use fake::{Fake, golden};
use host::Output;
use host::paths::{HELD_HA, OUTAGE};
use operation::hold::{Hold, hold_services, is_holding};
use serde_json::{Map, Value, json};

use super::*;
use crate::modules::{pve_shutdown, pve_start};

const STATUS: &str = "/etc/pve/ha/manager_status";
const VM_100: &str = "/etc/pve/nodes/pve1/qemu-server/100.conf";
const CT_101: &str = "/etc/pve/nodes/pve1/lxc/101.conf";
const CEPH: &str = "ceph --conf /etc/pve/ceph.conf --connect-timeout 10";

fn exited(code: i32, stdout: &str) -> Option<Result<Output, host::RunError>> {
    Some(Ok(Output { code: Some(code), stdout: stdout.to_owned(), stderr: String::new() }))
}

/// Returns a member on which guests 100 and 101 are running. Guest 102 has `onboot` but is stopped.
fn member() -> Fake {
    let fake =
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    let mut machine = fake.machine();
    machine.put_guest(
        100,
        "qemu",
        "pve1",
        "startup: order=1\nscsi0: local:100/vm-100-disk-0.raw\nonboot: 1\n",
    );
    machine.put_guest(101, "lxc", "pve1", "startup: order=2\n");
    machine.put_guest(102, "qemu", "pve1", "onboot: 1\nscsi0: local:102/vm-102-disk-0.raw\n");
    machine.guests.running = vec![100, 101];
    drop(machine);
    fake.on(|machine, cmd| match (cmd.program.as_str(), cmd.args.get(1).map(String::as_str)) {
        ("ssh", _) if cmd.line().contains(" qm status ") => None,
        ("ssh" | "systemd-run", _) => exited(0, ""),
        ("ha-manager", Some("vm:100")) => {
            machine.write(ha::RESOURCES_FILE, format!("vm: 100\n\tstate {}\n", cmd.args[3]));
            match cmd.args[3].as_str() {
                "disabled" => machine.write(STATUS, "{}"),
                "started" if machine.guests.unstartable_elsewhere.is_empty() => {
                    machine.guests.running.push(100)
                }
                _ => {}
            }
            exited(0, "")
        }
        ("ha-manager", Some("disarm-ha")) => {
            machine.write(STATUS, r#"{"disarm": {"mode": "ignore", "state": "disarmed"}}"#);
            exited(0, "")
        }
        ("ha-manager", Some("arm-ha")) => {
            machine.write(STATUS, "{}");
            exited(0, "")
        }
        _ => None,
    });
    fake
}

fn with_ha(fake: &Fake) {
    fake.write(ha::RESOURCES_FILE, "vm: 103\n\tstate started\n");
    fake.machine().put_guest(103, "qemu", "pve3", "");
    let packages = fake.machine().read("/var/lib/dpkg/status");
    fake.write(
        "/var/lib/dpkg/status",
        packages + "Package: pve-ha-manager\nStatus: install ok installed\nVersion: 5.2.0\n\n",
    );
}

/// Adds Ceph, with monitors on pve1 and pve2.
fn with_ceph(fake: &Fake, flags: &str) {
    fake.write(
        "/etc/pve/ceph.conf",
        "[global]\n\tmon_host = 10.88.0.11 10.88.0.12\n\n[mon.pve1]\n\n[mon.pve2]\n",
    );
    for (query, response) in [
        ("health --format json", r#"{"checks": {}}"#),
        ("status --format json", r#"{"osdmap": {"num_up_osds": 3}}"#),
        ("osd dump --format json", &format!(r#"{{"flags_set": [{flags}]}}"#)),
        ("pg stat --format json", &pg_stat("active+clean")),
        ("osd set noout", ""),
        ("osd unset noout", ""),
    ] {
        fake.answer(&format!("{CEPH} {query}"), 0, response);
    }
}

fn pg_stat(state: &str) -> String {
    json!({"pg_ready": true, "pg_summary": {"num_pg_by_state": [{"name": state, "num": 33}]}}).to_string()
}

fn shut_down(fake: &Fake, force: bool) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "state": "off", "force": force});
    fields(run_module(pve_shutdown::run, &fake.node(), &invocation(&pve_shutdown::MODULE, args)))
}

fn start(fake: &Fake, skip: &[&str]) -> Map<String, Value> {
    let args = json!({"cluster_name": "oracle", "skip": skip, "timeout": 9});
    fields(run_module(pve_start::run, &fake.node(), &invocation(&pve_start::MODULE, args)))
}

fn running(fake: &Fake) -> Vec<u32> {
    fake.machine().guests.running.clone()
}

/// Asserts that calls ending with these suffixes were made in this order.
fn assert_in_order(fake: &Fake, suffixes: &[&str]) {
    let calls = fake.calls();
    let mut remaining_calls = calls.iter();
    for suffix in suffixes {
        assert!(
            remaining_calls.any(|line| line.ends_with(suffix)),
            "no call ends with {suffix:?} at the expected position: {calls:#?}"
        );
    }
}

#[test]
fn cluster_shuts_down_in_order_and_exactly_the_same_guests_start_again() {
    let fake = member();
    with_ha(&fake);
    with_ceph(&fake, "");
    let result = shut_down(&fake, false);
    assert_eq!(result["members"], json!(["pve1", "pve2", "pve3"]), "{result:?}");
    assert!(
        !result.contains_key("warnings") && running(&fake).is_empty() && is_holding(&fake.node()),
        "{result:?}"
    );
    assert_in_order(
        &fake,
        &[
            "disarm-ha ignore",
            "shutdown 101 --timeout 180",
            "shutdown 100 --timeout 180",
            "set noout",
            " pve3",
        ],
    );
    assert_in_order(
        &fake,
        &["root@10.88.0.13 /usr/local/lib/sddc-pve/0.1.0/pve __shutdown off 300 -", "last 300 pve3"],
    );

    assert_eq!(start::at_boot(&fake.node()).unwrap(), "the guests have been started");
    assert_eq!(running(&fake), [100, 101]);
    assert_in_order(&fake, &["pg stat --format json", "start 100", "start 101", "unset noout", " arm-ha"]);
    let leftovers = read_tree(&fake.path("/")).into_keys().filter(|path| {
        ["held", "outage.json", "sddc-pve-start"]
            .iter()
            .any(|fragment| path.to_string_lossy().contains(fragment))
    });
    assert_eq!(leftovers.count(), 0);
    assert_eq!(start(&fake, &[])["changed"], false);
}

#[test]
fn noout_and_disarmed_ha_are_kept_if_they_predate_the_shutdown() {
    let fake = member();
    with_ha(&fake);
    with_ceph(&fake, "\"noout\"");
    fake.write(STATUS, r#"{"disarm": {"mode": "ignore", "state": "disarmed"}}"#);
    assert_eq!(
        (&shut_down(&fake, false)["changed"], &start(&fake, &[])["started"]),
        (&json!(true), &json!([100, 101]))
    );
    assert!(!fake.calls().iter().any(|line| line.ends_with("set noout") || line.contains("arm-ha")));
}

#[test]
fn shutdown_with_an_offline_member_is_refused_unless_forced() {
    let fake = member();
    fake.machine().online = Some(["pve2".to_owned()].into());
    fake.node().sleep(Duration::ZERO);
    let refused = shut_down(&fake, false);
    assert!(
        refused["msg"].to_string().contains("not online and may be running guests: pve3")
            && running(&fake) == [100, 101],
        "{refused:?}"
    );
    assert!(!fake.path(OUTAGE).exists());
    assert_eq!(shut_down(&fake, true)["members"], json!(["pve1", "pve2"]));
}

#[test]
fn member_without_the_binary_aborts_a_shutdown_unless_on_battery() {
    let fake = member();
    fake.on(|_, cmd| exited(127, "not found").filter(|_| cmd.line().contains("root@10.88.0.13 /usr/local")));
    let failed = shut_down(&fake, false);
    assert!(
        failed["msg"].to_string().contains("no guest was shut down: pve3") && running(&fake) == [100, 101],
        "{failed:?}"
    );
    assert!(shutdown::run_on_battery(&fake.node(), Some("5"), drop).is_err());
    shutdown::run_on_battery(&fake.node(), None, drop).unwrap();
    assert!(running(&fake).is_empty());
    assert_in_order(&fake, &["root@10.88.0.13 systemctl poweroff", " -"]);
}

#[test]
fn killed_shutdown_is_finished_by_the_next_shutdown_but_never_by_a_start() {
    for is_repeated in [true, false] {
        let fake = member();
        let mut is_first = true;
        fake.on(move |_, cmd| {
            assert!(cmd.program != "systemd-run" || !std::mem::take(&mut is_first), "killed");
            None
        });
        assert!(std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| shut_down(&fake, false))).is_err());
        if is_repeated {
            assert_eq!(shut_down(&fake, false)["changed"], true);
        }
        assert_eq!(start(&fake, &[])["started"], json!([100, 101]));
        let power_offs = fake.calls().iter().filter(|line| line.starts_with("systemd-run")).count();
        assert_eq!(power_offs, 1 + usize::from(is_repeated));
    }
}

#[test]
fn ha_is_not_armed_while_data_is_unavailable_or_an_offline_member_may_run_guests() {
    let fake = member();
    with_ha(&fake);
    with_ceph(&fake, "");
    fake.on(|_, cmd| {
        exited(255, "closed").filter(|_| cmd.line().contains("10.88.0.13") && cmd.line().contains(" guests "))
    });
    assert!(shut_down(&fake, false)["warnings"].to_string().contains("pve3: closed"));
    fake.answer(&format!("{CEPH} pg stat --format json"), 0, &pg_stat("unknown"));
    assert!(start(&fake, &[])["msg"].to_string().contains("33 Ceph placement groups are not active"));
    fake.answer(&format!("{CEPH} pg stat --format json"), 0, &pg_stat("active+undersized"));
    fake.machine().online = Some(["pve2".to_owned()].into());
    assert!(start(&fake, &[])["msg"].to_string().contains("pve3 went offline without an active watchdog"));
    assert!(!fake.calls().iter().any(|line| line.ends_with(" arm-ha")) && running(&fake) == [100, 101]);
}

#[test]
fn guest_that_fails_to_start_stays_on_record_until_it_is_skipped() {
    let fake = member();
    shut_down(&fake, false);
    fake.answer("qm start 100", 255, "no storage");
    assert!(start(&fake, &[])["msg"].to_string().contains("pve_start_skip=100"));
    assert!(running(&fake) == [101] && !is_holding(&fake.node()));
    assert_eq!(start(&fake, &[])["failed"], true);
    assert_eq!(
        (&start(&fake, &["100"])["changed"], &start(&fake, &[])["changed"]),
        (&json!(true), &json!(false))
    );
}

#[test]
fn after_a_restore_guests_start_only_on_request_and_only_if_their_disks_exist() {
    let fake = member();
    fake.machine().guests.running.clear();
    Hold { awaits_user: true, ..Hold::default() }.activate(&fake.node()).unwrap();
    fake.write(&format!("{HELD_HA}/resources.cfg"), "ct: 101\n\tstate started\n");
    fake.answer("pvesm status", 0, "local dir active 9 9 9 1%\n");
    fake.answer(
        "pvesh get /nodes/pve1/storage/local/content --output-format json",
        0,
        r#"[{"volid": "local:100/vm-100-disk-0.raw"}]"#,
    );
    shut_down(&fake, false);
    start::at_boot(&fake.node()).unwrap();
    assert!(running(&fake).is_empty() && is_holding(&fake.node()) && !fake.path(ha::RESOURCES_FILE).exists());

    let result = start(&fake, &[]);
    assert_eq!(
        result["warnings"],
        json!(["VM 102 on pve1 stays stopped: vm-102-disk-0.raw is not on storage local"])
    );
    assert!(running(&fake) == [100, 101] && !is_holding(&fake.node()) && !fake.path(HELD_HA).exists());
    assert_eq!(fake.machine().read(ha::RESOURCES_FILE), "ct: 101\n\tstate started\n");
}

#[test]
fn shutdown_and_start_killed_at_any_point_end_with_the_same_guests_running() {
    for command_number in 1.. {
        let fake = member();
        with_ha(&fake);
        with_ceph(&fake, "");
        let shutdown_call =
            invocation(&pve_shutdown::MODULE, json!({"cluster_name": "oracle", "state": "off"}));
        let has_shut_down =
            killed_at(&fake, command_number, |node| run_module(pve_shutdown::run, node, &shutdown_call))
                .is_some();
        if !has_shut_down {
            let result = shut_down(&fake, false);
            assert!(result.contains_key("changed"), "killed at {command_number}: {result:?}");
        }
        assert!(running(&fake).is_empty(), "killed at {command_number}");
        let start_call = invocation(&pve_start::MODULE, json!({"cluster_name": "oracle", "timeout": 9}));
        let has_started =
            killed_at(&fake, command_number, |node| run_module(pve_start::run, node, &start_call)).is_some();
        let result = start(&fake, &[]);
        assert!(result.contains_key("changed"), "killed at {command_number}: {result:?}");
        assert_eq!(
            (running(&fake), fake.machine().read(STATUS)),
            (vec![100, 101], "{}".to_owned()),
            "killed at {command_number}"
        );
        assert!(!is_holding(&fake.node()) && !fake.path(OUTAGE).exists(), "killed at {command_number}");
        if has_shut_down && has_started {
            assert!(command_number > 10, "{command_number}");
            break;
        }
    }
}
