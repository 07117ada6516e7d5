//! Tells which new nodes wait in HA maintenance mode for the disks of the HA guests. `awaiting_disks` starts and ends the wait.

use std::collections::BTreeSet;

use host::Node;
use host::paths::AWAITING_DISKS;
use tools::lrm::ManagerStatus;

use super::recovery::HaGuest;

/// How a node gets the disks.
pub const REMEDY: &str = "give the node the guests' storages (sddc.pve.zfs), and run sddc.pve.ha";

/// Returns the nodes that are in maintenance mode because they lacked disks when they joined.
pub fn nodes(node: &Node, manager: &ManagerStatus) -> anyhow::Result<BTreeSet<String>> {
    let marked = node.pmxcfs().list(AWAITING_DISKS)?;
    Ok(marked.into_iter().filter(|name| manager.is_maintenance_requested(name)).collect())
}

/// Says why HA does not use these nodes, without the remedy.
pub fn describe(names: &str) -> String {
    format!("HA keeps {names} in maintenance mode until the disks of its guests are there")
}

/// Returns whether HA could send one of the guests to this node without its disks. Maintenance mode would move the node's
/// own guests away, so a node that has any never waits.
pub(crate) fn must_wait(guests: &[HaGuest], name: &str) -> bool {
    guests.iter().all(|guest| guest.node != name) && guests.iter().any(|guest| guest.awaits_disks_on(name))
}
