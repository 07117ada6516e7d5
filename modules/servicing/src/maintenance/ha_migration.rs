//! Migrates an HA guest to a node of our choice. HA makes one attempt for each request, and reports neither a failed attempt
//! nor a request that it has dropped (PVE/HA/Manager.pm, `next_state_migrate_relocate`).

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::{Deadline, Node, Progress};
use tools::ha_manager;

use super::{POLL_INTERVAL, StoppedGuest, TOOL_TIMEOUT, busy};

/// How long the guest may stay at rest on this node before the request counts as failed. The HA manager runs every ten
/// seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(40);
const MAX_REQUESTS: usize = 2;

/// Returns once the guest has come to rest on `to`. Fails if nothing makes progress for `stall_timeout`.
pub(super) fn migrate(
    node: &Node,
    own_name: &str,
    guest: &StoppedGuest,
    to: &str,
    stall_timeout: Duration,
) -> anyhow::Result<()> {
    let sid = guest.kind.sid(guest.vmid);
    let mut requests = 0;
    let mut next_request = Deadline::after(node, Duration::ZERO);
    // Returns whether the guest has arrived.
    let mut advance = || {
        let mut status = ha_manager::status(node, TOOL_TIMEOUT)?;
        let (host, state) = status
            .services
            .remove(&sid)
            .with_context(|| format!("HA does not manage {sid}: run this again"))?;
        ensure!(
            state != "error",
            "HA has given up on {sid} on {host}: run \"journalctl -u pve-ha-lrm\" there to find the cause"
        );
        if !["started", "stopped", "disabled"].contains(&state.as_str()) {
            next_request = Deadline::after(node, REQUEST_TIMEOUT);
        } else if host == to {
            return Ok(true);
        } else if host != own_name {
            bail!("HA has moved {sid} to {host} instead of {to}: run this again to leave it there");
        } else if busy::is_guest_busy(node, own_name, guest.vmid)? {
            // The task may have made the last attempt fail.
            requests = requests.min(MAX_REQUESTS - 1);
        } else if next_request.is_expired(node) {
            ensure!(
                requests < MAX_REQUESTS,
                "HA has not moved {sid} from {own_name} to {to}: run \"journalctl -u pve-ha-lrm\" on {own_name} to find the cause"
            );
            ha_manager::move_to(node, &sid, to, TOOL_TIMEOUT)?;
            requests += 1;
            next_request = Deadline::after(node, REQUEST_TIMEOUT);
        }
        anyhow::Ok(false)
    };
    let description = format!("HA to migrate {sid} to {to}");
    loop {
        let progress = busy::migration_progress(node)?;
        let has_arrived =
            Deadline::after(node, stall_timeout).wait(node, &description, POLL_INTERVAL, || {
                let has_arrived = advance()?;
                if has_arrived || busy::migration_progress(node)? != progress {
                    return Ok(Progress::Done(has_arrived));
                }
                Ok(Progress::Pending("no progress within pve_maintenance_timeout".to_owned()))
            })?;
        if has_arrived {
            return Ok(());
        }
    }
}
