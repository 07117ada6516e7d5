//! Offers a new link to members that cannot reach each other. A link is only offered if the plan of `links` accepts it.

use std::collections::BTreeSet;
use std::net::IpAddr;

use formats::corosync_conf::MAX_LINK;
use formats::inventory::DesiredNode;
use formats::network::{Network, addresses_equal};

use super::Problem;
use super::cluster::Cluster;
use crate::links::{Change, reconnect};

/// The playbook that adds the link.
pub(super) const PLAYBOOK: &str = "sddc.pve.links";

/// Makes a new link the next step, if the inventory has one or all members have an unused network in common.
pub(super) fn advise(problem: &mut Problem, cluster: &Cluster<'_>) {
    let nodes: Vec<_> = cluster.inventory.iter().map(|node| with_specified_links(node, cluster)).collect();
    let plan =
        |networks: &[(u8, Network)]| reconnect::plan(&cluster.conf.name, &nodes, networks).ok().flatten();
    if let Some(plan) = plan(&[]) {
        let changes: Vec<_> = plan.changes.iter().chain(&plan.later_changes).map(Change::to_string).collect();
        problem.hint = format!(
            "the inventory has a link that the cluster does not use yet, so apply it: {}. Guests keep running",
            changes.join(", ")
        );
        return problem.run_playbook(PLAYBOOK);
    }
    let numbers: BTreeSet<_> =
        cluster.conf.nodes.iter().flat_map(|entry| entry.links.keys().copied()).collect();
    let Some(free_number) = (1..=MAX_LINK).find(|number| !numbers.contains(number)) else { return };
    // `links` removes any link that is not specified, except for link 0.
    let existing = cluster.reference.links.iter().filter(|link| link.number != 0);
    let existing: Vec<_> =
        existing.filter_map(|link| Some((link.number, network_of(cluster, &link.address)?))).collect();
    let networks = |spare: Network| [existing.clone(), vec![(free_number, spare)]].concat();
    let mut spares = unused_networks(cluster);
    spares.retain(|spare| plan(&networks(*spare)).is_some_and(|plan| plan.later_changes.is_empty()));
    let Some((spare, others)) = spares.split_first() else { return };
    let others = match others.iter().map(Network::to_string).collect::<Vec<_>>().join(" or ") {
        others if others.is_empty() => others,
        others => format!(" (or {others})"),
    };
    problem.hint.push_str(&format!(
        ". If that takes time, add a link over {spare}{others}, and keep this setting in the inventory afterwards. \
         Guests keep running"
    ));
    let networks: Vec<_> =
        networks(*spare).iter().map(|(number, network)| format!("{number}: {network}")).collect();
    problem.run_playbook(format!("{PLAYBOOK} -e '{{pve_links: {{{}}}}}'", networks.join(", ")));
}

/// Returns a node as `links` sees it. Its link 0 is only a default if corosync.conf has no IP address for that link.
fn with_specified_links(node: &DesiredNode, cluster: &Cluster<'_>) -> DesiredNode {
    let link_0 = cluster.conf.node(&node.name).and_then(|entry| entry.links.get(&0));
    let has_link_0 = link_0.is_some_and(|address| address.parse::<IpAddr>().is_ok());
    let links = node.links.iter().flatten().filter(|link| link.number != 0 || has_link_0);
    DesiredNode { links: Some(links.cloned().collect()), address: String::new(), ..node.clone() }
}

fn network_of(cluster: &Cluster<'_>, address: &str) -> Option<Network> {
    let local = cluster.reference.addresses.iter().find(|local| addresses_equal(&local.address, address))?;
    Network::containing(address, local.prefix)
}

/// Returns the reference member's networks that no link uses, starting with the management network.
fn unused_networks(cluster: &Cluster<'_>) -> Vec<Network> {
    let own =
        cluster.inventory.iter().filter(|node| node.name == cluster.reference.node).map(|node| &node.address);
    let used = || cluster.members.iter().flat_map(|(facts, _)| &facts.links);
    let mut networks = Vec::new();
    for address in own.chain(cluster.reference.addresses.iter().map(|local| &local.address)) {
        let is_new = |network: &Network| {
            !networks.contains(network) && !used().any(|link| network.contains(&link.address))
        };
        let network = network_of(cluster, address).filter(is_new);
        networks.extend(network);
    }
    networks
}
