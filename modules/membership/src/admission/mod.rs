//! Lists new nodes in the cluster's configuration. What a new node may be, and how many may be admitted without
//! losing quorum, is decided here on plain facts, before `pvesh` is asked, since corosync and PVE accept
//! what then breaks both sides.

mod list;
pub(crate) mod outgrown;
pub mod turn;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use formats::corosync_conf::ConfNode;
use formats::network;
use observe::membership_state::MembershipState;
use operation::audit::Entry;
use operation::{Operation, Run};
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use list::{sealed_material, sealed_material_among, was_asked_by};

/// The ring may have to form again meanwhile.
const RELOAD_TIME: Duration = Duration::from_secs(30);

/// Lock of whoever changes the list of nodes.
pub const LOCK: &str = "sddc-pve-nodelist";
const NO_QUORUM: &str = "the cluster has no quorum: bring its nodes up first";

/// Nodes to admit.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// The nodes.
    pub nodes: Vec<Newcomer>,
    /// Public key of the node that asks for itself, which it may have this undone with.
    #[serde(default)]
    pub asked_by: Option<String>,
    /// They are admitted by `pvecm add` on their side: only corosync.conf is made ready for them.
    #[serde(default)]
    pub for_pvecm: bool,
}

/// A node that is to be listed.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Newcomer {
    /// Node name.
    pub name: String,
    /// Address of each link.
    pub links: BTreeMap<u8, String>,
    /// Node id; the lowest free one when none is given.
    pub nodeid: Option<u32>,
    /// Votes; 1 when none are given.
    pub votes: Option<u32>,
}

/// What is to be done for the nodes of a request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Decision {
    /// To be listed.
    pub admit: Vec<Newcomer>,
    /// Listed already with the same addresses, not online yet.
    pub pending: Vec<String>,
    /// Members already.
    pub online: Vec<String>,
    /// Members that are off while others are admitted: they come back with an older corosync.conf.
    pub absent: Vec<String>,
    /// Options of `quorum { }` that go before the first of them is listed.
    pub outgrown: Vec<&'static str>,
}

impl Request {
    /// Names of the nodes.
    pub fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }
}

operation::register!(Request);

impl Operation for Request {
    const KIND: &'static str = "admit";

    fn target(&self) -> String {
        format!("{} into {:?}", self.names().join(", "), self.cluster_name)
    }

    fn audit_entry(&self) -> Entry {
        Entry::about(&self.cluster_name, self.names())
    }

    fn run(self, run: &mut Run<'_>) -> anyhow::Result<Value> {
        list::run(run, &self)
    }
}

/// Decides for each node; the error names every reason against the request.
pub fn decide(standing: &MembershipState, newcomers: &[Newcomer]) -> Result<Decision, Vec<String>> {
    let mut decision = Decision::default();
    let mut faults = Vec::new();
    for newcomer in newcomers {
        match standing.nodes.iter().find(|listed| listed.name == newcomer.name) {
            Some(listed) if standing.online.contains(&newcomer.name) => {
                faults.extend(difference(listed, newcomer).map(|what| {
                    format!("node {:?} is a member already, with {what}: remove it first or correct the inventory", newcomer.name)
                }));
                decision.online.push(newcomer.name.clone());
            }
            Some(listed) => match difference(listed, newcomer) {
                None => decision.pending.push(newcomer.name.clone()),
                Some(what) => faults.push(format!(
                    "node {:?} is listed and not online, with {what}: it is another node of that name or an \
                     unfinished admission; remove it from the cluster with pve_cluster_member state=absent, if it \
                     never came up",
                    newcomer.name
                )),
            },
            None => decision.admit.push(newcomer.clone()),
        }
    }
    for (index, newcomer) in decision.admit.iter().enumerate() {
        let earlier = decision.admit[..index].iter().map(|other| ConfNode {
            name: other.name.clone(),
            nodeid: other.nodeid.unwrap_or(0),
            votes: other.votes.unwrap_or(1),
            links: other.links.clone(),
        });
        let listed: Vec<ConfNode> = standing.nodes.iter().cloned().chain(earlier).collect();
        faults.extend(newcomer_faults(&listed, &standing.nodes, newcomer));
    }
    if !decision.admit.is_empty() {
        let wanted = decision.admit.iter().map(|newcomer| ConfNode {
            name: newcomer.name.clone(),
            votes: newcomer.votes.unwrap_or(1),
            ..ConfNode::default()
        });
        let wanted: Vec<ConfNode> = standing.nodes.iter().cloned().chain(wanted).collect();
        decision.outgrown = standing.options.incompatible_options(&wanted);
        decision.absent = standing.offline_members();
        faults.extend(gate_faults(standing, &decision));
        if !standing.has_qdevice {
            faults.extend(standing.options.without(&decision.outgrown).problems(&wanted));
        }
    }
    if faults.is_empty() { Ok(decision) } else { Err(faults) }
}

/// What rules out a node that is not listed yet.
pub fn newcomer_faults(taken: &[ConfNode], cluster: &[ConfNode], newcomer: &Newcomer) -> Vec<String> {
    let mut faults = Vec::new();
    let name = &newcomer.name;
    if let Some(other) = taken.iter().find(|other| other.name.eq_ignore_ascii_case(name)) {
        faults.push(format!("node name {name:?} is taken by {:?}: node names must differ", other.name));
    }
    if let Some(nodeid) = newcomer.nodeid
        && let Some(other) = taken.iter().find(|other| other.nodeid == nodeid)
    {
        faults.push(format!(
            "node id {nodeid} of {name:?} is taken by {:?} (corosync would start on neither): choose a free one or \
             none",
            other.name
        ));
    }
    for (link, address) in &newcomer.links {
        let user = taken.iter().find_map(|other| {
            let number = other.links.iter().find(|(_, used)| network::addresses_equal(used, address))?.0;
            Some((&other.name, number))
        });
        if let Some((other, number)) = user {
            faults.push(format!(
                "address {address} of link {link} of {name:?} is that of link {number} of {other:?}"
            ));
        }
    }
    let distinct: BTreeSet<&String> = newcomer.links.values().collect();
    if distinct.len() < newcomer.links.len() {
        faults.push(format!("two links of {name:?} have the same address: give each its own"));
    }
    let wanted: Vec<u8> = newcomer.links.keys().copied().collect();
    let cluster_links: Vec<u8> =
        cluster.first().map(|node| node.links.keys().copied().collect()).unwrap_or_default();
    if wanted != cluster_links {
        faults.push(format!(
            "node {name:?} has links {wanted:?} and the cluster has {cluster_links:?}: all nodes need the same links"
        ));
    }
    faults
}

/// Whether the cluster keeps quorum while the new nodes are listed and not up yet.
fn gate_faults(standing: &MembershipState, decision: &Decision) -> Vec<String> {
    let mut faults = Vec::new();
    if !standing.is_quorate {
        faults.push(NO_QUORUM.to_owned());
    }
    if standing.has_qdevice {
        faults.push("a quorum device is configured: sddc.pve.site takes it out while nodes join; else remove it first (sddc.pve.qdevice \
             -e pve_qdevice_state=absent)"
                .to_owned());
    }
    for line in &standing.unparsable {
        faults.push(format!("corosync.conf, {line}"));
    }
    let names =
        |names: &mut dyn Iterator<Item = &String>| names.map(String::as_str).collect::<Vec<_>>().join(", ");
    if !standing.pending.is_empty() {
        faults.push(format!(
            "{} listed and never online: finish that join (sddc.pve.site) or remove the node (sddc.pve.remove) before \
             another one is admitted, or it may start with an old corosync.conf and hang. To add several nodes, admit them in \
             one call, or use tokens",
            names(&mut standing.pending.iter())
        ));
    }
    let absent = names(&mut decision.absent.iter());
    if !absent.is_empty() && !decision.outgrown.is_empty() {
        faults.push(format!(
            "{absent} not online, and would come back with {} in its corosync.conf, so with quorum of its own: bring it up first",
            decision.outgrown.join(", ")
        ));
    }
    let (expected, online) = standing.votes();
    let admitted: u32 = decision.admit.iter().map(|node| node.votes.unwrap_or(1)).sum();
    // Beside a single vote a heavier node would decide alone, whenever it is off.
    let is_heavy = decision.admit.iter().any(|node| node.votes.is_some_and(|votes| votes > 1));
    let room = if is_heavy { standing.majority_margin() } else { standing.admissible_votes() };
    if i64::from(admitted) > room {
        let remedy = match absent.as_str() {
            "" => "admit fewer at a time".to_owned(),
            absent => format!("bring {absent} up first, or admit fewer at a time"),
        };
        faults.push(format!(
            "adding {admitted} votes now would break quorum until the new nodes are up (online: {online} of {expected} votes): \
             {remedy}"
        ));
    }
    faults
}

/// Why the first admission beside this node must not be while high availability is active here.
pub fn ha_fault(is_ha_active: bool, standing: &MembershipState) -> Option<String> {
    (is_ha_active && standing.nodes.len() == 1).then(|| {
        "high availability is active on this node, which could be fenced when it loses quorum during the join: \
         disarm it first (pve_ha_disarm, or sddc.pve.site with -e pve_ha_disarm=true)"
            .to_owned()
    })
}

fn difference(listed: &ConfNode, wanted: &Newcomer) -> Option<String> {
    let is_same = listed.links.len() == wanted.links.len()
        && listed.links.iter().all(|(link, address)| {
            wanted.links.get(link).is_some_and(|wanted| network::addresses_equal(wanted, address))
        });
    if !is_same {
        return Some(format!("links {:?}, not {:?}", listed.links, wanted.links));
    }
    if let Some(nodeid) = wanted.nodeid.filter(|nodeid| *nodeid != listed.nodeid) {
        return Some(format!("node id {}, not {nodeid}", listed.nodeid));
    }
    let votes = wanted.votes.filter(|votes| *votes != listed.votes)?;
    Some(format!("{} votes, not {votes}", listed.votes))
}

#[cfg(test)]
mod tests;
