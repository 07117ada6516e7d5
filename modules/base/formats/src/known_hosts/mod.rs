//! Finds and repairs lines in known_hosts files (sshd(8), SSH_KNOWN_HOSTS FILE FORMAT) that conflict with verified host
//! keys.
//!
//! Hosts are matched by exact name or address, including hashed entries, and never by pattern. All other lines are
//! preserved byte for byte.

use std::net::IpAddr;

use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;

use crate::base64;
use crate::facts::{HostKey, NodeFacts};
use crate::inventory::DesiredNode;

/// The files in which `ssh` looks up hosts for root: the cluster-wide file, the two system files, which may be links to
/// it, and root's own two files.
pub const FILES: [&str; 5] = [
    CLUSTER_FILE,
    "/etc/ssh/ssh_known_hosts",
    "/etc/ssh/ssh_known_hosts2",
    "/root/.ssh/known_hosts",
    "/root/.ssh/known_hosts2",
];
/// The cluster-wide file. Older versions of Proxmox VE merged all keys into it, and `pvecm create` still creates it.
pub const CLUSTER_FILE: &str = "/etc/pve/priv/known_hosts";

/// A node and its verified host keys.
#[derive(Clone, Debug, Default)]
pub struct Identity {
    /// The node name.
    pub node: String,
    /// The exact names and addresses by which `ssh` may connect to the node.
    pub names: Vec<String>,
    /// The node's host keys.
    pub keys: Vec<HostKey>,
}

/// An entry that associates a node's name with a key that the node does not have.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Conflict {
    /// The line number, starting at 1.
    pub line: usize,
    /// The affected node.
    pub node: String,
    /// The key type.
    pub algorithm: String,
}

/// A repaired file and the conflicts that were found in it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Repaired {
    /// The new content.
    pub content: Vec<u8>,
    /// The conflicts that were resolved.
    pub conflicts: Vec<Conflict>,
}

/// The parts of a line that associates hosts with a key.
struct Entry<'a> {
    indent: &'a str,
    hosts: &'a str,
    algorithm: &'a str,
    key: &'a str,
    trailer: &'a str,
}

impl Identity {
    /// Builds a node's identity from the inventory and its facts. It includes the addresses that the node's name
    /// resolves to, except loopback addresses.
    pub fn new(node: &DesiredNode, facts: &NodeFacts) -> Self {
        let mut identity = Self { node: node.name.clone(), names: Vec::new(), keys: facts.host_keys.clone() };
        for name in [&node.name, &node.address, &facts.hostname].into_iter().chain(&facts.name_addresses) {
            identity.add_name(name);
        }
        node.links().iter().for_each(|link| identity.add_name(&link.address));
        identity
    }

    /// Adds a name or address, unless it does not identify a single host.
    pub fn add_name(&mut self, name: &str) {
        let name = name.to_ascii_lowercase();
        if identifies_one_host(&name) && !self.names.contains(&name) {
            self.names.push(name);
        }
    }
}

fn identifies_one_host(name: &str) -> bool {
    let is_literal = !name.is_empty() && name != "localhost" && !name.contains(['*', '?', '!', ',', '|']);
    is_literal
        && !name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback() || address.is_unspecified())
}

/// Returns the content with all conflicts resolved, or `None` if there are none.
///
/// A wrong key is replaced with the correct one, or removed if the correct one is already listed. An entry is not a
/// conflict if the node has no key of that type.
pub fn repair(content: &[u8], identities: &[Identity]) -> Option<Repaired> {
    let lines: Vec<&[u8]> = content.split_inclusive(|byte| *byte == b'\n').collect();
    // Collect the names and keys that are already correct, so that no entry is written twice.
    let mut correct_entries: Vec<(&str, &str)> = Vec::new();
    for entry in lines.iter().filter_map(|line| parse(line)) {
        for host in entry.hosts.split(',') {
            if let Some((identity, name)) = owner(host, identities)
                && let Some(key) = identity.keys.iter().find(|key| key.key == entry.key)
            {
                correct_entries.push((name, &key.key));
            }
        }
    }
    let mut repaired = Repaired { content: Vec::with_capacity(content.len()), conflicts: Vec::new() };
    for (index, line) in lines.iter().enumerate() {
        match parse(line).and_then(|entry| replacement(&entry, identities, &mut correct_entries)) {
            None => repaired.content.extend_from_slice(line),
            Some((texts, node, algorithm)) => {
                repaired.content.extend_from_slice(texts.join("\n").as_bytes());
                if !texts.is_empty() && line.ends_with(b"\n") {
                    repaired.content.push(b'\n');
                }
                repaired.conflicts.push(Conflict { line: index + 1, node, algorithm });
            }
        }
    }
    (!repaired.conflicts.is_empty()).then_some(repaired)
}

/// Returns the content without the given exact names and addresses, or `None` if it contains none of them. A line is
/// removed if no other host remains on it.
pub fn remove_hosts(content: &[u8], names: &[String]) -> Option<Vec<u8>> {
    let mut output = Vec::with_capacity(content.len());
    for line in content.split_inclusive(|byte| *byte == b'\n') {
        let Some(entry) = parse(line) else {
            output.extend_from_slice(line);
            continue;
        };
        let is_retained = |host: &&str| !names.iter().any(|name| host_matches(host, name));
        let remaining_hosts: Vec<&str> = entry.hosts.split(',').filter(is_retained).collect();
        if remaining_hosts.len() == entry.hosts.split(',').count() {
            output.extend_from_slice(line);
        } else if !remaining_hosts.is_empty() {
            let Entry { indent, algorithm, key, trailer, .. } = entry;
            output.extend_from_slice(
                format!("{indent}{} {algorithm} {key}{trailer}", remaining_hosts.join(",")).as_bytes(),
            );
            output.extend(line.ends_with(b"\n").then_some(b'\n'));
        }
    }
    (output != content).then_some(output)
}

/// For a line with a wrong key, returns its replacement lines, the affected nodes and the key type. Returns `None` for
/// any other line.
fn replacement<'a>(
    entry: &Entry<'_>,
    identities: &'a [Identity],
    correct_entries: &mut Vec<(&'a str, &'a str)>,
) -> Option<(Vec<String>, String, String)> {
    let (mut unchanged_hosts, mut mismatched) = (Vec::new(), Vec::new());
    for host in entry.hosts.split(',') {
        match owner(host, identities)
            .and_then(|(identity, name)| Some((identity, name, correct_key(identity, entry)?)))
        {
            Some((identity, name, key)) => mismatched.push((host, identity, name, key)),
            None => unchanged_hosts.push(host),
        }
    }
    let mut nodes: Vec<&str> = mismatched.iter().map(|(_, identity, ..)| identity.node.as_str()).collect();
    nodes.dedup();
    if nodes.is_empty() {
        return None;
    }
    let line = |hosts: &[&str], key: &str| {
        let Entry { indent, algorithm, trailer, .. } = entry;
        format!("{indent}{} {algorithm} {key}{trailer}", hosts.join(","))
    };
    let mut texts = Vec::new();
    if !unchanged_hosts.is_empty() {
        texts.push(line(&unchanged_hosts, entry.key));
    }
    let mut groups: Vec<(&str, Vec<&str>)> = Vec::new();
    for (host, _, name, key) in &mismatched {
        let name_and_key = (*name, key.key.as_str());
        if correct_entries.contains(&name_and_key) {
            continue;
        }
        correct_entries.push(name_and_key);
        match groups.iter_mut().find(|(group_key, _)| *group_key == key.key) {
            Some((_, hosts)) => hosts.push(host),
            None => groups.push((&key.key, vec![host])),
        }
    }
    texts.extend(groups.iter().map(|(key, hosts)| line(hosts, key)));
    Some((texts, nodes.join(", "), entry.algorithm.to_owned()))
}

/// Returns the node's key that should replace the one in `entry`, or `None` if the entry is correct or the node has no
/// key of that type.
fn correct_key<'a>(identity: &'a Identity, entry: &Entry<'_>) -> Option<&'a HostKey> {
    let mut same_type = identity.keys.iter().filter(|key| key.algorithm == entry.algorithm).peekable();
    let first = same_type.peek().copied();
    if same_type.any(|key| key.key == entry.key) { None } else { first }
}

/// Returns the node that a host field refers to and the name that matched. A name that belongs to more than one node
/// matches none.
fn owner<'a>(host: &str, identities: &'a [Identity]) -> Option<(&'a Identity, &'a str)> {
    let mut owners = identities.iter().filter_map(|identity| {
        Some((identity, identity.names.iter().find(|name| host_matches(host, name))?.as_str()))
    });
    let first = owners.next()?;
    owners.next().is_none().then_some(first)
}

/// Returns whether a host field matches `name`, either literally or in hashed form (`HashKnownHosts`):
/// `|1|salt|HMAC-SHA1`.
fn host_matches(host: &str, name: &str) -> bool {
    let Some(hashed) = host.strip_prefix("|1|") else { return host.eq_ignore_ascii_case(name) };
    let parts =
        hashed.split_once('|').and_then(|(salt, hash)| Some((base64::decode(salt)?, base64::decode(hash)?)));
    parts.is_some_and(|(salt, hash)| {
        let mac = Hmac::<Sha1>::new_from_slice(&salt).expect("HMAC accepts keys of any length");
        mac.chain_update(name).verify_slice(&hash).is_ok()
    })
}

/// Parses an entry. Returns `None` for comments, markers (`@revoked`, `@cert-authority`), invalid UTF-8 and malformed
/// lines, so that they are preserved.
fn parse(line: &[u8]) -> Option<Entry<'_>> {
    let text = std::str::from_utf8(line.strip_suffix(b"\n").unwrap_or(line)).ok()?;
    let body = text.trim_start_matches([' ', '\t']);
    if body.starts_with(['#', '@']) {
        return None;
    }
    let (hosts, rest) = body.split_once([' ', '\t'])?;
    let (algorithm, rest) = rest.trim_start_matches([' ', '\t']).split_once([' ', '\t'])?;
    let rest = rest.trim_start_matches([' ', '\t']);
    let (key, trailer) = rest.split_at(rest.find([' ', '\t', '\r']).unwrap_or(rest.len()));
    let indent = &text[..text.len() - body.len()];
    (!key.is_empty()).then_some(Entry { indent, hosts, algorithm, key, trailer })
}

#[cfg(test)]
mod tests;
