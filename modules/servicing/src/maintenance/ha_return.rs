//! Sees to it that HA's guests return to a node after its maintenance. HA tries only once, and forgets the node even if
//! that attempt fails (PVE/HA/Manager.pm, `next_state_started`).

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use host::Progress;
use operation::Run;
use tools::ha_manager::{self, Status};
use tools::lrm::ManagerStatus;

use super::reinstatement::cannot_return_message;
use super::{POLL_INTERVAL, Record, Request, TOOL_TIMEOUT, busy, ha_migration};

/// How long HA must be idle to count as stable. This is longer than one ten-second cycle of the HA manager.
const IDLE_PERIOD: Duration = Duration::from_secs(12);

/// Adds the resources that HA will move back to the record, and waits until their replication is not in the way.
pub(super) fn prepare(run: &mut Run<'_>, own_name: &str, record: &mut Record) -> anyhow::Result<()> {
    let (manager, status) = (ManagerStatus::read(run.node)?, ha_manager::status(run.node, TOOL_TIMEOUT)?);
    let is_new =
        |sid: &&String| manager.maintenance_node_of(sid) == Some(own_name) && !record.ha_guests.contains(sid);
    let sids: Vec<String> = status.services.keys().filter(is_new).cloned().collect();
    if !sids.is_empty() {
        record.ha_guests.extend(sids);
        record.save(run.node, own_name)?;
    }
    await_replication(run, own_name, &running_elsewhere(&status, own_name, &record.ha_guests))
}

/// Waits until the node has left maintenance mode, and no resource is moving: anywhere, or only on that node.
pub(super) fn await_idle(run: &Run<'_>, own_name: &str, is_cluster_wide: bool) -> anyhow::Result<()> {
    let description = format!("HA to end maintenance mode on {own_name} and move its guests back");
    // HA does not decide which guests move back until its next cycle, so it has to stay idle for more than one cycle.
    let mut idle_since = None;
    run.deadline.wait(run.node, &description, POLL_INTERVAL, || {
        let status = ha_manager::status(run.node, TOOL_TIMEOUT)?;
        let moving = if is_cluster_wide { status.in_transition() } else { status.in_transition_on(own_name) };
        if status.is_in_maintenance(own_name) || !moving.is_empty() {
            idle_since = None;
            let mode =
                format!("{own_name} is {}", status.nodes.get(own_name).map_or("unknown", String::as_str));
            return Ok(Progress::Pending(if moving.is_empty() { mode } else { moving.join(", ") }));
        }
        let since = *idle_since.get_or_insert(run.node.monotonic());
        if run.node.monotonic().saturating_sub(since) >= IDLE_PERIOD {
            Ok(Progress::Done(()))
        } else {
            Ok(Progress::Pending("HA may still move guests".to_owned()))
        }
    })
}

/// Requests the moves again that have failed. Fails unless every recorded resource is back, stopped, or kept away by HA.
pub(super) fn complete(run: &mut Run<'_>, request: &Request) -> anyhow::Result<()> {
    let own_name = &request.own;
    let record = Record::load_for(run.node, own_name, request.is_temporary)?;
    let Some(mut record) = record.filter(|record| !record.ha_guests.is_empty()) else { return Ok(()) };
    let (manager, status) = (ManagerStatus::read(run.node)?, ha_manager::status(run.node, TOOL_TIMEOUT)?);
    let mut failed = running_elsewhere(&status, own_name, &record.ha_guests);
    // HA remembers the node for as long as it has not tried.
    for (sid, host) in failed.extract_if(.., |(sid, _)| manager.maintenance_node_of(sid) == Some(own_name)) {
        run.warn(format!("HA keeps {sid} on {host}, because of its rules or its option failback"));
    }
    record.ha_guests.clear();
    let mut errors = Vec::new();
    for (sid, host) in &failed {
        run.warn(format!("HA failed to move back {sid} on {host}, and was asked to try again"));
        let result = run.step(&format!("migrate {sid} to {own_name}"), |run| {
            run.with_deadline_suspended(|run, timeout| {
                ha_migration::migrate(run.node, own_name, sid, host, own_name, timeout)
            })?;
            Ok(((), format!("the guest is on {own_name}")))
        });
        if let Err(error) = result {
            record.ha_guests.push(sid.clone());
            errors.push(format!("{error:#}"));
        }
    }
    record.save_or_remove(run.node, own_name)?;
    ensure!(errors.is_empty(), "{own_name} is back in service, but {}", cannot_return_message(&errors));
    if failed.is_empty() { Ok(()) } else { await_idle(run, own_name, true) }
}

/// Returns those of the resources that are running on another node, each with that node.
fn running_elsewhere(status: &Status, own_name: &str, sids: &[String]) -> Vec<(String, String)> {
    let locate = |sid: &String| {
        let (host, state) = status.services.get(sid)?;
        (host != own_name && state == "started").then(|| (sid.clone(), host.clone()))
    };
    sids.iter().filter_map(locate).collect()
}

/// Waits for the running jobs of these resources, which are given with their nodes. The jobs to a node that was off have
/// much to catch up on.
fn await_replication(
    run: &mut Run<'_>,
    own_name: &str,
    resources: &[(String, String)],
) -> anyhow::Result<()> {
    let mut vmids_by_host = BTreeMap::<&str, Vec<u32>>::new();
    for (sid, host) in resources {
        vmids_by_host.entry(host).or_default().push(ha_manager::vmid_of(sid)?);
    }
    let mut unknown = None;
    run.deadline.wait(run.node, "the replication of the HA guests to finish", POLL_INTERVAL, || {
        let mut running = Vec::new();
        for (host, vmids) in &vmids_by_host {
            match busy::lock_holders(run.node, own_name, host, vmids) {
                Ok(holders) => running.extend(holders),
                Err(error) => unknown = Some(error),
            }
        }
        Ok(if running.is_empty() { Progress::Done(()) } else { Progress::Pending(running.join(", ")) })
    })?;
    if let Some(error) = unknown {
        run.warn(format!("a replication run may be in the way of an HA guest's return: {error:#}"));
    }
    Ok(())
}
