//! Who is let in over TCP beside the nodes of the group: whoever got in before and would not any more.
//!
//! That is the controller, at the address by which the node sees this very connection, where the node's other rules drop it.
//! And it is everybody, where an earlier release opened the ports to all and the other rules would drop somebody: people
//! count on that. Where nothing is dropped nobody is named, so the rules are the same whoever prepares the node.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use host::Node;
use operation::audit;
use tools::network;
use tools::packet_filter::{Fate, Filter, Packet};

use super::rule::{self, Others, Source};
use super::{Ports, chain};

/// Strangers who come by ssh, of addresses that nobody has (RFC 5737, RFC 3849).
const STRANGERS: [&str; 2] = ["203.0.113.1:22", "[2001:db8::1]:22"];

/// The ssh connection by which this program was asked for.
struct Caller {
    from: SocketAddr,
    interface: Option<String>,
    /// It is a node of the group, or this one.
    is_of_group: bool,
}

impl Caller {
    /// `None` without ssh.
    fn of(node: &Node, group: &BTreeSet<Source>, timeout: Duration) -> Option<Self> {
        let connection = audit::connection(node)?;
        let words: Vec<&str> = connection.split(' ').collect();
        let [address, _, own, port] = words.as_slice() else { return None };
        let address = address.parse::<IpAddr>().ok()?.to_canonical();
        let own = own.parse::<IpAddr>().ok()?.to_canonical();
        let from = SocketAddr::new(address, port.parse().ok()?);
        let all = network::addresses(node, timeout).unwrap_or_default();
        let interface = all.into_iter().find(|known| known.address.parse() == Ok(own));
        let interface = interface.map(|known| known.interface);
        let is_of_group = address.is_loopback() || group.iter().any(|source| source.is(address));
        Some(Self { from, interface, is_of_group })
    }
}

/// Looks at the node's rules, if anybody may be concerned. `unit` is the text of the unit that loads the chain, as it is.
pub(super) fn look(
    node: &Node,
    ports: &Ports,
    group: &BTreeSet<Source>,
    unit: &str,
    is_pve_firewall: bool,
    timeout: Duration,
) -> anyhow::Result<Others> {
    let caller = Caller::of(node, group, timeout);
    let mut controllers = chain::controllers(unit);
    controllers.extend(caller.iter().filter(|caller| !caller.is_of_group).map(|caller| caller.from));
    let was_open = !is_pve_firewall && chain::is_open_to_all(unit);
    if controllers.is_empty() && !was_open {
        return Ok(Others::default());
    }
    let Ok(Some(live)) = Filter::read(node, timeout) else {
        // Rules that can't be read may drop anybody: who is let in stays.
        return Ok(Others { is_everybody: was_open, controllers: chain::controllers(unit) });
    };
    let rest = live.without("SDDC-PVE");
    let interface = caller.and_then(|caller| caller.interface);
    let fate = |filter: &Filter, source: IpAddr, port: u16| {
        filter.fate(&Packet { protocol: "tcp", port, source, interface: interface.clone() })
    };
    let wanted = rule::numbers(&ports.tcp)?;
    // Who comes by ssh got in, even where the rules let only open connections in by now.
    let is_shut_out = |from: &SocketAddr| {
        let is_lost = |port: &u16| {
            fate(&live, from.ip(), *port) == Fate::Accepted && fate(&rest, from.ip(), *port) != Fate::Accepted
        };
        fate(&rest, from.ip(), from.port()) == Fate::Dropped || wanted.iter().any(is_lost)
    };
    controllers.retain(is_shut_out);
    let mut strangers = STRANGERS.iter().filter_map(|text| text.parse().ok());
    if was_open && (!controllers.is_empty() || strangers.any(|stranger| is_shut_out(&stranger))) {
        return Ok(Others { is_everybody: true, ..Others::default() });
    }
    Ok(Others { is_everybody: false, controllers })
}
