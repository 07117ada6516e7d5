//! Parses and compares IP addresses and networks given as strings.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

use anyhow::Context;
use ipnet::IpNet;

/// Returns whether two strings denote the same address, as `fd00::1` and `FD00:0::1` do.
pub fn addresses_equal(a: &str, b: &str) -> bool {
    match (a.parse::<IpAddr>(), b.parse::<IpAddr>()) {
        (Ok(a), Ok(b)) => a == b,
        _ => a == b,
    }
}

/// An IP network such as `10.10.1.0/24`. Host bits are ignored, so `10.10.1.21/24` denotes the same network.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Network(IpNet);

impl Network {
    /// Returns the network with this prefix length that contains `address`.
    pub fn containing(address: &str, prefix: u8) -> Option<Self> {
        IpNet::new(address.parse().ok()?, prefix).ok().map(|network| Self(network.trunc()))
    }

    /// Returns whether the network contains `address`.
    pub fn contains(&self, address: &str) -> bool {
        address.parse::<IpAddr>().is_ok_and(|address| self.0.contains(&address))
    }

    /// Returns whether the network contains all of `other`.
    pub fn covers(&self, other: &Self) -> bool {
        self.0.contains(&other.0)
    }

    /// Parses a list of networks separated by commas, semicolons or whitespace, as Ceph and Proxmox VE do.
    pub fn parse_list(text: &str) -> anyhow::Result<Vec<Self>> {
        let is_separator = |character: char| character.is_whitespace() || [',', ';'].contains(&character);
        text.split(is_separator).filter(|item| !item.is_empty()).map(str::parse).collect()
    }

    /// Returns whether this is an IPv6 network.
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
                format!("{text:?} is an address, but a network is required: add the prefix length, for example {text}/24")
            }
            Err(_) => format!("{text:?} is not a network: use the form 10.10.1.0/24 or fd00:1::/64"),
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
    fn different_notations_of_an_address_are_equal() {
        assert!(
            addresses_equal("fd00::1", "FD00:0:0::1")
                && !addresses_equal("10.0.0.1", "10.0.0.11")
                && addresses_equal("a", "a")
        );
    }

    #[test]
    fn host_bits_are_ignored_when_parsing_a_network() {
        let networks = |text: &str| Network::parse_list(text).unwrap();
        assert_eq!(networks("10.98.0.11/24, 10.99.0.0/24"), networks("10.98.0.0/24 10.99.0.7/24"));
        assert_eq!(networks("10.98.0.11/24")[0].to_string(), "10.98.0.0/24");
        assert_ne!(networks("10.98.0.0/24"), networks("10.98.0.0/16"));
        assert!(networks("10.98.0.0/16")[0].covers(&networks("10.98.7.0/24")[0]) && networks(" ").is_empty());
        let message_of = |text: &str| format!("{:#}", Network::parse_list(text).unwrap_err());
        assert!(
            message_of("10.98.0.11").contains("is an address")
                && message_of("vmbr1").contains("is not a network")
        );
    }

    #[test]
    fn network_contains_the_addresses_that_share_its_prefix() {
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
