//! Has apt bring packages to another major version, be it of Proxmox VE or of Ceph.

use std::time::Duration;

use anyhow::ensure;
use host::Node;
use operation::Run;
use tools::apt::{self, Change};
use tools::{apt_get, packages};

/// dpkg is not stopped for a deadline that has just passed.
const GRACE: Duration = Duration::from_secs(120);

/// Says so where a package would have another major version than this after the changes.
pub(super) fn unreached(
    node: &Node,
    name: &str,
    major: u32,
    changes: &[Change],
) -> anyhow::Result<Option<String>> {
    let after = match changes.iter().find(|change| change.name == name) {
        Some(change) => change.to.clone(),
        // One whose script has failed is there, and apt will say why it is not configured.
        None => packages::unpacked_version(node, name)?,
    };
    Ok(match after {
        Some(version) if packages::major(&version) == Some(major) => None,
        Some(version) => Some(format!("{name} would be {version}, not {major}")),
        None => Some(format!("{name} would be missing")),
    })
}

/// Has apt install all that is left, unless there are `faults` in what it would change. `settle` follows each run of dpkg, also one that
/// fails: whoever repairs that needs an apt that reads its sources.
pub(super) fn complete(
    run: &Run<'_>,
    settle: impl Fn(&Node) -> anyhow::Result<()>,
    faults: impl Fn(&Node, &[Change]) -> anyhow::Result<Vec<String>>,
) -> anyhow::Result<((), String)> {
    let limit = || run.deadline.remaining(run.node) + GRACE;
    // It fails for packages that wait for others which were not unpacked yet. apt takes those up, or fails in turn.
    let taken_up = apt_get::configure_pending(run.node, limit()).err().map(|error| format!("{error:#}"));
    settle(run.node)?;
    let faults = faults(run.node, &apt::remaining_changes(run.node, limit())?)?;
    ensure!(faults.is_empty(), "{}", faults.join("; "));
    let installed = apt::complete_upgrade(run.node, limit());
    let settled = settle(run.node);
    installed.and(settled).map(|()| ((), taken_up.unwrap_or_default()))
}
