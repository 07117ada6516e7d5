//! Whether a node can take the cluster's address without harm to itself or to anybody else.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::ceph;
use formats::check::Check;
use formats::facts::{Address, NodeFacts};
use formats::finding::Finding;
use formats::network::Network;
use formats::pmxcfs::DATACENTER;
use host::{Cmd, Deadline, Node, Progress};
use serde_json::Value;
use tools::keepalived::{self, Instance};
use tools::pveproxy;

use super::{LOOK, certificate, holder};

/// What a check has to look at.
pub struct Subject<'a> {
    /// This node.
    pub node: &'a Node,
    /// The address.
    pub address: Ipv4Addr,
    /// The migration network that is about to be set.
    pub migration: Option<Network>,
}

type Look = fn(&Subject<'_>) -> anyhow::Result<Finding>;

/// All checks.
pub const CHECKS: &[Check<Look>] = &[
    Check::mandatory(
        "address-free",
        "No host responds at the address, other than a member's API.",
        "Choose an address that is not in use.",
        free,
    ),
    Check::mandatory(
        "address-migration",
        "The address is outside the migration and replication networks, in which Proxmox VE requires exactly \
         one address per node.",
        "Choose an address in another network.",
        outside_of_migration,
    ),
    Check::error(
        "address-ceph",
        "The address is outside the Ceph networks, where a daemon could mistake it for the node's own \
         address.",
        "Choose an address in another network.",
        outside_of_ceph,
    ),
    Check::mandatory(
        "address-api",
        "pveproxy listens on all addresses, accepts connections from the node, and has no custom key file.",
        "Remove the setting or key file given in the message, and restart `pveproxy`.",
        api_fits,
    ),
    Check::warning(
        "address-certificate",
        "The API does not use a custom certificate, which would have to be valid for the address.",
        "Make sure that your certificate contains a name that resolves to the address.",
        own_certificate,
    ),
];

/// The part of the node `name`, or why the nodes can't share the address.
pub fn instance(address: Ipv4Addr, name: &str, nodes: &[NodeFacts]) -> anyhow::Result<Instance> {
    let text = address.to_string();
    let mut found: Vec<(&str, &Address)> = Vec::new();
    for facts in nodes {
        let node = &facts.node;
        ensure!(
            facts.addresses.iter().all(|own| own.address != text),
            "{address} is an address of {node}: choose one that nobody has"
        );
        let is_beside = |own: &&Address| {
            Network::containing(&own.address, own.prefix).is_some_and(|network| network.contains(&text))
        };
        let own = facts.addresses.iter().find(is_beside);
        let own = own.with_context(|| {
            format!(
                "{address} is in no network of {node}: choose an address in a network that all nodes share"
            )
        })?;
        let hosts = u32::MAX.checked_shr(own.prefix.into()).unwrap_or(0);
        ensure!(
            ![0, hosts].contains(&(address.to_bits() & hosts)),
            "{address} is the first or last address of its network: choose another"
        );
        found.push((node, own));
    }
    let (_, own) = found
        .iter()
        .find(|(node, _)| *node == name)
        .with_context(|| format!("{name} is not among the nodes"))?;
    let mut peers: Vec<String> =
        found.iter().filter(|(node, _)| *node != name).map(|(_, own)| own.address.clone()).collect();
    peers.sort();
    ensure!(!peers.is_empty(), "a cluster of one node needs no second address: use that of {name}");
    Ok(Instance { address, interface: own.interface.clone(), own_address: own.address.clone(), peers })
}

/// A host that drops every packet still answers when its address is looked for (ARP).
fn free(&Subject { node, address, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    if keepalived::address(node)? == Some(address) || holder(node, address).is_ok() {
        return Finding::passed("the cluster has it");
    }
    let text = address.to_string();
    let deadline = Deadline::after(node, Duration::from_secs(20));
    let owner =
        deadline.wait(node, &format!("the search for {address}"), Duration::from_millis(500), || {
            // Only to make the kernel search: what it has found is read next.
            let _ = node.connect(SocketAddr::new(IpAddr::V4(address), 8006), Duration::from_millis(200));
            let known = node.run_ok(&Cmd::new(
                "ip",
                ["-json", "neighbour", "show", "nud", "all", "to", &text],
                LOOK,
            ))?;
            let known: Vec<Value> =
                serde_json::from_str(&known.stdout).context("ip -json neighbour is not as expected")?;
            let has = |one: &Value, states: &[&str]| states.iter().any(|state| one["state"][0] == *state);
            Ok(match known.iter().find(|one| has(one, &["REACHABLE", "PERMANENT"])) {
                Some(one) => Progress::Done(Some(one["lladdr"].as_str().unwrap_or_default().to_owned())),
                // The look at the API has let one whole search fail already.
                None if known.iter().any(|one| has(one, &["FAILED", "INCOMPLETE"])) => Progress::Done(None),
                None => Progress::Pending(format!("{known:?}")),
            })
        })?;
    match owner {
        Some(card) => Finding::failed(
            format!("{address} is in use, by the network card {card}"),
            "choose an address that nobody has",
        ),
        None => Finding::passed("nobody answers"),
    }
}

fn outside_of_migration(&Subject { node, address, migration }: &Subject<'_>) -> anyhow::Result<Finding> {
    let options =
        String::from_utf8_lossy(&node.pmxcfs().read_bytes(DATACENTER)?.unwrap_or_default()).into_owned();
    let lines = options
        .lines()
        .filter_map(|line| line.strip_prefix("migration:").or(line.strip_prefix("replication:")));
    let named = lines
        .flat_map(|line| line.split(','))
        .filter_map(|part| part.trim().strip_prefix("network=")?.parse().ok());
    outside(address, named.chain(migration), "migration or replication")
}

fn outside_of_ceph(&Subject { node, address, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    let conf =
        node.pmxcfs().read("/etc/pve/ceph.conf")?.as_deref().and_then(ceph::parse_conf).unwrap_or_default();
    outside(
        address,
        Network::parse_list(&format!("{} {}", conf.public_network, conf.cluster_network))?.into_iter(),
        "Ceph",
    )
}

fn outside(
    address: Ipv4Addr,
    mut networks: impl Iterator<Item = Network>,
    purpose: &str,
) -> anyhow::Result<Finding> {
    match networks.find(|network| network.contains(&address.to_string())) {
        Some(network) => Finding::failed(
            format!(
                "{address} is in {network}, the network for {purpose}, where a node must have just one address"
            ),
            "choose an address in another network",
        ),
        None => Finding::passed(""),
    }
}

fn api_fits(&Subject { node, address, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    if certificate::has_lone_key(node)? {
        let text = format!("{} has no certificate yet, and would be overwritten", certificate::SERVED_KEY);
        return Finding::failed(text, "add its certificate, or move the key away");
    }
    let text = node.read(pveproxy::FILE)?.unwrap_or_default();
    let access = pveproxy::parse(&text);
    let has_key =
        text.lines().any(|line| !line.trim_start().starts_with('#') && line.contains("TLS_KEY_FILE="));
    let own = tools::names::own_address(node)?;
    let setting = match () {
        () if access.listen.is_some() => "LISTEN_IP",
        () if !access.allows(own) || !access.allows(IpAddr::V4(address)) => {
            "a rule against the node's or the cluster's address"
        }
        () if has_key && !certificate::is_foreign(node)? => "TLS_KEY_FILE without a certificate",
        () => return Finding::passed(""),
    };
    Finding::failed(format!("{} has {setting}", pveproxy::FILE), "remove that, and restart pveproxy")
}

fn own_certificate(&Subject { node, address, .. }: &Subject<'_>) -> anyhow::Result<Finding> {
    if certificate::is_foreign(node)? {
        let hint = format!("make sure that it has a name that resolves to {address}");
        return Finding::failed("the API shows a certificate of your own, which stays", hint);
    }
    Finding::passed("")
}
