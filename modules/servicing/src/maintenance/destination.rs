//! Chooses the target node for one guest: the suitable node with the most available memory, or any node that HA may
//! select. Performs no I/O.

use formats::ha_config::{separated_from, candidate_nodes};

use super::Request;
use super::budget::Budget;
use super::facts::Facts;
use super::obstacles::Candidate;

/// ID of the refusal for guests that need more memory than the other nodes have available.
pub(super) const MEMORY_FORECAST: &str = "memory-forecast";
/// ID of the refusal for disks that would fill a storage.
pub(super) const SPACE_FORECAST: &str = "space-forecast";
/// ID of the refusal for a VM that would migrate back to a CPU with fewer features.
pub(super) const PROCESSOR_FORECAST: &str = "processor-forecast";
/// ID of the refusal for a guest with settings or rules from a later Proxmox VE release.
const UNKNOWN_SETTINGS: &str = "unknown-settings";
/// ID of the refusal for a guest that would migrate to a node with a different major release.
pub const RELEASE_FORECAST: &str = "release-forecast";

/// States in which an HA resource does not occupy its node (PVE/HA/Usage.pm, `get_used_service_nodes`).
const INACTIVE_STATES: [&str; 4] = ["stopped", "disabled", "ignored", "request_start"];

/// Returns the possible target nodes of a guest, best first, or the reasons why there are none. For an HA guest, HA may
/// select any of them.
pub(super) fn target_nodes<'a>(
    case: &Candidate<'_>,
    request: &Request,
    others: &[&'a str],
    budget: &Budget,
) -> Result<Vec<&'a str>, Vec<String>> {
    let mut reasons = case.obstacles();
    reasons.extend(unknown_settings(case).filter(|_| !request.is_ignored(UNKNOWN_SETTINGS)));
    let found = match case.facts.is_managed(case.guest) {
        true => ha_targets(case, request, others, budget),
        false => unmanaged_targets(case, request, others, budget),
    };
    match found {
        Ok(nodes) if reasons.is_empty() => Ok(nodes),
        found => Err([reasons, found.err().unwrap_or_default()].concat()),
    }
}

fn unknown_settings(case: &Candidate<'_>) -> Option<String> {
    let (sid, keys) = (case.guest.sid(), &case.guest.config.unknown_keys);
    let mut rules = case.facts.rules.iter().filter(|rule| rule.list("resources").contains(&sid.as_str()));
    let what = match keys.is_empty() {
        true => rules.find_map(|rule| Some(format!("its HA rule {} has {}", rule.id, rule.unrecognised()?)))?,
        false => format!("it has {}", keys.join(", ")),
    };
    Some(format!(
        "{what}, which this version of the collection does not recognise: if the guest can be migrated regardless, \
         set pve_maintenance_ignore={UNKNOWN_SETTINGS}"
    ))
}

/// Returns the reason, if any, to reject a target node that otherwise provides everything the guest needs.
fn objection(
    case: &Candidate<'_>,
    request: &Request,
    budget: &Budget,
    node: &str,
    returns: bool,
) -> Option<String> {
    let (supplies, own, copies) = (&case.facts.supplies, &case.facts.own, case.copies_to(node));
    let unless_ignored = |id: &str, text: Option<String>| text.filter(|_| !request.is_ignored(id));
    let release = |name: &str| supplies.capacities.get(name)?.release;
    // Proxmox does not support migration to an older major release. A guest that moves to a different release makes
    // such a migration either now or on its way back.
    let cross_release = release(own).zip(release(node)).filter(|(own, other)| own != other).map(|_| {
        format!(
            "it would migrate to {node} and back between two major releases of Proxmox VE: finish sddc.pve.upgrade \
             first, or accept the risk with pve_maintenance_ignore={RELEASE_FORECAST}"
        )
    });
    let copy_not_allowed = (!copies.is_empty() && !request.local_disks).then(|| {
        let ids = Vec::from_iter(copies.keys().copied()).join(", ");
        let remedy = match case.facts.is_managed(case.guest) {
            true => ", and HA would copy them: set pve_maintenance_local_disks=true to allow this",
            false => ": set pve_maintenance_local_disks=true to copy them to the target node",
        };
        format!("its disks are on local storage {ids}{remedy}")
    });
    let full = budget.space_shortfall(node, &copies).map(|text| {
        format!("{text}: free up space, or accept the risk with pve_maintenance_ignore={SPACE_FORECAST}")
    });
    let cpu_downgrade = supplies.missing_cpu_features(case.resident(), node, own).filter(|_| returns).map(|lack| {
        format!(
            "it may crash when it migrates back from {node}, because {own} lacks {lack}: change its CPU type, or \
             accept the risk with pve_maintenance_ignore={PROCESSOR_FORECAST}"
        )
    });
    // A migration runs the replication job first, and fails if the job fails (PVE/QemuMigrate.pm,
    // `handle_replication`).
    let stale = supplies
        .replication_problem(case.resident(), node)
        .map(|problem| format!("its {problem}: repair the job first"));
    stale
        .or(copy_not_allowed)
        .or(unless_ignored(SPACE_FORECAST, full))
        .or(unless_ignored(PROCESSOR_FORECAST, cpu_downgrade))
        .or(unless_ignored(RELEASE_FORECAST, cross_release))
}

fn unmanaged_targets<'a>(
    case: &Candidate<'_>,
    request: &Request,
    others: &[&'a str],
    budget: &Budget,
) -> Result<Vec<&'a str>, Vec<String>> {
    let config = &case.guest.config;
    let mut nodes: Vec<&str> = others.iter().copied().filter(|name| case.missing_on(name).is_empty()).collect();
    if nodes.is_empty() {
        return Err(vec![format!("no other online node provides everything it needs ({})", describe_missing(case, others))]);
    }
    nodes.retain(|name| case.replication_allows(name));
    if nodes.is_empty() {
        let text = "it is not replicated to any online node: enable or remove its replication job (\"pvesr list\" shows the \
             job)";
        return Err(vec![text.to_owned()]);
    }
    // Prefer nodes that already have the guest's disks.
    if nodes.iter().any(|name| case.copies_to(name).is_empty()) {
        nodes.retain(|name| case.copies_to(name).is_empty());
    }
    budget.sort(&mut nodes, config);
    let objection = |name: &str| objection(case, request, budget, name, request.brings_home);
    let first = objection(nodes[0]);
    nodes.retain(|name| objection(name).is_none());
    let Some(best) = nodes.first() else { return Err(Vec::from_iter(first)) };
    if let Some(text) = budget.memory_shortfall(best, config).filter(|_| !request.is_ignored(MEMORY_FORECAST)) {
        return Err(vec![format!("it {text}")]);
    }
    // A node that did not report its memory is only considered if no node did.
    let best = *best;
    nodes.retain(|name| *name == best || budget.has_memory(name, config));
    // Prefer nodes on which the guest could also be restarted.
    nodes.sort_by_key(|name| !case.facts.supplies.missing_snippets(case.resident(), name).is_empty());
    Ok(nodes)
}

/// Returns the nodes that HA may select for a guest, provided that all of them are suitable. HA does not check this
/// itself: it keeps sending a guest to a node that cannot run it, and a container is down in the meantime
/// (PVE/HA/Manager.pm, `select_service_node`).
fn ha_targets<'a>(
    case: &Candidate<'_>,
    request: &Request,
    others: &[&'a str],
    budget: &Budget,
) -> Result<Vec<&'a str>, Vec<String>> {
    let (facts, sid) = (case.facts, case.guest.sid());
    let (mut nodes, mut reasons) = (ha_candidates(facts, &sid, others), Vec::new());
    budget.sort(&mut nodes, &case.guest.config);
    if facts.ha.as_ref().and_then(|ha| ha.services.get(&sid)).is_some_and(|(_, state)| state == "error") {
        reasons.push(format!(
            "HA has given up on it: release it with \"ha-manager set {sid} --state ignored\", and later return it to \
             HA with \"--state started\" (\"disabled\" would stop it)"
        ));
    }
    if nodes.is_empty() {
        reasons.push("the HA rules do not allow it to run on any other online node".to_owned());
    }
    if nodes.iter().any(|name| !case.missing_on(name).is_empty()) {
        reasons.push(format!(
            "HA may move it to a node that lacks something it needs ({}): exclude such nodes with a strict rule in \
             pve_ha_rules",
            describe_missing(case, &nodes)
        ));
    }
    // HA forces the migration, which destroys the snapshot that the replication job continues from (PVE/QemuMigrate.pm,
    // `phase3_cleanup`).
    let unreplicated_target = nodes.iter().find(|name| !case.replication_allows(name) && !case.copies_to(name).is_empty());
    let broken_replication = unreplicated_target.map(|name| {
        format!(
            "HA may move it to {name}, which is not a replication target, and that would break its replication \
             permanently: add a replication job to {name}, or exclude that node with a strict rule in pve_ha_rules"
        )
    });
    reasons.extend(broken_replication.or_else(|| nodes.iter().find_map(|name| objection(case, request, budget, name, true))));
    if reasons.is_empty() { Ok(nodes) } else { Err(reasons) }
}

/// Returns the nodes from which HA selects a target while this node is out of service.
fn ha_candidates<'a>(facts: &Facts, sid: &str, others: &[&'a str]) -> Vec<&'a str> {
    let apart = separated_from(&facts.rules, sid);
    // HA avoids nodes that run a resource from which this one must be kept apart.
    let is_taken = |name: &str| {
        let services = facts.ha.iter().flat_map(|ha| &ha.services);
        let mut there = services.filter(|(_, (at, state))| at == name && !INACTIVE_STATES.contains(&state.as_str()));
        there.any(|(other, _)| apart.contains(other.as_str()))
    };
    let mut nodes = candidate_nodes(&facts.rules, sid, others);
    nodes.retain(|name| !is_taken(name));
    nodes
}

fn describe_missing(case: &Candidate<'_>, nodes: &[&str]) -> String {
    let of_node = |name: &&str| {
        let lacks = case.missing_on(name);
        (!lacks.is_empty()).then(|| format!("{name} lacks {}", lacks.join(", ")))
    };
    let lacking: Vec<String> = nodes.iter().filter_map(of_node).collect();
    if lacking.is_empty() { "no other node is available".to_owned() } else { lacking.join("; ") }
}
