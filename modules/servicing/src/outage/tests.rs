//! A member of three goes down and comes up again. The others answer over ssh, as far as they are asked.

mod coming_up;
mod going_down;
mod releasing;

use std::sync::{Arc, OnceLock};

use fake::harness::{run_module, fields, invocation, read_tree};
use fake::fixtures::{with_check_mode, killed_at};
use fake::{Fake, golden};
use host::Output;
use host::paths::{HELD_HA, OUTAGE};
use serde_json::{Map, Value, json};

use super::*;
use crate::modules::{pve_shutdown, pve_start};

const STATUS: &str = "/etc/pve/ha/manager_status";
const VM_100: &str = "/etc/pve/nodes/pve1/qemu-server/100.conf";
const CT_101: &str = "/etc/pve/nodes/pve1/lxc/101.conf";
const CEPH: &str = "ceph --conf /etc/pve/ceph.conf --connect-timeout 10";

fn ended(code: i32, stdout: &str) -> Option<Result<Output, host::RunError>> {
    Some(Ok(Output { code: Some(code), stdout: stdout.to_owned(), stderr: String::new() }))
}

/// 100 and 101 run, and 102, which starts at a boot, is off.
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
        ("ssh" | "systemd-run", _) => ended(0, ""),
        ("ha-manager", Some("vm:100")) => {
            machine.write(ha::RESOURCES, format!("vm: 100\n\tstate {}\n", cmd.args[3]));
            match cmd.args[3].as_str() {
                "disabled" => machine.write(STATUS, "{}"),
                "started" if machine.guests.unstartable_elsewhere.is_empty() => machine.guests.running.push(100),
                _ => {}
            }
            ended(0, "")
        }
        ("ha-manager", Some("disarm-ha")) => {
            machine.write(STATUS, r#"{"disarm": {"mode": "ignore", "state": "disarmed"}}"#);
            ended(0, "")
        }
        ("ha-manager", Some("arm-ha")) => {
            machine.write(STATUS, "{}");
            ended(0, "")
        }
        _ => None,
    });
    fake
}

fn with_ha(fake: &Fake) {
    fake.write(ha::RESOURCES, "vm: 103\n\tstate started\n");
    fake.machine().put_guest(103, "qemu", "pve3", "");
    let packages = fake.machine().read("/var/lib/dpkg/status");
    fake.write(
        "/var/lib/dpkg/status",
        packages + "Package: pve-ha-manager\nStatus: install ok installed\nVersion: 5.2.0\n\n",
    );
}

/// With a monitor on pve1 and on pve2.
fn with_ceph(fake: &Fake, flags: &str) {
    fake.write(
        "/etc/pve/ceph.conf",
        "[global]\n\tmon_host = 10.88.0.11 10.88.0.12\n\n[mon.pve1]\n\n[mon.pve2]\n",
    );
    for (question, answer) in [
        ("health --format json", r#"{"checks": {}}"#),
        ("status --format json", r#"{"osdmap": {"num_up_osds": 3}}"#),
        ("osd dump --format json", &format!(r#"{{"flags_set": [{flags}]}}"#)),
        ("pg stat --format json", &groups("active+clean")),
        ("osd set noout", ""),
        ("osd unset noout", ""),
    ] {
        fake.answer(&format!("{CEPH} {question}"), 0, answer);
    }
}

fn groups(state: &str) -> String {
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

/// Each of these words stands in a call after that of the one before.
fn assert_in_order(fake: &Fake, words: &[&str]) {
    let calls = fake.calls();
    let mut rest = calls.iter();
    for word in words {
        assert!(rest.any(|line| line.ends_with(word)), "no {word:?} in its place: {calls:#?}");
    }
}

#[test]
fn the_cluster_goes_down_in_order_and_exactly_the_same_guests_come_back() {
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

    assert_eq!(start::at_boot(&fake.node()).unwrap(), "the guests are started");
    assert_eq!(running(&fake), [100, 101]);
    assert_in_order(&fake, &["pg stat --format json", "start 100", "start 101", "unset noout", " arm-ha"]);
    let left = read_tree(&fake.path("/")).into_keys().filter(|path| {
        ["held", "outage.json", "sddc-pve-start"].iter().any(|word| path.to_string_lossy().contains(word))
    });
    assert_eq!(left.count(), 0);
    assert_eq!(start(&fake, &[])["changed"], false);
}

#[test]
fn what_somebody_else_has_set_stays_set() {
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
fn a_member_that_is_offline_is_a_refusal_unless_it_is_forced() {
    let fake = member();
    fake.machine().online = Some(["pve2".to_owned()].into());
    fake.node().sleep(Duration::ZERO);
    let refused = shut_down(&fake, false);
    assert!(
        refused["msg"].to_string().contains("pve3 not online") && running(&fake) == [100, 101],
        "{refused:?}"
    );
    assert!(!fake.path(OUTAGE).exists());
    assert_eq!(shut_down(&fake, true)["members"], json!(["pve1", "pve2"]));
}

#[test]
fn a_member_without_the_program_ends_a_shutdown_but_not_one_on_battery() {
    let fake = member();
    fake.on(|_, cmd| ended(127, "not found").filter(|_| cmd.line().contains("root@10.88.0.13 /usr/local")));
    let failed = shut_down(&fake, false);
    assert!(
        failed["msg"].to_string().contains("no guest was shut down: pve3") && running(&fake) == [100, 101],
        "{failed:?}"
    );
    assert!(shutdown::on_battery(&fake.node(), Some("5"), drop).is_err());
    shutdown::on_battery(&fake.node(), None, drop).unwrap();
    assert!(running(&fake).is_empty());
    assert_in_order(&fake, &["root@10.88.0.13 systemctl poweroff", " -"]);
}

#[test]
fn a_shutdown_that_was_killed_is_finished_by_the_next_and_never_by_a_start() {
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
        let ends = fake.calls().iter().filter(|line| line.starts_with("systemd-run")).count();
        assert_eq!(ends, 1 + usize::from(is_repeated));
    }
}

#[test]
fn high_availability_is_not_armed_over_missing_data_or_beside_a_member_that_may_run_guests() {
    let fake = member();
    with_ha(&fake);
    with_ceph(&fake, "");
    fake.on(|_, cmd| {
        ended(255, "closed").filter(|_| cmd.line().contains("10.88.0.13") && cmd.line().contains(" guests "))
    });
    assert!(shut_down(&fake, false)["warnings"].to_string().contains("pve3: closed"));
    fake.answer(&format!("{CEPH} pg stat --format json"), 0, &groups("unknown"));
    assert!(start(&fake, &[])["msg"].to_string().contains("33 placement groups of Ceph are not active"));
    fake.answer(&format!("{CEPH} pg stat --format json"), 0, &groups("active+undersized"));
    fake.machine().online = Some(["pve2".to_owned()].into());
    assert!(start(&fake, &[])["msg"].to_string().contains("pve3 went offline without a watchdog"));
    assert!(!fake.calls().iter().any(|line| line.ends_with(" arm-ha")) && running(&fake) == [100, 101]);
}

#[test]
fn a_guest_that_does_not_start_stays_on_record_until_it_is_skipped() {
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
fn after_a_restore_only_the_user_starts_guests_and_not_those_without_their_disks() {
    let fake = member();
    fake.machine().guests.running.clear();
    Hold { awaits_user: true, ..Hold::default() }.place(&fake.node()).unwrap();
    fake.write(&format!("{HELD_HA}/resources.cfg"), "ct: 101\n\tstate started\n");
    fake.answer("pvesm status", 0, "local dir active 9 9 9 1%\n");
    fake.answer(
        "pvesh get /nodes/pve1/storage/local/content --output-format json",
        0,
        r#"[{"volid": "local:100/vm-100-disk-0.raw"}]"#,
    );
    shut_down(&fake, false);
    start::at_boot(&fake.node()).unwrap();
    assert!(running(&fake).is_empty() && is_holding(&fake.node()) && !fake.path(ha::RESOURCES).exists());

    let result = start(&fake, &[]);
    assert_eq!(
        result["warnings"],
        json!(["VM 102 on pve1 stays off: vm-102-disk-0.raw is not on storage local"])
    );
    assert!(running(&fake) == [100, 101] && !is_holding(&fake.node()) && !fake.path(HELD_HA).exists());
    assert_eq!(fake.machine().read(ha::RESOURCES), "ct: 101\n\tstate started\n");
}

#[test]
fn a_shutdown_and_a_start_that_are_killed_anywhere_end_with_the_same_guests() {
    for number in 1.. {
        let fake = member();
        with_ha(&fake);
        with_ceph(&fake, "");
        let off = invocation(&pve_shutdown::MODULE, json!({"cluster_name": "oracle", "state": "off"}));
        let is_off = killed_at(&fake, number, |node| run_module(pve_shutdown::run, node, &off)).is_some();
        if !is_off {
            let result = shut_down(&fake, false);
            assert!(result.contains_key("changed"), "at {number}: {result:?}");
        }
        assert!(running(&fake).is_empty(), "at {number}");
        let on = invocation(&pve_start::MODULE, json!({"cluster_name": "oracle", "timeout": 9}));
        let is_on = killed_at(&fake, number, |node| run_module(pve_start::run, node, &on)).is_some();
        let result = start(&fake, &[]);
        assert!(result.contains_key("changed"), "at {number}: {result:?}");
        assert_eq!(
            (running(&fake), fake.machine().read(STATUS)),
            (vec![100, 101], "{}".to_owned()),
            "at {number}"
        );
        assert!(!is_holding(&fake.node()) && !fake.path(OUTAGE).exists(), "at {number}");
        if is_off && is_on {
            assert!(number > 10, "{number}");
            break;
        }
    }
}
