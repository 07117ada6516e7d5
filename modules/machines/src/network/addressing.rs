//! Assigns addresses, gateways and routes, and decides which of them move to another interface and which are shared.
//! Performs no I/O.

use std::net::IpAddr;

use anyhow::{bail, ensure};
use formats::interfaces::{Interfaces, Kind, Masters, family, without_alias};
use ipnet::IpNet;
use tools::links::Link;

use super::desired::{DesiredInterface, State};
use super::plan::new_members;

/// Keywords that mark a user-defined line as belonging to the addresses rather than to the NIC.
const ADDRESS_KEYWORDS: [&str; 12] = [
    "route",
    "ro",
    "rule",
    "neigh",
    "addr",
    "address",
    "pointopoint",
    "metric",
    "accept_ra",
    "autoconf",
    "dns-nameservers",
    "dns-search",
];

/// Moves the addresses of each new port or slave, and of its aliases, to the topmost interface, because a member cannot
/// have addresses.
pub(super) fn take_over_member_addresses(
    file: &mut Interfaces,
    before: &Interfaces,
    masters: &Masters,
    name: &str,
    desired: &[DesiredInterface],
    links: &[Link],
) -> anyhow::Result<()> {
    let chain = std::iter::successors(Some(name), |lower| masters.first(lower)).take(file.by_name.len() + 1);
    let top = chain.last().unwrap_or(name).to_owned();
    for member in new_members(file, before, name) {
        for from in file.with_aliases(&member).map(|(from, _)| from.clone()).collect::<Vec<_>>() {
            let had_gateway = file.by_name[&from].gateways.iter().any(Option::is_some);
            for family in 0..2 {
                if requested_gateway(desired, &from, family)? == Some(None) {
                    file.entry(&from).gateways[family] = None;
                }
                move_addresses(file, &from, &top, family, desired)?;
            }
            if from != member {
                let comments = file.by_name.remove(&from).unwrap_or_default().comments;
                file.entry(&top).comments.extend(comments);
            }
            // A hosting provider's switch accepts only the NIC's own MAC address, and systemd may give a bridge a
            // different one.
            let mac = links.iter().find(|link| link.is_named(&from)).map(|link| &link.mac);
            let new = file.entry(&top);
            if had_gateway && !before.by_name.contains_key(&top) && new.option("hwaddress").is_none() {
                new.custom_lines[0]
                    .extend(mac.filter(|mac| !mac.is_empty()).map(|mac| format!("hwaddress {mac}")));
            }
        }
    }
    Ok(())
}

/// Assigns the desired addresses, gateways and routes to the interfaces.
pub(super) fn assign_addresses(
    file: &mut Interfaces,
    before: &Interfaces,
    masters: &Masters,
    desired: &[DesiredInterface],
) -> anyhow::Result<()> {
    let present = || desired.iter().filter(|iface| iface.state == State::Present);
    for iface in present() {
        let name = &iface.name;
        for address in iface.addresses()? {
            if file.by_name[name].has_address(address.addr()) || file.extra_addresses(name).contains(&address)
            {
                continue;
            }
            if let Some(master) = masters.first(name) {
                bail!(
                    "{name} is a member of {master} and cannot have an address: assign the address to {master}"
                );
            }
            let owners = file.by_name.iter().filter(|(_, other)| other.has_address(address.addr()));
            for from in owners.map(|(from, _)| from.clone()).collect::<Vec<_>>() {
                if !should_move(file, before, address, [&from, name], desired)? {
                    continue;
                }
                let remaining = &mut file.entry(&from).addresses[family(address.addr())];
                remaining.retain(|existing| existing.addr() != address.addr());
                if remaining.is_empty() {
                    move_addresses(file, &from, name, family(address.addr()), desired)?;
                }
            }
        }
    }
    present().try_for_each(|iface| {
        let extra_addresses = file.extra_addresses(&iface.name);
        iface.apply_addressing(file.entry(&iface.name), &extra_addresses)
    })
}

/// Returns whether an address moves from `from` to `to`, as opposed to being shared by both. Fails if the request is
/// ambiguous.
fn should_move(
    file: &Interfaces,
    before: &Interfaces,
    address: IpNet,
    [from, to]: [&str; 2],
    desired: &[DesiredInterface],
) -> anyhow::Result<bool> {
    let source_request = desired.iter().find(|iface| iface.name == from);
    if let Some(source_request) = source_request {
        if source_request.drops_address(address.addr())? {
            return Ok(true);
        }
        if source_request.addresses()?.iter().any(|existing| existing.addr() == address.addr()) {
            return Ok(false);
        }
    }
    let [from_stack, to_stack] =
        [without_alias(from), to].map(|name| [file.all_lower(name), vec![name]].concat());
    let shares_lower_interface = from_stack.iter().any(|iface| to_stack.contains(iface));
    let is_stacked = from_stack.contains(&to) || to_stack.contains(&without_alias(from));
    // The address has only just been taken over from a new port or slave.
    let is_in_transit = !before.by_name.get(from).is_some_and(|old| old.has_address(address.addr()));
    let may_move = is_stacked || shares_lower_interface && (is_in_transit || source_request.is_some());
    // Duplicate addresses are normal when a hosting provider routes guest addresses, and on links that have no network
    // of their own.
    let is_duplicate_allowed =
        is_portless_bridge(file, to) || address.prefix_len() == address.max_prefix_len();
    ensure!(
        may_move || is_duplicate_allowed,
        "{from} already has the address {}, which is requested for {to}: list {from} too, either with that address \
         to share it or with \"addresses: []\" to move it",
        address.addr()
    );
    Ok(may_move && (is_in_transit || !is_duplicate_allowed))
}

/// Returns whether the interface is a bridge without ports, which serves only guests.
pub(super) fn is_portless_bridge(file: &Interfaces, name: &str) -> bool {
    file.by_name.get(name).is_some_and(|iface| iface.kind(name) == Kind::Bridge && iface.members().is_empty())
}

fn requested_gateway(
    desired: &[DesiredInterface],
    name: &str,
    family: usize,
) -> anyhow::Result<Option<Option<IpAddr>>> {
    desired.iter().find(|iface| iface.name == name).map_or(Ok(None), |iface| Ok(iface.gateways()?[family]))
}

/// Returns whether `line` is an `ip` command for addresses, routes, rules or neighbours. ip(8) accepts any prefix of an
/// object name, as in `ip r add`.
fn is_ip_address_command(line: &str) -> bool {
    let mut words = line.split_whitespace().skip_while(|word| word.rsplit('/').next() != Some("ip")).skip(1);
    let object = words.find(|word| !word.starts_with('-'));
    object.is_some_and(|object| {
        ["address", "route", "rule", "neighbour"].iter().any(|full_name| full_name.starts_with(object))
    })
}

/// Moves the addresses of one family to another interface, together with the gateway, routes and lines that depend on
/// them.
fn move_addresses(
    file: &mut Interfaces,
    from: &str,
    to: &str,
    family: usize,
    desired: &[DesiredInterface],
) -> anyhow::Result<()> {
    let old = file.entry(from);
    let (mut addresses, mut routes) =
        (std::mem::take(&mut old.addresses[family]), std::mem::take(&mut old.routes[family]));
    let method = old.methods[family].take_if(|method| ["dhcp", "dhcp6", "auto"].contains(&method.as_str()));
    let gateway = old.gateways[family].take();
    let is_about_addresses = |line: &String| {
        // An alias is removed along with its addresses, so all of its lines move.
        without_alias(from) != from
            || is_ip_address_command(line)
            || !line.contains(" link set ")
                && line.split_whitespace().any(|word| ADDRESS_KEYWORDS.contains(&word))
    };
    let (mut lines, remaining_lines): (Vec<String>, _) =
        std::mem::take(&mut old.custom_lines[family]).into_iter().partition(is_about_addresses);
    old.custom_lines[family] = remaining_lines;
    let rename_interface = |line: String| {
        let words =
            line.split(' ').map(|word| if [from, without_alias(from)].contains(&word) { to } else { word });
        words.collect::<Vec<_>>().join(" ")
    };
    let new = file.entry(to);
    if let Some((existing, other)) = new.gateways[family].zip(gateway) {
        ensure!(
            existing == other || requested_gateway(desired, to, family)?.is_some(),
            "{to} cannot have both its own gateway {existing} and the gateway {other} of {from}: specify the gateway to \
             keep"
        );
        lines.retain(|line| !line.starts_with("metric"));
    }
    addresses.retain(|address| !new.addresses[family].contains(address));
    routes.retain(|route| !new.routes[family].contains(route));
    new.addresses[family].extend(addresses);
    new.routes[family].extend(routes);
    new.custom_lines[family].extend(lines.into_iter().map(rename_interface));
    new.methods[family] = new.methods[family].take().or(method);
    new.gateways[family] = new.gateways[family].or(gateway);
    Ok(())
}
