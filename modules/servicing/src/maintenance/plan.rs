//! What becomes of each guest of a node that goes out of service, and what prevents it. Pure.

use formats::finding::Finding;
use tools::guests::Kind;

use super::destination::{MEMORY_FORECAST, Way, take_room, way};
use super::facts::{Facts, Guest};
use super::record::{Moved, Stopped};
use super::{Request, forecast};

/// What is to be done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Guests that migrate.
    pub moves: Vec<Moved>,
    /// Guests that are shut down.
    pub stops: Vec<Stopped>,
    /// Guests that keep running while the node is on.
    pub stays: Vec<u32>,
    /// Guests that high availability takes away.
    pub managed: Vec<String>,
    /// All of it, a line for each guest.
    pub report: Vec<String>,
}

/// The plan; or everything that prevents it.
pub fn plan(facts: &Facts, request: &Request) -> Result<Plan, Vec<Finding>> {
    let mut faults = forecast::faults(facts, request);
    if !facts.standing.is_quorate {
        return Err(faults);
    }
    let own = &facts.own;
    let is_free = |name: &&str| *name != own && !facts.in_maintenance.iter().any(|other| other == name);
    let others: Vec<&str> =
        facts.standing.up().into_iter().map(|node| node.name.as_str()).filter(is_free).collect();
    let mut memory = facts.memory.clone();
    let mut plan = Plan::default();
    let mut guests: Vec<&Guest> = facts.guests.iter().collect();
    // The largest first: it fits in the fewest places.
    guests.sort_by_key(|guest| (std::cmp::Reverse(guest.config.memory), guest.vmid));
    for guest in guests {
        match way(facts, request, guest, &others, &memory) {
            Ok(Way::Managed(nodes)) => {
                if let Some(text) = take_room(&mut memory, &nodes, guest.config.memory)
                    && !request.is_ignored(MEMORY_FORECAST)
                {
                    let text = format!(
                        "{} {text}, and high availability starts it there all the same",
                        guest.title()
                    );
                    faults.push(Finding::error(MEMORY_FORECAST, text));
                }
                plan.managed.push(guest.sid());
                plan.report.push(format!("{} is moved by high availability", guest.title()));
            }
            Ok(Way::To(to)) => {
                take_room(&mut memory, &[to.as_str()], guest.config.memory);
                let how = if guest.kind == Kind::Lxc { ", where it is restarted" } else { "" };
                plan.report.push(format!("{} migrates to {to}{how}", guest.title()));
                plan.moves.push(Moved { vmid: guest.vmid, kind: guest.kind, to });
            }
            Err(why) if request.shut_down.contains(&guest.vmid) && is_forced(facts, guest) => {
                let text = format!(
                    "{} can't move ({}), and high availability powers off a guest that does not shut down in time: \
                     release it first with \"ha-manager set {} --state ignored\"",
                    guest.title(),
                    why.join("; "),
                    guest.sid()
                );
                faults.push(Finding::error("guest-stays", text));
            }
            Err(_) if request.shut_down.contains(&guest.vmid) && facts.is_controller(guest) => {
                let text = format!(
                    "{} can't be shut down: this playbook runs in it, or reaches the nodes through it. Run the playbook from another host",
                    guest.title()
                );
                faults.push(Finding::error("guest-stays", text));
            }
            Err(_)
                if request.shut_down.contains(&guest.vmid)
                    && request.stays_on
                    && !is_managed(facts, guest) =>
            {
                plan.report.push(format!("{} keeps running while {own} is on", guest.title()));
                plan.stays.push(guest.vmid);
            }
            Err(_) if request.shut_down.contains(&guest.vmid) => {
                plan.report.push(format!("{} is shut down", guest.title()));
                plan.stops.push(Stopped { vmid: guest.vmid, kind: guest.kind });
            }
            Err(why) => {
                let (title, why, vmid) = (guest.title(), why.join("; "), guest.vmid);
                faults.push(Finding::error(
                    "guest-stays",
                    format!("{title} can't move: {why}. To shut it down: pve_maintenance_shutdown={vmid}"),
                ));
            }
        }
    }
    if faults.is_empty() { Ok(plan) } else { Err(faults) }
}

/// Whether high availability would shut it down: of a virtual machine it takes the power in the end (PVE/HA/Resources/PVEVM.pm).
fn is_forced(facts: &Facts, guest: &Guest) -> bool {
    guest.kind == Kind::Qemu && is_managed(facts, guest)
}

fn is_managed(facts: &Facts, guest: &Guest) -> bool {
    facts.ha.as_ref().is_some_and(|ha| ha.manages(&guest.sid()))
}
