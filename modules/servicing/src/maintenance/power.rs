//! Shuts guests down and starts them again, following the startup order and delays configured in Proxmox VE. A guest
//! that was asked to shut down stays in the maintenance record until it is confirmed to have stopped and has been
//! started again.

use std::time::Duration;

use anyhow::{Context, bail};
use formats::guest_config::Startup;
use host::{Deadline, Node, Progress};
use operation::Run;
use operation::journal::unix_seconds;
use operation::maintenance_record::{Record, StoppedGuest};
use tools::guests;

use super::POLL_INTERVAL;
use super::inspect::{is_on_node, running_guests};

/// Shutdown timeout for a guest that does not configure its own. Proxmox VE uses the same value when it shuts down a
/// node.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(180);

/// Returns the guests in startup order, each with its startup settings.
fn in_startup_order(
    node: &Node,
    own_name: &str,
    guests: &[StoppedGuest],
) -> anyhow::Result<Vec<(StoppedGuest, Startup)>> {
    let mut ordered = Vec::new();
    for guest in guests {
        ordered.push((guest.clone(), guests::config(node, own_name, guest.kind, guest.vmid)?.startup));
    }
    ordered.sort_by_key(|(guest, startup)| startup.sort_key(guest.vmid));
    Ok(ordered)
}

pub(super) fn is_running(node: &Node, own_name: &str, vmid: u32) -> anyhow::Result<bool> {
    Ok(running_guests(node, own_name)?.iter().any(|(other, _)| *other == vmid))
}

/// Shuts guests down in reverse startup order, each in its own step.
pub(super) fn shut_down_all(
    run: &mut Run<'_>,
    own_name: &str,
    guests: &[StoppedGuest],
) -> anyhow::Result<()> {
    for (guest, startup) in in_startup_order(run.node, own_name, guests)?.iter().rev() {
        let timeout = startup.down.map_or(SHUTDOWN_TIMEOUT, Duration::from_secs);
        run.step(&format!("shut {} down", guest.display_name()), |run| {
            run.with_deadline_suspended(|run, _| shut_down(run.node, own_name, guest, timeout))
                .map(|detail| ((), detail.to_owned()))
        })?;
    }
    Ok(())
}

/// Shuts a guest down gracefully. Never forces it off.
fn shut_down(
    node: &Node,
    own_name: &str,
    guest: &StoppedGuest,
    timeout: Duration,
) -> anyhow::Result<&'static str> {
    let record_request = |requested_at: Option<u64>| {
        Record::update(node, own_name, |record| match requested_at {
            Some(time) => drop(record.shutdown_requests.insert(guest.vmid, time)),
            None => drop(record.shutdown_requests.remove(&guest.vmid)),
        })
    };
    if !is_running(node, own_name, guest.vmid)? {
        return record_request(None).map(|()| "the guest was already stopped");
    }
    record_request(Some(unix_seconds(node)))?;
    let deadline = Deadline::after(node, timeout);
    let output = guests::shut_down(node, guest.kind, guest.vmid, timeout)?;
    let message = output.tail().replace('\n', " | ");
    if !output.is_success() && !deadline.is_expired(node) && is_running(node, own_name, guest.vmid)? {
        record_request(None)?;
        bail!("{} could not be shut down and is still running: {message}", guest.display_name());
    }
    // For an HA guest, the command exits before the shutdown takes place.
    let description = format!("{} to shut down (command output: {message})", guest.display_name());
    Deadline::after(node, timeout.max(SHUTDOWN_TIMEOUT)).wait(node, &description, POLL_INTERVAL, || {
        Ok(if is_running(node, own_name, guest.vmid)? {
            Progress::Pending("the guest is still running and may still power off".to_owned())
        } else {
            Progress::Done(())
        })
    })?;
    record_request(None).map(|()| "the guest is stopped")
}

/// Starts guests in startup order, and returns those that failed to start, each with the reason. A failure does not
/// prevent the remaining guests from starting.
pub(super) fn start_all(
    run: &mut Run<'_>,
    own_name: &str,
    guests: &[StoppedGuest],
) -> anyhow::Result<Vec<(StoppedGuest, String)>> {
    let (mut failed, mut delay) = (Vec::new(), Deadline::after(run.node, Duration::ZERO));
    for (guest, startup) in in_startup_order(run.node, own_name, guests)? {
        let start_result = run.step(&format!("start {}", guest.display_name()), |run| {
            if !delay.is_expired(run.node) && !is_running(run.node, own_name, guest.vmid)? {
                run.with_deadline_suspended(|run, _| wait_for_delay(run.node, delay))?;
            }
            start(run, own_name, &guest)
        });
        match start_result {
            Ok(()) => delay = Deadline::after(run.node, Duration::from_secs(startup.up)),
            Err(error) => failed.push((guest, format!("{error:#}"))),
        }
    }
    Ok(failed)
}

fn wait_for_delay(node: &Node, delay: Deadline) -> anyhow::Result<()> {
    delay.wait(node, "the startup delay of the previous guest", POLL_INTERVAL, || {
        Ok(if delay.is_expired(node) { Progress::Done(()) } else { Progress::Pending(String::new()) })
    })
}

/// Starts a guest and waits until it is running.
pub(super) fn start(run: &mut Run<'_>, own_name: &str, guest: &StoppedGuest) -> anyhow::Result<((), String)> {
    let node = run.node;
    if !is_on_node(node, own_name, guest.vmid)? {
        return Ok(((), "the guest is no longer on this node".to_owned()));
    }
    if is_running(node, own_name, guest.vmid)? {
        return Ok(((), "the guest is already running".to_owned()));
    }
    let message = guests::start(node, guest.kind, guest.vmid, run.deadline.remaining(node))
        .with_context(|| format!("{} failed to start", guest.display_name()))?
        .tail();
    let description =
        format!("{} to start (command output: {})", guest.display_name(), message.replace('\n', " | "));
    run.deadline.within(node, Duration::from_secs(60)).wait(node, &description, POLL_INTERVAL, || {
        Ok(if is_running(node, own_name, guest.vmid)? {
            Progress::Done(((), "the guest is running".to_owned()))
        } else {
            Progress::Pending("the guest is stopped".to_owned())
        })
    })
}
