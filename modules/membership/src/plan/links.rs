//! Chooses the link addresses that the inventory does not specify, from the link's network or from the existing cluster.

use std::collections::BTreeMap;
use std::net::IpAddr;

use formation::preflight::link_networks::{addresses_near, links_of};
use formats::corosync_conf::LinkAddress;
use formats::facts::{ClusterConfig, NodeFacts};
use formats::inventory::{self, DesiredNode};
use formats::network::addresses_equal;

use super::{Request, refusal};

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

/// Returns the contradictions in the inventory. Only a new cluster needs the same links to be specified for all nodes,
/// because [`complete`] adds those of an existing one.
pub(super) fn inventory_problems(request: &Request) -> Vec<String> {
    let is_known = |node: &&DesiredNode| {
        let links = node.addresses();
        request.link_networks.iter().all(|(number, _)| links.contains_key(number))
    };
    let mut problems =
        inventory::problems(&request.nodes.iter().filter(is_known).cloned().collect::<Vec<_>>());
    if existing_cluster(request).is_some() {
        problems.retain(|problem| !problem.ends_with("all nodes need the same links"));
    }
    problems
}

fn existing_cluster(request: &Request) -> Option<&ClusterConfig> {
    let clusters = request.nodes.iter().filter_map(|node| node.facts()?.cluster.as_ref());
    clusters
        .filter(|cluster| cluster.name == request.cluster_name)
        .max_by_key(|cluster| cluster.config_version)
}

/// Gives each node the links of the existing cluster that the inventory does not specify. A member keeps its address,
/// and any other node takes its own address in the link's network, or is refused.
pub(super) fn complete(request: &mut Request, decisions: &mut super::Decisions) {
    let member_links = member_links(request);
    for node in &mut request.nodes {
        let mut links = node.links();
        // A node for which the inventory specifies no links has link 0 by default.
        if member_links.first_key_value().is_some_and(|(number, _)| *number != 0)
            && matches!(&links[..], [link] if link.number == 0 && link.address == node.address)
        {
            links.clear();
        }
        for (number, members) in &member_links {
            if links.iter().any(|link| link.number == *number) {
                continue;
            }
            let address = match (members.get(&node.name), node.facts()) {
                (Some(address), None) => Ok(address.clone()),
                (Some(address), Some(facts)) if facts.cluster.is_some() || facts.has_address(address) => {
                    Ok(address.clone())
                }
                (None, Some(facts)) if facts.cluster.is_some() => continue,
                (None, None) => continue,
                (_, Some(facts)) => own_address(facts, *number, members, &links),
            };
            match address {
                Ok(address) => links.push(LinkAddress { number: *number, address, priority: None }),
                Err(reason) => _ = decisions.entry(node.name.clone()).or_insert(refusal(reason)),
            }
        }
        if !links.is_empty() && links != node.links() {
            links.sort_by_key(|link| link.number);
            node.links = Some(links);
        }
    }
}

/// Returns the members' IP addresses on each link of the existing cluster. For a link that is configured by name, they
/// are those that the members' corosync reports.
fn member_links(request: &Request) -> BTreeMap<u8, BTreeMap<String, String>> {
    let mut links = BTreeMap::<u8, BTreeMap<String, String>>::new();
    for entry in existing_cluster(request).iter().flat_map(|cluster| &cluster.nodes) {
        let facts =
            request.nodes.iter().filter(|node| node.name == entry.name).filter_map(DesiredNode::facts);
        for (number, configured) in &entry.links {
            let running = facts.clone().flat_map(|facts| &facts.links).filter(|link| link.number == *number);
            let mut addresses = std::iter::once(configured).chain(running.map(|link| &link.address));
            let address = addresses.find(|address| address.parse::<IpAddr>().is_ok());
            links
                .entry(*number)
                .or_default()
                .extend(address.map(|address| (entry.name.clone(), address.clone())));
        }
    }
    links
}

/// Returns a node's only address in the network in which `members` have this link, apart from those of its `links`.
fn own_address(
    facts: &NodeFacts,
    number: u8,
    members: &BTreeMap<String, String>,
    links: &[LinkAddress],
) -> Result<String, String> {
    let mut candidates = addresses_near(facts, &members.values().collect::<Vec<_>>());
    candidates.retain(|candidate| !links.iter().any(|link| addresses_equal(&link.address, candidate)));
    let example = members.iter().next().map(|(name, address)| format!(", on which {name} has {address}"));
    let network = format!("the network of the cluster's link {number}{}", example.unwrap_or_default());
    match candidates[..] {
        [address] => Ok(address.to_owned()),
        [] => Err(format!(
            "it has no address in {network}: configure one (see sddc.pve.network), or set its pve_link{number} if the \
             link is routed"
        )),
        _ => Err(format!(
            "it has several addresses ({}) in {network}: set its pve_link{number} to one of them",
            candidates.join(", ")
        )),
    }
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
