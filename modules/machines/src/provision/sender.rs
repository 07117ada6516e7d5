//! From which network card a request came. Whoever can read the installer's medium has its token, and a MAC address in a request is only
//! what the request says: where others can read the medium, the kernel reports whose the address is that asks.

use std::net::IpAddr;

use host::Node;

use super::machine;
use super::order::Order;

/// Addresses of IPv4 with the cards that answered for them. Needs no netlink, which the service's unit keeps from it.
const NEIGHBOURS: &str = "/proc/net/arp";

/// Why a request is not taken for one of the order's machine; `None` where it is. A serial number proves it, since no machine reports that to
/// its network. A UUID proves nothing: firmware that boots from the network sends it to everybody.
pub fn doubt(node: &Node, order: &Order, peer: IpAddr) -> anyhow::Result<Option<String>> {
    if !order.is_open || order.serial.as_ref().is_some_and(|serial| !machine::is_uuid(serial)) {
        return Ok(None);
    }
    let card = card(node, peer)?;
    if card.is_some() && card == order.mac {
        return Ok(None);
    }
    let from = match card {
        Some(card) => format!("from the card {card}"),
        None if peer.is_ipv6() => "over IPv6, which does not show the card".to_owned(),
        None => "through a router".to_owned(),
    };
    let own = order.mac.as_deref().map_or_else(String::new, |mac| format!(", not from {mac}"));
    Ok(Some(format!(
        "{peer} was refused, since others can read the medium, and it asked {from}{own}: if it is the machine, set \
         pve_install_serial to its serial number, run sddc.pve.provision again, and start the machine again"
    )))
}

/// The card that asked from this address, if it is in the service's own network.
pub fn card(node: &Node, peer: IpAddr) -> anyhow::Result<Option<String>> {
    Ok(card_of(&node.read(NEIGHBOURS)?.unwrap_or_default(), peer))
}

/// The fields are address, type, flags, card, mask and device (proc_net(5)).
fn card_of(table: &str, peer: IpAddr) -> Option<String> {
    let lines = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let mut cards = lines.filter(|words| words.first().is_some_and(|word| word.parse() == Ok(peer)));
    machine::mac(cards.next()?.get(3)?)
}
