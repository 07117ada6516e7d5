//! Migrates a guest to another node and verifies the result.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::replication;
use host::{Deadline, Node, Output, Progress};
use observe::replicas;
use operation::Run;
use operation::maintenance_record::{MovedGuest, StoppedGuest};
use tools::guests::{self, Kind, MigrationOptions};

use super::inspect::{is_managed, is_on_node};
use super::power::{SHUTDOWN_TIMEOUT, start};
use super::{POLL_INTERVAL, Request, busy, ha_migration};

/// Error for a migration in which QEMU exited immediately on the target because of missing CPU features. The VM keeps
/// running on the source node.
#[derive(Debug, thiserror::Error)]
#[error("the CPU of {0} lacks features that the VM's CPU type requires")]
pub(super) struct IncompatibleCpu(String);

/// Migrates a guest to another node, with no time limit as long as the migration makes progress. A guest that does not
/// start on the target is moved back and restarted on this node.
pub(super) fn migrate(
    run: &mut Run<'_>,
    request: &Request,
    guest: &MovedGuest,
    to: &str,
) -> anyhow::Result<()> {
    let is_managed = is_managed(run.node, guest)?;
    let (own_name, guest) = (&request.own, StoppedGuest { vmid: guest.vmid, kind: guest.kind });
    run.step(&format!("migrate {} to {to}", guest.display_name()), |run| {
        if !is_on_node(run.node, own_name, guest.vmid)? {
            return Ok(((), "the guest is no longer on this node".to_owned()));
        }
        ensure!(
            !run.deadline.is_expired(run.node),
            "timed out, and the guest is still running on {own_name}: run again to continue"
        );
        run.with_deadline_suspended(|run, timeout| {
            if is_managed {
                let sid = guest.kind.sid(guest.vmid);
                return ha_migration::migrate(run.node, own_name, &sid, own_name, to, timeout);
            }
            let started_at = run.node.monotonic();
            let output = migrate_with_retry(run.node, request, &guest, to, timeout)?;
            verify_migration(
                run,
                request,
                &guest,
                to,
                &output,
                run.node.monotonic().saturating_sub(started_at),
            )
        })?;
        Ok(((), format!("the guest is on {to}")))
    })
}

/// Runs the migration, and retries it while a backup or a replication job has the guest locked.
pub(super) fn migrate_with_retry(
    node: &Node,
    request: &Request,
    guest: &StoppedGuest,
    to: &str,
    timeout: Duration,
) -> anyhow::Result<Output> {
    let (own_name, vmid) = (&request.own, guest.vmid);
    let has_firewall =
        guest.kind == Kind::Qemu && guests::config(node, own_name, guest.kind, vmid)?.has_firewall;
    let options = MigrationOptions {
        // If the target has a replica, only the changes since the last replication are copied.
        local_disks: request.local_disks || replication::job_to(&replicas::jobs(node)?, vmid, to).is_some(),
        connections: has_firewall && guests::can_migrate_connections_to(node, to)?,
    };
    let description = format!(
        "a backup or replication of {} to finish (the guest is still running on {own_name})",
        guest.display_name()
    );
    Deadline::after(node, timeout).wait(node, &description, POLL_INTERVAL, || {
        let output = guests::migrate(node, guest.kind, vmid, to, options, timeout.max(SHUTDOWN_TIMEOUT))
            .with_context(|| {
                format!(
                    "the migration of {} made no progress within pve_maintenance_timeout",
                    guest.display_name()
                )
            })?;
        // PVE/GuestHelpers.pm, `guest_migration_lock`; PVE/AbstractConfig.pm, `check_lock`.
        let is_locked = output.stderr.contains(&format!("pve-migrate-{vmid}'"))
            || (output.tail().contains(" is locked (") && busy::is_guest_busy(node, own_name, vmid)?);
        Ok(if is_locked { Progress::Pending(output.tail()) } else { Progress::Done(output) })
    })
}

/// Checks the outcome of a migration. Succeeds if the guest is running on the target node.
fn verify_migration(
    run: &mut Run<'_>,
    request: &Request,
    guest: &StoppedGuest,
    to: &str,
    output: &Output,
    elapsed: Duration,
) -> anyhow::Result<()> {
    let (node, own_name, vmid, guest_name) = (run.node, &request.own, guest.vmid, guest.display_name());
    let message = output.tail().replace('\n', " | ");
    if !is_on_node(node, to, vmid)? {
        let error_message =
            format!("{guest_name} failed to migrate and is still running on {own_name}: {message}");
        // QEMU prints this message when its `enforce` CPU option finds a missing feature.
        ensure!(output.stdout.contains("doesn't support requested feature"), error_message);
        return Err(anyhow::Error::new(IncompatibleCpu(to.to_owned())).context(error_message));
    }
    if output.is_success() {
        return Ok(());
    }
    // The configuration is moved before the guest is started on the target (PVE/LXC/Migrate.pm, `final_cleanup`).
    let query_state = || {
        guests::state_on(node, to, guest.kind, vmid)
            .with_context(|| format!("{guest_name} is on {to}, but may not be running there ({message})"))
    };
    match query_state()?.as_str() {
        "stopped" => return move_back_after_failed_start(run, own_name, guest, to, &message, elapsed),
        "running" => {}
        _ if request.paused.contains(&vmid) => {}
        // The last step of a migration has failed (PVE/QemuMigrate.pm, `phase3_cleanup`).
        _ => {
            let resume_output = guests::resume_on(node, to, vmid)?.tail();
            ensure!(
                query_state()? == "running",
                "{guest_name} is on {to} with its memory intact, but is paused ({message} | {resume_output}): do not restart it; \
                 run \"qm resume {vmid}\" on that node"
            );
        }
    }
    run.warn(format!(
        "{guest_name} is on {to}, but its migration reported errors and may need manual cleanup: {message}"
    ));
    Ok(())
}

/// Moves a guest that did not start on the target back to this node and restarts it. Always returns an error that
/// describes the guest's final state.
fn move_back_after_failed_start(
    run: &mut Run<'_>,
    own_name: &str,
    guest: &StoppedGuest,
    from: &str,
    message: &str,
    elapsed: Duration,
) -> anyhow::Result<()> {
    let guest_name = guest.display_name();
    // Copying local disks back takes as long as the outbound migration did.
    let output =
        guests::migrate_from(run.node, from, guest.kind, guest.vmid, own_name, elapsed + SHUTDOWN_TIMEOUT)?;
    ensure!(
        is_on_node(run.node, own_name, guest.vmid)?,
        "{guest_name} failed to start on {from} ({message}), is stopped there, and could not be moved back to {own_name}: {}",
        output.tail().replace('\n', " | ")
    );
    run.deadline = run.deadline.within(run.node, SHUTDOWN_TIMEOUT);
    start(run, own_name, guest).with_context(|| {
        format!("{guest_name} failed to start on {from} ({message}) and was moved back to {own_name}")
    })?;
    bail!("{guest_name} failed to start on {from} and is running on {own_name} again: {message}")
}
