//! Takes this node out of service: migrates or shuts down its guests, and sets Ceph's `noout` flag for the node.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{bail, ensure};
use host::{Deadline, Node, Progress};
use operation::Run;
use tools::{ceph, ha_manager, lrm};

use super::inspect::{has_ha, is_managed, running_guests, split_by_ha};
use super::migration::{IncompatibleCpu, migrate};
use super::power::{is_running, shut_down_all};
use super::{GuestChanges, MovedGuest, POLL_INTERVAL, Record, Request, TOOL_TIMEOUT, busy};

/// Number of failed migrations of an HA guest after which the operation gives up.
const MAX_FAILED_MIGRATIONS: usize = 2;

pub(super) fn evacuate(run: &mut Run<'_>, request: &Request) -> anyhow::Result<GuestChanges> {
    let own_name = &request.own;
    // The record is written before the first guest moves, so that a run after a crash knows where the guests are.
    run.step("write down where the guests go", |run| {
        let mut record = temporary_record(run.node, own_name)?;
        record.moved.retain(|recorded| !request.moves.iter().any(|planned| planned.vmid == recorded.vmid));
        record.moved.extend(request.moves.iter().cloned());
        record.stopped.retain(|recorded| !request.stops.contains(recorded));
        record.stopped.extend(request.stops.iter().cloned());
        record.local_disks |= request.local_disks;
        record.ignore.retain(|id| !request.is_ignored(id));
        record.ignore.extend(request.ignore.iter().cloned());
        record.save(run.node, own_name)?;
        Ok(((), format!("{} to migrate, {} to shut down", request.moves.len(), request.stops.len())))
    })?;
    let (managed, unmanaged) = split_by_ha(run.node, request.stops.clone())?;
    // The HA guests are shut down first, because in maintenance mode HA migrates every running guest, whether or not
    // the guest can run elsewhere.
    shut_down_all(run, own_name, &managed)?;
    // These guests must have left before maintenance mode lets HA choose their targets.
    for guest in &request.moves {
        if is_managed(run.node, guest)? {
            migrate(run, request, guest, &guest.to)?;
        }
    }
    // Maintenance mode is enabled before the unmanaged guests move, so that HA does not place guests on this node in
    // the meantime.
    if has_ha(run.node)? {
        run.step("migrate the guests of high availability", |run| {
            ha_manager::set_maintenance(run.node, own_name, true, TOOL_TIMEOUT)?;
            run.with_deadline_suspended(|run, timeout| wait_for_ha_guests(run, own_name, timeout))?;
            Ok(((), "no HA guests remain".to_owned()))
        })?;
    }
    let moved: Vec<MovedGuest> = request
        .moves
        .iter()
        .map(|guest| migrate_with_fallback(run, request, guest.clone()))
        .collect::<Result<_, _>>()?;
    // The unmanaged guests are shut down last, to keep their downtime short and to avoid it entirely if another guest
    // fails to migrate.
    shut_down_all(run, own_name, &unmanaged)?;
    run.step("check whether a guest is left", |run| {
        let remaining: Vec<String> = running_guests(run.node, own_name)?
            .iter()
            .filter(|(vmid, _)| !request.remaining_guests.contains(vmid))
            .map(|(vmid, _)| vmid.to_string())
            .collect();
        ensure!(
            remaining.is_empty(),
            "new guests are running on {own_name} ({}): run again to move them",
            remaining.join(", ")
        );
        Ok(((), "no guests remain to be moved".to_owned()))
    })?;
    if ceph::has_osd(&ceph::local_daemons(run.node)?) {
        run.step("make Ceph wait for the node", |run| {
            let mut record = Record::load(run.node, own_name)?.unwrap_or_default();
            match ceph::is_node_noout(run.node, own_name) {
                // A flag that the administrator has set is left in place when the node returns.
                Ok(true) if !record.has_set_noout => return Ok(((), "noout was already set".to_owned())),
                Err(error) if request.is_ignored("ceph-forecast") => return Ok(((), format!("{error:#}"))),
                result => result?,
            };
            record.has_set_noout = true;
            record.save(run.node, own_name)?;
            ceph::set_node_noout(run.node, own_name, true)?;
            Ok(((), "Ceph will not rebalance the node's data".to_owned()))
        })?;
    }
    if !request.is_temporary {
        Record::update(run.node, own_name, |record| *record = record.clone().into_permanent())?;
    }
    Ok(GuestChanges { moved, stopped: request.stops.clone(), report: Some(request.report.clone()) })
}

/// Returns the record to which an evacuation adds its changes. It keeps the administrator's earlier maintenance apart,
/// so that neither a rollback nor the end of an update reverts that maintenance.
fn temporary_record(node: &Node, own_name: &str) -> anyhow::Result<Record> {
    let mut record = match Record::load(node, own_name)? {
        Some(record) if record.is_in_service => record,
        Some(record) if record.is_temporary => return Ok(record),
        earlier => Record { kept: earlier.map(Box::new), ..Record::default() },
    };
    record.kept_stopped.clear();
    for guest in record.kept.iter().flat_map(|kept| &kept.stopped) {
        if !is_running(node, own_name, guest.vmid)? {
            record.kept_stopped.push(guest.clone());
        }
    }
    let keeps_ha_maintenance = lrm::ManagerStatus::read(node)?.is_maintenance_requested(own_name);
    Ok(Record { version: 1, is_in_service: false, is_temporary: true, keeps_ha_maintenance, ..record })
}

/// Migrates a guest to its planned target. If the target's CPU lacks features of the guest's CPU type, tries the
/// fallback targets in order.
fn migrate_with_fallback(
    run: &mut Run<'_>,
    request: &Request,
    mut guest: MovedGuest,
) -> anyhow::Result<MovedGuest> {
    let mut fallbacks = request.fallback_targets.get(&guest.vmid).into_iter().flatten();
    loop {
        let Err(error) = migrate(run, request, &guest, &guest.to) else { return Ok(guest) };
        let (Some(incompatible), Some(next_target)) =
            (error.downcast_ref::<IncompatibleCpu>(), fallbacks.next())
        else {
            return Err(error);
        };
        run.warn(format!("migrating VM {} to {next_target} instead: {incompatible}", guest.vmid));
        guest.to.clone_from(next_target);
        Record::update(run.node, &request.own, |record| {
            record.moved.retain(|recorded| recorded.vmid != guest.vmid);
            record.moved.push(guest.clone());
        })?;
    }
}

/// Waits until HA has moved its guests off the node. Fails if no migration makes progress for `stall_timeout`.
pub(super) fn wait_for_ha_guests(
    run: &Run<'_>,
    own_name: &str,
    stall_timeout: Duration,
) -> anyhow::Result<()> {
    let (node, description) = (run.node, format!("HA to move its guests off {own_name}"));
    let (mut failures, mut last_progress, mut stall_deadline) =
        (BTreeMap::new(), Vec::new(), Deadline::after(node, stall_timeout));
    run.deadline.wait(node, &description, POLL_INTERVAL, || {
        check_failed_migrations(node, own_name, &mut failures)?;
        let status = ha_manager::status(node, TOOL_TIMEOUT)?;
        // HA reports maintenance mode before the guests have left.
        let state = match (status.is_in_maintenance(own_name), status.active_on(own_name)) {
            (true, active_guests) if active_guests.is_empty() => return Ok(Progress::Done(())),
            (true, active_guests) => active_guests.join(", "),
            (false, _) => format!("{own_name} is not in maintenance mode yet"),
        };
        let progress = busy::migration_progress(node)?;
        if progress != last_progress {
            (last_progress, stall_deadline) = (progress, Deadline::after(node, stall_timeout));
        } else if stall_deadline.is_expired(node) {
            bail!("gave up waiting for {description}: no migration made progress within pve_maintenance_timeout; last state \
                 seen: {state}");
        }
        Ok(Progress::Pending(state))
    })
}

/// Fails once the migration of an HA guest has failed too often. HA itself retries forever, and a container is down in
/// the meantime. `failures` maps each failed attempt to its resource, or to `None` if a backup or replication job
/// blocked the attempt.
fn check_failed_migrations(
    node: &Node,
    own_name: &str,
    failures: &mut BTreeMap<String, Option<String>>,
) -> anyhow::Result<()> {
    for (attempt, sid) in lrm::failed_moves(node, own_name)? {
        if failures.contains_key(&attempt) {
            continue;
        }
        let vmid = ha_manager::vmid_of(&sid)?;
        failures.insert(attempt, (!busy::is_guest_busy(node, own_name, vmid)?).then(|| sid.clone()));
        ensure!(
            failures.values().flatten().filter(|other| **other == sid).count() < MAX_FAILED_MIGRATIONS,
            "HA cannot move {sid} off {own_name}: {MAX_FAILED_MIGRATIONS} migrations failed. Run \"journalctl -u pve-ha-lrm\" on {own_name} \
             to find the cause"
        );
    }
    Ok(())
}
