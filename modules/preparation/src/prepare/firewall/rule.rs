//! Which packets are let in, apart from who does it: sources and ports, in portions that iptables and pve-firewall take.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::Context;
use host::{Cmd, Node};
use tools::names;

use super::Ports;

/// Who is let in beside the nodes of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Others {
    pub is_everybody: bool,
    /// Each with the port at which sshd listens for it.
    pub controllers: BTreeSet<SocketAddr>,
}

/// What `-m multiport` takes in one rule, a range counted twice (iptables-extensions(8)).
const PORTS: usize = 15;
/// The longest list of addresses that pve-firewall's API takes back from its own web UI.
const SOURCES: usize = 512;

/// One rule: these sources, this protocol, these ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rule {
    pub is_ipv6: bool,
    /// With the prefix length where it is a network. None: everybody.
    pub sources: Vec<String>,
    pub protocol: &'static str,
    /// Single ports and ranges with commas between.
    pub ports: String,
    /// Whether the source is a controller, and not of the group.
    pub is_controller: bool,
}

/// An address, or a network without bits beyond its prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    address: IpAddr,
    prefix: u8,
}

impl Source {
    fn parse(text: &str) -> Option<Self> {
        let (address, prefix) =
            text.split_once('/').map_or((text, None), |(base, prefix)| (base, Some(prefix)));
        let address: IpAddr = address.parse().ok()?;
        let most = if address.is_ipv4() { 32 } else { 128 };
        let prefix = prefix.map_or(Some(most), |prefix| prefix.parse().ok())?;
        // Everybody is no network of a group.
        if prefix == 0 || prefix > most {
            return None;
        }
        let address = match address {
            IpAddr::V4(ip) => IpAddr::V4((u32::from(ip) & (u32::MAX << (32 - prefix))).into()),
            IpAddr::V6(ip) => IpAddr::V6((u128::from(ip) & (u128::MAX << (128 - prefix))).into()),
        };
        Some(Self { address, prefix })
    }

    /// Whether it is this address alone.
    pub fn is(self, address: IpAddr) -> bool {
        self.address == address && !self.is_network()
    }

    fn is_network(self) -> bool {
        self.prefix < if self.address.is_ipv4() { 32 } else { 128 }
    }

    fn text(self) -> String {
        if self.is_network() { format!("{}/{}", self.address, self.prefix) } else { self.address.to_string() }
    }
}

/// Reads addresses and networks, and resolves what is a name.
pub(super) fn sources(node: &Node, texts: &[String], timeout: Duration) -> anyhow::Result<BTreeSet<Source>> {
    let mut sources: BTreeSet<Source> = texts.iter().filter_map(|text| Source::parse(text)).collect();
    let others = texts.iter().filter(|text| Source::parse(text).is_none());
    let is_name = |text: &&String| {
        text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.contains(|c: char| c.is_ascii_alphabetic())
            && !text.contains(['/', ':', ' '])
    };
    let (names, mut bad): (Vec<&String>, Vec<&String>) = others.partition(is_name);
    if !names.is_empty() {
        let args = ["ahosts"].into_iter().chain(names.iter().map(|name| name.as_str()));
        let output = node.run(&Cmd::new("getent", args, timeout))?;
        sources.extend(names::parse(&output.stdout).iter().filter_map(|address| Source::parse(address)));
        if !output.is_success() {
            for name in names {
                if names::resolve(node, name, timeout)?.is_empty() {
                    bad.push(name);
                }
            }
        }
    }
    anyhow::ensure!(
        bad.is_empty(),
        "cannot open the firewall to {}: neither an address nor a network, and no name that resolves on this node",
        bad.iter().map(|text| format!("{text:?}")).collect::<Vec<_>>().join(", ")
    );
    // A node's name may lead to itself by 127.0.1.1.
    sources.retain(|source| !source.address.is_loopback());
    Ok(sources)
}

/// Every rule, always in the same order.
pub(super) fn all(ports: &Ports, sources: &BTreeSet<Source>) -> anyhow::Result<Vec<Rule>> {
    let wanted = [
        ("tcp", portions(&ports.tcp)?, false),
        ("udp", portions(&ports.udp)?, false),
        ("udp", portions(&ports.corosync)?, true),
    ];
    let mut rules = Vec::new();
    for is_ipv6 in [false, true] {
        for (protocol, portions, with_networks) in &wanted {
            let concerned = sources.iter().filter(|source| {
                source.address.is_ipv6() == is_ipv6 && (*with_networks || !source.is_network())
            });
            let lists = lists(concerned.map(|source| source.text()));
            for ports in portions {
                let of = |sources: &Vec<String>| Rule {
                    is_ipv6,
                    sources: sources.clone(),
                    protocol,
                    ports: ports.clone(),
                    is_controller: false,
                };
                rules.extend(lists.iter().map(of));
            }
        }
    }
    Ok(rules)
}

/// The rules for who is let in beside the group: over TCP only.
pub(super) fn beside(ports: &Ports, others: &Others) -> anyhow::Result<Vec<Rule>> {
    let of = |is_ipv6, source: Option<IpAddr>, tcp: &[String]| {
        let rule = |ports| Rule {
            is_ipv6,
            sources: source.iter().map(IpAddr::to_string).collect(),
            protocol: "tcp",
            ports,
            is_controller: source.is_some(),
        };
        Ok::<_, anyhow::Error>(portions(tcp)?.into_iter().map(rule).collect::<Vec<_>>())
    };
    if others.is_everybody {
        return Ok([of(false, None, &ports.tcp)?, of(true, None, &ports.tcp)?].concat());
    }
    let mut rules = Vec::new();
    for from in &others.controllers {
        let mut tcp = ports.tcp.clone();
        if !numbers(&tcp)?.contains(&from.port()) {
            tcp.push(from.port().to_string());
        }
        rules.extend(of(from.is_ipv6(), Some(from.ip()), &tcp)?);
    }
    Ok(rules)
}

fn lists(texts: impl Iterator<Item = String>) -> Vec<Vec<String>> {
    let (mut lists, mut length) = (Vec::<Vec<String>>::new(), 0);
    for text in texts {
        length += text.len() + 1;
        match lists.last_mut() {
            Some(last) if length <= SOURCES => last.push(text),
            _ => {
                length = text.len() + 1;
                lists.push(vec![text]);
            }
        }
    }
    lists
}

fn portions(ports: &[String]) -> anyhow::Result<Vec<String>> {
    let (mut portions, mut count) = (Vec::<String>::new(), 0);
    for port in ports {
        let range = range(port)?;
        let (port, numbers) = match range.start() == range.end() {
            true => (range.start().to_string(), 1),
            false => (format!("{}:{}", range.start(), range.end()), 2),
        };
        count += numbers;
        match portions.last_mut() {
            Some(last) if count <= PORTS => *last = format!("{last},{port}"),
            _ => {
                count = numbers;
                portions.push(port);
            }
        }
    }
    Ok(portions)
}

/// Every single port.
pub(super) fn numbers(ports: &[String]) -> anyhow::Result<BTreeSet<u16>> {
    let ranges: Vec<_> = ports.iter().map(|port| range(port)).collect::<anyhow::Result<_>>()?;
    Ok(ranges.into_iter().flatten().collect())
}

fn range(port: &str) -> anyhow::Result<RangeInclusive<u16>> {
    let (first, last) = port.split_once(':').unwrap_or((port, port));
    let range = first.trim().parse::<u16>().ok().zip(last.trim().parse::<u16>().ok());
    range.filter(|(first, last)| *first > 0 && first <= last).map(|(first, last)| first..=last).with_context(
        || format!("{port:?} is neither a port nor a range of ports: write it as 8006 or 5900:5999"),
    )
}

impl Rule {
    /// The part of iptables' rule that names protocol and ports, as `iptables -S` lists it.
    pub fn matches(&self) -> String {
        let Self { protocol, ports, .. } = self;
        match ports.contains(',') {
            true => format!("-p {protocol} -m multiport --dports {ports}"),
            false => format!("-p {protocol} -m {protocol} --dport {ports}"),
        }
    }

    /// What `iptables -S` lists when the rule is in a chain: a line for each source.
    pub fn listed(&self, chain: &str, verdict: &str) -> Vec<String> {
        let length = if self.is_ipv6 { 128 } else { 32 };
        let line = |source: &str| format!("-A {chain} {source}{} -j {verdict}", self.matches());
        let of = |source: &String| match source.contains('/') {
            true => line(&format!("-s {source} ")),
            false => line(&format!("-s {source}/{length} ")),
        };
        if self.sources.is_empty() { vec![line("")] } else { self.sources.iter().map(of).collect() }
    }
}
