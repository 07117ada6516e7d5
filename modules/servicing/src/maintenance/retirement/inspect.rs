//! Gathers, on a remaining member, the facts about the guests that are to leave other nodes. Changes nothing.

use std::collections::BTreeMap;

use formats::capacity::NodeCapacity;
use formats::guest_config::GuestConfig;
use formats::replication::Job;
use ha::eligibility::NodeCapabilities;
use host::Node;
use observe::controller::Controller;
use observe::membership_state::MembershipState;
use operation::maintenance_record;
use tools::guests::{self, Kind};
use tools::{ha_manager, lrm};

use crate::maintenance::inspect::has_ha;
use crate::maintenance::{Facts, Guest, TOOL_TIMEOUT, leftover_drives, out_of_service};

/// A leaving node with the guests that move.
pub struct Source {
    pub(super) facts: Facts,
    /// The linked clones of each template that have their disks on a local storage, wherever they are.
    pub(super) clones: BTreeMap<u32, Vec<u32>>,
}

/// Returns the members that are online, stay in the cluster, and are not in maintenance.
pub fn available_nodes(
    node: &Node,
    membership: &MembershipState,
    leaving: &[String],
) -> anyhow::Result<Vec<String>> {
    let mut excluded = out_of_service(node)?;
    excluded.extend(maintenance_record::awaiting_guests(node)?.into_iter().chain(leaving.iter().cloned()));
    let manager = lrm::ManagerStatus::read(node)?;
    let names = membership.online_nodes().into_iter().map(|member| member.name.clone());
    Ok(names.filter(|name| !excluded.contains(name) && !manager.is_maintenance_requested(name)).collect())
}

/// Gathers the facts for each node that has one of the `moving` guests. They assume that `new_jobs` have run.
pub fn gather_facts(
    node: &Node,
    membership: &MembershipState,
    moving: &[u32],
    capacities: BTreeMap<String, NodeCapacity>,
    new_jobs: Vec<Job>,
) -> anyhow::Result<Vec<Source>> {
    let mut capabilities = NodeCapabilities::read(node, capacities)?;
    let marked = observe::replicas::being_removed(node)?;
    capabilities.jobs.retain(|job| !marked.contains(&job.id));
    capabilities.jobs.extend(new_jobs);
    let ha_config = ha::Config::read(node)?;
    let cluster = Facts {
        membership: membership.clone(),
        ha: if has_ha(node)? { Some(ha_manager::status(node, TOOL_TIMEOUT)?) } else { None },
        rules: ha_config.placement(),
        has_ha_groups: !ha_config.groups.is_empty(),
        capabilities,
        controller: Controller::detect(node)?,
        ..Facts::default()
    };
    let mut sources = Vec::new();
    for (name, listed) in observe::all_guests(node)? {
        let listed = listed.iter().filter(|guest| moving.contains(&guest.vmid));
        let listed: Vec<(u32, Kind)> =
            listed.map(|guest| (guest.vmid, Kind::from_vmlist(&guest.kind))).collect();
        if listed.is_empty() {
            continue;
        }
        let guests = guests_on(node, &name, &listed)?;
        let has_template = guests.iter().any(|guest| guest.config.is_template);
        let clones = if has_template { local_clones(node, &cluster.capabilities)? } else { BTreeMap::new() };
        let mut targets = membership.online.clone();
        targets.remove(&name);
        let leftover_drives = leftover_drives::find(node, &guests, &cluster.capabilities, &targets);
        sources.push(Source {
            facts: Facts { own_name: name, guests, leftover_drives, ..cluster.clone() },
            clones,
        });
    }
    Ok(sources)
}

fn guests_on(node: &Node, name: &str, listed: &[(u32, Kind)]) -> anyhow::Result<Vec<Guest>> {
    let mut running = Vec::new();
    for kind in [Kind::Qemu, Kind::Lxc] {
        if listed.iter().any(|(_, other)| *other == kind) {
            running.extend(guests::running_on(node, name, kind)?);
        }
    }
    let mut found = Vec::new();
    for &(vmid, kind) in listed {
        let mut config = guests::config(node, name, kind, vmid)?;
        let is_stopped = !running.contains(&vmid);
        if is_stopped {
            // These matter only to a guest that runs.
            config = GuestConfig { memory: 0, cpu_type: String::new(), has_vnc_clipboard: false, ..config };
        }
        let machine_type =
            if config.has_vnc_clipboard { guests::running_machine_type_on(node, name, vmid)? } else { None };
        found.push(Guest { vmid, kind, config, machine_type, is_stopped, ..Guest::default() });
    }
    Ok(found)
}

fn local_clones(node: &Node, capabilities: &NodeCapabilities) -> anyhow::Result<BTreeMap<u32, Vec<u32>>> {
    let mut clones: BTreeMap<u32, Vec<u32>> = BTreeMap::new();
    for (name, listed) in observe::all_guests(node)? {
        for guest in listed {
            let config = guests::config(node, &name, Kind::from_vmlist(&guest.kind), guest.vmid)?;
            let volumes = config.volumes.iter().chain(&config.inactive_volumes);
            let mut local = volumes
                .filter(|volume| capabilities.storages.is_shared(&volume.storage, &name) == Some(false));
            if let Some(template) = local.find_map(|volume| volume.template) {
                clones.entry(template).or_default().push(guest.vmid);
            }
        }
    }
    Ok(clones)
}
