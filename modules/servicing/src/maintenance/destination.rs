//! Chooses the target node for one guest: the suitable node with the most available memory, or any node that HA may
//! select. Performs no I/O.

use formats::ha_config::{RuleIndex, separated_from};
use formats::replication::Job;

use super::Request;
use super::budget::Budget;
use super::facts::Facts;
use super::obstacles::Candidate;

/// ID of the check for guests that need more memory than the other nodes have available.
pub(super) const MEMORY_FORECAST: &str = "memory-forecast";
/// ID of the check for disks that would fill a storage.
pub(super) const SPACE_FORECAST: &str = "space-forecast";
/// ID of the check for unhealthy ZFS pools.
pub(crate) const ZFS_FORECAST: &str = "zfs-forecast";

/// Returns the refusal for a problem of a ZFS pool on the node.
pub(crate) fn zfs_refusal(node: &str, problem: &str) -> String {
    format!(
        "on {node}, {problem}: follow \"A pool is not healthy\" in the collection's docs/zfs.md, or accept the risk with pve_ignore_checks={ZFS_FORECAST}"
    )
}
/// ID of the check for a VM that would migrate back to a CPU with fewer features.
pub(super) const PROCESSOR_FORECAST: &str = "processor-forecast";
/// ID of the check for a guest with settings or rules from a later Proxmox VE release.
const UNKNOWN_SETTINGS: &str = "unknown-settings";
/// ID of the check for a guest that would migrate to a node with a different major release, or one that would drop
/// its unique ID.
pub const RELEASE_PRECHECK: &str = "release-forecast";

/// States in which an HA resource does not occupy its node (PVE/HA/Usage.pm, `get_used_service_nodes`).
const INACTIVE_STATES: [&str; 4] = ["stopped", "disabled", "ignored", "request_start"];

/// The nodes to which a guest can move.
pub(super) struct Targets<'a> {
    /// The nodes, best first.
    pub(super) nodes: Vec<&'a str>,
    /// Whether the choice among them is left to HA's maintenance mode.
    pub(super) is_left_to_ha: bool,
}

/// Returns the possible target nodes of a guest, or the reasons why there are none.
pub(super) fn target_nodes<'a>(
    candidate: &Candidate<'_>,
    rules: &RuleIndex<'_>,
    request: &Request,
    other_nodes: &[&'a str],
    budget: &Budget,
) -> Result<Targets<'a>, Vec<String>> {
    let mut reasons = candidate.obstacles();
    reasons.extend(unknown_settings(candidate).filter(|_| !request.is_ignored(UNKNOWN_SETTINGS)));
    let targets = if candidate.facts.is_managed(candidate.guest) {
        ha_targets(candidate, rules, request, other_nodes, budget)
    } else {
        unmanaged_targets(candidate, request, other_nodes, budget)
            .map(|nodes| Targets { nodes, is_left_to_ha: false })
            .map_err(|reasons| [unusable_replicas(candidate, other_nodes), reasons].concat())
    };
    match targets {
        Ok(targets) if reasons.is_empty() => Ok(targets),
        targets => Err([reasons, targets.err().unwrap_or_default()].concat()),
    }
}

/// Describes the replication targets to which the guest cannot migrate. These would otherwise be passed over silently.
fn unusable_replicas(candidate: &Candidate<'_>, other_nodes: &[&str]) -> Vec<String> {
    let jobs = candidate.facts.capabilities.jobs.iter();
    let jobs = jobs.filter(|job| job.is_enabled && job.vmid == candidate.guest.vmid);
    let describe = |job: &Job| {
        let missing = candidate.missing_on(&job.target);
        let problem = match other_nodes.contains(&job.target.as_str()) {
            false => "is offline or in maintenance".to_owned(),
            true if missing.is_empty() => return None,
            true => format!("lacks {}", missing.join(", ")),
        };
        Some(format!("the target of its replication job {}, {}, {problem}", job.id, job.target))
    };
    jobs.filter(|job| job.target != candidate.facts.own_name).filter_map(describe).collect()
}

fn unknown_settings(candidate: &Candidate<'_>) -> Option<String> {
    let (sid, keys) = (candidate.guest.sid(), &candidate.guest.config.unknown_keys);
    let mut rules =
        candidate.facts.rules.iter().filter(|rule| rule.list("resources").contains(&sid.as_str()));
    let problem = if keys.is_empty() {
        rules.find_map(|rule| Some(format!("its HA rule {} has {}", rule.id, rule.unrecognised()?)))?
    } else {
        format!("it has {}", keys.join(", "))
    };
    Some(format!(
        "{problem}, which this version of the collection does not recognise: if the guest can be migrated regardless, \
         set pve_ignore_checks={UNKNOWN_SETTINGS}"
    ))
}

/// Returns the reason, if any, to reject a target node that otherwise provides everything the guest needs.
fn rejection_reason(
    candidate: &Candidate<'_>,
    request: &Request,
    budget: &Budget,
    node: &str,
    migrates_back: bool,
) -> Option<String> {
    let (capabilities, own_name, copy_sizes) =
        (&candidate.facts.capabilities, &candidate.facts.own_name, candidate.copy_sizes_for(node));
    let unless_ignored = |id: &str, text: Option<String>| text.filter(|_| !request.is_ignored(id));
    let release_of = |name: &str| capabilities.capacities.get(name)?.release;
    // Proxmox does not support migration to an older major release. A guest that moves to a different release makes
    // such a migration either now or on its way back.
    let cross_release = release_of(own_name).zip(release_of(node)).filter(|(source, target)| source != target).map(|_| {
        format!(
            "it would migrate to {node}, which runs a different major release of Proxmox VE, and back: finish \
             sddc.pve.upgrade first, or accept the risk with pve_ignore_checks={RELEASE_PRECHECK}"
        )
    });
    let keeps_uid = |name: &str| capabilities.capacities.get(name)?.keeps_guest_uid;
    let drops_uid = keeps_uid(own_name) == Some(true) && keeps_uid(node) == Some(false);
    let uid_refusal = (candidate.guest.config.uid.is_some() && drops_uid).then(|| {
        format!(
            "Proxmox VE refuses to migrate it to {node}, whose older version would drop the guest's unique ID: update \
             {node} first, for example with sddc.pve.update"
        )
    });
    let copy_not_allowed = (!copy_sizes.is_empty() && !request.local_disks).then(|| {
        let ids = copy_sizes.keys().copied().collect::<Vec<_>>().join(", ");
        let remedy = if candidate.facts.is_managed(candidate.guest) {
            ", and HA would copy them: set pve_maintenance_local_disks=true to allow this"
        } else {
            ": set pve_maintenance_local_disks=true to copy them to the target node"
        };
        format!("its disks are on local storage {ids}{remedy}")
    });
    let space_shortfall = budget.space_shortfall(node, &copy_sizes).map(|text| {
        format!("{text}: free up space, or accept the risk with pve_ignore_checks={SPACE_FORECAST}")
    });
    let cpu_downgrade = capabilities.missing_cpu_features(candidate.hosted_guest(), node, own_name).filter(|_| migrates_back).map(|missing_features| {
        format!(
            "it may crash when it migrates back from {node}, because {own_name} lacks {missing_features}: change its CPU type, or \
             accept the risk with pve_ignore_checks={PROCESSOR_FORECAST}"
        )
    });
    // A migration runs the replication job first, and fails if the job fails (PVE/QemuMigrate.pm,
    // `handle_replication`).
    let replication_problem = capabilities
        .replication_problem(candidate.hosted_guest(), node)
        .map(|problem| format!("its {problem}: repair the job first"));
    unless_ignored(ZFS_FORECAST, candidate.unhealthy_pool(node))
        .or(replication_problem)
        .or(candidate.leftover_drive(node))
        .or(copy_not_allowed)
        .or(unless_ignored(SPACE_FORECAST, space_shortfall))
        .or(unless_ignored(PROCESSOR_FORECAST, cpu_downgrade))
        .or(unless_ignored(RELEASE_PRECHECK, cross_release.or(uid_refusal)))
}

fn unmanaged_targets<'a>(
    candidate: &Candidate<'_>,
    request: &Request,
    other_nodes: &[&'a str],
    budget: &Budget,
) -> Result<Vec<&'a str>, Vec<String>> {
    let config = &candidate.guest.config;
    let mut nodes: Vec<&str> =
        other_nodes.iter().copied().filter(|name| candidate.missing_on(name).is_empty()).collect();
    if nodes.is_empty() {
        return Err(vec![format!(
            "no other online node provides everything it needs ({})",
            describe_missing(candidate, other_nodes)
        )]);
    }
    nodes.retain(|name| candidate.replication_allows(name));
    if nodes.is_empty() {
        let text = "it is not replicated to any available node: repair, enable or remove its replication job (\"pvesr \
             list\" shows the job)";
        return Err(vec![text.to_owned()]);
    }
    // Prefer nodes that already have the guest's disks.
    if nodes.iter().any(|name| candidate.copy_sizes_for(name).is_empty()) {
        nodes.retain(|name| candidate.copy_sizes_for(name).is_empty());
    }
    budget.sort(&mut nodes, config);
    let reason_to_reject =
        |name: &str| rejection_reason(candidate, request, budget, name, request.migrates_back);
    let first_reason = reason_to_reject(nodes[0]);
    nodes.retain(|name| reason_to_reject(name).is_none());
    let Some(best) = nodes.first() else { return Err(Vec::from_iter(first_reason)) };
    if let Some(text) = budget.memory_shortfall(best, config).filter(|_| !request.is_ignored(MEMORY_FORECAST))
    {
        return Err(vec![format!("it {text}")]);
    }
    // A node that did not report its memory is only considered if none of the nodes reported theirs.
    let best = *best;
    nodes.retain(|name| *name == best || budget.has_memory(name, config));
    // Prefer nodes on which the guest could also be restarted.
    nodes.sort_by_key(|name| {
        !candidate.facts.capabilities.missing_snippets(candidate.hosted_guest(), name).is_empty()
    });
    Ok(nodes)
}

/// Returns the nodes that HA may select for a guest, provided that all of them are suitable. HA does not check this
/// itself: it keeps sending a guest to a node that cannot run it, and a container is down in the meantime
/// (PVE/HA/Manager.pm, `select_service_node`). If one of them has an unhealthy pool, the guest is sent to another node
/// beforehand, provided that HA would leave it there and that no other guest is affected.
fn ha_targets<'a>(
    candidate: &Candidate<'_>,
    rules: &RuleIndex<'_>,
    request: &Request,
    other_nodes: &[&'a str],
    budget: &Budget,
) -> Result<Targets<'a>, Vec<String>> {
    let (facts, sid) = (candidate.facts, candidate.guest.sid());
    let (mut nodes, mut reasons) = (ha_candidates(facts, rules, &sid, other_nodes), Vec::new());
    budget.sort(&mut nodes, &candidate.guest.config);
    if facts.ha.as_ref().and_then(|ha| ha.services.get(&sid)).is_some_and(|(_, state)| state == "error") {
        reasons.push(format!(
            "HA has given up on it: release it with \"ha-manager set {sid} --state ignored\", and later return it to \
             HA with \"--state started\" (\"disabled\" would stop it)"
        ));
    }
    if nodes.is_empty() {
        reasons.push("the HA rules do not allow it to run on any other online node".to_owned());
    }
    if nodes.iter().any(|name| !candidate.missing_on(name).is_empty()) {
        reasons.push(format!(
            "HA may move it to a node that lacks something it needs ({}): exclude such nodes with a strict rule in \
             pve_ha_rules",
            describe_missing(candidate, &nodes)
        ));
    }
    // HA forces the migration, which destroys the base snapshot of the next replication run (PVE/QemuMigrate.pm,
    // `phase3_cleanup`).
    let unreplicated_target = nodes
        .iter()
        .find(|name| !candidate.replication_allows(name) && !candidate.copy_sizes_for(name).is_empty());
    let broken_replication = unreplicated_target.map(|name| {
        format!(
            "HA may move it to {name}, which is not a replication target, and that would break its replication \
             permanently: add a replication job to {name}, or exclude that node with a strict rule in pve_ha_rules"
        )
    });
    reasons.extend(broken_replication);
    let rejection = nodes
        .iter()
        .find_map(|name| Some((*name, rejection_reason(candidate, request, budget, name, true)?)));
    let Some((rejected, reason)) = rejection.filter(|_| unreplicated_target.is_none()) else {
        return if reasons.is_empty() { Ok(Targets { nodes, is_left_to_ha: true }) } else { Err(reasons) };
    };
    let is_only_reason = reasons.is_empty() && candidate.obstacles().is_empty();
    let suitable = suitable_nodes(candidate, rules, request, other_nodes, budget);
    let Some(best) = suitable.first().filter(|_| is_only_reason) else {
        return Err([reasons, vec![reason]].concat());
    };
    // HA moves a guest back from a node with a lower priority.
    let preferred = rules.candidate_nodes(&sid, &[other_nodes, &[facts.own_name.as_str()]].concat());
    let is_independent = rules.colocated(&sid).len() == 1 && separated_from(&facts.rules, &sid).is_empty();
    let detour = match suitable.iter().find(|name| preferred.contains(name)) {
        Some(name) if is_independent && candidate.unhealthy_pool(rejected).is_some() => {
            return Ok(Targets { nodes: vec![name], is_left_to_ha: false });
        }
        Some(name) => format!(
            "to use {name} instead, run \"ha-manager migrate {sid} {name}\", and run this again once the guest is there"
        ),
        None => format!(
            "to use {best} instead, {}",
            raise_priority(rules, &sid, best, rejected, facts.has_ha_groups)
        ),
    };
    Err(vec![format!("HA may move it to {rejected}: {detour}. Otherwise, {reason}")])
}

/// Returns the nodes on which an HA guest can and may run, best first.
fn suitable_nodes<'a>(
    candidate: &Candidate<'_>,
    rules: &RuleIndex<'_>,
    request: &Request,
    other_nodes: &[&'a str],
    budget: &Budget,
) -> Vec<&'a str> {
    let sid = candidate.guest.sid();
    let is_suitable = |name: &&str| {
        !ha_candidates(candidate.facts, rules, &sid, &[name]).is_empty()
            && candidate.missing_on(name).is_empty()
            && candidate.replication_allows(name)
            && rejection_reason(candidate, request, budget, name, true).is_none()
            && (request.is_ignored(MEMORY_FORECAST)
                || budget.memory_shortfall(name, &candidate.guest.config).is_none())
    };
    let mut suitable: Vec<&str> = other_nodes.iter().copied().filter(is_suitable).collect();
    budget.sort(&mut suitable, &candidate.guest.config);
    suitable
}

/// Says how to make a node one of those that the guest's rule prefers most. A higher priority than theirs would move all
/// guests of the rule there.
fn raise_priority(rules: &RuleIndex<'_>, sid: &str, name: &str, rejected: &str, has_groups: bool) -> String {
    let rule = rules.node_affinity_rules(&rules.colocated(sid)).first().copied();
    let Some(rule) = rule.filter(|rule| !rule.is_negative() && !has_groups) else {
        return format!("make the guest's HA rule or group prefer {name} to {rejected}");
    };
    let mut nodes = rule.nodes();
    nodes.insert(name, nodes.values().copied().max().unwrap_or_default());
    let nodes: Vec<String> = nodes.iter().map(|(name, priority)| format!("{name}:{priority}")).collect();
    format!(
        "run \"ha-manager rules set node-affinity {} --nodes {}\", run this again, and restore the rule after the maintenance",
        rule.id,
        nodes.join(",")
    )
}

/// Returns the nodes from which HA selects a target while this node is out of service.
fn ha_candidates<'a>(
    facts: &Facts,
    rules: &RuleIndex<'_>,
    sid: &str,
    other_nodes: &[&'a str],
) -> Vec<&'a str> {
    let separated = separated_from(&facts.rules, sid);
    // HA avoids nodes that run a resource from which this one must be kept apart.
    let is_occupied = |name: &str| {
        let services = facts.ha.iter().flat_map(|ha| &ha.services);
        let mut active_services =
            services.filter(|(_, (host, state))| host == name && !INACTIVE_STATES.contains(&state.as_str()));
        active_services.any(|(other, _)| separated.contains(other.as_str()))
    };
    let mut nodes = rules.candidate_nodes(sid, other_nodes);
    nodes.retain(|name| !is_occupied(name));
    nodes
}

fn describe_missing(candidate: &Candidate<'_>, nodes: &[&str]) -> String {
    let describe_node = |name: &&str| {
        let missing = candidate.missing_on(name);
        (!missing.is_empty()).then(|| format!("{name} lacks {}", missing.join(", ")))
    };
    let descriptions: Vec<String> = nodes.iter().filter_map(describe_node).collect();
    if descriptions.is_empty() { "no other node is available".to_owned() } else { descriptions.join("; ") }
}
