//! Normalises the properties of configuration objects and compares two objects. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

/// The property values of one object, by key.
pub(super) type Properties = BTreeMap<String, String>;

/// The maximum number of differences that a message lists.
const MAX_LISTED: usize = 4;

/// A key whose value differs between the joining node and the cluster.
pub(super) struct Difference<'p> {
    pub key: &'p str,
    pub own: Option<&'p str>,
    pub cluster: Option<&'p str>,
}

impl Difference<'_> {
    /// Describes the difference, including both values.
    pub fn describe(&self) -> String {
        let [cluster, own] = [self.cluster, self.own].map(|value| value.unwrap_or("not set"));
        format!("{}: {cluster} in the cluster, {own} on this node", self.key)
    }

    /// Describes the difference without the values, which may be secret.
    pub fn describe_key(&self) -> String {
        match (self.own, self.cluster) {
            (Some(_), None) => format!("{} exists only on this node", self.key),
            (None, _) => format!("{} exists only in the cluster", self.key),
            _ => format!("{} differs", self.key),
        }
    }
}

/// Returns the differences across all keys that occur on either side.
pub(super) fn differences<'p>(own: &'p Properties, cluster: &'p Properties) -> Vec<Difference<'p>> {
    let keys = BTreeSet::from_iter(own.keys().chain(cluster.keys()));
    let candidates = keys.into_iter().map(|key| Difference {
        key,
        own: own.get(key).map(String::as_str),
        cluster: cluster.get(key).map(String::as_str),
    });
    candidates.filter(|difference| difference.own != difference.cluster).collect()
}

/// Joins descriptions of differences for a message.
pub(super) fn summary(descriptions: &[String]) -> String {
    match descriptions.split_at_checked(MAX_LISTED) {
        Some((first, rest @ [_, ..])) => format!("{}; and {} more", first.join("; "), rest.len()),
        _ => descriptions.join("; "),
    }
}

/// Parses a line within a section into key and value. A key without a value is an enabled flag (PVE/SectionConfig.pm).
pub(super) fn entry(line: &str) -> Option<(&str, &str)> {
    let line = line.strip_prefix([' ', '\t'])?.trim();
    let (key, value) = line.split_once([' ', '\t']).unwrap_or((line, "1"));
    (!key.is_empty() && !key.starts_with('#')).then_some((key, value.trim()))
}

/// Parses the properties of a section.
pub(super) fn parse_section(section: &str) -> Properties {
    let mut properties = Properties::new();
    section.lines().filter_map(entry).for_each(|(key, value)| append(&mut properties, key, value));
    properties
}

/// Adds a value. The values of a repeated key are stored as sorted lines.
pub(super) fn append(properties: &mut Properties, key: &str, value: &str) {
    let mut values =
        Vec::from_iter(properties.get(key).into_iter().flat_map(|old| old.lines()).chain([value]));
    values.sort_unstable();
    let joined = values.join("\n");
    properties.insert(key.to_owned(), joined);
}

/// Splits a list at any of the separators that Proxmox VE accepts.
pub(super) fn items(list: &str) -> impl Iterator<Item = &str> {
    list.split([',', ';', ' ', '\t']).filter(|item| !item.is_empty())
}

/// Sorts and deduplicates a list whose order is irrelevant.
pub(super) fn sorted(list: &str) -> String {
    Vec::from_iter(BTreeSet::from_iter(items(list))).join(",")
}

/// Normalises any spelling of a boolean to `1` or `0` (PVE/JSONSchema.pm, `parse_boolean`). Other values are returned
/// unchanged.
pub(super) fn boolean(value: &str) -> &str {
    match value.to_lowercase().as_str() {
        "on" | "yes" | "true" => "1",
        "off" | "no" | "false" => "0",
        _ => value,
    }
}

/// Returns the value of an option in a property string, such as `storage` in `enabled=1,storage=fast`.
pub(super) fn option<'v>(value: &'v str, name: &str) -> Option<&'v str> {
    value.split(',').find_map(|part| part.trim().strip_prefix(name)?.strip_prefix('='))
}
