//! Finds the root SSH keys of a member's previous installation. Proxmox VE only ever adds keys to the shared file, so
//! anyone with the old boot disk would otherwise keep root access to every member.

use std::collections::BTreeSet;

use formats::root_keys;
use host::{FileKind, Node};
use repair::trust::member_keys;
use tools::root_access::{self, Entry};

/// Returns root's public keys on this node, in base64. One of them may be the controller's key.
pub fn local_public_keys(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut keys = Vec::new();
    for name in node.list("/root/.ssh")?.iter().filter(|name| name.ends_with(".pub")) {
        let path = format!("/root/.ssh/{name}");
        if !node.files().metadata(&path).is_ok_and(|metadata| metadata.kind == FileKind::File) {
            continue;
        }
        let text = node.read(&path)?.unwrap_or_default();
        keys.extend(root_keys::effective_lines(&text).iter().map(|line| line.key.to_owned()));
    }
    Ok(keys)
}

/// Returns the keys that this node authorises for the given members, except for the members' current keys. A key is a
/// member's if it has the comment `root@NAME`, or if it is recorded for that member and no other member uses it.
pub fn stale_keys(node: &Node, names: &[String], current_keys: &[String]) -> anyhow::Result<Vec<String>> {
    let (files, mut keys) = (root_access::key_files(node, &[])?, BTreeSet::new());
    let (entries, record) = (files.entries(node)?, member_keys::Record::read(node)?);
    // Nodes that were cloned from one image have the same key.
    let mut in_use: Vec<String> = Vec::new();
    for member in observe::shared_conf(node)?.unwrap_or_default().nodes() {
        if names.contains(&member.name) {
            continue;
        }
        match record.current_key_of(&member.name) {
            Some(fingerprint) => in_use.push(fingerprint),
            None => {
                let own_entries = entries.iter().filter(|entry| entry.host() == Some(member.name.as_str()));
                in_use.extend(own_entries.filter_map(Entry::fingerprint));
            }
        }
    }
    for name in names {
        let mut recorded = record.keys_of(name);
        recorded.retain(|fingerprint| !in_use.contains(fingerprint));
        let is_recorded =
            |entry: &&Entry| entry.fingerprint().is_some_and(|fingerprint| recorded.contains(&fingerprint));
        keys.extend(entries.iter().filter(is_recorded).map(|entry| entry.key.clone()));
        keys.extend(files.keys_of_node(node, name)?);
    }
    Ok(keys.into_iter().filter(|key| !current_keys.contains(key)).collect())
}
