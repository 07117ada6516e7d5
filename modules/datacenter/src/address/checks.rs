//! Checks whether a node can hold the cluster address without disrupting itself or another host.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::check::Check;
use formats::facts::{Address, NodeFacts};
use formats::finding::Finding;
use formats::network::Network;
use formats::pmxcfs::{DATACENTER, transfer_networks};
use host::{Cmd, Deadline, Node, Progress};
use serde_json::Value;
use tools::keepalived::{self, Instance};
use tools::pveproxy;

use super::{QUERY_TIMEOUT, certificate, holder};

/// The input to the checks.
pub struct Subject<'a> {
    /// This node.
    pub node: &'a Node,
    /// The requested cluster address.
    pub address: Ipv4Addr,
    /// The migration network that is about to be set.
    pub migration: Option<Network>,
}

type CheckFn = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// The checks that run before the address is configured.
pub const CHECKS: &[Check<CheckFn>] = &[
    Check::mandatory(
        "address-free",
        "No host responds at the address, other than a member's API.",
        "Choose an address that is not in use.",
        address_unused,
    ),
    Check::mandatory(
        "address-migration",
        "The address is outside the migration and replication networks, in which Proxmox VE requires exactly \
         one address per node.",
        "Choose an address in another network.",
        outside_migration_network,
    ),
    Check::error(
        "address-ceph",
        "The address is outside the Ceph networks. Inside them, a daemon could mistake it for the node's own \
         address.",
        "Choose an address in another network.",
        outside_ceph_networks,
    ),
    Check::mandatory(
        "address-api",
        "pveproxy listens on all addresses, accepts connections from the node, and has no custom key file.",
        "Remove the setting or key file given in the message, and restart `pveproxy`.",
        api_compatible,
    ),
    Check::warning(
        "address-certificate",
        "The API does not use a custom certificate, which would have to be valid for the address.",
        "Make sure that your certificate contains a name that resolves to the address.",
        custom_certificate,
    ),
];

/// Returns the VRRP instance for the node `name`. Fails if the nodes cannot share the address.
pub fn instance(address: Ipv4Addr, name: &str, nodes: &[NodeFacts]) -> anyhow::Result<Instance> {
    let address_text = address.to_string();
    let mut node_addresses: Vec<(&str, &Address)> = Vec::new();
    for facts in nodes {
        let node = &facts.node;
        ensure!(
            facts.addresses.iter().all(|node_address| node_address.address != address_text),
            "{address} is already assigned to {node}: choose an unused address"
        );
        let is_in_same_network = |node_address: &&Address| {
            Network::containing(&node_address.address, node_address.prefix)
                .is_some_and(|network| network.contains(&address_text))
        };
        let node_address = facts.addresses.iter().find(is_in_same_network);
        let node_address = node_address.with_context(|| {
            format!(
                "{address} is not in any network of {node}: choose an address in a network that all nodes share"
            )
        })?;
        let host_mask = u32::MAX.checked_shr(node_address.prefix.into()).unwrap_or(0);
        ensure!(
            ![0, host_mask].contains(&(address.to_bits() & host_mask)),
            "{address} is the first or last address of its network: choose another address"
        );
        node_addresses.push((node, node_address));
    }
    let (_, node_address) = node_addresses
        .iter()
        .find(|(node, _)| *node == name)
        .with_context(|| format!("{name} is not one of the cluster's nodes"))?;
    let mut peers: Vec<String> = node_addresses
        .iter()
        .filter(|(node, _)| *node != name)
        .map(|(_, node_address)| node_address.address.clone())
        .collect();
    peers.sort();
    ensure!(
        !peers.is_empty(),
        "a single-node cluster does not need a cluster address: use the address of {name}"
    );
    Ok(Instance {
        address,
        interface: node_address.interface.clone(),
        own_address: node_address.address.clone(),
        peers,
    })
}

/// Checks that the address is unused. This relies on ARP, because even a host that drops all packets answers ARP
/// requests.
fn address_unused(&Subject { node, address, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    if keepalived::address(node)? == Some(address) || holder(node, address).is_ok() {
        return Finding::passed("the cluster already holds the address");
    }
    let address_text = address.to_string();
    let deadline = Deadline::after(node, Duration::from_secs(20));
    let owner_mac =
        deadline.wait(node, &format!("the ARP lookup of {address}"), Duration::from_millis(500), || {
            // The connection attempt only triggers an ARP lookup. The result is read from the neighbour table below.
            let _ = node.connect(SocketAddr::new(IpAddr::V4(address), 8006), Duration::from_millis(200));
            let output = node.run_ok(&Cmd::new(
                "ip",
                ["-json", "neighbour", "show", "nud", "all", "to", &address_text],
                QUERY_TIMEOUT,
            ))?;
            let neighbours: Vec<Value> =
                serde_json::from_str(&output.stdout).context("cannot parse the neighbour table")?;
            let has_state = |neighbour: &Value, states: &[&str]| {
                states.iter().any(|state| neighbour["state"][0] == *state)
            };
            Ok(match neighbours.iter().find(|neighbour| has_state(neighbour, &["REACHABLE", "PERMANENT"])) {
                Some(neighbour) => {
                    Progress::Done(Some(neighbour["lladdr"].as_str().unwrap_or_default().to_owned()))
                }
                // `INCOMPLETE` is sufficient, because one full lookup has already failed during the API query above.
                None if neighbours
                    .iter()
                    .any(|neighbour| has_state(neighbour, &["FAILED", "INCOMPLETE"])) =>
                {
                    Progress::Done(None)
                }
                None => Progress::Pending(format!("{neighbours:?}")),
            })
        })?;
    match owner_mac {
        Some(mac) => Finding::failed(
            format!("{address} is already in use by the host with MAC address {mac}"),
            "choose an unused address",
        ),
        None => Finding::passed("no host responds at the address"),
    }
}

fn outside_migration_network(&Subject { node, address, migration }: &Subject<'_>) -> anyhow::Result<Finding> {
    let options = node.pmxcfs().read(DATACENTER)?.unwrap_or_default();
    let configured = transfer_networks(&options).filter_map(|network| network.parse().ok());
    outside(address, configured.chain(migration), "migration or replication")
}

fn outside_ceph_networks(&Subject { node, address, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    outside(address, tools::ceph::conf(node)?.networks().into_iter(), "Ceph")
}

fn outside(
    address: Ipv4Addr,
    mut networks: impl Iterator<Item = Network>,
    purpose: &str,
) -> anyhow::Result<Finding> {
    match networks.find(|network| network.contains(&address.to_string())) {
        Some(network) => Finding::failed(
            format!(
                "{address} is in the {purpose} network {network}, in which each node must have exactly one address"
            ),
            "choose an address in another network",
        ),
        None => Finding::passed(""),
    }
}

fn api_compatible(&Subject { node, address, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    if certificate::has_key_without_certificate(node)? {
        let text = format!("{} has no certificate yet and would be overwritten", certificate::SERVED_KEY);
        return Finding::failed(text, "install the matching certificate, or move the key elsewhere");
    }
    let text = node.read(pveproxy::FILE)?.unwrap_or_default();
    let access = pveproxy::parse(&text);
    let has_key =
        text.lines().any(|line| !line.trim_start().starts_with('#') && line.contains("TLS_KEY_FILE="));
    let own_address = tools::names::own_address(node)?;
    let setting = match () {
        () if access.listen.is_some() => "LISTEN_IP",
        () if !access.allows(own_address) || !access.allows(IpAddr::V4(address)) => {
            "an access rule that blocks the node's address or the cluster address"
        }
        () if has_key && !certificate::is_custom(node)? => "TLS_KEY_FILE without a certificate",
        () => return Finding::passed(""),
    };
    Finding::failed(
        format!("{} contains {setting}", pveproxy::FILE),
        "remove that setting and restart pveproxy",
    )
}

fn custom_certificate(&Subject { node, address, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    if certificate::is_custom(node)? {
        let hint = format!("make sure that the certificate contains a name that resolves to {address}");
        return Finding::failed("the API uses a custom certificate, which is left unchanged", hint);
    }
    Finding::passed("")
}
