//! Takes this node out of service: migrates or shuts down its guests, and sets Ceph's `noout` flag for the node.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{bail, ensure};
use host::{Deadline, Node, Progress};
use operation::Run;
use serde_json::{Value, json};
use tools::{ceph, ha_manager, lrm};

use super::inspect::{has_ha, running_guests, split_by_ha};
use super::migration::{IncompatibleCpu, migrate};
use super::power::shut_down_all;
use super::{POLL_INTERVAL, Moved, Record, Request, TOOL_TIMEOUT, busy};

/// Number of failed migrations of an HA guest after which the operation gives up.
const MAX_FAILED_MIGRATIONS: usize = 2;

pub(super) fn evacuate(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    let own = &request.own;
    // The record is written before the first guest moves, so that a run after a crash knows where the guests are.
    run.step("write down where the guests go", |run| {
        let mut record = Record::load(run.node, own)?.unwrap_or_default();
        (record.version, record.is_back) = (1, false);
        record.moved.retain(|known| !request.moves.iter().any(|one| one.vmid == known.vmid));
        record.moved.extend(request.moves.iter().cloned());
        record.stopped.retain(|known| !request.stops.contains(known));
        record.stopped.extend(request.stops.iter().cloned());
        record.local_disks |= request.local_disks;
        record.ignore.retain(|id| !request.is_ignored(id));
        record.ignore.extend(request.ignore.iter().cloned());
        record.save(run.node, own)?;
        Ok(((), format!("{} to migrate, {} to shut down", request.moves.len(), request.stops.len())))
    })?;
    let (managed, unmanaged) = split_by_ha(run.node, request.stops.clone())?;
    // These are shut down first, because in maintenance mode HA migrates every running guest, whether or not it can run
    // elsewhere.
    shut_down_all(run, own, &managed)?;
    // Maintenance mode is enabled before the unmanaged guests move, so that HA does not place guests on this node in
    // the meantime.
    if has_ha(run.node)? {
        run.step("migrate the guests of high availability", |run| {
            ha_manager::set_maintenance(run.node, own, true, TOOL_TIMEOUT)?;
            run.with_deadline_suspended(|run, left| wait_for_ha_guests(run, own, left))?;
            Ok(((), "no HA guests remain".to_owned()))
        })?;
    }
    let moved: Vec<Moved> =
        request.moves.iter().map(|guest| migrate_with_fallback(run, request, guest.clone())).collect::<Result<_, _>>()?;
    // These are shut down last, to keep their downtime short and to avoid it entirely if another guest fails to
    // migrate.
    shut_down_all(run, own, &unmanaged)?;
    run.step("check whether a guest is left", |run| {
        let left: Vec<String> = running_guests(run.node, own)?
            .iter()
            .filter(|(vmid, _)| !request.stays.contains(vmid))
            .map(|(vmid, _)| vmid.to_string())
            .collect();
        ensure!(left.is_empty(), "new guests are running on {own} ({}): run again to move them", left.join(", "));
        Ok(((), "no guests remain to be moved".to_owned()))
    })?;
    if ceph::has_osd(&ceph::local_daemons(run.node)?) {
        run.step("make Ceph wait for the node", |run| {
            let mut record = Record::load(run.node, own)?.unwrap_or_default();
            match ceph::is_node_noout(run.node, own) {
                // A flag that the administrator has set is left in place when the node returns.
                Ok(true) if !record.is_ceph_waiting => return Ok(((), "noout was already set".to_owned())),
                Err(error) if request.is_ignored("ceph-forecast") => return Ok(((), format!("{error:#}"))),
                result => result?,
            };
            record.is_ceph_waiting = true;
            record.save(run.node, own)?;
            ceph::set_node_noout(run.node, own, true)?;
            Ok(((), "its data will not be rebalanced".to_owned()))
        })?;
    }
    Ok(json!({ "moved": moved, "stopped": request.stops, "report": request.report }))
}

/// Migrates a guest to its planned target. If the target's CPU lacks features of the guest's CPU type, tries the
/// fallback targets in order.
fn migrate_with_fallback(run: &mut Run<'_>, request: &Request, mut guest: Moved) -> anyhow::Result<Moved> {
    let mut fallbacks = request.alternatives.get(&guest.vmid).into_iter().flatten();
    loop {
        let Err(error) = migrate(run, request, &guest, &guest.to) else { return Ok(guest) };
        let (Some(incompatible), Some(next)) = (error.downcast_ref::<IncompatibleCpu>(), fallbacks.next()) else {
            return Err(error);
        };
        run.warn(format!("migrating VM {} to {next} instead: {incompatible}", guest.vmid));
        guest.to.clone_from(next);
        Record::change(run.node, &request.own, |record| {
            record.moved.retain(|known| known.vmid != guest.vmid);
            record.moved.push(guest.clone());
        })?;
    }
}

/// Waits until HA has moved its guests off the node. Fails if no migration makes progress for `stall_timeout`.
fn wait_for_ha_guests(run: &Run<'_>, own: &str, stall_timeout: Duration) -> anyhow::Result<()> {
    let (node, what) = (run.node, format!("HA to move its guests off {own}"));
    let (mut failures, mut seen, mut limit) = (BTreeMap::new(), Vec::new(), Deadline::after(node, stall_timeout));
    run.deadline.wait(node, &what, POLL_INTERVAL, || {
        check_failed_migrations(node, own, &mut failures)?;
        let status = ha_manager::status(node, TOOL_TIMEOUT)?;
        // HA reports maintenance mode before the guests have left.
        let state = match (status.is_in_maintenance(own), status.active_on(own)) {
            (true, busy) if busy.is_empty() => return Ok(Progress::Done(())),
            (true, busy) => busy.join(", "),
            (false, _) => format!("{own} is not in maintenance mode yet"),
        };
        let progress = busy::migration_progress(node)?;
        if progress != seen {
            (seen, limit) = (progress, Deadline::after(node, stall_timeout));
        } else if limit.is_expired(node) {
            bail!("gave up waiting for {what}: no migration made progress within pve_maintenance_timeout; last state \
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
    own: &str,
    failures: &mut BTreeMap<String, Option<String>>,
) -> anyhow::Result<()> {
    for (attempt, sid) in lrm::failed_moves(node, own)? {
        if failures.contains_key(&attempt) {
            continue;
        }
        let vmid = sid.rsplit(':').next().and_then(|number| number.parse().ok()).unwrap_or_default();
        failures.insert(attempt, (!busy::is_guest_busy(node, own, vmid)?).then(|| sid.clone()));
        ensure!(
            failures.values().flatten().filter(|other| **other == sid).count() < MAX_FAILED_MIGRATIONS,
            "HA cannot move {sid} off {own}: {MAX_FAILED_MIGRATIONS} migrations failed. Run \"journalctl -u pve-ha-lrm\" on {own} \
             to find the cause"
        );
    }
    Ok(())
}
