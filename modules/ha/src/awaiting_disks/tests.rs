//! Tests when a new node waits for disks, against a fake HA manager.

use std::sync::atomic::{AtomicU32, Ordering};

use fake::{Fake, golden};
use serde_json::{Value, json};

use super::*;

const STATUS: &str = "/etc/pve/ha/manager_status";
const STORAGES: &str = "zfspool: tank\n\tpool tank\n\tnodes pve1,pve2\n\nnfs: nas\n\tserver x\n\nnfs: near\n\tserver y\n\tnodes \
                        pve1,pve2\n\ndir: local\n\tpath /a\n";

/// Returns pve3 after its join to a cluster with one HA guest. The manager drops the first `dropped` commands.
fn joined(owner: &str, disk: &str, dropped: u32) -> Fake {
    let fake =
        Fake::member("pve3", "10.88.0.13", &golden::file_in("12-three-nodes/pve1-files/corosync-conf-pve"));
    fake.write("/etc/pve/storage.cfg", STORAGES);
    fake.write("/etc/pve/ha/resources.cfg", "vm: 100\n");
    fake.machine().put_guest(100, "qemu", owner, &format!("scsi0: {disk}:vm-100-disk-0\n"));
    let commands = AtomicU32::new(0);
    fake.on(move |machine, cmd| {
        let line = cmd.line();
        let (verb, name) = line.strip_prefix("ha-manager crm-command node-maintenance ")?.split_once(' ')?;
        if commands.fetch_add(1, Ordering::Relaxed) >= dropped {
            let request = if verb == "enable" { json!({"maintenance": 1}) } else { json!({}) };
            machine.write(STATUS, json!({"node_request": {name: request}}).to_string());
        }
        None
    });
    fake
}

fn waiting(fake: &Fake) -> Value {
    json!(nodes(&fake.node(), &ManagerStatus::read(&fake.node()).unwrap()).unwrap())
}

fn ready_nodes(fake: &Fake, replicates: bool) -> Vec<String> {
    let facts = observe::gather::gather(&fake.node(), TIMEOUT);
    let replication_schedule = replicates.then(|| "*/15".to_owned());
    let change = HaChange { resources: Vec::new(), rules: Vec::new(), replication_schedule };
    ready(&fake.node(), &facts, &BTreeMap::new(), change).unwrap()
}

#[test]
fn node_waits_only_for_disks_that_it_could_get() {
    for (owner, disk, must_wait) in [
        ("pve1", "tank", true),
        ("pve1", "near", true),
        ("pve1", "nas", false),
        ("pve1", "local", false),
        ("pve3", "tank", false),
    ] {
        let fake = joined(owner, disk, 0);
        assert_eq!(after_join(&fake.node(), "pve3").unwrap().is_some(), must_wait, "{disk} on {owner}");
        assert_eq!(waiting(&fake) == json!(["pve3"]), must_wait, "{disk} on {owner}");
    }
}

#[test]
fn strict_rule_already_keeps_the_guest_off_the_node() {
    let fake = joined("pve1", "tank", 0);
    fake.write(
        "/etc/pve/ha/rules.cfg",
        "node-affinity: pair\n\tnodes pve1,pve2\n\tresources vm:100\n\tstrict 1\n",
    );
    assert_eq!(after_join(&fake.node(), "pve3").unwrap(), None);
}

#[test]
fn dropped_request_is_repeated_until_the_timeout() {
    let fake = joined("pve1", "tank", 2);
    after_join(&fake.node(), "pve3").unwrap();
    assert_eq!(waiting(&fake), json!(["pve3"]));
    assert!(after_join(&joined("pve1", "tank", u32::MAX).node(), "pve3").is_err());
}

#[test]
fn request_is_made_when_ha_is_armed_again_and_only_once() {
    let fake = joined("pve1", "tank", 0);
    fake.write(STATUS, r#"{"disarm": {"mode": "freeze"}}"#);
    let error = after_join(&fake.node(), "pve3").unwrap_err();
    assert!(describe_failure("pve3", &error).contains("node-maintenance enable pve3\" while HA is armed"));

    fake.write(host::paths::HA_DISARMED, "");
    assert!(after_join(&fake.node(), "pve3").unwrap().is_some());
    assert_eq!(waiting(&fake), json!([]));
    fake.write(STATUS, "{}");
    assert_eq!(after_arming(&fake.node()), [""; 0]);
    assert_eq!(waiting(&fake), json!(["pve3"]));

    // The administrator ends the maintenance.
    fake.write(STATUS, "{}");
    assert_eq!(after_arming(&fake.node()), [""; 0]);
    assert_eq!(waiting(&fake), json!([]));
    forget_ended(&fake.node()).unwrap();
    assert!(!fake.path(&marker("pve3")).exists());
}

#[test]
fn node_is_released_once_it_has_storage_and_job_unless_the_administrator_keeps_it() {
    let fake = joined("pve1", "tank", 0);
    after_join(&fake.node(), "pve3").unwrap();
    assert_eq!(ready_nodes(&fake, true), [""; 0]);
    fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n");
    assert_eq!(ready_nodes(&fake, false), [""; 0]);
    assert_eq!(ready_nodes(&fake, true), ["pve3"]);

    // A job that was added by hand counts only if it is known to have run.
    fake.write("/etc/pve/replication.cfg", "local: 100-1\n\ttarget pve3\n");
    assert_eq!(ready_nodes(&fake, false), [""; 0]);
    fake.write("/etc/pve/replication.cfg", "");

    fake.write(&format!("{MAINTENANCE}/pve3.json"), "{}");
    assert_eq!(ready_nodes(&fake, true), [""; 0]);

    release(&fake.node(), "pve3").unwrap();
    assert!(!ManagerStatus::read(&fake.node()).unwrap().is_maintenance_requested("pve3"));
    assert!(!fake.path(&marker("pve3")).exists());
}

#[test]
fn guest_that_cannot_start_on_any_other_node_is_not_waited_for() {
    for disk in ["ide2: local:iso/a.iso,media=cdrom", "scsi1: tank:vm-100-disk-1,replicate=0"] {
        let fake = joined("pve1", "tank", 0);
        fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n\ndir: local\n\tpath /a\n");
        fake.machine().put_guest(100, "qemu", "pve1", &format!("scsi0: tank:vm-100-disk-0\n{disk}\n"));
        assert_eq!(after_join(&fake.node(), "pve3").unwrap(), None, "{disk}");
    }
}

#[test]
fn reinstalled_node_waits_if_it_has_lost_its_replicas() {
    for (datasets, must_wait) in [("replicated", false), ("healthy", true)] {
        let fake = joined("pve1", "tank", 0);
        fake.write("/etc/pve/storage.cfg", "zfspool: tank\n\tpool tank\n");
        fake.write("/etc/pve/replication.cfg", "local: 100-0\n\ttarget pve3\n");
        fake::zfs::replay_datasets(&fake, &[("pve3", datasets)]);
        assert_eq!(after_join(&fake.node(), "pve3").unwrap().is_some(), must_wait, "{datasets}");
    }
}

#[test]
fn postponed_request_is_dropped_if_the_node_has_got_guests() {
    let fake = joined("pve3", "tank", 0);
    fake.write(&marker("pve3"), "");
    assert_eq!(after_arming(&fake.node()), [""; 0]);
    assert!(!ManagerStatus::read(&fake.node()).unwrap().is_maintenance_requested("pve3"));
    assert!(!fake.path(&marker("pve3")).exists());
}
