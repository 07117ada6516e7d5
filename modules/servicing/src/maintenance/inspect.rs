//! Gathers facts about the guests on this node and the resources available to them on other nodes. Changes nothing.

use anyhow::Context;
use formats::inventory::DesiredNode;
use ha::eligibility::{self, NodeCapabilities};
use host::{Deadline, Node, Progress};
use observe::controller::Controller;
use observe::membership_state::MembershipState;
use observe::replicas;
use operation::maintenance_record::{self, out_of_service};
use tools::guests::{self, Kind};
use tools::{ceph, ha_manager, lrm, names, tasks, zpool};

use super::{
    Action, Facts, Guest, MovedGuest, POLL_INTERVAL, Record, Request, StoppedGuest, TOOL_TIMEOUT,
    leftover_drives, pending_network,
};

const RESOURCES: &str = "/etc/pve/ha/resources.cfg";

/// Returns whether the administrator has taken a node out of service, so that an update or upgrade must not return it.
pub fn stays_in_maintenance(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(match Record::load(node, name)? {
        Some(record) if record.kept.is_some() => true,
        Some(record) if !record.is_in_service => !record.is_temporary || record.keeps_ha_maintenance,
        _ => lrm::ManagerStatus::read(node)?.is_maintenance_requested(name),
    })
}

/// Returns whether a new node is in HA maintenance mode for lack of disks, which only `pve_ha` ends.
pub(super) fn is_awaiting_disks(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(ha::awaiting_disks::nodes(node, &lrm::ManagerStatus::read(node)?)?.contains(name))
}

/// Returns whether an earlier run has left a node out of service, or has not migrated all of its guests back.
pub fn is_interrupted(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(Record::load_for(node, name, true)?.is_some())
}

/// Gathers the facts for planning on this node. `nodes` reports the resources that the other nodes provide to guests.
pub fn gather_facts(node: &Node, nodes: &[DesiredNode], action: &Action) -> anyhow::Result<Facts> {
    let own_name = names::own_name(node)?;
    let conf = observe::shared_conf(node)?
        .context("this node is not in a cluster, so there is no other node to migrate its guests to")?;
    let (running, mut local_guests) = (running_guests(node, &own_name)?, Vec::new());
    let has_vms = running.iter().any(|(_, kind)| *kind == Kind::Qemu);
    let paused = if has_vms { guests::paused(node, TOOL_TIMEOUT * 4)? } else { Vec::new() };
    for (vmid, kind) in running {
        let config = guests::config(node, &own_name, kind, vmid)?;
        let machine_type = if config.has_vnc_clipboard {
            guests::running_machine_type(node, vmid, TOOL_TIMEOUT)?
        } else {
            None
        };
        local_guests.push(Guest {
            vmid,
            kind,
            config,
            machine_type,
            is_paused: paused.contains(&vmid),
            is_stopped: false,
        });
    }
    let mut capacities = eligibility::capacities(nodes);
    let (mut pending_network, mut local_backup_jobs, mut zfs_problems) = (Vec::new(), Vec::new(), Vec::new());
    if matches!(action, Action::Evacuate) {
        pending_network = pending_network::describe(node, &own_name)?;
        zfs_problems = zpool::problems(node);
        let mut jobs = observe::backup_jobs(node)?;
        jobs.retain(|job| job.is_enabled && job.node.as_ref() == Some(&own_name));
        local_backup_jobs.extend(jobs.into_iter().map(|job| job.id));
        // A migration runs the job first, so the age of a replica alone is no obstacle.
        let mut jobs = replicas::local(node, &own_name)?;
        jobs.retain(|replica| !replica.is_catching_up());
        capacities.entry(own_name.clone()).or_default().stale_replicas = replicas::stale(node, &jobs)?;
    }
    let (mut ceph_blockers, mut ceph_restarts) = (Vec::new(), Vec::new());
    // This is only needed to take the node out of service. After a reboot, Ceph may have no manager for a while and
    // cannot answer these queries.
    if matches!(action, Action::Evacuate) && !ceph::local_daemons(node)?.is_empty() {
        ceph_blockers = ceph::stop_blockers(node, &own_name)?;
        match ceph::bulk_restarts(node) {
            Ok(restarts) => ceph_restarts = restarts,
            // An unresponsive Ceph is reported once, under the check that the user can ignore for this purpose.
            Err(error) if ceph_blockers.is_empty() => ceph_blockers.push(format!("{error:#}")),
            Err(_) => {}
        }
    }
    let membership = MembershipState::query(node, &conf)?;
    let capabilities = NodeCapabilities::read(node, capacities)?;
    let mut targets = membership.online.clone();
    targets.retain(|name| match action {
        Action::Evacuate => *name != own_name,
        Action::MigrateBack { to } => name == to,
        Action::Return { .. } => false,
    });
    let ha_config = ha::Config::read(node)?;
    Ok(Facts {
        leftover_drives: leftover_drives::find(node, &local_guests, &capabilities, &targets),
        guests: local_guests,
        without_device: ha::forecast::nodes_without_device_vote(node, &membership)?,
        membership,
        // This includes nodes that the administrator has put into HA maintenance mode directly.
        in_maintenance: out_of_service(node)?
            .into_iter()
            .chain(maintenance_record::awaiting_guests(node)?)
            .collect(),
        out_of_service: out_of_service(node)?.into_iter().collect(),
        awaiting_disks: ha::awaiting_disks::in_service(node)?,
        ha: if has_ha(node)? { Some(ha_manager::status(node, TOOL_TIMEOUT)?) } else { None },
        rules: ha_config.placement(),
        has_ha_groups: !ha_config.groups.is_empty(),
        capabilities,
        tasks: tasks::running(node)?,
        controller: Controller::detect(node)?,
        pending_network,
        local_backup_jobs,
        ceph_blockers,
        ceph_restarts,
        zfs_problems,
        own_name,
    })
}

/// Returns whether the requested state has already been reached.
pub fn is_done(node: &Node, request: &Request, facts: &Facts) -> anyhow::Result<bool> {
    let is_in_ha_maintenance = facts.ha.as_ref().is_some_and(|ha| ha.is_in_maintenance(&facts.own_name));
    Ok(match &request.action {
        Action::Evacuate => {
            let is_recorded = Record::load(node, &facts.own_name)?
                .is_some_and(|record| !record.is_in_service && record.is_temporary == request.is_temporary);
            let is_empty = facts.guests.iter().all(|guest| request.remaining_guests.contains(&guest.vmid));
            is_recorded && is_empty && (facts.ha.is_none() || is_in_ha_maintenance)
        }
        Action::Return { .. } if request.is_temporary => !is_interrupted(node, &facts.own_name)?,
        Action::Return { .. } => {
            Record::load(node, &facts.own_name)?.is_none()
                && (!is_in_ha_maintenance || is_awaiting_disks(node, &facts.own_name)?)
        }
        Action::MigrateBack { to } => guests_migrated_from(node, to, request)?.is_empty(),
    })
}

/// Waits until no guest is running on this node. Call this before powering the node off.
pub fn ensure_empty(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    let own_name = names::own_name(node)?;
    deadline.wait(node, &format!("all guests to leave {own_name}"), POLL_INTERVAL, || {
        let remaining: Vec<String> =
            running_guests(node, &own_name)?.iter().map(|(vmid, _)| vmid.to_string()).collect();
        Ok(if remaining.is_empty() { Progress::Done(()) } else { Progress::Pending(remaining.join(", ")) })
    })
}

/// Returns the ID and type of each guest that is running on this node.
pub(crate) fn running_guests(node: &Node, own_name: &str) -> anyhow::Result<Vec<(u32, Kind)>> {
    let local_guests = observe::all_guests(node)?.remove(own_name).unwrap_or_default();
    let mut running = Vec::new();
    for kind in [Kind::Qemu, Kind::Lxc] {
        // Each tool takes a second to run, so it is only called if the node has guests of its type.
        if local_guests.iter().any(|guest| Kind::from_vmlist(&guest.kind) == kind) {
            running.extend(guests::running(node, kind, TOOL_TIMEOUT)?.into_iter().map(|vmid| (vmid, kind)));
        }
    }
    Ok(running)
}

pub(super) fn is_on_node(node: &Node, name: &str, vmid: u32) -> anyhow::Result<bool> {
    Ok(observe::guests(node, name)?.contains(&vmid))
}

/// Returns whether HA has resources or has a node in maintenance mode. Maintenance mode persists after the last
/// resource is removed, and would affect the next one that is added.
pub(super) fn has_ha(node: &Node) -> anyhow::Result<bool> {
    let has_resources = node.pmxcfs().read(RESOURCES)?.is_some_and(|text| !text.trim().is_empty());
    Ok(has_resources || lrm::ManagerStatus::read(node)?.has_node_in_maintenance())
}

/// Returns whether the guest is an HA resource, which only HA can migrate.
pub(super) fn is_managed(node: &Node, guest: &MovedGuest) -> anyhow::Result<bool> {
    let sid = guest.kind.sid(guest.vmid);
    let is_resource = ha::Config::read(node)?.resources.iter().any(|resource| resource.sid() == sid);
    Ok(is_resource && ha_manager::status(node, TOOL_TIMEOUT)?.manages(&sid))
}

/// Splits guests into those that HA manages and the rest.
pub(super) fn split_by_ha(
    node: &Node,
    guests: Vec<StoppedGuest>,
) -> anyhow::Result<(Vec<StoppedGuest>, Vec<StoppedGuest>)> {
    if guests.is_empty() || !has_ha(node)? {
        return Ok((Vec::new(), guests));
    }
    let status = ha_manager::status(node, TOOL_TIMEOUT)?;
    Ok(guests.into_iter().partition(|guest| status.manages(&guest.kind.sid(guest.vmid))))
}

/// Returns the guests that were migrated to this node for the maintenance of node `name` and are still here.
pub fn guests_migrated_from(node: &Node, name: &str, request: &Request) -> anyhow::Result<Vec<MovedGuest>> {
    let local_guests = observe::guests(node, &request.own)?;
    let record = Record::load_for(node, name, request.is_temporary)?.unwrap_or_default();
    Ok(record
        .moved
        .into_iter()
        .filter(|guest| guest.to == request.own && local_guests.contains(&guest.vmid))
        .collect())
}
