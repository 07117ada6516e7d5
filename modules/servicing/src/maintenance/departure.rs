//! Takes this node out of service: its guests migrate or shut down, and Ceph waits for it.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use host::{Node, Progress};
use operation::Run;
use serde_json::{Value, json};
use tools::{ceph, ha_manager, lrm};

use super::look::{has_ha, running, split_by_ha};
use super::movement::{migrate, shut_all_down};
use super::{LOOK, Record, Request, TOOL_TIMEOUT};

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
            let what = format!("high availability to take its guests from {own}");
            let mut failures = BTreeMap::new();
            run.deadline.wait(run.node, &what, LOOK, || {
                ensure_moving(run.node, own, &mut failures)?;
                let status = ha_manager::status(run.node, TOOL_TIMEOUT)?;
                let busy = status.busy_on(own);
                // The mode is shown before the guests have left.
                Ok(match (status.is_in_maintenance(own), busy.is_empty()) {
                    (true, true) => Progress::Done(((), "none is left".to_owned())),
                    (false, _) => Progress::Pending(format!("{own} is not in maintenance mode yet")),
                    (true, false) => Progress::Pending(busy.join(", ")),
                })
            })
        })?;
    }
    for moved in &request.moves {
        run.step(&format!("migrate {} {} to {}", moved.kind.word(), moved.vmid, moved.to), |run| {
            migrate(run, own, moved, &moved.to, request.local_disks)
        })?;
    }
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
    if ceph::has_osd(&ceph::here(run.node)?) {
        run.step("make Ceph wait for the node", |run| {
            let mut record = Record::load(run.node, own)?.unwrap_or_default();
            match ceph::waits_for(run.node, own) {
                // What somebody else has set stays when the node comes back.
                Ok(true) if !record.is_ceph_waiting => return Ok(((), "it was set before".to_owned())),
                Err(error) if request.is_ignored("ceph-forecast") => return Ok(((), format!("{error:#}"))),
                result => result?,
            };
            record.is_ceph_waiting = true;
            record.save(run.node, own)?;
            ceph::set_waits_for(run.node, own, true)?;
            Ok(((), "its data stays where it is".to_owned()))
        })?;
    }
    Ok(json!({ "moved": request.moves, "stopped": request.stops }))
}

/// High availability tries forever, and a container is off meanwhile.
fn ensure_moving(
    node: &Node,
    own: &str,
    failures: &mut BTreeMap<String, BTreeSet<String>>,
) -> anyhow::Result<()> {
    for (attempt, sid) in lrm::failed_moves(node, own)? {
        let attempts = failures.entry(sid.clone()).or_default();
        attempts.insert(attempt);
        ensure!(
            attempts.len() < ATTEMPTS,
            "{sid} can't be moved off {own}: {ATTEMPTS} migrations failed. \"journalctl -u pve-ha-lrm\" on {own} says why"
        );
    }
    Ok(())
}
