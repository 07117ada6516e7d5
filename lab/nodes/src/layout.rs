//! Defines all names and addresses that the lab uses.

use std::fmt;
use std::str::FromStr;
use std::sync::OnceLock;

use anyhow::{Error, Result, bail};

/// Default number of nodes in a lab.
pub const DEFAULT_NODES: u8 = 3;
/// Mount point of the store that the pmxcfs instances of all nodes share.
pub const SHARED_MOUNT: &str = "/var/lib/pve-lab/shared";
/// The file from which the emulator reads the factor for the measured Proxmox VE delays.
pub const DELAYS_FILE: &str = "/var/lib/pve-lab/delays";
/// The file from which the emulator reads the faults to simulate.
pub const FAULTS_FILE: &str = "/var/lib/pve-lab/faults.json";
/// The cluster name in the lab's inventory.
pub const CLUSTER: &str = "sddc-cluster";
/// The root password of every node.
pub const PASSWORD: &str = "Secret123!";

static NUMBER: OnceLock<u8> = OnceLock::new();

/// Selects the lab that this process works on, from 0 to 9. Each lab has its own networks, nodes and images.
pub fn select(number: u8) -> Result<()> {
    match number {
        0..=9 => NUMBER.set(number).or_else(|_| bail!("the lab has already been selected")),
        _ => bail!("there is no lab {number}: labs are numbered 0 to 9"),
    }
}

pub(crate) fn number() -> u8 {
    NUMBER.get().copied().unwrap_or(0)
}

/// Returns the name prefix of every Docker object that the lab creates.
pub fn prefix() -> String {
    match number() {
        0 => "sddc-pve-".to_owned(),
        other => format!("sddc-pve{other}-"),
    }
}

/// Returns the name of the volume that holds the pmxcfs store.
pub(crate) fn shared_volume() -> String {
    format!("{}shared", prefix())
}

/// Returns whether `name` is one of the lab's networks or volumes. Unrelated objects, such as those of Compose, may
/// have the same prefix.
pub(crate) fn belongs_to_lab(name: &str) -> bool {
    name == shared_volume() || LINKS.iter().any(|link| link.network() == name)
}

/// Returns the network settings for the nodes, as shell variable assignments.
pub fn environment() -> String {
    let assignment = |link: Link| format!("LINK{}={}\n", link.0, link.address_prefix());
    format!("{}DOMAIN=sddc.test\n", LINKS.map(assignment).concat())
}

/// A lab network, identified by the number of the corosync link that it carries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Link(pub u8);

/// The lab's networks. Link 0 also carries SSH and the API.
pub const LINKS: [Link; 2] = [Link(0), Link(1)];

impl Link {
    /// Returns the first three octets of the link's addresses.
    fn address_prefix(self) -> String {
        format!("10.{}.0", 88 + 2 * number() + self.0)
    }

    /// Returns the name of the link's Docker network.
    pub fn network(self) -> String {
        format!("{}net{}", prefix(), self.0)
    }

    /// Returns the name of the link's bridge on the lab host.
    pub fn bridge(self) -> String {
        format!("{}br{}", prefix(), self.0)
    }

    /// Returns the link's subnet in CIDR notation.
    pub fn subnet(self) -> String {
        format!("{}.0/24", self.address_prefix())
    }

    /// Returns the lab host's address on the link.
    pub fn gateway(self) -> String {
        format!("{}.1", self.address_prefix())
    }

    /// Returns the address on the link whose last octet is `host`.
    pub fn address(self, host: u8) -> String {
        format!("{}.{host}", self.address_prefix())
    }

    /// Returns the name of the NIC that connects a node to the link.
    pub fn nic(self) -> String {
        format!("nic{}", self.0)
    }
}

impl FromStr for Link {
    type Err = Error;

    fn from_str(text: &str) -> Result<Link> {
        match LINKS.into_iter().find(|link| link.0.to_string() == text) {
            Some(link) => Ok(link),
            None => bail!("there is no link {text:?}: the lab has links 0 and 1"),
        }
    }
}

/// A node of the lab.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Node(u8);

impl Node {
    /// Returns the nodes of a lab with `count` nodes.
    pub fn first(count: u8) -> Vec<Node> {
        (1..=count).map(Node).collect()
    }

    /// Returns the node's number, such as 1 for pve1.
    pub fn number(self) -> u8 {
        self.0
    }

    /// Returns the node's host name.
    pub fn name(self) -> String {
        format!("pve{}", self.0)
    }

    /// Returns the name of the node's container.
    pub fn container(self) -> String {
        format!("{}{}", prefix(), self.name())
    }

    /// Returns the node's IPv4 address on a link.
    pub fn address(self, link: Link) -> String {
        link.address(10 + self.0)
    }

    /// Returns the IPv6 address that the node gets on a link if IPv6 is added.
    pub fn address_v6(self, link: Link) -> String {
        format!("fd00:{}:{}::{}", number(), link.0 + 1, 10 + self.0)
    }

    /// Returns the node that runs in the container `name`, if any.
    pub fn from_container(name: &str) -> Option<Node> {
        name.strip_prefix(&prefix())?.parse().ok()
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.name())
    }
}

impl FromStr for Node {
    type Err = Error;

    fn from_str(text: &str) -> Result<Node> {
        match text.strip_prefix("pve").map(str::parse) {
            Some(Ok(number @ 1..=99)) => Ok(Node(number)),
            _ => bail!("there is no node {text:?}: nodes are named pve1 to pve99"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_object_that_only_shares_the_prefix_does_not_belong_to_the_lab() {
        let names = ["sddc-pve-shared", "sddc-pve-net1", "sddc-pve-shop_db", "sddc-pve-net10"];
        assert_eq!(names.map(belongs_to_lab), [true, true, false, false]);
    }

    #[test]
    fn names_and_addresses_match_the_recorded_nodes() {
        let node: Node = "pve4".parse().unwrap();
        assert_eq!(node.container(), "sddc-pve-pve4");
        assert_eq!(node.address(LINKS[0]), "10.88.0.14");
        assert_eq!(node.address(LINKS[1]), "10.89.0.14");
        assert_eq!(Node::from_container("sddc-pve-pve4"), Some(node));
    }

    #[test]
    fn invalid_node_and_link_names_are_refused() {
        for text in ["pve0", "pve100", "node1", "pve", "4"] {
            assert!(text.parse::<Node>().is_err(), "{text}");
        }
        assert!("2".parse::<Link>().is_err());
        assert_eq!(Node::from_container("sddc-pve-net0"), None);
    }
}
