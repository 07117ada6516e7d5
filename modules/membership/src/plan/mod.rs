//! Plans which node creates the cluster and which nodes join it. Planning is pure: its only inputs are the gathered
//! facts and the desired cluster. It never creates a cluster if one might already exist.
//!
//! Each join is evaluated by the same code that later admits the node, so the plan never contains a join that the
//! member would refuse.

mod forecast;
mod joins;
pub mod links;
mod members;
mod outdated;
mod report;

use std::collections::BTreeMap;

use formats::corosync_conf::{ConfNode, CorosyncConf, NewCluster};
use formats::excerpts::ComparedFacts;
use formats::facts::{ClusterNode, ClusterState, NodeFacts, leftover_remedy};
use formats::inventory::NodeWithFacts;
use formats::inventory::{self, DesiredNode};
use formats::network::Network;
use serde::{Deserialize, Serialize};
use tools::packages;

pub use forecast::{Forecast, Votes};
pub use report::lines;

/// The action planned for a node.
#[derive(Clone, Copy, Debug, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// The node creates the cluster.
    Create,
    /// The node joins the cluster.
    Join,
    /// The node neither creates nor joins the cluster.
    None,
    /// The node cannot take part in its current state.
    Refuse,
}

/// What happens to a removed quorum device after the joins.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum DeviceOutcome {
    /// The device is set up again.
    #[serde(rename = "returns")]
    Restored,
    /// The device stays removed, because it would be harmful with an odd number of votes.
    #[serde(rename = "goes")]
    Removed,
}

/// The action planned for a node, with the reason for it.
#[derive(Clone, Debug, Serialize, PartialEq, Eq)]
pub struct Decision {
    /// The planned action.
    pub action: Action,
    /// The reason for the action. For a refusal, it includes the remedy.
    pub reason: String,
}

/// The desired cluster, and the options that control how it is formed.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// The name of the cluster.
    pub cluster_name: String,
    /// All nodes of the group, in inventory order.
    pub nodes: Vec<DesiredNode>,
    /// The preferred node for creating the cluster, or the preferred member for admitting new nodes.
    pub primary: Option<String>,
    /// The `token_coefficient` of a new cluster, in milliseconds.
    pub token_coefficient: Option<u32>,
    /// The network of each link whose addresses are taken from the nodes instead of the inventory.
    pub link_networks: Vec<(u8, Network)>,
    /// The maximum number of nodes that join together. If unset, only quorum limits the number.
    pub batch_limit: Option<usize>,
    /// Whether HA may be disarmed while quorum is at risk.
    pub may_disarm: bool,
    /// The nodes that may import their guests into the cluster.
    pub with_guests: Vec<String>,
    /// Whether a quorum device may be removed while nodes join.
    pub may_pause_device: bool,
}

/// The steps that turn the current cluster into the desired one, and their predicted results.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// The decision for each requested node, in inventory order.
    pub decisions: Vec<(String, Decision)>,
    /// The node that creates the cluster or admits the joining nodes.
    pub primary: Option<String>,
    /// The joining nodes, in the order in which they join.
    pub joins: Vec<String>,
    /// The joining nodes, grouped into batches. The nodes of a batch are admitted together and then started together.
    pub batches: Vec<Vec<String>>,
    /// The requested nodes, with the links that were chosen for them.
    pub nodes: Vec<DesiredNode>,
    /// The members that are currently online, including those that are not in the inventory.
    pub members: Vec<String>,
    /// The members that are offline and remain so.
    pub offline_members: Vec<String>,
    /// The members that were offline while corosync.conf changed and will receive the current version.
    pub outdated_members: Vec<String>,
    /// Whether HA must be disarmed until the nodes have joined.
    pub disarms_ha: bool,
    /// The nodes that import their guests when they join.
    pub with_guests: Vec<String>,
    /// What happens to the quorum device after the joins, if it is removed for them.
    pub device: Option<DeviceOutcome>,
    /// The lines that are removed from `quorum { }` before the nodes join.
    pub incompatible_options: Vec<String>,
    /// The votes and quorum before and after the creation of the cluster and each batch.
    pub forecast: Vec<Forecast>,
    /// The cluster's current configuration version, or 0 if there is no cluster.
    pub config_version: u64,
    /// The current corosync.conf, or an empty string if there is no cluster.
    pub conf_before: String,
    /// The contents of corosync.conf after the plan has been applied.
    pub conf_after: String,
    /// Advice for the administrator that does not block the plan.
    pub notes: Vec<String>,
}

impl Plan {
    /// Returns the refused nodes, each with the reason.
    pub fn refusals(&self) -> Vec<(&str, &str)> {
        let refused = self.decisions.iter().filter(|(_, decision)| decision.action == Action::Refuse);
        refused.map(|(name, decision)| (name.as_str(), decision.reason.as_str())).collect()
    }

    /// Whether the plan changes anything.
    pub fn has_work(&self) -> bool {
        !self.outdated_members.is_empty() || self.has_joins()
    }

    /// Whether the plan creates the cluster.
    pub fn is_creating(&self) -> bool {
        self.decisions.iter().any(|(_, decision)| decision.action == Action::Create)
    }

    /// Whether the plan creates the cluster or adds nodes to it.
    pub fn has_joins(&self) -> bool {
        self.decisions.iter().any(|(_, decision)| matches!(decision.action, Action::Create | Action::Join))
    }
}

/// The decisions made so far, by node name. Undecided nodes have no entry.
type Decisions = BTreeMap<String, Decision>;

/// Computes the plan for a request.
pub fn plan(request: &Request) -> Plan {
    let mut plan = Plan::default();
    let mut decisions = Decisions::new();
    let mut request = request.clone();
    links::choose(&mut request, &mut decisions);
    let inventory_problems = links::inventory_problems(&request);
    links::complete(&mut request, &mut decisions);
    let name_error = resolve_node_names(&mut request).err();
    let request = &request;
    let problems: Vec<String> = inventory::cluster_name_problem(&request.cluster_name)
        .into_iter()
        .chain(inventory_problems)
        .chain(name_error)
        .collect();
    if !problems.is_empty() {
        let reason = format!("the inventory is inconsistent: {}: correct it first", problems.join("; "));
        refuse_all(request, &mut decisions, &reason);
    }
    for node in &request.nodes {
        if let Some(reason) = node.facts().and_then(|facts| ineligibility_reason(request, node, facts)) {
            decisions.entry(node.name.clone()).or_insert(refusal(reason));
        }
    }
    match members::find(request, &mut decisions) {
        members::Discovery::Cluster(cluster) => {
            plan.outdated_members = outdated::decide(request, &cluster, &mut decisions);
            for node in &request.nodes {
                members::decide(node, &cluster, &mut decisions, &mut plan.notes);
            }
            // These members' joins failed at a late stage. Completing them does not change the cluster.
            let unfinished = decisions.iter().filter(|(_, decision)| decision.action == Action::Join);
            for (name, _) in unfinished {
                plan.joins.push(name.clone());
                plan.batches.push(vec![name.clone()]);
            }
            plan.notes.extend(links::missing_link0_note(cluster.view));
            plan.members = cluster.members();
            plan.primary = Some(cluster.primary.name.clone());
            plan.conf_before = cluster.view.text.clone();
            plan.config_version = cluster.view.config_version;
            joins::plan_joins(request, &cluster, &mut decisions, &mut plan);
        }
        members::Discovery::NoCluster => plan_creation(request, &mut decisions, &mut plan),
        members::Discovery::Conflict(reason) => refuse_all(request, &mut decisions, &reason),
    }
    record_decisions(request, decisions, &mut plan);
    let without_info = |node: &DesiredNode| DesiredNode {
        version: node.version().map(str::to_owned),
        host: None,
        info: None,
        ..node.clone()
    };
    plan.nodes = request.nodes.iter().map(without_info).collect();
    plan
}

/// Returns the nodes that are not offline, with their links and the facts that preflight checks compare between nodes.
pub fn peers(request: &Request, plan: &Plan) -> Vec<NodeWithFacts<ComparedFacts>> {
    let to_peer = |node: &DesiredNode| {
        let facts =
            request.nodes.iter().find(|requested| requested.name == node.name).and_then(DesiredNode::facts);
        let mut info = facts.cloned().map(ComparedFacts::from);
        // A joining node's keys are replaced by those of the primary.
        if let Some(info) = info.as_mut().filter(|_| plan.primary.as_ref() != Some(&node.name)) {
            info.forced_keys.clear();
        }
        NodeWithFacts { node: node.clone(), info }
    };
    plan.nodes.iter().filter(|node| !plan.offline_members.contains(&node.name)).map(to_peer).collect()
}

/// Replaces each reference to a node in the request, such as a host name or an address, with the node name.
fn resolve_node_names(request: &mut Request) -> Result<(), String> {
    let clusters = request.nodes.iter().filter_map(|node| node.facts()?.cluster.as_ref());
    let cluster = clusters.into_iter().find(|cluster| cluster.name == request.cluster_name);
    let conf_nodes: Vec<ConfNode> =
        cluster.into_iter().flat_map(|cluster| cluster.nodes.iter().map(ClusterNode::to_conf_node)).collect();
    let primary = request.primary.iter_mut().map(|name| (name, "the preferred first node (pve_primary)"));
    for (name, source) in
        primary.chain(request.with_guests.iter_mut().map(|name| (name, "pve_join_with_guests")))
    {
        *name = inventory::hosts::find(name, &request.nodes, &conf_nodes)
            .map_err(|reason| format!("{source}: {reason}"))?;
    }
    Ok(())
}

/// Returns the reason why a node cannot take part regardless of the state of the other nodes, if there is one.
fn ineligibility_reason(request: &Request, node: &DesiredNode, facts: &NodeFacts) -> Option<String> {
    let is_member = facts.cluster.as_ref().is_some_and(|cluster| cluster.name == request.cluster_name);
    // A member's links are determined by the cluster's configuration, not by the inventory.
    if let Some(reason) = node.mismatch(&request.nodes).filter(|_| facts.node != node.name || !is_member) {
        return Some(reason);
    }
    if facts.state == ClusterState::NotInstalled {
        return Some(
            "Proxmox VE is not installed: install it, or remove the host from the inventory group".to_owned(),
        );
    }
    if let Some(cluster) = facts.cluster.as_ref().filter(|cluster| cluster.name != request.cluster_name) {
        return Some(format!(
            "the node belongs to cluster {:?}: correct cluster_name if you mean that cluster. Otherwise correct the inventory, or remove the node from that \
             cluster first (with sddc.pve.remove, or with sddc.pve.reset to dissolve the whole cluster)",
            cluster.name
        ));
    }
    if facts.state == ClusterState::Leftovers && !facts.is_in_transition() {
        let leftovers: Vec<String> = facts
            .leftovers
            .iter()
            .map(|leftover| format!("{} ({})", leftover.path, leftover.detail))
            .collect();
        return Some(format!(
            "the node has leftovers from an earlier cluster: {}: {}",
            leftovers.join(", "),
            leftover_remedy(&facts.leftovers)
        ));
    }
    None
}

/// Plans a new cluster. Called if none of the inspected nodes is a member.
fn plan_creation(request: &Request, decisions: &mut Decisions, plan: &mut Plan) {
    let unchecked: Vec<&str> =
        request.nodes.iter().filter(|node| node.facts().is_none()).map(|node| node.name.as_str()).collect();
    if !unchecked.is_empty() {
        let reason = format!(
            "no cluster is known, but {} could not be checked and may already belong to one: make every host \
             reachable and run on the whole group at once (without --limit or serial), or remove the unchecked hosts \
             from the group",
            unchecked.join(", ")
        );
        refuse_all(request, decisions, &reason);
        return;
    }
    if !decisions.is_empty() {
        let refused: Vec<&str> = decisions.keys().map(String::as_str).collect();
        let reason = format!(
            "the cluster will not be created, because {} cannot take part: see the reason given for each refused \
             node",
            refused.join(", ")
        );
        refuse_all(request, decisions, &reason);
        return;
    }
    let Some(primary) = choose_creator(request) else { return };
    if primary.votes == Some(0) {
        let reason = format!(
            "{} would create the cluster but has no vote (pve_votes), so it could never be quorate: give it a vote, \
             or choose another first node (pve_primary)",
            primary.name
        );
        refuse_all(request, decisions, &reason);
        return;
    }
    let conf = CorosyncConf::create(&NewCluster {
        cluster_name: request.cluster_name.clone(),
        node: primary.name.clone(),
        nodeid: primary.nodeid.unwrap_or(1),
        votes: primary.votes.unwrap_or(1),
        links: primary.link_addresses(),
        token_coefficient: request.token_coefficient.or_else(|| {
            packages::token_coefficient(primary.facts().and_then(|facts| facts.version.as_ref()))
        }),
    });
    let reason = if is_creating(primary) {
        "an earlier run is still creating the cluster or was interrupted: this run will wait for it or recover \
         it first"
    } else {
        "no cluster exists yet: will create it"
    };
    decisions.insert(primary.name.clone(), Decision { action: Action::Create, reason: reason.to_owned() });
    plan.primary = Some(primary.name.clone());
    joins::plan_joins_to_new_cluster(request, primary, conf, decisions, plan);
}

/// Whether an earlier run started to create the cluster on this node and has not finished.
fn is_creating(node: &DesiredNode) -> bool {
    node.facts().is_some_and(|facts| {
        facts.is_in_transition()
            && facts.operation.as_ref().is_some_and(|operation| operation.kind == "create")
    })
}

/// Chooses the node that creates the cluster. The candidates, in order of preference, are: the node that is already
/// creating it, the requested primary, the only node that has guests and may not import them, and the first node.
fn choose_creator(request: &Request) -> Option<&DesiredNode> {
    let creating = request.nodes.iter().find(|node| is_creating(node));
    let preferred =
        request.primary.as_ref().and_then(|name| request.nodes.iter().find(|node| node.name == *name));
    let has_guests = |node: &&DesiredNode| {
        node.facts().is_some_and(|facts| !facts.guests.is_empty())
            && !request.with_guests.contains(&node.name)
    };
    let only_node_with_guests = || {
        let mut candidates = request.nodes.iter().filter(has_guests);
        candidates.next().filter(|_| candidates.next().is_none())
    };
    creating.or(preferred).or_else(only_node_with_guests).or_else(|| request.nodes.first())
}

fn refusal(reason: String) -> Decision {
    Decision { action: Action::Refuse, reason }
}

/// Refuses every node that has no decision yet.
fn refuse_all(request: &Request, decisions: &mut Decisions, reason: &str) {
    for node in &request.nodes {
        decisions.entry(node.name.clone()).or_insert_with(|| refusal(reason.to_owned()));
    }
}

fn record_decisions(request: &Request, mut decisions: Decisions, plan: &mut Plan) {
    for node in &request.nodes {
        let undecided =
            || refusal("the plan has no decision for this node: please report this as a bug".to_owned());
        // A name that is listed twice gets only one decision.
        if let Some(decision) = decisions.remove(&node.name).or_else(|| {
            let is_new = !plan.decisions.iter().any(|(name, _)| *name == node.name);
            is_new.then(undecided)
        }) {
            plan.decisions.push((node.name.clone(), decision));
        }
    }
}

#[cfg(test)]
mod tests;
