//! Renders the variable reference, with a section for each playbook.

use std::collections::BTreeMap;

use anyhow::{Context, Result};

use super::{GENERATED_NOTICE, Opt, Role, roles, table};

const INTRODUCTION: &str = "# Variables\n\n\
    Look under the playbook that you run, and under [All playbooks](#all-playbooks). A playbook that runs others, such as `deploy`, also\n\
    takes their variables. See [how to set a variable](playbooks.md#variables). The variables of [`token`](join-tokens.md),\n\
    [`lab`](lab.md) and [`library`](modules.md#copy-modules-into-your-own-role) are described in their guides.\n\n";
const SUPERSEDED_INTRODUCTION: &str = "\n## Superseded variables\n\n\
    These variables keep working, but `pve_ignore_checks` [accepts a finding](check-cluster.md#accept-a-finding) in every playbook. Each of\n\
    them adds [IDs](checks.md) for one role only.\n\n| variable | playbook |\n|---|---|\n";

/// Each section's heading and roles. A variable that several roles share is described in the first of their sections.
const SECTIONS: [(&str, &[&str]); 29] = [
    ("All playbooks", &["inventory"]),
    ("site", &["cluster", "node_prepare"]),
    ("deploy", &[]),
    ("check, report and audit", &[]),
    ("network", &["network"]),
    ("provision", &["provision", "debian"]),
    ("qdevice", &["qdevice"]),
    ("ceph", &["ceph"]),
    ("zfs", &["zfs"]),
    ("ha", &["ha"]),
    ("monitoring", &["monitoring"]),
    ("datacenter", &["datacenter"]),
    ("access", &["access"]),
    ("maintenance", &["maintenance"]),
    ("update", &["update"]),
    ("upgrade", &["upgrade"]),
    ("links", &["links"]),
    ("readdress", &["readdress"]),
    ("rename", &["rename"]),
    ("remove and rejoin", &["leave"]),
    ("reset", &["reset"]),
    ("recover", &["recover"]),
    ("backup", &["backup"]),
    ("restore", &["restore"]),
    ("reinstate", &["reinstate"]),
    ("shutdown", &["shutdown"]),
    ("start", &["start"]),
    ("cluster_admin", &["cluster_admin"]),
    ("inventory", &[]),
];

/// The table rows of the variables that no role declares, with their section.
const PLAYBOOK_VARIABLES: [(&str, &str); 10] = [
    (
        "deploy",
        "`pve_fail_on_drift` | bool | `false` | Whether `deploy --check` [fails if the cluster differs from the \
         inventory](find-drift.md).",
    ),
    (
        "check, report and audit",
        "`pve_audit_count` | int | `50` | Number of audit log lines that `audit` shows for each node.",
    ),
    (
        "check, report and audit",
        "`pve_check_stable_for` | int | `0` | Number of seconds for which the nodes must stay healthy.",
    ),
    (
        "check, report and audit",
        "`pve_check_timeout` | int |  | Timeout in seconds for the nodes to become healthy. Defaults to 5 more than \
         `pve_check_stable_for`.",
    ),
    (
        "check, report and audit",
        "`pve_report_audit_count` | int | `20` | Number of audit log lines that `report` shows for each node.",
    ),
    (
        "check, report and audit",
        "`pve_report_file` | str | `CLUSTER-report.html` | The file that `report` writes.",
    ),
    (
        "check, report and audit",
        "`pve_report_probe` | bool | `false` | Whether `report` measures the round-trip time, packet loss and MTU of every \
         link, instead of showing corosync's latencies. This also works without a cluster.",
    ),
    ("remove and rejoin", "`pve_remove` | str |  | The nodes that `remove` acts on, separated by commas."),
    ("remove and rejoin", "`pve_rejoin` | str |  | The nodes that `rejoin` acts on, separated by commas."),
    (
        "inventory",
        "`pve_from` | str |  | A member of the running cluster from which the inventory is generated, as \
         `[USER@]ADDRESS[:PORT]`. Without it, an example inventory is written.",
    ),
];

/// The variables that `pve_ignore_checks` has replaced.
const SUPERSEDED: [&str; 10] = [
    "pve_ceph_ignore",
    "pve_datacenter_ignore",
    "pve_debian_ignore",
    "pve_ha_ignore",
    "pve_leave_ignore",
    "pve_maintenance_ignore",
    "pve_preflight_ignore",
    "pve_probe_ignore",
    "pve_reset_ignore",
    "pve_validate_ignore",
];

/// A description of up to this many words stays whole in its table.
const SHORT_DESCRIPTION_WORDS: usize = 30;

/// Renders the page.
pub(super) fn render(roles: &BTreeMap<String, Role>) -> Result<String> {
    let (mut index, mut sections) = (Vec::new(), String::new());
    let (mut superseded, mut details) = (BTreeMap::new(), BTreeMap::new());
    let mut first_declarations = BTreeMap::new();
    for (heading, names) in SECTIONS {
        let section_roles: Vec<_> = names.iter().filter_map(|name| roles.get_key_value(*name)).collect();
        let entry_points = section_roles.iter().flat_map(|(_, role)| role.entry_points.values().rev());
        let variables: BTreeMap<&String, &Opt> = entry_points.flat_map(|doc| &doc.options).collect();
        let own_rows = PLAYBOOK_VARIABLES.iter().filter(|(section, _)| *section == heading);
        let mut rows: String = own_rows.map(|(_, row)| format!("| {row} |\n")).collect();
        let mut shared = Vec::new();
        for (name, variable) in variables {
            let (first_section, first_definition) =
                *first_declarations.entry(name).or_insert((heading, variable));
            if SUPERSEDED.contains(&name.as_str()) {
                superseded.entry(name).or_insert(format!("| `{name}` | {} |\n", link(heading)));
            } else if first_section != heading && first_definition == variable {
                shared.push(format!("[`{name}`](#{})", anchor(first_section)));
            } else if let Some(summary) = summarise(&variable.paragraphs()) {
                rows += &variable.row_with(name, &format!("{summary} [Details](#{name})."));
                let text = variable.paragraphs().join("\n\n").replace("\\|", "|");
                details.insert(name, format!("\n### {name}\n\n{text}\n"));
            } else {
                rows += &variable.row(name);
            }
        }
        index.push(link(heading));
        sections += &format!("\n## {heading}\n\n");
        for (name, role) in section_roles {
            sections += &format!("[{}]({}) (role `{name}`).\n\n", role.summary(), roles::guide(name)?);
        }
        sections += &table("variable", rows);
        if !shared.is_empty() {
            sections += &format!("\nIt also accepts {}.\n", shared.join(", "));
        }
    }
    index.push(link("Superseded variables"));
    let superseded: String = superseded.into_values().collect();
    let details: String = details.into_values().collect();
    Ok(format!(
        "{GENERATED_NOTICE}{INTRODUCTION}{}\n{sections}{SUPERSEDED_INTRODUCTION}{superseded}\n## Details\n{details}",
        index.join(" · ")
    ))
}

/// Returns the anchor of the section that has a role's variables.
pub(super) fn section_of(role: &str) -> Result<String> {
    let section = SECTIONS.iter().find(|(_, roles)| roles.contains(&role));
    section
        .map(|(heading, _)| anchor(heading))
        .with_context(|| format!("add the role {role} to SECTIONS in {}", file!()))
}

/// Shortens a long description to at most two sentences of its first paragraph. Warnings, which are bold, are kept too.
fn summarise(paragraphs: &[String]) -> Option<String> {
    let mut kept = Vec::new();
    for (number, paragraph) in paragraphs.iter().enumerate() {
        for (position, sentence) in paragraph.split_inclusive(". ").enumerate() {
            if (number == 0 && position < 2) || sentence.contains("**") {
                kept.push(sentence.trim_end());
            }
        }
    }
    let whole = paragraphs.join(" ");
    let is_long = whole.split_whitespace().count() > SHORT_DESCRIPTION_WORDS;
    Some(kept.join(" ")).filter(|summary| is_long && *summary != whole)
}

fn link(heading: &str) -> String {
    format!("[{heading}](#{})", anchor(heading))
}

fn anchor(heading: &str) -> String {
    heading.to_lowercase().replace(',', "").replace(' ', "-")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, from_value, json};

    use super::*;

    fn role(options: &Value) -> Value {
        json!({"entry_points": {"main": {"short_description": "", "options": options}}})
    }

    #[test]
    fn a_shared_variable_is_described_under_its_first_playbook_and_again_only_where_it_differs() {
        let with = |default: u8| role(&json!({"v": {"default": default}}));
        let page =
            render(&from_value(json!({"access": with(1), "cluster": with(1), "zfs": with(2)})).unwrap())
                .unwrap();
        assert_eq!(
            ["`1`", "It also accepts [`v`](#site).", "`2`"].map(|text| page.matches(text).count()),
            [1, 1, 1]
        );
    }

    #[test]
    fn a_superseded_variable_is_listed_apart() {
        let page = render(&from_value(json!({"ha": role(&json!({"pve_ha_ignore": {}}))})).unwrap()).unwrap();
        let (current, superseded) = page.split_once("## Superseded").unwrap();
        assert!(!current.contains("pve_ha_ignore"));
        assert!(superseded.contains("| `pve_ha_ignore` | [ha](#ha) |\n"));
    }

    #[test]
    fn a_long_description_is_cut_to_two_sentences_and_its_warnings() {
        let long = format!("One. Two. {}three. It **erases data**.", "word ".repeat(30));
        assert_eq!(summarise(&[long]).unwrap(), "One. Two. It **erases data**.");
        assert_eq!(summarise(&["One. Two. Three.".to_owned()]), None);
    }
}
