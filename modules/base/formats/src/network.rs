//! Addresses and networks as texts.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use anyhow::Context;
use ipnet::IpNet;

/// Whether two texts are the same address: `fd00::1` and `FD00:0::1` are.
pub fn is_same(a: &str, b: &str) -> bool {
    match (a.parse::<IpAddr>(), b.parse::<IpAddr>()) {
        (Ok(a), Ok(b)) => a == b,
        _ => a == b,
    }
}

/// A network as in `10.10.1.0/24`. Any address in it names it: `10.10.1.21/24` is the same.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network(IpNet);

impl Network {
    /// The network that an address of this prefix length is in.
    pub fn of(address: &str, prefix: u8) -> Option<Self> {
        IpNet::new(address.parse().ok()?, prefix).ok().map(|network| Self(network.trunc()))
    }

    /// Whether an address is in it.
    pub fn contains(&self, address: &str) -> bool {
        address.parse::<IpAddr>().is_ok_and(|address| self.0.contains(&address))
    }

    /// Whether all of another one is in it.
    pub fn covers(&self, other: &Self) -> bool {
        self.0.contains(&other.0)
    }

    /// Those of a text, as Ceph and Proxmox VE read it: with commas, semicolons or blanks between.
    pub fn list(text: &str) -> anyhow::Result<Vec<Self>> {
        let between = |letter: char| letter.is_whitespace() || [',', ';'].contains(&letter);
        text.split(between).filter(|one| !one.is_empty()).map(str::parse).collect()
    }

    /// Whether its addresses are of IPv6.
    pub fn is_ipv6(&self) -> bool {
        self.0.addr().is_ipv6()
    }
}

impl FromStr for Network {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> anyhow::Result<Self> {
        let parsed = text.parse().ok().map(|network: IpNet| Self(network.trunc()));
        parsed.with_context(|| match text.parse::<IpAddr>() {
            Ok(_) => {
                format!("{text:?} is an address: write its network with the prefix length, as in {text}/24")
            }
            Err(_) => format!("{text:?} is not a network: write it as 10.10.1.0/24 or fd00:1::/64"),
        })
    }
}

impl fmt::Display for Network {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_address_in_another_spelling_is_the_same() {
        assert!(is_same("fd00::1", "FD00:0:0::1") && !is_same("10.0.0.1", "10.0.0.11") && is_same("a", "a"));
    }

    #[test]
    fn any_address_of_a_network_names_it() {
        let listed = |text: &str| Network::list(text).unwrap();
        assert_eq!(listed("10.98.0.11/24, 10.99.0.0/24"), listed("10.98.0.0/24 10.99.0.7/24"));
        assert_eq!(listed("10.98.0.11/24")[0].to_string(), "10.98.0.0/24");
        assert_ne!(listed("10.98.0.0/24"), listed("10.98.0.0/16"));
        assert!(listed("10.98.0.0/16")[0].covers(&listed("10.98.7.0/24")[0]) && listed(" ").is_empty());
        let message_of = |text: &str| format!("{:#}", Network::list(text).unwrap_err());
        assert!(
            message_of("10.98.0.11").contains("is an address")
                && message_of("vmbr1").contains("is not a network")
        );
    }

    #[test]
    fn a_network_holds_what_begins_as_it_does() {
        let is_in = |network: &str, address: &str| network.parse::<Network>().unwrap().contains(address);
        assert!(is_in("10.10.1.0/24", "10.10.1.21") && !is_in("10.10.1.0/24", "10.10.2.21"));
        assert!(is_in("10.10.1.21/24", "10.10.1.3") && is_in("0.0.0.0/0", "192.0.2.1"));
        assert!(is_in("10.10.1.21/32", "10.10.1.21") && !is_in("10.10.1.21/32", "10.10.1.20"));
        assert!(is_in("fd00:1::/64", "FD00:1:0::7") && !is_in("fd00:1::/64", "fd00:2::7"));
        assert!(!is_in("0.0.0.0/0", "fd00::1") && !is_in("10.0.0.0/8", "pve1"));
        for text in ["10.10.1.0", "10.10.1.0/33", "net/24", "10.10.1.0/x"] {
            assert!(text.parse::<Network>().is_err(), "{text}");
        }
    }
}
