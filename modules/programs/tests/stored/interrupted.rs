//! Verifies how the current code recovers operations that were journalled in format version 1 and then killed.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use fake::{Fake, Port};
use operation::{Journal, PreviousOperation, State};
use serde_json::{Value, json};

use super::fixture::Fixture;

const LOCK: &str = "/etc/pve/priv/lock/sddc-pve-nodelist";

/// Runs the part of a rerun that recovers the interrupted operation.
fn recover(fake: &Fake) -> PreviousOperation {
    let node = fake.node();
    let unfinished = operation::unfinished(&node).unwrap().expect("there is an unfinished operation");
    operation::recover_previous(&node, &unfinished.kind, &unfinished.target, Duration::from_secs(120), false)
        .unwrap()
}

pub fn assert_finished(fake: &Fake) -> Value {
    match recover(fake) {
        PreviousOperation::Finished(report, _) => report.result,
        other => panic!("{other:?}: {:?}", Journal::all(&fake.node()).unwrap().pop().unwrap().error),
    }
}

/// Asserts that the operation was closed without being completed, and returns the kind and final state in its journal.
fn assert_closed(fake: &Fake) -> (String, State) {
    let outcome = recover(fake);
    assert!(matches!(outcome, PreviousOperation::Recovered(_)), "{outcome:?}");
    assert!(operation::unfinished(&fake.node()).unwrap().is_none());
    let last = Journal::all(&fake.node()).unwrap().pop().unwrap();
    (last.kind, last.state)
}

/// Asserts that every file in the fixture's snapshot has been restored, and that paths recorded as absent do not exist.
fn assert_restored(fixture: &Fixture, fake: &Fake) {
    let manifest =
        fixture.below("/var/lib/sddc-pve/snapshots/").find(|file| file.path.ends_with("manifest.json"));
    let manifest = manifest.unwrap();
    let stored: Value = serde_json::from_str(&manifest.text).unwrap();
    let entries = stored["entries"].as_array().unwrap();
    // The files in /etc/pve come from the pmxcfs database, so they are not restored individually.
    let is_local_file = |path: &&str| !path.starts_with("/etc/pve/");
    let mut restored_count = 0;
    for entry in entries.iter().filter(|entry| is_local_file(&entry["path"].as_str().unwrap())) {
        let path = fake.path(entry["path"].as_str().unwrap());
        if let Some(name) = entry["content"]["file"].as_str() {
            let copy = fixture.text(&manifest.path.replace("manifest.json", name));
            assert_eq!(fs::read_to_string(&path).unwrap(), copy, "{path:?}");
            let mode = u64::from(fs::metadata(&path).unwrap().permissions().mode() & 0o7777);
            assert_eq!(entry["mode"], mode, "{path:?}");
            restored_count += 1;
        } else if let Some(target) = entry["content"]["link"].as_str() {
            assert_eq!(fs::read_link(&path).unwrap(), Path::new(target));
        }
    }
    assert!(restored_count > 3, "the snapshot contains too few files");
    for root in stored["roots"].as_array().unwrap().iter().filter_map(Value::as_str).filter(is_local_file) {
        let exists = fs::symlink_metadata(fake.path(root)).is_ok();
        assert_eq!(exists, entries.iter().any(|entry| entry["path"] == root), "{root}");
    }
    assert!(
        fake.node().list("/var/lib/sddc-pve/snapshots").unwrap().is_empty(),
        "the snapshot was not removed, although it contains keys"
    );
}

#[test]
fn create_is_finished_when_the_cluster_is_running() {
    let fake = Fixture::read("create").fake_node();
    let result = assert_finished(&fake);
    assert_eq!((&result["cluster"], &result["members"]), (&json!("sddc-cluster"), &json!(["pve1"])));
    assert!(fake.node().list("/var/lib/sddc-pve/snapshots").unwrap().is_empty());
}

#[test]
fn create_is_rolled_back_when_the_cluster_is_down() {
    let fixture = Fixture::read("create");
    for had_known_hosts in [true, false] {
        let fake = fixture.fake_node();
        fake.machine().stop("corosync.service");
        if !had_known_hosts {
            let journal = fixture.below("/var/lib/sddc-pve/operations/").next().unwrap();
            let (yes, no) = ("\"had_known_hosts\":\"yes\"", "\"had_known_hosts\":\"no\"");
            assert!(journal.text.contains(yes));
            fake.write(&journal.path, journal.text.replace(yes, no));
        }
        assert_eq!(assert_closed(&fake), ("create".to_owned(), State::RolledBack));
        assert_restored(&fixture, &fake);
        for path in ["/etc/corosync/corosync.conf", "/etc/pve/corosync.conf", "/etc/corosync/authkey"] {
            assert!(!fake.node().exists(path), "{path} was not removed");
        }
        assert_eq!(fake.node().exists("/etc/pve/priv/known_hosts"), had_known_hosts);
    }
}

#[test]
fn join_is_rolled_back_when_the_node_is_not_a_member_yet() {
    for name in ["join-early", "join-pvecm"] {
        let fixture = Fixture::read(name);
        let fake = fixture.fake_node();
        assert_eq!(assert_closed(&fake), ("join".to_owned(), State::RolledBack), "{name}");
        assert_restored(&fixture, &fake);
        assert!(fake.machine().is_active("pve-cluster.service"), "{name}");
        assert_eq!(formation::join::nodes_before(&fake.node(), "pve2"), Some(1), "{name}");
    }
}

#[test]
fn interrupted_admit_and_withdraw_release_the_cluster_lock() {
    for name in ["admit", "withdraw"] {
        let fake = Fixture::read(name).fake_node();
        fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
        assert!(fake.node().exists(LOCK));
        assert_eq!(assert_closed(&fake), (name.to_owned(), State::Failed));
        assert!(!fake.node().exists(LOCK), "the cluster lock of the {name} operation was not released");
    }
}

#[test]
fn join_is_finished_when_the_node_is_already_a_member() {
    let fake = Fixture::read("join-late").fake_node();
    let result = assert_finished(&fake);
    assert_eq!(result["members"], json!(["pve1", "pve2", "pve3"]));
    for leftover in ["/var/lib/sddc-pve/token-key.json", "/run/sddc-pve/join-key.json"] {
        assert!(!fake.node().exists(leftover), "{leftover} was not removed");
    }
    assert!(fake.node().list("/var/lib/sddc-pve/snapshots").unwrap().is_empty());
    // The token with which the node was admitted is removed too.
    assert!(fake.node().list("/etc/pve/priv/sddc-pve/tokens").unwrap().iter().all(|id| id != "dewnhei2j3"));
}

#[test]
fn late_join_is_rolled_back_only_for_a_reset() {
    let fixture = Fixture::read("join-late");
    let fake = fixture.fake_node();
    fake.machine().stop("corosync.service");
    let (node, timeout) = (fake.node(), Duration::from_secs(60));
    let rerun = operation::recover_previous(&node, "join", "pve3 into \"sddc-cluster\"", timeout, false);
    let error = rerun.unwrap_err().to_string();
    assert!(error.contains("was interrupted after this node became a member"), "{error}");

    let reset_target = formation::separation::reset_target("pve3", "sddc-cluster");
    let earlier_calls = fake.calls().len();
    let outcome = operation::recover_previous(&node, "reset", &reset_target, timeout, false).unwrap();
    assert!(matches!(outcome, PreviousOperation::Recovered(_)), "{outcome:?}");
    assert_restored(&fixture, &fake);
    // The node's database may be the cluster's last copy, so it is backed up. The API has served the cluster's
    // certificate, so it is restarted.
    let backups = node.list("/var/lib/pve-cluster/backup").unwrap();
    assert!(backups.len() > fixture.below("/var/lib/pve-cluster/backup/").count(), "{backups:?}");
    assert!(
        fake.calls()[earlier_calls..]
            .iter()
            .any(|line| line.starts_with("systemctl") && line.contains("pveproxy"))
    );
}

#[test]
fn removal_is_finished_using_the_existing_copy() {
    let fixture = Fixture::read("remove");
    let fake = fixture.fake_node();
    fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
    // The removed node does not respond at any of its addresses.
    for address in ["10.90.0.13:22", "10.90.0.13:8006", "10.91.0.13:22", "10.91.0.13:8006"] {
        fake.machine().ports.insert(address.parse().unwrap(), Port::Silent);
    }
    let dir = "/var/lib/sddc-pve/removed";
    let copy = fixture.below(dir).next().unwrap();
    let result = assert_finished(&fake);
    assert_eq!((&result["removed"], &result["copy"]), (&json!("pve3"), &json!(copy.path)));
    assert_eq!(fake.machine().read(&copy.path), copy.text);
    let shared = ["corosync.conf", "priv/authorized_keys", "priv/known_hosts"];
    for path in shared.map(|name| format!("/etc/pve/{name}")) {
        let text = fake.machine().read(&path);
        assert!(!text.contains("pve3") && !text.contains("10.90.0.13"), "{path}: {text}");
    }
    assert!(!fake.node().exists("/etc/pve/nodes/pve3") && !fake.node().exists(LOCK));
}

#[test]
fn early_reset_is_closed_as_failed_and_remembered() {
    let fake = Fixture::read("reset-early").fake_node();
    let node = fake.node();
    let target = formation::separation::reset_target("pve2", "sddc-cluster");
    assert_eq!(assert_closed(&fake), ("reset".to_owned(), State::Failed));
    assert!(node.exists("/etc/pve/corosync.conf"));
    assert!(
        node.list("/var/lib/sddc-pve/resets").unwrap().is_empty(),
        "the partial copy was not removed, although it contains keys"
    );
    let request = membership::leave::reset::failed_request(&node, &target).unwrap().unwrap();
    let other = (request.others[0].name.as_str(), &request.others[0].addresses[..]);
    assert_eq!(other, ("pve1", &["10.90.0.11".to_owned(), "10.91.0.11".to_owned()][..]));
}

#[test]
fn reset_is_finished_when_the_node_is_already_separated() {
    let fixture = Fixture::read("reset-late");
    let fake = fixture.fake_node();
    let node = fake.node();
    let copy = fixture.below("/var/lib/sddc-pve/resets/").last().unwrap();
    let result = assert_finished(&fake);
    assert_eq!((&result["node"], &result["copy"]), (&json!("pve2"), &json!(copy.path)));
    assert_eq!(fake.machine().read(&copy.path), copy.text);
    assert_eq!(node.list("/etc/pve/nodes").unwrap(), ["pve2"]);
    for path in ["/etc/pve/priv/authorized_keys", "/etc/pve/priv/known_hosts", "/root/.ssh/authorized_keys2"]
    {
        let text = fake.machine().read(path);
        assert!(!text.contains("pve1") && !text.contains("10.90.0.11"), "{path}: {text}");
    }
}
