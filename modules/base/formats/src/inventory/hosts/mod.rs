//! Resolves inventory hosts into cluster nodes. Values that the inventory omits are taken from the node's own facts or,
//! if the node does not respond, from a member's node list.

use std::net::IpAddr;

use serde::Deserialize;

use super::DesiredNode;
use crate::corosync_conf::ConfNode;
use crate::corosync_conf::LinkAddress;
use crate::facts::{Address, ClusterConfig, ClusterNode, ClusterState, NodeFacts};
use crate::inventory::node_name;
use crate::network::{Network, addresses_equal};

/// A host as specified in the inventory.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub struct Host {
    /// The inventory name, which may be a node name, a fully qualified name, an address or anything else.
    pub host: String,
    /// The name or address by which the controller reaches the host.
    #[serde(rename = "reached_at")]
    pub connection_address: Option<String>,
    /// The node name, if specified.
    pub name: Option<String>,
    /// The address at which the other nodes reach the host, if specified.
    pub address: Option<String>,
    /// The links, if specified.
    pub links: Option<Vec<LinkAddress>>,
    /// The desired node ID.
    pub nodeid: Option<u32>,
    /// The desired number of votes.
    pub votes: Option<u32>,
    /// The facts gathered from the host.
    pub info: Option<Box<NodeFacts>>,
}

/// Resolves all hosts into nodes, preserving their order.
pub fn nodes(hosts: &[Host], cluster_name: &str) -> Vec<DesiredNode> {
    let gathered = hosts.iter().filter_map(facts);
    let cluster = gathered
        .filter_map(|facts| facts.cluster.as_ref())
        .find(|cluster_config| cluster_config.name == cluster_name);
    hosts.iter().map(|host| resolve_node(host, cluster)).collect()
}

/// Returns the cluster that the hosts are in. If they are in different clusters, a member with quorum takes precedence.
pub fn cluster(hosts: &[Host]) -> Option<&ClusterConfig> {
    let members = hosts.iter().filter_map(facts).filter(|facts| facts.cluster.is_some());
    members.min_by_key(|facts| facts.state != ClusterState::Member)?.cluster.as_ref()
}

/// Says which host is in which cluster, if they are not all in the same one. Standalone nodes do not count.
pub fn different_clusters(hosts: &[Host]) -> Option<String> {
    let names: Vec<_> =
        hosts.iter().filter_map(|host| Some((&host.host, &facts(host)?.cluster.as_ref()?.name))).collect();
    let (_, first) = names.first()?;
    let pairs: Vec<_> = names.iter().map(|(host, name)| format!("{host} in {name}")).collect();
    names.iter().any(|(_, name)| name != first).then(|| pairs.join(", "))
}

fn facts(host: &Host) -> Option<&NodeFacts> {
    host.info.as_deref().filter(|facts| !facts.node.is_empty())
}

fn resolve_node(host: &Host, cluster: Option<&ClusterConfig>) -> DesiredNode {
    let name = resolve_name(host, cluster);
    let conf_node = cluster.and_then(|cluster| cluster.nodes.iter().find(|conf_node| conf_node.name == name));
    let specified_links = host.links.clone().unwrap_or_default();
    let members = cluster.map_or(&[][..], |cluster| &cluster.nodes);
    let default_address = resolve_address(host, &specified_links, conf_node);
    let existing_address = conf_node.and_then(|conf_node| conf_node.links.get(&0));
    let existing_address =
        existing_address.filter(|text| is_address(text) && may_have_address(host, text)).cloned();
    let is_member = facts(host).is_some_and(|facts| facts.cluster.is_some());
    let (address, link_0_address) = match conf_node {
        _ if host.address.is_some() => {
            (default_address.clone(), existing_address.filter(|_| is_member).unwrap_or(default_address))
        }
        Some(conf_node) => {
            let address = member_address(host, conf_node).unwrap_or(default_address);
            (address.clone(), existing_address.unwrap_or(address))
        }
        None => {
            let address = address_in_member_network(
                host,
                default_address,
                members.iter().filter_map(|member| member.address.as_ref()),
            );
            (
                address.clone(),
                address_in_member_network(
                    host,
                    address,
                    members.iter().filter_map(|member| member.links.get(&0)),
                ),
            )
        }
    };
    let mut links = specified_links;
    // A cluster that was created without link 0 stays that way, and new nodes get only the links that it has.
    let lacks_link_0 = cluster
        .and_then(|cluster| cluster.nodes.first())
        .is_some_and(|conf_node| !conf_node.links.is_empty() && !conf_node.links.contains_key(&0));
    if links.is_empty() || !lacks_link_0 && !links.iter().any(|link| link.number == 0) {
        links.insert(0, LinkAddress { number: 0, address: link_0_address, priority: None });
    }
    DesiredNode {
        name,
        address,
        links: Some(links),
        nodeid: host.nodeid,
        votes: host.votes,
        version: None,
        host: Some(host.host.clone()),
        info: host.info.clone(),
    }
}

/// Determines the node name. The node's actual name takes precedence if the inventory name does not identify a node, or
/// differs from it only in case.
fn resolve_name(host: &Host, cluster: Option<&ClusterConfig>) -> String {
    let specified = host.name.as_deref().unwrap_or(&host.host);
    let is_anonymous = host.name.is_none() && (is_address(specified) || specified == "localhost");
    let short_name = if is_address(specified) { specified } else { node_name(specified) };
    if let Some(facts) = facts(host) {
        return if is_anonymous || facts.node.eq_ignore_ascii_case(short_name) {
            facts.node.clone()
        } else {
            short_name.to_owned()
        };
    }
    let connection_address = host.connection_address.as_deref().unwrap_or(&host.host);
    let is_match = |conf_node: &&ClusterNode| {
        if is_anonymous {
            conf_node.links.values().any(|address| addresses_equal(address, connection_address))
        } else {
            conf_node.name.eq_ignore_ascii_case(short_name)
        }
    };
    let conf_node = cluster.and_then(|cluster| cluster.nodes.iter().find(is_match));
    conf_node.map_or_else(|| short_name.to_owned(), |conf_node| conf_node.name.clone())
}

/// Determines the address at which the other nodes reach the host. An address that only works from the controller, for
/// example through port forwarding, is not used, because the node does not have it.
fn resolve_address(host: &Host, links: &[LinkAddress], conf_node: Option<&ClusterNode>) -> String {
    if let Some(address) = &host.address {
        return address.clone();
    }
    let connection_address = host.connection_address.as_deref().unwrap_or(&host.host);
    if is_address(connection_address) && may_have_address(host, connection_address) {
        return connection_address.to_owned();
    }
    let link_0 = links.iter().find(|link| link.number == 0).map(|link| link.address.clone());
    let local = || facts(host).and_then(|facts| facts.address.clone());
    let from_node_list = || conf_node.and_then(|conf_node| conf_node.links.values().next().cloned());
    link_0
        .or_else(local)
        .or_else(from_node_list)
        .or_else(|| links.first().map(|link| link.address.clone()))
        .unwrap_or_else(|| connection_address.to_owned())
}

/// Returns true unless the host's facts show that it does not have `address`.
fn may_have_address(host: &Host, address: &str) -> bool {
    facts(host).is_none_or(|facts| facts.addresses.is_empty() || facts.has_address(address))
}

/// Returns the address that a member's name resolves to. Migrations and API requests from other members use that
/// address, regardless of how the controller reaches the host.
fn member_address(host: &Host, conf_node: &ClusterNode) -> Option<String> {
    let Some(facts) = facts(host) else { return conf_node.address.clone() };
    // A reinstalled host that has a member's name is not a member.
    facts.cluster.as_ref()?;
    let (announced, resolved) = (facts.pmxcfs.address.iter(), &facts.name_addresses);
    let mut candidates =
        announced.clone().filter(|address| resolved.contains(address)).chain(resolved).chain(announced);
    candidates.find(|address| facts.has_address(address)).cloned()
}

/// Returns the new node's address in the network that the members use. Returns `default_address` if it is already in
/// that network, or if the node has no address in that network.
fn address_in_member_network<'m>(
    host: &Host,
    default_address: String,
    members: impl Iterator<Item = &'m String> + Clone,
) -> String {
    let is_in_member_network = |local: &&Address| {
        Network::containing(&local.address, local.prefix)
            .is_some_and(|network| members.clone().any(|other| network.contains(other)))
    };
    let matching: Vec<&Address> =
        facts(host).iter().flat_map(|facts| &facts.addresses).filter(is_in_member_network).collect();
    match matching.first() {
        Some(first) if !matching.iter().any(|local| addresses_equal(&local.address, &default_address)) => {
            first.address.clone()
        }
        _ => default_address,
    }
}

fn is_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}

/// Looks up a node by any of its names, ignoring case: the node name, a fully qualified name, the inventory name or an
/// address. Returns the node name, or an error that lists the known nodes.
pub fn find(query: &str, nodes: &[DesiredNode], conf_nodes: &[ConfNode]) -> Result<String, String> {
    let short_name = if is_address(query) { query } else { node_name(query) };
    let matches_name = |name: &str| name.eq_ignore_ascii_case(query) || name.eq_ignore_ascii_case(short_name);
    let matches_address = |address: &str| addresses_equal(address, query);
    let desired = nodes.iter().find(|node| {
        matches_name(&node.name)
            || node.host.as_deref().is_some_and(|host| host.eq_ignore_ascii_case(query))
            || matches_address(&node.address)
            || node.addresses().values().any(|address| matches_address(address))
    });
    let member = || {
        conf_nodes.iter().find(|node| {
            matches_name(&node.name) || node.links.values().any(|address| matches_address(address))
        })
    };
    if let Some(name) = desired.map(|node| &node.name).or_else(|| member().map(|node| &node.name)) {
        return Ok(name.clone());
    }
    let mut names: Vec<String> = nodes.iter().map(DesiredNode::describe).collect();
    names.extend(
        conf_nodes
            .iter()
            .filter(|node| !nodes.iter().any(|desired| desired.name == node.name))
            .map(|node| node.name.clone()),
    );
    Err(format!("there is no node {query:?}: the nodes are {}", names.join(", ")))
}

#[cfg(test)]
mod tests;
