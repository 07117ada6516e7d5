//! Takes an archive of a cluster that runs. It reads only.
//!
//! It has the files of /etc/pve, not pmxcfs' database: files can be read without Proxmox VE, and an old database would lose against
//! any member that has survived, or overwrite a newer one.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::base64;
use formats::corosync_conf::AUTHKEY;
use host::paths::NONCES;
use host::{Deadline, Node, Progress};
use operation::audit::format_utc;
use operation::journal::unix_seconds;
use tools::{member_ssh, names, packages};

use crate::archive::{self, Archive, CLUSTER, Entries, Manifest};

/// What is not archived, apart from HA's status. pmxcfs generates the first six, which are not in its database (pve-cluster
/// `src/pmxcfs/pmxcfs.c`); the others only mean something to running processes. docs/stored-formats.md has the same list.
const LEFT_OUT: [&str; 9] = [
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
/// What helps to install a member as it was. Nothing of it is restored: another fstab would keep a new installation from booting.
const OF_A_MEMBER: [&str; 16] = [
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
const ASK: Duration = Duration::from_secs(30);

/// The archive, and what it lacks.
pub fn take(node: &Node, cluster: &str, deadline: Deadline) -> anyhow::Result<(Archive, Vec<String>)> {
    let members = ensure_quorate(node, cluster)?;
    let (mut of_members, mut lacking) = (Entries::new(), Vec::new());
    for name in members {
        match files_of(node, &name) {
            Ok(files) => of_members
                .extend(files.into_iter().map(|(path, content)| (format!("nodes/{name}/{path}"), content))),
            Err(error) => lacking
                .push(format!("the archive lacks the network and package settings of {name}: {error:#}")),
        }
    }
    let mut entries = at_one_moment(node, deadline)?;
    // Without quorum this node would not have seen what the others changed meanwhile.
    ensure_quorate(node, cluster)?;
    let key = node.read_bytes(AUTHKEY)?.with_context(|| format!("{AUTHKEY} is missing on this member"))?;
    entries.insert(archive::AUTHKEY.to_owned(), Some(key));
    entries.extend(of_members);
    let version = packages::pve_version(node)?.unwrap_or_default().manager;
    let manifest = Manifest::new(cluster, format_utc(unix_seconds(node)), names::own_name(node)?, version);
    Ok((Archive { manifest, entries }, lacking))
}

/// The names of all members, if this is one with quorum.
pub fn ensure_quorate(node: &Node, cluster: &str) -> anyhow::Result<Vec<String>> {
    let conf = observe::shared_conf(node)?.unwrap_or_default();
    ensure!(conf.cluster_name() == Some(cluster), "this node is not in cluster {cluster:?}");
    ensure!(
        observe::is_pmxcfs_quorate(node)?,
        "this node has no quorum, so its /etc/pve may be out of date: see sddc.pve.recover"
    );
    Ok(conf.nodes().into_iter().map(|member| member.name).collect())
}

/// Where two readings in a row are the same, nothing has changed between the end of the first and the beginning of the second.
fn at_one_moment(node: &Node, deadline: Deadline) -> anyhow::Result<Entries> {
    let mut last = cluster_files(node)?;
    deadline.wait(node, "two readings of /etc/pve to be the same", Duration::from_millis(200), || {
        let before = std::mem::replace(&mut last, cluster_files(node)?);
        let mut paths = before.keys().chain(last.keys());
        Ok(match paths.find(|path| before.get(*path) != last.get(*path)).cloned() {
            Some(path) => Progress::Pending(format!("/{path} has changed")),
            None => Progress::Done(before),
        })
    })
}

/// Everything in /etc/pve that belongs into an archive.
pub fn cluster_files(node: &Node) -> anyhow::Result<Entries> {
    let (mut entries, mut directories) = (Entries::new(), vec![format!("/{CLUSTER}")]);
    while let Some(directory) = directories.pop() {
        for name in node.pmxcfs().list(&directory)? {
            let path = format!("{directory}/{name}");
            let place = node.path(&path);
            // pmxcfs stores no links: it generates the four that it shows.
            if LEFT_OUT.contains(&path.as_str()) || is_ha_status(&path) || place.is_symlink() {
                continue;
            }
            if place.is_dir() {
                entries.insert(path[1..].to_owned(), None);
                directories.push(path);
            } else if let Some(content) = node.pmxcfs().read_bytes(&path)? {
                entries.insert(path[1..].to_owned(), Some(content));
            } else {
                ensure!(
                    !name.contains('\u{fffd}'),
                    "{path:?} can't be archived, since its name is not valid UTF-8: rename it"
                );
            }
        }
    }
    Ok(entries)
}

/// HA rewrites these files every few seconds, through `NAME.tmp.PID` (PVE/File.pm, `file_set_contents`).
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

fn files_of(node: &Node, name: &str) -> anyhow::Result<Entries> {
    let pack =
        ["tar", "--create", "--dereference", "--hard-dereference", "--ignore-failed-read", "--directory=/"];
    let words = [&pack[..], &OF_A_MEMBER, &["2>/dev/null", "|", "base64", "--wrap=0"]].concat();
    let output = member_ssh::run(node, name, &words, ASK)?;
    ensure!(output.is_success(), "{}", output.stderr.trim());
    // Somebody's .bashrc may print before it.
    let tar = base64::decode(output.stdout.lines().last().unwrap_or_default())
        .context("its answer is not base64")?;
    archive::unpack(&tar)
}
