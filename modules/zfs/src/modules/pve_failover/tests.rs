//! Tests of `pve_failover` on pve1, after the loss of pve3, with listings of real ZFS.

use fake::fixtures::{assert_unchanged, state, with_check_mode};
use fake::harness::{fields, invocation, run_module};
use fake::{Fake, Port, golden};
use formats::replication::JOBS;
use host::Output;
use serde_json::{Map, Value, json};

use super::*;

mod choices;

const CONFIG: &str = "scsi0: tank:vm-100-disk-0\n";
const LOST_CONFIG: &str = "/etc/pve/nodes/pve3/qemu-server/100.conf";

/// Returns a cluster in which VM 100 of pve3 has replicas in these recorded states on pve1 and pve2.
fn cluster(on_pve1: &str, on_pve2: &str) -> Fake {
    let fake =
        Fake::member("pve1", "10.88.0.11", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.machine().online = Some(["pve2".to_owned()].into());
    for address in ["10.88.0.13", "10.89.0.13"] {
        fake.machine()
            .ports
            .extend([22, 8006].map(|port| (format!("{address}:{port}").parse().unwrap(), Port::Silent)));
    }
    fake.machine().put_guest(100, "qemu", "pve3", CONFIG);
    ["pve1", "pve2"]
        .iter()
        .for_each(|name| fake.write(&format!("/etc/pve/nodes/{name}/qemu-server/.keep"), ""));
    fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n");
    fake.write(
        JOBS,
        "local: 100-0\n\ttarget pve1\n\tsource pve3\n\nlocal: 100-1\n\ttarget pve2\n\tsource pve3\n",
    );
    set_changed_at(&fake, JOBS, 1_600_000_000);
    fake::zfs::replay_datasets(&fake, &[("pve1", on_pve1), ("pve2", on_pve2), ("pve3", "healthy")]);
    let mut is_running = false;
    fake.on(move |machine, cmd| {
        let line = cmd.line();
        is_running |= line.ends_with("qm start 100");
        if line.ends_with("delete /cluster/replication/100-1 --force 1") {
            machine.write(JOBS, "local: 100-0\n\ttarget pve1\n\tsource pve3\n");
        }
        let stdout = format!("status: {}\n", if is_running { "running" } else { "stopped" });
        (line.contains("qm st") || line.contains("pvesh delete"))
            .then(|| Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    observe::gather::gather(&fake.node(), Duration::from_secs(1));
    fake
}

fn set_changed_at(fake: &Fake, path: &str, time: u64) {
    fake.node().files().set_modified(path, std::time::UNIX_EPOCH + Duration::from_secs(time)).unwrap();
}

fn call(fake: &Fake, mut args: Value, check_mode: bool) -> Map<String, Value> {
    args["nodes"] = json!(["pve3"]);
    fields(run_module(run, &fake.node(), &with_check_mode(invocation(&MODULE, args), check_mode)))
}

#[test]
fn a_guest_starts_on_the_node_with_the_newest_replica_only_on_request() {
    let fake = cluster("replica", "replica-written");
    let (before, request) = (state(&fake), json!({"guests": "100", "during": "remove"}));
    let report = call(&fake, json!({}), false);
    assert!(
        report["msg"]
            .as_str()
            .unwrap()
            .starts_with("VM 100 has its newest replica on pve2 from 2023-11-14T22:13:20Z (")
    );
    let preview = call(&fake, request.clone(), true);
    assert_unchanged(&fake, &before);
    assert_eq!(preview["targets"], json!({"100": "pve2"}));
    assert_eq!(call(&fake, request.clone(), false)["did"], preview["did"]);
    assert_eq!(fake.machine().read("/etc/pve/nodes/pve2/qemu-server/100.conf"), CONFIG);
    assert!(
        !fake.path(LOST_CONFIG).exists()
            && fake.calls().iter().any(|line| line.ends_with("10.88.0.12 qm start 100"))
    );
    fake.machine().put_guest(100, "qemu", "pve2", CONFIG);
    assert_eq!(call(&fake, request, false)["changed"], false);
}

#[test]
fn every_refused_guest_is_named_in_one_run() {
    let fake = cluster("replica", "replica");
    let before = state(&fake);
    let message = call(&fake, json!({"guests": [777, 100, 888]}), false)["msg"].to_string();
    assert!(message.contains("777") && message.contains("888"), "{message}");
    assert_unchanged(&fake, &before);
}

#[test]
fn a_guest_that_has_moved_but_not_started_is_started_by_the_next_run() {
    let fake = cluster("replica", "replica");
    fake.machine().put_guest(100, "qemu", "pve2", CONFIG);
    assert_eq!(call(&fake, json!({"guests": [100]}), false)["did"], json!(["start VM 100 on pve2"]));
}

#[test]
fn a_transfer_that_would_roll_back_a_recovered_guest_is_reported() {
    let fake = cluster("replica", "replica");
    fake.machine().put_guest(100, "qemu", "pve2", CONFIG);
    fake.on(|_, cmd| {
        let stdout = "61 1 perl /usr/sbin/pvesm import tank:vm-101-disk-0 zfs - -snapshot __replicate_101-0_17__\n\
                      70 1 sshd-session: root@notty\n\
                      71 70 perl /usr/sbin/pvesm import tank:vm-100-disk-0 zfs - -snapshot __replicate_100-1_17__\n\
                      72 71 zfs recv -F -x encryption -- tank/vm-100-disk-0\n";
        let output = Output { code: Some(0), stdout: stdout.to_owned(), stderr: String::new() };
        cmd.line().contains("ps -eww").then_some(Ok(output))
    });
    let warnings = call(&fake, json!({}), true)["warnings"].clone();
    assert_eq!(warnings.as_array().unwrap().len(), 1, "{warnings}");
    assert!(warnings[0].as_str().unwrap().ends_with("run \"kill -9 71 70 72\" on pve2 now"), "{warnings}");
}

#[test]
fn a_reinstalled_node_without_the_disks_gives_its_guest_away() {
    let fake = cluster("replica-written", "replica");
    fake.machine().online = None;
    assert!(
        call(&fake, json!({"guests": [100]}), false)["did"][0]
            .as_str()
            .unwrap()
            .starts_with("start VM 100 on pve1 from")
    );
}

#[test]
fn a_guest_whose_own_disks_have_survived_stays_on_its_node() {
    let fake = cluster("replica", "replica");
    fake.machine().online = None;
    fake::zfs::replay_datasets(&fake, &[("pve1", "replica"), ("pve2", "replica"), ("pve3", "written")]);
    let result = call(&fake, json!({"guests": [100]}), false);
    assert!(
        result["changed"] == false && result["warnings"].to_string().contains("stays on pve3"),
        "{result:?}"
    );
}

#[test]
fn a_failover_that_could_lose_data_or_run_a_guest_twice_is_refused() {
    type Change = fn(&Fake);
    let cases: [(Change, &str); 7] = [
        (
            |fake| _ = fake.machine().ports.insert("10.88.0.13:22".parse().unwrap(), Port::Open),
            "may still be running its guests",
        ),
        (|fake| fake.machine().online = Some(Default::default()), "no majority"),
        (|fake| fake.write(ha::RESOURCES_FILE, "vm: 100\n"), "is managed by HA"),
        (
            |fake| fake.write(LOST_CONFIG, format!("{CONFIG}scsi1: tank:vm-100-disk-1\n")),
            "lacks tank/vm-100-disk-1",
        ),
        (
            |fake| fake.write(LOST_CONFIG, format!("{CONFIG}scsi1: tank:vm-100-disk-1,replicate=0\n")),
            "pve2 lacks scsi1 on tank",
        ),
        (
            |fake| fake::zfs::replay_datasets(fake, &[("pve1", "written")]),
            "pve1 has a state of tank/vm-100-disk-0 that this replica lacks",
        ),
        (
            |fake| fake::zfs::replay_datasets(fake, &[("pve1", "healthy"), ("pve2", "healthy")]),
            "no node has a replica",
        ),
    ];
    for (change, expected) in cases {
        let fake = cluster("replica", "replica-written");
        change(&fake);
        let result = call(&fake, json!({"guests": [100]}), false);
        assert!(
            result.contains_key("failed") && result["msg"].as_str().unwrap().contains(expected),
            "{expected}: {result:?}"
        );
        assert!(fake.path(LOST_CONFIG).exists());
    }
}
