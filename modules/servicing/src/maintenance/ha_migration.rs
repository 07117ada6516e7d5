//! Migrates an HA guest to a node of our choice. HA makes one attempt for each request, and reports neither a failed attempt
//! nor a request that it has dropped (PVE/HA/Manager.pm, `next_state_migrate_relocate`).

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::{Deadline, Node, Progress};
use tools::ha_manager;

use super::{POLL_INTERVAL, TOOL_TIMEOUT, busy};

/// How long the guest may stay at rest on its node before the request counts as failed. The HA manager runs every ten
/// seconds.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(40);
/// How often a move is requested. Each attempt restarts a container.
const MAX_REQUESTS: usize = 2;
/// The same for a guest that a replication job or a backup has locked in the meantime, which fails an attempt.
const MAX_REQUESTS_IF_LOCKED: usize = 4;

/// Returns once the resource has come to rest on `to`. Fails if nothing makes progress for `stall_timeout`. The progress of
/// a migration is known only on its source.
pub(super) fn migrate(
    node: &Node,
    own_name: &str,
    sid: &str,
    from: &str,
    to: &str,
    stall_timeout: Duration,
) -> anyhow::Result<()> {
    let vmid = ha_manager::vmid_of(sid)?;
    let mut requests = 0;
    let mut max_requests = MAX_REQUESTS;
    let mut next_request = Deadline::after(node, Duration::ZERO);
    let mut advance = || {
        let mut status = ha_manager::status(node, TOOL_TIMEOUT)?;
        let (host, state) = status
            .services
            .remove(sid)
            .with_context(|| format!("HA does not manage {sid}: run this again"))?;
        ensure!(
            state != "error",
            "HA has given up on {sid} on {host}: run \"journalctl -u pve-ha-lrm\" there to find the cause"
        );
        let is_at_rest = ["started", "stopped", "disabled"].contains(&state.as_str());
        if is_at_rest && host == to {
            return Ok(Progress::Done(()));
        }
        if is_at_rest && host != from {
            bail!("HA has moved {sid} to {host} instead of {to}: run this again to leave it there");
        }
        let holders = busy::lock_holders(node, own_name, from, &[vmid])?;
        if !holders.is_empty() && requests > 0 {
            max_requests = MAX_REQUESTS_IF_LOCKED;
        }
        if !is_at_rest {
            next_request = Deadline::after(node, REQUEST_TIMEOUT);
        } else if !holders.is_empty() {
            return Ok(Progress::Pending(holders.join(", ")));
        } else if next_request.is_expired(node) {
            ensure!(
                requests < max_requests,
                "HA has not moved {sid} from {from} to {to}: run \"journalctl -u pve-ha-lrm\" on {from} to find the cause"
            );
            ha_manager::move_to(node, sid, to, TOOL_TIMEOUT)?;
            requests += 1;
            next_request = Deadline::after(node, REQUEST_TIMEOUT);
        }
        anyhow::Ok(Progress::Pending(format!("state {state} on {host}")))
    };
    let description = format!("HA to migrate {sid} to {to}");
    loop {
        let progress = busy::migration_progress(node)?;
        let has_arrived =
            Deadline::after(node, stall_timeout).wait(node, &description, POLL_INTERVAL, || {
                Ok(match advance()? {
                    Progress::Done(()) => Progress::Done(true),
                    Progress::Pending(_) if busy::migration_progress(node)? != progress => {
                        Progress::Done(false)
                    }
                    Progress::Pending(state) => {
                        Progress::Pending(format!("{state}, and no progress within pve_maintenance_timeout"))
                    }
                })
            })?;
        if has_arrived {
            return Ok(());
        }
    }
}
