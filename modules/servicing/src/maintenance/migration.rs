//! Migrates a guest to another node and verifies the result.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::replication;
use host::{Deadline, Node, Output, Progress};
use observe::replicas;
use operation::Run;
use tools::guests::{self, Kind, MigrationOptions};

use super::inspect::is_on_node;
use super::power::{SHUTDOWN_TIMEOUT, start};
use super::record::{Moved, Stopped};
use super::{POLL_INTERVAL, Request, busy};

/// Error for a migration in which QEMU exited immediately on the target because of missing CPU features. The VM keeps
/// running on the source node.
#[derive(Debug, thiserror::Error)]
#[error("the CPU of {0} lacks features that the VM's CPU type requires")]
pub(super) struct IncompatibleCpu(String);

/// Migrates a guest to another node, with no time limit as long as the migration makes progress. A guest that does not
/// start on the target is moved back and restarted on this node.
pub(super) fn migrate(run: &mut Run<'_>, request: &Request, guest: &Moved, to: &str) -> anyhow::Result<()> {
    let (own, guest) = (&request.own, Stopped { vmid: guest.vmid, kind: guest.kind });
    run.step(&format!("migrate {} to {to}", guest.title()), |run| {
        if !is_on_node(run.node, own, guest.vmid)? {
            return Ok(((), "the guest is no longer on this node".to_owned()));
        }
        ensure!(!run.deadline.is_expired(run.node), "timed out, and the guest is still running on {own}: run again to continue");
        run.with_deadline_suspended(|run, left| {
            let started = run.node.monotonic();
            let output = migrate_with_retry(run.node, request, &guest, to, left)?;
            verify_migration(run, request, &guest, to, &output, run.node.monotonic().saturating_sub(started))
        })?;
        Ok(((), format!("the guest is on {to}")))
    })
}

/// Runs the migration, and retries it while a backup or a replication job has the guest locked.
fn migrate_with_retry(node: &Node, request: &Request, guest: &Stopped, to: &str, left: Duration) -> anyhow::Result<Output> {
    let (own, vmid) = (&request.own, guest.vmid);
    let has_firewall = guest.kind == Kind::Qemu && guests::config(node, own, guest.kind, vmid)?.has_firewall;
    let with = MigrationOptions {
        // If the target has a replica, only the changes since the last replication are copied.
        local_disks: request.local_disks || replication::job_to(&replicas::jobs(node)?, vmid, to).is_some(),
        connections: has_firewall && guests::can_migrate_connections_to(node, to)?,
    };
    let what = format!("a backup or replication of {} to finish (the guest is still running on {own})", guest.title());
    Deadline::after(node, left).wait(node, &what, POLL_INTERVAL, || {
        let output =
            guests::migrate(node, guest.kind, vmid, to, with, left.max(SHUTDOWN_TIMEOUT)).with_context(|| {
                format!("the migration of {} made no progress within pve_maintenance_timeout", guest.title())
            })?;
        // PVE/GuestHelpers.pm, `guest_migration_lock`; PVE/AbstractConfig.pm, `check_lock`.
        let is_locked = output.stderr.contains(&format!("pve-migrate-{vmid}'"))
            || (output.tail().contains(" is locked (") && busy::is_guest_busy(node, own, vmid)?);
        Ok(if is_locked { Progress::Pending(output.tail()) } else { Progress::Done(output) })
    })
}

/// Checks the outcome of a migration. Succeeds if the guest is running on the target node.
fn verify_migration(
    run: &mut Run<'_>,
    request: &Request,
    guest: &Stopped,
    to: &str,
    output: &Output,
    took: Duration,
) -> anyhow::Result<()> {
    let (node, own, vmid, title) = (run.node, &request.own, guest.vmid, guest.title());
    let message = output.tail().replace('\n', " | ");
    if !is_on_node(node, to, vmid)? {
        let text = format!("{title} failed to migrate and is still running on {own}: {message}");
        // QEMU prints this message when its `enforce` CPU option finds a missing feature.
        ensure!(output.stdout.contains("doesn't support requested feature"), text);
        return Err(anyhow::Error::new(IncompatibleCpu(to.to_owned())).context(text));
    }
    if output.is_success() {
        return Ok(());
    }
    // The configuration is moved before the guest is started on the target (PVE/LXC/Migrate.pm, `final_cleanup`).
    let state = || {
        guests::state_on(node, to, guest.kind, vmid)
            .with_context(|| format!("{title} is on {to}, but may not be running there ({message})"))
    };
    match state()?.as_str() {
        "stopped" => return move_back_after_failed_start(run, own, guest, to, &message, took),
        "running" => {}
        _ if request.paused.contains(&vmid) => {}
        // The last step of a migration has failed (PVE/QemuMigrate.pm, `phase3_cleanup`).
        _ => {
            let resume_output = guests::resume_on(node, to, vmid)?.tail();
            ensure!(
                state()? == "running",
                "{title} is on {to} with its memory intact, but is paused ({message} | {resume_output}): do not restart it; \
                 run \"qm resume {vmid}\" on that node"
            );
        }
    }
    run.warn(format!("{title} is on {to}, but its migration left something to clean up: {message}"));
    Ok(())
}

/// Moves a guest that did not start on the target back to this node and restarts it. Always returns an error that
/// describes the guest's final state.
fn move_back_after_failed_start(
    run: &mut Run<'_>,
    own: &str,
    guest: &Stopped,
    from: &str,
    message: &str,
    took: Duration,
) -> anyhow::Result<()> {
    let title = guest.title();
    // Copying local disks back takes as long as the outbound migration did.
    let back = guests::migrate_from(run.node, from, guest.kind, guest.vmid, own, took + SHUTDOWN_TIMEOUT)?;
    ensure!(
        is_on_node(run.node, own, guest.vmid)?,
        "{title} failed to start on {from} ({message}), is stopped there, and could not be moved back to {own}: {}",
        back.tail().replace('\n', " | ")
    );
    run.deadline = run.deadline.within(run.node, SHUTDOWN_TIMEOUT);
    start(run, own, guest)
        .with_context(|| format!("{title} failed to start on {from} ({message}) and was moved back to {own}"))?;
    bail!("{title} failed to start on {from} and is running on {own} again: {message}")
}
