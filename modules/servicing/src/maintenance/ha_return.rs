//! Sees to it that HA's guests return to a node after its maintenance. HA tries only once, and forgets the node even if
//! that attempt fails (PVE/HA/Manager.pm, `next_state_started`).

use std::time::Duration;

use anyhow::ensure;
use host::{Node, Progress};
use observe::replicas;
use operation::Run;
use tools::ha_manager::{self, Status};
use tools::lrm::ManagerStatus;

use super::{POLL_INTERVAL, Record, Request, TOOL_TIMEOUT};

/// How long HA must be idle to count as stable. This is longer than one ten-second cycle of the HA manager.
const IDLE_PERIOD: Duration = Duration::from_secs(12);
/// How often a move is requested again. Each attempt restarts a container.
const RETRIES: usize = 2;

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
    await_replication(run, &status, &running_elsewhere(&status, own_name, &record.ha_guests))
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
    for attempt in 0..=RETRIES {
        let (manager, status) = (ManagerStatus::read(run.node)?, ha_manager::status(run.node, TOOL_TIMEOUT)?);
        // HA remembers the node for as long as it has not tried.
        let (kept_away, failed): (Vec<String>, Vec<String>) =
            running_elsewhere(&status, own_name, &record.ha_guests)
                .into_iter()
                .partition(|sid| manager.maintenance_node_of(sid) == Some(own_name));
        for guest in describe(&status, &kept_away) {
            run.warn(format!("HA keeps {guest}, because of its rules or its option failback"));
        }
        record.ha_guests = failed;
        record.save_or_remove(run.node, own_name)?;
        if record.ha_guests.is_empty() {
            break;
        }
        let guests = describe(&status, &record.ha_guests).join(", ");
        ensure!(
            attempt < RETRIES,
            "{own_name} is back in service, but HA failed to move back {guests}: read the migration's task log on that \
             node. Fix the cause and run again, or set pve_maintenance_return=false to leave the guests where they are"
        );
        run.warn(format!("HA failed to move back {guests}, and was asked to try again"));
        run.step("move the guests of high availability back", |run| {
            await_replication(run, &status, &record.ha_guests)?;
            for sid in &record.ha_guests {
                ha_manager::move_to(run.node, sid, own_name, TOOL_TIMEOUT)?;
            }
            await_idle(run, own_name, true).map(|()| ((), "no HA guest is moving".to_owned()))
        })?;
    }
    Ok(())
}

fn running_elsewhere(status: &Status, own_name: &str, sids: &[String]) -> Vec<String> {
    let is_elsewhere = |sid: &&String| {
        status.services.get(*sid).is_some_and(|(node, state)| node != own_name && state == "started")
    };
    sids.iter().filter(is_elsewhere).cloned().collect()
}

fn describe(status: &Status, sids: &[String]) -> Vec<String> {
    sids.iter().filter_map(|sid| Some(format!("{sid} on {}", status.services.get(sid)?.0))).collect()
}

/// Waits for the running jobs of these resources. A migration waits only ten seconds for the lock that a job holds, and
/// the jobs to a node that was off have much to catch up on.
fn await_replication(run: &mut Run<'_>, status: &Status, sids: &[String]) -> anyhow::Result<()> {
    let mut unknown = None;
    run.deadline.wait(run.node, "the replication of the HA guests to finish", POLL_INTERVAL, || {
        let running = running_jobs(run.node, status, sids).unwrap_or_else(|error| {
            unknown = Some(error);
            Vec::new()
        });
        Ok(if running.is_empty() { Progress::Done(()) } else { Progress::Pending(running.join(", ")) })
    })?;
    if let Some(error) = unknown {
        run.warn(format!("a replication run may be in the way of an HA guest's return: {error:#}"));
    }
    Ok(())
}

fn running_jobs(node: &Node, status: &Status, sids: &[String]) -> anyhow::Result<Vec<String>> {
    let mut jobs = replicas::jobs(node)?;
    jobs.retain(|job| job.is_enabled);
    let mut running = Vec::new();
    for member in status.nodes.keys() {
        let hosted =
            sids.iter().filter(|sid| status.services.get(*sid).is_some_and(|(node, _)| node == member));
        let ids: Vec<u32> = hosted.filter_map(|sid| sid.rsplit(':').next()?.parse().ok()).collect();
        let mut hosted_jobs = jobs.iter().filter(|job| ids.contains(&job.vmid)).peekable();
        if hosted_jobs.peek().is_some() {
            let states = replicas::states_on(node, member)?;
            let active = hosted_jobs.filter(|job| states.for_job(job).pid.is_some());
            running.extend(active.map(|job| format!("job {} on {member}", job.id)));
        }
    }
    Ok(running)
}
