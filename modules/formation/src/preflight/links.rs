//! Checks of the interfaces and networks that the corosync links use.

use formats::corosync_conf::LinkAddress;
use formats::facts::Address;
use formats::finding::Finding;
use formats::inventory::DesiredNode;
use formats::network::{Network, addresses_equal};
pub(super) use preparation::link_probe::FIRST_PORT;
use tools::network::{InterfaceState, interface_state};

use super::{Context, Purpose};
use crate::preflight::link_networks;

/// The bond modes that reorder the packets of a connection or move them between ports (pvecm(1), "Corosync over
/// bonds").
const UNSUITABLE_BOND_MODES: [&str; 4] = ["balance-rr", "balance-xor", "balance-tlb", "balance-alb"];
/// The maximum depth of stacked interfaces to search. It covers the deepest setup, a bridge on a VLAN on a bond.
const MAX_INTERFACE_DEPTH: usize = 4;

/// Returns this node's links whose addresses are configured locally, each with its address.
fn local_links<'a>(context: &'a Context<'_>) -> Vec<(LinkAddress, &'a Address)> {
    let links = context.own_node().map(DesiredNode::links).unwrap_or_default();
    let find_own_address = |link: &LinkAddress| {
        context
            .facts
            .addresses
            .iter()
            .find(|own_address| addresses_equal(&own_address.address, &link.address))
    };
    links
        .into_iter()
        .filter_map(|link| Some((find_own_address(&link)?, link)))
        .map(|(own_address, link)| (link, own_address))
        .collect()
}

pub(super) fn link_interfaces(context: &Context<'_>) -> anyhow::Result<Finding> {
    let links = local_links(context);
    if links.is_empty() {
        return Finding::skipped("no link uses an address of this node");
    }
    let mut problems = Vec::new();
    for (link, own_address) in &links {
        let state = match interface_state(context.node, &own_address.interface)? {
            InterfaceState::Up => continue,
            InterfaceState::Absent => "does not exist",
            InterfaceState::Down => "is down",
            InterfaceState::NoCarrier => "has no carrier",
        };
        problems.push(format!("interface {} of link {} {state}", own_address.interface, link.number));
    }
    let hint =
        "bring the interface up (run \"ifup\" or connect its cable), or correct the links in the inventory";
    if !problems.is_empty() {
        return Finding::failed(problems.join(", "), hint);
    }
    for (index, (link, own_address)) in links.iter().enumerate() {
        if let Some((other, _)) =
            links[..index].iter().find(|(_, other)| other.interface == own_address.interface)
        {
            let finding = format!(
                "links {} and {} share interface {}",
                other.number, link.number, own_address.interface
            );
            return Finding::warned(
                finding,
                "move one link to a separate interface and network, or omit the second link, because it would fail \
                 together with the first",
            );
        }
    }
    let names: Vec<String> = links
        .iter()
        .map(|(link, own_address)| format!("link {} on {}", link.number, own_address.interface))
        .collect();
    Finding::passed(names.join(", "))
}

pub(super) fn link_addresses(context: &Context<'_>) -> anyhow::Result<Finding> {
    let links = local_links(context);
    if links.is_empty() {
        return Finding::skipped("no link uses an address of this node");
    }
    let mut problems = Vec::new();
    for (link, own_address) in &links {
        let Some(network) = Network::containing(&own_address.address, own_address.prefix) else { continue };
        for other in &context.facts.addresses {
            let is_same_address = addresses_equal(&other.address, &own_address.address);
            if is_same_address && other.interface != own_address.interface {
                problems.push(format!(
                    "address {} of link {} is also configured on {}",
                    own_address.address, link.number, other.interface
                ));
            // An interface gets several IPv6 addresses automatically. Two links in the same network are reported by
            // link-networks.
            } else if !is_same_address
                && network.contains(&other.address)
                && !other.address.contains(':')
                && !links
                    .iter()
                    .any(|(_, link_address)| addresses_equal(&link_address.address, &other.address))
            {
                problems.push(format!(
                    "address {} on {} is also in {network}, the network of link {}",
                    other.address, other.interface, link.number
                ));
            }
        }
    }
    if problems.is_empty() {
        return Finding::passed(format!(
            "each of the {} links has exactly one address on this node",
            links.len()
        ));
    }
    // See `get_migration_ip` in PVE/QemuServer/StateFile.pm.
    Finding::warned(
        problems.join("; "),
        "keep only one address per link network on the node, because Proxmox VE cannot migrate over a network in \
         which a node has two addresses",
    )
}

pub(super) fn link_networks(context: &Context<'_>) -> anyhow::Result<Finding> {
    let links = local_links(context);
    if links.is_empty() {
        return Finding::skipped("no link uses an address of this node");
    }
    let own_links = context.own_node().map(DesiredNode::addresses).unwrap_or_default();
    let crossed =
        |peer: &DesiredNode| link_networks::evaluate(context.facts, &own_links, &peer.addresses()).err();
    let crossings: Option<Vec<String>> = context.peers().map(crossed).collect();
    if context.purpose != Purpose::Member
        && let Some([finding, ..]) = crossings.as_deref()
    {
        return Finding::failed(finding, "correct the links in the inventory");
    }
    let shared = link_networks::shared_network(context.facts, &own_links);
    if let (Some(shared), Purpose::Create) = (&shared, context.purpose) {
        return Finding::failed(shared, link_networks::SHARED_NETWORK_REMEDY);
    }
    let mut problems: Vec<String> = shared.into_iter().collect();
    for (link, own_address) in &links {
        let Some(network) = Network::containing(&own_address.address, own_address.prefix) else { continue };
        for peer in context.peers() {
            if let Some(peer_address) =
                peer.addresses().get(&link.number).filter(|peer_address| !network.contains(peer_address))
            {
                problems.push(format!(
                    "link {} of {} has the address {peer_address}, which is outside {network}",
                    link.number, peer.name
                ));
            }
        }
    }
    if problems.is_empty() {
        return Finding::passed("each link has a separate network that contains all nodes");
    }
    Finding::warned(problems.join("; "), "use a separate, unrouted network for each link")
}

pub(super) fn link_mtu(context: &Context<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    let mut count = 0;
    for (link, own_address) in local_links(context) {
        let Some(mtu) = own_address.mtu else { continue };
        for peer in context.peers() {
            let (Some(facts), Some(address)) = (peer.facts(), peer.addresses().remove(&link.number)) else {
                continue;
            };
            let peer_address =
                facts.addresses.iter().find(|candidate| addresses_equal(&candidate.address, &address));
            let Some(peer_mtu) = peer_address.and_then(|address| address.mtu) else { continue };
            count += 1;
            if peer_mtu != mtu {
                problems.push(format!(
                    "link {} has MTU {mtu} on this node, but {peer_mtu} on {}",
                    link.number, peer.name
                ));
            }
        }
    }
    if count == 0 {
        return Finding::skipped("the other nodes' MTUs are not known");
    }
    if problems.is_empty() {
        return Finding::passed("all nodes have the same MTU on each link");
    }
    Finding::failed(problems.join("; "), "set the same MTU on all interfaces in a network")
}

pub(super) fn bond_modes_suitable(context: &Context<'_>) -> anyhow::Result<Finding> {
    let mut problems = Vec::new();
    let mut bonds = Vec::new();
    for (link, own_address) in local_links(context) {
        for bond in underlying_bonds(context, &own_address.interface, MAX_INTERFACE_DEPTH)? {
            let read_setting = |setting: &str| -> anyhow::Result<String> {
                let text = context.node.read(&format!("/sys/class/net/{bond}/bonding/{setting}"))?;
                Ok(text.unwrap_or_default().split_whitespace().next().unwrap_or_default().to_owned())
            };
            let mode = read_setting("mode")?;
            if UNSUITABLE_BOND_MODES.contains(&mode.as_str()) {
                problems.push(format!("link {} is on {bond} with mode {mode}", link.number));
            } else if mode == "802.3ad" && read_setting("lacp_rate")? == "slow" {
                problems.push(format!("link {} is on {bond} with the slow LACP rate", link.number));
            }
            bonds.push(bond);
        }
    }
    if bonds.is_empty() {
        return Finding::skipped("no link is on a bond");
    }
    if problems.is_empty() {
        return Finding::passed(format!("the bonds are suitable for corosync: {}", bonds.join(", ")));
    }
    Finding::failed(
        problems.join("; "),
        "use active-backup, or LACP with bond-lacp-rate fast on both ends, and add a second link that does not use \
         the bond",
    )
}

/// Returns the bonds underlying an interface: the interface itself, the ports of a bridge, or the parent device of a
/// VLAN.
fn underlying_bonds(context: &Context<'_>, name: &str, depth: usize) -> anyhow::Result<Vec<String>> {
    let dir = format!("/sys/class/net/{name}");
    if context.node.exists(&format!("{dir}/bonding/mode")) {
        return Ok(vec![name.to_owned()]);
    }
    let mut lower_interfaces = context.node.list(&format!("{dir}/brif"))?;
    let entries = context.node.list(&dir)?;
    lower_interfaces
        .extend(entries.iter().filter_map(|entry| entry.strip_prefix("lower_").map(str::to_owned)));
    lower_interfaces.sort();
    lower_interfaces.dedup();
    let mut bonds = Vec::new();
    for interface in lower_interfaces.iter().filter(|_| depth > 0) {
        bonds.extend(underlying_bonds(context, interface, depth - 1)?);
    }
    bonds.dedup();
    Ok(bonds)
}

pub(super) fn corosync_ports_free(context: &Context<'_>) -> anyhow::Result<Finding> {
    if context.purpose == Purpose::Member
        || context.facts.quorum.is_some()
        || context.facts.is_in_transition()
    {
        return Finding::skipped("the ports are used by corosync itself");
    }
    if preparation::link_probe::unit::is_running(context.node) {
        return Finding::skipped("the ports are used by a link probe, which stops when corosync needs them");
    }
    let links = context.own_node().map(DesiredNode::links).unwrap_or_default();
    let required_ports: Vec<u16> = links.iter().map(|link| FIRST_PORT + u16::from(link.number)).collect();
    let mut used_ports = Vec::new();
    for file in ["/proc/net/udp", "/proc/net/udp6"] {
        let text = context.node.read(file)?.unwrap_or_default();
        // Each line starts with `sl local_address`. The address and port are in hexadecimal (proc_net(5)).
        let local_addresses = text.lines().skip(1).filter_map(|line| line.split_whitespace().nth(1));
        let ports =
            local_addresses.filter_map(|address| u16::from_str_radix(address.rsplit(':').next()?, 16).ok());
        used_ports.extend(ports.filter(|port| required_ports.contains(port)));
    }
    used_ports.sort();
    used_ports.dedup();
    if used_ports.is_empty() {
        return Finding::passed(format!("the UDP ports are free: {}", format_ports(&required_ports)));
    }
    Finding::failed(
        format!("UDP ports are already in use on this node: {}", format_ports(&used_ports)),
        "find the program with \"ss -ulpn\" and stop it, because corosync needs port 5405 plus the link number",
    )
}

pub(super) fn format_ports(ports: &[u16]) -> String {
    ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ")
}
