//! Prints one JSON object with the documentation file of every module, the tables for `docs/checks.md`, and the former module
//! names. It is a separate program so that the build tool does not have to wait for the modules to compile.

use std::collections::BTreeMap;

use ansible_module::Spec;
use formats::check::Check;
use formats::finding::Severity;
use programs::checks::{self, Table};
use serde_json::{Value, json};

const AUTHOR: &str = "The sddc.pve contributors (@sddc-pve)";

fn main() {
    let mut files: BTreeMap<&str, String> = BTreeMap::new();
    let mut renamed = BTreeMap::new();
    let product_modules = [&programs::modules(), provisioning::modules::ON_INSTALLERS].concat();
    let lab_modules = lab_modules::MODULES.iter().map(|module| (module.spec(), module.returns()));
    for (spec, returns) in
        product_modules.iter().map(|module| (module.spec(), module.returns())).chain(lab_modules)
    {
        files.insert(spec.name, ansible_module::docs::module_py(&with_checks(spec), &returns, AUTHOR));
        renamed.extend(spec.former_name.map(|former| (former, spec.name)));
    }
    let tables: Vec<Value> = checks::by_playbook().iter().map(as_json).collect();
    println!(
        "{}",
        json!({"modules": files, "checks": tables, "checklist_ids": checks::checklist_ids(), "renamed": renamed})
    );
}

fn as_json(table: &Table) -> Value {
    let row = |check: &Check| {
        json!({
            "id": check.id, "severity": severity(check), "is_mandatory": check.is_mandatory,
            "doc": check.doc, "remedy": check.remedy,
        })
    };
    let rows: Vec<Value> = table.checks.iter().map(row).collect();
    json!({"playbooks": table.playbooks, "title": table.title, "text": table.text, "rows": rows})
}

fn severity(check: &Check) -> &'static str {
    match check.severity {
        Severity::Error if check.is_mandatory => "error, cannot be ignored",
        Severity::Error => "error",
        Severity::Warning => "warning",
        Severity::Info => "info",
    }
}

/// Returns the module's documentation with a note for each of its checks.
fn with_checks(spec: &Spec) -> Spec {
    let module_tables = checks::by_module().into_iter().filter(|(module, _)| *module == spec.name);
    let check_notes = module_tables
        .flat_map(|(_, table)| table)
        .map(|check| format!("Check V({}) ({}). {}", check.id, severity(&check), check.doc));
    // Leaking is harmless because this program exits immediately.
    let notes: Vec<&'static str> =
        spec.notes.iter().copied().chain(check_notes.map(|note| &*note.leak())).collect();
    Spec { notes: notes.leak(), ..*spec }
}
