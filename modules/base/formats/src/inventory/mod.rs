//! The desired cluster as described by an inventory: its nodes, addresses, links, node IDs and votes.
//!
//! This module reports contradictions within the inventory. Mismatches with the actual hosts are reported by the code
//! that gathers their facts.

pub mod hosts;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::LazyLock;

use regex::Regex;
use serde::{Deserialize, Deserializer, Serialize};

use crate::corosync_conf::{ConfNode, LinkAddress};
use crate::facts::NodeFacts;
use crate::network::{Network, addresses_equal};

/// A node of the desired cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct DesiredNode {
    /// The node name.
    pub name: String,
    /// The address at which the other nodes reach this node's SSH server and API, or empty if it is unknown.
    #[serde(deserialize_with = "text_or_null")]
    pub address: String,
    /// The node's links. The default is link 0 on `address`.
    pub links: Option<Vec<LinkAddress>>,
    /// The desired node ID. The default is the next free one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodeid: Option<u32>,
    /// The node's votes. The default is 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub votes: Option<u32>,
    /// The version of pve-manager, if known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The host's name in the inventory, which may differ from the node name. It is used in messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The facts gathered from the node, or `None` if it was unreachable or was not queried.
    #[serde(skip_serializing)]
    pub info: Option<Box<NodeFacts>>,
}

/// A node with only the facts that the receiver needs. Sending every node's full facts to all the others would transfer
/// too much data.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct NodeWithFacts<Facts> {
    /// The node's settings from the inventory.
    #[serde(flatten)]
    pub node: DesiredNode,
    /// The subset of the node's facts, or `None` if the node did not respond.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub info: Option<Facts>,
}

impl<Facts: From<NodeFacts>> NodeWithFacts<Facts> {
    /// Creates the value from a node and the facts gathered from it.
    pub fn from_node(node: &DesiredNode) -> Self {
        let mut node = node.clone();
        Self { info: node.info.take().map(|facts| (*facts).into()), node }
    }
}

impl<Facts: Clone + Into<NodeFacts>> From<&NodeWithFacts<Facts>> for DesiredNode {
    fn from(source: &NodeWithFacts<Facts>) -> Self {
        Self { info: source.info.clone().map(|facts| Box::new(facts.into())), ..source.node.clone() }
    }
}

fn text_or_null<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    Option::deserialize(deserializer).map(Option::unwrap_or_default)
}

impl DesiredNode {
    /// Returns the node's links, sorted by link number.
    pub fn links(&self) -> Vec<LinkAddress> {
        let default_links = || vec![LinkAddress { number: 0, address: self.address.clone(), priority: None }];
        let mut links = self.links.clone().filter(|links| !links.is_empty()).unwrap_or_else(default_links);
        links.sort_by_key(|link| link.number);
        links
    }

    /// Returns the node's address on each link.
    pub fn addresses(&self) -> BTreeMap<u8, String> {
        let mut addresses = BTreeMap::new();
        for link in self.links() {
            addresses.insert(link.number, link.address);
        }
        addresses
    }

    /// Returns the facts gathered from the node. Returns `None` if they are empty.
    pub fn facts(&self) -> Option<&NodeFacts> {
        self.info.as_deref().filter(|facts| !facts.node.is_empty())
    }

    /// Returns the node name for use in messages, followed by the inventory name if that differs.
    pub fn describe(&self) -> String {
        match &self.host {
            Some(host) if *host != self.name => format!("{} ({host} in the inventory)", self.name),
            _ => self.name.clone(),
        }
    }

    /// Returns the reason why the host is not the intended node or does not have the specified links, if any. Only
    /// facts reported by the host itself are considered.
    pub fn mismatch(&self, nodes: &[DesiredNode]) -> Option<String> {
        let facts = self.facts()?;
        if facts.node != self.name {
            let other = nodes.iter().find(|other| other.name == facts.node);
            return Some(match other {
                Some(_) => format!(
                    "its address reaches node {:?}, which is also in the inventory: either the addresses of the two \
                     hosts are swapped, or one host is listed twice",
                    facts.node
                ),
                None => format!(
                    "the host is named {:?}, but the inventory calls it {:?}: correct the name in the inventory \
                     (pve_node_name)",
                    facts.node, self.name
                ),
            });
        }
        let is_unconfigured = |link: &&LinkAddress| {
            link.address.parse::<IpAddr>().is_ok()
                && !facts.addresses.iter().any(|local| addresses_equal(&local.address, &link.address))
        };
        if let Some(reason) = self.swapped_links(facts, nodes) {
            return Some(reason);
        }
        let links = self.links();
        let unconfigured = links.iter().find(is_unconfigured).filter(|_| !facts.addresses.is_empty())?;
        let local_addresses: Vec<&str> = facts.addresses.iter().map(|local| local.address.as_str()).collect();
        Some(format!(
            "link {} is set to {}, but the node only has {}: correct the address in the inventory, or configure it \
             on the node",
            unconfigured.number,
            unconfigured.address,
            local_addresses.join(", ")
        ))
    }

    /// Detects two links whose addresses are each in the network that the other nodes use for the other link.
    fn swapped_links(&self, facts: &NodeFacts, nodes: &[DesiredNode]) -> Option<String> {
        let addresses = self.addresses();
        let network = |address: &str| {
            let entry = facts.addresses.iter().find(|local| addresses_equal(&local.address, address))?;
            Network::containing(&entry.address, entry.prefix)
        };
        for (first_link, second_link) in addresses
            .keys()
            .flat_map(|first_link| addresses.keys().map(move |second_link| (first_link, second_link)))
        {
            let (Some(first_network), Some(second_network)) =
                (network(&addresses[first_link]), network(&addresses[second_link]))
            else {
                continue;
            };
            let has_opposite_networks = |peer: &&DesiredNode| {
                let peer_addresses = peer.addresses();
                let is_link_in = |network: &Network, link: &u8| {
                    peer_addresses.get(link).is_some_and(|address| network.contains(address))
                };
                first_link < second_link
                    && is_link_in(&first_network, second_link)
                    && is_link_in(&second_network, first_link)
                    && !is_link_in(&first_network, first_link)
            };
            let peers = || nodes.iter().filter(|peer| peer.name != self.name);
            // A disagreement between just two nodes does not show which one is wrong, so a majority is required.
            if peers().filter(has_opposite_networks).count() * 2 > peers().count().max(1) {
                return Some(format!(
                    "its addresses on link {first_link} and link {second_link} are swapped: {} is in the network that the other \
                     nodes use for link {second_link}",
                    addresses[first_link]
                ));
            }
        }
        None
    }

    /// Returns the version of pve-manager, either as specified or from the gathered facts.
    pub fn version(&self) -> Option<&str> {
        let gathered = || Some(self.facts()?.version.as_ref()?.manager.as_str());
        self.version.as_deref().or_else(gathered)
    }

    /// Converts the node to its entry in corosync.conf.
    pub fn to_conf_node(&self, nodeid: u32) -> ConfNode {
        ConfNode { name: self.name.clone(), nodeid, votes: self.votes.unwrap_or(1), links: self.addresses() }
    }

    /// Returns the node's links in the form required to create a cluster.
    pub fn link_addresses(&self) -> Vec<LinkAddress> {
        let links = self.links().into_iter();
        links
            .map(|link| LinkAddress { number: link.number, address: link.address, priority: link.priority })
            .collect()
    }
}

/// Returns the reason why `name` is not a valid cluster name, if any (pve-cluster: format `pve-node`, at most 15
/// characters).
pub fn cluster_name_problem(name: &str) -> Option<String> {
    if let Some(cause) = inline_comment_hint(name) {
        return Some(format!("{name:?} is not a valid cluster name: {cause}"));
    }
    if name.len() > 15 {
        return Some(format!(
            "cluster name {name:?} has {} characters, but at most 15 are allowed",
            name.len()
        ));
    }
    (!is_node_name(name)).then(|| {
        format!("{name:?} is not a valid cluster name: use 1 to 15 letters, digits or hyphens, and do not start or end \
             with a hyphen")
    })
}

/// Returns an explanation if a rejected value appears to end with an inline comment.
pub fn inline_comment_hint(text: &str) -> Option<&'static str> {
    let mut tokens = text.split_whitespace().skip(1);
    tokens.any(|token| token.starts_with(['#', ';'])).then_some(
        "in the vars section of an INI inventory, a comment after a value becomes part of the value: put the comment \
         on a line of its own",
    )
}

/// Returns whether `name` is a valid node name (PVE::JSONSchema, format `pve-node`).
pub fn is_node_name(name: &str) -> bool {
    static NODE_NAME: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new("^[a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?$").expect("the pattern is valid")
    });
    NODE_NAME.is_match(name)
}

/// Returns the problems in the inventory itself. Each message states what to change.
pub fn problems(nodes: &[DesiredNode]) -> Vec<String> {
    let mut problems = Vec::new();
    let (mut names, mut ids) = (BTreeSet::new(), BTreeMap::new());
    for node in nodes {
        if !is_node_name(&node.name) {
            problems.push(format!(
                "{:?} is not a valid node name: use only letters, digits and hyphens",
                node.name
            ));
        }
        if !names.insert(node.name.as_str()) {
            let hosts = nodes.iter().filter(|other| other.name == node.name);
            let hosts: Vec<&str> = hosts.filter_map(|other| other.host.as_deref()).collect();
            problems.push(match hosts.as_slice() {
                [] => format!("node {:?} is listed twice", node.name),
                hosts => format!(
                    "node {:?} is listed twice, as {} (pve_node_name)",
                    node.name,
                    hosts.join(" and ")
                ),
            });
        }
        if let Some(nodeid) = node.nodeid {
            if nodeid == 0 {
                problems.push(format!("node {:?} has node ID 0, but node IDs start at 1", node.name));
            }
            if let Some(other) = ids.insert(nodeid, &node.name) {
                problems.push(format!("nodes {other:?} and {:?} both have node ID {nodeid}", node.name));
            }
        }
    }
    check_addresses(nodes, &mut problems);
    let links = |node: &DesiredNode| node.addresses().into_keys().collect::<Vec<_>>();
    if let Some((first, rest)) = nodes.split_first() {
        for node in rest.iter().filter(|node| links(node) != links(first)) {
            problems.push(format!(
                "node {:?} has links {:?}, but {:?} has {:?}: all nodes need the same links",
                first.name,
                links(first),
                node.name,
                links(node)
            ));
        }
    }
    problems
}

fn check_addresses(nodes: &[DesiredNode], problems: &mut Vec<String>) {
    let mut seen: BTreeMap<String, (&str, u8)> = BTreeMap::new();
    for node in nodes {
        let mut numbers = BTreeSet::new();
        for link in node.links() {
            if !numbers.insert(link.number) {
                problems.push(format!("node {:?} defines link {} twice", node.name, link.number));
            }
            let Ok(ip) = link.address.parse::<IpAddr>() else {
                // If a node did not respond and the inventory has no IP address for it, its name is all that is known.
                if node.facts().is_none() && link.address == node.address {
                    continue;
                }
                let reason = "corosync would have to resolve this name before the cluster exists: specify an IP address";
                problems
                    .push(format!("link {} of {:?} is {:?}: {reason}", link.number, node.name, link.address));
                continue;
            };
            if let Some((other, number)) = seen.insert(ip.to_string(), (&node.name, link.number)) {
                let variable = match (link.number, number) {
                    (0, 0) => "pve_address or pve_link0".to_owned(),
                    (link_number, _) => format!("pve_link{link_number}"),
                };
                problems.push(format!(
                    "address {ip} is used for both link {} of {:?} and link {number} of {other:?} ({variable})",
                    link.number, node.name
                ));
            }
        }
    }
}

/// Returns the node name that Proxmox VE derives from a host name: the part before the first dot
/// (`PVE::INotify::nodename`).
pub fn node_name(hostname: &str) -> &str {
    hostname.trim().split('.').next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(json: serde_json::Value) -> Vec<DesiredNode> {
        serde_json::from_value(json).unwrap()
    }

    #[test]
    fn node_name_ends_at_the_first_dot() {
        assert_eq!((node_name("pve1.oracle.test\n"), node_name("pve1")), ("pve1", "pve1"));
    }

    #[test]
    fn node_without_links_defaults_to_link_0_on_its_address() {
        let nodes =
            nodes(serde_json::json!([{"name": "a", "address": "10.0.0.1", "links": null, "info": null}]));
        assert_eq!(nodes[0].addresses(), BTreeMap::from([(0, "10.0.0.1".to_owned())]));
        assert!(problems(&nodes).is_empty());
    }

    #[test]
    fn cluster_names_are_validated_as_in_proxmox_ve() {
        for name in ["a", "sddc-cluster", "A1"] {
            assert_eq!(cluster_name_problem(name), None);
        }
        for name in ["", "-a", "a-", "a.b", "a_b", "a b", "sixteen-letters-x"] {
            assert!(cluster_name_problem(name).is_some(), "{name}");
        }
        assert_eq!(
            cluster_name_problem("sixteen-letters-").unwrap(),
            "cluster name \"sixteen-letters-\" has 16 characters, but at most 15 are allowed"
        );
    }

    #[test]
    fn contradictions_in_the_inventory_are_reported() {
        let link = |number: u8, address: &str| serde_json::json!({"number": number, "address": address});
        let reported = problems(&nodes(serde_json::json!([
            {"name": "a", "address": "10.0.0.1", "nodeid": 3, "links": [link(0, "10.0.0.1"), link(1, "10.1.0.1")]},
            {"name": "b", "address": "10.0.0.2", "nodeid": 3, "links": [link(0, "10.0.0.1")]},
            {"name": "b_", "address": "10.0.0.3", "links": [link(0, "c.example.org")]},
        ])));
        let expected = [
            "nodes \"a\" and \"b\" both have node ID 3",
            "\"b_\" is not a valid node name: use only letters, digits and hyphens",
            "address 10.0.0.1 is used for both link 0 of \"b\" and link 0 of \"a\" (pve_address or pve_link0)",
            "link 0 of \"b_\" is \"c.example.org\": corosync would have to resolve this name before the cluster \
             exists: specify an IP address",
            "node \"a\" has links [0, 1], but \"b\" has [0]: all nodes need the same links",
            "node \"a\" has links [0, 1], but \"b_\" has [0]: all nodes need the same links",
        ];
        assert_eq!(reported, expected);
    }
}
