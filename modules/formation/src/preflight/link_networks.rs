//! Relates a node's corosync links to the networks that the cluster uses for them. Performs no I/O.
//!
//! Corosync accepts any address on any link, and a link between two networks works as long as both are up. Such a link
//! fails with either network, so the cluster only seems to have a dedicated or a redundant link.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use anyhow::{Context, anyhow};
use formats::corosync_conf::{LinkAddress, MAX_LINK};
use formats::facts::NodeFacts;
use formats::inventory::DesiredNode;
use formats::network::{Network, addresses_equal};
use module_support::session::own_address;
use serde_json::{Map, Value};

/// The ID of the checks that report links in the wrong network.
pub const CHECK_ID: &str = "link-networks";

/// What to do about two links in the same network.
pub const SHARED_NETWORK_REMEDY: &str = "use a separate network for each link, or omit the second link";

/// The links of one member, which show the network of each link.
#[derive(Clone, Debug, Default)]
pub struct MemberLinks {
    /// The member's address on each link.
    pub links: BTreeMap<u8, String>,
    /// Management addresses of members. A link on such an address is not dedicated to corosync.
    pub management_addresses: Vec<String>,
}

impl MemberLinks {
    /// Returns a member's own links. For a link that is configured by name, corosync reports the address.
    pub fn of_member(facts: &NodeFacts) -> Self {
        let mut entries = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
        let mut links = entries
            .find(|entry| entry.name == facts.node)
            .map(|entry| entry.links.clone())
            .unwrap_or_default();
        for running in facts.links.iter().filter(|link| is_address(&link.address)) {
            if let Some(configured) =
                links.get_mut(&running.number).filter(|configured| !is_address(configured))
            {
                configured.clone_from(&running.address);
            }
        }
        Self { links, management_addresses: facts.name_addresses.clone() }
    }

    fn is_dedicated(&self, address: &str) -> bool {
        is_address(address) && !self.management_addresses.iter().any(|other| addresses_equal(other, address))
    }
}

/// A link for which a node's address cannot be chosen.
#[derive(Clone, Debug)]
pub struct Gap {
    /// The link number.
    pub number: u8,
    /// The member's address on the link.
    member_address: String,
    /// The node's addresses in the link's network: none, or several.
    pub candidates: Vec<String>,
}

impl Gap {
    /// Describes the gap of the node `name`. `option` says where an address can be specified.
    pub fn describe(&self, name: &str, option: &str) -> String {
        let network = format!("the network of link {}, which includes {}", self.number, self.member_address);
        if self.candidates.is_empty() {
            format!(
                "{name} has no address in {network}: configure one or, if the link is routed, specify its address in {option}"
            )
        } else {
            format!(
                "{name} has several addresses ({}) in {network}: specify one in {option}",
                self.candidates.join(", ")
            )
        }
    }
}

/// Adds to the `requested` links of a node its own address in the network of each other link of the member.
pub fn complete(
    facts: &NodeFacts,
    requested: &[LinkAddress],
    member: &MemberLinks,
) -> (Vec<LinkAddress>, Vec<Gap>) {
    let name_address = own_address(facts);
    let mut links = requested.to_vec();
    let mut gaps = Vec::new();
    for (&number, member_address) in &member.links {
        if links.iter().any(|link| link.number == number) {
            continue;
        }
        let is_free = |address: &str| !links.iter().any(|link| addresses_equal(&link.address, address));
        let mut candidates = addresses_near(facts, &[member_address]);
        candidates.retain(|candidate| is_free(candidate));
        // A wide management network may contain a dedicated one.
        let prefix =
            |address: &str| facts.addresses.iter().find(|own| own.address == address).map(|own| own.prefix);
        let longest_prefix = candidates.iter().filter_map(|candidate| prefix(candidate)).max();
        let is_dedicated = member.is_dedicated(member_address);
        candidates.retain(|candidate| !is_dedicated || prefix(candidate) == longest_prefix);
        let address = match candidates[..] {
            [address] => address,
            _ if !is_dedicated
                && candidates.iter().any(|candidate| addresses_equal(candidate, &name_address)) =>
            {
                &name_address
            }
            // The management addresses may be in different networks. `pvecm add` uses them by default too.
            [] if !is_dedicated && is_free(&name_address) => &name_address,
            _ => {
                let candidates = candidates.into_iter().map(str::to_owned).collect();
                gaps.push(Gap { number, member_address: member_address.clone(), candidates });
                continue;
            }
        };
        links.push(LinkAddress { number, address: address.to_owned(), priority: None });
    }
    links.sort_by_key(|link| link.number);
    (links, gaps)
}

/// A link on which two nodes use different networks, although they share one of these networks.
#[derive(Clone, Debug)]
pub struct Mismatch {
    /// The link number.
    pub number: u8,
    addresses: [String; 2],
    /// Another link that uses one of the two networks, so that a single failure takes down both links.
    pub crossed_with: Option<u8>,
}

impl fmt::Display for Mismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { number, addresses: [own, other], crossed_with } = self;
        write!(f, "link {number} connects {own} to {other}, which is in another network, ")?;
        match crossed_with {
            Some(crossed) => write!(
                f,
                "and link {crossed} uses one of these networks too, so a single failure breaks both links"
            )?,
            None => write!(f, "so the link fails if either network does")?,
        }
        write!(f, ": use addresses in the same network on link {number}")
    }
}

/// Compares a node's links with those of another node. A routed link is no mismatch.
pub fn mismatches(
    facts: &NodeFacts,
    own: &BTreeMap<u8, String>,
    other: &BTreeMap<u8, String>,
) -> Vec<Mismatch> {
    let is_near = |own_address: &str, address: &str| {
        network_of(facts, own_address).is_some_and(|network| network.contains(address))
    };
    let mut mismatches = Vec::new();
    for (&number, own_address) in own {
        let Some(other_address) = other.get(&number).filter(|address| is_address(address)) else { continue };
        if network_of(facts, own_address).is_none() || is_near(own_address, other_address) {
            continue;
        }
        let theirs = other.iter().find(|(_, address)| is_near(own_address, address));
        let ours = own.iter().find(|(_, address)| is_near(address, other_address));
        let crossed_with = theirs.or(ours).map(|(number, _)| *number);
        if crossed_with.is_some() || !addresses_near(facts, &[other_address]).is_empty() {
            mismatches.push(Mismatch {
                number,
                addresses: [own_address.clone(), other_address.clone()],
                crossed_with,
            });
        }
    }
    mismatches
}

/// Evaluates the links that a node is about to get. Crossed links are refused. Any other mismatch was asked for, and is
/// returned as a warning.
pub fn evaluate(
    facts: &NodeFacts,
    own: &BTreeMap<u8, String>,
    other: &BTreeMap<u8, String>,
) -> Result<Vec<String>, String> {
    let mismatches = mismatches(facts, own, other);
    match mismatches.iter().find(|mismatch| mismatch.crossed_with.is_some()) {
        Some(crossed) => Err(crossed.to_string()),
        None => Ok(mismatches.iter().map(Mismatch::to_string).collect()),
    }
}

/// Describes two links of a node that are in the same network. The kernel sends the packets of both through one interface.
/// A wide network may contain the separate network of another link.
pub fn shared_network(facts: &NodeFacts, links: &BTreeMap<u8, String>) -> Option<String> {
    links.iter().find_map(|(first, address)| {
        let network = network_of(facts, address)?;
        let is_same = |other: &str| {
            !addresses_equal(other, address) && network_of(facts, other).is_some_and(|other| other == network)
        };
        let (second, _) = links.iter().find(|(number, other)| *number > first && is_same(other))?;
        Some(format!("links {first} and {second} are both in {network}, so they fail together"))
    })
}

/// Returns a node's addresses that are in the same network as one of `others`.
pub fn addresses_near<'a>(facts: &'a NodeFacts, others: &[&String]) -> Vec<&'a str> {
    let near = facts.addresses.iter().filter(|own| {
        Network::containing(&own.address, own.prefix)
            .is_some_and(|network| others.iter().any(|other| network.contains(other)))
    });
    // In a full mesh, two interfaces have the same address.
    near.map(|own| own.address.as_str()).collect::<BTreeSet<_>>().into_iter().collect()
}

/// Returns the network of one of the node's own addresses.
pub fn network_of(facts: &NodeFacts, address: &str) -> Option<Network> {
    let own = facts.addresses.iter().find(|own| addresses_equal(&own.address, address))?;
    Network::containing(&own.address, own.prefix)
}

/// Parses the `link_networks` option into link numbers and networks.
pub fn parse_networks(option: Option<Map<String, Value>>) -> anyhow::Result<Vec<(u8, Network)>> {
    let parse_entry = |(number, network): (String, Value)| {
        let link = number.parse().ok().filter(|number| *number <= MAX_LINK);
        let link = link.with_context(|| {
            format!("option \"link_networks\" has the invalid link number {number:?}: use a number from 0 to {MAX_LINK}")
        })?;
        let network = network.as_str().unwrap_or_default().parse();
        Ok((link, network.map_err(|error| anyhow!("option \"link_networks\": link {link}: {error:#}"))?))
    };
    option.unwrap_or_default().into_iter().map(parse_entry).collect()
}

/// Returns a node's links, using the node's address in each of `networks`. An address that the inventory specifies for
/// a link takes precedence.
pub fn links_of(node: &DesiredNode, networks: &[(u8, Network)]) -> Result<Vec<LinkAddress>, String> {
    let mut links: Vec<LinkAddress> = node.links.clone().unwrap_or_default();
    // The node's own address is only the default for link 0, so a network specified for that link overrides it.
    links.retain(|link| {
        link.address != node.address || !networks.iter().any(|(number, _)| *number == link.number)
    });
    let Some(facts) = node.facts() else { return Ok(links) };
    for (number, network) in networks {
        if links.iter().any(|link| link.number == *number) {
            continue;
        }
        let candidates: Vec<&str> = facts
            .addresses
            .iter()
            .map(|own_address| own_address.address.as_str())
            .filter(|address| network.contains(address))
            .collect();
        match candidates.as_slice() {
            [address] => {
                links.push(LinkAddress { number: *number, address: (*address).to_owned(), priority: None });
            }
            [] => {
                let all_addresses: Vec<&str> =
                    facts.addresses.iter().map(|own_address| own_address.address.as_str()).collect();
                return Err(format!(
                    "it has no address in {network}, the network of link {number} (its addresses are {}): configure \
                     an address in that network, or correct the network",
                    all_addresses.join(", ")
                ));
            }
            several => {
                return Err(format!(
                    "it has several addresses in {network}, the network of link {number} ({}): specify which one to \
                     use as its pve_link{number}",
                    several.join(", ")
                ));
            }
        }
    }
    links.sort_by_key(|link| link.number);
    Ok(links)
}

fn is_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}

#[cfg(test)]
mod tests {
    use formats::corosync_conf::by_number;
    use formats::facts::Address;

    use super::*;

    /// The node's name resolves to the first address.
    fn node(addresses: &[&str]) -> NodeFacts {
        let address = |text: &&str| Address {
            interface: "eno1".into(),
            address: (*text).into(),
            prefix: 24,
            mtu: None,
        };
        NodeFacts {
            addresses: addresses.iter().map(address).collect(),
            name_addresses: vec![addresses[0].into()],
            ..NodeFacts::default()
        }
    }

    fn links(addresses: &[&str]) -> BTreeMap<u8, String> {
        (0..).zip(addresses.iter().map(|address| (*address).to_owned())).collect()
    }

    fn chosen(own: &[&str], member: &[&str]) -> Result<BTreeMap<u8, String>, String> {
        let member = MemberLinks { links: links(member), management_addresses: vec!["10.1.0.1".into()] };
        match complete(&node(own), &[], &member) {
            (links, gaps) if gaps.is_empty() => Ok(by_number(&links)),
            (_, gaps) => Err(gaps[0].describe("pve2", "links")),
        }
    }

    #[test]
    fn node_uses_its_address_in_the_network_of_each_link() {
        let own = ["10.1.0.2", "10.2.0.2"];
        assert_eq!(chosen(&own, &["10.2.0.1"]), Ok(links(&["10.2.0.2"])));
        assert_eq!(chosen(&own, &["10.2.0.1", "10.1.0.1"]), Ok(links(&["10.2.0.2", "10.1.0.2"])));
        assert_eq!(chosen(&["10.1.0.2", "10.1.0.99"], &["10.1.0.1"]), Ok(links(&["10.1.0.2"])));
    }

    #[test]
    fn full_mesh_and_overlapping_networks_have_one_candidate() {
        assert_eq!(chosen(&["10.1.0.2", "10.2.0.2", "10.2.0.2"], &["10.2.0.1"]), Ok(links(&["10.2.0.2"])));
        let mut facts = node(&["10.1.0.2", "10.2.0.2"]);
        facts.addresses[0].prefix = 8;
        let member =
            MemberLinks { links: links(&["10.2.0.1"]), management_addresses: vec!["10.1.0.1".into()] };
        assert_eq!(by_number(&complete(&facts, &[], &member).0), links(&["10.2.0.2"]));
    }

    #[test]
    fn management_address_is_the_default_only_if_the_link_is_not_dedicated() {
        assert_eq!(chosen(&["10.9.0.2"], &["10.1.0.1"]), Ok(links(&["10.9.0.2"])));
        assert_eq!(chosen(&["10.9.0.2"], &["pve1"]), Ok(links(&["10.9.0.2"])));
        assert!(
            chosen(&["10.1.0.2"], &["10.2.0.1"])
                .unwrap_err()
                .starts_with("pve2 has no address in the network of link 0")
        );
        let ambiguous = chosen(&["10.1.0.2", "10.2.0.2", "10.2.0.3"], &["10.2.0.1"]);
        assert!(ambiguous.unwrap_err().starts_with("pve2 has several addresses (10.2.0.2, 10.2.0.3)"));
    }

    #[test]
    fn crossed_links_are_refused_and_routed_links_are_not() {
        let facts = node(&["10.1.0.2", "10.2.0.2"]);
        let verdict = |own: &[&str], other: &[&str]| {
            evaluate(&facts, &links(own), &links(other)).map(|warnings| warnings.len())
        };
        assert_eq!(verdict(&["10.1.0.2", "10.2.0.2"], &["10.1.0.1", "10.2.0.1"]), Ok(0));
        assert_eq!(verdict(&["10.1.0.2", "10.2.0.2"], &["10.8.0.1", "10.9.0.1"]), Ok(0));
        assert_eq!(verdict(&["10.1.0.2"], &["10.2.0.1"]), Ok(1));
        for other in [["10.2.0.1", "10.1.0.1"], ["10.9.0.1", "10.1.0.1"]] {
            assert!(verdict(&["10.1.0.2", "10.2.0.2"], &other).unwrap_err().contains("breaks both links"));
        }
    }
}
