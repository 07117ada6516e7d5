//! Chooses the new node of each guest that leaves a node for good, by the same criteria as a maintenance. Performs no I/O.

use std::cmp::Reverse;

use formats::ha_config::{RuleIndex, Section, separated_from};
use tools::guests::Kind;
use tools::ha_manager::Status;

use super::Move;
use super::inspect::Source;
use crate::maintenance::budget::Budget;
use crate::maintenance::destination::{MEMORY_FORECAST, PROCESSOR_FORECAST, Targets, target_nodes};
use crate::maintenance::obstacles::Candidate;
use crate::maintenance::{Plan, Request};

/// Where the guests go.
#[derive(Debug, Default)]
pub struct Placement {
    /// The guests that can move.
    pub moves: Vec<Move>,
    /// The same, in the words of a preview.
    pub report: Vec<String>,
    /// Why each of the other guests cannot move.
    pub obstacles: Vec<String>,
    /// Warnings to show to the user.
    pub warnings: Vec<String>,
}

/// Places the guests on the `available` nodes. `leaving` are the leaving nodes that are online.
pub fn place(sources: &[Source], available: &[String], leaving: &[String], ignore: &[String]) -> Placement {
    let mut placement = Placement::default();
    let Some(first) = sources.first() else { return placement };
    // No guest comes back, and a local disk has to move with its guest.
    let ignore = [ignore, &[PROCESSOR_FORECAST.to_owned()]].concat();
    let request = Request { local_disks: true, ignore, ..Request::default() };
    let mut planner = Planner {
        rules: RuleIndex::new(&first.facts.rules),
        budget: Budget(first.facts.capabilities.capacities.clone()),
        request,
        available: available.iter().map(String::as_str).collect(),
        leaving: leaving.iter().map(String::as_str).collect(),
    };
    let mut guests: Vec<_> = sources
        .iter()
        .flat_map(|source| source.facts.guests.iter().map(move |guest| (source, guest)))
        .collect();
    // Place the largest guests first, because they fit on the fewest nodes.
    guests.sort_by_key(|(_, guest)| (Reverse(guest.config.memory), guest.vmid));
    let mut plan = Plan::default();
    for (source, guest) in guests {
        let candidate = Candidate::new(&source.facts, guest);
        let name = guest.display_name();
        let targets = match planner.targets(source, &candidate) {
            Ok(targets) => targets,
            Err(reasons) => {
                placement.obstacles.push(format!("{name} cannot be migrated: {}", reasons.join("; ")));
                continue;
            }
        };
        let shortfall = plan.add_move(&candidate, &targets, &mut planner.budget);
        if let Some(finding) = shortfall.filter(|_| !planner.request.is_ignored(MEMORY_FORECAST)) {
            placement.obstacles.push(format!(
                "{}: to accept that, set pve_ignore_checks={MEMORY_FORECAST}",
                finding.finding
            ));
        }
        placement.report.push(describe(&candidate, &targets));
        let Targets { nodes, is_left_to_ha } = targets;
        placement.moves.push(Move {
            vmid: guest.vmid,
            kind: guest.kind,
            from: source.facts.own_name.clone(),
            to: nodes[0].to_owned(),
            alternatives: nodes[1..].iter().map(|name| (*name).to_owned()).collect(),
            is_left_to_ha,
        });
    }
    placement.warnings = plan.warnings;
    placement
}

/// Returns the first of `nodes` to which HA moves a stopped guest on request, without moving any guest of a remaining
/// node along with it (PVE/HA/Manager.pm, `queue_resource_motion`).
pub(super) fn target_of_stopped<'n>(
    sid: &str,
    nodes: &[&'n str],
    status: &Status,
    index: &RuleIndex<'_>,
    rules: &[Section],
) -> Option<&'n str> {
    let hosts = |name: &str, other: &str| status.manages(other) && status.services[other].0 == name;
    let separated = separated_from(rules, sid);
    let colocated = index.colocated(sid);
    let allowed = nodes.iter().copied().filter(|name| !separated.iter().any(|other| hosts(name, other)));
    allowed.min_by_key(|name| !colocated.iter().any(|other| hosts(name, other)))
}

struct Planner<'a> {
    rules: RuleIndex<'a>,
    budget: Budget,
    request: Request,
    available: Vec<&'a str>,
    leaving: Vec<&'a str>,
}

impl<'a> Planner<'a> {
    /// Returns the possible new nodes of a guest, best first and at least one, or the reasons why there are none.
    fn targets(&self, source: &Source, candidate: &Candidate<'_>) -> Result<Targets<'a>, Vec<String>> {
        let guest = candidate.guest;
        if guest.config.lock.as_deref() == Some("suspended") {
            return Err(vec!["it is hibernated: resume it first".to_owned()]);
        }
        if let Some(clones) = source.clones.get(&guest.vmid) {
            let clones: Vec<String> = clones.iter().map(u32::to_string).collect();
            return Err(vec![format!(
                "it is the template of linked clones on local storage ({}): move their disks to another storage, which \
                 turns them into full clones",
                clones.join(", ")
            )]);
        }
        if self.available.is_empty() {
            return Err(vec!["every remaining node is offline or in maintenance".to_owned()]);
        }
        if source.facts.is_managed(guest) {
            self.ha_targets(candidate)
        } else {
            self.other_targets(candidate)
        }
    }

    fn other_targets(&self, candidate: &Candidate<'_>) -> Result<Targets<'a>, Vec<String>> {
        let mut nodes = self.available.clone();
        nodes.retain(|name| keeps_replication(candidate, name));
        if nodes.is_empty() {
            let reason = "it is not replicated to any node that is available: repair, enable or remove its replication job \
                          (\"pvesr list\" shows the job)";
            return Err(vec![reason.to_owned()]);
        }
        target_nodes(candidate, &self.rules, &self.request, &nodes, &self.budget)
    }

    fn ha_targets(&self, candidate: &Candidate<'_>) -> Result<Targets<'a>, Vec<String>> {
        let facts = candidate.facts;
        let sid = candidate.guest.sid();
        let Some(status) = facts.ha.as_ref().filter(|status| !status.is_disarmed) else {
            return Err(vec![
                "HA is disarmed and will not move it: run \"ha-manager crm-command arm-ha\" first".to_owned(),
            ]);
        };
        let strict_rules = self.rules.strict_rules(&sid);
        if let Some(rule) =
            strict_rules.iter().find(|rule| self.available.iter().all(|name| rule.priority(name).is_none()))
        {
            return Err(vec![format!(
                "the strict HA rule {} allows no remaining node that is available: add one to the rule",
                rule.id
            )]);
        }
        let suitable = |nodes: &[&'a str]| {
            let targets = target_nodes(candidate, &self.rules, &self.request, nodes, &self.budget)?;
            match targets.nodes.iter().find(|name| !keeps_replication(candidate, name)) {
                Some(name) => Err(vec![format!(
                    "HA may move it to {name}, which has no replica of it: run sddc.pve.ha with pve_ha_replicate=true, or \
                     exclude that node with a strict rule"
                )]),
                None => Ok(targets),
            }
        };
        let mut targets = suitable(&self.available)?;
        // The leaving nodes do not enter maintenance mode at the same moment.
        let others: Vec<&str> = self.leaving.iter().copied().filter(|name| *name != facts.own_name).collect();
        if targets.is_left_to_ha && !others.is_empty() {
            let is_safe = suitable(&[&self.available[..], &others].concat())?.is_left_to_ha;
            if !is_safe {
                return Err(vec![
                    "HA may move it to another leaving node with an unhealthy pool: remove that node first"
                        .to_owned(),
                ]);
            }
        }
        if candidate.guest.is_stopped {
            let first = target_of_stopped(&sid, &targets.nodes, status, &self.rules, &facts.rules)
                .ok_or_else(|| {
                    vec!["the HA rules keep it apart from a guest on each remaining node".to_owned()]
                })?;
            targets.nodes.sort_by_key(|name| *name != first);
        }
        Ok(targets)
    }
}

/// A migration to a node without a replica copies the disks without the snapshots from which the guest's jobs continue.
fn keeps_replication(candidate: &Candidate<'_>, node: &str) -> bool {
    let capabilities = &candidate.facts.capabilities;
    capabilities.has_replica(candidate.hosted_guest(), node)
        || capabilities.jobs.iter().all(|job| job.vmid != candidate.guest.vmid)
}

fn describe(candidate: &Candidate<'_>, Targets { nodes, is_left_to_ha }: &Targets<'_>) -> String {
    let guest = candidate.guest;
    let is_chosen_by_ha = *is_left_to_ha && !guest.is_stopped;
    let target =
        if is_chosen_by_ha { format!("{} through HA", nodes.join(" or ")) } else { nodes[0].to_owned() };
    let state = match (guest.config.is_template, guest.is_stopped, guest.kind) {
        (true, ..) => ", a template,",
        (_, true, _) => ", which is stopped,",
        (.., Kind::Lxc) => ", with a restart,",
        _ => "",
    };
    let copied: Vec<&str> = candidate.copy_sizes_for(nodes[0]).into_keys().collect();
    let copy = if copied.is_empty() {
        String::new()
    } else {
        format!(", and copy its disks on {}", copied.join(", "))
    };
    format!("migrate {}{state} to {target}{copy}", guest.display_name())
}
