//! Verifies that `docs/checks.md` describes every ID that the product can print, and no ID that it cannot.
//!
//! A table row that has a check function always matches the code, because the finding takes its ID from the row.
//! Refusals and diagnoses are reported by other code, so this test finds their IDs in the sources.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use formats::check::Check;
use programs::checks::{by_module, by_playbook};
use regex::Regex;

/// The title of each table without check functions, and the paths under `modules/` of the code that reports its IDs.
const REPORTERS: [(&str, &[&str]); 8] = [
    ("Changing the corosync configuration", &["formation/src/conf_change/conf_guard.rs"]),
    ("Diagnoses", &["repair/src/recovery"]),
    (
        "Removing a node",
        &[
            "membership/src/leave/removal",
            "membership/src/modules/pve_cluster_member",
            "servicing/src/modules/pve_retire",
        ],
    ),
    ("Resetting a node", &["membership/src/modules/pve_cluster_reset"]),
    ("Quorum device", &["repair/src/qdevice"]),
    ("Taking a node out of service", &["servicing/src/maintenance", "servicing/src/modules/pve_maintenance"]),
    ("Before the reboot", &["servicing/src/upgrade"]),
    ("Removing OSDs or Ceph", &["ceph/src"]),
];

/// The ways in which code reports an ID. The group captures a string literal, a bare ID, a constant or a variable.
const ID_PATTERNS: [&str; 8] = [
    r#"Finding::(?:error|from_check)\(\s*([^,]+),"#,
    r#"[^.\w]refusal\(\s*("[^"]*"|[A-Z_]+),"#,
    r#"\brefuse_if\([^";]*,\s*("[^"]*"),"#,
    r#"\bdiagnosis\.add\(\s*[\w:]+,\s*([^,]+),"#,
    r#"\bSome\(Problem \{ id: ([A-Z_]+),"#,
    r#"(?:["']|msg: )\[(?:ERROR |WARNING )?([a-z][a-z0-9-]*|\{[A-Z_]+\}|\{[a-z_]*id\})\] "#,
    r#"\s\[(?:ERROR |WARNING )?([a-z][a-z0-9]*-[a-z0-9-]+)\] [\w{]"#,
    r#"pve_ignore_checks=(\{[A-Z_]+\})"#,
];

/// The files that report an ID from a variable, with the IDs that [`ID_PATTERNS`] therefore cannot find.
const FROM_VARIABLES: [(&str, &[&str]); 6] = [
    ("base/formats/src/check.rs", &[]),
    ("base/formats/src/finding.rs", &[]),
    ("ceph/src/leave.rs", &["ceph-hosts", "ceph-space"]),
    ("membership/src/leave/removal/refusals/mod.rs", &[]),
    ("repair/src/qdevice/refusals.rs", &[]),
    // The introduction of the table "Upgrade checks" covers these IDs.
    ("servicing/src/upgrade/checklist.rs", &[]),
];

/// IDs of ordinary checks that are also reported outside the loop over their table.
const CHECK_IDS: [&str; 2] = ["checklist", "not-proven"];
/// IDs that only distinguish cases in the code. Users see these findings under `certificates` or `certificate-valid`.
const INTERNAL: [&str; 4] =
    ["certificate-address", "certificate-expiring", "certificate-invalid", "certificate-key"];

struct Source {
    /// Relative to `modules/` for Rust, and to the checkout otherwise.
    path: PathBuf,
    /// The text without comment lines and inline tests.
    code: String,
}

#[test]
fn each_refusal_table_has_exactly_the_ids_that_its_code_reports() {
    let (sources, tables) = (sources(), by_playbook());
    let mut reported = reported(&sources);
    reported.retain(|(_, id)| !CHECK_IDS.contains(&id.as_str()) && !INTERNAL.contains(&id.as_str()));
    for (title, paths) in REPORTERS {
        let (own_reports, remaining): (Vec<_>, Vec<_>) =
            reported.into_iter().partition(|(file, _)| paths.iter().any(|path| file.starts_with(path)));
        reported = remaining;
        let table = tables.iter().find(|table| table.title == title).expect(title);
        let reported_ids: BTreeSet<&str> = own_reports.iter().map(|(_, id)| id.as_str()).collect();
        assert_eq!(
            reported_ids,
            ids(&table.checks),
            "the IDs in the code (left) and in the table {title:?} (right)"
        );
    }
    assert!(reported.is_empty(), "no table describes {reported:?}");
}

#[test]
fn the_page_has_every_check_of_every_module() {
    let on_page: Vec<Check> = by_playbook().into_iter().flat_map(|table| table.checks).collect();
    for (module, checks) in by_module() {
        for check in checks {
            let is_on_page = on_page.iter().any(|row| row.id == check.id && row.doc == check.doc);
            assert!(is_on_page, "{module}: {}", check.id);
        }
    }
    assert!(CHECK_IDS.iter().all(|id| ids(&on_page).contains(id)));
}

#[test]
fn every_row_is_unique_in_its_table_and_has_a_description_and_a_remedy() {
    for table in by_playbook() {
        assert_eq!(ids(&table.checks).len(), table.checks.len(), "{}", table.title);
        for check in &table.checks {
            assert!(check.doc.ends_with('.') && check.remedy.ends_with('.'), "{}", check.id);
        }
    }
}

#[test]
fn the_page_has_one_section_for_each_playbook() {
    let tables = by_playbook();
    let mut sections: Vec<&str> = tables.iter().map(|table| table.playbooks[0]).collect();
    sections.dedup();
    assert_eq!(sections.iter().collect::<BTreeSet<_>>().len(), sections.len(), "{sections:?}");
    for playbook in tables.iter().flat_map(|table| table.playbooks) {
        assert!(checkout().join(format!("playbooks/{playbook}.yml")).exists(), "{playbook}");
    }
}

#[test]
fn documented_ignorable_refusals_match_the_code() {
    let ignorable = |table: &[Check]| -> BTreeSet<&'static str> {
        table.iter().filter(|check| !check.is_mandatory).map(|check| check.id).collect()
    };
    // `pve_retire` makes the check of the backup jobs.
    let removal_ids = membership::leave::removal::IGNORABLE.into_iter().chain(["backup-job"]).collect();
    assert_eq!(ignorable(membership::leave::removal::REFUSALS), removal_ids);

    let page = ansible_module::docs::documentation(servicing::modules::pve_maintenance::MODULE.spec, "");
    let choices = page["options"]["ignore"]["choices"].as_array().expect("a list of choices");
    let choices: BTreeSet<&str> = choices.iter().filter_map(|choice| choice.as_str()).collect();
    assert_eq!(ignorable(servicing::maintenance::REFUSALS), choices);
}

#[test]
fn every_diagnosis_of_recover_is_staged_by_a_scenario() {
    let read_scenario = |name: &str| {
        std::fs::read_to_string(checkout().join(format!("lab/proof/src/acceptance/recovery/{name}.rs")))
            .expect(name)
    };
    let scenarios = ["advice", "recover", "separate_clusters", "stuck_states"].map(read_scenario).concat();
    for id in ids(repair::recovery::DIAGNOSES) {
        assert!(scenarios.contains(&format!("[{id}]")), "no scenario follows the advice for {id}");
    }
}

fn ids(table: &[Check]) -> BTreeSet<&'static str> {
    table.iter().map(|check| check.id).collect()
}

/// Returns every ID that the sources report, with the path of its file.
fn reported(sources: &[Source]) -> Vec<(PathBuf, String)> {
    let patterns = ID_PATTERNS.map(|pattern| Regex::new(pattern).expect("a valid pattern"));
    let mut found_ids = Vec::new();
    for source in sources {
        for captures in patterns.iter().flat_map(|pattern| pattern.captures_iter(&source.code)) {
            let ids = resolve(&captures[1], captures[0].ends_with(','), source, sources);
            found_ids.extend(ids.into_iter().map(|id| (source.path.clone(), id)));
        }
    }
    found_ids
}

/// Returns the IDs that `text` stands for. The text is a call argument if `is_argument` is set, and otherwise a part of
/// a message.
fn resolve(text: &str, is_argument: bool, source: &Source, sources: &[Source]) -> Vec<String> {
    let is_literal = if is_argument { text.starts_with('"') } else { !text.starts_with('{') };
    let name = text.trim_matches(['"', '{', '}']).rsplit(':').next().unwrap_or_default();
    if is_literal {
        return vec![name.to_owned()];
    }
    if name.chars().all(|c| c.is_ascii_uppercase() || c == '_') {
        return vec![constant(name, source, sources)];
    }
    let Some((_, ids)) = FROM_VARIABLES.iter().find(|(path, _)| source.path == Path::new(path)) else {
        panic!("{} reports the ID {text}: add the file to FROM_VARIABLES", source.path.display());
    };
    ids.iter().filter(|id| source.code.contains(&format!("\"{id}\""))).map(|id| (*id).to_owned()).collect()
}

/// Returns the value of a string constant, from the same file if it is defined there, and otherwise from the same crate.
fn constant(name: &str, source: &Source, sources: &[Source]) -> String {
    let definition = format!("const {name}: &str = \"");
    let same_crate = sources.iter().filter(|other| other.path.iter().next() == source.path.iter().next());
    let definition_match =
        std::iter::once(source).chain(same_crate).find_map(|file| file.code.split_once(&definition));
    let Some((_, rest)) = definition_match else {
        panic!("{} reports {name}, which is not a string constant of its crate", source.path.display());
    };
    rest.split('"').next().unwrap_or_default().to_owned()
}

fn checkout() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

/// Reads all sources of the product, without its tests.
fn sources() -> Vec<Source> {
    let (checkout, mut sources) = (checkout(), Vec::new());
    read(&checkout.join("modules"), Path::new(""), &mut sources);
    for directory in ["collection/plugins", "collection/roles", "playbooks"] {
        read(&checkout, Path::new(directory), &mut sources);
    }
    sources
}

fn read(root: &Path, directory: &Path, sources: &mut Vec<Source>) {
    for entry in root.join(directory).read_dir().expect("a directory of sources") {
        let name = entry.expect("a directory entry").file_name().to_string_lossy().into_owned();
        let path = directory.join(&name);
        if ["tests", "tests.rs", "fake", "examples"].contains(&name.as_str()) || name.ends_with(".test.yml") {
            continue;
        }
        if root.join(&path).is_dir() {
            read(root, &path, sources);
        } else if [".rs", ".py", ".yml", ".j2"].into_iter().any(|extension| name.ends_with(extension)) {
            let text = std::fs::read_to_string(root.join(&path)).expect("a source file");
            let production_code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
            let is_comment =
                |line: &str| ["//", "# "].into_iter().any(|prefix| line.trim_start().starts_with(prefix));
            let lines: Vec<&str> = production_code.lines().filter(|line| !is_comment(line)).collect();
            sources.push(Source { path, code: lines.join("\n") });
        }
    }
}
