//! Creates an archive of a running cluster, without changing anything.
//!
//! The archive contains the files in /etc/pve rather than the pmxcfs database. Files can be read without Proxmox VE,
//! and a restored database would either be replaced by the database of a surviving member or overwrite a newer one.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::AUTHKEY;
use formats::etc_pve::{self, Kind};
use host::{Deadline, Node, Progress};
use operation::audit::format_utc;
use operation::journal::unix_seconds;
use tools::{names, packages};

use crate::archive::{self, Archive, CLUSTER_FS_PATH, Entries, Manifest};
use crate::member_files;

/// The reason for leaving out a file of /etc/pve.
const INVALID_NAME: &str = "a file whose name is not valid UTF-8 and must be changed";
/// The maximum number of omitted files that a warning lists.
const MAX_LISTED: usize = 5;

/// The content of /etc/pve.
#[derive(Default)]
pub struct ClusterFiles {
    /// Everything that belongs in an archive.
    pub entries: Entries,
    /// The archive paths of the entries that cannot be read, because their names are not valid UTF-8.
    invalid_names: Vec<String>,
}

/// Creates the archive. Also returns warnings about the files that could not be included.
pub fn create_archive(
    node: &Node,
    cluster: &str,
    deadline: Deadline,
) -> anyhow::Result<(Archive, Vec<String>)> {
    let members = ensure_quorate(node, cluster)?;
    let (mut member_entries, mut omitted, mut warnings) = (Entries::new(), BTreeMap::new(), Vec::new());
    for name in members {
        match member_files::read(node, &name) {
            Ok(member) => {
                warnings.extend(omission_warning(&name, &member.omitted));
                let archived = |path: String| format!("nodes/{name}{path}");
                member_entries
                    .extend(member.files.into_iter().map(|(path, bytes)| (archived(path), Some(bytes))));
                omitted.extend(member.omitted.into_iter().map(|(path, reason)| (archived(path), reason)));
            }
            Err(error) => {
                warnings.push(format!(
                    "the archive does not contain the network and package settings of {name}: {error:#}"
                ));
                omitted.insert(format!("nodes/{name}"), "a member whose files could not be read".to_owned());
            }
        }
    }
    let ClusterFiles { mut entries, invalid_names } = consistent_snapshot(node, deadline)?;
    omitted.extend(invalid_names.into_iter().map(|path| (path, INVALID_NAME.to_owned())));
    // If this node lost quorum while reading, it may have missed changes made by other members.
    ensure_quorate(node, cluster)?;
    let key = node.read_bytes(AUTHKEY)?.with_context(|| format!("{AUTHKEY} is missing on this member"))?;
    entries.insert(archive::AUTHKEY.to_owned(), Some(key));
    entries.extend(member_entries);
    let version = packages::pve_version(node)?.unwrap_or_default().manager;
    let mut manifest =
        Manifest::new(cluster, format_utc(unix_seconds(node)), names::own_name(node)?, version);
    manifest.omitted = omitted;
    let archive = Archive { manifest, entries };
    warnings.extend(archive.missing_files_warnings());
    Ok((archive, warnings))
}

/// Returns the warning about a member's omitted files. A masked file has no content that could be missed.
fn omission_warning(name: &str, omitted: &BTreeMap<String, String>) -> Option<String> {
    let reported = omitted.iter().filter(|(_, reason)| *reason != member_files::MASKED);
    let mut lines: Vec<_> = reported.map(|(path, reason)| format!("{path:?} ({reason})")).collect();
    if lines.len() > MAX_LISTED {
        let count = lines.drain(MAX_LISTED..).count();
        lines.push(format!("and {count} more that its manifest.json lists"));
    }
    let lines = Some(lines.join(", ")).filter(|lines| !lines.is_empty())?;
    Some(format!("the archive contains the settings of {name}, except for {lines}"))
}

/// Fails unless this node is a quorate member of the cluster. Returns the names of all members.
pub fn ensure_quorate(node: &Node, cluster: &str) -> anyhow::Result<Vec<String>> {
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    ensure!(conf.cluster_name() == Some(cluster), "this node is not a member of cluster {cluster:?}");
    ensure!(
        observe::is_pmxcfs_quorate(node)?,
        "this node has no quorum, so its /etc/pve may be out of date: run sddc.pve.recover to diagnose the problem"
    );
    Ok(conf.nodes().into_iter().map(|member| member.name).collect())
}

/// Reads /etc/pve until two consecutive reads are identical. In that case nothing changed between the end of the first
/// read and the start of the second, so the result is a consistent snapshot.
fn consistent_snapshot(node: &Node, deadline: Deadline) -> anyhow::Result<ClusterFiles> {
    let mut latest = cluster_files(node)?;
    deadline.wait(
        node,
        "two consecutive reads of /etc/pve to be identical",
        Duration::from_millis(200),
        || {
            let previous = std::mem::replace(&mut latest, cluster_files(node)?);
            let (before, after) = (&previous.entries, &latest.entries);
            let mut paths = before.keys().chain(after.keys());
            Ok(match paths.find(|path| before.get(*path) != after.get(*path)).cloned() {
                Some(path) => Progress::Pending(format!("/{path} changed between the reads")),
                None => Progress::Done(previous),
            })
        },
    )
}

/// Reads everything in /etc/pve that belongs in an archive.
pub fn cluster_files(node: &Node) -> anyhow::Result<ClusterFiles> {
    let (mut files, mut directories) = (ClusterFiles::default(), vec![format!("/{CLUSTER_FS_PATH}")]);
    while let Some(directory) = directories.pop() {
        for name in node.pmxcfs().list(&directory)? {
            let path = format!("{directory}/{name}");
            // These have no meaning without the running cluster. docs/backup.md lists them.
            if matches!(etc_pve::kind(&path), Some(Kind::Generated | Kind::Lock | Kind::Status)) {
                continue;
            }
            if node.files().is_dir(&path) {
                files.entries.insert(path[1..].to_owned(), None);
                directories.push(path);
            } else if let Some(content) = node.pmxcfs().read_bytes(&path)? {
                files.entries.insert(path[1..].to_owned(), Some(content));
            } else if name.contains('\u{fffd}') {
                files.invalid_names.push(path[1..].to_owned());
            }
        }
    }
    Ok(files)
}
