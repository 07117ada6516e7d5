//! The rule that imports run one way between the top-level modules of a crate.

use std::collections::BTreeSet;

use super::Finding;
use super::sources::Source;

/// The top-level modules of each crate that the rule covers. A module may only import those before it.
const LAYERS: &[(&str, &[&str])] = &[
    (
        "modules/formation/src/",
        &[
            "node_lock",
            "side_effects",
            "separation",
            "conf_change",
            "credential",
            "guests",
            "preflight",
            "create",
            "admission",
            "answer",
            "join",
            "modules",
        ],
    ),
    ("modules/repair/src/", &["trust", "qdevice", "links", "recovery", "modules"]),
    ("modules/membership/src/", &["plan", "leave", "modules"]),
];

/// Reports imports that run upwards, and modules that have no place in the order.
pub fn imports_run_one_way(sources: &[Source]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for source in sources {
        let Some((path, order)) =
            LAYERS.iter().find_map(|(root, order)| Some((source.path.strip_prefix(root)?, order)))
        else {
            continue;
        };
        let module = path.split(['/', '.']).next().unwrap_or_default();
        let mut report = |message| findings.push(Finding { path: source.path.clone(), line: 1, message });
        let Some(position) = order.iter().position(|name| *name == module) else {
            if module != "lib" {
                report(format!("move this file to its subject, or add `{module}` to LAYERS in {}", file!()));
            }
            continue;
        };
        let code: String = source.program_lines().map(|(_, line)| format!("{line}\n")).collect();
        let depth = path.trim_end_matches("/mod.rs").split('/').count();
        let mut imported = names_after("crate::", &code);
        imported.extend(names_after(&"super::".repeat(depth), &code));
        for name in order[position + 1..].iter().filter(|name| imported.contains(**name)) {
            report(format!("`{module}` must not import `{name}`: move what both need down"));
        }
    }
    findings
}

/// Returns the first segment of each path that follows `prefix`, including those in a list in braces.
fn names_after<'a>(prefix: &str, code: &'a str) -> BTreeSet<&'a str> {
    let first_word =
        |text: &'a str| text.trim_start().split(|c: char| !c.is_alphanumeric() && c != '_').next();
    let mut names = BTreeSet::new();
    for rest in code.split(prefix).skip(1) {
        match rest.strip_prefix('{').and_then(|list| list.split(';').next()) {
            Some(list) => names.extend(list.split(',').filter_map(first_word)),
            None => names.extend(first_word(rest)),
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_findings(path: &str, text: &str) -> usize {
        imports_run_one_way(&[Source { path: format!("modules/formation/src/{path}"), text: text.into() }])
            .len()
    }

    #[test]
    fn a_module_may_only_import_those_below_it() {
        assert_eq!(count_findings("join/api.rs", "use crate::{admission, guests};"), 0);
        assert_eq!(count_findings("admission/mod.rs", "use crate::{\n    guests,\n    join::check,\n};"), 1);
        assert_eq!(count_findings("admission/mod.rs", "let path = super::join::DATABASE;"), 1);
        assert_eq!(count_findings("admission/apply.rs", "use super::join;"), 0);
        assert_eq!(count_findings("admission/tests.rs", "use crate::join;"), 0);
    }

    #[test]
    fn a_new_top_level_module_needs_a_place_in_the_order() {
        assert_eq!(count_findings("loose.rs", ""), 1);
        assert_eq!(count_findings("lib.rs", ""), 0);
    }
}
