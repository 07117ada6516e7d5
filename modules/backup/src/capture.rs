//! Creates an archive of a running cluster, without changing anything.
//!
//! The archive contains the files in /etc/pve rather than the pmxcfs database. Files can be read without Proxmox VE,
//! and a restored database would either be replaced by the database of a surviving member or overwrite a newer one.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::base64;
use formats::corosync_conf::AUTHKEY;
use host::paths::NONCES;
use host::{Deadline, Node, Progress};
use operation::audit::format_utc;
use operation::journal::unix_seconds;
use tools::{member_ssh, names, packages};

use crate::archive::{self, Archive, CLUSTER_FS_PATH, Entries, Manifest};

/// Paths that are not archived, in addition to the HA status files. pmxcfs generates the first six and does not store
/// them in its database (pve-cluster `src/pmxcfs/pmxcfs.c`). The rest are only meaningful to running processes.
/// docs/stored-formats.md has the same list.
const EXCLUDED_PATHS: [&str; 9] = [
    "/etc/pve/.clusterlog",
    "/etc/pve/.debug",
    "/etc/pve/.members",
    "/etc/pve/.rrd",
    "/etc/pve/.version",
    "/etc/pve/.vmlist",
    "/etc/pve/priv/lock",
    "/etc/pve/sdn/.lock",
    NONCES,
];
/// Host configuration that helps to reinstall a member as it was. None of these files is restored: an old fstab, for
/// example, would prevent a new installation from booting.
const MEMBER_PATHS: [&str; 16] = [
    "etc/hostname",
    "etc/hosts",
    "etc/resolv.conf",
    "etc/network/interfaces",
    "etc/network/interfaces.d",
    "etc/systemd/network",
    "usr/local/lib/systemd/network",
    "etc/fstab",
    "etc/vzdump.conf",
    "etc/apt/sources.list",
    "etc/apt/sources.list.d",
    "etc/iscsi/initiatorname.iscsi",
    "etc/multipath.conf",
    "etc/modprobe.d",
    "etc/kernel/cmdline",
    "etc/default/grub",
];
const SSH_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates the archive. Also returns a warning for each member whose own files could not be included.
pub fn create_archive(
    node: &Node,
    cluster: &str,
    deadline: Deadline,
) -> anyhow::Result<(Archive, Vec<String>)> {
    let members = ensure_quorate(node, cluster)?;
    let (mut member_entries, mut warnings) = (Entries::new(), Vec::new());
    for name in members {
        match member_files(node, &name) {
            Ok(files) => member_entries
                .extend(files.into_iter().map(|(path, content)| (format!("nodes/{name}/{path}"), content))),
            Err(error) => warnings.push(format!(
                "the archive does not contain the network and package settings of {name}: {error:#}"
            )),
        }
    }
    let mut entries = consistent_snapshot(node, deadline)?;
    // If this node lost quorum while reading, it may have missed changes made by other members.
    ensure_quorate(node, cluster)?;
    let key = node.read_bytes(AUTHKEY)?.with_context(|| format!("{AUTHKEY} is missing on this member"))?;
    entries.insert(archive::AUTHKEY.to_owned(), Some(key));
    entries.extend(member_entries);
    let version = packages::pve_version(node)?.unwrap_or_default().manager;
    let manifest = Manifest::new(cluster, format_utc(unix_seconds(node)), names::own_name(node)?, version);
    Ok((Archive { manifest, entries }, warnings))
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
fn consistent_snapshot(node: &Node, deadline: Deadline) -> anyhow::Result<Entries> {
    let mut latest = cluster_files(node)?;
    deadline.wait(
        node,
        "two consecutive reads of /etc/pve to be identical",
        Duration::from_millis(200),
        || {
            let previous = std::mem::replace(&mut latest, cluster_files(node)?);
            let mut paths = previous.keys().chain(latest.keys());
            Ok(match paths.find(|path| previous.get(*path) != latest.get(*path)).cloned() {
                Some(path) => Progress::Pending(format!("/{path} changed between the reads")),
                None => Progress::Done(previous),
            })
        },
    )
}

/// Reads everything in /etc/pve that belongs in an archive.
pub fn cluster_files(node: &Node) -> anyhow::Result<Entries> {
    let (mut entries, mut directories) = (Entries::new(), vec![format!("/{CLUSTER_FS_PATH}")]);
    while let Some(directory) = directories.pop() {
        for name in node.pmxcfs().list(&directory)? {
            let path = format!("{directory}/{name}");
            // pmxcfs does not store symbolic links. The four links that it shows are generated.
            if EXCLUDED_PATHS.contains(&path.as_str())
                || is_ha_status(&path)
                || node.files().is_symlink(&path)
            {
                continue;
            }
            if node.files().is_dir(&path) {
                entries.insert(path[1..].to_owned(), None);
                directories.push(path);
            } else if let Some(content) = node.pmxcfs().read_bytes(&path)? {
                entries.insert(path[1..].to_owned(), Some(content));
            } else {
                ensure!(
                    !name.contains('\u{fffd}'),
                    "cannot archive {path:?} because its name is not valid UTF-8: rename the file"
                );
            }
        }
    }
    Ok(entries)
}

/// Whether the path is one of the status files that HA rewrites every few seconds, or its temporary file `NAME.tmp.PID`
/// (PVE/File.pm, `file_set_contents`).
fn is_ha_status(path: &str) -> bool {
    let path = path
        .rsplit_once(".tmp.")
        .filter(|(_, pid)| pid.parse::<u32>().is_ok())
        .map_or(path, |(path, _)| path);
    matches!(
        Vec::from_iter(path.split('/'))[..],
        ["", "etc", "pve", "ha", "manager_status" | "crm_commands"]
            | ["", "etc", "pve", "nodes", _, "lrm_status"]
    )
}

fn member_files(node: &Node, name: &str) -> anyhow::Result<Entries> {
    let tar_command =
        ["tar", "--create", "--dereference", "--hard-dereference", "--ignore-failed-read", "--directory=/"];
    let command = [&tar_command[..], &MEMBER_PATHS, &["2>/dev/null", "|", "base64", "--wrap=0"]].concat();
    let output = member_ssh::run(node, name, &command, SSH_TIMEOUT)?;
    ensure!(output.is_success(), "{}", output.stderr.trim());
    // Only the last line is used, because .bashrc may print something first.
    let tar = base64::decode(output.stdout.lines().last().unwrap_or_default())
        .context("the node's output is not valid base64")?;
    archive::unpack(&tar)
}
