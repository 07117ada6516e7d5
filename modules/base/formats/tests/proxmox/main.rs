//! Compares the crate's parsers with the recorded answers of Proxmox VE's own. `README.md` tells how to record them.

mod answers;
mod editing;
mod inputs;

use serde_json::{Value, json};

#[test]
fn files_mean_the_same_as_to_proxmox_ve() {
    let default = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/proxmox/recorded.jsonl");
    let path = std::env::var("RECORDED").unwrap_or(default.to_owned());
    let (mut compared, mut differences) = (std::collections::BTreeSet::new(), Vec::new());
    for line in std::fs::read_to_string(path).expect("a recording").lines() {
        let record: Value = serde_json::from_str(line).expect("a JSON object");
        let [file, text] = ["file", "text"].map(|key| record[key].as_str().expect("a string"));
        // A file that Proxmox VE rejects as a whole has no meaning.
        let Some(mut expected) = record["value"].as_object().cloned() else { continue };
        let mut actual = answers::answer(file, text);
        // The crate does not know which settings a section requires, so it keeps the sections that lack one.
        // It also keeps the cron jobs that Proxmox VE does not list.
        if file == "vzdump.cron"
            || file.ends_with(".cfg") && !["datacenter.cfg", "domains.cfg"].contains(&file)
        {
            actual.as_object_mut().expect("an object").retain(|id, _| expected.get(id) != Some(&Value::Null));
            expected.retain(|_, section| !section.is_null());
        }
        compared.insert(file.to_owned());
        if actual != json!(expected) {
            differences
                .push(format!("{file} {text:?}\n  Proxmox VE: {}\n  this crate: {actual}", json!(expected)));
        }
    }
    assert!(differences.is_empty(), "{} differences:\n{}", differences.len(), differences.join("\n"));
    assert_eq!(compared.len(), inputs::FILES.len(), "the recording covers only {compared:?}");
}

/// Also writes the inputs for `record.pl` if `INPUTS` names a file.
#[test]
fn generated_inputs_cover_every_file() {
    let generated = inputs::generate(2000);
    let files: std::collections::BTreeSet<_> = generated.iter().map(|(file, _)| file).collect();
    assert_eq!(files.len(), inputs::FILES.len());
    if let Ok(path) = std::env::var("INPUTS") {
        let lines = generated.iter().map(|(file, text)| format!("{}\n", json!({"file": file, "text": text})));
        std::fs::write(path, lines.collect::<String>()).expect("a writable file");
    }
}
