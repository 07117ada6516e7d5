//! Predicts which nodes keep quorum after the loss of a node or of a network. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use formats::corosync_conf::ConfNode;
use formats::facts::{NodeFacts, Quorum};
use formats::network::Network;
use formats::votequorum::{self, Options};
use observe::membership_state::MembershipState;

/// The votes of a cluster, and the networks over which its nodes see each other.
#[derive(Clone, Debug, Default)]
pub struct Votes {
    pub(crate) membership: MembershipState,
    /// The online nodes that do not get the vote of the quorum device. Each node counts it only if it gets it itself.
    pub without_device: BTreeSet<String>,
    pub(crate) networks: Vec<CorosyncNetwork>,
    /// The links that are down now, each with the names of the nodes at its ends.
    down_links: BTreeSet<(u8, [String; 2])>,
    /// The network of the QNetd host, if this node is in it. Otherwise the route to that host is unknown.
    device_network: Option<Network>,
}

/// A network that carries corosync links.
#[derive(Clone, Debug)]
pub(crate) struct CorosyncNetwork {
    pub(crate) name: String,
    /// `None` if the links are given by host names.
    pub(crate) network: Option<Network>,
    /// The links that end in this network, each with the name of the node at that end.
    ends: BTreeSet<(u8, String)>,
}

impl Votes {
    /// Adds the networks as the node with these facts sees them. An address outside its own networks is reached through
    /// the network that the node itself uses for that link.
    pub(crate) fn with_networks(mut self, facts: &NodeFacts, qnetd_host: Option<&str>) -> Self {
        let nodes = &self.membership.nodes;
        let own = nodes.iter().find(|node| node.name == facts.node).filter(|_| nodes.len() > 1);
        let Some(own) = own else { return self };
        let mut networks: BTreeMap<String, CorosyncNetwork> = BTreeMap::new();
        for node in nodes {
            for (number, address) in &node.links {
                let network =
                    network_of(facts, address).or_else(|| network_of(facts, own.links.get(number)?));
                let name = network.as_ref().map_or_else(|| format!("link {number}"), Network::to_string);
                let empty = CorosyncNetwork { name: name.clone(), network, ends: BTreeSet::new() };
                networks.entry(name).or_insert(empty).ends.insert((*number, node.name.clone()));
            }
        }
        for link in &facts.links {
            let is_down = |node: &&ConfNode| {
                link.peers.iter().any(|peer| peer.nodeid == node.nodeid && !peer.connected)
            };
            let peers = nodes.iter().filter(is_down);
            self.down_links.extend(peers.map(|peer| (link.number, pair(&own.name, &peer.name))));
        }
        self.networks = networks.into_values().collect();
        self.device_network = qnetd_host.and_then(|host| network_of(facts, host));
        self
    }

    /// Assumes that every link works.
    pub(crate) fn repair_links(&mut self) {
        self.down_links.clear();
    }

    /// Calculates the votes that corosync would report.
    pub(crate) fn quorum(&self) -> Quorum {
        let nodes = &self.membership.nodes;
        let online = self.membership.online_nodes();
        let options = self.options(self.without_device.is_empty());
        Quorum {
            quorate: self.membership.is_quorate,
            expected_votes: options.expected(nodes),
            total_votes: votequorum::votes(online.iter().copied()) + options.device_votes(nodes),
            quorum: options.quorum(nodes, online.len()),
            members: online.iter().map(|node| node.nodeid).collect(),
        }
    }

    /// Returns the names of the nodes that are online.
    pub fn online(&self) -> impl Iterator<Item = &str> {
        self.membership.online_nodes().into_iter().map(|node| node.name.as_str())
    }

    /// Returns whether the other nodes keep quorum without this one.
    pub fn is_quorate_without(&self, lost: &str) -> bool {
        self.is_quorate(&self.online().filter(|name| *name != lost).collect::<Vec<_>>())
    }

    /// Returns whether these nodes keep quorum when they lose the others.
    pub fn is_quorate(&self, partition: &[&str]) -> bool {
        self.is_quorate_with(partition, partition.iter().all(|name| !self.without_device.contains(*name)))
    }

    fn is_quorate_with(&self, partition: &[&str], has_device: bool) -> bool {
        let online = self.membership.online_nodes();
        let remaining: Vec<&ConfNode> =
            online.iter().copied().filter(|node| partition.contains(&node.name.as_str())).collect();
        self.membership.is_quorate
            && !remaining.is_empty()
            && self.options(has_device).is_quorate(&self.membership.nodes, &online, &remaining)
    }

    /// A quorum device counts towards the expected votes even if it is not voting.
    fn options(&self, has_device: bool) -> Options {
        let MembershipState { options, nodes, .. } = &self.membership;
        let device = if has_device { options.device } else { options.device.map(|_| Some(0)) };
        Options { expected_votes: Some(options.expected(nodes)), device, ..options.clone() }
    }

    /// Returns how many nodes can fail at once, whichever they are.
    pub(crate) fn tolerated_failures(&self) -> usize {
        let online = self.membership.online_nodes();
        self.options(self.without_device.is_empty()).tolerated_failures(&self.membership.nodes, &online)
    }

    /// Returns the nodes that keep quorum without a network, or `None` if that cannot be predicted.
    pub(crate) fn quorate_without(&self, lost: &CorosyncNetwork) -> Option<Vec<&str>> {
        let online = self.membership.online_nodes();
        let reachable_from = |node: &ConfNode| -> Vec<&ConfNode> {
            online.iter().copied().filter(|other| self.are_connected(node, other, lost)).collect()
        };
        let partitions: Vec<Vec<&ConfNode>> = online.iter().map(|node| reachable_from(node)).collect();
        // If a node sees two others that do not see each other, corosync's membership is unstable.
        let is_closed = |partition: &Vec<&ConfNode>| {
            let of_members = online.iter().zip(&partitions).filter(|(node, _)| partition.contains(node));
            of_members.into_iter().all(|(_, other)| other == partition)
        };
        if !partitions.iter().all(is_closed) {
            return None;
        }
        // Both algorithms of corosync-qnetd prefer the largest partition, and then the lowest node ID.
        let rank = |partition: &&Vec<&ConfNode>| {
            let lowest_id = partition.iter().map(|node| node.nodeid).min();
            (votequorum::votes(partition.iter().copied()), std::cmp::Reverse(lowest_id))
        };
        let names = |partition: &Vec<&'_ ConfNode>| -> Vec<&str> {
            self.online().filter(|name| partition.iter().any(|node| node.name == *name)).collect()
        };
        if let Some(quorate) = partitions.iter().map(names).find(|names| self.is_quorate_with(names, false)) {
            return Some(quorate);
        }
        let largest = names(partitions.iter().max_by_key(rank)?);
        if !self.is_quorate(&largest) {
            return Some(Vec::new());
        }
        let reaches_device = Some(self.device_network.as_ref()?) != lost.network.as_ref();
        Some(if reaches_device { largest } else { Vec::new() })
    }

    fn are_connected(&self, one: &ConfNode, other: &ConfNode, lost: &CorosyncNetwork) -> bool {
        let is_up = |number: &u8| {
            [one, other].iter().all(|node| !lost.ends.contains(&(*number, node.name.clone())))
                && !self.down_links.contains(&(*number, pair(&one.name, &other.name)))
        };
        one.name == other.name
            || one.links.keys().filter(|number| other.links.contains_key(number)).any(is_up)
    }

    /// Says how the other nodes could keep quorum without this one.
    pub fn remedy(&self, lost: &str) -> String {
        let MembershipState { nodes, has_qdevice, is_quorate, .. } = &self.membership;
        let offline = self.membership.offline_members();
        let lacking: Vec<&str> = self.without_device.iter().map(String::as_str).collect();
        let own_votes = nodes.iter().find(|node| node.name == lost).map_or(1, |node| node.votes);
        if !is_quorate {
            "run sddc.pve.recover, which shows the next step".to_owned()
        } else if !offline.is_empty() {
            format!("bring {} online", offline.join(", "))
        } else if !lacking.is_empty() {
            format!("run sddc.pve.qdevice, because the quorum device does not vote on {}", lacking.join(", "))
        } else if own_votes > 1 {
            format!(
                "add nodes, or give {lost} 1 vote instead of {own_votes} (quorum_votes in /etc/pve/corosync.conf)"
            )
        } else if nodes.len() == 2 && !has_qdevice {
            "add a quorum device (sddc.pve.qdevice) or a third node (sddc.pve.site)".to_owned()
        } else {
            "add nodes (sddc.pve.site)".to_owned()
        }
    }
}

impl From<MembershipState> for Votes {
    fn from(membership: MembershipState) -> Self {
        Self { membership, ..Self::default() }
    }
}

fn pair(one: &str, other: &str) -> [String; 2] {
    [one.min(other).to_owned(), one.max(other).to_owned()]
}

/// Returns the narrowest network of the node that contains an address.
fn network_of(facts: &NodeFacts, address: &str) -> Option<Network> {
    address.parse::<IpAddr>().ok()?;
    let containing = facts.addresses.iter().filter_map(|own| {
        Some((
            own.prefix,
            Network::containing(&own.address, own.prefix).filter(|network| network.contains(address))?,
        ))
    });
    containing.max_by_key(|(prefix, _)| *prefix).map(|(_, network)| network)
}
