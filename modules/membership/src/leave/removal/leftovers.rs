//! Finds and removes what a node leaves behind on a member and in /etc/pve: its directory, its root key, its host keys,
//! and its name in HA rules and groups. Only exact matches are removed, and the rest of each file is preserved.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::known_hosts;
use host::paths::{MAINTENANCE, NONCES};
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;

use super::{NodeKeys, Request, keys};
use crate::credential::authorized_keys;
use crate::revoked_keys;

/// The HA files that contain node lists: rules since PVE 9, groups in earlier releases.
const HA_FILES: [&str; 2] = ["/etc/pve/ha/rules.cfg", "/etc/pve/ha/groups.cfg"];
/// The lock that Proxmox VE holds while it changes the HA files (PVE/HA/Config.pm, `cfs_lock_domain`).
const HA_LOCK: &str = "domain-ha";
/// Files that may refer to a node for reasons that only the administrator knows, each with the keys that hold node
/// names. Such references are reported, but not removed.
const REPORTED_ONLY: [(&str, &[&str]); 3] = [
    ("/etc/pve/storage.cfg", &["nodes"]),
    ("/etc/pve/jobs.cfg", &["node"]),
    ("/etc/pve/replication.cfg", &["target", "source"]),
];

/// The files and entries that a node has left behind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    /// The path of the node's directory in /etc/pve, and the names of its entries.
    pub directory: Option<(String, Vec<String>)>,
    /// The paths of this collection's records of the node: its nonce, and the record of its maintenance.
    pub records: Vec<String>,
    /// Edits to the files that refer to the node.
    pub edits: Vec<Edit>,
    /// The node's SSH keys that are authorised for root.
    pub keys: NodeKeys,
    /// Warnings about leftovers that are not removed.
    pub warnings: Vec<String>,
}

/// A change to a file that refers to the node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Edit {
    /// Path of the file.
    pub path: String,
    /// The current content.
    pub before: Vec<u8>,
    /// The content without the references to the node.
    pub after: Vec<u8>,
}

impl Leftovers {
    /// Whether there is nothing to remove.
    pub fn is_clean(&self) -> bool {
        self.paths().is_empty()
    }

    /// Whether any leftover is stored in /etc/pve, where removing it requires quorum.
    pub fn any_in_pmxcfs(&self) -> bool {
        self.paths().iter().any(|path| path.starts_with("/etc/pve/"))
    }

    /// Returns all file edits, including those for SSH keys.
    pub fn all_edits(&self) -> impl Iterator<Item = &Edit> {
        self.keys.file_edits.iter().chain(&self.keys.record_edit).chain(&self.edits)
    }

    /// Returns the paths of all leftovers.
    pub fn paths(&self) -> Vec<&str> {
        let files = self.all_edits().map(|edit| edit.path.as_str());
        let directory = self.directory.as_ref().map(|(path, _)| path.as_str()).into_iter();
        directory.chain(self.records.iter().map(String::as_str)).chain(files).collect()
    }
}

/// Finds what the requested node has left behind, under its name or any of its `addresses`.
pub(super) fn find(node: &Node, request: &Request, addresses: &[String]) -> anyhow::Result<Leftovers> {
    let name = request.name.as_str();
    let keys = keys::find(node, request, addresses)?;
    let mut leftovers = Leftovers { warnings: keys.warnings.clone(), keys, ..Leftovers::default() };
    let directory = format!("/etc/pve/nodes/{name}");
    if node.exists(&directory) {
        let entries = node.list(&directory)?;
        leftovers.directory = Some((directory, entries));
    }
    // A node that rejoins keeps its maintenance, and its place in the configuration of the cluster.
    let maintenance = (!request.rejoins).then(|| format!("{MAINTENANCE}/{name}.json"));
    let records = [format!("{NONCES}/{name}")].into_iter().chain(maintenance);
    leftovers.records = records.filter(|path| node.exists(path)).collect();
    let hosts: Vec<String> =
        std::iter::once(name).chain(addresses.iter().map(String::as_str)).map(str::to_owned).collect();
    for path in known_hosts::FILES {
        // A symbolic link points either to a file that is checked under its own name, or to a file that this collection
        // must not edit.
        if !node.files().is_symlink(path) {
            leftovers.plan_edit(node, path, |content| known_hosts::remove_hosts(content, &hosts))?;
        }
    }
    if request.rejoins {
        return Ok(leftovers);
    }
    for path in HA_FILES {
        let (mut sections, file) = (Vec::new(), path.rsplit('/').next().unwrap_or(path));
        leftovers.plan_edit(node, path, |content| {
            let text = String::from_utf8_lossy(content);
            let (after, sole_node_sections) = without_node(&text, name);
            sections = sole_node_sections;
            (after != text).then(|| after.into_bytes())
        })?;
        leftovers.warnings.extend(sections.iter().map(|section| {
            format!("{file}: {section:?} lists no node other than {name:?} and is left unchanged: edit or remove it")
        }));
    }
    for (path, keys) in REPORTED_ONLY {
        let text = node.read(path)?.unwrap_or_default();
        if text.lines().any(|line| refers_to(line, keys, name)) {
            leftovers.warnings.push(format!("{path} refers to {name:?} and is left unchanged"));
        }
    }
    Ok(leftovers)
}

impl Leftovers {
    fn plan_edit(
        &mut self,
        node: &Node,
        path: &str,
        edit: impl FnOnce(&[u8]) -> Option<Vec<u8>>,
    ) -> anyhow::Result<()> {
        let Some(before) = node.pmxcfs().read_bytes(path)? else { return Ok(()) };
        if let Some(after) = edit(&before) {
            self.edits.push(Edit { path: path.to_owned(), before, after });
        }
        Ok(())
    }
}

/// Removes what a node has left behind, and returns the affected paths.
pub(super) fn clean(node: &Node, request: &Request, deadline: Deadline) -> anyhow::Result<Vec<String>> {
    let leftovers = find(node, request, &request.addresses)?;
    // Update the record first. Once a key is deleted from the shared file, the other members may have no other way to
    // identify it.
    revoked_keys::record(node, &request.name, &leftovers.keys.to_record)?;
    let revocation = authorized_keys::revoke(
        node,
        &leftovers.keys.to_revoke,
        &keys::source_addresses(&request.addresses),
        deadline,
    )?;
    if let Some((path, _)) = &leftovers.directory {
        node.files().remove_dir_all(path).with_context(|| format!("cannot remove {path:?}"))?;
    }
    for path in &leftovers.records {
        node.remove(path)?;
    }
    let is_ha_file = |edit: &&Edit| HA_FILES.contains(&edit.path.as_str());
    for edit in leftovers.edits.iter().filter(|edit| !is_ha_file(edit)) {
        apply_edit(node, edit)?;
    }
    if leftovers.edits.iter().any(|edit| is_ha_file(&edit)) {
        let lock = ClusterLock::acquire(node, HA_LOCK, deadline.within(node, Duration::from_secs(30)))?;
        for edit in find(node, request, &request.addresses)?.edits.iter().filter(is_ha_file) {
            apply_edit(node, edit)?;
        }
        drop(lock);
    }
    ensure!(
        revocation.remaining.is_empty(),
        "{:?} can still log in as root on {}: delete its key from {}, and run this again",
        request.name,
        request.own_name,
        revocation.remaining.join(", ")
    );
    Ok(leftovers.paths().into_iter().map(str::to_owned).collect())
}

fn apply_edit(node: &Node, edit: &Edit) -> anyhow::Result<()> {
    let mode =
        node.files().metadata(&edit.path).with_context(|| format!("cannot access {:?}", edit.path))?.mode;
    let mode = if mode & 0o004 == 0 { FileMode::Private } else { FileMode::Public };
    node.write(&edit.path, &edit.after, mode).map(drop)
}

/// Removes a node from the node lists (`nodes pve1:2,pve2`) of a section file. Also returns the headings of the
/// sections that list no other node. These are left unchanged, because only the administrator can decide what an empty
/// list should mean.
fn without_node(text: &str, name: &str) -> (String, Vec<String>) {
    let (mut after, mut sole_node_sections, mut heading) =
        (String::with_capacity(text.len()), Vec::new(), "");
    for line in text.split_inclusive('\n') {
        if !line.starts_with([' ', '\t']) {
            heading = line.trim();
        }
        match parse_node_list(line, &["nodes"]) {
            Some(nodes) if nodes.iter().any(|node| is_entry_for(node, name)) => {
                let others: Vec<&str> =
                    nodes.iter().copied().filter(|node| !is_entry_for(node, name)).collect();
                if others.is_empty() {
                    sole_node_sections.push(heading.to_owned());
                    after.push_str(line);
                    continue;
                }
                let indent = &line[..line.len() - line.trim_start().len()];
                let line_ending = if line.ends_with('\n') { "\n" } else { "" };
                after.push_str(&format!("{indent}nodes {}{line_ending}", others.join(",")));
            }
            _ => after.push_str(line),
        }
    }
    (after, sole_node_sections)
}

fn refers_to(line: &str, keys: &[&str], name: &str) -> bool {
    parse_node_list(line, keys).is_some_and(|nodes| nodes.iter().any(|node| is_entry_for(node, name)))
}

/// Returns the nodes listed on a property line, if its key is one of `keys`.
fn parse_node_list<'a>(line: &'a str, keys: &[&str]) -> Option<Vec<&'a str>> {
    let (key, value) = line.strip_prefix([' ', '\t'])?.trim().split_once(' ')?;
    keys.contains(&key).then(|| value.split(',').map(str::trim).collect())
}

/// Whether a list entry refers to the node `name`. The entry may include a priority, as in `pve1:2`.
fn is_entry_for(entry: &str, name: &str) -> bool {
    entry.split(':').next() == Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RULES: &str = "node-affinity: near\n\tresources vm:100\n\tnodes pve1:2,pve4:1\n\tstrict 0\n\nnode-affinity: only\n\t\
                         resources vm:101\n\tnodes pve4\n\nresource-affinity: together\n\tresources vm:100,vm:101\n\tcomment \
                         nodes pve4\n";

    #[test]
    fn a_node_is_removed_only_from_lists_that_contain_other_nodes() {
        let (after, sole_node_sections) = without_node(RULES, "pve4");
        assert_eq!(after, RULES.replace("pve1:2,pve4:1", "pve1:2"));
        assert_eq!(sole_node_sections, ["node-affinity: only"]);
        assert_eq!(without_node(RULES, "pve"), (RULES.to_owned(), Vec::new()));
    }

    #[test]
    fn references_to_a_node_are_matched_by_key_and_exact_name() {
        assert!(refers_to("\tnodes pve1,pve4\n", &["nodes"], "pve4"));
        for line in ["\tnodes pve41\n", "\tcontent pve4\n", "nodes: pve4\n", ""] {
            assert!(!refers_to(line, &["nodes"], "pve4"), "{line}");
        }
    }
}
