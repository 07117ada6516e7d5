//! The cluster's record of the root keys that were revoked when their nodes were removed. The record identifies such a
//! key after it has been deleted from the shared authorized_keys: in a member's own files, on a member that was
//! offline, or after `pvecm updatecerts` has merged it back.

use std::collections::BTreeSet;

use formats::root_keys::SHARED;
use host::{FileMode, Node};
use tools::root_access::{self, Entry};
use tools::{names, ssh_keys};

/// Path of the record. Each line holds the fingerprint of a key and the name of its node.
pub const RECORD_PATH: &str = "/etc/pve/priv/sddc-pve/revoked-keys";

/// A key of a former member that this node still accepts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FormerKey {
    /// Name of the former member.
    pub node: String,
    /// The authorized_keys entry that grants the access.
    pub entry: Entry,
}

/// Adds the base64-encoded keys of the node `name` to the record. Call this before revoking the keys, and on only one
/// member at a time.
pub fn record(node: &Node, name: &str, keys: &[String]) -> anyhow::Result<()> {
    let before = read(node)?;
    let after = with_keys(&before, name, keys);
    if after != before {
        node.create_private_dir("/etc/pve/priv/sddc-pve")?;
        node.write(RECORD_PATH, after.as_bytes(), FileMode::Private)?;
    }
    Ok(())
}

/// Returns the keys of former members that this node still accepts: recorded keys, and keys whose comment refers to a
/// node that was deleted manually. `members` are the cluster's current nodes.
pub fn still_authorised(node: &Node, members: &BTreeSet<&str>) -> anyhow::Result<Vec<FormerKey>> {
    let record = read(node)?;
    let mut deleted_nodes = observe::known_node_names(node)?;
    deleted_nodes.retain(|name| !members.contains(name.as_str()));
    if record.is_empty() && deleted_nodes.is_empty() {
        return Ok(Vec::new());
    }
    let own_name = names::own_name(node)?;
    let own_keys = root_access::own_fingerprints(node, &own_name)?;
    let entries = root_access::key_files(node, &[])?.entries(node)?;
    let former_owner = |entry: &Entry| {
        let fingerprint = entry.fingerprint().unwrap_or_default();
        if own_keys.contains(&fingerprint) {
            return None;
        }
        // A node may rejoin with the same key. Only that node can tell its current key from the key of its former
        // installation.
        let is_shared = || entries.iter().any(|other| other.path == SHARED && other.key == entry.key);
        let has_rejoined = |name: &str| name != own_name && members.contains(name) && is_shared();
        let recorded = parse_record(&record)
            .filter(|(recorded_fingerprint, _)| *recorded_fingerprint == fingerprint)
            .last();
        let recorded = recorded.map(|(_, name)| name).filter(|name| !has_rejoined(name));
        recorded.or(entry.host().filter(|host| deleted_nodes.contains(*host))).map(str::to_owned)
    };
    Ok(entries
        .iter()
        .filter_map(|entry| Some(FormerKey { node: former_owner(entry)?, entry: entry.clone() }))
        .collect())
}

/// Reads the record. A missing record is treated as empty.
pub fn read(node: &Node) -> anyhow::Result<String> {
    Ok(node.pmxcfs().read(RECORD_PATH)?.unwrap_or_default())
}

/// Parses the record into pairs of fingerprint and node name.
pub fn parse_record(record: &str) -> impl Iterator<Item = (&str, &str)> {
    record.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        Some((fields.next()?, fields.next()?))
    })
}

/// Returns the record with the given keys of the node `name` added, unless it already has them.
pub fn with_keys(record: &str, name: &str, keys: &[String]) -> String {
    let mut text = record.to_owned();
    for fingerprint in keys.iter().filter_map(|key| ssh_keys::fingerprint_of(key)) {
        if !parse_record(&text).any(|pair| pair == (fingerprint.as_str(), name)) {
            let separator = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
            text.push_str(&format!("{separator}{fingerprint} {name}\n"));
        }
    }
    text
}
