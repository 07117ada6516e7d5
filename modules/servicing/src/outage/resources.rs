//! Reads and changes the HA resources of guests during a shutdown or start, including those that are still held back
//! after a restore.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::bail;
use host::{Deadline, Node, Progress};
use operation::hold;
use tools::guests::Kind;
use tools::ha_manager;
use tools::lrm::ManagerStatus;

use super::{POLL_INTERVAL, TOOL_TIMEOUT, restored};
use crate::boot;
use crate::maintenance::StoppedGuest;

/// Timeout for the HA manager to react to a change. It runs every ten seconds.
const MANAGER_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the guests that this node's LRM will start as soon as it is released. The list is empty unless the LRM is
/// held.
pub(super) fn waiting_for_lrm(node: &Node, own_name: &str) -> anyhow::Result<Vec<StoppedGuest>> {
    if !hold::is_lrm_held(node) {
        return Ok(Vec::new());
    }
    let started = boot::guest_ids(&ha::Config::read(node)?.resources, |state| state == "started");
    let local_guests = observe::all_guests(node)?.remove(own_name).unwrap_or_default();
    Ok(local_guests
        .iter()
        .filter(|guest| started.contains(&guest.vmid))
        .map(|guest| StoppedGuest { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) })
        .collect())
}

/// Returns the HA guests whose request state satisfies `matches`.
pub(super) fn guests_in_state(node: &Node, matches: impl Fn(&str) -> bool) -> anyhow::Result<BTreeSet<u32>> {
    let mut resources = ha::Config::read(node)?.resources;
    let held: Vec<_> = restored::resources(node)?
        .into_iter()
        .filter(|held| resources.iter().all(|live| live.id != held.id))
        .collect();
    resources.extend(held);
    Ok(boot::guest_ids(&resources, matches))
}

/// Sets a guest's request state to `stopped` if HA would otherwise start it, and returns whether the state was changed.
/// Starting the guest reverts the change.
pub(super) fn keep_stopped(node: &Node, guest: &StoppedGuest) -> anyhow::Result<bool> {
    let is_started = guests_in_state(node, |state| state == "started")?.contains(&guest.vmid);
    if is_started {
        request_state(node, guest, "stopped")?;
    }
    Ok(is_started)
}

/// Sets a guest's request state.
pub(super) fn request_state(node: &Node, guest: &StoppedGuest, state: &str) -> anyhow::Result<()> {
    let sid = guest.kind.sid(guest.vmid);
    if ha::Config::read(node)?.resources.iter().all(|resource| resource.sid() != sid) {
        return restored::set_state(node, guest.vmid, state);
    }
    // A resource leaves the error state only by being set to `disabled` (ha-manager(1), "Error Recovery").
    let is_in_error = || anyhow::Ok(ManagerStatus::read(node)?.state_of(&sid) == Some("error"));
    if is_in_error()? {
        ha_manager::set(node, &sid, &["--state", "disabled"], TOOL_TIMEOUT)?;
        if state == "stopped" {
            return Ok(());
        }
        if ManagerStatus::read(node)?.is_disarmed() {
            bail!("{sid} is in the HA error state, which it cannot leave while HA is disarmed");
        }
        Deadline::after(node, MANAGER_TIMEOUT).wait(
            node,
            &format!("{sid} to leave the error state"),
            POLL_INTERVAL,
            || {
                Ok(if is_in_error()? {
                    Progress::Pending("the HA manager has not reacted yet".to_owned())
                } else {
                    Progress::Done(())
                })
            },
        )?;
    }
    ha_manager::set(node, &sid, &["--state", state], TOOL_TIMEOUT)
}
