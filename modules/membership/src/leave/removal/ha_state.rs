//! Takes a former member out of the HA manager's status. The manager would keep the node's maintenance mode, and move
//! guests "back" to a later node of the same name (PVE/HA/Manager.pm, `node_request` and `maintenance_node`).
//!
//! The master keeps the status in memory, and no command changes these entries. A master that is restarted releases its
//! lock, and the next one starts from the file (PVE/HA/CRM.pm, `work`). The file is changed in between, under that lock.

use std::time::Duration;

use anyhow::ensure;
use host::deadline::Expired;
use host::{Deadline, FileMode, Node, Progress};
use operation::cluster_lock::ClusterLock;
use tools::lrm::{MANAGER_STATUS, ManagerStatus};
use tools::{member_ssh, pmxcfs};

use super::Request;

const LOCK: &str = "ha_manager_lock";
/// A master notices that it is to stop at the end of its round, which takes ten seconds.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(25);
/// A manager that waits for the lock uses the files as they were when its round began, up to six seconds earlier
/// (PVE/HA/CRM.pm, `get_protected_ha_manager_lock`).
const WAITING_ROUND: Duration = Duration::from_secs(8);
/// The other managers try to take the lock once a second.
const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// Whether the status mentions a node that does not rejoin.
pub(super) fn mentions(node: &Node, request: &Request) -> anyhow::Result<bool> {
    Ok(!request.rejoins && ManagerStatus::read(node)?.without_node(&request.name).is_some())
}

/// Removes every mention of a node that is no longer in corosync.conf.
pub(super) fn forget(node: &Node, name: &str, deadline: Deadline) -> anyhow::Result<()> {
    deadline.wait(node, "the HA manager to forget the node", POLL_INTERVAL, || {
        let mut lock = try_lock(node, Deadline::after(node, Duration::ZERO))?;
        if lock.is_none() {
            restart_master(node)?;
            lock = try_lock(node, deadline.within(node, HANDOVER_TIMEOUT))?;
        }
        let Some(lock) = lock else {
            return Ok(Progress::Pending("an HA manager holds the lock".to_owned()));
        };
        let status = ManagerStatus::read(node)?;
        let Some(text) = status.without_node(name) else { return Ok(Progress::Done(())) };
        node.write(MANAGER_STATUS, text.as_bytes(), FileMode::Private)?;
        if status.has_active_master(node) {
            node.sleep(WAITING_ROUND);
            drop(lock);
            wait_for_next_master(node, &text, deadline)?;
        }
        Ok(match ManagerStatus::read(node)?.without_node(name) {
            Some(_) => Progress::Pending("the next master has restored the former status".to_owned()),
            None => Progress::Done(()),
        })
    })
}

/// Waits until a master has replaced the status that was `written`. There may be none, if HA has no resources.
fn wait_for_next_master(node: &Node, written: &str, deadline: Deadline) -> anyhow::Result<()> {
    let deadline = deadline.within(node, HANDOVER_TIMEOUT);
    deadline.wait(node, "the next master", Duration::from_millis(500), || {
        let is_replaced = node.pmxcfs().read(MANAGER_STATUS)?.is_none_or(|text| text != written);
        Ok(if is_replaced || deadline.is_expired(node) {
            Progress::Done(())
        } else {
            Progress::Pending(String::new())
        })
    })
}

fn try_lock(node: &Node, deadline: Deadline) -> anyhow::Result<Option<ClusterLock<'_>>> {
    loop {
        match ClusterLock::acquire(node, LOCK, Deadline::after(node, Duration::ZERO)) {
            Ok(lock) => return Ok(Some(lock)),
            Err(error) if !error.is::<Expired>() => return Err(error),
            Err(_) if deadline.is_expired(node) => return Ok(None),
            Err(_) => node.sleep(POLL_INTERVAL),
        }
    }
}

/// The lock of a master that is offline expires by itself.
fn restart_master(node: &Node) -> anyhow::Result<()> {
    let status = ManagerStatus::read(node)?;
    let online = pmxcfs::members(node)?.online();
    let Some(master) = status.master().filter(|master| online.iter().any(|name| name == master)) else {
        return Ok(());
    };
    let command = ["systemctl", "try-restart", "--no-block", "pve-ha-crm"];
    let output = member_ssh::run_on(node, master, &command, HANDOVER_TIMEOUT)?;
    ensure!(output.is_success(), "cannot restart pve-ha-crm on {master}: {}", output.tail());
    Ok(())
}
