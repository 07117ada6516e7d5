//! Links by network: which address of each node a link takes, where the inventory says the network and not the
//! addresses.

use std::collections::BTreeMap;

use anyhow::{Context, anyhow};
use formats::corosync_conf::MAX_LINK;
use formats::facts::ClusterConfig;
use formats::inventory::{WantedLink, WantedNode};
use formats::network::Network;
use serde_json::{Map, Value};

use super::{Request, refusal};

/// The networks of links as somebody has written them down.
pub(crate) fn networks(written: Option<Map<String, Value>>) -> anyhow::Result<Vec<(u8, Network)>> {
    let read = |(number, network): (String, Value)| {
        let link = number.parse().ok().filter(|number| *number <= MAX_LINK);
        let link = link.with_context(|| {
            format!("option \"link_networks\" has link {number:?}: links are 0 to {MAX_LINK}")
        })?;
        let network = network.as_str().unwrap_or_default().parse();
        Ok((link, network.map_err(|error| anyhow!("option \"link_networks\": link {link}: {error:#}"))?))
    };
    written.unwrap_or_default().into_iter().map(read).collect()
}

/// Gives each node its links; returns who has no address, or more than one, in a network.
pub(super) fn choose(request: &mut Request, decided: &mut super::Decided) {
    let networks = request.link_networks.clone();
    if networks.is_empty() {
        return;
    }
    for node in &mut request.nodes {
        match links_of(node, &networks) {
            Ok(links) => node.links = Some(links),
            Err(reason) => {
                decided.insert(node.name.clone(), refusal(reason));
            }
        }
    }
    // Nobody knows the addresses of a node that could not be looked at, but a member's configuration may.
    let listed: Vec<(String, BTreeMap<u8, String>)> = request
        .nodes
        .iter()
        .filter_map(|node| node.facts()?.cluster.as_ref())
        .filter(|cluster| cluster.name == request.cluster_name)
        .flat_map(|cluster| cluster.nodes.iter().map(|node| (node.name.clone(), node.links.clone())))
        .collect();
    for node in request.nodes.iter_mut().filter(|node| node.facts().is_none()) {
        if let Some((_, known)) = listed.iter().find(|(name, _)| *name == node.name) {
            let links = known.iter().map(|(number, address)| WantedLink {
                number: *number,
                address: address.clone(),
                priority: None,
            });
            node.links = Some(links.collect());
        }
    }
}

/// The nodes whose links are known: all, where the inventory gives the addresses.
pub(super) fn known(request: &Request) -> Vec<WantedNode> {
    let is_known = |node: &&WantedNode| {
        let links = node.addresses();
        request.link_networks.iter().all(|(number, _)| links.contains_key(number))
    };
    request.nodes.iter().filter(is_known).cloned().collect()
}

/// What a cluster without link 0 can do about it. It works, but has one link fewer than its inventory may say.
pub(super) fn missing_first(cluster: &ClusterConfig) -> Option<String> {
    let links: Vec<u8> = cluster.nodes.first()?.links.keys().copied().collect();
    (!links.is_empty() && !links.contains(&0)).then(|| {
        format!(
            "the cluster has no link 0, only {links:?}: it stays so, and new nodes join with the same links. To add link \
             0, set pve_link0 and run sddc.pve.links"
        )
    })
}

/// A link that the inventory gives an address stays as it is.
pub(crate) fn links_of(node: &WantedNode, networks: &[(u8, Network)]) -> Result<Vec<WantedLink>, String> {
    let mut links: Vec<WantedLink> = node.links.clone().unwrap_or_default();
    // Link 0 on the node's address is what is taken where nothing is said.
    links.retain(|link| {
        link.address != node.address || !networks.iter().any(|(number, _)| *number == link.number)
    });
    let Some(facts) = node.facts() else { return Ok(links) };
    for (number, network) in networks {
        if links.iter().any(|link| link.number == *number) {
            continue;
        }
        let own: Vec<&str> = facts
            .addresses
            .iter()
            .map(|own| own.address.as_str())
            .filter(|address| network.contains(address))
            .collect();
        match own.as_slice() {
            [address] => {
                links.push(WantedLink { number: *number, address: (*address).to_owned(), priority: None });
            }
            [] => {
                let all: Vec<&str> = facts.addresses.iter().map(|own| own.address.as_str()).collect();
                return Err(format!(
                    "it has no address in {network}, the network of link {number} (it has {}): configure one, or \
                     correct the network",
                    all.join(", ")
                ));
            }
            several => {
                return Err(format!(
                    "it has several addresses in {network}, the network of link {number}: {}: say which one",
                    several.join(", ")
                ));
            }
        }
    }
    links.sort_by_key(|link| link.number);
    Ok(links)
}
