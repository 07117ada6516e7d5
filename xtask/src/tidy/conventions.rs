//! Conventions for every file: it has a header and a descriptive name, and it silences no lints.

use super::Finding;
use super::sources::Source;

/// Names that do not describe the contents of a file or directory.
const VAGUE_NAMES: [&str; 6] = ["utils", "util", "helpers", "common", "misc", "manager"];

/// Checks that every Rust file begins with a `//!` header.
pub fn file_header(sources: &[Source]) -> Vec<Finding> {
    let sources = sources.iter().filter(|source| source.has_extension("rs"));
    let without_header = sources.filter(|source| !source.text.starts_with("//!"));
    without_header.map(|source| {
        finding(source, 1, "has no `//!` header: describe what the file is responsible for and what it must not depend on".into())
    })
    .collect()
}

/// Checks that no file or directory has a vague name.
pub fn descriptive_names(sources: &[Source]) -> Vec<Finding> {
    let vague = sources.iter().filter_map(|source| {
        let stems = source.path.split('/').map(|component| component.split('.').next().unwrap_or(component));
        let name = stems.into_iter().find(|component| VAGUE_NAMES.contains(component))?;
        Some(finding(source, 1, format!("{name:?} is too vague: choose a name that describes what it does")))
    });
    vague.collect()
}

/// Checks that the workspace lints are not silenced. Tests in separate files may unwrap. `spec.rs` may allow
/// `missing_docs`, because an option that several modules share is documented in one place instead of on each field,
/// and `soundness` rejects an option without a description.
pub fn no_silenced_lints(sources: &[Source]) -> Vec<Finding> {
    let lints = ["unwrap_used", "unsafe_code", "warnings", "clippy::all", "missing_docs", "disallowed_"];
    let sources = sources.iter().filter(|source| source.has_extension("rs"));
    let lines = sources.flat_map(|source| source.program_lines().map(move |line| (source, line)));
    let silenced = lines.filter_map(|(source, (number, line))| {
        let allowed_lints = line.split_once("allow(")?.1;
        let lint = lints.iter().find(|lint| line.starts_with("#") && allowed_lints.contains(**lint))?;
        let is_shared_option = *lint == "missing_docs" && source.path.ends_with("/spec.rs");
        (!is_shared_option).then(|| finding(source, number, format!("silences {lint}")))
    });
    silenced.collect()
}

/// Checks that no file hard-codes a package registry. The host's apt, pip and cargo settings determine where packages
/// come from.
pub fn no_registry_hosts(sources: &[Source]) -> Vec<Finding> {
    // Each name is split in two, so that this file does not violate the rule itself.
    let hosts = [
        concat!("deb.", "debian.org"),
        concat!("security.", "debian.org"),
        concat!("snapshot.", "debian.org"),
        concat!("pypi.", "org"),
        concat!("python", "hosted.org"),
        concat!("static.", "crates.io"),
        concat!("index.", "crates.io"),
        concat!("registry-1.", "docker.io"),
    ];
    let lines = sources.iter().flat_map(|source| source.lines().map(move |line| (source, line)));
    let findings = lines.filter_map(|(source, (number, line))| {
        let host = hosts.iter().find(|host| line.contains(**host))?;
        Some(finding(
            source,
            number,
            format!("hard-codes the registry {host}: read it from the host's settings instead"),
        ))
    });
    findings.collect()
}

fn finding(source: &Source, line: usize, message: String) -> Finding {
    Finding { path: source.path.clone(), line, message }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_findings(rule: fn(&[Source]) -> Vec<Finding>, path: &str, text: &str) -> usize {
        rule(&[Source { path: path.into(), text: text.into() }]).len()
    }

    #[test]
    fn a_rust_file_without_a_header_is_reported() {
        assert_eq!(count_findings(file_header, "modules/ceph/src/a.rs", "use std::fs;\n"), 1);
        assert_eq!(count_findings(file_header, "modules/ceph/src/a.rs", "//! Owns a.\n"), 0);
    }

    #[test]
    fn a_vague_file_or_directory_name_is_reported() {
        assert_eq!(count_findings(descriptive_names, "modules/ceph/src/utils.rs", ""), 1);
        assert_eq!(count_findings(descriptive_names, "modules/ceph/src/common/a.rs", ""), 1);
        assert_eq!(count_findings(descriptive_names, "collection/plugins/plugin_utils/_binary.py", ""), 0);
    }

    #[test]
    fn a_silenced_lint_is_reported() {
        let count_in_file = |path| count_findings(no_silenced_lints, path, "#![allow(missing_docs)]\n");
        assert_eq!(
            ["modules/ha/src/plan.rs", "modules/ha/src/modules/pve_ha/spec.rs"].map(count_in_file),
            [1, 0]
        );
        assert_eq!(
            count_findings(no_silenced_lints, "modules/ceph/src/a.rs", "#![allow(clippy::unwrap_used)]\n"),
            1
        );
        assert_eq!(
            count_findings(no_silenced_lints, "modules/ceph/tests/a.rs", "#![allow(clippy::unwrap_used)]\n"),
            0
        );
        assert_eq!(
            count_findings(no_silenced_lints, "modules/ceph/src/a.rs", "#[allow(clippy::too_many_lines)]\n"),
            0
        );
    }

    #[test]
    fn a_registry_host_is_reported() {
        assert_eq!(
            count_findings(no_registry_hosts, "README.md", concat!("from https://", "pypi.", "org/simple")),
            1
        );
        assert_eq!(count_findings(no_registry_hosts, "README.md", "the package docker.io"), 0);
    }
}
