//! Where one guest goes: to the node with the most memory left that has what it needs, or wherever high availability sends it. Pure.

use formats::ha_config::{separated_from, candidate_nodes};

use super::Request;
use super::budget::Budget;
use super::facts::Facts;
use super::obstacles::Case;

/// Refusal of a node whose guests need more memory than the others have.
pub(super) const MEMORY_FORECAST: &str = "memory-forecast";
/// Refusal of disks that would fill a storage.
pub(super) const SPACE_FORECAST: &str = "space-forecast";
/// Refusal of a machine that would come back to a lesser processor.
pub(super) const PROCESSOR_FORECAST: &str = "processor-forecast";
/// Refusal of a guest with settings or rules of a later release.
const UNKNOWN_SETTINGS: &str = "unknown-settings";
/// Refusal of a guest that would go to a node of another major release.
pub const RELEASE_FORECAST: &str = "release-forecast";

/// States of resources that take no place (PVE/HA/Usage.pm, `get_used_service_nodes`).
const OFF: [&str; 4] = ["stopped", "disabled", "ignored", "request_start"];

/// The nodes that a guest can go to, the best first, or why it has none. High availability chooses among all of them.
pub(super) fn way<'a>(
    case: &Case<'_>,
    request: &Request,
    others: &[&'a str],
    budget: &Budget,
) -> Result<Vec<&'a str>, Vec<String>> {
    let mut why = case.anywhere();
    why.extend(unknown(case).filter(|_| !request.is_ignored(UNKNOWN_SETTINGS)));
    let found = match case.facts.is_managed(case.guest) {
        true => managed(case, request, others, budget),
        false => chosen(case, request, others, budget),
    };
    match found {
        Ok(nodes) if why.is_empty() => Ok(nodes),
        found => Err([why, found.err().unwrap_or_default()].concat()),
    }
}

fn unknown(case: &Case<'_>) -> Option<String> {
    let (sid, keys) = (case.guest.sid(), &case.guest.config.unknown_keys);
    let mut rules = case.facts.rules.iter().filter(|rule| rule.list("resources").contains(&sid.as_str()));
    let what = match keys.is_empty() {
        true => rules.find_map(|rule| Some(format!("its rule {} has {}", rule.id, rule.unrecognised()?)))?,
        false => format!("it has {}", keys.join(", ")),
    };
    Some(format!(
        "{what}, which this version of the collection does not know: if it can move all the same, set \
         pve_maintenance_ignore={UNKNOWN_SETTINGS}"
    ))
}

/// What rules out a node that has all that the guest needs.
fn objection(
    case: &Case<'_>,
    request: &Request,
    budget: &Budget,
    node: &str,
    returns: bool,
) -> Option<String> {
    let (supplies, own, copies) = (&case.facts.supplies, &case.facts.own, case.copied(node));
    let unless = |id: &str, text: Option<String>| text.filter(|_| !request.is_ignored(id));
    let release = |name: &str| supplies.rooms.get(name)?.release;
    // Proxmox supports no migration to an older major release, and a guest that leaves for another one makes it: now, or on its way back.
    let between = release(own).zip(release(node)).filter(|(own, other)| own != other).map(|_| {
        format!(
            "it would move between two releases of Proxmox VE, to {node} and back: finish sddc.pve.upgrade first, or \
             accept that with pve_maintenance_ignore={RELEASE_FORECAST}"
        )
    });
    let unasked = (!copies.is_empty() && !request.local_disks).then(|| {
        let ids = Vec::from_iter(copies.keys().copied()).join(", ");
        let remedy = match case.facts.is_managed(case.guest) {
            true => ", and high availability copies them: pve_maintenance_local_disks=true allows that",
            false => ": pve_maintenance_local_disks=true copies them to the other node",
        };
        format!("its disks are on {ids}, which is local{remedy}")
    });
    let full = budget.lacks_space(node, &copies).map(|text| {
        format!("{text}: make room, or accept that with pve_maintenance_ignore={SPACE_FORECAST}")
    });
    let lesser = supplies.lacks_of_processor(case.resident(), node, own).filter(|_| returns).map(|lack| {
        format!(
            "it may crash when it comes back from {node}, since {own} lacks {lack}: give it another processor type, or accept that \
             with pve_maintenance_ignore={PROCESSOR_FORECAST}"
        )
    });
    // A migration runs the job first, and fails with it (PVE/QemuMigrate.pm, `handle_replication`).
    let stale = supplies
        .fault_of_replica(case.resident(), node)
        .map(|fault| format!("its {fault}: repair that first"));
    stale
        .or(unasked)
        .or(unless(SPACE_FORECAST, full))
        .or(unless(PROCESSOR_FORECAST, lesser))
        .or(unless(RELEASE_FORECAST, between))
}

fn chosen<'a>(
    case: &Case<'_>,
    request: &Request,
    others: &[&'a str],
    budget: &Budget,
) -> Result<Vec<&'a str>, Vec<String>> {
    let config = &case.guest.config;
    let mut nodes: Vec<&str> = others.iter().copied().filter(|name| case.lacks(name).is_empty()).collect();
    if nodes.is_empty() {
        return Err(vec![format!("no other node that is up has what it needs ({})", missing(case, others))]);
    }
    nodes.retain(|name| case.is_let(name));
    if nodes.is_empty() {
        let text = "no node that is up gets a replica of it: enable its replication job, or remove it (\"pvesr list\" shows it)";
        return Err(vec![text.to_owned()]);
    }
    // Where its disks are already, if they are anywhere.
    if nodes.iter().any(|name| case.copied(name).is_empty()) {
        nodes.retain(|name| case.copied(name).is_empty());
    }
    budget.sort(&mut nodes, config);
    let objection = |name: &str| objection(case, request, budget, name, request.brings_home);
    let first = objection(nodes[0]);
    nodes.retain(|name| objection(name).is_none());
    let Some(best) = nodes.first() else { return Err(Vec::from_iter(first)) };
    if let Some(text) = budget.lacks_memory(best, config).filter(|_| !request.is_ignored(MEMORY_FORECAST)) {
        return Err(vec![format!("it {text}")]);
    }
    // Who does not report is only asked where nobody does.
    let best = *best;
    nodes.retain(|name| *name == best || budget.has_memory(name, config));
    // Where it could be started again, if it can anywhere.
    nodes.sort_by_key(|name| !case.facts.supplies.lacks_snippets(case.resident(), name).is_empty());
    Ok(nodes)
}

/// High availability looks at nothing of this: it sends a guest again and again to a node that can't have it, and a container is off
/// meanwhile (PVE/HA/Manager.pm, `select_service_node`).
fn managed<'a>(
    case: &Case<'_>,
    request: &Request,
    others: &[&'a str],
    budget: &Budget,
) -> Result<Vec<&'a str>, Vec<String>> {
    let (facts, sid) = (case.facts, case.guest.sid());
    let (mut nodes, mut why) = (choice_of(facts, &sid, others), Vec::new());
    budget.sort(&mut nodes, &case.guest.config);
    if facts.ha.as_ref().and_then(|ha| ha.services.get(&sid)).is_some_and(|(_, state)| state == "error") {
        why.push(format!(
            "high availability has given up on it: \"ha-manager set {sid} --state ignored\" releases it, and \"--state \
             started\" later manages it again (\"disabled\" would stop it)"
        ));
    }
    if nodes.is_empty() {
        why.push("no node that is up may run it, by the rules of high availability".to_owned());
    }
    if nodes.iter().any(|name| !case.lacks(name).is_empty()) {
        why.push(format!(
            "high availability may send it to a node that lacks what it needs ({}): a strict rule keeps it from there (pve_ha_rules)",
            missing(case, &nodes)
        ));
    }
    // It forces the move, which destroys the snapshot that the job goes on from (PVE/QemuMigrate.pm, `phase3_cleanup`).
    let without = nodes.iter().find(|name| !case.is_let(name) && !case.copied(name).is_empty());
    let breaks = without.map(|name| {
        format!(
            "high availability may send it to {name}, which gets no replica of it, and its replication would never succeed again: add \
             a job to {name}, or keep it from there by a strict rule (pve_ha_rules)"
        )
    });
    why.extend(breaks.or_else(|| nodes.iter().find_map(|name| objection(case, request, budget, name, true))));
    if why.is_empty() { Ok(nodes) } else { Err(why) }
}

/// Nodes among which high availability chooses when this one is out of service.
fn choice_of<'a>(facts: &Facts, sid: &str, others: &[&'a str]) -> Vec<&'a str> {
    let apart = separated_from(&facts.rules, sid);
    // Where one is that it must not meet, it does not go.
    let is_taken = |name: &str| {
        let services = facts.ha.iter().flat_map(|ha| &ha.services);
        let mut there = services.filter(|(_, (at, state))| at == name && !OFF.contains(&state.as_str()));
        there.any(|(other, _)| apart.contains(other.as_str()))
    };
    let mut nodes = candidate_nodes(&facts.rules, sid, others);
    nodes.retain(|name| !is_taken(name));
    nodes
}

fn missing(case: &Case<'_>, nodes: &[&str]) -> String {
    let of_node = |name: &&str| {
        let lacks = case.lacks(name);
        (!lacks.is_empty()).then(|| format!("{name} lacks {}", lacks.join(", ")))
    };
    let lacking: Vec<String> = nodes.iter().filter_map(of_node).collect();
    if lacking.is_empty() { "there is none".to_owned() } else { lacking.join("; ") }
}
