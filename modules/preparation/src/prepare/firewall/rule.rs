//! Firewall rules independent of the backend. Sources and ports are split into lists that both iptables and
//! pve-firewall accept.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use anyhow::Context;
use host::{Cmd, Node};
use tools::names;

use super::Ports;

/// The clients that are allowed in addition to the nodes of the group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ExternalClients {
    pub is_open_to_all: bool,
    /// Each controller's address, with the local SSH port that it connects to.
    pub controllers: BTreeSet<SocketAddr>,
}

/// Maximum number of ports in one `-m multiport` rule. A range counts as two (iptables-extensions(8)).
const MAX_PORTS_PER_RULE: usize = 15;
/// Maximum length, in characters, of an address list that the pve-firewall API accepts when a rule is saved from the
/// web interface.
const MAX_SOURCE_LIST_LENGTH: usize = 512;

/// A rule that allows one protocol and a list of ports from a list of sources.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Rule {
    pub is_ipv6: bool,
    /// Addresses, or networks with their prefix length. An empty list allows all sources.
    pub sources: Vec<String>,
    pub protocol: &'static str,
    /// Comma-separated ports and port ranges.
    pub ports: String,
    /// Whether the source is a controller rather than a node of the group.
    pub is_controller: bool,
}

/// A single address, or a network with its host bits cleared.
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
        let max_prefix = if address.is_ipv4() { 32 } else { 128 };
        let prefix = prefix.map_or(Some(max_prefix), |prefix| prefix.parse().ok())?;
        // A prefix length of 0 would match every host, so it cannot be a network of the group.
        if prefix == 0 || prefix > max_prefix {
            return None;
        }
        let address = match address {
            IpAddr::V4(ip) => IpAddr::V4((u32::from(ip) & (u32::MAX << (32 - prefix))).into()),
            IpAddr::V6(ip) => IpAddr::V6((u128::from(ip) & (u128::MAX << (128 - prefix))).into()),
        };
        Some(Self { address, prefix })
    }

    /// Whether this source is exactly the given address.
    pub fn is_address(self, address: IpAddr) -> bool {
        self.address == address && !self.is_network()
    }

    fn is_network(self) -> bool {
        self.prefix < if self.address.is_ipv4() { 32 } else { 128 }
    }

    fn text(self) -> String {
        if self.is_network() { format!("{}/{}", self.address, self.prefix) } else { self.address.to_string() }
    }
}

/// Parses addresses and networks, and resolves host names.
pub(super) fn sources(node: &Node, texts: &[String], timeout: Duration) -> anyhow::Result<BTreeSet<Source>> {
    let mut sources: BTreeSet<Source> = texts.iter().filter_map(|text| Source::parse(text)).collect();
    let unparsed = texts.iter().filter(|text| Source::parse(text).is_none());
    let is_name = |text: &&String| {
        text.starts_with(|c: char| c.is_ascii_alphanumeric())
            && text.contains(|c: char| c.is_ascii_alphabetic())
            && !text.contains(['/', ':', ' '])
    };
    let (names, mut invalid): (Vec<&String>, Vec<&String>) = unparsed.partition(is_name);
    if !names.is_empty() {
        let args = ["ahosts"].into_iter().chain(names.iter().map(|name| name.as_str()));
        let output = node.run(&Cmd::new("getent", args, timeout))?;
        sources.extend(names::parse(&output.stdout).iter().filter_map(|address| Source::parse(address)));
        if !output.is_success() {
            for name in names {
                if names::resolve(node, name, timeout)?.is_empty() {
                    invalid.push(name);
                }
            }
        }
    }
    anyhow::ensure!(
        invalid.is_empty(),
        "cannot open the firewall to {}: each source must be an IP address, a network or a name that resolves on \
         this node",
        invalid.iter().map(|text| format!("{text:?}")).collect::<Vec<_>>().join(", ")
    );
    // A node's own name may resolve to 127.0.1.1.
    sources.retain(|source| !source.address.is_loopback());
    Ok(sources)
}

/// Builds the rules for the nodes of the group, in a deterministic order.
pub(super) fn for_group(ports: &Ports, sources: &BTreeSet<Source>) -> anyhow::Result<Vec<Rule>> {
    let requested = [
        ("tcp", port_lists(&ports.tcp)?, false),
        ("udp", port_lists(&ports.udp)?, false),
        ("udp", port_lists(&ports.corosync)?, true),
    ];
    let mut rules = Vec::new();
    for is_ipv6 in [false, true] {
        for (protocol, chunks, with_networks) in &requested {
            let applicable = sources.iter().filter(|source| {
                source.address.is_ipv6() == is_ipv6 && (*with_networks || !source.is_network())
            });
            let lists = source_lists(applicable.map(|source| source.text()));
            for ports in chunks {
                let build = |sources: &Vec<String>| Rule {
                    is_ipv6,
                    sources: sources.clone(),
                    protocol,
                    ports: ports.clone(),
                    is_controller: false,
                };
                rules.extend(lists.iter().map(build));
            }
        }
    }
    Ok(rules)
}

/// Builds the rules for clients outside the group, which get TCP access only.
pub(super) fn for_external_clients(ports: &Ports, clients: &ExternalClients) -> anyhow::Result<Vec<Rule>> {
    let build = |is_ipv6, source: Option<IpAddr>, tcp: &[String]| {
        let rule = |ports| Rule {
            is_ipv6,
            sources: source.iter().map(IpAddr::to_string).collect(),
            protocol: "tcp",
            ports,
            is_controller: source.is_some(),
        };
        Ok::<_, anyhow::Error>(port_lists(tcp)?.into_iter().map(rule).collect::<Vec<_>>())
    };
    if clients.is_open_to_all {
        return Ok([build(false, None, &ports.tcp)?, build(true, None, &ports.tcp)?].concat());
    }
    let mut rules = Vec::new();
    for controller in &clients.controllers {
        let mut tcp = ports.tcp.clone();
        if !port_numbers(&tcp)?.contains(&controller.port()) {
            tcp.push(controller.port().to_string());
        }
        rules.extend(build(controller.is_ipv6(), Some(controller.ip()), &tcp)?);
    }
    Ok(rules)
}

fn source_lists(texts: impl Iterator<Item = String>) -> Vec<Vec<String>> {
    let (mut lists, mut length) = (Vec::<Vec<String>>::new(), 0);
    for text in texts {
        length += text.len() + 1;
        match lists.last_mut() {
            Some(last_list) if length <= MAX_SOURCE_LIST_LENGTH => last_list.push(text),
            _ => {
                length = text.len() + 1;
                lists.push(vec![text]);
            }
        }
    }
    lists
}

fn port_lists(ports: &[String]) -> anyhow::Result<Vec<String>> {
    let (mut chunks, mut count) = (Vec::<String>::new(), 0);
    for port in ports {
        let range = parse_range(port)?;
        let (port, slots) = if range.start() == range.end() {
            (range.start().to_string(), 1)
        } else {
            (format!("{}:{}", range.start(), range.end()), 2)
        };
        count += slots;
        match chunks.last_mut() {
            Some(last_list) if count <= MAX_PORTS_PER_RULE => *last_list = format!("{last_list},{port}"),
            _ => {
                count = slots;
                chunks.push(port);
            }
        }
    }
    Ok(chunks)
}

/// Expands ports and port ranges into a set of port numbers.
pub(super) fn port_numbers(ports: &[String]) -> anyhow::Result<BTreeSet<u16>> {
    let ranges: Vec<_> = ports.iter().map(|port| parse_range(port)).collect::<anyhow::Result<_>>()?;
    Ok(ranges.into_iter().flatten().collect())
}

fn parse_range(port: &str) -> anyhow::Result<RangeInclusive<u16>> {
    let (first, last) = port.split_once(':').unwrap_or((port, port));
    let range = first.trim().parse::<u16>().ok().zip(last.trim().parse::<u16>().ok());
    range.filter(|(first, last)| *first > 0 && first <= last).map(|(first, last)| first..=last).with_context(
        || format!("{port:?} is neither a port nor a port range: use the form 8006 or 5900:5999"),
    )
}

impl Rule {
    /// Returns the protocol and port match of the rule, as listed by `iptables -S`.
    pub fn match_args(&self) -> String {
        let Self { protocol, ports, .. } = self;
        if ports.contains(',') {
            format!("-p {protocol} -m multiport --dports {ports}")
        } else {
            format!("-p {protocol} -m {protocol} --dport {ports}")
        }
    }

    /// Returns the lines that `iptables -S` lists for this rule in `chain`, one per source.
    pub fn listing(&self, chain: &str, verdict: &str) -> Vec<String> {
        let host_prefix = if self.is_ipv6 { 128 } else { 32 };
        let line = |source: &str| format!("-A {chain} {source}{} -j {verdict}", self.match_args());
        let build = |source: &String| {
            if source.contains('/') {
                line(&format!("-s {source} "))
            } else {
                line(&format!("-s {source}/{host_prefix} "))
            }
        };
        if self.sources.is_empty() { vec![line("")] } else { self.sources.iter().map(build).collect() }
    }
}
