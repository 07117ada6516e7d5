//! Shuts guests down and starts them again, in Proxmox VE's order and with its delays. A guest that was asked to shut down stays in the
//! record until it was seen off and runs again.

use std::time::Duration;

use anyhow::{Context, bail};
use formats::guest_config::Startup;
use host::{Deadline, Node, Progress};
use operation::Run;
use operation::journal::unix_seconds;
use tools::guests;

use super::LOOK;
use super::look::{is_here, running};
use super::record::{Record, Stopped};

/// What a guest gets to shut down where it does not say, as with its node.
pub(crate) const SHUTDOWN: Duration = Duration::from_secs(180);

/// The guests as they start.
fn in_order(node: &Node, own: &str, guests: &[Stopped]) -> anyhow::Result<Vec<(Stopped, Startup)>> {
    let mut ordered = Vec::new();
    for guest in guests {
        ordered.push((guest.clone(), guests::config(node, own, guest.kind, guest.vmid)?.startup));
    }
    ordered.sort_by_key(|(guest, startup)| startup.rank(guest.vmid));
    Ok(ordered)
}

pub(super) fn is_running(node: &Node, own: &str, vmid: u32) -> anyhow::Result<bool> {
    Ok(running(node, own)?.iter().any(|(other, _)| *other == vmid))
}

/// Shuts guests down, each in a step of its own.
pub(super) fn shut_all_down(run: &mut Run<'_>, own: &str, stops: &[Stopped]) -> anyhow::Result<()> {
    for (stop, startup) in in_order(run.node, own, stops)?.iter().rev() {
        let patience = startup.down.map_or(SHUTDOWN, Duration::from_secs);
        run.step(&format!("shut {} down", stop.title()), |run| {
            run.with_deadline_suspended(|run, _| shut_down(run.node, own, stop, patience)).map(|seen| ((), seen.to_owned()))
        })?;
    }
    Ok(())
}

/// Shuts a guest down, and never takes its power.
fn shut_down(node: &Node, own: &str, stop: &Stopped, patience: Duration) -> anyhow::Result<&'static str> {
    let note = |asked: Option<u64>| {
        Record::change(node, own, |record| match asked {
            Some(time) => drop(record.asked.insert(stop.vmid, time)),
            None => drop(record.asked.remove(&stop.vmid)),
        })
    };
    if !is_running(node, own, stop.vmid)? {
        return note(None).map(|()| "it was off");
    }
    note(Some(unix_seconds(node)))?;
    let limit = Deadline::after(node, patience);
    let output = guests::shut_down(node, stop.kind, stop.vmid, patience)?;
    let message = output.tail().replace('\n', " | ");
    if !output.is_success() && !limit.is_expired(node) && is_running(node, own, stop.vmid)? {
        note(None)?;
        bail!("{} can't be shut down, and keeps running: {message}", stop.title());
    }
    // One of high availability is shut down after the program has ended.
    let what = format!("{} to shut down (it said: {message})", stop.title());
    Deadline::after(node, patience.max(SHUTDOWN)).wait(node, &what, LOOK, || {
        Ok(match is_running(node, own, stop.vmid)? {
            true => Progress::Pending("it is still running, and may yet power off".to_owned()),
            false => Progress::Done(()),
        })
    })?;
    note(None).map(|()| "it is off")
}

/// Starts guests, and returns those that did not start, each with the reason: none of them keeps another one off.
pub(super) fn start_all(
    run: &mut Run<'_>,
    own: &str,
    guests: &[Stopped],
) -> anyhow::Result<Vec<(Stopped, String)>> {
    let (mut failed, mut delay) = (Vec::new(), Deadline::after(run.node, Duration::ZERO));
    for (guest, startup) in in_order(run.node, own, guests)? {
        let started = run.step(&format!("start {}", guest.title()), |run| {
            if !delay.is_expired(run.node) && !is_running(run.node, own, guest.vmid)? {
                run.with_deadline_suspended(|run, _| wait_out(run.node, delay))?;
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

fn wait_out(node: &Node, delay: Deadline) -> anyhow::Result<()> {
    delay.wait(node, "the start-up delay of the guest before", LOOK, || {
        Ok(if delay.is_expired(node) { Progress::Done(()) } else { Progress::Pending(String::new()) })
    })
}

/// Starts a guest, and waits until it runs.
pub(super) fn start(run: &mut Run<'_>, own: &str, guest: &Stopped) -> anyhow::Result<((), String)> {
    let node = run.node;
    if !is_here(node, own, guest.vmid)? {
        return Ok(((), "it is not here any more".to_owned()));
    }
    if is_running(node, own, guest.vmid)? {
        return Ok(((), "it runs".to_owned()));
    }
    let message = guests::start(node, guest.kind, guest.vmid, run.deadline.remaining(node))
        .with_context(|| format!("{} does not start", guest.title()))?
        .tail();
    let what = format!("{} to run (it said: {})", guest.title(), message.replace('\n', " | "));
    run.deadline.within(node, Duration::from_secs(60)).wait(node, &what, LOOK, || {
        Ok(match is_running(node, own, guest.vmid)? {
            true => Progress::Done(((), "it runs".to_owned())),
            false => Progress::Pending("it is off".to_owned()),
        })
    })
}
