//! Locates the links that are down, for both `check` and `recover`. A failed link is reported from both ends, and by
//! every peer, so the cause is the node that all of the reports have in common.

use std::collections::BTreeSet;

use formats::facts::NodeFacts;

/// The links that are down between running nodes.
#[derive(Debug)]
pub struct FailedLinks {
    /// Says which links are down, and where.
    pub finding: String,
    /// The node that all failures have in common, or else all nodes at their ends.
    pub nodes: BTreeSet<String>,
}

impl FailedLinks {
    /// Collects the failures that `reporters` see towards the peers for which `is_running` holds.
    pub fn find(reporters: &[&NodeFacts], is_running: impl Fn(&str) -> bool) -> Option<Self> {
        let (mut numbers, mut pairs) = (BTreeSet::new(), BTreeSet::new());
        for facts in reporters {
            for link in &facts.links {
                let is_down = |id: u32| link.peers.iter().any(|peer| peer.nodeid == id && !peer.connected);
                for peer in facts.cluster.iter().flat_map(|cluster| &cluster.nodes) {
                    if is_down(peer.nodeid) && peer.name != facts.node && is_running(&peer.name) {
                        numbers.insert(link.number.to_string());
                        pairs.insert([(&facts.node).min(&peer.name), (&facts.node).max(&peer.name)]);
                    }
                }
            }
        }
        let (links, verb) = match &Vec::from_iter(numbers)[..] {
            [] => return None,
            [number] => (format!("link {number}"), "is"),
            numbers => (format!("links {}", numbers.join(" and ")), "are"),
        };
        let ends: BTreeSet<_> = pairs.iter().flatten().map(|name| (*name).clone()).collect();
        let common: Vec<_> =
            ends.iter().filter(|name| pairs.iter().all(|pair| pair.contains(name))).collect();
        if let [node] = common[..] {
            return Some(Self {
                finding: format!("{links} on {node} {verb} down"),
                nodes: [node.clone()].into(),
            });
        }
        let pairs: Vec<_> = pairs.iter().map(|[first, second]| format!("{first} and {second}")).collect();
        Some(Self { finding: format!("{links} {verb} down between {}", pairs.join(", ")), nodes: ends })
    }
}
