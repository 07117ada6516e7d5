//! What becomes of each guest of a node that goes out of service, and what prevents it. Pure.

use std::collections::BTreeMap;

use formats::finding::Finding;
use tools::guests::Kind;

use super::budget::Budget;
use super::destination::{MEMORY_FORECAST, way};
use super::facts::{Facts, Guest};
use super::obstacles::Case;
use super::record::{Moved, Stopped};
use super::{Request, forecast};

/// What is to be done.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Guests that migrate.
    pub moves: Vec<Moved>,
    /// Further nodes for a guest, should the processor of the first not do.
    pub alternatives: BTreeMap<u32, Vec<String>>,
    /// Guests that are shut down.
    pub stops: Vec<Stopped>,
    /// Guests that keep running while the node is on.
    pub stays: Vec<u32>,
    /// Guests that high availability takes away.
    pub managed: Vec<String>,
    /// All of it, a line for each guest.
    pub report: Vec<String>,
    /// What the user should know of it.
    pub warnings: Vec<String>,
    /// Why guests can't go back, a line for each.
    pub obstacles: Vec<String>,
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
        facts.standing.online_nodes().into_iter().map(|node| node.name.as_str()).filter(is_free).collect();
    let mut budget = Budget(facts.supplies.rooms.clone());
    let mut plan = Plan::default();
    let mut guests: Vec<&Guest> = facts.guests.iter().collect();
    // The largest first: it fits in the fewest places.
    guests.sort_by_key(|guest| (std::cmp::Reverse(guest.config.memory), guest.vmid));
    for guest in guests {
        let case = Case::new(facts, guest);
        let fault = match way(&case, request, &others, &budget) {
            Ok(nodes) => {
                plan.add_move(&case, &nodes, &mut budget).filter(|_| !request.is_ignored(MEMORY_FORECAST))
            }
            Err(why) => plan.add_stop(facts, request, guest, &why.join("; ")),
        };
        faults.extend(fault);
    }
    if faults.is_empty() { Ok(plan) } else { Err(faults) }
}

impl Plan {
    /// Returns the lack of memory that high availability would not mind.
    fn add_move(&mut self, case: &Case<'_>, nodes: &[&str], budget: &mut Budget) -> Option<Finding> {
        let (guest, title, is_managed) = (case.guest, case.guest.title(), case.facts.is_managed(case.guest));
        let (to, further) = nodes.split_first()?;
        let lack = budget.lacks_memory(to, &guest.config).filter(|_| is_managed);
        budget.take_memory(to, &guest.config);
        for node in if is_managed { nodes } else { &nodes[..1] } {
            budget.take_space(node, &case.copied(node));
            let snippets = case.facts.supplies.lacks_snippets(case.resident(), node).join(", ");
            if !snippets.is_empty() {
                self.warnings.push(format!(
                    "{title} can run on {node}, but can't be restarted there without {snippets}"
                ));
            }
        }
        if is_managed {
            self.managed.push(guest.sid());
            self.report.push(format!("{title} is moved by high availability"));
        } else {
            let how = if guest.kind == Kind::Lxc { ", where it is restarted" } else { "" };
            self.report.push(format!("{title} migrates to {to}{how}"));
            self.moves.push(Moved { vmid: guest.vmid, kind: guest.kind, to: (*to).to_owned() });
            if !guest.config.cpu_type.is_empty() {
                self.alternatives.insert(guest.vmid, further.iter().map(|name| (*name).to_owned()).collect());
            }
        }
        let text = format!("{title} {}, and high availability starts it there all the same", lack?);
        Some(Finding::error(MEMORY_FORECAST, text))
    }

    /// For a guest that can't move. Returns why it can't be shut down either.
    fn add_stop(&mut self, facts: &Facts, request: &Request, guest: &Guest, why: &str) -> Option<Finding> {
        let (title, vmid, is_managed) = (guest.title(), guest.vmid, facts.is_managed(guest));
        let text = if !request.shut_down.contains(&vmid) {
            format!("{title} can't move: {why}. To shut it down: pve_maintenance_shutdown={vmid}")
        } else if is_managed && guest.kind == Kind::Qemu {
            // PVE/HA/Resources/PVEVM.pm, `shutdown`.
            format!(
                "{title} can't move ({why}), and high availability powers off a guest that does not shut down in time: \
                 release it first with \"ha-manager set {} --state ignored\"",
                guest.sid()
            )
        } else if facts.is_controller(guest) {
            format!(
                "{title} can't be shut down: this playbook runs in it, or reaches the nodes through it. Run the playbook from another host"
            )
        } else if request.stays_on && !is_managed {
            self.report.push(format!("{title} keeps running while {} is on", facts.own));
            self.stays.push(vmid);
            return None;
        } else if guest.is_paused {
            format!(
                "{title} can't move ({why}), and can't be shut down while it is paused: run \"qm resume {vmid}\" first"
            )
        } else {
            self.report.push(format!("{title} is shut down"));
            self.stops.push(Stopped { vmid, kind: guest.kind });
            return None;
        };
        Some(Finding::error("guest-stays", text))
    }
}
