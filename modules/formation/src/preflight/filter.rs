//! Checks that this node's packet filters accept the traffic between members.

use std::net::IpAddr;
use std::ops::RangeInclusive;

use formats::finding::Finding;
use formats::firewall_file::{FirewallFile, Scope};
use formats::inventory::DesiredNode;
use formats::network::addresses_equal;
use tools::packet_filter::{Decision, Filter, Packet, parse_network};
use tools::pve_firewall;

use super::Context;
use super::links::{FIRST_PORT, format_ports};

/// The TCP ports that members must reach on each other: SSH and the API.
const REQUIRED_PORTS: [u16; 2] = [22, 8006];
/// The TCP ports that only some features need: SPICE, rpcbind, consoles and migration (pve-docs, "Ports used by Proxmox
/// VE").
const OPTIONAL_PORTS: [RangeInclusive<u16>; 4] = [3128..=3128, 111..=111, 5900..=5999, 60000..=60050];

pub(super) fn packet_filter_open(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(filter) = Filter::read(context.node, context.timeout)? else {
        return Finding::skipped("neither nft nor iptables is installed");
    };
    let mut closed = Vec::new();
    let mut closed_optional = Vec::new();
    let mut undetermined = Vec::new();
    let mut evaluate = |packet: Packet, name: &str| {
        let text = format!("{} {} from {name}", packet.protocol, packet.port);
        match filter.evaluate(&packet) {
            Decision::Accepted => {}
            Decision::Dropped => closed.push(text),
            Decision::Unknown => undetermined.push(text),
        }
    };
    for peer in context.peers() {
        if let Ok(source) = peer.address.parse::<IpAddr>() {
            let interface = context.own_node().and_then(|own_node| interface_of(context, &own_node.address));
            let packet = |port| Packet { protocol: "tcp", port, source, interface: interface.clone() };
            for port in REQUIRED_PORTS {
                evaluate(packet(port), &peer.name);
            }
            for ports in OPTIONAL_PORTS {
                let dropped = ports.filter(|port| filter.evaluate(&packet(*port)) == Decision::Dropped);
                closed_optional.extend(
                    format_ranges(dropped).into_iter().map(|range| format!("tcp {range} from {}", peer.name)),
                );
            }
        }
        for (number, address) in peer.addresses() {
            let Ok(source) = address.parse() else { continue };
            let own_address = context.own_node().and_then(|own_node| own_node.addresses().remove(&number));
            let interface = own_address.and_then(|address| interface_of(context, &address));
            let port = FIRST_PORT + u16::from(number);
            evaluate(Packet { protocol: "udp", port, source, interface }, &peer.name);
        }
    }
    let hint = "allow these ports from the other nodes, as sddc.pve.node_prepare does, or remove the rules that block them. \
         To list the rules, run \"nft -a list ruleset\" and \"iptables -S\"";
    if !closed.is_empty() {
        closed.extend(closed_optional);
        return Finding::failed(format!("the packet filter drops {}", abbreviated_list(&closed)), hint);
    }
    if !closed_optional.is_empty() {
        return Finding::warned(
            format!("the packet filter drops {}", abbreviated_list(&closed_optional)),
            hint,
        );
    }
    if undetermined.is_empty() {
        Finding::passed("the rules accept the cluster's packets")
    } else {
        Finding::passed(format!(
            "found no rule that drops the cluster's packets, but some rules could not be evaluated ({})",
            abbreviated_list(&undetermined)
        ))
    }
}

/// Formats ascending numbers as single values and ranges, such as `5900` or `5900-5999`.
fn format_ranges(numbers: impl Iterator<Item = u16>) -> Vec<String> {
    let mut ranges: Vec<(u16, u16)> = Vec::new();
    for number in numbers {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == number => *last = number,
            _ => ranges.push((number, number)),
        }
    }
    let format_range =
        |(first, last)| if first == last { format!("{first}") } else { format!("{first}-{last}") };
    ranges.into_iter().map(format_range).collect()
}

fn interface_of(context: &Context<'_>, address: &str) -> Option<String> {
    let own_address =
        context.facts.addresses.iter().find(|own_address| addresses_equal(&own_address.address, address));
    own_address.map(|own_address| own_address.interface.clone())
}

fn abbreviated_list(items: &[String]) -> String {
    let shown = items[..items.len().min(6)].join(", ");
    if items.len() > 6 { format!("{shown} and {} more", items.len() - 6) } else { shown }
}

pub(super) fn pve_firewall_open(context: &Context<'_>) -> anyhow::Result<Finding> {
    if !pve_firewall::is_enabled(context.node)? {
        return Finding::passed("pve-firewall is disabled");
    }
    let read = |path: &str| context.node.read(path).map(Option::unwrap_or_default);
    let cluster = read(pve_firewall::PATH)?;
    let host = read(pve_firewall::HOST_PATH)?;
    let cluster = FirewallFile::parse(Scope::Cluster, &cluster);
    let host = FirewallFile::parse(Scope::Host, &host);
    if cluster.policy("in").is_some_and(|policy| policy == "accept") {
        return Finding::passed("pve-firewall is enabled and accepts incoming packets by default");
    }
    // The built-in cluster rule covers only UDP ports 5404 and 5405, but link N uses port 5405 + N.
    let links = context
        .own_node()
        .map(|own_node| own_node.addresses().into_keys().collect::<Vec<_>>())
        .unwrap_or_default();
    let is_closed = |link: &u8| {
        let sources: Vec<String> = context.peers().filter_map(|peer| peer.addresses().remove(link)).collect();
        let port = FIRST_PORT + u16::from(*link);
        !is_port_open(&cluster, port, &sources) && !is_port_open(&host, port, &sources)
    };
    let closed: Vec<u8> = links.into_iter().filter(|link| *link > 0 && is_closed(link)).collect();
    if closed.is_empty() {
        return Finding::passed("pve-firewall is enabled and allows the corosync ports");
    }
    if is_accepted_earlier(context, &closed)? {
        return Finding::passed("pve-firewall is enabled, but an earlier rule accepts the corosync packets");
    }
    let closed_ports: Vec<u16> = closed.iter().map(|link| FIRST_PORT + u16::from(*link)).collect();
    Finding::failed(
        format!(
            "pve-firewall is enabled, and its built-in corosync rule allows only UDP ports 5404 and 5405, not {}",
            format_ports(&closed_ports)
        ),
        "run sddc.pve.site or the role sddc.pve.node_prepare, or add \"IN ACCEPT -source NETWORK -p udp -dport \
         5405:5412\" to the [RULES] section of /etc/pve/firewall/cluster.fw",
    )
}

/// Whether rules that precede those of pve-firewall accept the other nodes' packets on these links.
fn is_accepted_earlier(context: &Context<'_>, links: &[u8]) -> anyhow::Result<bool> {
    let Some(filter) = Filter::read(context.node, context.timeout)? else { return Ok(false) };
    let own_addresses = context.own_node().map(|own_node| own_node.addresses()).unwrap_or_default();
    let is_accepted = |link: &u8, peer: &DesiredNode| {
        let source = peer.addresses().remove(link).and_then(|address| address.parse().ok());
        source.is_none_or(|source| {
            let interface = own_addresses.get(link).and_then(|address| interface_of(context, address));
            let port = FIRST_PORT + u16::from(*link);
            filter.evaluate(&Packet { protocol: "udp", port, source, interface }) == Decision::Accepted
        })
    };
    // If its chains are missing, pve-firewall has not started yet.
    Ok(filter.has_chain("PVEFW-INPUT")
        && context.peers().all(|peer| links.iter().all(|link| is_accepted(link, peer))))
}

/// Whether a rule in the file opens a UDP port to all of these addresses. Aliases and IP sets are not resolved, and are
/// assumed to contain the addresses.
fn is_port_open(file: &FirewallFile<'_>, port: u16, sources: &[String]) -> bool {
    file.rules().iter().filter(|rule| rule.is_enabled && rule.is_incoming("ACCEPT")).any(|rule| {
        let value = |name: &str| rule.options.get(name);
        let is_udp = value("p").is_none_or(|protocol| *protocol == "udp");
        let ports = value("dport").map(|ports| {
            ports.split(',').any(|item| {
                let (first, last) = item.split_once(':').unwrap_or((item, item));
                let is_above_start = first.parse::<u16>().is_ok_and(|first| first <= port);
                is_above_start && last.parse::<u16>().is_ok_and(|last| port <= last)
            })
        });
        let matches_sources = value("source").is_none_or(|list| {
            let networks = || list.split(',').map(parse_network);
            sources.iter().all(|address| {
                networks().any(|parsed| parsed.is_none_or(|network| network.contains(address)))
            })
        });
        is_udp && matches_sources && ports.unwrap_or(true)
    })
}
