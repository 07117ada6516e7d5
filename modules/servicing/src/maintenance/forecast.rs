//! Turns the current facts into those that will hold when this node's turn comes in a rolling update or upgrade.

use host::Node;
use tools::guests::{self, Kind};
use tools::lrm::ManagerStatus;

use super::{Facts, Record, stays_in_maintenance};

/// Adjusts `facts` to the state after the nodes in `earlier` have had their turn. Each of them is then up to date, and
/// one that an interrupted run left out of service has got its guests back.
pub fn assume_finished(
    node: &Node,
    facts: &mut Facts,
    earlier: &[String],
    migrates_back: bool,
) -> anyhow::Result<()> {
    let (manager, all_guests) = (ManagerStatus::read(node)?, observe::all_guests(node)?);
    for name in earlier {
        if let Some(capacity) = facts.capabilities.capacities.get_mut(name) {
            capacity.keeps_guest_uid = None;
        }
        let Some(record) = Record::load_for(node, name, true)? else { continue };
        let is_available = !stays_in_maintenance(node, name)?;
        if is_available {
            facts.in_maintenance.retain(|other| other != name);
            facts.out_of_service.retain(|other| other != name);
        }
        for (host, guest) in
            all_guests.iter().flat_map(|(host, list)| list.iter().map(move |guest| (host, guest)))
        {
            let kind = Kind::from_vmlist(&guest.kind);
            let is_recorded = record.moved.iter().any(|moved| moved.vmid == guest.vmid && moved.to == *host);
            let is_returned_by_ha = manager.maintenance_node_of(&kind.sid(guest.vmid)) == Some(name);
            if host != name && (is_recorded && migrates_back || is_returned_by_ha && is_available) {
                let memory = guests::config(node, host, kind, guest.vmid)?.memory;
                move_guest(facts, guest.vmid, memory, host, name);
            }
        }
    }
    Ok(())
}

fn move_guest(facts: &mut Facts, vmid: u32, memory: u64, from: &str, to: &str) {
    facts.guests.retain(|guest| guest.vmid != vmid);
    for (name, capacity) in &mut facts.capabilities.capacities {
        if name == from {
            capacity.memory = capacity.memory.map(|available| available + memory);
        } else if name == to {
            capacity.memory = capacity.memory.map(|available| available.saturating_sub(memory));
        }
    }
}
