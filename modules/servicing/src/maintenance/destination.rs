//! Where one guest goes: to the node with the most memory left that has what it needs, or wherever high availability sends it. Pure.

use std::collections::BTreeMap;

use formats::ha_config::{apart, choice};

use super::Request;
use super::facts::{Facts, Guest};
use super::obstacles::Case;

/// Refusal of a node whose guests need more memory than the others have.
pub(super) const MEMORY_FORECAST: &str = "memory-forecast";

/// Refusal of a guest that would go to a node of another major release.
pub const RELEASE_FORECAST: &str = "release-forecast";

/// States of resources that take no place (PVE/HA/Usage.pm, `get_used_service_nodes`).
const OFF: [&str; 4] = ["stopped", "disabled", "ignored", "request_start"];

/// Where a guest goes.
pub(super) enum Way<'a> {
    /// High availability chooses one of these.
    Managed(Vec<&'a str>),
    /// It migrates.
    To(String),
}

/// The way of a guest, or why it has none. Proxmox supports no migration to an older major release, and a guest that leaves for another
/// release makes one: now, or on its way back.
pub(super) fn way<'a>(
    facts: &Facts,
    request: &Request,
    guest: &Guest,
    others: &[&'a str],
    memory: &BTreeMap<String, u64>,
) -> Result<Way<'a>, Vec<String>> {
    let any = way_among(facts, request, guest, others, memory)?;
    let own = facts.releases.get(&facts.own).filter(|_| !request.is_ignored(RELEASE_FORECAST));
    let differs = |name: &str| own.zip(facts.releases.get(name)).is_some_and(|(own, other)| own != other);
    let refusal = |name: &str| {
        vec![format!(
            "it would move between two releases of Proxmox VE, to {name} and back: finish sddc.pve.upgrade first, or \
             accept that with pve_maintenance_ignore={RELEASE_FORECAST}"
        )]
    };
    match &any {
        Way::Managed(nodes) => match nodes.iter().find(|name| differs(name)) {
            Some(name) => Err(refusal(name)),
            None => Ok(any),
        },
        Way::To(to) if differs(to) => {
            let alike: Vec<&str> = others.iter().copied().filter(|name| !differs(name)).collect();
            way_among(facts, request, guest, &alike, memory).map_err(|_| refusal(to))
        }
        Way::To(_) => Ok(any),
    }
}

fn way_among<'a>(
    facts: &Facts,
    request: &Request,
    guest: &Guest,
    others: &[&'a str],
    memory: &BTreeMap<String, u64>,
) -> Result<Way<'a>, Vec<String>> {
    let case = Case::new(facts, guest);
    let mut why = case.anywhere();
    let services = facts.ha.as_ref().map(|ha| &ha.services);
    let state = services.and_then(|services| services.get(&guest.sid())).map(|(_, state)| state.as_str());
    if let Some(state) = state.filter(|state| *state != "ignored") {
        let nodes = choice_of(facts, guest, others);
        if state == "error" {
            why.push(format!(
                "high availability has given up on it: \"ha-manager set {0} --state ignored\" releases it, and \"--state \
                 started\" later manages it again (\"disabled\" would stop it)",
                guest.sid()
            ));
        }
        why.extend(unfit_choice(&case, request, &nodes));
        return if why.is_empty() { Ok(Way::Managed(nodes)) } else { Err(why) };
    }
    let lacking: Vec<(&str, Vec<String>)> = others.iter().map(|name| (*name, case.lacks(name))).collect();
    let mut fitting: Vec<&str> =
        lacking.iter().filter(|(_, lacks)| lacks.is_empty()).map(|(name, _)| *name).collect();
    if fitting.is_empty() {
        why.push(format!("no other node that is up has what it needs ({})", missing(&lacking)));
        return Err(why);
    }
    fitting.retain(|name| case.is_let(name));
    if fitting.is_empty() {
        why.push("no node that is up gets a replica of it: enable its replication job, or remove it (\"pvesr list\" shows it)".to_owned());
        return Err(why);
    }
    let copied = case.copied(fitting[0]);
    // Where its disks are already, if they are anywhere.
    if fitting.iter().any(|name| case.copied(name).is_empty()) {
        fitting.retain(|name| case.copied(name).is_empty());
    } else if !request.local_disks {
        why.push(format!(
            "its disks are on {}, which is local: pve_maintenance_local_disks=true copies them to the other node",
            copied.join(", ")
        ));
    }
    if !why.is_empty() {
        return Err(why);
    }
    // Who does not report is only asked where nobody does.
    let best = fitting.iter().max_by_key(|name| (memory.get(**name), std::cmp::Reverse(**name)));
    let best = best.map_or("", |name| *name);
    let too_little = take_room(&mut memory.clone(), &fitting, guest.config.memory);
    match too_little.filter(|_| !request.is_ignored(MEMORY_FORECAST)) {
        Some(text) => Err(vec![format!("it {text}")]),
        None => Ok(Way::To(best.to_owned())),
    }
}

/// Nodes among which high availability chooses when this one is out of service.
fn choice_of<'a>(facts: &Facts, guest: &Guest, others: &[&'a str]) -> Vec<&'a str> {
    let sid = guest.sid();
    let apart = apart(&facts.rules, &sid);
    // Where one is that it must not meet, it does not go.
    let is_taken = |name: &str| {
        let services = facts.ha.iter().flat_map(|ha| &ha.services);
        let mut there = services.filter(|(_, (at, state))| at == name && !OFF.contains(&state.as_str()));
        there.any(|(other, _)| apart.contains(other.as_str()))
    };
    let mut nodes = choice(&facts.rules, &sid, others);
    nodes.retain(|name| !is_taken(name));
    nodes
}

/// What rules out any of these nodes. High availability looks at none of it: it sends a guest again and again to one that can't
/// have it, and a container is off meanwhile (PVE/HA/Manager.pm, `select_service_node`).
fn unfit_choice(case: &Case<'_>, request: &Request, nodes: &[&str]) -> Vec<String> {
    if nodes.is_empty() {
        return vec!["no node that is up may run it, by the rules of high availability".to_owned()];
    }
    let mut why = Vec::new();
    let lacking: Vec<(&str, Vec<String>)> = nodes.iter().map(|name| (*name, case.lacks(name))).collect();
    if lacking.iter().any(|(_, lacks)| !lacks.is_empty()) {
        why.push(format!(
            "high availability may send it to a node that lacks what it needs ({}): a strict rule keeps it from there (pve_ha_rules)",
            missing(&lacking)
        ));
    }
    let copied = nodes.iter().map(|name| case.copied(name)).find(|copied| !copied.is_empty());
    if let Some(copied) = copied.filter(|_| !request.local_disks) {
        why.push(format!(
            "its disks are on {}, which is local, and high availability copies them: pve_maintenance_local_disks=true allows that",
            copied.join(", ")
        ));
    }
    why
}

fn missing(lacking: &[(&str, Vec<String>)]) -> String {
    let of_node = |(name, lacks): &(&str, Vec<String>)| format!("{name} lacks {}", lacks.join(", "));
    let lacking: Vec<String> = lacking.iter().filter(|(_, lacks)| !lacks.is_empty()).map(of_node).collect();
    if lacking.is_empty() { "there is none".to_owned() } else { lacking.join("; ") }
}

/// Takes the memory of a guest from the node that has the most left; says so where that is not enough. A node that did not report has none
/// where another one did.
pub(super) fn take_room(memory: &mut BTreeMap<String, u64>, nodes: &[&str], needed: u64) -> Option<String> {
    if !nodes.iter().any(|name| memory.contains_key(*name)) {
        return None;
    }
    let best = nodes.iter().max_by_key(|name| (memory.get(**name), std::cmp::Reverse(**name)))?;
    let left = memory.get_mut(*best)?;
    let text = format!("has {needed} MiB of memory, and no other node has more than {left} MiB left");
    let is_short = *left < needed;
    *left = left.saturating_sub(needed);
    is_short.then_some(text)
}
