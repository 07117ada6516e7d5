//! Diagnoses lost quorum and members that cannot reach each other. It runs after all other diagnoses, because any of
//! them may be the cause.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use formats::corosync_conf::{CorosyncConf, MAX_LINK};
use formats::facts::{ClusterNode, NodeFacts};
use formats::inventory::DesiredNode;
use formats::network::{Network, addresses_equal};

use super::cluster::{Cluster, is_active, is_quorate, online_ids};
use super::configuration::STALE_ADDRESSES;
use super::{Action, Diagnosis, Problem};
use crate::links;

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
                "corosync is running, but is not connected to the quorate members on {}",
                link_names(cluster)
            );
            advise_reconnecting(diagnosis.add(Action::Manual, "cut-off", name, finding, ""), cluster);
        }
    }
}

/// Returns whether another diagnosis explains why a node is not connected.
fn is_explained(diagnosis: &Diagnosis, cluster: &Cluster<'_>, name: &str) -> bool {
    let explains = |problem: &Problem| {
        problem.id == STALE_ADDRESSES || problem.node == name && !UNRELATED_TO_COROSYNC.contains(&problem.id)
    };
    diagnosis.diagnoses.iter().any(explains)
        || cluster.facts(name).is_some_and(|facts| !is_active(facts, "corosync"))
}

/// Reports two partitions with quorum. That is the result of `pvecm expected` or of `two_node`, which a restart of
/// corosync ends, or of removed nodes that have come back together.
fn report_second_quorum(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>, other: &NodeFacts) {
    let expected_votes = |facts: &NodeFacts| facts.quorum.as_ref().map(|quorum| quorum.expected_votes);
    let is_removed = cluster.conf.node(&other.node).is_none();
    let (kept, given_up) = match !is_removed && expected_votes(cluster.reference) < expected_votes(other) {
        true => (other, cluster.reference),
        false => (cluster.reference, other),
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
    let partitions = BTreeSet::from_iter(partitions.filter(|partition| !partition.is_empty()));
    let finding = match partitions.is_empty() {
        true => "corosync is not running on any reachable member".to_owned(),
        false => format!("no member has quorum; partitions: {}", Vec::from_iter(partitions).join(" | ")),
    };
    let has_responded =
        |name: &str| cluster.inventory.iter().any(|node| node.name == name && node.facts().is_some());
    let is_alive = |conf_node: &&ClusterNode| {
        has_responded(&conf_node.name) || cluster.is_online_anywhere(&conf_node.name)
    };
    let (alive, silent): (Vec<&ClusterNode>, Vec<&ClusterNode>) =
        cluster.conf.nodes.iter().partition(is_alive);
    let votes = |nodes: &[&ClusterNode]| nodes.iter().map(|conf_node| conf_node.votes).sum::<u32>();
    let names = |nodes: &[&ClusterNode], separator: &str| {
        Vec::from_iter(nodes.iter().map(|conf_node| conf_node.name.as_str())).join(separator)
    };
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
        problem.hint = format!(
            "power on {}, or repair the network. A node that is only cut off looks the same as a lost one, so be \
             careful. Only if you are certain that the loss is permanent, continue with the remaining members",
            names(&silent, ", ")
        );
        problem.run_playbook(format!(
            "sddc.pve.recover -e pve_recover=apply -e pve_gone={}",
            names(&silent, ",")
        ));
    } else if explained.is_empty() {
        problem.finding.push_str(&format!(
            ". All nodes are running, but cannot reach each other on {}",
            link_names(cluster)
        ));
        advise_reconnecting(problem, cluster);
    }
}

/// Names all links of the cluster. A node is only cut off if none of them works.
fn link_names(cluster: &Cluster<'_>) -> String {
    let numbers = BTreeSet::from_iter(cluster.conf.nodes.iter().flat_map(|conf_node| conf_node.links.keys()));
    Vec::from_iter(numbers.iter().map(|number| format!("link {number}"))).join(" or ")
}

/// Advises a new link if another network connects all members, and otherwise a repair of the existing links.
fn advise_reconnecting(problem: &mut Problem, cluster: &Cluster<'_>) {
    problem.hint =
        "repair the network, and allow UDP port 5405 + link number in both directions; different keys cause \
         the same symptom, so also compare the output of \"sha256sum /etc/corosync/authkey\" on the nodes"
            .to_owned();
    let members = cluster.conf.nodes.iter().map(|conf_node| {
        let node = cluster.inventory.iter().find(|node| node.name == conf_node.name)?;
        Some((conf_node, node, cluster.facts(&conf_node.name).filter(|facts| facts.cluster.is_some())?))
    });
    let Some(members) = members.collect::<Option<Vec<_>>>() else { return };
    if !CorosyncConf::parse(&cluster.conf.text).is_ok_and(|conf| links::transport_problem(&conf).is_none()) {
        return;
    }
    if members.iter().any(|(conf_node, node, facts)| has_new_link(conf_node, node, facts)) {
        problem.hint =
            "the inventory has a link that the cluster does not use yet, so add it. Guests keep running"
                .to_owned();
        problem.run_playbook("sddc.pve.links");
    } else if let Some(networks) = networks_with_management_link(&members) {
        problem.hint =
            "repair that network. If that takes time, add a link over the management network, and keep this \
             setting in the inventory afterwards. Guests keep running"
                .to_owned();
        let networks =
            Vec::from_iter(networks.iter().map(|(number, network)| format!("{number}: {network}")));
        problem.run_playbook(format!("sddc.pve.links -e '{{pve_links: {{{}}}}}'", networks.join(", ")));
    }
}

/// Returns whether the inventory gives a node a link address that corosync does not use yet. A link that is configured
/// by name cannot be compared.
fn has_new_link(conf_node: &ClusterNode, node: &DesiredNode, facts: &NodeFacts) -> bool {
    node.links.iter().flatten().any(|desired| {
        let is_comparable = conf_node
            .links
            .get(&desired.number)
            .map_or(desired.number != 0, |address| address.parse::<IpAddr>().is_ok());
        is_comparable && !facts.links.iter().any(|link| addresses_equal(&link.address, &desired.address))
    })
}

/// Returns the networks of the existing links above 0 and of a new link over the management network, provided that no
/// link uses that network yet and each member has exactly one address in it.
fn networks_with_management_link(
    members: &[(&ClusterNode, &DesiredNode, &NodeFacts)],
) -> Option<BTreeMap<u8, Network>> {
    let (conf_node, node, facts) = members.first()?;
    let network_of = |address: &str| {
        let local = facts.addresses.iter().find(|local| addresses_equal(&local.address, address))?;
        Network::containing(address, local.prefix)
    };
    let management = network_of(&node.address)?;
    let is_usable = members.iter().all(|(_, _, facts)| {
        facts.links.iter().all(|link| !management.contains(&link.address))
            && facts.addresses.iter().filter(|local| management.contains(&local.address)).count() == 1
    });
    let free_number = (1..=MAX_LINK).find(|number| is_usable && !conf_node.links.contains_key(number))?;
    // `links` removes any link that is not specified, except for link 0.
    let existing = conf_node.links.iter().filter(|(number, _)| **number != 0);
    let existing = existing.map(|(number, address)| Some((*number, network_of(address)?)));
    existing.chain([Some((free_number, management))]).collect()
}
