//! What nodes remember of their operations: the audit trail and the journals, of every kind and every end.

use std::time::{Duration, UNIX_EPOCH};

use fake::Fake;
use host::Output;
use membership::leave::reset::Request;
use operation::audit::{self, Entry, LOG, log};
use operation::{Journal, State};
use serde_json::Value;

use super::scene::{File, Scene, assert_kept};

const JOURNALS: &str = "/var/lib/sddc-pve/operations/";

/// What else lies there is what a killed process had begun to write.
fn journals(scene: &Scene) -> impl Iterator<Item = &File> {
    scene.below(JOURNALS).filter(|file| file.path.ends_with(".json"))
}

/// The node with its trail: what logrotate packed is unpacked by gzip, and systemd's journal has each line too.
fn with_trail(scene: &Scene) -> (Fake, Vec<String>) {
    let fake = scene.machine();
    let mut files: Vec<_> = scene.below(LOG).collect();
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
fn the_trail_holds_and_goes_on() {
    let (fake, lines) = with_trail(&Scene::read("history-pve1"));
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
fn each_line_of_the_trail_is_read_whole() {
    for name in ["history-pve1", "history-pve2"] {
        let (_, lines) = with_trail(&Scene::read(name));
        for line in lines {
            let mut entry: Value = serde_json::from_str(&line).unwrap();
            // The line's own, which the chain and its reader see to.
            entry.as_object_mut().unwrap().retain(|key, _| key != "time" && key != "previous");
            assert_kept::<Entry>(&entry.to_string());
        }
    }
}

#[test]
fn each_journal_is_read_whole_and_in_its_order() {
    let ends = |name: &str| {
        let scene = Scene::read(name);
        journals(&scene).for_each(|file| assert_kept::<Journal>(&file.text));
        let read = Journal::all(&scene.machine().node()).unwrap();
        assert_eq!(read.len(), journals(&scene).count());
        read.iter().map(|journal| format!("{} {}", journal.kind, journal.state.as_str())).collect::<Vec<_>>()
    };
    let of_member = [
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
    assert_eq!(ends("history-pve1"), of_member);
    assert_eq!(
        ends("history-pve2"),
        ["join rolled_back", "join succeeded", "reset failed", "reset succeeded"]
    );
}

/// A journal with one mark more, and in another state.
fn marked(mark: &str, state: &str) -> Fake {
    let scene = Scene::read("admit");
    let fake = scene.machine();
    let file = journals(&scene).next().unwrap();
    let text = file.text.replace("\"marks\":{", &format!("\"marks\":{{{mark},"));
    fake.write(&file.path, text.replace("\"state\":\"running\"", &format!("\"state\":{state:?}")));
    fake
}

#[test]
fn one_that_only_could_not_say_how_it_ended_is_closed_as_that() {
    let fake = marked("\"concluded\":\"succeeded\"", "running");
    let node = fake.node();
    let left = operation::unfinished(&node).unwrap().unwrap();
    let time = Duration::from_secs(60);
    operation::recover_previous(&node, &left.kind, &left.target, time, false).unwrap();
    assert_eq!(Journal::load(&node, &left.id).unwrap().unwrap().state, State::Succeeded);
}

#[test]
fn one_that_was_undone_half_is_tried_again() {
    let is_open = |mark: &str| operation::unfinished(&marked(mark, "failed").node()).unwrap().is_some();
    assert!(is_open("\"undo\":\"failed\""));
    assert!(!is_open("\"undo\":\"failed again\""));
}

#[test]
fn copies_of_version_1_are_older_than_any_later_one() {
    let fake = Scene::read("create").machine();
    let folder = "/var/lib/sddc-pve/resets";
    let names: Vec<String> = (0..10).map(|day| format!("17975{day}0103-536-reset-993.tar.gz")).collect();
    names.iter().for_each(|name| fake.write(&format!("{folder}/{name}"), "a copy"));
    // A day after the last.
    fake.machine().booted = UNIX_EPOCH + Duration::from_secs(1_797_600_000);
    let journals = fake.path(JOURNALS);
    std::fs::remove_dir_all(journals).unwrap();

    let request = Request {
        cluster_name: "sddc-cluster".into(),
        node: "pve1".into(),
        others: Vec::new(),
        former_names: Vec::new(),
        leaves_ceph: false,
        storages: Vec::new(),
    };
    let report = operation::perform(&fake.node(), request, Duration::from_secs(120)).unwrap();
    let left = fake.node().list(folder).unwrap();
    assert_eq!((left.len(), &left[..9]), (10, &names[1..]));
    assert_eq!(report.result["copy"], format!("{folder}/{}", left[9]));
}
