//! Parses the security groups, IP sets and aliases in firewall files, and the references to them (PVE/Firewall.pm).
//! Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use tools::pve_firewall;

use super::definitions::{Definition, Definitions};
use super::properties::Properties;

/// The name of the object that records whether the datacenter firewall is enabled. A guest's rules apply only if it is.
pub(super) const DATACENTER: &str = "the datacenter firewall";
/// Objects that apply to every guest with a firewall, even if its rules do not refer to them.
pub(super) const IMPLICIT: [&str; 2] = ["the IP set blacklist", FORWARDING];
const FORWARDING: &str = "the datacenter's filtering of forwarded traffic";
/// SDN generates IP sets with these suffixes for each VNet.
const VNET_SETS: [&str; 4] = ["-all", "-no-gateway", "-gateway", "-dhcp"];

/// Returns the objects that `cluster.fw` defines.
pub(super) fn definitions(file: &str) -> Definitions {
    let mut definitions = objects(file);
    let enable = if is_enabled(file) { "1" } else { "0" };
    definitions
        .entry(DATACENTER.to_owned())
        .or_default()
        .properties
        .insert("enable".to_owned(), enable.to_owned());
    let forwarding = &mut definitions.entry(FORWARDING.to_owned()).or_default().properties;
    for (key, default) in [("ebtables", "1"), ("policy_forward", "accept")] {
        forwarding.insert(key.to_owned(), pve_firewall::option(file, key).unwrap_or(default).to_lowercase());
    }
    forwarding.extend(numbered(rules(file).into_iter().filter(|rule| rule.starts_with("forward "))));
    definitions
}

/// Returns the datacenter-level objects that the firewall file of a guest, host or VNet refers to.
pub(crate) fn references(file: &str) -> BTreeSet<String> {
    let own_objects = objects(file);
    let mut names = BTreeSet::new();
    for (heading, lines) in sections(file) {
        for line in &lines {
            names.extend(references_in(&heading, line.trim_start_matches('|'), &own_objects));
        }
    }
    names
}

/// Returns the options and rules in a VNet's firewall file.
pub(super) fn properties(file: &str) -> Properties {
    let options = ["enable", "policy_forward"].into_iter();
    let options =
        options.filter_map(|key| Some((key.to_owned(), pve_firewall::option(file, key)?.to_lowercase())));
    options.chain(numbered(rules(file))).collect()
}

pub(super) fn is_enabled(file: &str) -> bool {
    pve_firewall::option(file, "enable").is_some_and(|value| value != "0")
}

/// Groups the lines of a file by section heading, in lower case and without comments.
fn sections(file: &str) -> BTreeMap<String, Vec<String>> {
    let mut by_heading = BTreeMap::<String, Vec<String>>::new();
    let mut heading = String::new();
    for line in file.lines() {
        let words = line.split('#').next().unwrap_or_default().split_whitespace();
        let line = words.collect::<Vec<_>>().join(" ").to_lowercase();
        if line.starts_with('[') {
            line.trim_matches(['[', ']', ' ']).clone_into(&mut heading);
            by_heading.entry(heading.clone()).or_default();
        } else if !line.is_empty() {
            by_heading.entry(heading.clone()).or_default().push(line);
        }
    }
    by_heading
}

fn objects(file: &str) -> Definitions {
    let mut definitions = Definitions::new();
    for (heading, lines) in sections(file) {
        let enabled = || lines.iter().filter(|line| !line.starts_with('|'));
        let (name, properties) = match heading.split_once(' ') {
            Some(("group", id)) => {
                (format!("the security group {id}"), numbered(enabled().map(|rule| canonical(rule))))
            }
            Some(("ipset", id)) => {
                let entry =
                    |line: &String| (format!("entry {}", line.replace("dc/", "")), "listed".to_owned());
                (format!("the IP set {id}"), lines.iter().map(entry).collect())
            }
            _ if heading == "aliases" => {
                for (id, address) in lines.iter().filter_map(|line| line.split_once(' ')) {
                    let properties = Properties::from([("address".to_owned(), address.to_owned())]);
                    definitions.insert(
                        format!("the alias {id}"),
                        Definition { properties, ..Definition::default() },
                    );
                }
                continue;
            }
            _ => continue,
        };
        let references =
            enabled().flat_map(|line| references_in(&heading, line, &Definitions::new())).collect();
        definitions.insert(name, Definition { properties, references });
    }
    definitions
}

fn rules(file: &str) -> Vec<String> {
    let lines = sections(file).remove("rules").unwrap_or_default();
    lines.iter().filter(|rule| !rule.starts_with('|')).map(|rule| canonical(rule)).collect()
}

fn numbered(rules: impl IntoIterator<Item = String>) -> Properties {
    rules.into_iter().enumerate().map(|(index, rule)| (format!("rule {}", index + 1), rule)).collect()
}

/// Normalises a rule: sorts its options, unifies their spelling, and removes the default log level.
fn canonical(rule: &str) -> String {
    let rule =
        rule.replace(" --", " -").replace(" -proto ", " -p ").replace(" -log nolog", "").replace("dc/", "");
    let mut parts: Vec<_> = rule.split(" -").collect();
    parts[1..].sort_unstable();
    parts.join(" -")
}

/// Returns the objects that one line refers to. An unscoped name resolves to the file's own object if there is one, and
/// is then omitted.
fn references_in(heading: &str, line: &str, own_objects: &Definitions) -> Vec<String> {
    let words: Vec<_> = line.split_whitespace().collect();
    let mut names = Vec::new();
    let mut addresses = Vec::new();
    if heading.starts_with("ipset ") {
        addresses.push(line.trim_start_matches(['!', ' ']));
    } else if heading == "rules" || heading.starts_with("group ") {
        if let ["group", id, ..] = words[..] {
            names.push(format!("the security group {id}"));
        }
        let options =
            words.windows(2).filter(|pair| ["source", "dest"].contains(&pair[0].trim_start_matches('-')));
        addresses.extend(options.flat_map(|pair| pair[1].split(',')));
    }
    for address in addresses {
        let (kind, scoped) =
            address.strip_prefix('+').map_or(("the alias", address), |set| ("the IP set", set));
        let (scope, id) = scoped.split_once('/').unwrap_or(("", scoped));
        let name = format!("{kind} {id}");
        let is_name = id.starts_with(char::is_alphabetic) && !id.contains([':', '.']);
        if !is_name || scope == "guest" || scope.is_empty() && own_objects.contains_key(&name) {
            continue;
        }
        let vnet = VNET_SETS.iter().find_map(|suffix| id.strip_suffix(suffix));
        names.extend(vnet.filter(|_| scope != "dc" && scoped != address).map(|id| format!("the VNet {id}")));
        names.extend((scope != "sdn").then_some(name));
    }
    names
}
