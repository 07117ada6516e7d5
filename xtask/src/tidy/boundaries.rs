//! Rules for the architectural boundaries that the crate structure cannot enforce.

use super::Finding;
use super::sources::Source;

/// Reports uses of Ansible outside the modules. An area's plans and operations must be usable by any program on a node.
pub fn only_modules_use_ansible(sources: &[Source]) -> Vec<Finding> {
    let exempt = ["/src/modules/", "/ansible-module/", "/base/module-support/", "/site/", "/programs/"];
    check_lines_outside(sources, &exempt, |text| {
        text.contains("ansible_module").then(|| "only modules may depend on Ansible".to_owned())
    })
}

/// Enables the lints that forbid the effects listed in clippy.toml.
const EFFECT_LINTS: &str =
    "#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]";

/// Reports product crates in which clippy would allow effects that bypass the `host` crate.
pub fn effects_pass_through_host(sources: &[Source]) -> Vec<Finding> {
    let exempt = ["/base/host/", "/base/fake/", "/ansible-module/"];
    let is_product_root = |path: &str| {
        path.starts_with("modules/")
            && path.ends_with("/src/lib.rs")
            && !exempt.iter().any(|directory| path.contains(directory))
    };
    sources
        .iter()
        .filter(|source| is_product_root(&source.path) && !source.text.contains(EFFECT_LINTS))
        .map(|source| Finding { path: source.path.clone(), line: 1, message: format!("add {EFFECT_LINTS}") })
        .collect()
}

/// Applies `check` to each line of product code outside the given directories.
fn check_lines_outside(
    sources: &[Source],
    directories: &[&str],
    check: impl Fn(&str) -> Option<String>,
) -> Vec<Finding> {
    let is_in_scope = |path: &str| {
        path.starts_with("modules/") && !directories.iter().any(|directory| path.contains(directory))
    };
    let sources = sources.iter().filter(|source| is_in_scope(&source.path) && source.has_extension("rs"));
    let lines = sources.flat_map(|source| source.program_lines().map(move |line| (source, line)));
    lines
        .filter_map(|(source, (line, text))| {
            Some(Finding { path: source.path.clone(), line, message: check(text)? })
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_findings(rule: fn(&[Source]) -> Vec<Finding>, path: &str, text: &str) -> usize {
        rule(&[Source { path: path.into(), text: text.into() }]).len()
    }

    #[test]
    fn within_an_area_only_the_modules_may_use_ansible() {
        let text = "use ansible_module::Spec;\n";
        assert_eq!(count_findings(only_modules_use_ansible, "modules/ceph/src/a.rs", text), 1);
        assert_eq!(count_findings(only_modules_use_ansible, "modules/ceph/src/modules/a.rs", text), 0);
    }

    #[test]
    fn every_product_crate_except_host_enables_the_effect_lints() {
        assert_eq!(count_findings(effects_pass_through_host, "modules/ceph/src/lib.rs", "mod a;"), 1);
        assert_eq!(count_findings(effects_pass_through_host, "modules/ceph/src/lib.rs", EFFECT_LINTS), 0);
        assert_eq!(count_findings(effects_pass_through_host, "modules/base/host/src/lib.rs", "mod a;"), 0);
    }
}
