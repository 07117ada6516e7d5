//! A guest on its way to another node: it migrates, and is looked at afterwards.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::replication;
use host::{Deadline, Node, Output, Progress};
use observe::replicas;
use operation::Run;
use tools::guests::{self, Kind, MigrationOptions};

use super::look::is_here;
use super::power::{SHUTDOWN, start};
use super::record::{Moved, Stopped};
use super::{LOOK, Request, busy};

/// QEMU on the target has ended at once, and the guest runs on where it was.
#[derive(Debug, thiserror::Error)]
#[error("the processor of {0} lacks something of its type")]
pub(super) struct LesserProcessor(String);

/// Takes a guest to another node, however long that takes while it makes progress. One that does not run there comes back, and runs here
/// again.
pub(super) fn migrate(run: &mut Run<'_>, request: &Request, guest: &Moved, to: &str) -> anyhow::Result<()> {
    let (own, guest) = (&request.own, Stopped { vmid: guest.vmid, kind: guest.kind });
    run.step(&format!("migrate {} to {to}", guest.title()), |run| {
        if !is_here(run.node, own, guest.vmid)? {
            return Ok(((), "it is not here any more".to_owned()));
        }
        ensure!(!run.deadline.is_expired(run.node), "timed out, and it runs on {own}: run again to continue");
        run.with_deadline_suspended(|run, left| {
            let begun = run.node.monotonic();
            let output = send(run.node, request, &guest, to, left)?;
            judge(run, request, &guest, to, &output, run.node.monotonic().saturating_sub(begun))
        })?;
        Ok(((), format!("it is on {to}")))
    })
}

/// Repeats the migration while a backup or a replication job has the guest in hand.
fn send(node: &Node, request: &Request, guest: &Stopped, to: &str, left: Duration) -> anyhow::Result<Output> {
    let (own, vmid) = (&request.own, guest.vmid);
    let has_firewall = guest.kind == Kind::Qemu && guests::config(node, own, guest.kind, vmid)?.has_firewall;
    let with = MigrationOptions {
        // To a node with a replica goes only what has changed since.
        local_disks: request.local_disks || replication::job_to(&replicas::jobs(node)?, vmid, to).is_some(),
        connections: has_firewall && guests::can_migrate_connections_to(node, to)?,
    };
    let what = format!("a backup or replication of {} to end, which still runs on {own}", guest.title());
    Deadline::after(node, left).wait(node, &what, LOOK, || {
        let output =
            guests::migrate(node, guest.kind, vmid, to, with, left.max(SHUTDOWN)).with_context(|| {
                format!("{} made no progress for as long as pve_maintenance_timeout allows", guest.title())
            })?;
        // PVE/GuestHelpers.pm, `guest_migration_lock`; PVE/AbstractConfig.pm, `check_lock`.
        let is_held = output.stderr.contains(&format!("pve-migrate-{vmid}'"))
            || (output.tail().contains(" is locked (") && busy::holds(node, own, vmid)?);
        Ok(if is_held { Progress::Pending(output.tail()) } else { Progress::Done(output) })
    })
}

/// Succeeds if the guest runs on its target.
fn judge(
    run: &mut Run<'_>,
    request: &Request,
    guest: &Stopped,
    to: &str,
    output: &Output,
    took: Duration,
) -> anyhow::Result<()> {
    let (node, own, vmid, title) = (run.node, &request.own, guest.vmid, guest.title());
    let message = output.tail().replace('\n', " | ");
    if !is_here(node, to, vmid)? {
        let text = format!("{title} did not migrate, and runs on {own}: {message}");
        // QEMU's `enforce`.
        ensure!(output.stdout.contains("doesn't support requested feature"), text);
        return Err(anyhow::Error::new(LesserProcessor(to.to_owned())).context(text));
    }
    if output.is_success() {
        return Ok(());
    }
    // The configuration goes before the guest is started there (PVE/LXC/Migrate.pm, `final_cleanup`).
    let state = || {
        guests::state_on(node, to, guest.kind, vmid)
            .with_context(|| format!("{title} is on {to}, and may not run there ({message})"))
    };
    match state()?.as_str() {
        "stopped" => return fetch_back(run, own, guest, to, &message, took),
        "running" => {}
        _ if request.paused.contains(&vmid) => {}
        // The last step of a migration has failed (PVE/QemuMigrate.pm, `phase3_cleanup`).
        _ => {
            let answer = guests::resume_on(node, to, vmid)?.tail();
            ensure!(
                state()? == "running",
                "{title} is on {to} with all its memory, but paused ({message} | {answer}): do not restart it, but run \"qm resume \
                 {vmid}\" there"
            );
        }
    }
    run.warn(format!("{title} is on {to}, and its migration left something to tidy up: {message}"));
    Ok(())
}

/// Always fails, with what has become of the guest.
fn fetch_back(
    run: &mut Run<'_>,
    own: &str,
    guest: &Stopped,
    from: &str,
    message: &str,
    took: Duration,
) -> anyhow::Result<()> {
    let title = guest.title();
    // Disks that were copied take as long again.
    let back = guests::migrate_from(run.node, from, guest.kind, guest.vmid, own, took + SHUTDOWN)?;
    ensure!(
        is_here(run.node, own, guest.vmid)?,
        "{title} does not start on {from} ({message}), is off there, and does not come back to {own}: {}",
        back.tail().replace('\n', " | ")
    );
    run.deadline = run.deadline.within(run.node, SHUTDOWN);
    start(run, own, guest)
        .with_context(|| format!("{title} does not start on {from} ({message}), and came back to {own}"))?;
    bail!("{title} does not start on {from}, and runs on {own} again: {message}")
}
