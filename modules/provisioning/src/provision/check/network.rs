//! Checks that the network settings in an answer file would work.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;

use super::super::answer::{Network, Pinning};

/// Collects every problem with the network settings.
pub fn validate(network: &Network, problems: &mut Vec<String>) {
    match network.source.as_str() {
        "from-dhcp" => {}
        "from-answer" => check_static_config(network, problems),
        other => problems.push(format!("network.source is {other:?}: use \"from-answer\" or \"from-dhcp\"")),
    }
    if let Some(pinning) = &network.interface_name_pinning {
        check_pinned_names(pinning, problems);
    }
}

fn check_static_config(network: &Network, problems: &mut Vec<String>) {
    let Network { cidr, gateway, dns, filter, .. } = network;
    let node_cidr = cidr
        .as_ref()
        .and_then(|cidr| cidr.parse::<IpNet>().ok())
        .filter(|node_cidr| node_cidr.prefix_len() > 0);
    match (cidr, node_cidr) {
        (None, _) => {
            problems.push("no network is set for the node's address: set pve_install_network".to_owned())
        }
        (Some(cidr), None) => {
            problems
                .push(format!("address {cidr:?} has no valid prefix length: use the form \"10.10.1.21/24\""));
        }
        (_, Some(node_cidr)) if !is_host_address(&node_cidr) => {
            problems.push(format!("address \"{node_cidr}\" cannot be used as a host address"));
        }
        _ => {}
    }
    match (gateway, gateway.as_ref().and_then(|text| text.parse::<IpAddr>().ok()), node_cidr) {
        (None, ..) => problems.push("no gateway is set: set pve_install_gateway".to_owned()),
        (Some(text), None, _) => problems.push(format!("gateway {text:?} is not an IP address")),
        (Some(text), Some(address), Some(node_cidr)) if address == node_cidr.addr() => {
            problems.push(format!("gateway {text:?} is the node's own address"));
        }
        (_, Some(IpAddr::V6(address)), Some(IpNet::V6(_))) if address.is_unicast_link_local() => {}
        (Some(text), Some(address), Some(node_cidr)) if !node_cidr.contains(&address) => {
            problems.push(format!("gateway {text:?} is outside the node's network {}", node_cidr.trunc()));
        }
        _ => {}
    }
    let is_other_host = |dns: IpAddr| !dns.is_unspecified() && !dns.is_loopback() && !dns.is_multicast();
    match dns {
        None => problems.push("no DNS server is set: set pve_install_dns".to_owned()),
        Some(dns) if !dns.parse().is_ok_and(is_other_host) => {
            problems.push(format!("DNS server {dns:?} is not the IP address of another host"));
        }
        Some(_) => {}
    }
    check_nic_filter(filter, problems);
}

/// Checks the NIC filter. The installer uses the first NIC that matches. A wrong match destroys no data, so broad
/// patterns are allowed.
fn check_nic_filter(filter: &BTreeMap<String, String>, problems: &mut Vec<String>) {
    if filter.is_empty() {
        problems.push(
            "no NIC is specified: set pve_install_mac, or set pve_install_interface to the name of the NIC"
                .to_owned(),
        );
    }
    for (property, pattern) in filter {
        super::check_property(property, pattern, problems);
    }
}

fn is_host_address(cidr: &IpNet) -> bool {
    let address = cidr.addr();
    let is_special = address.is_unspecified() || address.is_loopback() || address.is_multicast();
    // The first and last addresses of an IPv4 network are reserved, except in a network of two addresses (RFC 3021).
    let is_reserved =
        address.is_ipv4() && cidr.prefix_len() < 31 && [cidr.network(), cidr.broadcast()].contains(&address);
    !is_special && !is_reserved
}

/// Checks pinned interface names against the rules of `NetworkInterfacePinningOptions` (proxmox-installer-common,
/// `options.rs`).
fn check_pinned_names(pinning: &Pinning, problems: &mut Vec<String>) {
    for (index, (mac, name)) in pinning.mapping.iter().enumerate() {
        let is_allowed = |character: u8| character.is_ascii_alphanumeric() || character == b'_';
        let is_valid = (2..=15).contains(&name.len())
            && name.starts_with(|character: char| character.is_ascii_alphabetic())
            && name.bytes().all(is_allowed);
        if !is_valid {
            problems.push(format!(
                "{name:?} is not a valid NIC name: use 2 to 15 letters, digits and underscores, starting with a \
                 letter"
            ));
        }
        if super::super::machine::normalise_mac(mac).is_none_or(|parsed| parsed != mac.to_lowercase()) {
            problems.push(format!("{mac:?} is not a MAC address: use the form \"52:54:00:12:00:01\""));
        }
        if pinning.mapping.values().take(index).any(|other| other == name) {
            problems.push(format!("two NICs have the name {name:?}"));
        }
    }
}
