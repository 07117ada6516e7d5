//! Detects that the nodes form several clusters with the same name, and chooses the one to keep. `recover`, `check` and
//! `site` all report this diagnosis, because any other advice would treat one cluster as a broken part of another.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use formats::facts::{ClusterConfig, ClusterState, NodeFacts};
use formats::inventory::DesiredNode;
use formats::plural;

use super::cluster::is_quorate;
use super::{Action, Command, Problem};

/// The ID of the diagnosis.
pub const ID: &str = "separate-clusters";

/// Returns the diagnosis if the nodes form more than one cluster named `cluster_name`.
pub fn diagnose(cluster_name: &str, nodes: &[DesiredNode]) -> Option<Problem> {
    let clusters = find(cluster_name, nodes);
    if clusters.len() < 2 {
        return None;
    }
    let descriptions: Vec<String> = clusters.iter().map(|cluster| cluster.describe(nodes)).collect();
    let finding = format!(
        "{} separate clusters are named {cluster_name:?}: {}",
        clusters.len(),
        descriptions.join(", ")
    );
    let (hint, command) = advise(cluster_name, &clusters, nodes);
    Some(Problem { id: ID, node: String::new(), finding, hint, action: Action::Manual, command })
}

/// Returns whether the nodes of the `selected` hosts include whole clusters, and the remaining nodes form another one
/// that is not affected if those are dissolved.
pub fn are_whole_clusters(cluster_name: &str, nodes: &[DesiredNode], selected: &[String]) -> bool {
    let is_selected = |node: &DesiredNode| selected.iter().any(|host| host == inventory_host(node));
    let (dissolved, kept): (Vec<Cluster<'_>>, Vec<Cluster<'_>>) = find(cluster_name, nodes)
        .into_iter()
        .partition(|cluster| cluster.members.iter().any(|member| is_selected(member.node)));
    let is_whole = |cluster: &Cluster<'_>| {
        cluster.members.iter().all(|member| is_selected(member.node))
            && cluster.listed().into_iter().all(|name| facts_of(nodes, name).is_some())
    };
    // A selected node that a remaining cluster lists must be removed from it, unless it has a cluster of its own.
    let needs_removal = |node: &DesiredNode| {
        !dissolved.iter().any(|cluster| cluster.has_member(&node.name))
            && kept.iter().any(|cluster| cluster.listed().contains(node.name.as_str()))
    };
    !dissolved.is_empty()
        && !kept.is_empty()
        && dissolved.iter().all(is_whole)
        && !nodes.iter().any(|node| is_selected(node) && needs_removal(node))
}

/// A node that has a configuration of a cluster, and is listed in it.
#[derive(Clone, Copy)]
struct Member<'a> {
    node: &'a DesiredNode,
    facts: &'a NodeFacts,
    conf: &'a ClusterConfig,
}

/// The members of one cluster that have responded, in inventory order.
struct Cluster<'a> {
    members: Vec<Member<'a>>,
}

impl Cluster<'_> {
    fn has_member(&self, name: &str) -> bool {
        self.members.iter().any(|member| member.facts.node == name)
    }

    /// Returns the nodes in the newest corosync.conf.
    fn listed(&self) -> BTreeSet<&str> {
        let newest = self.members.iter().map(|member| member.conf).max_by_key(|conf| conf.config_version);
        newest.map(listed_names).unwrap_or_default()
    }

    fn name(&self) -> String {
        let names: Vec<&str> = self.members.iter().map(|member| member.facts.node.as_str()).collect();
        names.join("+")
    }

    fn guest_count(&self) -> usize {
        self.members.iter().map(|member| member.facts.guests.len()).sum()
    }

    /// Returns the nodes whose guests are not known. Each node reports only its own.
    fn uninspected(&self, nodes: &[DesiredNode]) -> Vec<&str> {
        let has_listed_guests =
            |facts: &NodeFacts| facts.pmxcfs.mounted && !facts.unknown.contains_key("guests");
        self.listed()
            .into_iter()
            .filter(|name| !facts_of(nodes, name).is_some_and(has_listed_guests))
            .collect()
    }

    fn describe(&self, nodes: &[DesiredNode]) -> String {
        let guests = match self.guest_count() {
            0 if !self.uninspected(nodes).is_empty() => "guests unknown".to_owned(),
            0 => "no guests".to_owned(),
            count => plural::count(count, "guest"),
        };
        format!("{} ({guests})", self.name())
    }
}

/// Groups the nodes by cluster, in inventory order.
fn find<'a>(cluster_name: &str, nodes: &'a [DesiredNode]) -> Vec<Cluster<'a>> {
    let members = nodes.iter().filter_map(|node| {
        let facts = node
            .facts()
            .filter(|facts| facts.state != ClusterState::Leftovers && !facts.is_in_transition())?;
        let conf = facts.cluster.as_ref().filter(|conf| conf.name == cluster_name)?;
        conf.node(&facts.node).map(|_| Member { node, facts, conf })
    });
    let members: Vec<Member<'a>> = members.collect();
    // Each member is labelled with the position of the first member of its cluster.
    let mut labels: Vec<usize> = (0..members.len()).collect();
    for second in 0..members.len() {
        for first in 0..second {
            if labels[first] != labels[second] && is_same_cluster(members[first], members[second]) {
                let lower = labels[first].min(labels[second]);
                let higher = labels[first].max(labels[second]);
                labels.iter_mut().filter(|label| **label == higher).for_each(|label| *label = lower);
            }
        }
    }
    let cluster_with = |label: usize| {
        let labelled = members.iter().zip(&labels).filter(|(_, other)| **other == label);
        Cluster { members: labelled.map(|(member, _)| *member).collect() }
    };
    let distinct: BTreeSet<usize> = labels.iter().copied().collect();
    distinct.into_iter().map(cluster_with).collect()
}

/// Returns whether two nodes are members of the same cluster, or were until one of them was removed.
///
/// The CA alone does not tell. Cloned nodes and nodes that were separated by hand create clusters with the same CA, and a
/// member that was offline during `pvecm ca rotate` has another CA than its cluster.
fn is_same_cluster(first: Member<'_>, second: Member<'_>) -> bool {
    let sees = |member: Member<'_>, other: Member<'_>| {
        member.conf.node(&other.facts.node).is_some_and(|conf_node| conf_node.online == Some(true))
    };
    if sees(first, second) && sees(second, first) {
        return true;
    }
    let age = |member: Member<'_>| (member.conf.config_version, is_quorate(member.facts));
    let (older, newer) = if age(first) <= age(second) { (first, second) } else { (second, first) };
    let shared = &listed_names(older.conf) & &listed_names(newer.conf);
    let is_cut_off = !is_quorate(older.facts) && older.conf.nodes.len() > 1;
    // A node that has left without being removed, and has then created a cluster, is still listed in its former one.
    let misses_no_node = is_quorate(older.facts) && older.conf.offline().is_empty();
    if misses_no_node && newer.conf.offline().contains(&older.facts.node) {
        return false;
    }
    match (&older.facts.ca_key_digest, &newer.facts.ca_key_digest) {
        (Some(older_key), Some(newer_key)) if older_key != newer_key => {
            older.conf.digest == newer.conf.digest
                || is_cut_off && shared.iter().any(|name| *name != older.facts.node)
        }
        // All the nodes that a removed node knows may have been replaced since.
        (Some(_), Some(_)) => !shared.is_empty() || is_cut_off,
        _ => !shared.is_empty(),
    }
}

/// Returns the hint, and the command that dissolves the other clusters if that is certain not to affect a guest.
fn advise(cluster_name: &str, clusters: &[Cluster<'_>], nodes: &[DesiredNode]) -> (String, Option<Command>) {
    if clusters.iter().filter(|cluster| cluster.guest_count() > 0).count() > 1 {
        let hint = "more than one of them has guests, so you must decide which to keep: see \"Several clusters with the \
            same name\" in docs/troubleshooting.md";
        return (hint.to_owned(), None);
    }
    // Of equal clusters, the first in the inventory is kept, because `site` would have created that one.
    let kept = clusters.iter().min_by_key(|cluster| {
        let may_have_guests = !cluster.uninspected(nodes).is_empty();
        Reverse((cluster.guest_count(), may_have_guests, cluster.members.len()))
    });
    let kept = kept.expect("there are at least two clusters");
    let others: Vec<&Cluster<'_>> = clusters.iter().filter(|cluster| !std::ptr::eq(*cluster, kept)).collect();
    if others.iter().any(|cluster| !cluster.uninspected(nodes).is_empty()) {
        let uninspected: BTreeSet<&str> =
            clusters.iter().flat_map(|cluster| cluster.uninspected(nodes)).collect();
        let uninspected: Vec<&str> = uninspected.into_iter().collect();
        let hint = format!(
            "the guests of {} are not known: make sure that every member is in the inventory, responds and runs \
             pve-cluster, and run again without --limit",
            uninspected.join(", ")
        );
        return (hint, None);
    }
    let reason = if kept.guest_count() > 0 {
        "has the guests"
    } else if !kept.uninspected(nodes).is_empty() {
        "may have guests"
    } else if others.iter().all(|cluster| cluster.members.len() < kept.members.len()) {
        "has the most nodes"
    } else {
        "comes first in the inventory"
    };
    let hint = format!(
        "keep the cluster of {}, which {reason}. Before sddc.pve.site can join the other nodes, dissolve {}",
        kept.name(),
        if others.len() == 1 { "their cluster" } else { "their clusters" }
    );
    let hosts: Vec<&str> = others
        .iter()
        .flat_map(|cluster| &cluster.members)
        .map(|member| inventory_host(member.node))
        .collect();
    // The limit comes first, so that a command that was copied only in part is refused for lack of the confirmation.
    let playbook = format!("sddc.pve.reset --limit {} -e pve_reset_confirm={cluster_name}", hosts.join(","));
    (hint, Some(Command::Playbook(playbook)))
}

fn listed_names(conf: &ClusterConfig) -> BTreeSet<&str> {
    conf.nodes.iter().map(|conf_node| conf_node.name.as_str()).collect()
}

fn facts_of<'a>(nodes: &'a [DesiredNode], name: &str) -> Option<&'a NodeFacts> {
    nodes.iter().filter_map(DesiredNode::facts).find(|facts| facts.node == name)
}

fn inventory_host(node: &DesiredNode) -> &str {
    node.host.as_deref().unwrap_or(&node.name)
}
