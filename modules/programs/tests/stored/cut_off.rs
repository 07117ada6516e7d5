//! Operations that were killed with a program of version 1, and what the next run makes of each with the present one.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::Duration;

use fake::{Fake, Port};
use operation::{Journal, PreviousOperation, State};
use serde_json::{Value, json};

use super::scene::Scene;

const LOCK: &str = "/etc/pve/priv/lock/sddc-pve-nodelist";

/// The next run of the same, as far as it settles what was cut off.
fn settle(fake: &Fake) -> PreviousOperation {
    let node = fake.node();
    let left = operation::unfinished(&node).unwrap().expect("nothing is known to be cut off");
    operation::recover_previous(&node, &left.kind, &left.target, Duration::from_secs(120), false).unwrap()
}

fn finished(fake: &Fake) -> Value {
    match settle(fake) {
        PreviousOperation::Finished(report, _) => report.result,
        other => panic!("{other:?}: {:?}", Journal::all(&fake.node()).unwrap().pop().unwrap().error),
    }
}

/// It was not finished; how its journal ended.
fn recovered(fake: &Fake) -> (String, State) {
    let settled = settle(fake);
    assert!(matches!(settled, PreviousOperation::Recovered(_)), "{settled:?}");
    assert!(operation::unfinished(&fake.node()).unwrap().is_none());
    let last = Journal::all(&fake.node()).unwrap().pop().unwrap();
    (last.kind, last.state)
}

/// Every file of the scene's snapshot is on the node again, and what the snapshot knows to be absent is not.
fn assert_restored(scene: &Scene, fake: &Fake) {
    let manifest =
        scene.below("/var/lib/sddc-pve/snapshots/").find(|file| file.path.ends_with("manifest.json"));
    let manifest = manifest.unwrap();
    let stored: Value = serde_json::from_str(&manifest.text).unwrap();
    let entries = stored["entries"].as_array().unwrap();
    // pmxcfs has its files from its database.
    let is_own = |path: &&str| !path.starts_with("/etc/pve/");
    let mut copies = 0;
    for entry in entries.iter().filter(|entry| is_own(&entry["path"].as_str().unwrap())) {
        let path = fake.path(entry["path"].as_str().unwrap());
        if let Some(name) = entry["content"]["file"].as_str() {
            let copy = scene.text(&manifest.path.replace("manifest.json", name));
            assert_eq!(fs::read_to_string(&path).unwrap(), copy, "{path:?}");
            let mode = u64::from(fs::metadata(&path).unwrap().permissions().mode() & 0o7777);
            assert_eq!(entry["mode"], mode, "{path:?}");
            copies += 1;
        } else if let Some(target) = entry["content"]["link"].as_str() {
            assert_eq!(fs::read_link(&path).unwrap(), Path::new(target));
        }
    }
    assert!(copies > 3, "the snapshot holds next to nothing");
    for root in stored["roots"].as_array().unwrap().iter().filter_map(Value::as_str).filter(is_own) {
        let is_there = fs::symlink_metadata(fake.path(root)).is_ok();
        assert_eq!(is_there, entries.iter().any(|entry| entry["path"] == root), "{root}");
    }
    assert!(fake.node().list("/var/lib/sddc-pve/snapshots").unwrap().is_empty(), "it holds keys, and stays");
}

#[test]
fn a_creation_whose_cluster_is_there_is_finished() {
    let fake = Scene::read("create").machine();
    let result = finished(&fake);
    assert_eq!((&result["cluster"], &result["members"]), (&json!("sddc-cluster"), &json!(["pve1"])));
    assert!(fake.node().list("/var/lib/sddc-pve/snapshots").unwrap().is_empty());
}

#[test]
fn a_creation_whose_cluster_is_dead_is_undone() {
    let scene = Scene::read("create");
    for had_known_hosts in [true, false] {
        let fake = scene.machine();
        fake.machine().stop("corosync.service");
        if !had_known_hosts {
            let journal = scene.below("/var/lib/sddc-pve/operations/").next().unwrap();
            let (yes, no) = ("\"had_known_hosts\":\"yes\"", "\"had_known_hosts\":\"no\"");
            assert!(journal.text.contains(yes));
            fake.write(&journal.path, journal.text.replace(yes, no));
        }
        assert_eq!(recovered(&fake), ("create".to_owned(), State::RolledBack));
        assert_restored(&scene, &fake);
        for path in ["/etc/corosync/corosync.conf", "/etc/pve/corosync.conf", "/etc/corosync/authkey"] {
            assert!(!fake.node().exists(path), "{path} stays");
        }
        assert_eq!(fake.node().exists("/etc/pve/priv/known_hosts"), had_known_hosts);
    }
}

#[test]
fn a_join_that_made_no_member_is_undone() {
    for name in ["join-early", "join-pvecm"] {
        let scene = Scene::read(name);
        let fake = scene.machine();
        assert_eq!(recovered(&fake), ("join".to_owned(), State::RolledBack), "{name}");
        assert_restored(&scene, &fake);
        assert!(fake.machine().is_active("pve-cluster.service"), "{name}");
        assert_eq!(membership::join::nodes_before(&fake.node(), "pve2"), Some(1), "{name}");
    }
}

#[test]
fn an_admission_and_a_withdrawal_give_the_lock_back() {
    for name in ["admit", "withdraw"] {
        let fake = Scene::read(name).machine();
        fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
        assert!(fake.node().exists(LOCK));
        assert_eq!(recovered(&fake), (name.to_owned(), State::Failed));
        assert!(!fake.node().exists(LOCK), "others wait for the lock of {name}");
    }
}

#[test]
fn a_join_that_made_a_member_is_finished() {
    let fake = Scene::read("join-late").machine();
    let result = finished(&fake);
    assert_eq!(result["members"], json!(["pve1", "pve2", "pve3"]));
    for left in ["/var/lib/sddc-pve/token-key.json", "/run/sddc-pve/join-key.json"] {
        assert!(!fake.node().exists(left), "{left} stays");
    }
    assert!(fake.node().list("/var/lib/sddc-pve/snapshots").unwrap().is_empty());
    // The token that it was admitted with goes too.
    assert!(fake.node().list("/etc/pve/priv/sddc-pve/tokens").unwrap().iter().all(|id| id != "dewnhei2j3"));
}

#[test]
fn a_join_that_made_a_member_is_undone_for_nobody_but_who_leaves() {
    let scene = Scene::read("join-late");
    let fake = scene.machine();
    fake.machine().stop("corosync.service");
    let (node, soon) = (fake.node(), Duration::from_secs(60));
    let again = operation::recover_previous(&node, "join", "pve3 into \"sddc-cluster\"", soon, false);
    let error = again.unwrap_err().to_string();
    assert!(error.contains("was interrupted after this node became a member"), "{error}");

    let leaving = membership::leave::reset::target("pve3", "sddc-cluster");
    let before = fake.calls().len();
    let settled = operation::recover_previous(&node, "reset", &leaving, soon, false).unwrap();
    assert!(matches!(settled, PreviousOperation::Recovered(_)), "{settled:?}");
    assert_restored(&scene, &fake);
    // Its database may be the last of the cluster's, and its API has served the cluster's certificate.
    let kept = node.list("/var/lib/pve-cluster/backup").unwrap();
    assert!(kept.len() > scene.below("/var/lib/pve-cluster/backup/").count(), "{kept:?}");
    assert!(
        fake.calls()[before..].iter().any(|line| line.starts_with("systemctl") && line.contains("pveproxy"))
    );
}

#[test]
fn a_removal_is_finished_with_the_copy_that_there_is() {
    let scene = Scene::read("remove");
    let fake = scene.machine();
    fake.machine().online = Some(BTreeSet::from(["pve2".to_owned()]));
    // No machine answers there.
    for address in ["10.90.0.13:22", "10.90.0.13:8006", "10.91.0.13:22", "10.91.0.13:8006"] {
        fake.machine().ports.insert(address.parse().unwrap(), Port::Silent);
    }
    let folder = "/var/lib/sddc-pve/removed";
    let copy = scene.below(folder).next().unwrap();
    let result = finished(&fake);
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
fn a_reset_that_separated_nothing_is_closed_and_known() {
    let fake = Scene::read("reset-early").machine();
    let node = fake.node();
    let target = membership::leave::reset::target("pve2", "sddc-cluster");
    assert_eq!(recovered(&fake), ("reset".to_owned(), State::Failed));
    assert!(node.exists("/etc/pve/corosync.conf"));
    assert!(node.list("/var/lib/sddc-pve/resets").unwrap().is_empty(), "half a copy stays, with its keys");
    let known = membership::leave::reset::failed_request(&node, &target).unwrap().unwrap();
    let other = (known.others[0].name.as_str(), &known.others[0].addresses[..]);
    assert_eq!(other, ("pve1", &["10.90.0.11".to_owned(), "10.91.0.11".to_owned()][..]));
}

#[test]
fn a_reset_that_separated_the_node_is_finished() {
    let scene = Scene::read("reset-late");
    let fake = scene.machine();
    let node = fake.node();
    let copy = scene.below("/var/lib/sddc-pve/resets/").last().unwrap();
    let result = finished(&fake);
    assert_eq!((&result["node"], &result["copy"]), (&json!("pve2"), &json!(copy.path)));
    assert_eq!(fake.machine().read(&copy.path), copy.text);
    assert_eq!(node.list("/etc/pve/nodes").unwrap(), ["pve2"]);
    for path in ["/etc/pve/priv/authorized_keys", "/etc/pve/priv/known_hosts", "/root/.ssh/authorized_keys2"]
    {
        let text = fake.machine().read(path);
        assert!(!text.contains("pve1") && !text.contains("10.90.0.11"), "{path}: {text}");
    }
}
