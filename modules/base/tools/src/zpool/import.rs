//! `zpool import`: finds the pools on this node's disks, examines them, and imports them. The caller decides which.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::{Cmd, Deadline, Node, Progress};

use super::{Pool, TIMEOUT, cause, status};

/// The alternative root of a pool that is *staged*: imported, but unable to cover any directory of the system.
pub const STAGING_ROOT: &str = "/mnt/sddc-pve";
/// The name of a pool during [`examine`], which hides it from Proxmox VE.
const PREVIEW_NAME: &str = "sddc-pve-preview";
/// The timeout for reading the labels of all disks, and for an import, which replays the pool's log.
const IMPORT_TIMEOUT: Duration = Duration::from_secs(300);
/// How long udev may keep the volumes of a pool open after its import.
const BUSY_TIMEOUT: Duration = Duration::from_secs(60);

/// What a disk's label says about the last use of its pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Label {
    /// The pool's ID.
    pub pool_id: String,
    /// The name of the host that imported the pool last.
    pub host: String,
    /// The ID of that host's installation.
    pub host_id: u32,
    /// Whether that host has exported the pool.
    pub is_exported: bool,
    /// The transaction in which the label was written. A disk that has dropped out of its pool has a lower one.
    pub transaction: u64,
}

/// A file system or a volume of a pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PoolDataset {
    /// The full name.
    pub name: String,
    /// The directory at which `zfs mount -a` would mount the dataset after a normal import, unless it is mounted there already.
    pub pending_mount: Option<String>,
}

/// Returns the pools that are on this node's disks, but are not imported.
pub fn importable(node: &Node) -> anyhow::Result<Vec<Pool>> {
    // The pool of an interrupted preview would not be listed.
    if super::imported(node, PREVIEW_NAME)?.is_some() {
        export(node, PREVIEW_NAME)?;
    }
    let output = node.run(&Cmd::new("zpool", ["import"], IMPORT_TIMEOUT))?;
    let is_valid = output.is_success() || output.stderr.contains("no pools available");
    ensure!(is_valid, "cannot search the disks for ZFS pools ({}): try \"zpool import\"", cause(&output));
    status::parse(&output.stdout)
}

/// Reads the label of a device. Spares and cache disks have none that names a host.
pub fn label(node: &Node, device: &str) -> anyhow::Result<Option<Label>> {
    // The exit code is also set if only one of the four copies of the label is damaged.
    Ok(parse_label(&node.run(&Cmd::new("zdb", ["-l", device], TIMEOUT))?.stdout))
}

/// Returns the ID by which ZFS recognises this installation (spl(4), `spl_hostid_path`).
pub fn own_host_id(node: &Node) -> anyhow::Result<u32> {
    let bytes = node.read_bytes("/etc/hostid")?.unwrap_or_default();
    Ok(bytes.first_chunk().copied().map_or(0, u32::from_ne_bytes))
}

/// Imports a pool read-only, calls `read` with its temporary name, and exports it again. This leaves the disks as they are,
/// including the name of the last host.
pub fn examine<T>(
    node: &Node,
    pool: &Pool,
    read: impl FnOnce(&str) -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    import(node, &["-f", "-N", "-R", STAGING_ROOT, "-o", "readonly=on", "-t", pool.id(), PREVIEW_NAME])?;
    let result = read(PREVIEW_NAME);
    export(node, PREVIEW_NAME)?;
    result
}

/// Lists the datasets of an imported pool.
pub fn datasets(node: &Node, pool: &str) -> anyhow::Result<Vec<PoolDataset>> {
    let args =
        ["list", "-H", "-t", "filesystem,volume", "-o", "name,mountpoint,canmount,mounted", "-r", pool];
    node.run_ok(&Cmd::new("zfs", args, IMPORT_TIMEOUT))?.stdout.lines().map(parse_dataset).collect()
}

/// Returns the ID of an imported pool if it is staged.
pub fn staged_id(node: &Node, pool: &str) -> anyhow::Result<Option<String>> {
    let line = node.run_ok(&Cmd::new("zpool", ["list", "-H", "-o", "altroot,guid", pool], TIMEOUT))?.stdout;
    let (root, id) = line
        .trim_end()
        .split_once('\t')
        .with_context(|| format!("ZFS printed the unexpected line {line:?}"))?;
    Ok((root == STAGING_ROOT).then(|| id.to_owned()))
}

/// Runs `zpool import` with these arguments.
pub fn import(node: &Node, args: &[&str]) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new("zpool", ["import"].iter().chain(args).copied(), IMPORT_TIMEOUT)).map(drop)
}

/// Exports a pool that has just been imported.
pub fn export(node: &Node, pool: &str) -> anyhow::Result<()> {
    let description = format!("the export of pool {pool}");
    Deadline::after(node, BUSY_TIMEOUT).wait(node, &description, Duration::from_secs(1), || {
        match node.run(&Cmd::new("zpool", ["export", pool], IMPORT_TIMEOUT))? {
            output if output.is_success() => Ok(Progress::Done(())),
            output if output.stderr.contains("busy") => Ok(Progress::Pending(cause(&output))),
            output => bail!("cannot export pool {pool}: {}", cause(&output)),
        }
    })
}

/// Keeps `zfs mount -a` from mounting a dataset.
pub fn disable_mounting(node: &Node, dataset: &str) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new("zfs", ["set", "canmount=noauto", dataset], TIMEOUT)).map(drop)
}

fn parse_label(text: &str) -> Option<Label> {
    let value = |key: &str| text.lines().find_map(|line| line.trim().strip_prefix(key)?.strip_prefix(": "));
    Some(Label {
        pool_id: value("pool_guid")?.to_owned(),
        host: value("hostname")?.trim_matches('\'').to_owned(),
        // ZFS omits the ID 0.
        host_id: value("hostid").unwrap_or("0").parse().ok()?,
        // See `pool_state_t` in OpenZFS's `zfs.h`.
        is_exported: value("state")? == "1",
        transaction: value("txg")?.parse().ok()?,
    })
}

fn parse_dataset(line: &str) -> anyhow::Result<PoolDataset> {
    let [name, directory, can_mount, is_mounted] = line.split('\t').collect::<Vec<_>>()[..] else {
        bail!("ZFS printed the unexpected line {line:?}");
    };
    let pending_mount = match directory.strip_prefix(STAGING_ROOT) {
        _ if can_mount != "on" => None,
        Some("") => Some("/"),
        Some(final_directory) if final_directory.starts_with('/') => Some(final_directory),
        _ => Some(directory).filter(|directory| directory.starts_with('/') && is_mounted != "yes"),
    };
    Ok(PoolDataset { name: name.to_owned(), pending_mount: pending_mount.map(str::to_owned) })
}
