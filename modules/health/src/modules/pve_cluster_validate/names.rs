//! Nodes as an inventory calls them, by the names that the cluster has for them. Pure.

use formats::corosync_conf::ConfNode;
use formats::inventory::node_name;
use formats::network::addresses_equal;
use formats::pmxcfs::Members;

/// The node that a name with or without its domain, or one of its addresses, stands for; else the word itself.
pub(super) fn listed_as(word: &str, listed: &[ConfNode], members: Option<&Members>) -> String {
    let is_at = |node: &&ConfNode| {
        let own = members.and_then(|members| members.nodelist.get(&node.name)?.ip.as_ref());
        node.links.values().chain(own).any(|address| addresses_equal(address, word))
    };
    let is_address = word.parse::<std::net::IpAddr>().is_ok();
    let name = if is_address { word } else { node_name(word) };
    let found =
        listed.iter().find(|node| node.name.eq_ignore_ascii_case(name)).or_else(|| listed.iter().find(is_at));
    found.map_or(name, |node| &node.name).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_found_by_name_domain_and_address() {
        let listed = [ConfNode {
            name: "pve1".into(),
            links: [(0, "10.89.0.11".into())].into(),
            ..ConfNode::default()
        }];
        let members = r#"{"nodename": "pve1", "version": 3, "nodelist": {"pve1": {"id": 1, "online": 1, "ip": "10.88.0.11"}}}"#;
        let members = Members::parse(members).unwrap();
        let words =
            ["pve1", "PVE1.example.org", "10.89.0.11", "10.88.0.11", "pve2.example.org", "10.88.0.12"];
        assert_eq!(
            words.map(|word| listed_as(word, &listed, Some(&members))),
            ["pve1", "pve1", "pve1", "pve1", "pve2", "10.88.0.12"]
        );
    }
}
