//! Admits new nodes by adding them to corosync.conf. Before anything is changed, this module decides whether each new
//! node is valid and how many nodes can be admitted without losing quorum; `apply` then writes corosync.conf. The
//! checks are needed because corosync and Proxmox VE accept changes that break both the cluster and the new node.

mod apply;
pub mod join_lock;
pub(crate) mod quorum_options;
pub mod withdrawal;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use formats::corosync_conf::ConfNode;
use formats::network;
use module_support::limits;
use observe::membership_state::MembershipState;
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};

pub use apply::{encrypted_join_data, encrypted_join_data_in_batch, was_requested_by};

/// Timeout for corosync to load a new configuration, including the time that the ring needs to form again.
pub(crate) const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);

const NO_QUORUM: &str = "the cluster has no quorum: bring its nodes up first";

/// A request to admit nodes.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// Name of the cluster.
    pub cluster_name: String,
    /// The nodes to admit.
    pub nodes: Vec<NewNode>,
    /// Public key of a node that requests its own admission. The node can later use this key to request a rollback of
    /// the admission.
    #[serde(default)]
    #[serde(rename = "asked_by")]
    pub requester_key: Option<String>,
    /// Whether the nodes will join by running `pvecm add`. That command admits them, so corosync.conf is only prepared
    /// for them.
    #[serde(default)]
    pub for_pvecm: bool,
}

/// A node to be added to corosync.conf.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct NewNode {
    /// Node name.
    pub name: String,
    /// Address of each link, by link number.
    pub links: BTreeMap<u8, String>,
    /// Node ID. Defaults to the lowest free ID.
    pub nodeid: Option<u32>,
    /// Number of votes. Defaults to 1.
    pub votes: Option<u32>,
}

/// The actions that an admission request requires.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// Nodes to add to corosync.conf.
    pub to_admit: Vec<NewNode>,
    /// Nodes that are already in corosync.conf with the same addresses, but are not online yet.
    pub pending: Vec<String>,
    /// Nodes that are already members.
    pub online: Vec<String>,
    /// Members that are offline during the admission. They will come back with an outdated corosync.conf.
    pub offline_members: Vec<String>,
    /// Options in `quorum { }` that must be removed before the first new node is added.
    pub incompatible_options: Vec<&'static str>,
}

impl Request {
    /// Returns the names of the nodes to admit.
    pub fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }
}

/// The result of an admission.
#[derive(Debug, Deserialize, Serialize)]
pub struct Admission {
    /// The nodes that were added to corosync.conf.
    pub admitted: Vec<String>,
    /// The number of nodes before that.
    pub nodes_before: usize,
}

operation::register!(Request);

impl Operation for Request {
    type Output = Admission;

    const KIND: &'static str = "admit";

    fn target(&self) -> String {
        format!("{} into {:?}", self.names().join(", "), self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::for_cluster(&self.cluster_name, self.names())
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Admission> {
        apply::run(run, &self)
    }
}

/// Decides what to do for each node. The error lists every reason for refusing the request.
pub fn decide(membership: &MembershipState, new_nodes: &[NewNode]) -> Result<Decision, Vec<String>> {
    let mut decision = Decision::default();
    let mut problems = Vec::new();
    for new_node in new_nodes {
        match membership.nodes.iter().find(|existing| existing.name == new_node.name) {
            Some(existing) if membership.online.contains(&new_node.name) => {
                problems.extend(describe_mismatch(existing, new_node).map(|mismatch| {
                    format!("node {:?} is already a member, with {mismatch}: remove it first or correct the inventory", new_node.name)
                }));
                decision.online.push(new_node.name.clone());
            }
            Some(existing) => match describe_mismatch(existing, new_node) {
                None => decision.pending.push(new_node.name.clone()),
                Some(mismatch) => problems.push(format!(
                    "node {:?} is in corosync.conf and offline, with {mismatch}. This is either another node with the \
                     same name or an unfinished admission: if it never came online, remove it from the cluster with \
                     pve_cluster_member state=absent",
                    new_node.name
                )),
            },
            None => decision.to_admit.push(new_node.clone()),
        }
    }
    for (index, new_node) in decision.to_admit.iter().enumerate() {
        let earlier_nodes = decision.to_admit[..index].iter().map(|other| ConfNode {
            name: other.name.clone(),
            nodeid: other.nodeid.unwrap_or(0),
            votes: other.votes.unwrap_or(1),
            links: other.links.clone(),
        });
        let existing: Vec<ConfNode> = membership.nodes.iter().cloned().chain(earlier_nodes).collect();
        problems.extend(new_node_problems(&existing, &membership.nodes, new_node));
    }
    if !decision.to_admit.is_empty() {
        let added_nodes = decision.to_admit.iter().map(|new_node| ConfNode {
            name: new_node.name.clone(),
            votes: new_node.votes.unwrap_or(1),
            ..ConfNode::default()
        });
        let resulting_nodes: Vec<ConfNode> = membership.nodes.iter().cloned().chain(added_nodes).collect();
        if resulting_nodes.len() > limits::NODES.count {
            problems.push(format!(
                "the cluster would have {} nodes, but at most {} are supported: {}",
                resulting_nodes.len(),
                limits::NODES.count,
                limits::NODES.remedy
            ));
        }
        decision.incompatible_options = membership.options.incompatible_options(&resulting_nodes);
        decision.offline_members = membership.offline_members();
        problems.extend(quorum_problems(membership, &decision));
        if !membership.has_qdevice {
            problems.extend(
                membership.options.without(&decision.incompatible_options).problems(&resulting_nodes),
            );
        }
    }
    if problems.is_empty() { Ok(decision) } else { Err(problems) }
}

/// Returns the problems that rule out a node that is not in corosync.conf yet. The node must not conflict with any of
/// `existing_nodes`, and must have the same links as `members`.
pub fn new_node_problems(
    existing_nodes: &[ConfNode],
    members: &[ConfNode],
    new_node: &NewNode,
) -> Vec<String> {
    let mut problems = Vec::new();
    let name = &new_node.name;
    if let Some(other) = existing_nodes.iter().find(|other| other.name.eq_ignore_ascii_case(name)) {
        problems.push(format!("node name {name:?} is taken by {:?}: node names must be unique", other.name));
    }
    if let Some(nodeid) = new_node.nodeid
        && let Some(other) = existing_nodes.iter().find(|other| other.nodeid == nodeid)
    {
        problems.push(format!(
            "node ID {nodeid} of {name:?} is taken by {:?}, so corosync would not start on either node: choose a \
             free ID, or do not specify one",
            other.name
        ));
    }
    for (link, address) in &new_node.links {
        let conflict = existing_nodes.iter().find_map(|other| {
            let number = other.links.iter().find(|(_, used)| network::addresses_equal(used, address))?.0;
            Some((&other.name, number))
        });
        if let Some((other, number)) = conflict {
            problems.push(format!(
                "address {address} of link {link} of {name:?} is already used by link {number} of {other:?}"
            ));
        }
    }
    let distinct: BTreeSet<&String> = new_node.links.values().collect();
    if distinct.len() < new_node.links.len() {
        problems.push(format!("two links of {name:?} have the same address: give each link its own address"));
    }
    let requested_links: Vec<u8> = new_node.links.keys().copied().collect();
    let cluster_links: Vec<u8> =
        members.first().map(|node| node.links.keys().copied().collect()).unwrap_or_default();
    if requested_links != cluster_links {
        let remedy = match requested_links.iter().find(|number| !cluster_links.contains(number)) {
            Some(number) => format!("omit link {number}, or first add it to the members with sddc.pve.links"),
            None => "specify the node's address on each of them".to_owned(),
        };
        problems.push(format!(
            "node {name:?} has links {requested_links:?}, but the cluster has {cluster_links:?}: all nodes need the same \
             links, so {remedy}"
        ));
    }
    problems
}

/// Checks that the cluster keeps quorum while the new nodes are admitted but not online yet, and returns the problems
/// found.
fn quorum_problems(membership: &MembershipState, decision: &Decision) -> Vec<String> {
    let mut problems = Vec::new();
    if !membership.is_quorate {
        problems.push(NO_QUORUM.to_owned());
    }
    if membership.has_qdevice {
        problems.push("a quorum device is configured: use sddc.pve.site, which removes it temporarily while nodes join, or \
             remove it first (sddc.pve.qdevice -e pve_qdevice_state=absent)"
                .to_owned());
    }
    for line in &membership.unparsable {
        problems.push(format!("corosync.conf, {line}"));
    }
    let join_names =
        |names: &mut dyn Iterator<Item = &String>| names.map(String::as_str).collect::<Vec<_>>().join(", ");
    if !membership.pending.is_empty() {
        problems.push(format!(
            "the join of {} is unfinished (admitted, but never online). If another node is admitted now, it may \
             start with an outdated corosync.conf and hang: finish that join (sddc.pve.site) or remove the node \
             (sddc.pve.remove) first. To add several nodes, admit them in one call, or use tokens",
            join_names(&mut membership.pending.iter())
        ));
    }
    let offline_members = join_names(&mut decision.offline_members.iter());
    if !offline_members.is_empty() && !decision.incompatible_options.is_empty() {
        problems.push(format!(
            "{offline_members} would come back online with {} still set in corosync.conf, and so have quorum independently of \
             the cluster: bring all members online first",
            decision.incompatible_options.join(", ")
        ));
    }
    let (expected, online) = membership.votes();
    let new_votes: u32 = decision.to_admit.iter().map(|node| node.votes.unwrap_or(1)).sum();
    // If a node with several votes joined a member with a single vote, the new node alone would determine quorum: the
    // cluster would lose quorum whenever that node is offline.
    let has_multi_vote_node = decision.to_admit.iter().any(|node| node.votes.is_some_and(|votes| votes > 1));
    let capacity =
        if has_multi_vote_node { membership.majority_margin() } else { membership.admissible_votes() };
    if i64::from(new_votes) > capacity {
        let remedy = match offline_members.as_str() {
            "" => "admit fewer nodes at a time".to_owned(),
            offline_members => format!(
                "bring {offline_members} online first, or admit fewer nodes at a time; if an offline member is \
                 running, run sddc.pve.recover"
            ),
        };
        problems.push(format!(
            "adding {new_votes} vote(s) now would break quorum until the new nodes are online (currently online: \
             {online} of {expected} votes): {remedy}"
        ));
    }
    problems
}

/// Returns the reason for refusing an admission to a single-node cluster while HA is active on that node.
pub fn ha_problem(is_ha_active: bool, membership: &MembershipState) -> Option<String> {
    (is_ha_active && membership.nodes.len() == 1).then(|| {
        "high availability is active on this node, which could be fenced when it loses quorum during the join: \
         disarm HA first (pve_ha_disarm, or sddc.pve.site with -e pve_ha_disarm=true)"
            .to_owned()
    })
}

fn describe_mismatch(existing: &ConfNode, requested: &NewNode) -> Option<String> {
    let is_same = existing.links.len() == requested.links.len()
        && existing.links.iter().all(|(link, address)| {
            requested.links.get(link).is_some_and(|other| network::addresses_equal(other, address))
        });
    if !is_same {
        return Some(format!("links {:?}, not {:?}", existing.links, requested.links));
    }
    if let Some(nodeid) = requested.nodeid.filter(|nodeid| *nodeid != existing.nodeid) {
        return Some(format!("node ID {}, not {nodeid}", existing.nodeid));
    }
    let votes = requested.votes.filter(|votes| *votes != existing.votes)?;
    Some(format!("{} votes, not {votes}", existing.votes))
}

#[cfg(test)]
mod tests;
