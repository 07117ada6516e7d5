//! Makes the peers of SDN's VXLAN zones follow a move, while the nodes have both addresses.
//!
//! The SDN configuration is not applied for this. That would also apply the administrator's pending changes. Besides,
//! Proxmox VE recognises a node among the peers only by the first address of an interface (pve-network
//! `Zones/Plugin.pm`, `find_local_ip_interface_peers`), so a node with both addresses would send the guests' frames to itself.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Context;
use formats::interfaces::Interfaces;
use formats::text::{self, replace_lines};
use host::{Cmd, Node};
use serde::Deserialize;
use tools::network::{self, InterfaceState};
use tools::packet_filter::{Decision, Filter, Packet};
use tools::sdn::{self, GENERATED};

use super::{Move, translate};

const TIMEOUT: Duration = Duration::from_secs(20);
const REMOTE: &str = "vxlan_remoteip ";
/// Since pve-network 1.6.8, a tunnel also has this node's own address.
const LOCAL: &str = "vxlan-local-tunnelip";
const DEFAULT_PORT: u16 = 4789;
/// The MAC address of the entries that list a tunnel's peers.
const ALL_PEERS: &str = "00:00:00:00:00:00";

/// An entry of the kernel's forwarding database.
#[derive(Deserialize)]
struct Entry {
    mac: String,
    ifname: String,
    dst: Option<IpAddr>,
}

/// Returns the interfaces that this node has generated, with the new addresses of its peers.
pub fn with_new_peers(generated: &str, moves: &[Move]) -> String {
    let has_peer = |line: &str| [REMOTE, LOCAL].iter().any(|key| line.trim_start().starts_with(key));
    replace_lines(generated, |line| has_peer(line).then(|| translate(moves, line)))
}

/// Returns the peers that belong to none of the members, if a zone also has a peer that moves.
pub fn outside_peers(
    node: &Node,
    change: &Move,
    is_member: impl Fn(IpAddr) -> bool,
) -> anyhow::Result<Vec<IpAddr>> {
    let applied = sdn::applied(node)?.unwrap_or_default();
    let zones = applied["zones"]["ids"].as_object().into_iter().flat_map(|zones| zones.values());
    let lists = zones.map(|zone| text::addresses(zone["peers"].as_str().unwrap_or_default()));
    let peers = lists.filter(|peers| peers.contains(&change.from.ip.into())).flatten();
    Ok(peers.map(|peer| peer.addr()).filter(|peer| !is_member(*peer)).collect())
}

/// Whether this node has any tunnel.
pub fn is_used(node: &Node) -> anyhow::Result<bool> {
    Ok(!tunnels(node)?.is_empty())
}

/// Returns the name, the UDP port and the peers of each of this node's tunnels.
fn tunnels(node: &Node) -> anyhow::Result<Vec<(String, u16, Vec<IpAddr>)>> {
    let file = Interfaces::parse(&node.read(GENERATED)?.unwrap_or_default())?;
    let describe = |(name, iface): (String, formats::interfaces::Interface)| {
        let lines = iface.custom_lines.iter().flatten();
        let peers: Vec<_> = lines.filter_map(|line| line.strip_prefix(REMOTE)?.parse().ok()).collect();
        let port = iface.option("vxlan-port").and_then(|port| port.parse().ok()).unwrap_or(DEFAULT_PORT);
        (!peers.is_empty()).then_some((name, port, peers))
    };
    Ok(file.by_name.into_iter().filter_map(describe).collect())
}

/// Describes the first peer from whose new address this node's firewall drops a tunnel's packets, unlike from its old one.
pub fn blocked_peer(node: &Node, moves: &[Move]) -> anyhow::Result<Option<String>> {
    let tunnels = tunnels(node)?;
    if tunnels.is_empty() {
        return Ok(None);
    }
    let filter = Filter::read(node, TIMEOUT)?.unwrap_or_default();
    for (_, port, peers) in tunnels {
        let is_dropped = |source| {
            filter.evaluate(&Packet { protocol: "udp", port, source, interface: None }) == Decision::Dropped
        };
        let mut moving = moves.iter().filter(|change| peers.contains(&change.from.ip));
        if let Some(change) = moving.find(|change| !is_dropped(change.from.ip) && is_dropped(change.to.ip)) {
            return Ok(Some(format!(
                "add a firewall rule that accepts UDP port {port} from {}",
                change.to.ip
            )));
        }
    }
    Ok(None)
}

/// Makes the running tunnels send from this node's new address, if their generated configuration has it. A tunnel that
/// is not running gets the address from that configuration when it starts.
pub fn move_own_end(node: &Node, address: IpAddr) -> anyhow::Result<()> {
    let address = address.to_string();
    for (name, iface) in Interfaces::parse(&node.read(GENERATED)?.unwrap_or_default())?.by_name {
        if iface.option(LOCAL).is_some_and(|local| local == address)
            && network::interface_state(node, &name)? != InterfaceState::Absent
        {
            let args = ["link", "set", "dev", &name, "type", "vxlan", "local", &address];
            node.run_ok(&Cmd::new("ip", args, TIMEOUT))?;
        }
    }
    Ok(())
}

/// Points the running tunnels to the new addresses, and makes them forget the guests that they have seen behind an old
/// one. Returns whether the list of peers changed.
pub fn redirect(node: &Node, own_name: &str, moves: &[Move]) -> anyhow::Result<bool> {
    let tunnels = tunnels(node)?;
    if tunnels.is_empty() {
        return Ok(false);
    }
    let output = node.run_ok(&Cmd::new("bridge", ["-json", "fdb", "show"], TIMEOUT))?;
    let entries: Vec<Entry> =
        serde_json::from_str(&output.stdout).context("cannot parse the forwarding database")?;
    let mut is_changed = false;
    for entry in entries.iter().filter(|entry| tunnels.iter().any(|(name, ..)| *name == entry.ifname)) {
        let Some(change) = moves.iter().find(|change| Some(change.from.ip) == entry.dst) else { continue };
        let command = |action: &str, peer: IpAddr| {
            Cmd::new(
                "bridge",
                ["fdb", action, &entry.mac, "dev", &entry.ifname, "dst", &peer.to_string(), "self"],
                TIMEOUT,
            )
        };
        if entry.mac == ALL_PEERS && change.node != own_name {
            node.run_ok(&command("append", change.to.ip))?;
        }
        let output = node.run(&command("delete", change.from.ip))?;
        // A learned entry may have expired or moved meanwhile.
        let is_gone = output.is_success() || output.stderr.contains("No such file");
        anyhow::ensure!(is_gone, "cannot remove {} from {}: {}", change.from.ip, entry.ifname, output.tail());
        is_changed |= entry.mac == ALL_PEERS;
    }
    Ok(is_changed)
}
