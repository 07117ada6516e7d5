//! Handles a failed OSD creation: extracts the cause from the output, and wipes the partly written disk.

use host::{Cmd, Node, Output};
use tools::disks;

use super::facts::status;
use super::missing::LIST_TIMEOUT;

/// Marks the point after which the output of ceph-volume describes its rollback rather than the failure
/// (`objectstore/lvmbluestore.py`, `safe_prepare`).
const ROLLBACK_MARKER: &str = "Was unable to complete a new OSD";
/// Harmless messages that appear whenever an OSD is created.
const HARMLESS_MESSAGES: [&str; 5] =
    ["_read_fsid unparsable uuid", "bdev_label", "bootstrap-osd.keyring", "got monmap", "Creating keyring"];
const MAX_LINES: usize = 4;

/// Returns the error messages of ceph-volume and the programs that it ran. Other lines are omitted because they may
/// contain keys.
pub(super) fn cause(output: &Output) -> String {
    let text = format!("{}\n{}", output.stdout, output.stderr);
    let before_rollback = text.split(ROLLBACK_MARKER).next().unwrap_or_default();
    let is_error = |line: &&str| line.starts_with("stderr: ") || line.starts_with("--> ");
    let mut lines: Vec<&str> = before_rollback.lines().map(str::trim).filter(is_error).collect();
    lines.retain(|line| !HARMLESS_MESSAGES.iter().any(|harmless| line.contains(harmless)));
    lines.drain(..lines.len().saturating_sub(MAX_LINES));
    lines
        .extend(text.lines().map(str::trim).rfind(|line| line.starts_with("--> ") && line.contains("Error")));
    lines.dedup();
    let tail = super::last_lines(output);
    lines.retain(|line| !tail.contains(line));
    [lines, vec![&tail]].concat().join(" | ")
}

/// Wipes a disk that was empty before the failed attempt, unless Ceph has an OSD on it or it is in use.
///
/// Must not be called after a crash, because the disk may have received other data in the meantime.
pub(super) fn roll_back(node: &Node, own_name: &str, path: &str) -> anyhow::Result<()> {
    let all_disks = disks::list(node, own_name, LIST_TIMEOUT)?;
    let Ok(disk) = disks::find(&all_disks, path) else { return Ok(()) };
    let has_registered_osd = status(node)?.osds.values().flatten().any(|id| disk.osds.contains(id));
    let has_partial_osd = !disk.osds.is_empty() || disks::has_unused_data(disk);
    if has_registered_osd || !has_partial_osd || disk.databases + disk.logs > 0 {
        return Ok(());
    }
    node.run_ok(&Cmd::new("ceph-volume", ["lvm", "zap", "--destroy", &disk.device], LIST_TIMEOUT))?;
    disks::clear(node, disk)
}
