//! Normalises the properties of configuration objects and compares two objects. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use formats::list;
use formats::section_file::Section;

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
    let keys: BTreeSet<_> = own.keys().chain(cluster.keys()).collect();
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

/// Returns the properties of a section. The given keys are booleans, which Proxmox VE ignores unless they are valid.
pub(super) fn of(section: &Section, is_boolean: impl Fn(&str) -> bool) -> Properties {
    let mut properties = Properties::new();
    for (key, values) in section.to_map() {
        if is_boolean(&key) {
            properties.extend(section.flag(&key).map(|flag| (key, u8::from(flag).to_string())));
        } else {
            for value in values.lines() {
                append(&mut properties, &key, value);
            }
        }
    }
    properties
}

/// Adds a value. The values of a repeated key are stored as sorted lines.
pub(super) fn append(properties: &mut Properties, key: &str, value: &str) {
    let mut values: Vec<_> =
        properties.get(key).into_iter().flat_map(|old| old.lines()).chain([value]).collect();
    values.sort_unstable();
    let joined = values.join("\n");
    properties.insert(key.to_owned(), joined);
}

/// Sorts and deduplicates a list whose order is irrelevant.
pub(super) fn sorted(text: &str) -> String {
    Vec::from_iter(list::items(text).collect::<BTreeSet<_>>()).join(",")
}

/// Normalises any spelling of a boolean to `1` or `0`. Other values are returned unchanged.
pub(super) fn boolean(value: &str) -> &str {
    formats::boolean::parse(value).map_or(value, |is_on| if is_on { "1" } else { "0" })
}
