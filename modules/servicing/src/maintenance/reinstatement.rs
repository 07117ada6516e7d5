//! Returns a node to service and migrates its guests back to it.

use anyhow::{Context, bail, ensure};
use ha::awaiting_disks;
use observe::membership_state::MembershipState;
use operation::Run;
use operation::journal::unix_seconds;
use tools::guests::Kind;
use tools::{ceph, ha_manager};

use super::inspect::{guests_migrated_from, has_ha, is_awaiting_disks, split_by_ha};
use super::migration::migrate;
use super::power::{is_running, shut_down_all, start_all};
use super::{GuestChanges, MovedGuest, Record, Request, StoppedGuest, TOOL_TIMEOUT, ha_return};
use crate::boot::await_node;

/// Number of seconds after which a guest that is still running is assumed to have ignored its shutdown request.
const SHUTDOWN_PENDING_SECONDS: u64 = 3600;
/// ID of the check that fails if a guest does not start again.
const GUEST_OFF: &str = "guest-off";

pub(super) fn reinstate(
    run: &mut Run<'_>,
    request: &Request,
    with_guests: bool,
) -> anyhow::Result<GuestChanges> {
    let moved = return_to_service(run, request, with_guests, true)?;
    ha_return::complete(run, request)?;
    if has_ha(run.node)? {
        for guest in ha_manager::status(run.node, TOOL_TIMEOUT)?.failed() {
            run.warn(format!(
                "HA has given up on {guest}: run \"journalctl -u pve-ha-lrm\" on its node to find the cause"
            ));
        }
    }
    Ok(GuestChanges { moved, stopped: Vec::new(), report: None })
}

/// Returns the node to service. The result lists the guests that still have to be migrated back. HA moves its own
/// guests back automatically, and this function waits for that if `waits_for_ha` is set.
pub(super) fn return_to_service(
    run: &mut Run<'_>,
    request: &Request,
    with_guests: bool,
    waits_for_ha: bool,
) -> anyhow::Result<Vec<MovedGuest>> {
    let own_name = &request.own;
    let mut record = match Record::load_for(run.node, own_name, request.is_temporary)? {
        None if request.is_temporary => return Ok(Vec::new()),
        record => record.unwrap_or_default(),
    };
    if !record.kept_stopped.is_empty() {
        // A reboot starts those that have `onboot` set.
        await_node(run.node, run.deadline)?;
        let local_guests = observe::guests(run.node, own_name)?;
        record.stopped.retain(|guest| !record.kept_stopped.contains(guest));
        record.kept_stopped.retain(|guest| local_guests.contains(&guest.vmid));
        shut_down_all(run, own_name, &std::mem::take(&mut record.kept_stopped))?;
    }
    let guests_by_node = observe::all_guests(run.node)?;
    let is_local = |vmid: u32| {
        guests_by_node
            .get(own_name)
            .is_some_and(|local_guests| local_guests.iter().any(|entry| entry.vmid == vmid))
    };
    // A container whose migration was interrupted is stopped but still on this node.
    let interrupted = record.moved.iter().filter(|guest| guest.kind == Kind::Lxc && is_local(guest.vmid));
    let interrupted: Vec<StoppedGuest> =
        interrupted.map(|guest| StoppedGuest { vmid: guest.vmid, kind: guest.kind }).collect();
    let (pending, to_start) = split_by_pending_shutdown(run, own_name, &record)?;
    let (managed, unmanaged) = split_by_ha(run.node, [to_start, interrupted].concat())?;
    // Unmanaged guests are started first, because HA takes minutes to move its guests back.
    let mut failed = start_all(run, own_name, &unmanaged)?;
    // If the node is already back in service, any maintenance mode is the administrator's.
    let keeps_ha_maintenance = request.is_temporary && (record.keeps_ha_maintenance || record.is_in_service);
    if is_awaiting_disks(run.node, own_name)? {
        run.warn(format!("{}: {}", awaiting_disks::describe(own_name), awaiting_disks::REMEDY));
    } else if !keeps_ha_maintenance && has_ha(run.node)? {
        run.step("give the node back to high availability", |run| {
            if with_guests && waits_for_ha {
                ha_return::prepare(run, own_name, &mut record)?;
            }
            ha_manager::set_maintenance(run.node, own_name, false, TOOL_TIMEOUT)?;
            ha_return::await_idle(run, own_name, waits_for_ha)
                .map(|()| ((), "no HA guest is moving".to_owned()))
        })?;
    }
    // The `noout` flag is cleared even if none of the node's OSDs came back up.
    if record.has_set_noout && run.node.pmxcfs().exists(ceph::CONF)? {
        run.step("stop Ceph from waiting for the node", |run| {
            ceph::set_node_noout(run.node, own_name, false)?;
            record.has_set_noout = false;
            record.save(run.node, own_name).map(|()| ((), String::new()))
        })?;
    }
    failed.extend(start_all(run, own_name, &managed)?);
    for (guest, reason) in failed.extract_if(.., |_| request.is_ignored(GUEST_OFF)) {
        run.warn(format!("{} remains stopped: {reason}", guest.display_name()));
    }
    record.shutdown_requests.retain(|vmid, _| pending.iter().any(|guest| guest.vmid == *vmid));
    record.stopped = pending.into_iter().chain(failed.iter().map(|(guest, _)| guest.clone())).collect();
    let guests_by_node = observe::all_guests(run.node)?;
    // A guest that the administrator has moved in the meantime is left where it is.
    let is_on_target = |guest: &MovedGuest| {
        guests_by_node
            .get(&guest.to)
            .is_some_and(|target_guests| target_guests.iter().any(|entry| entry.vmid == guest.vmid))
    };
    record.moved.retain(|guest| with_guests && is_on_target(guest));
    record.ha_guests.retain(|_| with_guests);
    record.is_in_service = true;
    run.step("remove the node from those in maintenance", |run| {
        record.save_or_remove(run.node, own_name)?;
        Ok(((), format!("{} guests remain to be migrated back", record.moved.len())))
    })?;
    ensure!(
        failed.is_empty(),
        "{own_name} is back in service, but some guests did not start: {}. Fix the cause and run again to start them and \
         migrate the other guests back. To leave them stopped, set pve_ignore_checks={GUEST_OFF}",
        failed
            .iter()
            .map(|(guest, reason)| format!("{}: {reason}", guest.display_name()))
            .collect::<Vec<_>>()
            .join("; ")
    );
    Ok(record.moved)
}

/// Splits the guests that were to be shut down into those with a pending shutdown request, which may still power off,
/// and the rest.
fn split_by_pending_shutdown(
    run: &mut Run<'_>,
    own_name: &str,
    record: &Record,
) -> anyhow::Result<(Vec<StoppedGuest>, Vec<StoppedGuest>)> {
    let (mut pending, mut others) = (Vec::new(), Vec::new());
    for guest in record.stopped.iter().cloned() {
        let is_recent = record
            .shutdown_requests
            .get(&guest.vmid)
            .is_some_and(|requested_at| unix_seconds(run.node) < requested_at + SHUTDOWN_PENDING_SECONDS);
        if is_recent && is_running(run.node, own_name, guest.vmid)? {
            run.warn(format!(
                "{} was asked to shut down and may still power off. If it does, start it with sddc.pve.maintenance \
                 -e pve_maintenance={own_name} -e pve_maintenance_state=absent. To give it more time, set \"down=\" in its \
                 startup option",
                guest.display_name()
            ));
            pending.push(guest);
        } else {
            others.push(guest);
        }
    }
    Ok((pending, others))
}

pub(super) fn migrate_guests_back(
    run: &mut Run<'_>,
    request: &Request,
    to: &str,
) -> anyhow::Result<GuestChanges> {
    let own_name = &request.own;
    let conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
    if !MembershipState::query(run.node, &conf)?.online.contains(to) {
        bail!("{to} is offline: its guests stay on this node until it is back online");
    }
    let mut guests = guests_migrated_from(run.node, to, request)?;
    guests.retain(|guest| !request.remaining_guests.contains(&guest.vmid));
    let remove_from_record = |run: &Run<'_>, should_remove: &dyn Fn(&MovedGuest) -> bool| {
        let Some(mut record) = Record::load_for(run.node, to, request.is_temporary)? else { return Ok(()) };
        record.moved.retain(|guest| !should_remove(guest));
        record.save_or_remove(run.node, to)
    };
    for guest in &guests {
        migrate(run, request, guest, to)?;
        remove_from_record(run, &|other| other.vmid == guest.vmid)?;
    }
    // Guests that have been moved off this node in the meantime are left where they are.
    remove_from_record(run, &|guest| {
        guest.to == *own_name && !request.remaining_guests.contains(&guest.vmid)
    })?;
    ensure!(request.obstacles.is_empty(), cannot_return_message(&request.obstacles));
    Ok(GuestChanges { moved: guests, stopped: Vec::new(), report: Some(request.report.clone()) })
}

/// Formats the error message for guests that cannot be migrated back.
pub fn cannot_return_message(obstacles: &[String]) -> String {
    format!(
        "{}. Fix the cause and run again, or set pve_maintenance_return=false to leave the guests where they are",
        obstacles.join(". ")
    )
}
