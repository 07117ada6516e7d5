//! Checks that the members use the same network on each corosync link.

use std::collections::{BTreeMap, BTreeSet};

use formation::preflight::link_networks::{mismatches, shared_network};
use formats::facts::{ClusterNode, NodeFacts};
use formats::finding::Finding;
use formats::network::{Network, addresses_equal};

use super::Subject;

/// Reports links that connect two networks, and links that share one. The finding is the same on every member that has
/// an address in these networks.
pub(super) fn link_networks(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let Subject { facts, cluster, .. } = subject;
    facts.ensure_known(&["addresses"])?;
    let Some(own) =
        cluster.nodes.iter().find(|node| node.name == facts.node).filter(|_| cluster.nodes.len() > 1)
    else {
        return Finding::skipped("there is no other member");
    };
    let repeats_address =
        |node: &ClusterNode| node.links.values().collect::<BTreeSet<_>>().len() < node.links.len();
    if cluster.nodes.iter().any(repeats_address) {
        return Finding::skipped("a node has the same address on two links, which config-current reports");
    }
    let others = cluster.nodes.iter().filter(|node| node.name != own.name);
    let mut mismatched: Vec<u8> = others
        .flat_map(|other| mismatches(facts, &own.links, &other.links))
        .map(|mismatch| mismatch.number)
        .collect();
    mismatched.sort_unstable();
    mismatched.dedup();
    if !mismatched.is_empty() {
        let findings: Vec<String> =
            mismatched.iter().map(|number| describe(facts, &cluster.nodes, *number)).collect();
        let finding = format!("{}, so the loss of either network can cost quorum", findings.join("; "));
        return Finding::failed(finding, remedy(facts, &cluster.nodes));
    }
    if let Some(shared) = shared_network(facts, &own.links) {
        return Finding::warned(shared, "move one of them to a separate network with sddc.pve.links");
    }
    Finding::passed("no link connects two networks")
}

/// Returns the network of this node that contains an address.
fn network_of(facts: &NodeFacts, address: &str) -> Option<Network> {
    let networks = facts.addresses.iter().filter_map(|own| Network::containing(&own.address, own.prefix));
    networks
        .filter(|network| network.contains(address))
        .reduce(|wide, other| if wide.covers(&other) { other } else { wide })
}

fn describe(facts: &NodeFacts, nodes: &[ClusterNode], number: u8) -> String {
    let mut users = BTreeMap::<String, Vec<&str>>::new();
    for node in nodes {
        let Some(address) = node.links.get(&number) else { continue };
        let network =
            network_of(facts, address).map_or_else(|| address.clone(), |network| network.to_string());
        users.entry(network).or_default().push(&node.name);
    }
    let parts: Vec<String> =
        users.iter().map(|(network, names)| format!("{network} on {}", names.join(", "))).collect();
    format!("link {number} uses {}", parts.join(" but "))
}

/// Returns the command that gives every member the networks of the first one. If there is only one link, a member that has
/// it outside the management network takes precedence, because that is no default.
fn remedy(facts: &NodeFacts, nodes: &[ClusterNode]) -> String {
    let is_dedicated = |node: &&ClusterNode| {
        let is_other =
            |management: &String| node.links.values().all(|link| !addresses_equal(link, management));
        node.links.len() == 1 && node.address.as_ref().is_some_and(is_other)
    };
    let model = nodes.iter().find(is_dedicated).or(nodes.first());
    let entry = |(number, address): (&u8, &String)| {
        Some(format!("\"{number}\": \"{}\"", network_of(facts, address)?))
    };
    match model.and_then(|model| model.links.iter().map(entry).collect::<Option<Vec<_>>>()) {
        Some(entries) => format!(
            "remove any pve_link0 to pve_link7 that say otherwise, and run sddc.pve.links -e '{{\"pve_links\": {{{}}}}}'",
            entries.join(", ")
        ),
        None => "set each node's pve_link0 and further links to addresses in the same networks, and run sddc.pve.links".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use formats::facts::Address;

    use super::*;

    fn advice(links: &[&[&str]]) -> String {
        let address =
            |text: &str| Address { interface: "eno1".into(), address: text.into(), prefix: 24, mtu: None };
        let facts =
            NodeFacts { addresses: vec![address("10.1.0.1"), address("10.2.0.1")], ..NodeFacts::default() };
        let node = |(id, links): (u32, &&[&str])| ClusterNode {
            links: (0..).zip(links.iter().map(|link| (*link).to_owned())).collect(),
            address: Some(format!("10.1.0.{id}")),
            ..ClusterNode::default()
        };
        remedy(&facts, &(1..).zip(links).map(node).collect::<Vec<_>>())
    }

    #[test]
    fn remedy_keeps_the_dedicated_network_and_every_link() {
        assert!(
            advice(&[&["10.1.0.1"], &["10.2.0.2"], &["10.1.0.3"]])
                .ends_with(r#"-e '{"pve_links": {"0": "10.2.0.0/24"}}'"#)
        );
        let crossed = advice(&[&["10.2.0.1", "10.1.0.1"], &["10.1.0.2", "10.2.0.2"]]);
        assert!(
            crossed.ends_with(r#"-e '{"pve_links": {"0": "10.2.0.0/24", "1": "10.1.0.0/24"}}'"#),
            "{crossed}"
        );
    }
}
