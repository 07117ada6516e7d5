//! Who creates the cluster and who joins it. Pure: takes what was gathered from the nodes and what is wanted,
//! and never makes a second cluster where there may be one already.
//!
//! What prevents a single join is decided where the admission decides it, so that the plan promises
//! nothing that the member then refuses.

mod forecast;
mod joins;
pub(crate) mod links;
mod members;
mod report;
mod returning;

use std::collections::BTreeMap;

use formats::corosync_conf::{ConfNode, CorosyncConf, NewCluster};
use formats::excerpts::ComparedFacts;
use formats::facts::{ClusterNode, ClusterState, NodeFacts, what_to_do};
use formats::inventory::Described;
use formats::inventory::{self, WantedNode};
use formats::network::Network;
use serde::{Deserialize, Serialize};
use tools::packages;

pub use forecast::{Forecast, Votes};
pub use report::lines;

/// What one node does.
#[derive(Clone, Copy, Debug, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Action {
    /// It creates the cluster.
    Create,
    /// It joins.
    Join,
    /// Nothing.
    None,
    /// It cannot take part as it is.
    Refuse,
}

/// A quorum device after the joins.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Device {
    /// It is set up again.
    Returns,
    /// With an odd number of votes it would do harm.
    Goes,
}

/// What one node does, and why.
#[derive(Clone, Debug, Serialize, PartialEq, Eq)]
pub struct Decision {
    /// What it does.
    pub action: Action,
    /// Why; for a refusal with the remedy.
    pub reason: String,
}

/// What is wanted.
#[derive(Clone, Debug, Default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// All nodes of the group, in the inventory's order.
    pub nodes: Vec<WantedNode>,
    /// The node that is to create the cluster, or a member that is to admit the others.
    pub primary: Option<String>,
    /// `token_coefficient` of a new cluster, in milliseconds.
    pub token_coefficient: Option<u32>,
    /// Network of each link whose addresses the inventory leaves to the nodes.
    pub link_networks: Vec<(u8, Network)>,
    /// The most nodes that may join together; as many as quorum allows when absent.
    pub wave_limit: Option<usize>,
    /// Whether high availability may be disarmed while quorum is at stake.
    pub may_disarm: bool,
    /// Nodes whose guests may come along.
    pub with_guests: Vec<String>,
    /// Whether a quorum device may be taken out while nodes join.
    pub may_pause_device: bool,
}

/// The plan.
#[derive(Clone, Debug, Default)]
pub struct Plan {
    /// What each node of the request does, in the inventory's order.
    pub decisions: Vec<(String, Decision)>,
    /// Who creates the cluster or admits the others.
    pub primary: Option<String>,
    /// Who joins, in this order.
    pub joins: Vec<String>,
    /// The same in waves: the nodes of one are admitted together and then started together.
    pub waves: Vec<Vec<String>>,
    /// The nodes as they were asked for, with the links that were chosen.
    pub nodes: Vec<WantedNode>,
    /// Members already, those that the inventory does not know among them.
    pub members: Vec<String>,
    /// Members that are off, and stay so.
    pub absent: Vec<String>,
    /// Members that were off while corosync.conf changed, and are to get the cluster's.
    pub behind: Vec<String>,
    /// Whether high availability is to be disarmed until the nodes have joined.
    pub disarms: bool,
    /// Nodes that join with their guests.
    pub with_guests: Vec<String>,
    /// What becomes of the quorum device, which is taken out before the nodes join.
    pub device: Option<Device>,
    /// Lines of `quorum { }` that go before the nodes join.
    pub outgrown: Vec<String>,
    /// Votes and quorum before and after the creation and each wave.
    pub forecast: Vec<Forecast>,
    /// Config version of the cluster as it is; 0 without one.
    pub config_version: u64,
    /// corosync.conf as it is; empty without a cluster.
    pub conf_before: String,
    /// corosync.conf as it will be.
    pub conf_after: String,
    /// What a person should know though it stops nothing.
    pub notes: Vec<String>,
}

impl Plan {
    /// Nodes that are refused, each with its reason.
    pub fn refusals(&self) -> Vec<(&str, &str)> {
        let refused = self.decisions.iter().filter(|(_, decision)| decision.action == Action::Refuse);
        refused.map(|(name, decision)| (name.as_str(), decision.reason.as_str())).collect()
    }

    /// Whether anything is to be done.
    pub fn has_work(&self) -> bool {
        !self.behind.is_empty() || self.has_joins()
    }

    /// Whether the cluster is to be created.
    pub fn is_creating(&self) -> bool {
        self.decisions.iter().any(|(_, decision)| decision.action == Action::Create)
    }

    /// Whether the cluster is to be created, or to grow.
    pub fn has_joins(&self) -> bool {
        self.decisions.iter().any(|(_, decision)| matches!(decision.action, Action::Create | Action::Join))
    }
}

/// Decisions under way: what is not decided yet is absent.
type Decided = BTreeMap<String, Decision>;

/// Makes the plan.
pub fn plan(request: &Request) -> Plan {
    let mut plan = Plan::default();
    let mut decided = Decided::new();
    let mut request = request.clone();
    links::choose(&mut request, &mut decided);
    let unknown = find_named(&mut request).err();
    let request = &request;
    let faults: Vec<String> = inventory::cluster_name_fault(&request.cluster_name)
        .into_iter()
        .chain(inventory::findings(&links::known(request)))
        .chain(unknown)
        .collect();
    if !faults.is_empty() {
        let reason = format!("the inventory contradicts itself: {}: correct it first", faults.join("; "));
        refuse_all(request, &mut decided, &reason);
    }
    for node in &request.nodes {
        if let Some(reason) = node.facts().and_then(|facts| unfit(request, node, facts)) {
            decided.entry(node.name.clone()).or_insert(refusal(reason));
        }
    }
    match members::find(request, &mut decided) {
        members::Found::Cluster(cluster) => {
            plan.behind = returning::decide(request, &cluster, &mut decided);
            for node in &request.nodes {
                members::decide(node, &cluster, &mut decided, &mut plan.notes);
            }
            // Members whose join died late: nothing of the cluster changes when they finish it.
            let unfinished = decided.iter().filter(|(_, decision)| decision.action == Action::Join);
            for (name, _) in unfinished {
                plan.joins.push(name.clone());
                plan.waves.push(vec![name.clone()]);
            }
            plan.notes.extend(links::missing_first(cluster.view));
            plan.members = cluster.members();
            plan.primary = Some(cluster.primary.name.clone());
            plan.conf_before = cluster.view.text.clone();
            plan.config_version = cluster.view.config_version;
            joins::plan_joins(request, &cluster, &mut decided, &mut plan);
        }
        members::Found::Nothing => plan_creation(request, &mut decided, &mut plan),
        members::Found::Conflict(reason) => refuse_all(request, &mut decided, &reason),
    }
    settle(request, decided, &mut plan);
    let without_info = |node: &WantedNode| WantedNode {
        version: node.version().map(str::to_owned),
        host: None,
        info: None,
        ..node.clone()
    };
    plan.nodes = request.nodes.iter().map(without_info).collect();
    plan
}

/// The nodes that are up, with their links and the facts that the checks of the others compare.
pub fn peers(request: &Request, plan: &Plan) -> Vec<Described<ComparedFacts>> {
    let peer = |node: &WantedNode| {
        let facts = request.nodes.iter().find(|asked| asked.name == node.name).and_then(WantedNode::facts);
        let mut info = facts.cloned().map(ComparedFacts::from);
        // Those who join get the primary's keys, in place of their own.
        if let Some(info) = info.as_mut().filter(|_| plan.primary.as_ref() != Some(&node.name)) {
            info.forced_keys.clear();
        }
        Described { node: node.clone(), info }
    };
    plan.nodes.iter().filter(|node| !plan.absent.contains(&node.name)).map(peer).collect()
}

/// Gives the nodes that the request names their own names, however they were called.
fn find_named(request: &mut Request) -> Result<(), String> {
    let clusters = request.nodes.iter().filter_map(|node| node.facts()?.cluster.as_ref());
    let cluster = clusters.into_iter().find(|cluster| cluster.name == request.cluster_name);
    let listed: Vec<ConfNode> =
        cluster.into_iter().flat_map(|cluster| cluster.nodes.iter().map(ClusterNode::listed)).collect();
    let primary = request.primary.iter_mut().map(|name| (name, "the preferred first node (pve_primary)"));
    for (name, what) in
        primary.chain(request.with_guests.iter_mut().map(|name| (name, "pve_join_with_guests")))
    {
        *name = inventory::hosts::find(name, &request.nodes, &listed)
            .map_err(|reason| format!("{what}: {reason}"))?;
    }
    Ok(())
}

/// A node that cannot take part whatever the others are.
fn unfit(request: &Request, node: &WantedNode, facts: &NodeFacts) -> Option<String> {
    let is_member = facts.cluster.as_ref().is_some_and(|cluster| cluster.name == request.cluster_name);
    // The links of a member are the cluster's affair.
    if let Some(reason) = node.misfit(&request.nodes).filter(|_| facts.node != node.name || !is_member) {
        return Some(reason);
    }
    if facts.state == ClusterState::NotInstalled {
        return Some(
            "Proxmox VE is not installed on it: install it, or take the host out of the group".to_owned(),
        );
    }
    if let Some(cluster) = facts.cluster.as_ref().filter(|cluster| cluster.name != request.cluster_name) {
        return Some(format!(
            "it is in cluster {:?}: correct cluster_name or the inventory, or take it out of that cluster first \
             (sddc.pve.remove, or sddc.pve.reset for all of it)",
            cluster.name
        ));
    }
    if facts.state == ClusterState::Remnants && !facts.is_in_transition() {
        let traces: Vec<String> =
            facts.remnants.iter().map(|trace| format!("{} ({})", trace.path, trace.detail)).collect();
        return Some(format!(
            "it has traces of an earlier cluster: {}: {}",
            traces.join(", "),
            what_to_do(&facts.remnants)
        ));
    }
    None
}

/// No member anywhere among those that were looked at.
fn plan_creation(request: &Request, decided: &mut Decided, plan: &mut Plan) {
    let unknown: Vec<&str> =
        request.nodes.iter().filter(|node| node.facts().is_none()).map(|node| node.name.as_str()).collect();
    if !unknown.is_empty() {
        let reason = format!(
            "no cluster is known, but {} could not be checked and may have one: make them reachable, look at the \
             whole group at once (no --limit), or take them out of it",
            unknown.join(", ")
        );
        refuse_all(request, decided, &reason);
        return;
    }
    if !decided.is_empty() {
        let refused: Vec<&str> = decided.keys().map(String::as_str).collect();
        let reason = format!(
            "the cluster is not created, because {} can't take part: see the reason there",
            refused.join(", ")
        );
        refuse_all(request, decided, &reason);
        return;
    }
    let Some(primary) = creator(request) else { return };
    if primary.votes == Some(0) {
        let reason = format!(
            "{} would create the cluster and has no vote (pve_votes), so it could never be quorate: give it one, or let another \
             node begin (pve_primary)",
            primary.name
        );
        refuse_all(request, decided, &reason);
        return;
    }
    let conf = CorosyncConf::create(&NewCluster {
        cluster_name: request.cluster_name.clone(),
        node: primary.name.clone(),
        nodeid: primary.nodeid.unwrap_or(1),
        votes: primary.votes.unwrap_or(1),
        links: primary.new_links(),
        token_coefficient: request.token_coefficient.or_else(|| {
            packages::token_coefficient(primary.facts().and_then(|facts| facts.version.as_ref()))
        }),
    });
    let reason = match is_creating(primary) {
        true => {
            "an earlier run is still creating the cluster, or was interrupted: this run waits for it, or settles it first"
        }
        false => "no node is in a cluster: it creates it",
    };
    decided.insert(primary.name.clone(), Decision { action: Action::Create, reason: reason.to_owned() });
    plan.primary = Some(primary.name.clone());
    joins::plan_joins_into(request, primary, conf, decided, plan);
}

/// Whether a creation of an earlier run goes on there.
fn is_creating(node: &WantedNode) -> bool {
    node.facts().is_some_and(|facts| {
        facts.is_in_transition()
            && facts.operation.as_ref().is_some_and(|operation| operation.kind == "create")
    })
}

/// Who creates it already, the preferred node, else the only one that has guests and may not take them along, else the first.
fn creator(request: &Request) -> Option<&WantedNode> {
    let creating = request.nodes.iter().find(|node| is_creating(node));
    let preferred =
        request.primary.as_ref().and_then(|wanted| request.nodes.iter().find(|node| node.name == *wanted));
    let has_guests = |node: &&WantedNode| {
        node.facts().is_some_and(|facts| !facts.guests.is_empty())
            && !request.with_guests.contains(&node.name)
    };
    let with_guests = || {
        let mut found = request.nodes.iter().filter(has_guests);
        found.next().filter(|_| found.next().is_none())
    };
    creating.or(preferred).or_else(with_guests).or_else(|| request.nodes.first())
}

fn refusal(reason: String) -> Decision {
    Decision { action: Action::Refuse, reason }
}

/// Refuses every node that is not refused for a reason of its own.
fn refuse_all(request: &Request, decided: &mut Decided, reason: &str) {
    for node in &request.nodes {
        decided.entry(node.name.clone()).or_insert_with(|| refusal(reason.to_owned()));
    }
}

fn settle(request: &Request, mut decided: Decided, plan: &mut Plan) {
    for node in &request.nodes {
        let undecided = || refusal("nothing was decided for it: please report it".to_owned());
        // A name that is listed twice is decided once.
        if let Some(decision) = decided.remove(&node.name).or_else(|| {
            let is_new = !plan.decisions.iter().any(|(name, _)| *name == node.name);
            is_new.then(undecided)
        }) {
            plan.decisions.push((node.name.clone(), decision));
        }
    }
}

#[cfg(test)]
mod tests;
