//! Prints every module's documentation file, rendered from its SPEC, the table of all checks and former names, as one JSON
//! object. A program of its own, so that the build tool itself does not wait for the modules to compile.

use std::collections::BTreeMap;
use std::fmt::Write;

use ansible_module::Spec;
use formats::check::{Check, describe};
use formats::finding::Severity;
use health::{causes, validate};
use membership::preflight;
use preparation::link_probe::compare;

fn main() {
    let mut files: BTreeMap<&str, String> = BTreeMap::new();
    let mut renamed = BTreeMap::new();
    for module in programs::modules()
        .into_iter()
        .chain(machines::modules::ON_INSTALLERS.iter().copied())
        .chain(lab_modules::MODULES.iter().copied())
    {
        files.insert(module.spec.name, ansible_module::docs::module_py(&with_checks(module.spec)));
        renamed.extend(module.spec.former_name.map(|former| (former, module.spec.name)));
    }
    println!("{}", serde_json::json!({"modules": files, "page": page(), "renamed": renamed}));
}

/// Each module that has checks, with all of them.
fn tables() -> [(&'static str, Vec<Check>); 10] {
    [
        ("pve_debian", describe(machines::debian::checks::CHECKS)),
        ("pve_preflight", preflight::checks()),
        ("pve_link_findings_info", compare::checks()),
        ("pve_cluster_validate", validate::checks()),
        ("pve_cluster_findings_info", causes::CHECKS.to_vec()),
        ("pve_ceph_plan_info", ceph::plan::checks()),
        ("pve_ha", [describe(ha::checks::OF_ALL_NODES), describe(ha::checks::CHECKS)].concat()),
        ("pve_upgrade_info", servicing::upgrade::checks::all()),
        ("pve_datacenter", describe(datacenter::checks::CHECKS)),
        ("pve_api_address", describe(datacenter::address::checks::CHECKS)),
    ]
}

fn weight(check: &Check) -> &'static str {
    match check.severity {
        Severity::Error if check.is_guard => "error, guards data",
        Severity::Error => "error",
        Severity::Warning => "warning",
        Severity::Info => "info",
    }
}

/// The module's documentation with a note for each of its checks.
fn with_checks(spec: &Spec) -> Spec {
    let checks =
        tables().into_iter().filter(|(module, _)| *module == spec.name).flat_map(|(_, checks)| checks);
    let added = checks.map(|check| format!("Check V({}) ({}). {}", check.id, weight(&check), check.doc));
    // This program ends at once: what the SPEC borrows may as well stay.
    let notes: Vec<&'static str> =
        spec.notes.iter().copied().chain(added.map(|note| &*note.leak())).collect();
    Spec { notes: notes.leak(), ..*spec }
}

fn page() -> String {
    let mut page = "# Checks\n\n\
                    Every check has a stable id, a severity, what was found, and a hint. One that could not be made \
                    counts as failed and says so. Those that guard data can be neither ignored nor skipped.\n"
        .to_owned();
    for (module, checks) in tables() {
        let _ = write!(page, "\n## {module}\n\n| check | severity | makes sure that |\n|---|---|---|\n");
        for check in checks {
            let _ = writeln!(page, "| `{}` | {} | {} |", check.id, weight(&check), plain(check.doc));
        }
    }
    page
}

/// Ansible's markup as Markdown.
fn plain(text: &str) -> String {
    let mut plain = String::new();
    let mut rest = text;
    while let Some(at) = rest.find(['C', 'O', 'V', 'I']) {
        let (before, tail) = rest.split_at(at);
        plain.push_str(before);
        let inner = tail[1..].strip_prefix('(').and_then(|inner| inner.split_once(')'));
        match inner {
            Some((inner, after)) => {
                let _ = write!(plain, "`{inner}`");
                rest = after;
            }
            None => {
                plain.push_str(&tail[..1]);
                rest = &tail[1..];
            }
        }
    }
    plain + rest
}
