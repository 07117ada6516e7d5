//! Whether the node's network would work.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ipnet::IpNet;

use super::super::answer::{Network, Pinning};

/// Everything that prevents it.
pub fn faults(network: &Network, faults: &mut Vec<String>) {
    match network.source.as_str() {
        "from-dhcp" => {}
        "from-answer" => fixed(network, faults),
        other => faults.push(format!(
            "network.source is {other:?}: the installer knows \"from-answer\" and \"from-dhcp\""
        )),
    }
    if let Some(pinning) = &network.interface_name_pinning {
        names(pinning, faults);
    }
}

fn fixed(network: &Network, faults: &mut Vec<String>) {
    let Network { cidr, gateway, dns, filter, .. } = network;
    let own = cidr.as_ref().and_then(|cidr| cidr.parse::<IpNet>().ok()).filter(|own| own.prefix_len() > 0);
    match (cidr, own) {
        (None, _) => faults.push("no network of its address is given: set pve_install_network".to_owned()),
        (Some(cidr), None) => {
            faults.push(format!("address {cidr:?} has no network: write it as in \"10.10.1.21/24\""));
        }
        (_, Some(own)) if !is_of_a_host(&own) => {
            faults.push(format!("address \"{own}\" can't be used as a host address"));
        }
        _ => {}
    }
    match (gateway, gateway.as_ref().and_then(|text| text.parse::<IpAddr>().ok()), own) {
        (None, ..) => faults.push("no gateway is given: set pve_install_gateway".to_owned()),
        (Some(text), None, _) => faults.push(format!("gateway {text:?} is not an IP address")),
        (Some(text), Some(address), Some(own)) if address == own.addr() => {
            faults.push(format!("gateway {text:?} is the node's own address"));
        }
        (_, Some(IpAddr::V6(address)), Some(IpNet::V6(_))) if address.is_unicast_link_local() => {}
        (Some(text), Some(address), Some(own)) if !own.contains(&address) => {
            faults.push(format!("gateway {text:?} is outside of the node's network {}", own.trunc()));
        }
        _ => {}
    }
    let is_other_host = |dns: IpAddr| !dns.is_unspecified() && !dns.is_loopback() && !dns.is_multicast();
    match dns {
        None => faults.push("no name server is given: set pve_install_dns".to_owned()),
        Some(dns) if !dns.parse().is_ok_and(is_other_host) => {
            faults.push(format!("name server {dns:?} is not an IP address of another host"));
        }
        Some(_) => {}
    }
    card(filter, faults);
}

/// The installer takes the first card that fits. That wipes nothing, so a pattern may fit any.
fn card(filter: &BTreeMap<String, String>, faults: &mut Vec<String>) {
    if filter.is_empty() {
        faults.push(
            "no network card is given: set pve_install_mac, or pve_install_interface to the card's name"
                .to_owned(),
        );
    }
    for (property, pattern) in filter {
        super::property(property, pattern, faults);
    }
}

fn is_of_a_host(own: &IpNet) -> bool {
    let address = own.addr();
    let is_special = address.is_unspecified() || address.is_loopback() || address.is_multicast();
    // The first and the last one of an IPv4 network mean all of it; of two addresses both can be taken (RFC 3021).
    let is_whole =
        address.is_ipv4() && own.prefix_len() < 31 && [own.network(), own.broadcast()].contains(&address);
    !is_special && !is_whole
}

/// As `NetworkInterfacePinningOptions` wants them (proxmox-installer-common, `options.rs`).
fn names(pinning: &Pinning, faults: &mut Vec<String>) {
    for (index, (mac, name)) in pinning.mapping.iter().enumerate() {
        let is_letter = |letter: u8| letter.is_ascii_alphanumeric() || letter == b'_';
        let is_good = (2..=15).contains(&name.len())
            && name.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && name.bytes().all(is_letter);
        if !is_good {
            faults.push(format!(
                "{name:?} can't be the name of a network card: 2 to 15 letters, digits and underscores, a letter first"
            ));
        }
        if super::super::machine::mac(mac).is_none_or(|read| read != mac.to_lowercase()) {
            faults.push(format!("{mac:?} is not a MAC address: write it as in \"52:54:00:12:00:01\""));
        }
        if pinning.mapping.values().take(index).any(|other| other == name) {
            faults.push(format!("two network cards have the name {name:?}"));
        }
    }
}
