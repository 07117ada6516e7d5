//! Finds and removes what a node leaves behind on a member and in /etc/pve: its directory, its root key, its host keys,
//! and its name in the cluster's settings. Only exact matches are removed, and the rest of each file is preserved.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use formation::credential::authorized_keys;
use formats::etc_pve::{self, Kind, Subject, Syntax};
use formats::{encoding, known_hosts, replication, text};
use host::paths::{AWAITING_DISKS, MAINTENANCE, NONCES, REPLACEMENTS};
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;
use repair::trust::revoked_keys;

use super::{NodeKeys, Request, keys, references};

/// What can refer to a node.
const SUBJECTS: [Subject; 4] = [Subject::Node, Subject::BoundNode, Subject::Address, Subject::Host];

/// The files and entries that a node has left behind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Leftovers {
    /// The path of the node's directory in /etc/pve, and the names of its entries.
    pub directory: Option<(String, Vec<String>)>,
    /// The paths of this collection's records of the node: its nonce, its maintenance, and the jobs that replace its replicas.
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
    let directories = [MAINTENANCE, REPLACEMENTS].into_iter().filter(|_| !request.rejoins);
    let records = directories.map(|directory| format!("{directory}/{name}.json"));
    let awaiting_disks = (!request.rejoins).then(|| format!("{AWAITING_DISKS}/{name}"));
    let records = [format!("{NONCES}/{name}")].into_iter().chain(records).chain(awaiting_disks);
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
    let files = observe::etc_pve::files(node)?;
    for path in &files {
        if !etc_pve::can_mention(path, &SUBJECTS) {
            continue;
        }
        let before = node.pmxcfs().read_bytes(path)?.unwrap_or_default();
        let (after, warnings) = references::without_node(node, path, &before, request)?;
        leftovers.warnings.extend(warnings);
        if etc_pve::kind(path) != Some(Kind::Placement) {
            leftovers.warnings.extend(reference_warning(node, path, &after, request, addresses)?);
        }
        if after != before {
            leftovers.edits.push(Edit { path: path.clone(), before, after });
        }
    }
    leftovers.warnings.extend(etc_pve::list_unknown(&files).map(|list| {
        format!("this collection does not know {list}: check these files for references to a removed node")
    }));
    Ok(leftovers)
}

/// Returns a warning if a file refers to the node. Only the administrator knows what should take the node's place.
fn reference_warning(
    node: &Node,
    path: &str,
    content: &[u8],
    request: &Request,
    addresses: &[String],
) -> anyhow::Result<Option<String>> {
    let name = request.name.as_str();
    // The applied SDN configuration is a copy of files that are reported themselves.
    if etc_pve::syntax(path) == Syntax::AppliedSdn {
        return Ok(None);
    }
    let is_node = |value: &str| {
        let is_own = |found: IpAddr| addresses.iter().any(|address| address.parse() == Ok(found));
        // A network may be written with the address of any host in it.
        value == name || !value.contains('/') && text::addresses(value).iter().any(|it| is_own(it.addr()))
    };
    let mentions = etc_pve::mentions(path, &encoding::decode(content), &SUBJECTS).into_iter();
    let mut entries: Vec<_> = mentions.filter(|it| is_node(&it.value)).map(|it| it.entry).collect();
    entries.dedup();
    // Proxmox VE itself corrects the source of a job whose guest has moved (PVE/ReplicationState.pm, `job_status`).
    if path == replication::JOBS {
        let ids = if request.retires { Vec::new() } else { observe::replicas::job_ids_to(node, name)? };
        entries.retain(|entry| ids.iter().any(|id| entry.ends_with(&format!(" {id}"))));
    }
    let apply = if path.starts_with("/etc/pve/sdn/") { ", and apply SDN" } else { "" };
    Ok((!entries.is_empty()).then(|| {
        format!(
            "{path} still refers to {name:?} or its address in {}: remove the node there{apply}",
            entries.join(", ")
        )
    }))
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
    for edit in &leftovers.edits {
        let Some(lock) = etc_pve::lock(&edit.path) else {
            apply_edit(node, edit)?;
            continue;
        };
        let _lock = ClusterLock::acquire(node, &lock, deadline.within(node, Duration::from_secs(30)))?;
        // The file may have changed while this process waited for the lock.
        let current = find(node, request, &request.addresses)?.edits;
        current.iter().filter(|other| other.path == edit.path).try_for_each(|edit| apply_edit(node, edit))?;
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
