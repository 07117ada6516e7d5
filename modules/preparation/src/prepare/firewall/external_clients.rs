//! Determines which clients outside the inventory group need TCP access, so that no client loses the access it has.
//!
//! The controller is allowed if the node's other rules would drop it. Its address is the source address of the current
//! SSH connection. All sources are allowed if an earlier release opened the ports to everyone and the other rules would
//! drop some clients, because users rely on that access. If nothing is dropped, no client is added, so the rules do not
//! depend on which controller prepares the node.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use host::Node;
use operation::audit;
use tools::network;
use tools::packet_filter::{Decision, Filter, Packet};

use super::rule::{self, ExternalClients, Source};
use super::{Ports, chain};

/// Sample SSH clients that represent arbitrary outside hosts, with addresses reserved for documentation (RFC 5737, RFC
/// 3849).
const OUTSIDE_CLIENTS: [&str; 2] = ["203.0.113.1:22", "[2001:db8::1]:22"];

/// The SSH connection over which this process was started.
struct Caller {
    client_address: SocketAddr,
    interface: Option<String>,
    /// Whether the client is this node or another node of the group.
    is_in_group: bool,
}

impl Caller {
    /// Returns `None` if the process was not started over SSH.
    fn detect(node: &Node, group: &BTreeSet<Source>, timeout: Duration) -> Option<Self> {
        let connection = audit::ssh_connection(node)?;
        let fields: Vec<&str> = connection.split(' ').collect();
        let [address, _, local_address, port] = fields.as_slice() else { return None };
        let address = address.parse::<IpAddr>().ok()?.to_canonical();
        let local_address = local_address.parse::<IpAddr>().ok()?.to_canonical();
        let client = SocketAddr::new(address, port.parse().ok()?);
        let addresses = network::addresses(node, timeout).unwrap_or_default();
        let interface = addresses.into_iter().find(|assigned| assigned.address.parse() == Ok(local_address));
        let interface = interface.map(|assigned| assigned.interface);
        let is_in_group = address.is_loopback() || group.iter().any(|source| source.is_address(address));
        Some(Self { client_address: client, interface, is_in_group })
    }
}

/// Determines the additional clients to allow. The node's rules are read only if a client could be affected. `unit` is
/// the current content of the unit file that loads the chain.
pub(super) fn inspect(
    node: &Node,
    ports: &Ports,
    group: &BTreeSet<Source>,
    unit: &str,
    is_pve_firewall: bool,
    timeout: Duration,
) -> anyhow::Result<ExternalClients> {
    let caller = Caller::detect(node, group, timeout);
    let mut controllers = chain::controllers(unit);
    controllers
        .extend(caller.iter().filter(|caller| !caller.is_in_group).map(|caller| caller.client_address));
    let was_open = !is_pve_firewall && chain::is_open_to_all(unit);
    if controllers.is_empty() && !was_open {
        return Ok(ExternalClients::default());
    }
    let Ok(Some(active)) = Filter::read(node, timeout) else {
        // Rules that cannot be read might drop any client, so keep the existing access.
        return Ok(ExternalClients { is_open_to_all: was_open, controllers: chain::controllers(unit) });
    };
    let other_rules = active.without_chain("SDDC-PVE");
    let interface = caller.and_then(|caller| caller.interface);
    let decide = |filter: &Filter, source: IpAddr, port: u16| {
        filter.evaluate(&Packet { protocol: "tcp", port, source, interface: interface.clone() })
    };
    let tcp_ports = rule::port_numbers(&ports.tcp)?;
    // A client that is connected over SSH had access, even if the current rules allow only established connections.
    let is_locked_out = |client: &SocketAddr| {
        let is_lost = |port: &u16| {
            decide(&active, client.ip(), *port) == Decision::Accepted
                && decide(&other_rules, client.ip(), *port) != Decision::Accepted
        };
        decide(&other_rules, client.ip(), client.port()) == Decision::Dropped || tcp_ports.iter().any(is_lost)
    };
    controllers.retain(is_locked_out);
    let mut outside_clients = OUTSIDE_CLIENTS.iter().filter_map(|text| text.parse().ok());
    if was_open
        && (!controllers.is_empty() || outside_clients.any(|outside_client| is_locked_out(&outside_client)))
    {
        return Ok(ExternalClients { is_open_to_all: true, ..ExternalClients::default() });
    }
    Ok(ExternalClients { is_open_to_all: false, controllers })
}
