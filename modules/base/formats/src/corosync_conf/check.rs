//! Validates that corosync and Proxmox VE can start with a corosync.conf. pmxcfs silently accepts an invalid file,
//! which then breaks every tool, so a configuration with problems is never written.

use std::collections::{BTreeMap, BTreeSet};

use super::{CorosyncConf, MAX_LINK};

impl CorosyncConf {
    /// Returns all problems with the configuration. The list is empty if corosync would start with it, the cluster
    /// could not split into several quorate partitions, and Proxmox VE can parse it.
    pub fn problems(&self) -> Vec<String> {
        let mut problems = self.pve_syntax_errors.clone();
        match self.totem() {
            None => problems.push("the totem section is missing".to_owned()),
            Some(totem) => {
                for key in ["cluster_name", "version"] {
                    if totem.value(key).is_none() {
                        problems.push(format!("totem.{key} is missing"));
                    }
                }
                if self.config_version().is_none() {
                    problems.push("totem.config_version is missing or is not a number".to_owned());
                }
            }
        }
        self.check_nodes(&mut problems);
        self.check_links(&mut problems);
        problems.extend(self.quorum_options().problems(&self.nodes()));
        problems
    }

    /// Returns a message for each line that corosync accepts but the Proxmox VE parser rejects. Nodes can neither join
    /// nor leave until these lines are fixed.
    pub fn pve_syntax_errors(&self) -> &[String] {
        &self.pve_syntax_errors
    }

    fn check_nodes(&self, problems: &mut Vec<String>) {
        let nodes = self.nodes();
        if nodes.is_empty() {
            problems.push("the node list is empty".to_owned());
        }
        let (mut names, mut ids) = (BTreeSet::new(), BTreeMap::new());
        for node in &nodes {
            if !names.insert(&node.name) {
                problems.push(format!("node {:?} appears twice in the node list", node.name));
            }
            if node.nodeid == 0 {
                problems.push(format!("node {:?} has no node ID", node.name));
            } else if let Some(other) = ids.insert(node.nodeid, &node.name) {
                problems
                    .push(format!("nodes {other:?} and {:?} both have node ID {}", node.name, node.nodeid));
            }
        }
        let mut addresses = BTreeMap::new();
        for node in &nodes {
            for (number, address) in &node.links {
                if let Some(other) = addresses.insert(address, &node.name) {
                    problems.push(format!(
                        "address {address} of node {:?} on link {number} is already used by {other:?}",
                        node.name
                    ));
                }
            }
        }
    }

    /// Checks that all nodes have the same links and, if there are any interface sections, that each link has one.
    fn check_links(&self, problems: &mut Vec<String>) {
        let links: BTreeSet<u8> = self.links().iter().map(|link| link.number).collect();
        if links.is_empty() {
            problems.push("no link is configured".to_owned());
        }
        if let Some(number) = links.iter().find(|number| **number > MAX_LINK) {
            problems.push(format!("link {number} is out of range: corosync supports links 0 to {MAX_LINK}"));
        }
        for node in self.nodes() {
            let node_links: BTreeSet<u8> = node.links.keys().copied().collect();
            for number in links.difference(&node_links) {
                problems.push(format!("node {:?} has no address on link {number}", node.name));
            }
            for number in node_links.difference(&links) {
                problems.push(format!(
                    "node {:?} has an address on link {number}, but that link has no interface section",
                    node.name
                ));
            }
        }
    }
}
