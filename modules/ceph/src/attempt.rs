//! What a failed attempt at an OSD leaves: its cause, and a disk that is no OSD and not empty any more.

use host::{Cmd, Node, Output};
use tools::disks;

use super::look::status;
use super::missing::LISTS;

/// What ceph-volume prints behind this is about its way back (`objectstore/lvmbluestore.py`, `safe_prepare`).
const ROLLBACK: &str = "Was unable to complete a new OSD";
/// These come with every new OSD.
const USUAL: [&str; 5] =
    ["_read_fsid unparsable uuid", "bdev_label", "bootstrap-osd.keyring", "got monmap", "Creating keyring"];
const LINES: usize = 4;

/// What ceph-volume and its programs complained of. Its other lines may have keys.
pub(super) fn cause(output: &Output) -> String {
    let text = format!("{}\n{}", output.stdout, output.stderr);
    let failed = text.split(ROLLBACK).next().unwrap_or_default();
    let is_complaint = |line: &&str| line.starts_with("stderr: ") || line.starts_with("--> ");
    let mut lines: Vec<&str> = failed.lines().map(str::trim).filter(is_complaint).collect();
    lines.retain(|line| !USUAL.iter().any(|usual| line.contains(usual)));
    lines.drain(..lines.len().saturating_sub(LINES));
    lines
        .extend(text.lines().map(str::trim).rfind(|line| line.starts_with("--> ") && line.contains("Error")));
    lines.dedup();
    let last = super::last_lines(output);
    lines.retain(|line| !last.contains(line));
    [lines, vec![&last]].concat().join(" | ")
}

/// Empties a disk again that was empty a moment ago, unless Ceph has an OSD on it or somebody uses it. Not for after a crash:
/// by then the disk may hold somebody's data.
pub(super) fn undo(node: &Node, own: &str, path: &str) -> anyhow::Result<()> {
    let all = disks::list(node, own, LISTS)?;
    let Ok(disk) = disks::find(&all, path) else { return Ok(()) };
    let is_known = status(node)?.osds.values().flatten().any(|id| disk.osds.contains(id));
    let is_ours = !disk.osds.is_empty() || disks::has_unused_data(disk);
    if is_known || !is_ours || disk.databases + disk.logs > 0 {
        return Ok(());
    }
    node.run_ok(&Cmd::new("ceph-volume", ["lvm", "zap", "--destroy", &disk.device], LISTS))?;
    disks::clear(node, disk)
}
