//! The file that a node is to have, from the one that it has and the interfaces that are wanted. Pure.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use formats::interfaces::{Interface, Interfaces, Kind, MTU, dotted, family};
use tools::links::Link;

use super::wanted::{State, Wanted};

const USUAL_MTU: u32 = 1500;
/// Words of people's own lines that are about addresses, and not about the card.
const OF_ADDRESSES: [&str; 8] =
    ["route", "addr", "address", "pointopoint", "metric", "accept_ra", "autoconf", "dns-nameservers"];

/// Adds what Proxmox VE adds to every file that it reads: loopback, and the cards that it does not name.
pub(super) fn add_hardware(file: &mut Interfaces, links: &[Link]) {
    file.all.entry("lo".to_owned()).or_insert_with(Interface::loopback);
    for card in links.iter().filter(|link| link.is_card() && link.kind.is_empty()) {
        if !file.all.keys().any(|name| card.is_named(name)) {
            file.entry(&card.name);
        }
    }
}

/// A bridge over the interface with the default gateway, if there is no bridge.
pub(super) fn first_bridge(file: &Interfaces, name: &str) -> Option<Wanted> {
    let has_one = file.all.iter().any(|(own, one)| own == name || one.kind(own) == Kind::Bridge);
    let with = |has: fn(&Interface) -> bool| file.all.iter().find(|(own, one)| *own != "lo" && has(one));
    let (port, _) = with(|one| one.gateways[0].is_some())
        .or_else(|| with(|one| one.gateways[1].is_some()))
        .or_else(|| with(|one| one.addresses.iter().any(|all| !all.is_empty())))?;
    (!has_one).then(|| Wanted::bridge(name, port))
}

/// The file afterwards.
pub(super) fn plan(before: &Interfaces, wanted: &[Wanted], links: &[Link]) -> anyhow::Result<Interfaces> {
    let mut names = BTreeSet::new();
    if let Some(twice) = wanted.iter().find(|one| !names.insert(&one.name)) {
        bail!("{} is named twice: give all of its settings in one place", twice.name);
    }
    ensure!(!names.iter().any(|name| *name == "lo"), "lo can't be changed");
    let (present, absent): (Vec<&Wanted>, Vec<&Wanted>) =
        wanted.iter().partition(|one| one.state == State::Present);
    let mut after = before.clone();
    for one in &present {
        one.shape(after.entry(&one.name))?;
    }
    // Their addresses may still move to another interface.
    for one in &absent {
        after.all.entry(one.name.clone()).and_modify(|gone| gone.settings.clear());
    }
    for one in &present {
        connect(&mut after, &one.name, links)?;
    }
    for one in &present {
        take_over_members(&mut after, &one.name, links, before);
    }
    number(&mut after, &present)?;
    for one in &absent {
        remove(&mut after, before, &one.name, &absent)?;
    }
    for one in &present {
        fit_mtus(&mut after, one, &present)?;
    }
    Ok(after)
}

/// Makes sure that all is there which an interface is built on, and is its own.
fn connect(file: &mut Interfaces, name: &str, links: &[Link]) -> anyhow::Result<()> {
    let below: Vec<String> = file.below(name).into_iter().map(str::to_owned).collect();
    ensure!(!below.iter().any(|one| one == name), "{name} is built on itself: check its ports and slaves");
    let own = name.to_owned();
    for one in below.iter().chain([&own]).filter(|one| dotted(one).is_none()) {
        let is_card = file.entry(one).kind(one) == Kind::Card;
        if is_card && !links.iter().any(|link| link.is_named(one)) {
            let cards: Vec<&str> =
                links.iter().filter(|link| link.is_card()).map(|link| &*link.name).collect();
            bail!("this node has no network card {one}: its cards are {}", cards.join(", "));
        }
    }
    let is_bond = file.all[name].kind(name) == Kind::Bond;
    for member in members(file, name) {
        let mut others =
            file.all.iter().filter(|(other, one)| *other != name && one.members().contains(&&*member));
        if let Some((holder, _)) = others.next() {
            bail!(
                "{member} belongs to {holder} on this node: name another card for {name}, or give {holder} others"
            );
        }
        if is_bond {
            let slave = file.entry(&member);
            ensure!(
                slave.kind(&member) <= Kind::Bond,
                "{member} can't be a slave of {name}: name a network card"
            );
            slave.is_auto = true;
        }
    }
    Ok(())
}

fn members(file: &Interfaces, name: &str) -> Vec<String> {
    file.all[name].members().into_iter().map(str::to_owned).collect()
}

/// A port or slave has no address: those that it had, and those of its aliases, go to the interface on top.
fn take_over_members(file: &mut Interfaces, name: &str, links: &[Link], before: &Interfaces) {
    let mut top = name.to_owned();
    while let Some(holder) = file.holder(&top) {
        top = holder.to_owned();
    }
    for member in members(file, name) {
        let is_own = |one: &&String| one.split(':').next() == Some(&member);
        for from in file.all.keys().filter(is_own).cloned().collect::<Vec<_>>() {
            let had_gateway = file.all[&from].gateways.iter().any(Option::is_some);
            (0..2).for_each(|family| hand_over(file, &from, &top, family));
            if from != member {
                file.all.remove(&from);
            }
            // A hoster's switch lets only the card's own MAC address pass, and systemd may give a bridge another one.
            let mac = links.iter().find(|link| link.is_named(&from)).map(|link| &link.mac);
            let lines = &mut file.entry(&top).lines[0];
            if had_gateway
                && !before.all.contains_key(&top)
                && !lines.iter().any(|line| line.starts_with("hwaddress"))
            {
                lines.extend(mac.map(|mac| format!("hwaddress {mac}")));
            }
        }
    }
}

/// Moves the addresses of a family, with all that depends on them.
fn hand_over(file: &mut Interfaces, from: &str, to: &str, family: usize) {
    let old = file.entry(from);
    let (addresses, routes) =
        (std::mem::take(&mut old.addresses[family]), std::mem::take(&mut old.routes[family]));
    let (method, gateway) = (old.methods[family].take(), old.gateways[family].take());
    let is_about_addresses = |line: &String| line.split_whitespace().any(|word| OF_ADDRESSES.contains(&word));
    let (lines, kept) = std::mem::take(&mut old.lines[family]).into_iter().partition(is_about_addresses);
    old.lines[family] = kept;
    let renamed = |line: String| {
        line.split(' ').map(|word| if word == from { to } else { word }).collect::<Vec<_>>().join(" ")
    };
    let new = file.entry(to);
    new.addresses[family].extend(addresses);
    new.routes[family].extend(routes);
    new.lines[family].extend(Vec::into_iter(lines).map(renamed));
    new.methods[family] = new.methods[family].take().or(method);
    new.gateways[family] = new.gateways[family].or(gateway);
}

/// An address or gateway that is given to one interface leaves the one that had it.
fn number(file: &mut Interfaces, present: &[&Wanted]) -> anyhow::Result<()> {
    let mut given = BTreeSet::new();
    for one in present {
        for address in one.addresses()?.iter().map(ipnet::IpNet::addr) {
            ensure!(given.insert(address), "the address {address} is given twice");
            if let Some(holder) = file.holder(&one.name) {
                bail!("{} is part of {holder}, so it can't have an address: give it to {holder}", one.name);
            }
            let Some(from) = file.owner(address).filter(|owner| *owner != one.name).map(str::to_owned) else {
                continue;
            };
            let left = &mut file.entry(&from).addresses[family(address)];
            left.retain(|own| own.addr() != address);
            if left.is_empty() {
                hand_over(file, &from, &one.name, family(address));
            }
        }
    }
    let mut has_gateway = [false; 2];
    for one in present {
        for (family, _) in one.gateways()?.iter().enumerate().filter(|(_, given)| given.flatten().is_some()) {
            let is_second = std::mem::replace(&mut has_gateway[family], true);
            ensure!(!is_second, "{} has a second default gateway: give it routes instead", one.name);
            file.all.values_mut().for_each(|other| other.gateways[family] = None);
        }
        one.number(file.entry(&one.name))?;
    }
    Ok(())
}

/// A card stays, without any setting.
fn remove(file: &mut Interfaces, before: &Interfaces, name: &str, absent: &[&Wanted]) -> anyhow::Result<()> {
    let Some(former) = before.all.get(name) else { return Ok(()) };
    let stays = |upper: &&String| !absent.iter().any(|gone| gone.name == **upper);
    if let Some(upper) = file.all.keys().filter(stays).find(|upper| file.below(upper).contains(&name)) {
        bail!("{upper} is built on {name}: change or remove it too");
    }
    file.all.remove(name);
    if former.kind(name) == Kind::Card {
        file.entry(name);
    }
    Ok(())
}

/// Raises what is below an interface to its MTU, as Proxmox VE demands; a slave has that of its bond.
fn fit_mtus(file: &mut Interfaces, wanted: &Wanted, present: &[&Wanted]) -> anyhow::Result<()> {
    let name = &wanted.name;
    let Some(mtu) = file.all[name].mtu() else { return Ok(()) };
    let slaves = if file.all[name].kind(name) == Kind::Bond { members(file, name) } else { Vec::new() };
    for lower in file.below(name).into_iter().map(str::to_owned).collect::<Vec<_>>() {
        let Some(one) = file.all.get_mut(&lower) else { continue };
        let own = one.mtu().unwrap_or(USUAL_MTU);
        if own < mtu || own > mtu && slaves.contains(&lower) {
            let is_given = present.iter().any(|other| other.name == lower && other.mtu.is_some());
            ensure!(
                !is_given,
                "the MTU {own} of {lower} does not suit the MTU {mtu} of {name}, which is built on it"
            );
            one.settings.insert(MTU, mtu.to_string());
        }
    }
    Ok(())
}
