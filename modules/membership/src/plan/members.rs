//! Finds the existing cluster from its members' facts, and makes the decisions for nodes that are already in its node
//! list.

use std::collections::BTreeMap;
use std::net::IpAddr;

use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, ClusterNode, ClusterState, NodeFacts, Quorum};
use formats::inventory::DesiredNode;
use formats::network::addresses_equal;
use formats::plural;
use repair::recovery::separate_clusters;

use super::{Action, Decision, Decisions, Request, refusal};

const LINKS_REMEDY: &str = ". To change its links, run sddc.pve.links";

/// An existing cluster, as seen by its primary.
pub(super) struct Cluster<'a> {
    /// The member through which other nodes join.
    pub(super) primary: &'a DesiredNode,
    /// The primary's facts.
    pub(super) facts: &'a NodeFacts,
    /// The cluster configuration on the primary.
    pub(super) view: &'a ClusterConfig,
    /// The votes and quorum that the primary reports.
    pub(super) quorum: Quorum,
    /// The offline nodes in the node list that this plan can bring online to restore quorum.
    pub(super) pending_nodes: Vec<&'a str>,
}

/// The result of searching the inspected nodes for the cluster.
pub(super) enum Discovery<'a> {
    NoCluster,
    Cluster(Cluster<'a>),
    /// At least one cluster exists, but no node can join it, for the given reason.
    Conflict(String),
}

impl Cluster<'_> {
    pub(super) fn entry(&self, name: &str) -> Option<&ClusterNode> {
        self.view.nodes.iter().find(|node| node.name == name)
    }

    /// Returns the names of the members that are online.
    pub(super) fn members(&self) -> Vec<String> {
        let online = self.view.nodes.iter().filter(|node| node.online == Some(true));
        online.map(|node| node.name.clone()).collect()
    }
}

/// Finds the cluster, and refuses members whose corosync.conf differs from the primary's.
pub(super) fn find<'a>(request: &'a Request, decisions: &mut Decisions) -> Discovery<'a> {
    let members: Vec<(&DesiredNode, &NodeFacts, &ClusterConfig)> = request
        .nodes
        .iter()
        .filter_map(|node| {
            let facts = node.facts()?;
            let cluster = facts.cluster.as_ref().filter(|cluster| cluster.name == request.cluster_name)?;
            let is_stable = facts.state != ClusterState::Leftovers && !facts.is_in_transition();
            (facts.node == node.name && is_stable).then_some((node, facts, cluster))
        })
        .collect();
    if members.is_empty() {
        return Discovery::NoCluster;
    }
    if let Some(problem) = separate_clusters::diagnose(&request.cluster_name, &request.nodes) {
        return Discovery::Conflict(format!("{}: {}", problem.finding, problem.remedy()));
    }
    if let Some(reason) = differing_cas(&members) {
        return Discovery::Conflict(reason);
    }
    // A member without a certificate has not finished its own join.
    let is_quorate = |(_, facts, _): &&(&DesiredNode, &NodeFacts, &ClusterConfig)| {
        facts.state == ClusterState::Member && facts.fingerprint.is_some()
    };
    let preferred =
        members.iter().filter(is_quorate).find(|(node, ..)| Some(&node.name) == request.primary.as_ref());
    // If no member is quorate, one on which corosync is running can at least provide the node list.
    let chosen = preferred
        .or_else(|| members.iter().find(is_quorate))
        .or_else(|| members.iter().find(|(_, facts, _)| facts.quorum.is_some()))
        .unwrap_or(&members[0]);
    let (primary, facts, view) = *chosen;
    for (node, facts, other_view) in &members {
        if facts.state == ClusterState::Member && other_view.digest != view.digest {
            decisions.entry(node.name.clone()).or_insert_with(|| {
                refusal(format!(
                    "corosync.conf has version {} on this node, but {:?} has version {}: run again in a few seconds. \
                     If the versions still differ, run \"systemctl restart pve-cluster\" on the node with the lower \
                     version",
                    other_view.config_version, primary.name, view.config_version
                ))
            });
        }
    }
    let quorum = facts.quorum.clone().unwrap_or_default();
    let pending = find_pending_nodes(request, view, &quorum);
    Discovery::Cluster(Cluster { primary, facts, view, quorum, pending_nodes: pending })
}

/// Returns the nodes that were admitted but have not finished joining, provided that no other node is offline.
fn find_pending_nodes<'a>(request: &'a Request, view: &ClusterConfig, quorum: &Quorum) -> Vec<&'a str> {
    let is_waiting = |node: &&DesiredNode| {
        node.facts().is_some_and(|facts| facts.cluster.is_none() || facts.is_in_transition())
    };
    let missing = view.nodes.iter().filter(|entry| !quorum.members.contains(&entry.nodeid));
    let names: Option<Vec<&str>> = missing
        .map(|entry| {
            let waiting = request.nodes.iter().filter(is_waiting).find(|node| node.name == entry.name)?;
            difference(waiting, entry).is_none().then_some(waiting.name.as_str())
        })
        .collect();
    names.unwrap_or_default()
}

/// Returns the reason for a refusal if the members of one cluster have different CAs.
fn differing_cas(members: &[(&DesiredNode, &NodeFacts, &ClusterConfig)]) -> Option<String> {
    let mut nodes_by_ca: BTreeMap<&str, &str> = BTreeMap::new();
    for (node, facts, _) in members.iter().filter(|(_, facts, _)| facts.pmxcfs.mounted) {
        if let Some(key) = &facts.ca_key_digest {
            nodes_by_ca.entry(key).or_insert(&node.name);
        }
    }
    let nodes: Vec<&str> = nodes_by_ca.into_values().collect();
    // A member that was cut off during `pvecm ca rotate` still has the old CA.
    let is_cut_off = |(node, facts, _): &&(&DesiredNode, &NodeFacts, &ClusterConfig)| {
        let is_listed_by_quorate_member = members.iter().any(|(_, other, view)| {
            other.state == ClusterState::Member
                && other.ca_key_digest != facts.ca_key_digest
                && view.nodes.iter().any(|entry| entry.name == node.name)
        });
        facts.state != ClusterState::Member && is_listed_by_quorate_member
    };
    let names = nodes.join(" and ");
    (nodes.len() > 1).then(|| match members.iter().find(is_cut_off) {
        Some((node, ..)) => format!(
            "{names} have different CAs. {} has no quorum, so it may have missed a rotation: run \
             sddc.pve.recover",
            node.name
        ),
        None => format!(
            "{names} have different CAs: if the CA was being rotated, run again. Otherwise run sddc.pve.recover"
        ),
    })
}

/// Makes the decision for a node that is a member, is in the node list, or could not be inspected. All other nodes are
/// left to the join planning.
pub(super) fn decide(
    node: &DesiredNode,
    cluster: &Cluster<'_>,
    decisions: &mut Decisions,
    notes: &mut Vec<String>,
) {
    if decisions.contains_key(&node.name) {
        return;
    }
    let entry = cluster.entry(&node.name);
    let no_action = |reason: &str| Decision { action: Action::None, reason: reason.to_owned() };
    let decision = match (node.facts(), entry) {
        (None, Some(entry)) if entry.online == Some(true) => no_action("online member that was not checked"),
        (None, Some(_)) => no_action("offline member that could not be checked"),
        (None, None) => {
            notes.push(format!("{} could not be checked: run again when it is reachable", node.name));
            no_action("could not be checked: include it in another run when it is reachable")
        }
        (Some(facts), _) if facts.is_in_transition() => return,
        (Some(facts), Some(entry)) if facts.cluster.is_some() => {
            if let Some(mismatch) = difference(node, entry) {
                let remedy = if links_match(node, entry) { "" } else { LINKS_REMEDY };
                notes.push(format!("{}: {mismatch}: the cluster is left unchanged{remedy}", node.name));
            } else if let Some(mismatch) = priority_difference(node, cluster.view) {
                notes.push(format!("{}: {mismatch}: the cluster is left unchanged{LINKS_REMEDY}", node.name));
            }
            match facts.state {
                ClusterState::Member if facts.fingerprint.is_none() && node.name != cluster.primary.name => {
                    Decision {
                        action: Action::Join,
                        reason: "member without a certificate, because its join failed at a late stage: will complete its join"
                            .to_owned(),
                    }
                }
                ClusterState::Member => no_action("already a member"),
                _ if facts.pmxcfs.mounted && facts.quorum.is_some() && !cluster.pending_nodes.is_empty() => {
                    no_action(&format!("already a member, but has no quorum until {} is online", cluster.pending_nodes.join(", ")))
                }
                _ => refusal(no_quorum_reason(facts, cluster)),
            }
        }
        (Some(facts), None) if facts.entry_under_former_name().is_some() => refusal(format!(
            "the node was renamed: the cluster lists it as {:?} and stores its guests under that name. Run \
             sddc.pve.recover for instructions on restoring the name",
            facts.entry_under_former_name().map_or("", |entry| &entry.name)
        )),
        (Some(facts), None) if facts.cluster.is_some() => refusal(format!(
            "this node still has the cluster's configuration, but is no longer in the node list of {:?}: run \
             sddc.pve.rejoin -e pve_rejoin={}",
            cluster.primary.name, node.name
        )),
        _ => return,
    };
    decisions.insert(node.name.clone(), decision);
}

fn no_quorum_reason(facts: &NodeFacts, cluster: &Cluster<'_>) -> String {
    let state = |unit: &str| {
        facts.services.get(unit).map_or("in an unknown state", |unit| unit.active.as_str()).to_owned()
    };
    if !facts.pmxcfs.mounted {
        return format!(
            "the node is a member, but /etc/pve is not mounted (pve-cluster is {}): {}",
            state("pve-cluster"),
            repair::recovery::pmxcfs_down::remedy(facts)
        );
    }
    match &facts.quorum {
        None if facts.unknown.contains_key("quorum") => {
            format!(
                "the node is a member, but some of its facts could not be gathered, which can happen under high \
                 load: {}: run again",
                facts.unknown["quorum"]
            )
        }
        None => {
            format!(
                "the node is a member, but corosync does not respond (the service is {}): fix the errors shown by \
                 \"journalctl -u corosync\" and restart corosync; if it stops again, run sddc.pve.recover",
                state("corosync")
            )
        }
        Some(quorum) if !quorum.quorate => {
            let missing: Vec<&str> = cluster
                .view
                .nodes
                .iter()
                .filter(|node| !quorum.members.contains(&node.nodeid))
                .map(|node| node.name.as_str())
                .collect();
            let remedy = match missing.join(", ") {
                names if names.is_empty() => {
                    "corosync expects the votes of nodes that /etc/pve/corosync.conf does not list, so run \
                     sddc.pve.recover"
                        .to_owned()
                }
                names => {
                    format!("bring {names} online; if the missing nodes are running, run sddc.pve.recover")
                }
            };
            format!(
                "the node has no quorum ({} of {} votes): {remedy}",
                quorum.total_votes, quorum.expected_votes
            )
        }
        Some(_) => "corosync is quorate, but pmxcfs is not: see journalctl -u pve-cluster".to_owned(),
    }
}

/// Describes how a node's links, node ID or votes in the inventory differ from those in the cluster, if they do.
pub(super) fn difference(node: &DesiredNode, entry: &ClusterNode) -> Option<String> {
    if !links_match(node, entry) {
        let (actual, desired) = (&entry.links, node.addresses());
        return Some(format!("its links are {actual:?} in the cluster, but {desired:?} in the inventory"));
    }
    if let Some(nodeid) = node.nodeid.filter(|nodeid| *nodeid != entry.nodeid) {
        return Some(format!(
            "its node ID is {} in the cluster, but {nodeid} in the inventory",
            entry.nodeid
        ));
    }
    let votes = node.votes.filter(|votes| *votes != entry.votes)?;
    Some(format!(
        "it has {} in the cluster, but {votes} in the inventory",
        plural::count(entry.votes, "vote")
    ))
}

/// Whether the node has the same links in the inventory and in the cluster. A manually created cluster may use names as
/// link addresses. The plan does not resolve them, so a name matches any address.
fn links_match(node: &DesiredNode, entry: &ClusterNode) -> bool {
    let desired = node.addresses();
    let is_match = |desired_address: &String, actual_address: &String| {
        actual_address.parse::<IpAddr>().is_err() || addresses_equal(desired_address, actual_address)
    };
    desired.len() == entry.links.len()
        && entry.links.iter().all(|(number, address)| {
            desired.get(number).is_some_and(|desired_address| is_match(desired_address, address))
        })
}

fn priority_difference(node: &DesiredNode, cluster: &ClusterConfig) -> Option<String> {
    let links = CorosyncConf::parse(&cluster.text).ok()?.links();
    node.links().iter().find_map(|desired_link| {
        let actual = links.iter().find(|link| link.number == desired_link.number)?.priority.unwrap_or(0);
        let desired = desired_link.priority.filter(|desired| *desired != actual)?;
        Some(format!(
            "link {} has priority {actual} in the cluster, but {desired} in the inventory",
            desired_link.number
        ))
    })
}
