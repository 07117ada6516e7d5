//! Parsers for the cluster information that pmxcfs needs: the node list from corosync's configuration map, and quorum
//! and membership from corosync-quorumtool. The formats were captured from corosync 3.1.10.

use std::collections::{BTreeMap, BTreeSet};

/// The cluster as defined in corosync's configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterInfo {
    pub name: String,
    pub version: u64,
    /// Node IDs by node name.
    pub nodes: BTreeMap<String, u32>,
}

impl ClusterInfo {
    /// Parses the output of `corosync-cmapctl`. Returns `None` while the map is incomplete.
    pub fn from_cmap(text: &str) -> Option<ClusterInfo> {
        let values: BTreeMap<&str, &str> = text
            .lines()
            .filter_map(|line| {
                let (key, value) = line.split_once(") = ")?;
                Some((key.split(' ').next()?, value.trim()))
            })
            .collect();
        let mut info = ClusterInfo {
            name: (*values.get("totem.cluster_name")?).to_owned(),
            version: values.get("totem.config_version")?.parse().ok()?,
            nodes: BTreeMap::new(),
        };
        for (key, value) in &values {
            let Some(position) = key.strip_circumfix("nodelist.node.", ".name") else {
                continue;
            };
            let id = values.get(format!("nodelist.node.{position}.nodeid").as_str())?;
            info.nodes.insert((*value).to_owned(), id.parse().ok()?);
        }
        Some(info)
    }
}

/// A snapshot of quorum and membership.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumView {
    pub is_quorate: bool,
    pub members: BTreeSet<u32>,
}

impl QuorumView {
    /// Parses the output of `corosync-quorumtool -s`. Returns `None` if corosync did not respond.
    pub fn from_quorumtool(text: &str) -> Option<QuorumView> {
        let quorate = text.lines().find_map(|line| line.strip_prefix("Quorate:"))?;
        let list = text.lines().skip_while(|line| !line.trim_start().starts_with("Nodeid")).skip(1);
        let members = list.filter_map(|line| line.split_whitespace().next()?.parse().ok()).collect();
        Some(QuorumView { is_quorate: quorate.trim() == "Yes", members })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_list_is_parsed_from_the_configuration_map() {
        let text = "nodelist.local_node_pos (u32) = 0\nnodelist.node.0.name (str) = pve1\nnodelist.node.0.nodeid (u32) = 1\nnodelist.node.0.quorum_votes (u32) = 1\nnodelist.node.1.name (str) = pve2\nnodelist.node.1.nodeid (u32) = 7\ntotem.cluster_name (str) = oracle\ntotem.config_version (u64) = 4\n";
        let info = ClusterInfo::from_cmap(text).unwrap();
        assert_eq!((info.name.as_str(), info.version), ("oracle", 4));
        assert_eq!(info.nodes, BTreeMap::from([("pve1".to_owned(), 1), ("pve2".to_owned(), 7)]));
        assert_eq!(ClusterInfo::from_cmap("totem.version (u32) = 2\n"), None);
    }

    #[test]
    fn quorum_and_members_are_parsed_from_quorumtool() {
        let text = "Quorum information\nQuorate:          No\nVotequorum information\nMembership information\n    Nodeid      Votes Name\n         1          1 pve1 (local)\n         3          1 pve3\n";
        let view = QuorumView::from_quorumtool(text);
        assert_eq!(view, Some(QuorumView { is_quorate: false, members: BTreeSet::from([1, 3]) }));
        assert_eq!(QuorumView::from_quorumtool("Cannot initialize CMAP service\n"), None);
    }
}
