//! The rule that imports run one way between the top-level modules of a crate.

use std::collections::{BTreeMap, BTreeSet};

use super::Finding;
use super::sources::Source;

/// This crate is one Ansible module. Each step adds its types to the result that all steps return.
const EXEMPT: &str = "modules/site";

/// A file's import of another top-level module of its crate.
struct Import<'a> {
    path: &'a str,
    module: &'a str,
    imported: String,
}

/// Reports each import in the product's crates that is part of a cycle.
pub fn imports_run_one_way(sources: &[Source]) -> Vec<Finding> {
    let mut crates: BTreeMap<&str, Vec<Import<'_>>> = BTreeMap::new();
    for source in
        sources.iter().filter(|source| source.path.starts_with("modules/") && source.has_extension("rs"))
    {
        let Some((root, file)) = source.path.split_once("/src/").filter(|(root, _)| *root != EXEMPT) else {
            continue;
        };
        let module = file.split(['/', '.']).next().unwrap_or_default();
        let code: String = source.program_lines().map(|(_, line)| format!("{line}\n")).collect();
        let depth = file.trim_end_matches("/mod.rs").split('/').count();
        let mut names = names_after("crate::", &code);
        names.extend(names_after(&"super::".repeat(depth), &code));
        names.remove(module);
        let imports =
            names.into_iter().map(|name| Import { path: &source.path, module, imported: name.to_owned() });
        crates.entry(root).or_default().extend(imports);
    }
    let mut findings = Vec::new();
    for imports in crates.values() {
        for Import { path, module, imported } in imports {
            if dependencies(imports, imported).contains(module) {
                let message =
                    format!("`{module}` and `{imported}` depend on each other: move what both need down");
                findings.push(Finding { path: (*path).to_owned(), line: 1, message });
            }
        }
    }
    findings
}

/// Returns the modules that `start` imports, directly or through others.
fn dependencies<'a>(imports: &'a [Import<'_>], start: &'a str) -> BTreeSet<&'a str> {
    let mut found = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(module) = pending.pop() {
        for import in imports.iter().filter(|import| import.module == module) {
            if found.insert(import.imported.as_str()) {
                pending.push(&import.imported);
            }
        }
    }
    found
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

    /// Counts the findings if `join` imports `answer`, which imports `admission`, and a further file has this text.
    fn count_findings(path: &str, text: &str) -> usize {
        let files = [
            ("formation/src/join/mod.rs", "use crate::answer;"),
            ("formation/src/answer.rs", "use crate::admission;"),
            (path, text),
        ];
        let sources = files.map(|(path, text)| Source { path: format!("modules/{path}"), text: text.into() });
        imports_run_one_way(&sources).len()
    }

    #[test]
    fn each_import_of_a_cycle_is_reported() {
        assert_eq!(
            count_findings(
                "formation/src/admission/mod.rs",
                "use crate::{\n    guests,\n    join::check,\n};"
            ),
            3
        );
        assert_eq!(count_findings("formation/src/admission/mod.rs", "let path = super::answer::PATH;"), 2);
    }

    #[test]
    fn other_imports_are_allowed() {
        assert_eq!(count_findings("formation/src/join/api.rs", "use crate::{admission, join};"), 0);
        assert_eq!(count_findings("formation/src/admission/apply.rs", "use super::join;"), 0);
        assert_eq!(count_findings("formation/src/admission/tests.rs", "use crate::join;"), 0);
        assert_eq!(count_findings("repair/src/admission.rs", "use crate::join;"), 0);
    }
}
