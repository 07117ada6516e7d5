//! Maps the names and addresses used in an inventory to the cluster's node names. This module performs no I/O.

use formats::corosync_conf::ConfNode;
use formats::inventory::node_name;
use formats::network::addresses_equal;
use formats::pmxcfs::Members;

/// Returns the name of the node that `input` refers to, which may be a short name, an FQDN or an address. If no node
/// matches, tries the `alias` of an inventory name in the same way, and otherwise returns `input` without its domain.
pub(super) fn resolve(
    input: &str,
    alias: Option<&str>,
    nodes: &[ConfNode],
    members: Option<&Members>,
) -> String {
    let listed = find(input, nodes, members).or_else(|| find(alias?, nodes, members));
    listed.map_or(without_domain(input), |node| &node.name).to_owned()
}

fn find<'a>(input: &str, nodes: &'a [ConfNode], members: Option<&Members>) -> Option<&'a ConfNode> {
    let has_address = |node: &&ConfNode| {
        let announced_address = members.and_then(|members| members.nodelist.get(&node.name)?.ip.as_ref());
        node.links.values().chain(announced_address).any(|address| addresses_equal(address, input))
    };
    let name = without_domain(input);
    nodes.iter().find(|node| node.name.eq_ignore_ascii_case(name)).or_else(|| nodes.iter().find(has_address))
}

fn without_domain(input: &str) -> &str {
    if input.parse::<std::net::IpAddr>().is_ok() { input } else { node_name(input) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_found_by_name_fqdn_or_address() {
        let nodes = [ConfNode {
            name: "pve1".into(),
            links: [(0, "10.89.0.11".into())].into(),
            ..ConfNode::default()
        }];
        let members = r#"{"nodename": "pve1", "version": 3, "nodelist": {"pve1": {"id": 1, "online": 1, "ip": "10.88.0.11"}}}"#;
        let members = Members::parse(members).unwrap();
        let inputs =
            ["pve1", "PVE1.example.org", "10.89.0.11", "10.88.0.11", "pve2.example.org", "10.88.0.12"];
        assert_eq!(
            inputs.map(|input| resolve(input, None, &nodes, Some(&members))),
            ["pve1", "pve1", "pve1", "pve1", "pve2", "10.88.0.12"]
        );
    }
}
