//! Chooses each node's link addresses if the inventory specifies a network for a link instead of addresses.

use std::collections::BTreeMap;

use anyhow::{Context, anyhow};
use formats::corosync_conf::LinkAddress;
use formats::corosync_conf::MAX_LINK;
use formats::facts::ClusterConfig;
use formats::inventory::DesiredNode;
use formats::network::Network;
use serde_json::{Map, Value};

use super::{Request, refusal};

/// Parses the `link_networks` option into link numbers and networks.
pub(crate) fn parse_networks(option: Option<Map<String, Value>>) -> anyhow::Result<Vec<(u8, Network)>> {
    let parse_entry = |(number, network): (String, Value)| {
        let link = number.parse().ok().filter(|number| *number <= MAX_LINK);
        let link = link.with_context(|| {
            format!("option \"link_networks\" has the invalid link number {number:?}: use a number from 0 to {MAX_LINK}")
        })?;
        let network = network.as_str().unwrap_or_default().parse();
        Ok((link, network.map_err(|error| anyhow!("option \"link_networks\": link {link}: {error:#}"))?))
    };
    option.unwrap_or_default().into_iter().map(parse_entry).collect()
}

/// Assigns links to each node. Refuses a node that has no address, or more than one, in a link's network.
pub(super) fn choose(request: &mut Request, decisions: &mut super::Decisions) {
    let networks = request.link_networks.clone();
    if networks.is_empty() {
        return;
    }
    for node in &mut request.nodes {
        match links_of(node, &networks) {
            Ok(links) => node.links = Some(links),
            Err(reason) => {
                decisions.insert(node.name.clone(), refusal(reason));
            }
        }
    }
    // A node that could not be inspected has no known addresses, but a member's configuration may contain them.
    let configured_links: Vec<(String, BTreeMap<u8, String>)> = request
        .nodes
        .iter()
        .filter_map(|node| node.facts()?.cluster.as_ref())
        .filter(|cluster| cluster.name == request.cluster_name)
        .flat_map(|cluster| cluster.nodes.iter().map(|node| (node.name.clone(), node.links.clone())))
        .collect();
    for node in request.nodes.iter_mut().filter(|node| node.facts().is_none()) {
        if let Some((_, addresses)) = configured_links.iter().find(|(name, _)| *name == node.name) {
            let links = addresses.iter().map(|(number, address)| LinkAddress {
                number: *number,
                address: address.clone(),
                priority: None,
            });
            node.links = Some(links.collect());
        }
    }
}

/// Returns the nodes whose link addresses are all known. If the inventory specifies the addresses, that includes every
/// node.
pub(super) fn nodes_with_known_links(request: &Request) -> Vec<DesiredNode> {
    let is_known = |node: &&DesiredNode| {
        let links = node.addresses();
        request.link_networks.iter().all(|(number, _)| links.contains_key(number))
    };
    request.nodes.iter().filter(is_known).cloned().collect()
}

/// Returns a note on how to add link 0 if the cluster lacks it. Such a cluster works, but may have one link fewer than
/// its inventory specifies.
pub(super) fn missing_link0_note(cluster: &ClusterConfig) -> Option<String> {
    let links: Vec<u8> = cluster.nodes.first()?.links.keys().copied().collect();
    (!links.is_empty() && !links.contains(&0)).then(|| {
        format!(
            "the cluster has no link 0, only {links:?}: this is left unchanged, and new nodes join with the same \
             links. To add link 0, set pve_link0 and run sddc.pve.links"
        )
    })
}

/// Returns a node's links, using the node's address in each of `networks`. An address that the inventory specifies for
/// a link takes precedence.
pub(crate) fn links_of(node: &DesiredNode, networks: &[(u8, Network)]) -> Result<Vec<LinkAddress>, String> {
    let mut links: Vec<LinkAddress> = node.links.clone().unwrap_or_default();
    // The node's own address is only the default for link 0, so a network specified for that link overrides it.
    links.retain(|link| {
        link.address != node.address || !networks.iter().any(|(number, _)| *number == link.number)
    });
    let Some(facts) = node.facts() else { return Ok(links) };
    for (number, network) in networks {
        if links.iter().any(|link| link.number == *number) {
            continue;
        }
        let candidates: Vec<&str> = facts
            .addresses
            .iter()
            .map(|own_address| own_address.address.as_str())
            .filter(|address| network.contains(address))
            .collect();
        match candidates.as_slice() {
            [address] => {
                links.push(LinkAddress { number: *number, address: (*address).to_owned(), priority: None });
            }
            [] => {
                let all_addresses: Vec<&str> =
                    facts.addresses.iter().map(|own_address| own_address.address.as_str()).collect();
                return Err(format!(
                    "it has no address in {network}, the network of link {number} (its addresses are {}): configure \
                     an address in that network, or correct the network",
                    all_addresses.join(", ")
                ));
            }
            several => {
                return Err(format!(
                    "it has several addresses in {network}, the network of link {number} ({}): specify which one to \
                     use",
                    several.join(", ")
                ));
            }
        }
    }
    links.sort_by_key(|link| link.number);
    Ok(links)
}
