//! Completes the roles' argument specs for the staged collection.
//!
//! Ansible needs the full declaration of a variable in every role that accepts it. In the sources, one role declares
//! the variable, and the others refer to that role with `NAME: {declared_in: ROLE}`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

/// The path of the argument specs in a role's directory.
pub const FILE: &str = "meta/argument_specs.yml";
/// The indentation of a variable's name in that file.
const INDENT: &str = "      ";

/// Returns the complete argument specs of each role in the directory, by the role's name.
pub fn complete(roles: &Path) -> Result<BTreeMap<String, String>> {
    let specs = read(roles)?;
    let expanded = specs.iter().map(|(role, text)| {
        Ok((role.clone(), expand(text, &specs).with_context(|| format!("{role}/{FILE}"))?))
    });
    expanded.collect()
}

fn read(roles: &Path) -> Result<BTreeMap<String, String>> {
    let mut specs = BTreeMap::new();
    for entry in fs::read_dir(roles).with_context(|| format!("can't read {}", roles.display()))? {
        let entry = entry?;
        let path = entry.path().join(FILE);
        let text = fs::read_to_string(&path).with_context(|| format!("can't read {}", path.display()))?;
        specs.insert(entry.file_name().to_string_lossy().into_owned(), text);
    }
    Ok(specs)
}

/// Replaces each reference with the lines of the declaration.
fn expand(text: &str, specs: &BTreeMap<String, String>) -> Result<String> {
    let lines = text.split_inclusive('\n').map(|line| {
        let Some((name, role)) = line.trim().trim_end_matches('}').split_once(": {declared_in: ") else {
            return Ok(line.to_owned());
        };
        let declared = specs.get(role).and_then(|text| declaration(text, name));
        declared.with_context(|| format!("{name} is not declared in the role {role:?}"))
    });
    lines.collect()
}

fn declaration(text: &str, name: &str) -> Option<String> {
    let heading = format!("{INDENT}{name}:\n");
    let (_, rest) = text.split_once(&format!("\n{heading}"))?;
    let is_nested = |line: &&str| line.strip_prefix(INDENT).is_some_and(|line| line.starts_with(' '));
    Some(heading + &rest.split_inclusive('\n').take_while(is_nested).collect::<String>())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn expanded(line: &str) -> Result<String> {
        let cluster = "    options:\n      pve_a:\n        description: >-\n          A.\n      pve_b:\n        type: int\n";
        expand(&format!("    options:\n      {line}\n"), &[("cluster".into(), cluster.into())].into())
    }

    #[test]
    fn a_reference_is_replaced_with_the_declaration() {
        assert_eq!(
            expanded("pve_a: {declared_in: cluster}").unwrap(),
            "    options:\n      pve_a:\n        description: >-\n          A.\n"
        );
    }

    #[test]
    fn a_reference_without_a_declaration_is_refused() {
        let error = |line| expanded(line).unwrap_err().to_string();
        assert_eq!(error("pve_c: {declared_in: cluster}"), "pve_c is not declared in the role \"cluster\"");
        assert_eq!(error("pve_a: {declared_in: ceph}"), "pve_a is not declared in the role \"ceph\"");
    }

    #[test]
    fn each_variable_is_declared_once() {
        let specs = read(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../collection/roles")).unwrap();
        let lines = specs.values().flat_map(|text| text.lines()).filter(|line| !line.contains("declared_in"));
        let names = lines.filter_map(|line| Some(line.strip_prefix(INDENT)?.split_once(':')?.0));
        let mut names: Vec<&str> = names.filter(|name| name.starts_with("pve_")).collect();
        names.sort_unstable();
        let repeated: Vec<&str> =
            names.windows(2).filter(|pair| pair[0] == pair[1]).map(|pair| pair[0]).collect();
        // The role `datacenter` declares these without a default, because it falls back on the monitoring host's values.
        let mail = ["login", "password", "sender", "smarthost"].map(|name| format!("pve_monitoring_{name}"));
        assert_eq!(repeated, mail);
    }
}
