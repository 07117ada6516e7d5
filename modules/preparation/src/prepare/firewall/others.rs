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

use super::rule::{self, Others, Source};
use super::{Ports, chain};

/// Sample SSH clients that represent arbitrary outside hosts, with addresses reserved for documentation (RFC 5737, RFC
/// 3849).
const OUTSIDE_CLIENTS: [&str; 2] = ["203.0.113.1:22", "[2001:db8::1]:22"];

/// The SSH connection over which this process was started.
struct Caller {
    from: SocketAddr,
    interface: Option<String>,
    /// Whether the client is this node or another node of the group.
    is_in_group: bool,
}

impl Caller {
    /// Returns `None` if the process was not started over SSH.
    fn detect(node: &Node, group: &BTreeSet<Source>, timeout: Duration) -> Option<Self> {
        let connection = audit::ssh_connection(node)?;
        let fields: Vec<&str> = connection.split(' ').collect();
        let [address, _, own, port] = fields.as_slice() else { return None };
        let address = address.parse::<IpAddr>().ok()?.to_canonical();
        let own = own.parse::<IpAddr>().ok()?.to_canonical();
        let from = SocketAddr::new(address, port.parse().ok()?);
        let all = network::addresses(node, timeout).unwrap_or_default();
        let interface = all.into_iter().find(|known| known.address.parse() == Ok(own));
        let interface = interface.map(|known| known.interface);
        let is_in_group = address.is_loopback() || group.iter().any(|source| source.is_address(address));
        Some(Self { from, interface, is_in_group })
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
) -> anyhow::Result<Others> {
    let caller = Caller::detect(node, group, timeout);
    let mut controllers = chain::controllers(unit);
    controllers.extend(caller.iter().filter(|caller| !caller.is_in_group).map(|caller| caller.from));
    let was_open = !is_pve_firewall && chain::is_open_to_all(unit);
    if controllers.is_empty() && !was_open {
        return Ok(Others::default());
    }
    let Ok(Some(active)) = Filter::read(node, timeout) else {
        // Rules that cannot be read might drop any client, so keep the existing access.
        return Ok(Others { is_open_to_all: was_open, controllers: chain::controllers(unit) });
    };
    let other_rules = active.without_chain("SDDC-PVE");
    let interface = caller.and_then(|caller| caller.interface);
    let fate = |filter: &Filter, source: IpAddr, port: u16| {
        filter.evaluate(&Packet { protocol: "tcp", port, source, interface: interface.clone() })
    };
    let tcp_ports = rule::port_numbers(&ports.tcp)?;
    // A client that is connected over SSH had access, even if the current rules allow only established connections.
    let is_locked_out = |from: &SocketAddr| {
        let is_lost = |port: &u16| {
            fate(&active, from.ip(), *port) == Decision::Accepted && fate(&other_rules, from.ip(), *port) != Decision::Accepted
        };
        fate(&other_rules, from.ip(), from.port()) == Decision::Dropped || tcp_ports.iter().any(is_lost)
    };
    controllers.retain(is_locked_out);
    let mut outsiders = OUTSIDE_CLIENTS.iter().filter_map(|text| text.parse().ok());
    if was_open && (!controllers.is_empty() || outsiders.any(|outsider| is_locked_out(&outsider))) {
        return Ok(Others { is_open_to_all: true, ..Others::default() });
    }
    Ok(Others { is_open_to_all: false, controllers })
}
