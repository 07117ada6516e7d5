//! Which findings follow from which. Of all that the nodes of a cluster found, each cause is one problem, with those who see it and
//! what follows from it. Pure; what a check looks at is for the check to know.

mod links;
mod text;

use std::collections::BTreeSet;

use formats::check::Check;
use formats::facts::NodeFacts;
use formats::finding::{Finding, Severity, Status};
use serde::Serialize;

pub use text::lines;

/// A node as somebody has looked at it.
#[derive(Clone, Debug, Default)]
pub struct Observed {
    /// Its name.
    pub node: String,
    /// What is known of it; `None` where it did not answer.
    pub facts: Option<NodeFacts>,
    /// What it found.
    pub checks: Vec<Finding>,
    /// Why it did not answer.
    pub silence: String,
}

/// Something that is wrong, reported once.
#[derive(Clone, Debug, Serialize, PartialEq, Eq)]
pub struct Problem {
    /// The check that found it, or one of [`CHECKS`].
    pub id: String,
    /// How much it weighs.
    pub severity: Severity,
    /// What is wrong.
    pub finding: String,
    /// What to do about it.
    pub hint: String,
    /// The nodes that see it.
    pub seen_by: Vec<String>,
    /// What is only wrong because of this.
    pub follows: Vec<Problem>,
    /// The nodes that it comes from.
    #[serde(skip)]
    about: BTreeSet<String>,
}

/// A node does not answer, and the cluster does not have it either.
const OFF: &str = "node-off";
/// A node does not answer, but is in the membership.
const UNREACHED: &str = "node-unreachable";
/// A node answers, and its checks did not come to an end, or not to rest.
pub const UNPROVEN: &str = "not-proven";
/// What is found here, and by no check of one node.
pub const CHECKS: &[Check] = &[
    Check::error(
        OFF,
        "No node is down. A node counts as down if it does not respond and no member sees it online.",
        "Power the node on. If it is already on, read `journalctl -b -p err` on its console.",
        (),
    ),
    Check::error(
        UNREACHED,
        "The controller can reach every node that the members see online.",
        "Try to log in with SSH from the controller, and check the address, user and host key.",
        (),
    ),
    Check::error(
        UNPROVEN,
        "The checks finished on every node, and the cluster stayed healthy for the required time.",
        "Run `check` again. If the nodes are slow, increase `pve_check_timeout`.",
        (),
    ),
];

/// The state of a node that does not answer, and that the cluster does not list.
const LEFT_OUT: &str = "left out";

/// Causes come before what may follow from them.
const ORDER: [&str; 16] = [
    OFF,
    UNREACHED,
    "in-cluster",
    "services-enabled",
    "config-current",
    "time-synchronised",
    "links-connected",
    "qdevice-votes",
    "quorate",
    "members-complete",
    "pmxcfs-writable",
    "ha-services",
    "ceph-monitors",
    "ceph-osds",
    "ceph-data",
    "ceph-copies",
];

/// Checks that can't pass on a member without quorum, since they need others or write to `/etc/pve`.
const OF_QUORUM: [&str; 7] = [
    "members-complete",
    "pmxcfs-writable",
    "replicated",
    "views-complete",
    "views-agree",
    "ha-manager",
    "ha-links",
];

/// Checks that need no `/etc/pve`.
const OF_THE_MACHINE: [&str; 4] = ["time-synchronised", "clocks-agree", "no-remnants", "guests-released"];

/// What stops guests, and is reported whatever was accepted before: more may have failed since.
const GRAVE: [&str; 2] = ["quorate", "ceph-data"];

/// What is wrong, causes only, the gravest first. Checks with these ids are accepted, with what follows from them unless that is grave.
pub fn problems(observed: &[Observed], ignore: &[String]) -> Vec<Problem> {
    let mut found = silent(observed);
    for node in observed {
        // What was accepted is still the cause of other findings.
        let is_there = |check: &&Finding| check.is_unmet() || check.status == Status::Ignored;
        for check in node.checks.iter().filter(is_there) {
            add(&mut found, &node.node, check);
        }
    }
    links::merge(&mut found, observed);
    for problem in found.iter_mut().filter(|problem| problem.id == "in-cluster") {
        advise_reinstating(problem, observed);
    }
    found.sort_by_key(|problem| ORDER.iter().position(|id| *id == problem.id).unwrap_or(ORDER.len()));
    let mut causes: Vec<Problem> = Vec::new();
    for problem in found {
        let explains = |cause: &&mut Problem| {
            let known = std::iter::once(&**cause).chain(&cause.follows);
            known.into_iter().any(|cause| is_cause(cause, &problem, observed))
        };
        match causes.iter_mut().find(explains) {
            Some(cause) => cause.follows.push(problem),
            None => causes.push(problem),
        }
    }
    let is_accepted = |problem: &Problem| ignore.contains(&problem.id);
    for cause in &mut causes {
        cause.follows.retain(|effect| !is_accepted(effect));
    }
    let (accepted, mut causes): (Vec<_>, Vec<_>) = causes.into_iter().partition(is_accepted);
    let follows = accepted.into_iter().flat_map(|cause| cause.follows);
    causes.extend(follows.filter(|effect| GRAVE.contains(&effect.id.as_str())));
    causes.sort_by_key(|cause| cause.severity != Severity::Error);
    causes
}

/// The same finding of several nodes is one.
fn add(found: &mut Vec<Problem>, node: &str, check: &Finding) {
    let is_same = |known: &&mut Problem| known.id == check.id && known.finding == check.finding;
    match found.iter_mut().find(is_same) {
        Some(known) if known.seen_by.iter().any(|name| name == node) => {}
        Some(known) => known.seen_by.push(node.to_owned()),
        None => found.push(Problem {
            id: check.id.clone(),
            severity: check.severity,
            finding: check.finding.clone(),
            hint: check.hint.clone(),
            seen_by: vec![node.to_owned()],
            follows: Vec::new(),
            about: check.about.iter().cloned().collect(),
        }),
    }
}

/// A reinstalled member looks like a new node to itself. Only the other members know that it has been one of them.
fn advise_reinstating(problem: &mut Problem, observed: &[Observed]) {
    let facts = || observed.iter().filter_map(|node| node.facts.as_ref());
    let is_fresh = |name: &str| {
        facts().any(|own| {
            own.node == name && own.cluster.is_none() && own.remnants.is_empty() && own.problems.is_empty()
        })
    };
    let was_member = |name: &str| {
        let mut listed =
            facts().filter_map(|other| other.cluster.as_ref()).flat_map(|cluster| &cluster.nodes);
        listed.any(|listed| listed.name == name && listed.has_certificate)
    };
    let (reinstalled, others): (Vec<&str>, Vec<&str>) =
        problem.seen_by.iter().map(String::as_str).partition(|name| is_fresh(name) && was_member(name));
    if reinstalled.is_empty() {
        return;
    }
    let names = reinstalled.join(",");
    problem.hint = format!(
        "the cluster still lists {names}: after a reinstallation, run sddc.pve.reinstate -e pve_reinstate={names}"
    );
    if !others.is_empty() {
        problem.hint.push_str(&format!("; then join {} with sddc.pve.site", others.join(", ")));
    }
}

/// Nodes that did not answer: one problem for all that are silent in the same way.
fn silent(observed: &[Observed]) -> Vec<Problem> {
    let mut found: Vec<Problem> = Vec::new();
    for node in observed.iter().filter(|node| node.facts.is_none()) {
        let online = witnesses(observed, &node.node, true);
        let (id, seen_by) = match online.is_empty() {
            true => (OFF, witnesses(observed, &node.node, false)),
            false => (UNREACHED, online),
        };
        // ssh says last what went wrong.
        let reason = node.silence.trim().lines().last().unwrap_or_default();
        let reason = reason.rsplit(": ").next().unwrap_or_default().trim();
        let state = if is_left_out(observed, &node.node) { LEFT_OUT } else { "" };
        match found
            .iter_mut()
            .find(|known| (&*known.id, &*known.hint, &*known.finding) == (id, reason, state))
        {
            Some(known) => {
                known.about.insert(node.node.clone());
                known.seen_by.extend(seen_by);
            }
            None => found.push(Problem {
                id: id.to_owned(),
                severity: Severity::Error,
                finding: state.to_owned(),
                hint: reason.to_owned(),
                seen_by,
                follows: Vec::new(),
                about: BTreeSet::from([node.node.clone()]),
            }),
        }
    }
    for problem in &mut found {
        let names: Vec<&str> = problem.about.iter().map(String::as_str).collect();
        let (names, is) = (names.join(", "), if names.len() == 1 { "is" } else { "are" });
        let reason = match problem.hint.as_str() {
            "" => String::new(),
            reason => format!(": {reason}"),
        };
        (problem.finding, problem.hint) = match problem.id.as_str() {
            _ if problem.finding == LEFT_OUT => (
                format!("{names} {is} in the inventory and not in the cluster, and can't be reached{reason}"),
                "remove former nodes from the inventory; switch on new ones, and run sddc.pve.site"
                    .to_owned(),
            ),
            OFF => (
                format!("{names} {is} off, or cut off from the network{reason}"),
                "switch on what is off; where it is on, \"journalctl -b -p err\" at its console says more"
                    .to_owned(),
            ),
            _ => (
                format!("{names} {is} in the cluster, but the controller can't log in{reason}"),
                "see what ssh says from the controller: address, user, host key and sshd".to_owned(),
            ),
        };
        problem.seen_by.sort();
        problem.seen_by.dedup();
    }
    found
}

/// Whether members report who is in their cluster, and none of them lists this node.
fn is_left_out(observed: &[Observed], name: &str) -> bool {
    let clusters = || observed.iter().filter_map(|other| other.facts.as_ref()?.cluster.as_ref());
    clusters().next().is_some() && !clusters().any(|one| one.nodes.iter().any(|listed| listed.name == name))
}

/// Members that have a node in the membership, or do not.
fn witnesses(observed: &[Observed], name: &str, is_online: bool) -> Vec<String> {
    let says_so = |other: &&Observed| {
        let cluster = other.facts.as_ref().and_then(|facts| facts.cluster.as_ref());
        let mut listed = cluster.into_iter().flat_map(|cluster| &cluster.nodes);
        listed.any(|listed| listed.name == name && listed.online == Some(is_online))
    };
    observed.iter().filter(says_so).map(|other| other.node.clone()).collect()
}

/// Whether there would be no such effect without this cause.
fn is_cause(cause: &Problem, effect: &Problem, observed: &[Observed]) -> bool {
    let of = |names: &[String]| names.iter().all(|name| cause.seen_by.contains(name));
    let is_there = of(&effect.seen_by);
    // Of several nodes that are off, each is a cause of its own; what comes from all of them is reported with the first.
    let blames = |is_guilty: &dyn Fn(&String) -> bool| {
        effect.about.iter().any(|name| cause.about.contains(name) || cause.seen_by.contains(name))
            && effect.about.iter().all(is_guilty)
    };
    let is_silent = |name: &String| observed.iter().any(|node| node.node == *name && node.facts.is_none());
    let is_silent_or_own = |name: &String| is_silent(name) || cause.seen_by.contains(name);
    let is_down = |unit: &str| {
        let facts = observed
            .iter()
            .filter(|node| cause.seen_by.contains(&node.node))
            .filter_map(|node| node.facts.as_ref());
        facts.filter_map(|facts| facts.services.get(unit)).any(|service| !service.is_active())
    };
    match cause.id.as_str() {
        OFF => blames(&is_silent),
        UNREACHED => {
            ["views-complete", "migration-login"].contains(&effect.id.as_str()) && blames(&is_silent)
        }
        "services-enabled" if is_down("pve-cluster") => {
            blames(&is_silent_or_own) || is_there && !OF_THE_MACHINE.contains(&effect.id.as_str())
        }
        "services-enabled" if effect.id == "certificates" => is_there && is_down("pveproxy"),
        "in-cluster" => blames(&is_silent_or_own),
        "services-enabled" | "config-current" if cause.seen_by.iter().all(|name| is_out(observed, name)) => {
            blames(&is_silent_or_own) || is_there && is_of_membership(&effect.id)
        }
        "links-connected" => {
            let is_cut = |name: &String| is_silent(name) || cause.about.contains(name);
            blames(&is_cut) || is_of_membership(&effect.id) && effect.seen_by.iter().all(is_cut)
        }
        // A resource that it has given up on has a cause of its own.
        "ha-services" => effect.id == "ha-manager" && effect.finding.contains("manager"),
        "time-synchronised" => effect.id == "clocks-agree",
        "qdevice-votes" => effect.id == "quorate" && is_there,
        "quorate" => is_there && OF_QUORUM.contains(&effect.id.as_str()),
        "ceph-monitors" | "ceph-osds" => {
            ["ceph-data", "ceph-copies", "ceph-health"].contains(&effect.id.as_str())
        }
        _ => false,
    }
}

fn is_of_membership(id: &str) -> bool {
    ["quorate", "links-connected", "qdevice-votes"].contains(&id) || OF_QUORUM.contains(&id)
}

/// Whether a node answers, and corosync does not run on it or is kept out.
fn is_out(observed: &[Observed], name: &str) -> bool {
    let facts = observed.iter().find(|node| node.node == name).and_then(|node| node.facts.as_ref());
    facts.is_some_and(|facts| facts.quorum.as_ref().is_none_or(|votes| !votes.quorate))
}

#[cfg(test)]
mod tests;
