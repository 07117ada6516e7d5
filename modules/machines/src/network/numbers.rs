//! Addresses, gateways and routes: which of them move to another interface, and which are shared. Pure.

use std::net::IpAddr;

use anyhow::{bail, ensure};
use formats::interfaces::{Masters, Interfaces, Kind, family, without_alias};
use ipnet::IpNet;
use tools::links::Link;

use super::plan::new_members;
use super::wanted::{State, Wanted};

/// Words of people's own lines that are about addresses, and not about the card.
const OF_ADDRESSES: [&str; 12] = [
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

/// A port or slave has no address: those that a new one had, and those of its aliases, go to the interface on top.
pub(super) fn take_over_members(
    file: &mut Interfaces,
    before: &Interfaces,
    holders: &Masters,
    name: &str,
    wanted: &[Wanted],
    links: &[Link],
) -> anyhow::Result<()> {
    let above = std::iter::successors(Some(name), |below| holders.first(below)).take(file.all.len() + 1);
    let top = above.last().unwrap_or(name).to_owned();
    for member in new_members(file, before, name) {
        for from in Vec::from_iter(file.with_aliases(&member).map(|(from, _)| from.clone())) {
            let had_gateway = file.all[&from].gateways.iter().any(Option::is_some);
            for family in 0..2 {
                if given_gateway(wanted, &from, family)? == Some(None) {
                    file.entry(&from).gateways[family] = None;
                }
                hand_over(file, &from, &top, family, wanted)?;
            }
            if from != member {
                let comments = file.all.remove(&from).unwrap_or_default().comments;
                file.entry(&top).comments.extend(comments);
            }
            // A hoster's switch lets only the card's own MAC address pass, and systemd may give a bridge another one.
            let mac = links.iter().find(|link| link.is_named(&from)).map(|link| &link.mac);
            let new = file.entry(&top);
            if had_gateway && !before.all.contains_key(&top) && new.option("hwaddress").is_none() {
                new.custom_lines[0].extend(mac.filter(|mac| !mac.is_empty()).map(|mac| format!("hwaddress {mac}")));
            }
        }
    }
    Ok(())
}

/// Gives the interfaces what is wanted for them.
pub(super) fn number(
    file: &mut Interfaces,
    before: &Interfaces,
    holders: &Masters,
    wanted: &[Wanted],
) -> anyhow::Result<()> {
    let present = || wanted.iter().filter(|one| one.state == State::Present);
    for one in present() {
        let name = &one.name;
        for address in one.addresses()? {
            if file.all[name].has_address(address.addr()) || file.extra_addresses(name).contains(&address) {
                continue;
            }
            if let Some(holder) = holders.first(name) {
                bail!("{name} is part of {holder}, so it can't have an address: give it to {holder}");
            }
            let owners = file.all.iter().filter(|(_, other)| other.has_address(address.addr()));
            for from in owners.map(|(from, _)| from.clone()).collect::<Vec<_>>() {
                if !moves(file, before, address, [&from, name], wanted)? {
                    continue;
                }
                let left = &mut file.entry(&from).addresses[family(address.addr())];
                left.retain(|own| own.addr() != address.addr());
                if left.is_empty() {
                    hand_over(file, &from, name, family(address.addr()), wanted)?;
                }
            }
        }
    }
    present().try_for_each(|one| {
        let beside = file.extra_addresses(&one.name);
        one.number(file.entry(&one.name), &beside)
    })
}

/// Whether an address leaves the interface that has it, or both are to have it.
fn moves(
    file: &Interfaces,
    before: &Interfaces,
    address: IpNet,
    [from, to]: [&str; 2],
    wanted: &[Wanted],
) -> anyhow::Result<bool> {
    let named = wanted.iter().find(|one| one.name == from);
    if let Some(named) = named {
        if named.gives_up(address.addr())? {
            return Ok(true);
        }
        if named.addresses()?.iter().any(|own| own.addr() == address.addr()) {
            return Ok(false);
        }
    }
    let [lower, other] = [without_alias(from), to].map(|name| [file.all_lower(name), vec![name]].concat());
    let has_same_cable = lower.iter().any(|one| other.contains(one));
    let is_stacked = lower.contains(&to) || other.contains(&without_alias(from));
    // It has just come up from a new port or slave.
    let is_passing = !before.all.get(from).is_some_and(|old| old.has_address(address.addr()));
    let may_move = is_stacked || has_same_cable && (is_passing || named.is_some());
    // As hosters route the guests' addresses, and as links without a network of their own are numbered.
    let is_repeated = is_without_ports(file, to) || address.prefix_len() == address.max_prefix_len();
    ensure!(
        may_move || is_repeated,
        "{from} has the address {}, which is given to {to}: name {from} too, with that address if both are to have it, or \
         with \"addresses: []\" to move it",
        address.addr()
    );
    Ok(may_move && (is_passing || !is_repeated))
}

/// Whether it is a bridge for guests alone.
pub(super) fn is_without_ports(file: &Interfaces, name: &str) -> bool {
    file.all.get(name).is_some_and(|one| one.kind(name) == Kind::Bridge && one.members().is_empty())
}

fn given_gateway(wanted: &[Wanted], name: &str, family: usize) -> anyhow::Result<Option<Option<IpAddr>>> {
    wanted.iter().find(|one| one.name == name).map_or(Ok(None), |one| Ok(one.gateways()?[family]))
}

/// ip(8) takes any beginning of an object's name, as in `ip r add`.
fn is_short_command(line: &str) -> bool {
    let mut words = line.split_whitespace().skip_while(|word| word.rsplit('/').next() != Some("ip")).skip(1);
    let object = words.find(|word| !word.starts_with('-'));
    object.is_some_and(|object| {
        ["address", "route", "rule", "neighbour"].iter().any(|whole| whole.starts_with(object))
    })
}

/// Moves the addresses of a family, with all that depends on them.
fn hand_over(
    file: &mut Interfaces,
    from: &str,
    to: &str,
    family: usize,
    wanted: &[Wanted],
) -> anyhow::Result<()> {
    let old = file.entry(from);
    let (mut addresses, mut routes) =
        (std::mem::take(&mut old.addresses[family]), std::mem::take(&mut old.routes[family]));
    let method = old.methods[family].take_if(|method| ["dhcp", "dhcp6", "auto"].contains(&method.as_str()));
    let gateway = old.gateways[family].take();
    let is_about_addresses = |line: &String| {
        // An alias goes with its addresses.
        without_alias(from) != from
            || is_short_command(line)
            || !line.contains(" link set ")
                && line.split_whitespace().any(|word| OF_ADDRESSES.contains(&word))
    };
    let (mut lines, kept): (Vec<String>, _) =
        std::mem::take(&mut old.custom_lines[family]).into_iter().partition(is_about_addresses);
    old.custom_lines[family] = kept;
    let renamed = |line: String| {
        let words =
            line.split(' ').map(|word| if [from, without_alias(from)].contains(&word) { to } else { word });
        words.collect::<Vec<_>>().join(" ")
    };
    let new = file.entry(to);
    if let Some((own, other)) = new.gateways[family].zip(gateway) {
        ensure!(
            own == other || given_gateway(wanted, to, family)?.is_some(),
            "{to} can't have both the gateway {own} and {other} of {from}: give it the one that stays"
        );
        lines.retain(|line| !line.starts_with("metric"));
    }
    addresses.retain(|address| !new.addresses[family].contains(address));
    routes.retain(|route| !new.routes[family].contains(route));
    new.addresses[family].extend(addresses);
    new.routes[family].extend(routes);
    new.custom_lines[family].extend(lines.into_iter().map(renamed));
    new.methods[family] = new.methods[family].take().or(method);
    new.gateways[family] = new.gateways[family].or(gateway);
    Ok(())
}
