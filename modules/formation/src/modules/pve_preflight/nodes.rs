//! Normalises the `nodes` option, which may contain full descriptions, names or addresses, or may be omitted. Missing
//! details of this node are taken from its facts. Performs no I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{anyhow, bail};
use formats::corosync_conf::LinkAddress;
use formats::facts::NodeFacts;
use formats::inventory::{DesiredNode, node_name};
use formats::network::Network;

use super::spec::Args;

/// The requested nodes, grouped by how much is known about them.
#[derive(Debug, Default)]
pub(super) struct Nodes {
    /// The nodes that have an address, and this node.
    pub with_address: Vec<DesiredNode>,
    /// The names or addresses of the remaining nodes, including this node if it was specified that way.
    pub without_address: Vec<String>,
    /// Whether all nodes were specified without an `address` field or links.
    pub has_only_names: bool,
}

/// Groups the requested nodes and fills in the details of this node. `own_name` is this node's name in the list.
pub(super) fn complete(
    requested: Vec<DesiredNode>,
    own_name: &str,
    links: &[LinkAddress],
    facts: &NodeFacts,
) -> Nodes {
    let mut nodes = Nodes::default();
    let is_local = |address: &str| facts.has_address(address);
    let mut own_address = None;
    for mut node in requested {
        if node.address.is_empty() {
            node.address = node.links().first().map(|link| link.address.clone()).unwrap_or_default();
        }
        if !node.address.is_empty() {
            nodes.with_address.push(node);
        } else if is_local(&node.name) {
            own_address = Some(node.name);
            nodes.without_address.push(own_name.to_owned());
        } else if node_name(&node.name).eq_ignore_ascii_case(own_name) {
            nodes.without_address.push(own_name.to_owned());
        } else {
            nodes.without_address.push(node.name);
        }
    }
    nodes.has_only_names = nodes.with_address.is_empty();
    if nodes.has_only_names || nodes.without_address.iter().any(|name| name == own_name) {
        let address = facts.name_addresses.iter().find(|address| is_local(address)).cloned().or(own_address);
        let this_node = |address| DesiredNode {
            name: own_name.to_owned(),
            address,
            links: configured_links(facts).or_else(|| (!links.is_empty()).then(|| links.to_vec())),
            ..DesiredNode::default()
        };
        nodes.with_address.extend(address.map(this_node));
    }
    nodes
}

/// Returns the links that the options `link0` to `link7` specify, each as an address or as a network.
pub(super) fn requested_links(args: &Args, facts: &NodeFacts) -> anyhow::Result<Vec<LinkAddress>> {
    let options = [
        &args.link0,
        &args.link1,
        &args.link2,
        &args.link3,
        &args.link4,
        &args.link5,
        &args.link6,
        &args.link7,
    ];
    let mut links = Vec::new();
    for (number, option) in (0..).zip(options) {
        let Some(text) = option.as_deref().map(str::trim).filter(|text| !text.is_empty()) else { continue };
        let invalid = || {
            anyhow!(
                "option \"link{number}\" is {text:?}: specify an IP address or a network, optionally followed by \
                 \",priority=\" and a whole number from 0 to 255"
            )
        };
        let mut link = LinkAddress::parse(number, text).ok_or_else(invalid)?;
        if link.address.parse::<IpAddr>().is_err() {
            let network: Network = link.address.parse().map_err(|_| invalid())?;
            let own: BTreeSet<&str> = facts
                .addresses
                .iter()
                .map(|own| own.address.as_str())
                .filter(|own| network.contains(own))
                .collect();
            let Some(&address) = own.first().filter(|_| own.len() == 1) else {
                bail!(
                    "node {:?} has {} addresses in {network}, the network of link {number}: configure exactly one, or set \
                     the option \"link{number}\" to an address",
                    facts.node,
                    own.len()
                );
            };
            link.address = address.to_owned();
        }
        links.push(link);
    }
    Ok(links)
}

/// Returns a member's links from corosync.conf, or `None` if a link address is a name, which is left to corosync to
/// resolve.
fn configured_links(facts: &NodeFacts) -> Option<Vec<LinkAddress>> {
    let entry = facts.cluster.as_ref()?.nodes.iter().find(|node| node.name == facts.node)?;
    let link = |(number, address): (&u8, &String)| {
        address.parse::<IpAddr>().ok()?;
        Some(LinkAddress { number: *number, address: address.clone(), priority: None })
    };
    entry.links.iter().map(link).collect()
}
