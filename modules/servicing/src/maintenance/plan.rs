//! Plans what happens to each guest of a node that is taken out of service, or reports what prevents this. Performs no
//! I/O.

use std::collections::BTreeMap;

use formats::finding::Finding;
use tools::guests::Kind;

use super::budget::Budget;
use super::destination::{MEMORY_FORECAST, target_nodes};
use super::facts::{Facts, Guest};
use super::obstacles::Candidate;
use super::record::{Moved, Stopped};
use super::{Request, prechecks};

/// The planned action for each guest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Guests to migrate.
    pub moves: Vec<Moved>,
    /// Fallback targets by guest ID, tried if the CPU of the planned target turns out to be incompatible.
    pub alternatives: BTreeMap<u32, Vec<String>>,
    /// Guests to shut down.
    pub stops: Vec<Stopped>,
    /// Guests that keep running as long as the node stays powered on.
    pub stays: Vec<u32>,
    /// Guests that HA moves.
    pub managed: Vec<String>,
    /// Human-readable description of the plan, one line per guest.
    pub report: Vec<String>,
    /// Warnings to show to the user.
    pub warnings: Vec<String>,
    /// Reasons why guests cannot be migrated back, one line per guest.
    pub obstacles: Vec<String>,
}

/// Returns the plan for taking the node out of service, or every finding that prevents it.
pub fn plan(facts: &Facts, request: &Request) -> Result<Plan, Vec<Finding>> {
    let mut findings = prechecks::refusals(facts, request);
    if !facts.standing.is_quorate {
        return Err(findings);
    }
    let own = &facts.own;
    let is_available = |name: &&str| *name != own && !facts.in_maintenance.iter().any(|other| other == name);
    let others: Vec<&str> =
        facts.standing.online_nodes().into_iter().map(|node| node.name.as_str()).filter(is_available).collect();
    let mut budget = Budget(facts.supplies.capacities.clone());
    let mut plan = Plan::default();
    let mut guests: Vec<&Guest> = facts.guests.iter().collect();
    // Place the largest guests first, because they fit on the fewest nodes.
    guests.sort_by_key(|guest| (std::cmp::Reverse(guest.config.memory), guest.vmid));
    for guest in guests {
        let case = Candidate::new(facts, guest);
        let finding = match target_nodes(&case, request, &others, &budget) {
            Ok(nodes) => {
                plan.add_move(&case, &nodes, &mut budget).filter(|_| !request.is_ignored(MEMORY_FORECAST))
            }
            Err(why) => plan.add_stop(facts, request, guest, &why.join("; ")),
        };
        findings.extend(finding);
    }
    if findings.is_empty() { Ok(plan) } else { Err(findings) }
}

impl Plan {
    /// Adds a guest that can be migrated to the plan. Returns a finding if HA would move it to a node with too little
    /// memory.
    fn add_move(&mut self, case: &Candidate<'_>, nodes: &[&str], budget: &mut Budget) -> Option<Finding> {
        let (guest, title, is_managed) = (case.guest, case.guest.title(), case.facts.is_managed(case.guest));
        let (to, fallbacks) = nodes.split_first()?;
        let shortfall = budget.memory_shortfall(to, &guest.config).filter(|_| is_managed);
        budget.reserve_memory(to, &guest.config);
        for node in if is_managed { nodes } else { &nodes[..1] } {
            budget.reserve_space(node, &case.copies_to(node));
            let snippets = case.facts.supplies.missing_snippets(case.resident(), node).join(", ");
            if !snippets.is_empty() {
                self.warnings.push(format!(
                    "{title} can run on {node}, but cannot be restarted there without {snippets}"
                ));
            }
        }
        if is_managed {
            self.managed.push(guest.sid());
            self.report.push(format!("{title} is moved by HA"));
        } else {
            let how = if guest.kind == Kind::Lxc { ", where it is restarted" } else { "" };
            self.report.push(format!("{title} migrates to {to}{how}"));
            self.moves.push(Moved { vmid: guest.vmid, kind: guest.kind, to: (*to).to_owned() });
            if !guest.config.cpu_type.is_empty() {
                self.alternatives.insert(guest.vmid, fallbacks.iter().map(|name| (*name).to_owned()).collect());
            }
        }
        let text = format!("{title} {}, and HA would move it regardless", shortfall?);
        Some(Finding::error(MEMORY_FORECAST, text))
    }

    /// Plans the shutdown of a guest that cannot be migrated. Returns a finding if it cannot be shut down either.
    fn add_stop(&mut self, facts: &Facts, request: &Request, guest: &Guest, why: &str) -> Option<Finding> {
        let (title, vmid, is_managed) = (guest.title(), guest.vmid, facts.is_managed(guest));
        let text = if !request.shut_down.contains(&vmid) {
            format!("{title} cannot be migrated: {why}. To shut it down instead, set pve_maintenance_shutdown={vmid}")
        } else if is_managed && guest.kind == Kind::Qemu {
            // PVE/HA/Resources/PVEVM.pm, `shutdown`.
            format!(
                "{title} cannot be migrated ({why}), and HA forcibly stops a guest that does not shut down in time: \
                 first release it from HA with \"ha-manager set {} --state ignored\"",
                guest.sid()
            )
        } else if facts.is_controller(guest) {
            format!(
                "{title} cannot be shut down, because this playbook runs in it or reaches the nodes through it: run \
                 the playbook from another host"
            )
        } else if request.stays_on && !is_managed {
            self.report.push(format!("{title} keeps running while {} stays powered on", facts.own));
            self.stays.push(vmid);
            return None;
        } else if guest.is_paused {
            format!(
                "{title} cannot be migrated ({why}) and cannot be shut down while it is paused: run \"qm resume \
                 {vmid}\" first"
            )
        } else {
            self.report.push(format!("{title} is shut down"));
            self.stops.push(Stopped { vmid, kind: guest.kind });
            return None;
        };
        Some(Finding::error("guest-stays", text))
    }
}
