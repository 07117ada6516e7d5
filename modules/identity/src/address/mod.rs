//! Moves members to new management addresses. A node has both addresses while everything that refers to it is changed.

mod files;
pub mod firewall;
pub mod inspect;
pub mod interfaces;
pub mod plan;
pub mod steps;
pub(crate) mod vxlan;

use std::collections::BTreeMap;
use std::net::IpAddr;

use formats::corosync_conf::LinkAddress;
use formats::text;
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

/// The record of the moves that have begun. This is a stored format.
#[derive(Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct Record {
    pub moves: Vec<Move>,
    /// The links before the moves. While a link moves, corosync.conf may lack it or have a temporary one.
    pub links: MemberLinks,
}

/// The corosync links of each member, by node name.
pub type MemberLinks = BTreeMap<String, Vec<LinkAddress>>;

/// The change of one member's address.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct Move {
    /// The node name.
    pub node: String,
    pub from: Address,
    pub to: Address,
    /// Whether the node already had the new address. If so, the address stays if the change is cancelled.
    pub is_preconfigured: bool,
}

/// An address on an interface.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(deny_unknown_fields)]
pub struct Address {
    pub interface: String,
    pub ip: IpAddr,
    pub prefix: u8,
}

impl Address {
    /// Returns the address with its prefix length.
    pub fn cidr(&self) -> IpNet {
        IpNet::new(self.ip, self.prefix).unwrap_or(self.ip.into())
    }
}

impl Move {
    /// Whether the node leaves its network.
    pub fn changes_network(&self) -> bool {
        self.from.cidr().trunc() != self.to.cidr().trunc()
    }

    /// Whether an address in a file is the old address, or a network that no longer contains the node afterwards.
    fn is_affected(&self, found: &IpNet) -> bool {
        let is_left = found.contains(&self.from.ip) && !found.contains(&self.to.ip);
        found.addr() == self.from.ip || *found == found.trunc() && is_left
    }
}

/// Replaces the old addresses in a text with the new ones.
fn translate(moves: &[Move], text: &str) -> String {
    text::replace_addresses(text, |address, _| {
        moves.iter().find(|change| change.from.ip == address).map(|change| change.to.ip)
    })
}

#[cfg(test)]
pub(crate) fn example(node: &str, from: &str, to: &str) -> Move {
    let address = |text: &str| {
        let cidr: IpNet = text.parse().unwrap();
        Address { interface: "vmbr0".to_owned(), ip: cidr.addr(), prefix: cidr.prefix_len() }
    };
    Move { node: node.to_owned(), from: address(from), to: address(to), is_preconfigured: false }
}
