//! Guests on their way: each migrates, shuts down or starts, and is looked at afterwards.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::replication;
use host::{Node, Progress};
use operation::Run;
use tools::guests;

use super::LOOK;
use super::look::running;
use super::record::{Moved, Stopped};

/// What a guest gets to shut down, as with its node.
const SHUTDOWN: Duration = Duration::from_secs(180);

/// Takes a guest to another node. One that does not run there comes back, and runs here again.
pub(super) fn migrate(
    run: &mut Run<'_>,
    own: &str,
    guest: &Moved,
    to: &str,
    local_disks: bool,
) -> anyhow::Result<((), String)> {
    let (node, vmid) = (run.node, guest.vmid);
    if !is_here(node, own, vmid)? {
        return Ok(((), "it is not here any more".to_owned()));
    }
    let left = run.deadline.left(node);
    ensure!(!left.is_zero(), "timed out, and it runs on {own}: run again to continue");
    // To a node with a replica goes only what has changed since.
    let jobs = node.read("/etc/pve/replication.cfg")?.unwrap_or_default();
    let local_disks = local_disks || replication::replicates(&jobs, &vmid.to_string(), to);
    let begun = node.monotonic();
    let output = guests::migrate(node, guest.kind, vmid, to, local_disks, left)?;
    let title = format!("{} {vmid}", guest.kind.word());
    let message = output.tail().replace('\n', " | ");
    ensure!(
        observe::guests(node, to)?.contains(&vmid),
        "{title} did not migrate, and runs on {own}: {message}"
    );
    if output.is_success() {
        return Ok(((), format!("it is on {to}")));
    }
    // The configuration goes before the guest is started there (PVE/LXC/Migrate.pm, `final_cleanup`).
    let is_running = guests::runs_on(node, to, guest.kind, vmid)
        .with_context(|| format!("{title} is on {to}, and may not run there ({message})"))?;
    if is_running {
        run.warn(format!("{title} runs on {to}, and its migration left something to tidy up: {message}"));
        return Ok(((), format!("it is on {to}")));
    }
    // Disks that were copied take as long again.
    let limit = node.monotonic().saturating_sub(begun) + SHUTDOWN;
    let back = guests::fetch(node, to, guest.kind, vmid, own, limit)?;
    ensure!(
        is_here(node, own, vmid)?,
        "{title} does not start on {to} ({message}), is off there, and does not come back to {own}: {}",
        back.tail().replace('\n', " | ")
    );
    start(run, own, &Stopped { vmid, kind: guest.kind })
        .with_context(|| format!("{title} does not start on {to} ({message}), and came back to {own}"))?;
    bail!("{title} does not start on {to}, and runs on {own} again: {message}")
}

/// Shuts a guest down, and never takes its power.
fn shut_down(run: &mut Run<'_>, own: &str, stop: &Stopped) -> anyhow::Result<((), String)> {
    let is_running = |node: &Node| anyhow::Ok(running(node, own)?.iter().any(|(vmid, _)| *vmid == stop.vmid));
    if !is_running(run.node)? {
        return Ok(((), "it was off".to_owned()));
    }
    let patience = run.deadline.left(run.node).min(SHUTDOWN);
    let message = guests::shut_down(run.node, stop.kind, stop.vmid, patience)?.tail();
    // One of high availability is shut down after the program has ended.
    let what = format!(
        "{} {} to shut down (it said: {})",
        stop.kind.word(),
        stop.vmid,
        message.replace('\n', " | ")
    );
    run.deadline.within(run.node, patience).wait(run.node, &what, LOOK, || {
        Ok(if is_running(run.node)? {
            Progress::Pending("it is still running, and is not powered off".to_owned())
        } else {
            Progress::Done(((), "it is off".to_owned()))
        })
    })
}

/// Shuts guests down, each in a step of its own.
pub(super) fn shut_all_down(run: &mut Run<'_>, own: &str, stops: &[Stopped]) -> anyhow::Result<()> {
    stops.iter().try_for_each(|stop| {
        run.step(&format!("shut {} {} down", stop.kind.word(), stop.vmid), |run| shut_down(run, own, stop))
    })
}

/// Starts guests, and returns why some did not start: none of those keeps another one off.
pub(super) fn start_all(run: &mut Run<'_>, own: &str, guests: &[Stopped]) -> Vec<String> {
    let failure = |guest: &Stopped| {
        let title = format!("{} {}", guest.kind.word(), guest.vmid);
        let error = run.step(&format!("start {title}"), |run| start(run, own, guest)).err()?;
        Some(format!("{title}: {error:#}"))
    };
    guests.iter().filter_map(failure).collect()
}

/// Starts a guest, and waits until it runs.
fn start(run: &mut Run<'_>, own: &str, guest: &Stopped) -> anyhow::Result<((), String)> {
    let is_running =
        |node: &Node| anyhow::Ok(running(node, own)?.iter().any(|(vmid, _)| *vmid == guest.vmid));
    if !is_here(run.node, own, guest.vmid)? {
        return Ok(((), "it is not here any more".to_owned()));
    }
    if is_running(run.node)? {
        return Ok(((), "it runs".to_owned()));
    }
    let message = guests::start(run.node, guest.kind, guest.vmid, run.deadline.left(run.node))?.tail();
    let what =
        format!("{} {} to run (it said: {})", guest.kind.word(), guest.vmid, message.replace('\n', " | "));
    run.deadline.within(run.node, Duration::from_secs(60)).wait(run.node, &what, LOOK, || {
        Ok(match is_running(run.node)? {
            true => Progress::Done(((), "it runs".to_owned())),
            false => Progress::Pending("it is off".to_owned()),
        })
    })
}

fn is_here(node: &Node, own: &str, vmid: u32) -> anyhow::Result<bool> {
    Ok(observe::guests(node, own)?.contains(&vmid))
}
