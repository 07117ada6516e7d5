//! Refusals are known by ids that playbooks and people look for: each that the first release had is still in the sources.

use std::path::Path;

const PROMISED: [&str; 18] = [
    "guests",
    "ha-active",
    "ha-resources",
    "host-is-member",
    "no-quorum",
    "node-answers",
    "node-online",
    "nodes-offline",
    "not-installed",
    "odd-votes",
    "other-device",
    "own-node",
    "pending-admission",
    "qdevice",
    "qnetd-unreachable",
    "quorum-forecast",
    "replication",
    "was-member",
];

#[test]
fn each_is_still_given() {
    let mut sources = String::new();
    read(&Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), &mut sources);
    let is_given = |id: &str| sources.contains(&format!("\"{id}\"")) || sources.contains(&format!("[{id}]"));
    let gone: Vec<&str> = PROMISED.into_iter().filter(|id| !is_given(id)).collect();
    assert_eq!(gone, Vec::<&str>::new());
    assert!(!is_given("never-given"));
}

/// All sources but tests.
fn read(folder: &Path, text: &mut String) {
    for entry in folder.read_dir().expect("a folder of sources") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            if !path.ends_with("tests") {
                read(&path, text);
            }
        } else if path.extension().is_some_and(|ending| ending == "rs") && !path.ends_with("tests.rs") {
            text.push_str(&std::fs::read_to_string(path).expect("a source"));
        }
    }
}
