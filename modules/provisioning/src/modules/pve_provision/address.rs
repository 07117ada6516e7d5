//! Determines the address at which machines reach the service. The installer's HTTP client does not accept an IPv6
//! address in a URL (pve-installer, `http.rs`), so the service needs a DNS name on IPv6 networks.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{bail, ensure};
use formats::network::Network;
use host::{Cmd, Node};
use tools::network;

use super::Args;

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the host and port of the service in URL notation.
pub(super) fn server(node: &Node, args: &Args) -> anyhow::Result<String> {
    let address = match &args.address {
        Some(text) => match text.parse::<IpAddr>() {
            Ok(address) => address,
            Err(_) => return server_by_name(node, text, args.https_port),
        },
        None => address_in_node_network(node, args)?,
    };
    ensure!(
        !address.is_loopback() && !address.is_unspecified(),
        "machines cannot reach this host at {address}: set pve_address for this host"
    );
    ensure!(
        address.is_ipv4(),
        "the installer cannot reach the service at {address}, because it does not accept an IPv6 address in a URL: \
         set pve_address for this host to its DNS name"
    );
    Ok(SocketAddr::new(address, args.https_port).to_string())
}

fn server_by_name(node: &Node, name: &str, port: u16) -> anyhow::Result<String> {
    let is_allowed = |character: u8| character.is_ascii_alphanumeric() || b"-.".contains(&character);
    ensure!(
        name.bytes().all(is_allowed) && name.starts_with(|character: char| character.is_ascii_alphanumeric()),
        "{name:?} is neither an IP address nor a host name: correct pve_address for this host"
    );
    ensure!(
        !resolve(node, name)?.is_empty(),
        "DNS has no address for {name:?}, the name by which machines must reach this host: add a DNS record, or \
         correct pve_address"
    );
    Ok(format!("{name}:{port}"))
}

fn resolve(node: &Node, name: &str) -> anyhow::Result<Vec<IpAddr>> {
    // The exit code is ignored, because getent fails for an unknown name.
    let output = node.run(&Cmd::new("getent", ["ahosts", name], TOOL_TIMEOUT))?;
    let mut addresses: Vec<IpAddr> =
        output.stdout.lines().filter_map(|line| line.split_whitespace().next()?.parse().ok()).collect();
    addresses.dedup();
    Ok(addresses)
}

/// Returns the address to listen on, which is the one at which machines reach the service. Returns `None`, meaning all
/// addresses, if that address belongs to a router or proxy in front of this host.
pub(super) fn listen_address(node: &Node, server: &str) -> anyhow::Result<Option<IpAddr>> {
    let addresses = match server.parse::<SocketAddr>() {
        Ok(server) => vec![server.ip()],
        Err(_) => resolve(node, server.rsplit_once(':').map_or(server, |(name, _)| name))?,
    };
    let local_addresses = network::addresses(node, TOOL_TIMEOUT)?;
    let mut local = addresses
        .iter()
        .filter(|address| local_addresses.iter().any(|entry| entry.address.parse() == Ok(**address)));
    // If a name resolves to several local addresses, listen on all addresses.
    Ok(local.next().copied().filter(|_| local.next().is_none()))
}

/// Returns this host's address in the nodes' network, as configured or as inferred from the node addresses. IPv4 is
/// preferred, because it needs no DNS name.
fn address_in_node_network(node: &Node, args: &Args) -> anyhow::Result<IpAddr> {
    let networks: Vec<Network> =
        args.nodes.iter().filter_map(|desired| desired.network.as_ref()?.parse().ok()).collect();
    let local_addresses = network::addresses(node, TOOL_TIMEOUT)?;
    let is_in_node_network = |entry: &&formats::facts::Address| {
        let subnet = Network::containing(&entry.address, entry.prefix);
        let has_node =
            |network: &Network| args.nodes.iter().any(|desired| network.contains(&desired.address));
        networks.iter().any(|network| network.contains(&entry.address))
            || subnet.as_ref().is_some_and(has_node)
    };
    let mut addresses: Vec<IpAddr> = local_addresses
        .iter()
        .filter(is_in_node_network)
        .filter_map(|entry| entry.address.parse().ok())
        .collect();
    addresses.sort_by_key(IpAddr::is_ipv6);
    match addresses.first() {
        Some(address) => Ok(*address),
        None => bail!(
            "this host has no address in the nodes' network: set pve_address for this host to the address at which \
             the machines reach it"
        ),
    }
}
