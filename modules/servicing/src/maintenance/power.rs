//! Shuts guests down and starts them again, following the startup order and delays configured in Proxmox VE. A guest
//! that was asked to shut down stays in the maintenance record until it has been seen stopped and is running again.

use std::time::Duration;

use anyhow::{Context, bail};
use formats::guest_config::Startup;
use host::{Deadline, Node, Progress};
use operation::Run;
use operation::journal::unix_seconds;
use tools::guests;

use super::POLL_INTERVAL;
use super::inspect::{is_on_node, running_guests};
use super::record::{Record, Stopped};

/// Shutdown timeout for a guest that does not configure its own. It is the same as when its node shuts down.
pub(crate) const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(180);

/// Returns the guests in startup order, each with its startup settings.
fn in_startup_order(node: &Node, own: &str, guests: &[Stopped]) -> anyhow::Result<Vec<(Stopped, Startup)>> {
    let mut ordered = Vec::new();
    for guest in guests {
        ordered.push((guest.clone(), guests::config(node, own, guest.kind, guest.vmid)?.startup));
    }
    ordered.sort_by_key(|(guest, startup)| startup.rank(guest.vmid));
    Ok(ordered)
}

pub(super) fn is_running(node: &Node, own: &str, vmid: u32) -> anyhow::Result<bool> {
    Ok(running_guests(node, own)?.iter().any(|(other, _)| *other == vmid))
}

/// Shuts guests down in reverse startup order, each in its own step.
pub(super) fn shut_down_all(run: &mut Run<'_>, own: &str, stops: &[Stopped]) -> anyhow::Result<()> {
    for (stop, startup) in in_startup_order(run.node, own, stops)?.iter().rev() {
        let timeout = startup.down.map_or(SHUTDOWN_TIMEOUT, Duration::from_secs);
        run.step(&format!("shut {} down", stop.title()), |run| {
            run.with_deadline_suspended(|run, _| shut_down(run.node, own, stop, timeout)).map(|seen| ((), seen.to_owned()))
        })?;
    }
    Ok(())
}

/// Shuts a guest down gracefully. Never forces it off.
fn shut_down(node: &Node, own: &str, stop: &Stopped, timeout: Duration) -> anyhow::Result<&'static str> {
    let record_request = |asked: Option<u64>| {
        Record::change(node, own, |record| match asked {
            Some(time) => drop(record.asked.insert(stop.vmid, time)),
            None => drop(record.asked.remove(&stop.vmid)),
        })
    };
    if !is_running(node, own, stop.vmid)? {
        return record_request(None).map(|()| "the guest was already stopped");
    }
    record_request(Some(unix_seconds(node)))?;
    let limit = Deadline::after(node, timeout);
    let output = guests::shut_down(node, stop.kind, stop.vmid, timeout)?;
    let message = output.tail().replace('\n', " | ");
    if !output.is_success() && !limit.is_expired(node) && is_running(node, own, stop.vmid)? {
        record_request(None)?;
        bail!("{} could not be shut down and is still running: {message}", stop.title());
    }
    // For an HA guest, the command exits before the shutdown takes place.
    let what = format!("{} to shut down (command output: {message})", stop.title());
    Deadline::after(node, timeout.max(SHUTDOWN_TIMEOUT)).wait(node, &what, POLL_INTERVAL, || {
        Ok(match is_running(node, own, stop.vmid)? {
            true => Progress::Pending("the guest is still running and may still power off".to_owned()),
            false => Progress::Done(()),
        })
    })?;
    record_request(None).map(|()| "the guest is stopped")
}

/// Starts guests in startup order, and returns those that failed to start, each with the reason. A failure does not
/// prevent the remaining guests from starting.
pub(super) fn start_all(
    run: &mut Run<'_>,
    own: &str,
    guests: &[Stopped],
) -> anyhow::Result<Vec<(Stopped, String)>> {
    let (mut failed, mut delay) = (Vec::new(), Deadline::after(run.node, Duration::ZERO));
    for (guest, startup) in in_startup_order(run.node, own, guests)? {
        let started = run.step(&format!("start {}", guest.title()), |run| {
            if !delay.is_expired(run.node) && !is_running(run.node, own, guest.vmid)? {
                run.with_deadline_suspended(|run, _| wait_for_delay(run.node, delay))?;
            }
            start(run, own, &guest)
        });
        match started {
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
pub(super) fn start(run: &mut Run<'_>, own: &str, guest: &Stopped) -> anyhow::Result<((), String)> {
    let node = run.node;
    if !is_on_node(node, own, guest.vmid)? {
        return Ok(((), "the guest is no longer on this node".to_owned()));
    }
    if is_running(node, own, guest.vmid)? {
        return Ok(((), "the guest is already running".to_owned()));
    }
    let message = guests::start(node, guest.kind, guest.vmid, run.deadline.remaining(node))
        .with_context(|| format!("{} failed to start", guest.title()))?
        .tail();
    let what = format!("{} to start (command output: {})", guest.title(), message.replace('\n', " | "));
    run.deadline.within(node, Duration::from_secs(60)).wait(node, &what, POLL_INTERVAL, || {
        Ok(match is_running(node, own, guest.vmid)? {
            true => Progress::Done(((), "the guest is running".to_owned())),
            false => Progress::Pending("the guest is stopped".to_owned()),
        })
    })
}
