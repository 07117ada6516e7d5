//! Returns a node to service, and its guests to the node.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::Progress;
use observe::membership_state::MembershipState;
use operation::Run;
use operation::journal::unix_seconds;
use serde_json::{Value, json};
use tools::guests::Kind;
use tools::{ceph, ha_manager};

use super::look::{guests_of, has_ha, split_by_ha};
use super::movement::migrate;
use super::power::{is_running, start_all};
use super::{LOOK, Moved, Record, Request, Stopped, TOOL_TIMEOUT};

/// More than one round of the HA manager, which has ten seconds.
const HA_ROUNDS: Duration = Duration::from_secs(12);

/// Seconds after which a guest that was asked to shut down and still runs is taken to have ignored it.
const LATE: u64 = 3600;
/// Failure for a guest that does not start again.
const GUEST_OFF: &str = "guest-off";

pub(super) fn come_back(run: &mut Run<'_>, request: &Request, with_guests: bool) -> anyhow::Result<Value> {
    let moved = return_to_service(run, request, with_guests, true)?;
    if has_ha(run.node)? {
        for guest in ha_manager::status(run.node, TOOL_TIMEOUT)?.failed() {
            run.warn(format!(
                "high availability has given up {guest}: \"journalctl -u pve-ha-lrm\" there says why"
            ));
        }
    }
    Ok(json!({ "moved": moved, "stopped": [] }))
}

/// Gives the node back, and returns the guests that are to move back. High availability brings its own back by itself: who is patient
/// waits for that.
pub(super) fn return_to_service(
    run: &mut Run<'_>,
    request: &Request,
    with_guests: bool,
    is_patient: bool,
) -> anyhow::Result<Vec<Moved>> {
    let own = &request.own;
    let mut record = Record::load(run.node, own)?.unwrap_or_default();
    let places = observe::all_guests(run.node)?;
    let is_here = |vmid: u32| places.get(own).is_some_and(|here| here.iter().any(|found| found.vmid == vmid));
    // A container whose migration was cut off is off, and never left.
    let never_left = record.moved.iter().filter(|guest| guest.kind == Kind::Lxc && is_here(guest.vmid));
    let never_left: Vec<Stopped> =
        never_left.map(|guest| Stopped { vmid: guest.vmid, kind: guest.kind }).collect();
    let (late, off) = split_by_lateness(run, own, &record)?;
    let (managed, unmanaged) = split_by_ha(run.node, [off, never_left].concat())?;
    // These need not wait for high availability, which takes minutes to bring its guests back.
    let mut failed = start_all(run, own, &unmanaged)?;
    if has_ha(run.node)? {
        run.step("give the node back to high availability", |run| {
            ha_manager::set_maintenance(run.node, own, false, TOOL_TIMEOUT)?;
            let what = format!("high availability to use {own} again, and to bring its guests back");
            // It decides a round later who moves back: who is idle in two looks that are further apart is idle.
            let mut rests_since = None;
            run.deadline.wait(run.node, &what, LOOK, || {
                let status = ha_manager::status(run.node, TOOL_TIMEOUT)?;
                let moving = if is_patient { status.in_transition() } else { status.in_transition_on(own) };
                if status.is_in_maintenance(own) || !moving.is_empty() {
                    rests_since = None;
                    let mode =
                        format!("{own} is {}", status.nodes.get(own).map_or("unknown", String::as_str));
                    return Ok(Progress::Pending(if moving.is_empty() { mode } else { moving.join(", ") }));
                }
                let since = *rests_since.get_or_insert(run.node.monotonic());
                let is_settled = run.node.monotonic().saturating_sub(since) >= HA_ROUNDS;
                Ok(match is_settled {
                    true => Progress::Done(((), "none of its guests is moving".to_owned())),
                    false => Progress::Pending("it may still move guests".to_owned()),
                })
            })
        })?;
    }
    // Also where none of its OSDs came up again.
    if record.is_ceph_waiting && run.node.pmxcfs().exists(ceph::CONF)? {
        run.step("stop Ceph from waiting for the node", |run| {
            ceph::set_node_noout(run.node, own, false)?;
            record.is_ceph_waiting = false;
            record.save(run.node, own).map(|()| ((), String::new()))
        })?;
    }
    failed.extend(start_all(run, own, &managed)?);
    for (guest, why) in failed.extract_if(.., |_| request.is_ignored(GUEST_OFF)) {
        run.warn(format!("{} stays off: {why}", guest.title()));
    }
    record.asked.retain(|vmid, _| late.iter().any(|guest| guest.vmid == *vmid));
    record.stopped = late.into_iter().chain(failed.iter().map(|(guest, _)| guest.clone())).collect();
    let places = observe::all_guests(run.node)?;
    // A guest that somebody has moved since is where it must be.
    let is_there = |guest: &Moved| {
        places.get(&guest.to).is_some_and(|there| there.iter().any(|found| found.vmid == guest.vmid))
    };
    record.moved.retain(|guest| with_guests && is_there(guest));
    record.is_back = true;
    run.step("remove the node from those in maintenance", |run| {
        record.save_or_forget(run.node, own)?;
        Ok(((), format!("{} guests are to move back", record.moved.len())))
    })?;
    ensure!(
        failed.is_empty(),
        "{own} is in service, and guests do not start: {}. Remove the cause and run again, which starts them and brings the others \
         back. To leave them off: pve_maintenance_ignore={GUEST_OFF}",
        Vec::from_iter(failed.iter().map(|(guest, why)| format!("{}: {why}", guest.title()))).join("; ")
    );
    Ok(record.moved)
}

/// Of the guests that were to be shut down, those that have the request and may still power off, and the others.
fn split_by_lateness(
    run: &mut Run<'_>,
    own: &str,
    record: &Record,
) -> anyhow::Result<(Vec<Stopped>, Vec<Stopped>)> {
    let (mut late, mut others) = (Vec::new(), Vec::new());
    for guest in record.stopped.iter().cloned() {
        let is_recent =
            record.asked.get(&guest.vmid).is_some_and(|time| unix_seconds(run.node) < time + LATE);
        if is_recent && is_running(run.node, own, guest.vmid)? {
            run.warn(format!(
                "{} was asked to shut down, and may yet power off. Then sddc.pve.maintenance -e pve_maintenance={own} -e \
                 pve_maintenance_state=absent starts it. \"down=\" in its option startup gives it more time",
                guest.title()
            ));
            late.push(guest);
        } else {
            others.push(guest);
        }
    }
    Ok((late, others))
}

pub(super) fn send_back(run: &mut Run<'_>, request: &Request, to: &str) -> anyhow::Result<Value> {
    let own = &request.own;
    let conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
    if !MembershipState::query(run.node, &conf)?.online.contains(to) {
        bail!("{to} is not online: its guests stay here until it is");
    }
    let mut guests = guests_of(run.node, to, own)?;
    guests.retain(|guest| !request.stays.contains(&guest.vmid));
    let forget = |run: &Run<'_>, is_done: &dyn Fn(&Moved) -> bool| {
        let Some(mut record) = Record::load(run.node, to)? else { return Ok(()) };
        record.moved.retain(|guest| !is_done(guest));
        record.save_or_forget(run.node, to)
    };
    for guest in &guests {
        migrate(run, request, guest, to)?;
        forget(run, &|other| other.vmid == guest.vmid)?;
    }
    // Those that are no longer where they went stay where they are.
    forget(run, &|guest| guest.to == *own && !request.stays.contains(&guest.vmid))?;
    ensure!(request.obstacles.is_empty(), stranded(&request.obstacles));
    Ok(json!({ "moved": guests, "stopped": [], "report": request.report }))
}

/// What is said of guests that can't go back.
pub fn stranded(obstacles: &[String]) -> String {
    format!(
        "{}. Remove the cause and run again, or leave guests where they are with pve_maintenance_return=false",
        obstacles.join(". ")
    )
}
