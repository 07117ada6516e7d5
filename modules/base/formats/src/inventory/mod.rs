//! The wanted cluster as an inventory describes it: nodes, addresses, links, ids, votes. What of it cannot be
//! is said here; what of it does not fit the machines is said by those who look at them.

pub mod hosts;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Deserializer, Serialize};

use crate::corosync_conf::{ConfNode, LinkAddress};
use crate::facts::NodeFacts;
use crate::network::{Network, is_same};

/// A node of the wanted cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct WantedNode {
    /// Node name.
    pub name: String,
    /// Address at which the other nodes reach its ssh and API; empty where it is not known.
    #[serde(deserialize_with = "text_or_null")]
    pub address: String,
    /// Its links; link 0 on `address` where none is given.
    pub links: Option<Vec<WantedLink>>,
    /// Wanted node id; the next free one where none is given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodeid: Option<u32>,
    /// Votes; 1 where nothing is given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub votes: Option<u32>,
    /// Version of pve-manager, where it is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// What it is called where it was asked for, if that is another name: for messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// What was gathered from it; absent when it could not be reached or was not asked.
    #[serde(skip_serializing)]
    pub info: Option<Box<NodeFacts>>,
}

/// A node as it travels, with so much of its facts as the receiver needs: all facts of all nodes for every node would be much.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct Described<Facts> {
    /// The node.
    #[serde(flatten)]
    pub node: WantedNode,
    /// Absent where it did not answer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub info: Option<Facts>,
}

impl<Facts: From<NodeFacts>> Described<Facts> {
    /// With its own facts.
    pub fn of(node: &WantedNode) -> Self {
        let mut node = node.clone();
        Self { info: node.info.take().map(|facts| (*facts).into()), node }
    }
}

impl<Facts: Clone + Into<NodeFacts>> From<&Described<Facts>> for WantedNode {
    fn from(described: &Described<Facts>) -> Self {
        Self { info: described.info.clone().map(|facts| Box::new(facts.into())), ..described.node.clone() }
    }
}

impl From<WantedLink> for LinkAddress {
    fn from(WantedLink { number, address, priority }: WantedLink) -> Self {
        Self { number, address, priority }
    }
}

/// A link of a wanted node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct WantedLink {
    /// Its number.
    pub number: u8,
    /// The node's address on it.
    pub address: String,
    /// `knet_link_priority`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
}

fn text_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl WantedNode {
    /// Its links, by number.
    pub fn links(&self) -> Vec<WantedLink> {
        let alone = || vec![WantedLink { number: 0, address: self.address.clone(), priority: None }];
        let mut links = self.links.clone().filter(|links| !links.is_empty()).unwrap_or_else(alone);
        links.sort_by_key(|link| link.number);
        links
    }

    /// Address of each link.
    pub fn addresses(&self) -> BTreeMap<u8, String> {
        let mut addresses = BTreeMap::new();
        for link in self.links() {
            addresses.insert(link.number, link.address);
        }
        addresses
    }

    /// What was gathered from it; an empty answer counts as none.
    pub fn facts(&self) -> Option<&NodeFacts> {
        self.info.as_deref().filter(|facts| !facts.node.is_empty())
    }

    /// Its name for a message, with what it is called where it was asked for.
    pub fn describe(&self) -> String {
        match &self.host {
            Some(host) if *host != self.name => format!("{} ({host} of the inventory)", self.name),
            _ => self.name.clone(),
        }
    }

    /// Why this is not the machine that was meant, or not with these links. Only what the machine itself has shown counts.
    pub fn misfit(&self, all: &[WantedNode]) -> Option<String> {
        let facts = self.facts()?;
        if facts.node != self.name {
            let other = all.iter().find(|other| other.name == facts.node);
            return Some(match other {
                Some(_) => format!(
                    "its address leads to the node {:?}, which the inventory lists as well: the addresses of the two are mixed \
                     up, or one host is listed twice",
                    facts.node
                ),
                None => format!(
                    "the host calls itself {:?}, the inventory calls it {:?}: correct its name there (pve_node_name)",
                    facts.node, self.name
                ),
            });
        }
        let is_foreign = |link: &&WantedLink| {
            link.address.parse::<IpAddr>().is_ok()
                && !facts.addresses.iter().any(|own| is_same(&own.address, &link.address))
        };
        if let Some(reason) = self.swapped_links(facts, all) {
            return Some(reason);
        }
        let links = self.links();
        let foreign = links.iter().find(is_foreign).filter(|_| !facts.addresses.is_empty())?;
        let own: Vec<&str> = facts.addresses.iter().map(|own| own.address.as_str()).collect();
        Some(format!(
            "link {} is {}, which the node does not have: it has {}: correct the address in the inventory, or configure it",
            foreign.number,
            foreign.address,
            own.join(", ")
        ))
    }

    /// Two links whose addresses are each in the network where another node has the other link.
    fn swapped_links(&self, facts: &NodeFacts, all: &[WantedNode]) -> Option<String> {
        let own = self.addresses();
        let network = |address: &str| {
            let found = facts.addresses.iter().find(|own| is_same(&own.address, address))?;
            Network::of(&found.address, found.prefix)
        };
        for (one, other) in own.keys().flat_map(|one| own.keys().map(move |other| (one, other))) {
            let (Some(of_one), Some(of_other)) = (network(&own[one]), network(&own[other])) else { continue };
            let has_them_swapped = |peer: &&WantedNode| {
                let peer = peer.addresses();
                let is_in = |network: &Network, link: &u8| {
                    peer.get(link).is_some_and(|address| network.contains(address))
                };
                one < other && is_in(&of_one, other) && is_in(&of_other, one) && !is_in(&of_one, one)
            };
            let peers = || all.iter().filter(|peer| peer.name != self.name);
            // Of two that differ neither is the one in the wrong; the majority decides.
            if peers().filter(has_them_swapped).count() * 2 > peers().count().max(1) {
                return Some(format!(
                    "its addresses of link {one} and link {other} are swapped: {} is in the network of the others' link {other}",
                    own[one]
                ));
            }
        }
        None
    }

    /// Version of pve-manager, given or gathered.
    pub fn version(&self) -> Option<&str> {
        let gathered = || Some(self.facts()?.version.as_ref()?.manager.as_str());
        self.version.as_deref().or_else(gathered)
    }

    /// The node as corosync.conf would list it.
    pub fn listed(&self, nodeid: u32) -> ConfNode {
        ConfNode { name: self.name.clone(), nodeid, votes: self.votes.unwrap_or(1), links: self.addresses() }
    }

    /// Its links, for a new cluster.
    pub fn new_links(&self) -> Vec<LinkAddress> {
        let links = self.links().into_iter();
        links
            .map(|link| LinkAddress { number: link.number, address: link.address, priority: link.priority })
            .collect()
    }
}

/// Why a name cannot be a cluster's; `None` when it can (pve-cluster: `pve-node`, at most 15 characters).
pub fn cluster_name_fault(name: &str) -> Option<String> {
    if let Some(cause) = comment_in(name) {
        return Some(format!("{name:?} is not a valid cluster name: {cause}"));
    }
    if name.len() > 15 {
        return Some(format!("cluster name {name:?} has {} characters: 15 at most", name.len()));
    }
    (!is_node_name(name)).then(|| {
        format!("{name:?} is not a valid cluster name: use 1 to 15 letters, digits or hyphens, no hyphen at either \
                 end")
    })
}

/// Why a text that was refused is as it is, if it looks like a value with a comment behind it.
pub fn comment_in(text: &str) -> Option<&'static str> {
    let mut words = text.split_whitespace().skip(1);
    words.any(|word| word.starts_with(['#', ';'])).then_some(
        "in the vars section of an INI inventory, a comment behind a value is part of the value: put the comment on a line of its own",
    )
}

/// Whether a text is a node name (PVE::JSONSchema, format `pve-node`).
pub fn is_node_name(name: &str) -> bool {
    static NODE_NAME: LazyLock<Regex> =
        LazyLock::new(|| Regex::new("^[a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?$").expect("the pattern is one"));
    NODE_NAME.is_match(name)
}

/// What is wrong with the inventory in itself, each with what to change.
pub fn findings(nodes: &[WantedNode]) -> Vec<String> {
    let mut findings = Vec::new();
    let (mut names, mut ids) = (BTreeSet::new(), BTreeMap::new());
    for node in nodes {
        if !is_node_name(&node.name) {
            findings
                .push(format!("{:?} is not a valid node name: letters, digits and hyphens only", node.name));
        }
        if !names.insert(node.name.as_str()) {
            let hosts = nodes.iter().filter(|other| other.name == node.name);
            let hosts: Vec<&str> = hosts.filter_map(|other| other.host.as_deref()).collect();
            findings.push(match hosts.as_slice() {
                [] => format!("node {:?} is listed twice", node.name),
                hosts => format!(
                    "node {:?} is listed twice: as {} (pve_node_name)",
                    node.name,
                    hosts.join(" and ")
                ),
            });
        }
        if let Some(nodeid) = node.nodeid {
            if nodeid == 0 {
                findings.push(format!("node {:?} has node id 0: they begin at 1", node.name));
            }
            if let Some(other) = ids.insert(nodeid, &node.name) {
                findings.push(format!("nodes {other:?} and {:?} both have node id {nodeid}", node.name));
            }
        }
    }
    address_findings(nodes, &mut findings);
    let links = |node: &WantedNode| node.addresses().into_keys().collect::<Vec<_>>();
    if let Some((first, rest)) = nodes.split_first() {
        for node in rest.iter().filter(|node| links(node) != links(first)) {
            findings.push(format!(
                "node {:?} has links {:?} and {:?} has {:?}: all nodes need the same",
                first.name,
                links(first),
                node.name,
                links(node)
            ));
        }
    }
    findings
}

fn address_findings(nodes: &[WantedNode], findings: &mut Vec<String>) {
    let mut seen: BTreeMap<String, (&str, u8)> = BTreeMap::new();
    for node in nodes {
        let mut numbers = BTreeSet::new();
        for link in node.links() {
            if !numbers.insert(link.number) {
                findings.push(format!("node {:?} has link {} twice", node.name, link.number));
            }
            let Ok(ip) = link.address.parse::<IpAddr>() else {
                // A name that was not written down as an address is all that is known of a node that did not answer.
                if node.facts().is_none() && link.address == node.address {
                    continue;
                }
                let text =
                    "corosync would have to resolve a name before there is a cluster: give an IP address";
                findings
                    .push(format!("link {} of {:?} is {:?}: {text}", link.number, node.name, link.address));
                continue;
            };
            if let Some((other, number)) = seen.insert(ip.to_string(), (&node.name, link.number)) {
                let variable = match (link.number, number) {
                    (0, 0) => "pve_address or pve_link0".to_owned(),
                    (own, _) => format!("pve_link{own}"),
                };
                findings.push(format!(
                    "address {ip} is link {} of {:?} and link {number} of {other:?} ({variable})",
                    link.number, node.name
                ));
            }
        }
    }
}

/// Host name up to the first dot, which is PVE's node name (`PVE::INotify::nodename`).
pub fn node_name(hostname: &str) -> &str {
    hostname.trim().split('.').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(json: serde_json::Value) -> Vec<WantedNode> {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn the_node_name_ends_at_the_first_dot() {
        assert_eq!((node_name("pve1.oracle.test\n"), node_name("pve1")), ("pve1", "pve1"));
    }

    #[test]
    fn a_node_without_links_has_link_0_on_its_address() {
        let nodes =
            nodes(serde_json::json!([{"name": "a", "address": "10.0.0.1", "links": null, "info": null}]));
        assert_eq!(nodes[0].addresses(), BTreeMap::from([(0, "10.0.0.1".to_owned())]));
        assert!(findings(&nodes).is_empty());
    }

    #[test]
    fn names_are_those_pve_takes() {
        for name in ["a", "sddc-cluster", "A1"] {
            assert_eq!(cluster_name_fault(name), None);
        }
        for name in ["", "-a", "a-", "a.b", "a_b", "a b", "sixteen-letters-x"] {
            assert!(cluster_name_fault(name).is_some(), "{name}");
        }
        assert_eq!(
            cluster_name_fault("sixteen-letters-").unwrap(),
            "cluster name \"sixteen-letters-\" has 16 characters: 15 at most"
        );
    }

    #[test]
    fn contradictions_are_named() {
        let link = |number: u8, address: &str| serde_json::json!({"number": number, "address": address});
        let found = findings(&nodes(serde_json::json!([
            {"name": "a", "address": "10.0.0.1", "nodeid": 3, "links": [link(0, "10.0.0.1"), link(1, "10.1.0.1")]},
            {"name": "b", "address": "10.0.0.2", "nodeid": 3, "links": [link(0, "10.0.0.1")]},
            {"name": "b_", "address": "10.0.0.3", "links": [link(0, "c.example.org")]},
        ])));
        let expected = [
            "nodes \"a\" and \"b\" both have node id 3",
            "\"b_\" is not a valid node name: letters, digits and hyphens only",
            "address 10.0.0.1 is link 0 of \"b\" and link 0 of \"a\" (pve_address or pve_link0)",
            "link 0 of \"b_\" is \"c.example.org\": corosync would have to resolve a name before there is a cluster: \
             give an IP address",
            "node \"a\" has links [0, 1] and \"b\" has [0]: all nodes need the same",
            "node \"a\" has links [0, 1] and \"b_\" has [0]: all nodes need the same",
        ];
        assert_eq!(found, expected);
    }
}
