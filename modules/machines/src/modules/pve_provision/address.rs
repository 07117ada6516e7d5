//! Where machines reach the service. The installer's client takes no IPv6 address in a URL (pve-installer, `http.rs`): over IPv6, the service
//! has a name.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{bail, ensure};
use formats::network::Network;
use host::{Cmd, Node};
use tools::network;

use super::Args;

const TOOL_LIMIT: Duration = Duration::from_secs(10);

/// Host and port, as a URL has them.
pub(super) fn server(node: &Node, args: &Args) -> anyhow::Result<String> {
    let address = match &args.address {
        Some(text) => match text.parse::<IpAddr>() {
            Ok(address) => address,
            Err(_) => return named(node, text, args.https_port),
        },
        None => own(node, args)?,
    };
    ensure!(
        !address.is_loopback() && !address.is_unspecified(),
        "machines can't reach this host at {address}: set pve_address for it"
    );
    ensure!(
        address.is_ipv4(),
        "the installer can't reach a service at {address}, since it takes no IPv6 address in a URL: set pve_address of this \
         host to the name that your DNS has for it"
    );
    Ok(SocketAddr::new(address, args.https_port).to_string())
}

fn named(node: &Node, name: &str, port: u16) -> anyhow::Result<String> {
    let is_letter = |letter: u8| letter.is_ascii_alphanumeric() || b"-.".contains(&letter);
    ensure!(
        name.bytes().all(is_letter) && name.starts_with(|letter: char| letter.is_ascii_alphanumeric()),
        "{name:?} is neither an IP address nor a host name: correct pve_address of this host"
    );
    ensure!(
        !resolved(node, name)?.is_empty(),
        "DNS has no address for {name:?}, at which machines must reach this host: add it there, or correct pve_address"
    );
    Ok(format!("{name}:{port}"))
}

fn resolved(node: &Node, name: &str) -> anyhow::Result<Vec<IpAddr>> {
    // It fails for a name that nobody knows.
    let output = node.run(&Cmd::new("getent", ["ahosts", name], TOOL_LIMIT))?;
    let mut found: Vec<IpAddr> =
        output.stdout.lines().filter_map(|line| line.split_whitespace().next()?.parse().ok()).collect();
    found.dedup();
    Ok(found)
}

/// Where the service listens: there where the machines reach it, unless that is the address of something before this host.
pub(super) fn listening(node: &Node, server: &str) -> anyhow::Result<Option<IpAddr>> {
    let found = match server.parse::<SocketAddr>() {
        Ok(server) => vec![server.ip()],
        Err(_) => resolved(node, server.rsplit_once(':').map_or(server, |(name, _)| name))?,
    };
    let own = network::addresses(node, TOOL_LIMIT)?;
    let mut here = found.iter().filter(|address| own.iter().any(|own| own.address.parse() == Ok(**address)));
    // A name may have several.
    Ok(here.next().copied().filter(|_| here.next().is_none()))
}

/// The one that it has in the network of the nodes, or that leads there by DHCP. One of IPv4 needs no name.
fn own(node: &Node, args: &Args) -> anyhow::Result<IpAddr> {
    let networks: Vec<Network> =
        args.nodes.iter().filter_map(|wanted| wanted.network.as_ref()?.parse().ok()).collect();
    let own = network::addresses(node, TOOL_LIMIT)?;
    let is_near = |own: &&formats::facts::Address| {
        let beside = Network::containing(&own.address, own.prefix);
        let has_node = |network: &Network| args.nodes.iter().any(|wanted| network.contains(&wanted.address));
        networks.iter().any(|network| network.contains(&own.address)) || beside.as_ref().is_some_and(has_node)
    };
    let mut found: Vec<IpAddr> =
        own.iter().filter(is_near).filter_map(|own| own.address.parse().ok()).collect();
    found.sort_by_key(IpAddr::is_ipv6);
    match found.first() {
        Some(address) => Ok(*address),
        None => bail!(
            "this host has no address in the nodes' network: set pve_address for it to the one at which the machines reach it"
        ),
    }
}
