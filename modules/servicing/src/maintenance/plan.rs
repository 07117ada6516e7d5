//! Plans what happens to each guest of a node that is taken out of service, or reports why the node cannot be
//! evacuated. Performs no I/O.

use std::collections::BTreeMap;

use formats::finding::Finding;
use formats::ha_config::RuleIndex;
use operation::maintenance_record::{MovedGuest, StoppedGuest};
use tools::guests::Kind;

use super::budget::Budget;
use super::destination::{MEMORY_FORECAST, Targets, target_nodes};
use super::facts::{Facts, Guest};
use super::obstacles::Candidate;
use super::{Request, prechecks};

/// The planned action for each guest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Guests to migrate.
    pub moves: Vec<MovedGuest>,
    /// Fallback targets by guest ID, tried if the CPU of the planned target turns out to be incompatible.
    pub fallback_targets: BTreeMap<u32, Vec<String>>,
    /// Guests to shut down.
    pub stops: Vec<StoppedGuest>,
    /// Guests that keep running as long as the node stays powered on.
    pub remaining_guests: Vec<u32>,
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
    if !facts.membership.is_quorate {
        return Err(findings);
    }
    let own_name = &facts.own_name;
    let is_available =
        |name: &&str| *name != own_name && !facts.in_maintenance.iter().any(|other| other == name);
    let other_nodes: Vec<&str> = facts
        .membership
        .online_nodes()
        .into_iter()
        .map(|node| node.name.as_str())
        .filter(is_available)
        .collect();
    let mut budget = Budget(facts.capabilities.capacities.clone());
    let mut plan = Plan::default();
    let mut guests: Vec<&Guest> = facts.guests.iter().collect();
    // Place the largest guests first, because they fit on the fewest nodes.
    guests.sort_by_key(|guest| (std::cmp::Reverse(guest.config.memory), guest.vmid));
    let rules = RuleIndex::new(&facts.rules);
    for guest in guests {
        let candidate = Candidate::new(facts, guest);
        let finding = match target_nodes(&candidate, &rules, request, &other_nodes, &budget) {
            Ok(targets) => plan
                .add_move(&candidate, &targets, &mut budget)
                .filter(|_| !request.is_ignored(MEMORY_FORECAST)),
            Err(mut reasons) => {
                reasons.extend(excluded_targets(&candidate, &rules, request, &other_nodes, &budget));
                plan.add_stop(facts, request, guest, &reasons.join("; "))
            }
        };
        findings.extend(finding);
    }
    if !request.is_temporary {
        plan.warnings.extend(facts.pending_network.iter().cloned());
        plan.warnings.extend(facts.zfs_problems.iter().map(|problem| format!("on {own_name}, {problem}")));
    }
    let has_migrations = !plan.moves.is_empty() || !plan.managed.is_empty();
    plan.warnings.extend(facts.local_backup_jobs.iter().filter(|_| has_migrations).map(|id| {
        format!(
            "backup job {id} runs only on {own_name}, and skips its guests while they are on other nodes: if they stay \
             there for long, add a job for them"
        )
    }));
    if findings.is_empty() { Ok(plan) } else { Err(findings) }
}

/// Describes the nodes in maintenance that could otherwise receive a guest for which there is no target.
fn excluded_targets(
    candidate: &Candidate<'_>,
    rules: &RuleIndex<'_>,
    request: &Request,
    other_nodes: &[&str],
    budget: &Budget,
) -> Vec<String> {
    let facts = candidate.facts;
    let excluded = facts.out_of_service.iter().filter(|name| **name != facts.own_name);
    let suitable = excluded.filter(|name| {
        target_nodes(candidate, rules, request, &[other_nodes, &[name.as_str()]].concat(), budget).is_ok()
    });
    let describe = |name: &String| {
        if facts.awaiting_disks.contains(name) {
            return format!(
                "it could migrate to {name} once HA may use that node: {}",
                ha::awaiting_disks::REMEDY
            );
        }
        format!(
            "it could migrate if {name} were in service: run sddc.pve.maintenance -e pve_maintenance={name} -e \
             pve_maintenance_state=absent"
        )
    };
    suitable.map(describe).collect()
}

impl Plan {
    /// Adds a guest that can be migrated to the plan. Returns a finding if HA would move it to a node with too little
    /// memory.
    pub(super) fn add_move(
        &mut self,
        candidate: &Candidate<'_>,
        Targets { nodes, is_left_to_ha }: &Targets<'_>,
        budget: &mut Budget,
    ) -> Option<Finding> {
        let (guest, guest_name) = (candidate.guest, candidate.guest.display_name());
        let (to, fallbacks) = nodes.split_first()?;
        let shortfall = budget.memory_shortfall(to, &guest.config).filter(|_| *is_left_to_ha);
        budget.reserve_memory(to, &guest.config);
        for node in if *is_left_to_ha { &nodes[..] } else { &nodes[..1] } {
            budget.reserve_space(node, &candidate.copy_sizes_for(node));
            let snippets =
                candidate.facts.capabilities.missing_snippets(candidate.hosted_guest(), node).join(", ");
            if !snippets.is_empty() {
                self.warnings.push(format!(
                    "{guest_name} can run on {node}, but cannot be restarted there without {snippets}"
                ));
            }
        }
        if *is_left_to_ha {
            self.managed.push(guest.sid());
            self.report.push(format!("{guest_name} is moved by HA"));
        } else {
            let restart_note = if guest.kind == Kind::Lxc { ", where it is restarted" } else { "" };
            self.report.push(format!("{guest_name} migrates to {to}{restart_note}"));
            self.moves.push(MovedGuest { vmid: guest.vmid, kind: guest.kind, to: (*to).to_owned() });
            if !guest.config.cpu_type.is_empty() {
                self.fallback_targets
                    .insert(guest.vmid, fallbacks.iter().map(|name| (*name).to_owned()).collect());
            }
        }
        let message = format!("{guest_name} {}, and HA would move it regardless", shortfall?);
        Some(Finding::error(MEMORY_FORECAST, message))
    }

    /// Plans the shutdown of a guest that cannot be migrated. Returns a finding if it cannot be shut down either.
    fn add_stop(
        &mut self,
        facts: &Facts,
        request: &Request,
        guest: &Guest,
        reasons: &str,
    ) -> Option<Finding> {
        let (guest_name, vmid, is_managed) = (guest.display_name(), guest.vmid, facts.is_managed(guest));
        let message = if !request.shut_down.contains(&vmid) {
            format!(
                "{guest_name} cannot be migrated: {reasons}. To shut it down instead, set pve_maintenance_shutdown={vmid}"
            )
        } else if is_managed && guest.kind == Kind::Qemu {
            // PVE/HA/Resources/PVEVM.pm, `shutdown`.
            format!(
                "{guest_name} cannot be migrated ({reasons}), and HA forcibly stops a guest that does not shut down in time: \
                 first release it from HA with \"ha-manager set {} --state ignored\"",
                guest.sid()
            )
        } else if facts.controller.is_in(&guest.config) {
            format!(
                "{guest_name} cannot be shut down, because this playbook runs in it or reaches the nodes through it: run \
                 the playbook from another host"
            )
        } else if request.stays_on && !is_managed {
            self.report.push(format!("{guest_name} keeps running while {} stays powered on", facts.own_name));
            self.remaining_guests.push(vmid);
            return None;
        } else if guest.is_paused {
            format!(
                "{guest_name} cannot be migrated ({reasons}) and cannot be shut down while it is paused: run \"qm resume \
                 {vmid}\" first"
            )
        } else {
            self.report.push(format!("{guest_name} is shut down"));
            self.stops.push(StoppedGuest { vmid, kind: guest.kind });
            return None;
        };
        Some(Finding::error("guest-stays", message))
    }
}
