//! Checks of name resolution, interfaces and reachability.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use formats::finding::Finding;
use formats::network::addresses_equal;
use host::Cmd;
use host::threads::NETWORK_CONCURRENCY;
use preparation::prepare::firewall;
use tools::names;
use tools::network::{InterfaceState, interface_state};

use super::{Context, Purpose};

/// Timeout for a connection to a peer. It is longer than a healthy network ever needs, yet short enough to be tolerable
/// when every peer is down.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

pub(super) fn node_name_matches(context: &Context<'_>) -> anyhow::Result<Finding> {
    let node = &context.facts.node;
    let expected_name = &context.requirements.own_name;
    if context.requirements.nodes.is_empty() {
        return Finding::skipped("no nodes were specified");
    }
    if node != expected_name {
        return Finding::failed(
            format!("the host name is {node:?}, but the inventory names the node {expected_name:?}"),
            "change one of the two names; to rename a member of a cluster, run sddc.pve.rename",
        );
    }
    let unresolved_nodes = &context.requirements.unresolved_nodes;
    match context.own_node() {
        Some(_)
            if !unresolved_nodes.is_empty()
                && context.peers().next().is_none()
                && !unresolved_nodes.contains(node) =>
        {
            Finding::warned(
                format!("node {node:?} is not one of {}", unresolved_nodes.join(", ")),
                "a cluster identifies its nodes by host name, so pass the host names to pve_cluster_validate",
            )
        }
        Some(_) => Finding::passed(format!("{node:?}")),
        None => Finding::failed(
            format!("node {node:?} is not one of the requested nodes"),
            "add it to the list of nodes",
        ),
    }
}

pub(super) fn own_name_resolves(context: &Context<'_>) -> anyhow::Result<Finding> {
    let name = &context.facts.node;
    let resolved = &context.facts.name_addresses;
    let address = context.own_node().map_or("ADDRESS", |own_node| own_node.address.as_str());
    let hint =
        format!("add \"{address} {name}\" to /etc/hosts, and remove the name from the line for 127.0.1.1");
    if resolved.is_empty() {
        return Finding::failed(format!("{name:?} does not resolve"), hint);
    }
    if let Some(loopback) = resolved.iter().find(|address| is_loopback(address)) {
        return Finding::failed(format!("{name:?} resolves to the loopback address {loopback}"), hint);
    }
    let is_own_address = |address: &&String| {
        let without_zone = address.split('%').next().unwrap_or_default();
        context.facts.addresses.iter().any(|local| addresses_equal(&local.address, without_zone))
    };
    match resolved.iter().find(is_own_address) {
        Some(local) => Finding::passed(format!("{name:?} resolves to {local}")),
        None => Finding::failed(
            format!("{name:?} resolves to {}, which is not an address of this node", resolved.join(", ")),
            hint,
        ),
    }
}

pub(super) fn names_resolve(context: &Context<'_>) -> anyhow::Result<Finding> {
    let nodes = &context.requirements.nodes;
    if nodes.is_empty() {
        return Finding::skipped("no nodes were specified");
    }
    let results = context.node.parallel_map(nodes, NETWORK_CONCURRENCY, |node| {
        resolution_problem(context, &node.name, &node.address)
    });
    let mut problems = Vec::new();
    let mut has_unresolved_address = false;
    for result in results {
        let Some(ResolutionProblem { text, is_address_unresolved }) = result? else { continue };
        has_unresolved_address |= is_address_unresolved;
        problems.push(text);
    }
    let hint = "add all nodes to /etc/hosts, as sddc.pve.node_prepare does";
    match (problems.is_empty(), has_unresolved_address) {
        (true, _) => Finding::passed(format!("{} names resolve", nodes.len())),
        (false, true) => Finding::failed(problems.join("; "), hint),
        (false, false) => Finding::warned(problems.join("; "), hint),
    }
}

struct ResolutionProblem {
    text: String,
    /// Whether the node's address fails to resolve, rather than only its name.
    is_address_unresolved: bool,
}

fn resolution_problem(
    context: &Context<'_>,
    name: &str,
    address: &str,
) -> anyhow::Result<Option<ResolutionProblem>> {
    let resolved = names::resolve(context.node, name, context.timeout)?;
    let expected = match address.parse::<IpAddr>() {
        Ok(_) => vec![address.to_owned()],
        Err(_) => names::resolve(context.node, address, context.timeout)?,
    };
    let text = if expected.is_empty() {
        Some(format!("the address {address:?} of {name:?} does not resolve"))
    } else if resolved.is_empty() {
        Some(format!("{name:?} does not resolve"))
    } else if resolved
        .iter()
        .any(|resolved| expected.iter().any(|expected| addresses_equal(resolved, expected)))
    {
        None
    } else {
        Some(format!("{name:?} resolves to {} instead of {}", resolved.join(", "), expected.join(", ")))
    };
    Ok(text.map(|text| ResolutionProblem { text, is_address_unresolved: expected.is_empty() }))
}

pub(super) fn bridge_up(context: &Context<'_>) -> anyhow::Result<Finding> {
    let bridges = &context.requirements.bridges;
    if bridges.is_empty() {
        return Finding::skipped("no bridges are required");
    }
    let mut problems = Vec::new();
    for bridge in bridges {
        match interface_state(context.node, bridge)? {
            InterfaceState::Up => {}
            InterfaceState::Absent => problems.push(format!("bridge {bridge} does not exist")),
            InterfaceState::Down => problems.push(format!("{bridge} is down")),
            InterfaceState::NoCarrier => problems.push(format!("{bridge} has no carrier on any port")),
        }
    }
    if problems.is_empty() {
        return Finding::passed(format!("the bridges are up: {}", bridges.join(", ")));
    }
    Finding::failed(problems.join(", "), "correct /etc/network/interfaces, then run ifreload -a")
}

pub(super) fn links_local(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(own_node) = context.own_node() else {
        return Finding::skipped("this node is not one of the requested nodes");
    };
    let links = own_node.links();
    let is_foreign =
        |address: &str| !context.facts.addresses.iter().any(|local| addresses_equal(&local.address, address));
    let foreign: Vec<String> = links
        .iter()
        .filter(|link| is_foreign(&link.address))
        .map(|link| format!("link {} uses {}", link.number, link.address))
        .collect();
    if foreign.is_empty() {
        return Finding::passed(format!("{} links use addresses of this node", links.len()));
    }
    let local: Vec<&str> = context.facts.addresses.iter().map(|local| local.address.as_str()).collect();
    Finding::failed(
        format!("{}, but this node only has {}", foreign.join(", "), local.join(", ")),
        "correct the links in the inventory, or configure the address on the node. Otherwise corosync would form an \
         unreachable cluster",
    )
}

pub(super) fn firewall_open(context: &Context<'_>) -> anyhow::Result<Finding> {
    let unit = firewall::UNIT;
    let name = "sddc-pve-firewall";
    let units = tools::services::query(context.node, &[name], context.timeout)?;
    let state = units.get(name).cloned().unwrap_or_default();
    let hint = "run sddc.pve.node_prepare, which installs and starts it";
    if !state.is_installed() {
        if firewall::is_managed_by_pve_firewall(context.node)? {
            return Finding::passed(
                "the rules are in /etc/pve/firewall/cluster.fw and are applied by pve-firewall",
            );
        }
        return if context.is_requested("firewall-open") {
            Finding::failed(format!("{unit} is not installed"), hint)
        } else {
            Finding::skipped(format!("{unit} is not installed, so the firewall is managed by other means"))
        };
    }
    if !state.is_active() || !state.is_enabled() {
        return Finding::failed(format!("{unit} is {} and {}", state.active, state.enabled), hint);
    }
    let command = Cmd::new("iptables", ["-w", "-C", "INPUT", "-j", "SDDC-PVE"], context.timeout);
    if !context.node.run(&command)?.is_success() {
        return Finding::failed(
            "chain INPUT does not jump to SDDC-PVE",
            format!("run systemctl restart {unit}"),
        );
    }
    if !firewall::is_open_to_all(context.node)? {
        Finding::passed("the firewall rules are active")
    } else {
        Finding::warned(
            format!("{unit} accepts connections from any address, ahead of all other rules"),
            "to accept only the cluster nodes and this controller, run \"rm \
         /etc/systemd/system/sddc-pve-firewall.service\", then sddc.pve.site or the role sddc.pve.node_prepare",
        )
    }
}

pub(super) fn peer_ports_reachable(context: &Context<'_>) -> anyhow::Result<Finding> {
    let mut targets = Vec::new();
    for peer in context.peers() {
        let address = match peer.address.parse::<IpAddr>() {
            Ok(ip) => Some(ip),
            Err(_) => {
                let resolved = names::resolve(context.node, &peer.address, context.timeout)?;
                resolved.first().and_then(|address| address.parse().ok())
            }
        };
        let Some(ip) = address else {
            anyhow::bail!("the address {:?} of {:?} does not resolve", peer.address, peer.name)
        };
        targets.extend(
            context.requirements.ports.iter().map(|port| (peer.name.as_str(), SocketAddr::new(ip, *port))),
        );
    }
    // Nodes that are specified only by name are not resolved. The name may not resolve, or may not resolve to the
    // address that the join uses.
    let has_known_addresses = !targets.is_empty();
    for (name, ip) in
        context.requirements.unresolved_nodes.iter().filter_map(|name| Some((name, name.parse().ok()?)))
    {
        targets.extend(
            context.requirements.ports.iter().map(|port| (name.as_str(), SocketAddr::new(ip, *port))),
        );
    }
    if targets.is_empty() {
        return Finding::skipped("there are no other nodes or no ports to check");
    }
    let timeout = CONNECT_TIMEOUT.min(context.timeout);
    let failures = context.node.parallel_map(&targets, NETWORK_CONCURRENCY, |(name, address)| {
        let error = context.node.connect(*address, timeout).err()?;
        Some(format!("{name} {address}: {}", describe_connect_error(&error, timeout)))
    });
    let failures: Vec<String> = failures.into_iter().flatten().collect();
    if failures.is_empty() {
        return Finding::passed(format!("{} connections succeeded", targets.len()));
    }
    let hint = match context.purpose {
        Purpose::Member => {
            "check that the node is online, that its service is running, and that the firewalls between the nodes \
             allow the port; if the service does not start, run sddc.pve.recover"
        }
        _ => {
            "start the service (ssh, pveproxy) on that node, or open the port in the firewalls between the nodes"
        }
    };
    if has_known_addresses {
        Finding::failed(failures.join("; "), hint)
    } else {
        Finding::warned(failures.join("; "), hint)
    }
}

fn describe_connect_error(error: &std::io::Error, timeout: Duration) -> String {
    match error.kind() {
        std::io::ErrorKind::ConnectionRefused => "refused".to_owned(),
        std::io::ErrorKind::TimedOut | std::io::ErrorKind::WouldBlock => {
            format!("no response within {} s", timeout.as_secs_f32())
        }
        _ => error.to_string().to_lowercase(),
    }
}

fn is_loopback(address: &str) -> bool {
    address.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback())
}
