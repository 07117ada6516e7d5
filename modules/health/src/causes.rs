//! Root cause analysis. Groups the findings of all nodes so that each cause is reported as one problem, together with
//! the nodes that see it and its consequences. This module performs no I/O.

mod links;
mod separate_clusters;
mod text;

use std::collections::BTreeSet;

use formats::check::{self, Check};
use formats::facts::NodeFacts;
use formats::finding::{Finding, Severity, Status};
use host::pmxcfs_group;
use repair::recovery::Diagnosis;
use result_docs::Documented;
use serde::Serialize;

use crate::ignoring::{CLUSTER_WIDE_CHECKS, CRITICAL, NODE_OFF, PRESENCE_CHECKS};
use crate::validate::{self, UNFINISHED_RENAMING};
pub use separate_clusters::report_separate_clusters;
pub use text::{forecast_lines, lines};

/// The result of inspecting one node.
#[derive(Clone, Debug, Default)]
pub struct NodeObservation {
    /// The node name.
    pub node: String,
    /// The node's facts, or `None` if it did not respond.
    pub facts: Option<NodeFacts>,
    /// The results of the checks on this node.
    pub checks: Vec<Finding>,
    /// Why the node did not respond.
    pub connection_error: String,
}

/// A problem in the cluster. It is reported once, however many nodes see it.
#[derive(Clone, Debug, Serialize, Documented, PartialEq, Eq)]
pub struct Problem {
    /// The ID of the check that found the problem. Problems that no single node can detect have the ID V(node-off),
    /// V(node-unreachable) or V(not-proven).
    pub id: String,
    /// V(error), V(warning) or V(info).
    #[result(kind = Str)]
    pub severity: Severity,
    /// A description of the problem.
    pub finding: String,
    /// The suggested remedy.
    pub hint: String,
    /// The nodes that reported the problem.
    pub seen_by: Vec<String>,
    /// The consequences of this problem, in the same format.
    #[serde(rename = "follows")]
    #[result(kind = Dict)]
    pub consequences: Vec<Problem>,
    /// The nodes that the problem is attributed to.
    #[serde(skip)]
    attributed_to: BTreeSet<String>,
}

impl Problem {
    /// Returns whether the problem lies with the nodes that reported it.
    fn is_local(&self) -> bool {
        self.attributed_to.is_empty() && !CLUSTER_WIDE_CHECKS.contains(&self.id.as_str())
    }

    fn is_ignored(&self, ignore: &[String]) -> bool {
        if self.is_local() {
            check::is_ignored(ignore, &self.id, &self.seen_by)
        } else {
            check::is_ignored(ignore, &self.id, &self.attributed_to)
        }
    }
}

/// Check ID for a node that does not respond but is in the corosync membership.
const NODE_UNREACHABLE: &str = "node-unreachable";
/// Check ID for a node whose modules refuse to run, because its pmxcfs has stopped.
const PMXCFS_WRITABLE: &str = "pmxcfs-writable";
/// Check ID for a node that responds, but whose checks did not finish or did not keep passing for long enough.
pub const NOT_VERIFIED: &str = "not-proven";
/// The checks that are evaluated here because no single node can run them.
pub const CHECKS: &[Check] = &[
    Check::error(
        NODE_OFF,
        "No node is down. A node counts as down if it does not respond and no member sees it online. A node without a \
         vote causes only a warning, unless Ceph or HA depends on it.",
        "Power the node on. If it is already on, read `journalctl -b -p err` on its console. If it is meant to be off, \
         add `node-off:NODE` to `pve_ignore_checks`.",
        (),
    ),
    Check::error(
        NODE_UNREACHABLE,
        "The controller can reach every node that the members see online.",
        "Try to log in with SSH from the controller, and check the address, user and host key.",
        (),
    ),
    Check::error(
        NOT_VERIFIED,
        "The checks finished on every node, and the cluster stayed healthy for the required time.",
        "Run `check` again. If the nodes are slow, increase `pve_check_timeout`.",
        (),
    ),
];

/// Temporary marker for a node that does not respond and is not in the cluster's node list.
const NOT_IN_NODE_LIST: &str = "left out";

/// Check IDs, ordered so that each cause precedes its possible consequences.
const CAUSAL_ORDER: [&str; 18] = [
    NODE_OFF,
    NODE_UNREACHABLE,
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
    "address-told",
    "certificates",
];

/// Checks that cannot pass on a member without quorum, because they need other members or write to `/etc/pve`.
const REQUIRE_QUORUM: [&str; 7] = [
    "members-complete",
    "pmxcfs-writable",
    "replicated",
    "views-complete",
    "views-agree",
    "ha-manager",
    "ha-links",
];

/// Checks that do not depend on `/etc/pve`.
const INDEPENDENT_OF_PMXCFS: [&str; 4] =
    ["time-synchronised", "clocks-agree", "no-remnants", "guests-released"];

/// Returns the root causes, errors first. Problems that `ignore` accepts are omitted, and so are their consequences
/// unless those are critical.
pub fn problems(observations: &[NodeObservation], ignore: &[String]) -> Vec<Problem> {
    let mut all_problems = unresponsive_nodes(observations, ignore);
    for node in observations {
        // An ignored finding can still be the cause of other findings.
        let is_failing = |check: &&Finding| check.is_unmet() || check.status == Status::Ignored;
        for check in node.checks.iter().filter(is_failing) {
            add_finding(&mut all_problems, &node.node, check);
        }
    }
    links::merge(&mut all_problems, observations);
    for problem in all_problems.iter_mut().filter(|problem| problem.id == "in-cluster") {
        advise_reinstating(problem, observations);
    }
    let is_ignored = |problem: &Problem| problem.is_ignored(ignore);
    // An effect is reported with the first cause that explains it, so accepted causes come last among their kind.
    all_problems.sort_by_key(|problem| {
        let position = CAUSAL_ORDER.iter().position(|id| *id == problem.id);
        let position = position.unwrap_or(CAUSAL_ORDER.len());
        let position = if problem.finding == UNFINISHED_RENAMING { 1 } else { position };
        (position, is_ignored(problem), problem.severity)
    });
    let mut causes: Vec<Problem> = Vec::new();
    for problem in all_problems {
        let explains = |cause: &&mut Problem| {
            let cause_and_effects = std::iter::once(&**cause).chain(&cause.consequences);
            !is_unrelated_absence(cause, &problem, observations)
                && cause_and_effects.into_iter().any(|cause| is_cause(cause, &problem, observations))
        };
        match causes.iter_mut().find(explains) {
            Some(cause) => cause.consequences.push(problem),
            None => causes.push(problem),
        }
    }
    let is_loss = |effect: &Problem| {
        effect.severity == Severity::Error && !PRESENCE_CHECKS.contains(&effect.id.as_str())
    };
    for cause in &mut causes {
        cause.consequences.retain(|effect| !is_ignored(effect));
        // A node without a vote may still hold data or guests.
        if cause.id == NODE_OFF && cause.consequences.iter().any(is_loss) {
            cause.severity = Severity::Error;
        }
    }
    let (ignored, mut causes): (Vec<_>, Vec<_>) = causes.into_iter().partition(is_ignored);
    let consequences = ignored.into_iter().flat_map(|cause| cause.consequences);
    causes.extend(consequences.filter(|effect| CRITICAL.contains(&effect.id.as_str())));
    for cause in causes.iter_mut().filter(|cause| cause.is_local()) {
        cause.seen_by.retain(|name| !check::names_node(ignore, &cause.id, name));
    }
    causes.sort_by_key(|cause| cause.severity != Severity::Error);
    causes
}

/// Refers to `recover` for a failed link, if its diagnosis of the same facts offers another link.
pub fn refer_to_recover(problems: &mut [Problem], diagnosis: &Diagnosis) {
    for problem in
        problems.iter_mut().filter(|problem| problem.id == "links-connected" && diagnosis.offers_new_link())
    {
        problem.hint.push_str(
            ". If the repair takes time, run sddc.pve.recover, which shows how to add another link",
        );
    }
}

/// Describes the nodes that did not respond, for example as `pve4 is off`. Returns `None` if all nodes responded.
pub fn describe_unresponsive(observations: &[NodeObservation]) -> Option<String> {
    let unresponsive = observations.iter().filter(|node| node.facts.is_none()).map(|node| node.node.as_str());
    let (off, unreachable): (Vec<&str>, Vec<&str>) =
        unresponsive.partition(|name| members_reporting(observations, name, true).is_empty());
    let describe = |names: Vec<&str>, state: &str| match names.len() {
        0 => None,
        1 => Some(format!("{} is {state}", names[0])),
        _ => Some(format!("{} are {state}", names.join(", "))),
    };
    let parts: Vec<String> =
        describe(off, "off").into_iter().chain(describe(unreachable, "unreachable")).collect();
    (!parts.is_empty()).then(|| parts.join(" and "))
}

/// Records a finding. Identical findings from several nodes are merged into one problem.
fn add_finding(all_problems: &mut Vec<Problem>, node: &str, check: &Finding) {
    let is_same = |existing: &&mut Problem| existing.id == check.id && existing.finding == check.finding;
    match all_problems.iter_mut().find(is_same) {
        Some(existing) if existing.seen_by.iter().any(|name| name == node) => {}
        Some(existing) => existing.seen_by.push(node.to_owned()),
        None => all_problems.push(Problem {
            id: check.id.clone(),
            severity: check.severity,
            finding: check.finding.clone(),
            hint: check.hint.clone(),
            seen_by: vec![node.to_owned()],
            consequences: Vec::new(),
            attributed_to: check.caused_by.iter().cloned().collect(),
        }),
    }
}

/// Replaces the remedy for reinstalled members. Such a node cannot tell that it used to be a member: only the other
/// members have a record of it.
fn advise_reinstating(problem: &mut Problem, observations: &[NodeObservation]) {
    let facts = || observations.iter().filter_map(|node| node.facts.as_ref());
    let is_fresh_install = |name: &str| {
        facts().any(|own_facts| {
            own_facts.node == name
                && own_facts.cluster.is_none()
                && own_facts.leftovers.is_empty()
                && own_facts.problems.is_empty()
        })
    };
    let was_member = |name: &str| {
        let mut cluster_nodes =
            facts().filter_map(|other| other.cluster.as_ref()).flat_map(|cluster| &cluster.nodes);
        cluster_nodes.any(|cluster_node| cluster_node.name == name && cluster_node.has_certificate)
    };
    let (reinstalled, others): (Vec<&str>, Vec<&str>) = problem
        .seen_by
        .iter()
        .map(String::as_str)
        .partition(|name| is_fresh_install(name) && was_member(name));
    if reinstalled.is_empty() {
        return;
    }
    let names = reinstalled.join(",");
    problem.hint = format!(
        "the cluster's node list still contains {names}: after a reinstallation, run sddc.pve.reinstate -e \
         pve_reinstate={names}"
    );
    if !others.is_empty() {
        problem.hint.push_str(&format!("; then join {} with sddc.pve.site", others.join(", ")));
    }
}

/// Returns the problems for nodes that did not respond. Nodes that failed in the same way share one problem, unless
/// only some of them have a vote or are accepted.
fn unresponsive_nodes(observations: &[NodeObservation], ignore: &[String]) -> Vec<Problem> {
    let mut problems: Vec<Problem> = Vec::new();
    for node in observations.iter().filter(|node| node.facts.is_none()) {
        let seen_online_by = members_reporting(observations, &node.node, true);
        let (id, seen_by) = match seen_online_by.is_empty() {
            _ if node.connection_error.contains(pmxcfs_group::PROBLEM) => {
                (PMXCFS_WRITABLE, vec![node.node.clone()])
            }
            true => (NODE_OFF, members_reporting(observations, &node.node, false)),
            false => (NODE_UNREACHABLE, seen_online_by),
        };
        // `ssh` prints the actual error last.
        let reason = node.connection_error.trim().lines().last().unwrap_or_default();
        let reason = reason.rsplit(": ").next().unwrap_or_default().trim();
        let state = if is_missing_from_node_list(observations, &node.node) { NOT_IN_NODE_LIST } else { "" };
        let is_spare = id == NODE_OFF && is_voteless(observations, &node.node);
        let severity = if is_spare { Severity::Warning } else { Severity::Error };
        let is_ignored = check::is_ignored(ignore, id, [&node.node]);
        let is_alike = |existing: &&mut Problem| {
            (&*existing.id, &*existing.hint, &*existing.finding) == (id, reason, state)
                && (existing.severity, existing.is_ignored(ignore)) == (severity, is_ignored)
        };
        match problems.iter_mut().find(is_alike) {
            Some(existing) => {
                existing.attributed_to.insert(node.node.clone());
                existing.seen_by.extend(seen_by);
            }
            None => problems.push(Problem {
                id: id.to_owned(),
                severity,
                finding: state.to_owned(),
                hint: reason.to_owned(),
                seen_by,
                consequences: Vec::new(),
                attributed_to: BTreeSet::from([node.node.clone()]),
            }),
        }
    }
    for problem in &mut problems {
        let names: Vec<&str> = problem.attributed_to.iter().map(String::as_str).collect();
        let (names, verb) = (names.join(", "), if names.len() == 1 { "is" } else { "are" });
        let reason = match problem.hint.as_str() {
            "" => String::new(),
            reason => format!(": {reason}"),
        };
        (problem.finding, problem.hint) = match problem.id.as_str() {
            PMXCFS_WRITABLE => (
                format!("pmxcfs on {names} could not write its database, and no longer receives changes"),
                "check that /var/lib/pve-cluster has free space, then run \"systemctl restart pve-cluster\""
                    .to_owned(),
            ),
            _ if problem.finding == NOT_IN_NODE_LIST => (
                format!(
                    "{names} {verb} in the inventory but not in the cluster, and cannot be reached{reason}"
                ),
                "remove former nodes from the inventory; power on new nodes and run sddc.pve.site".to_owned(),
            ),
            NODE_OFF if problem.severity == Severity::Warning => (
                format!("{names} {verb} powered off or disconnected from the network{reason}"),
                format!(
                    "a node without a vote does not count towards quorum: power it on, or add {} to pve_ignore_checks",
                    problem
                        .attributed_to
                        .iter()
                        .map(|name| format!("{NODE_OFF}:{name}"))
                        .collect::<Vec<_>>()
                        .join(",")
                ),
            ),
            NODE_OFF => (
                format!("{names} {verb} powered off or disconnected from the network{reason}"),
                "power on any node that is off; otherwise read \"journalctl -b -p err\" on its console"
                    .to_owned(),
            ),
            _ => (
                format!("{names} {verb} in the cluster, but the controller cannot log in{reason}"),
                "try to log in with SSH from the controller, and check the address, user, host key and sshd"
                    .to_owned(),
            ),
        };
        problem.seen_by.sort();
        problem.seen_by.dedup();
    }
    problems
}

/// Returns whether at least one member reports a node list, and no such list contains this node.
fn is_missing_from_node_list(observations: &[NodeObservation], name: &str) -> bool {
    let clusters = || observations.iter().filter_map(|other| other.facts.as_ref()?.cluster.as_ref());
    clusters().next().is_some()
        && !clusters().any(|cluster| cluster.nodes.iter().any(|cluster_node| cluster_node.name == name))
}

/// Returns whether the node is in a member's node list, and has no vote in any of them.
fn is_voteless(observations: &[NodeObservation], name: &str) -> bool {
    let clusters = observations.iter().filter_map(|other| other.facts.as_ref()?.cluster.as_ref());
    let entries =
        clusters.flat_map(|cluster| &cluster.nodes).filter(|cluster_node| cluster_node.name == name);
    entries.map(|cluster_node| cluster_node.votes).max() == Some(0)
}

/// Returns the members that see the node `name` as online, or as offline if `is_online` is false.
fn members_reporting(observations: &[NodeObservation], name: &str, is_online: bool) -> Vec<String> {
    let reports_state = |other: &&NodeObservation| {
        let cluster = other.facts.as_ref().and_then(|facts| facts.cluster.as_ref());
        let mut cluster_nodes = cluster.into_iter().flat_map(|cluster| &cluster.nodes);
        cluster_nodes.any(|cluster_node| cluster_node.name == name && cluster_node.online == Some(is_online))
    };
    observations.iter().filter(reports_state).map(|other| other.node.clone()).collect()
}

/// Returns whether `cause` is an absence that cannot explain `effect`, although its consequences, which it may share
/// with other absent nodes, could.
fn is_unrelated_absence(cause: &Problem, effect: &Problem, observations: &[NodeObservation]) -> bool {
    let is_another_absent_node = |name: &String| {
        !cause.attributed_to.contains(name)
            && observations.iter().any(|node| node.node == *name && node.facts.is_none())
    };
    let is_due_to_others =
        !effect.attributed_to.is_empty() && effect.attributed_to.iter().all(is_another_absent_node);
    let lacks_vote = cause.severity == Severity::Warning;
    cause.id == NODE_OFF && (is_due_to_others || lacks_vote && effect.id == "quorate")
}

/// Returns whether `effect` is a consequence of `cause`.
fn is_cause(cause: &Problem, effect: &Problem, observations: &[NodeObservation]) -> bool {
    let all_see_cause = |names: &[String]| names.iter().all(|name| cause.seen_by.contains(name));
    let is_seen_by_same_nodes = all_see_cause(&effect.seen_by);
    // If several nodes are down, each can be a separate cause. An effect that involves all of them is reported with the
    // first cause.
    let is_attributed = |is_suspect: &dyn Fn(&String) -> bool| {
        effect
            .attributed_to
            .iter()
            .any(|name| cause.attributed_to.contains(name) || cause.seen_by.contains(name))
            && effect.attributed_to.iter().all(is_suspect)
    };
    let is_unresponsive =
        |name: &String| observations.iter().any(|node| node.node == *name && node.facts.is_none());
    let is_unresponsive_or_reporter = |name: &String| is_unresponsive(name) || cause.seen_by.contains(name);
    let is_down = |unit: &str| {
        let facts = observations
            .iter()
            .filter(|node| cause.seen_by.contains(&node.node))
            .filter_map(|node| node.facts.as_ref());
        facts.filter_map(|facts| facts.services.get(unit)).any(|service| !service.is_active())
    };
    match cause.id.as_str() {
        // The node has two names, so most checks fail, and their remedies would remove its files or its HA rules.
        _ if cause.finding == UNFINISHED_RENAMING => !CRITICAL.contains(&effect.id.as_str()),
        NODE_OFF => is_attributed(&is_unresponsive),
        NODE_UNREACHABLE => {
            ["views-complete", "api-reachable", "migration-login"].contains(&effect.id.as_str())
                && is_attributed(&is_unresponsive)
        }
        PMXCFS_WRITABLE => is_attributed(&is_unresponsive),
        "services-enabled" if is_down("pve-cluster") => {
            is_attributed(&is_unresponsive_or_reporter)
                || is_seen_by_same_nodes && !INDEPENDENT_OF_PMXCFS.contains(&effect.id.as_str())
        }
        "services-enabled" if effect.id == "certificates" => is_seen_by_same_nodes && is_down("pveproxy"),
        "in-cluster" => is_attributed(&is_unresponsive_or_reporter),
        "config-current" if has_stale_addresses(observations) => {
            depends_on_membership(&effect.id) || effect.id == "config-current"
        }
        // The member that compares the node list with the inventory reports the same problems, and further ones.
        "members-complete" if effect.id == cause.id => {
            cause.finding.starts_with(&format!("{}; ", effect.finding))
        }
        "members-complete" => {
            effect.id == "certificates" && is_attributed(&|name| cause.attributed_to.contains(name))
        }
        "address-told" => {
            ["api-reachable", "migration-login"].contains(&effect.id.as_str())
                && is_attributed(&is_unresponsive_or_reporter)
        }
        "services-enabled" | "config-current"
            if cause.seen_by.iter().all(|name| lacks_quorum(observations, name)) =>
        {
            is_attributed(&is_unresponsive_or_reporter)
                || is_seen_by_same_nodes && depends_on_membership(&effect.id)
        }
        "links-connected" => {
            let is_disconnected = |name: &String| is_unresponsive(name) || cause.attributed_to.contains(name);
            is_attributed(&is_disconnected)
                || depends_on_membership(&effect.id) && effect.seen_by.iter().all(is_disconnected)
        }
        // A resource that the manager has given up on has a separate cause.
        "ha-services" => effect.id == "ha-manager" && effect.finding.contains("manager"),
        "certificates" if cause.severity == Severity::Error => {
            effect.id == "api-reachable" && is_attributed(&is_unresponsive_or_reporter)
        }
        "time-synchronised" => effect.id == "clocks-agree",
        "qdevice-votes" => effect.id == "quorate" && is_seen_by_same_nodes,
        "quorate" => is_seen_by_same_nodes && REQUIRE_QUORUM.contains(&effect.id.as_str()),
        "ceph-monitors" | "ceph-osds" => {
            ["ceph-data", "ceph-copies", "ceph-health"].contains(&effect.id.as_str())
        }
        _ => false,
    }
}

fn depends_on_membership(id: &str) -> bool {
    ["quorate", "links-connected", "qdevice-votes"].contains(&id) || REQUIRE_QUORUM.contains(&id)
}

/// Returns whether corosync on any member uses other addresses than corosync.conf, which looks like a failed link.
fn has_stale_addresses(observations: &[NodeObservation]) -> bool {
    let mut clusters = observations.iter().filter_map(|node| node.facts.as_ref()?.cluster.as_ref());
    clusters.any(|cluster| cluster.stale_address().is_some())
}

/// Returns whether a node responds, but its corosync is either not running or has no quorum.
fn lacks_quorum(observations: &[NodeObservation], name: &str) -> bool {
    let facts = observations.iter().find(|node| node.node == name).and_then(|node| node.facts.as_ref());
    facts.is_some_and(|facts| facts.quorum.as_ref().is_none_or(|quorum| !quorum.quorate))
}

/// Fails if an entry of the form `ID` or `ID:NODE` names no check.
pub fn ensure_ignorable(entries: &[String]) -> anyhow::Result<()> {
    let ids = check::ignored_ids(entries);
    check::Selection::ignoring(&ids).ensure_known(&[&validate::checks(), CHECKS].concat())
}

#[cfg(test)]
mod tests;
