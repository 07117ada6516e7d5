//! Verifies that the stored records of operations can still be read: the audit log, and journals of every kind and
//! outcome.

use std::time::{Duration, UNIX_EPOCH};

use fake::Fake;
use host::Output;
use membership::leave::reset::Request;
use operation::audit::{self, Entry, LOG, log};
use operation::{Journal, Operation, Report, State};
use serde_json::{Value, json};

use super::fixture::{File, Fixture, assert_round_trip};

const JOURNALS: &str = "/var/lib/sddc-pve/operations/";

/// Returns the complete journals. Any other file in the directory is a partial write by a killed process.
fn journals(fixture: &Fixture) -> impl Iterator<Item = &File> {
    fixture.below(JOURNALS).filter(|file| file.path.ends_with(".json"))
}

/// Returns the node and the lines of its audit log. The fake gzip unpacks the rotated files, and the systemd journal
/// has a copy of each line.
fn with_audit_log(fixture: &Fixture) -> (Fake, Vec<String>) {
    let fake = fixture.fake_node();
    let mut files: Vec<_> = fixture.below(LOG).collect();
    files.sort_by_key(|file| std::cmp::Reverse(file.path.clone()));
    let lines: Vec<String> = files.iter().flat_map(|file| file.text.lines()).map(str::to_owned).collect();
    let journal = lines.join("\n");
    fake.on(move |machine, cmd| {
        let stdout = match cmd.line().strip_prefix("gzip -dc ") {
            Some(path) => machine.read(path),
            None if cmd.line().starts_with("journalctl _UID=0 -t sddc-pve ") => journal.clone(),
            None => return None,
        };
        Some(Ok(Output { code: Some(0), stdout, stderr: String::new() }))
    });
    (fake, lines)
}

fn keys(line: &str) -> Vec<String> {
    let entry: Value = serde_json::from_str(line).unwrap();
    entry.as_object().unwrap().keys().cloned().collect()
}

#[test]
fn audit_log_is_intact_and_can_be_extended() {
    let (fake, lines) = with_audit_log(&Fixture::read("history-pve1"));
    let node = fake.node();
    let before = log::read(&node).unwrap();
    assert!(before.ok && before.is_complete, "{:?}", before.findings);
    assert_eq!((before.files.len(), before.lines), (3, lines.len()));

    audit::append(&node, Entry { operation: "admit".to_owned(), ..Entry::default() }).unwrap();
    let after = log::read(&node).unwrap();
    assert!(after.ok && after.lines == lines.len() + 1, "{:?}", after.findings);
    let written = node.read(LOG).unwrap().unwrap();
    assert_eq!(keys(written.lines().next_back().unwrap()), keys(&lines[0]));
}

#[test]
fn audit_log_entries_are_read_without_loss() {
    for name in ["history-pve1", "history-pve2"] {
        let (_, lines) = with_audit_log(&Fixture::read(name));
        for line in lines {
            let mut entry: Value = serde_json::from_str(&line).unwrap();
            // These two fields belong to the line rather than the entry, and are handled by the hash chain and its
            // reader.
            entry.as_object_mut().unwrap().retain(|key, _| key != "time" && key != "previous");
            assert_round_trip::<Entry>(&entry.to_string());
        }
    }
}

#[test]
fn journals_are_read_in_order_and_without_loss() {
    let outcomes = |name: &str| {
        let fixture = Fixture::read(name);
        journals(&fixture).for_each(|file| assert_round_trip::<Journal>(&file.text));
        let loaded = Journal::all(&fixture.fake_node().node()).unwrap();
        assert_eq!(loaded.len(), journals(&fixture).count());
        loaded
            .iter()
            .map(|journal| format!("{} {}", journal.kind, journal.state.as_str()))
            .collect::<Vec<_>>()
    };
    let expected = [
        "create rolled_back",
        "create succeeded",
        "reset succeeded",
        "create succeeded",
        "admit succeeded",
        "admit failed",
        "admit succeeded",
        "withdraw failed",
        "withdraw succeeded",
        "admit succeeded",
        "remove succeeded",
    ];
    assert_eq!(outcomes("history-pve1"), expected);
    assert_eq!(
        outcomes("history-pve2"),
        ["join rolled_back", "join succeeded", "reset failed", "reset succeeded"]
    );
}

/// Returns a node whose journal has an additional mark and the given state.
fn with_mark(mark: &str, state: &str) -> Fake {
    let fixture = Fixture::read("admit");
    let fake = fixture.fake_node();
    let file = journals(&fixture).next().unwrap();
    let text = file.text.replace("\"marks\":{", &format!("\"marks\":{{{mark},"));
    fake.write(&file.path, text.replace("\"state\":\"running\"", &format!("\"state\":{state:?}")));
    fake
}

#[test]
fn concluded_operation_is_closed_with_its_recorded_outcome() {
    let fake = with_mark("\"concluded\":\"succeeded\"", "running");
    let node = fake.node();
    let unfinished = operation::unfinished(&node).unwrap().unwrap();
    let timeout = Duration::from_secs(60);
    operation::recover_previous(&node, &unfinished.kind, &unfinished.target, timeout, false).unwrap();
    assert_eq!(Journal::load(&node, &unfinished.id).unwrap().unwrap().state, State::Succeeded);
}

#[test]
fn failed_rollback_is_retried_once() {
    let is_unfinished =
        |mark: &str| operation::unfinished(&with_mark(mark, "failed").node()).unwrap().is_some();
    assert!(is_unfinished("\"undo\":\"failed\""));
    assert!(!is_unfinished("\"undo\":\"failed again\""));
}

#[test]
fn version_1_copies_are_pruned_before_newer_ones() {
    let fake = Fixture::read("create").fake_node();
    let dir = "/var/lib/sddc-pve/resets";
    let names: Vec<String> = (0..10).map(|day| format!("17975{day}0103-536-reset-993.tar.gz")).collect();
    names.iter().for_each(|name| fake.write(&format!("{dir}/{name}"), "a copy"));
    // One day after the newest copy.
    fake.machine().booted = UNIX_EPOCH + Duration::from_mins(29960000);
    let journal_dir = fake.path(JOURNALS);
    std::fs::remove_dir_all(journal_dir).unwrap();

    let request = Request {
        cluster_name: "sddc-cluster".into(),
        node: "pve1".into(),
        others: Vec::new(),
        former_names: Vec::new(),
        leaves_ceph: false,
        storages: Vec::new(),
        drops_replication: false,
    };
    let report = operation::perform(&fake.node(), request, Duration::from_secs(120)).unwrap();
    let remaining = fake.node().list(dir).unwrap();
    assert_eq!((remaining.len(), &remaining[..9]), (10, &names[1..]));
    assert_eq!(report.result.copy, format!("{dir}/{}", remaining[9]));
}

/// Returns whether the result is that of a `T`. If so, asserts that it is read, and written again as it was.
fn is_result_of<T: Operation>(kind: &str, result: &Value) -> bool {
    let report = Report {
        id: String::new(),
        kind: kind.to_owned(),
        steps: Vec::new(),
        result: result.clone(),
        warnings: Vec::new(),
        attached: true,
    };
    let Some(typed) = report.result_of::<T>().unwrap() else { return false };
    assert_eq!(json!(typed), *result, "{kind}");
    true
}

#[test]
fn results_of_earlier_releases_are_read_and_keep_their_form() {
    let fixtures = ["history-pve1", "history-pve2"].map(Fixture::read);
    let stored =
        fixtures.iter().flat_map(journals).map(|file| serde_json::from_str::<Journal>(&file.text).unwrap());
    let mut results: Vec<_> = stored
        .filter(|journal| journal.state == State::Succeeded)
        .map(|journal| (journal.kind, journal.result))
        .collect();
    assert!(results.len() > 5, "{results:?}");
    let guests = json!([{"vmid": 100, "kind": "lxc", "to": "pve2"}]);
    results.extend(
        [
            ("ceph", json!({"did": ["write ceph.conf"]})),
            ("links", json!({"config_version": 4})),
            ("remove", json!({"removed": "pve3", "copy": null, "config_version": null})),
            ("maintenance", json!({"moved": guests, "stopped": []})),
            (
                "maintenance",
                json!({"moved": guests, "stopped": [{"vmid": 101, "kind": "qemu"}], "report": []}),
            ),
            ("update", json!({"reboot": ["a new kernel"]})),
            ("shutdown", json!({"members": ["pve1"]})),
            ("start", json!({"started": [100], "waiting": null})),
        ]
        .map(|(kind, result)| (kind.to_owned(), result)),
    );
    let readers = [
        is_result_of::<ceph::Change>,
        is_result_of::<formation::admission::Request>,
        is_result_of::<formation::admission::withdrawal::Request>,
        is_result_of::<formation::create::Request>,
        is_result_of::<formation::join::Request>,
        is_result_of::<membership::leave::removal::Request>,
        is_result_of::<membership::leave::reset::Request>,
        is_result_of::<repair::links::Request>,
        is_result_of::<servicing::maintenance::Request>,
        is_result_of::<servicing::maintenance::update::Request>,
        is_result_of::<servicing::outage::shutdown::Request>,
        is_result_of::<servicing::outage::start::Request>,
    ];
    for (kind, result) in results {
        assert_eq!(readers.iter().filter(|reads| reads(&kind, &result)).count(), 1, "{kind}");
    }
    // Release 1.1.0 did not store `waiting`.
    let started: servicing::outage::start::Started =
        serde_json::from_value(json!({"started": [100]})).unwrap();
    assert_eq!((started.started, started.waiting), (vec![100], None));
}
