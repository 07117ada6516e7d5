//! Diagnoses lost quorum and members that cannot reach each other. It runs after all other diagnoses, because any of
//! them may be the cause.

use std::collections::BTreeSet;

use formation::conf_change::conf_guard;
use formats::facts::{ClusterNode, NodeFacts};

use super::cluster::{Cluster, is_active, is_quorate, online_ids};
use super::configuration::STALE_ADDRESSES;
use super::failed_links::FailedLinks;
use super::{Action, BROKEN_CONFIGURATION, Diagnosis, Problem, spare_link};

/// The diagnoses that do not explain why a node is missing from the corosync membership.
const UNRELATED_TO_COROSYNC: [&str; 4] = ["old-address", "incomplete-member", "not-reloaded", "service-down"];

pub(super) fn check(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    if !cluster.has_quorum() {
        return report_no_quorum(diagnosis, cluster);
    }
    for (facts, _) in &cluster.members {
        let name = facts.node.as_str();
        if cluster.is_online(name) {
            continue;
        }
        // Facts gathered at different moments may disagree about a member, but two partitions have no member in common.
        let is_disjoint = !online_ids(facts).iter().any(|id| online_ids(cluster.reference).contains(id));
        if is_quorate(facts) && is_disjoint {
            return report_second_quorum(diagnosis, cluster, facts);
        }
        if cluster.conf.node(name).is_some() && !is_explained(diagnosis, cluster, name) {
            let finding = format!(
                "corosync is running, but is not connected to the quorate members{}",
                failures(cluster)
            );
            advise_reconnecting(diagnosis.add(Action::Manual, "cut-off", name, finding, ""), cluster);
        }
    }
    if cluster.is_forced() {
        report_forced_quorum(diagnosis, cluster);
    }
}

fn report_forced_quorum(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    let finding = format!(
        "{} has quorum only because its expected votes were lowered, so the missing nodes may be running as a second cluster",
        cluster.partition_name(online_ids(cluster.reference))
    );
    let problem = diagnosis.add(Action::Manual, "forced-quorum", "", finding, "follow the remedies below");
    let silent: Vec<_> =
        cluster.conf.nodes.iter().filter(|conf_node| !is_alive(cluster, conf_node)).collect();
    if !silent.is_empty() {
        advise_powering_on(problem, &silent);
    }
}

/// Returns whether a node has responded to the controller, or is online in any partition.
fn is_alive(cluster: &Cluster<'_>, conf_node: &ClusterNode) -> bool {
    cluster.inventory.iter().any(|node| node.name == conf_node.name && node.facts().is_some())
        || cluster.is_online_anywhere(&conf_node.name)
}

fn advise_powering_on(problem: &mut Problem, silent: &[&ClusterNode]) {
    let names: Vec<_> = silent.iter().map(|conf_node| conf_node.name.clone()).collect();
    problem.hint = format!(
        "power on {}, or repair the network. A node that is only cut off looks the same as a lost one, so be \
         careful. Only if you are certain that the loss is permanent, continue with the remaining members",
        names.join(", ")
    );
    problem.run_playbook(conf_guard::lost_members_command(&names));
}

/// Returns whether another diagnosis explains why a node is not connected.
fn is_explained(diagnosis: &Diagnosis, cluster: &Cluster<'_>, name: &str) -> bool {
    let explains = |problem: &Problem| {
        problem.id == STALE_ADDRESSES
            || problem.id == BROKEN_CONFIGURATION && problem.node.is_empty()
            || problem.node == name && !UNRELATED_TO_COROSYNC.contains(&problem.id)
    };
    diagnosis.diagnoses.iter().any(explains)
        || cluster.facts(name).is_some_and(|facts| !is_active(facts, "corosync"))
}

/// Reports two partitions with quorum. That is the result of `pvecm expected` or of `two_node`, which a restart of
/// corosync ends, or of removed nodes that have come back together.
fn report_second_quorum(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>, other: &NodeFacts) {
    let expected_votes = |facts: &NodeFacts| facts.quorum.as_ref().map(|quorum| quorum.expected_votes);
    let is_removed = cluster.conf.node(&other.node).is_none();
    let (kept, given_up) = if !is_removed && expected_votes(cluster.reference) < expected_votes(other) {
        (other, cluster.reference)
    } else {
        (cluster.reference, other)
    };
    let (kept, name) = (&kept.node, &given_up.node);
    let finding = format!(
        "{kept} and {name} both have quorum but are not connected, so a guest may be running on both sides"
    );
    let hint = format!(
        "copy /etc/pve on both sides, because pmxcfs keeps only one version when they reconnect. Then make {name} give \
         up its quorum. If HA is active on it, it will be fenced"
    );
    let command = if is_removed { "systemctl stop corosync" } else { "systemctl restart corosync" };
    diagnosis.add(Action::Manual, "two-quorate-parts", "", finding, hint).run_on(name, command);
}

fn report_no_quorum(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    let partitions = cluster.members.iter().map(|(facts, _)| cluster.partition_name(online_ids(facts)));
    let partitions: BTreeSet<_> = partitions.filter(|partition| !partition.is_empty()).collect();
    let finding = if partitions.is_empty() {
        "corosync is not running on any reachable member".to_owned()
    } else {
        format!("no member has quorum; partitions: {}", Vec::from_iter(partitions).join(" | "))
    };
    let (alive, silent): (Vec<&ClusterNode>, Vec<&ClusterNode>) =
        cluster.conf.nodes.iter().partition(|conf_node| is_alive(cluster, conf_node));
    let votes = |nodes: &[&ClusterNode]| nodes.iter().map(|conf_node| conf_node.votes).sum::<u32>();
    let mut explained = alive.clone();
    explained.retain(|conf_node| is_explained(diagnosis, cluster, &conf_node.name));
    let has_next_step = diagnosis.diagnoses.iter().any(|problem| {
        problem.command.is_some() && explained.iter().any(|conf_node| conf_node.name == problem.node)
    });
    let mut quorate = cluster.members.iter().map(|(facts, _)| *facts);
    let quorate = quorate.find(|facts| facts.quorum.as_ref().is_some_and(|quorum| quorum.quorate));
    let problem = diagnosis.add(Action::Manual, "no-quorum", "", finding, "follow the remedies below");
    if let Some(facts) = quorate {
        problem.finding = "corosync has quorum, but pmxcfs has none on any reachable member".to_owned();
        if is_active(facts, "pve-cluster") {
            problem.hint = "restart pmxcfs, so that it connects to corosync again".to_owned();
            problem.run_on(&facts.node, "systemctl restart pve-cluster");
        }
    } else if !silent.is_empty() && (votes(&alive) <= votes(&silent) || !has_next_step) {
        advise_powering_on(problem, &silent);
    } else if explained.is_empty() {
        problem
            .finding
            .push_str(&format!(". All nodes are running, but cannot reach each other{}", failures(cluster)));
        advise_reconnecting(problem, cluster);
    }
}

/// Describes the failed links, as the end of a finding.
fn failures(cluster: &Cluster<'_>) -> String {
    let members: Vec<_> = cluster.members.iter().map(|(facts, _)| *facts).collect();
    let failed =
        FailedLinks::find(&members, |name| cluster.facts(name).is_some_and(|facts| facts.quorum.is_some()));
    failed.map(|failed| format!(": {}", failed.finding)).unwrap_or_default()
}

/// Advises a repair of the existing links, and a new link if another network can connect all members.
fn advise_reconnecting(problem: &mut Problem, cluster: &Cluster<'_>) {
    problem.hint =
        "repair the network, and allow UDP port 5405 + link number in both directions; different keys cause \
         the same symptom, so also compare the output of \"sha256sum /etc/corosync/authkey\" on the nodes"
            .to_owned();
    spare_link::advise(problem, cluster);
}
