//! The option `nodes` as people write it: descriptions, names, addresses, or nothing. What is missing of this node comes from its
//! facts. Pure.

use formats::facts::NodeFacts;
use formats::inventory::{WantedLink, WantedNode, node_name};
use formats::network::is_same;

/// The nodes, by how much is known of them.
#[derive(Debug, Default)]
pub(super) struct Nodes {
    /// Those with an address, and this one.
    pub described: Vec<WantedNode>,
    /// Names or addresses of the others, and of this one if it is among them.
    pub named: Vec<String>,
    /// No node came with an address.
    pub is_plain: bool,
}

/// `own` is this node's name among them.
pub(super) fn complete(written: Vec<WantedNode>, own: &str, facts: &NodeFacts) -> Nodes {
    let mut nodes = Nodes::default();
    let has = |address: &str| facts.addresses.iter().any(|local| is_same(&local.address, address));
    let mut own_address = None;
    for mut node in written {
        if node.address.is_empty() {
            node.address = node.links().first().map(|link| link.address.clone()).unwrap_or_default();
        }
        if !node.address.is_empty() {
            nodes.described.push(node);
        } else if has(&node.name) {
            own_address = Some(node.name);
            nodes.named.push(own.to_owned());
        } else if node_name(&node.name).eq_ignore_ascii_case(own) {
            nodes.named.push(own.to_owned());
        } else {
            nodes.named.push(node.name);
        }
    }
    nodes.is_plain = nodes.described.is_empty();
    if nodes.is_plain || nodes.named.iter().any(|name| name == own) {
        let address = facts.name_addresses.iter().find(|address| has(address)).cloned().or(own_address);
        let this = |address| WantedNode {
            name: own.to_owned(),
            address,
            links: links(facts),
            ..WantedNode::default()
        };
        nodes.described.extend(address.map(this));
    }
    nodes
}

/// Those that a member has. A name as a link's address is corosync's to resolve.
fn links(facts: &NodeFacts) -> Option<Vec<WantedLink>> {
    let listed = facts.cluster.as_ref()?.nodes.iter().find(|node| node.name == facts.node)?;
    let link = |(number, address): (&u8, &String)| {
        address.parse::<std::net::IpAddr>().ok()?;
        Some(WantedLink { number: *number, address: address.clone(), priority: None })
    };
    listed.links.iter().map(link).collect()
}
