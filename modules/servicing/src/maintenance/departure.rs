//! Takes this node out of service: its guests migrate or shut down, and Ceph waits for it.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{bail, ensure};
use host::{Deadline, Node, Progress};
use operation::Run;
use serde_json::{Value, json};
use tools::{ceph, ha_manager, lrm};

use super::look::{has_ha, running, split_by_ha};
use super::movement::{LesserProcessor, migrate};
use super::power::shut_all_down;
use super::{LOOK, Moved, Record, Request, TOOL_TIMEOUT, busy};

/// Migrations of a guest of high availability that may fail.
const ATTEMPTS: usize = 2;

pub(super) fn leave(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    let own = &request.own;
    // Before the first guest goes: who comes after a crash must know where they are.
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
        Ok(((), format!("{} migrate, {} are shut down", request.moves.len(), request.stops.len())))
    })?;
    let (managed, unmanaged) = split_by_ha(run.node, request.stops.clone())?;
    // In maintenance mode, high availability migrates every guest that runs, whether or not it can run elsewhere.
    shut_all_down(run, own, &managed)?;
    // Before the others leave, so that it sends none here meanwhile.
    if has_ha(run.node)? {
        run.step("migrate the guests of high availability", |run| {
            ha_manager::set_maintenance(run.node, own, true, TOOL_TIMEOUT)?;
            run.with_deadline_suspended(|run, left| wait_for_managed(run, own, left))?;
            Ok(((), "none is left".to_owned()))
        })?;
    }
    let moved: Vec<Moved> =
        request.moves.iter().map(|guest| move_away(run, request, guest.clone())).collect::<Result<_, _>>()?;
    // Last, so that they are off for as short as can be, and not at all where another one does not move.
    shut_all_down(run, own, &unmanaged)?;
    run.step("check whether a guest is left", |run| {
        let left: Vec<String> = running(run.node, own)?
            .iter()
            .filter(|(vmid, _)| !request.stays.contains(vmid))
            .map(|(vmid, _)| vmid.to_string())
            .collect();
        ensure!(left.is_empty(), "new guests run on {own}: {}: run again", left.join(", "));
        Ok(((), "none is left to move".to_owned()))
    })?;
    if ceph::has_osd(&ceph::local_daemons(run.node)?) {
        run.step("make Ceph wait for the node", |run| {
            let mut record = Record::load(run.node, own)?.unwrap_or_default();
            match ceph::is_node_noout(run.node, own) {
                // What somebody else has set stays when the node comes back.
                Ok(true) if !record.is_ceph_waiting => return Ok(((), "it was set before".to_owned())),
                Err(error) if request.is_ignored("ceph-forecast") => return Ok(((), format!("{error:#}"))),
                result => result?,
            };
            record.is_ceph_waiting = true;
            record.save(run.node, own)?;
            ceph::set_node_noout(run.node, own, true)?;
            Ok(((), "its data stays where it is".to_owned()))
        })?;
    }
    Ok(json!({ "moved": moved, "stopped": request.stops, "report": request.report }))
}

/// Migrates a guest to its node, or to the next one whose processor has all of its type.
fn move_away(run: &mut Run<'_>, request: &Request, mut guest: Moved) -> anyhow::Result<Moved> {
    let mut further = request.alternatives.get(&guest.vmid).into_iter().flatten();
    loop {
        let Err(error) = migrate(run, request, &guest, &guest.to) else { return Ok(guest) };
        let (Some(lesser), Some(next)) = (error.downcast_ref::<LesserProcessor>(), further.next()) else {
            return Err(error);
        };
        run.warn(format!("VM {} goes to {next}: {lesser}", guest.vmid));
        guest.to.clone_from(next);
        Record::change(run.node, &request.own, |record| {
            record.moved.retain(|known| known.vmid != guest.vmid);
            record.moved.push(guest.clone());
        })?;
    }
}

/// Waits until high availability has taken its guests, or has made no progress for so long.
fn wait_for_managed(run: &Run<'_>, own: &str, patience: Duration) -> anyhow::Result<()> {
    let (node, what) = (run.node, format!("high availability to take its guests from {own}"));
    let (mut failures, mut seen, mut limit) = (BTreeMap::new(), Vec::new(), Deadline::after(node, patience));
    run.deadline.wait(node, &what, LOOK, || {
        ensure_moving(node, own, &mut failures)?;
        let status = ha_manager::status(node, TOOL_TIMEOUT)?;
        // The mode is shown before the guests have left.
        let state = match (status.is_in_maintenance(own), status.active_on(own)) {
            (true, busy) if busy.is_empty() => return Ok(Progress::Done(())),
            (true, busy) => busy.join(", "),
            (false, _) => format!("{own} is not in maintenance mode yet"),
        };
        let now = busy::migrations(node)?;
        if now != seen {
            (seen, limit) = (now, Deadline::after(node, patience));
        } else if limit.is_expired(node) {
            bail!("gave up waiting for {what}, since nothing has moved within pve_maintenance_timeout; last state seen: {state}");
        }
        Ok(Progress::Pending(state))
    })
}

/// High availability tries forever, and a container is off meanwhile. `failures` has each attempt with its resource, unless a backup or
/// replication was in its way.
fn ensure_moving(
    node: &Node,
    own: &str,
    failures: &mut BTreeMap<String, Option<String>>,
) -> anyhow::Result<()> {
    for (attempt, sid) in lrm::failed_moves(node, own)? {
        if failures.contains_key(&attempt) {
            continue;
        }
        let vmid = sid.rsplit(':').next().and_then(|number| number.parse().ok()).unwrap_or_default();
        failures.insert(attempt, (!busy::holds(node, own, vmid)?).then(|| sid.clone()));
        ensure!(
            failures.values().flatten().filter(|other| **other == sid).count() < ATTEMPTS,
            "{sid} can't be moved off {own}: {ATTEMPTS} migrations failed. \"journalctl -u pve-ha-lrm\" on {own} says why"
        );
    }
    Ok(())
}
