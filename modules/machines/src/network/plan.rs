//! The interfaces that a node is to have, from those that it has and those that are wanted. What is so already is neither judged nor
//! changed. Pure.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use formats::interfaces::{Masters, Interface, Interfaces, Kind, vlan_parent_from_name, without_alias};
use tools::links::Link;

use super::wanted::{State, Wanted};
use super::{foreign, mtus, needs, numbers};

/// A bridge over the interface with the preferred default gateway, if there is no bridge.
pub(super) fn first_bridge(file: &Interfaces, name: &str) -> Option<Wanted> {
    let has_one =
        file.all.iter().any(|(own, one)| own == name || one.kind(own) == Kind::Bridge || one.is_ovs());
    let with = |has: fn(&Interface) -> bool| {
        let all = file.all.iter().filter(|(own, one)| without_alias(own) != "lo" && has(one));
        all.min_by_key(|(_, one)| needs::metric(one))
    };
    let (port, _) = with(|one| one.gateways[0].is_some())
        .or_else(|| with(|one| one.gateways[1].is_some()))
        .or_else(|| with(|one| one.addresses.iter().any(|all| !all.is_empty())))?;
    (!has_one).then(|| Wanted::bridge(name, without_alias(port)))
}

/// The interfaces afterwards.
pub(super) fn plan(before: &Interfaces, wanted: &[Wanted], links: &[Link]) -> anyhow::Result<Interfaces> {
    let mut names = BTreeSet::new();
    if let Some(twice) = wanted.iter().find(|one| !names.insert(&one.name)) {
        bail!("{} is named twice: give all of its settings in one place", twice.name);
    }
    ensure!(!names.iter().any(|name| *name == "lo"), "lo can't be changed");
    let wanted = wanted.iter().map(|one| foreign::understood(one, before, links));
    let wanted: Vec<Wanted> = wanted.collect::<anyhow::Result<_>>()?;
    let (mut present, absent): (Vec<&Wanted>, Vec<&Wanted>) =
        wanted.iter().partition(|one| one.state == State::Present);
    let mut after = before.clone();
    for one in &present {
        let is_there = before.all.contains_key(&one.name);
        one.shape(after.entry(&one.name), is_there)?;
    }
    // Their addresses may still move to another interface.
    for one in &absent {
        after.all.entry(one.name.clone()).and_modify(|gone| gone.settings.clear());
    }
    // From here on no interface gets or loses a member.
    let holders = after.masters();
    for one in &present {
        connect(&mut after, before, &holders, &one.name)?;
    }
    present.sort_by_cached_key(|one| after.all_lower(&one.name).len());
    for one in &present {
        mtus::inherit(&mut after, before, &holders, &one.name, links);
    }
    for one in &present {
        numbers::take_over_members(&mut after, before, &holders, &one.name, &wanted, links)?;
    }
    numbers::number(&mut after, before, &holders, &wanted)?;
    for one in &absent {
        remove(&mut after, before, &one.name, &absent, links)?;
    }
    mtus::fit(&mut after, before, &present, links)?;
    for one in &present {
        start(&mut after, before, &one.name, links)?;
    }
    foreign::ensure_untouched(before, &after, links)?;
    needs::ensure_met(before, &after)?;
    Ok(after)
}

/// The ports or slaves that an interface did not have before.
pub(super) fn new_members(file: &Interfaces, before: &Interfaces, name: &str) -> Vec<String> {
    let [all, had] =
        [file, before].map(|file| file.all.get(name).map(Interface::members).unwrap_or_default());
    all.into_iter().filter(|member| !had.contains(member)).map(str::to_owned).collect()
}

/// Makes sure that what an interface gets is its own.
fn connect(file: &mut Interfaces, before: &Interfaces, holders: &Masters, name: &str) -> anyhow::Result<()> {
    ensure!(!file.all_lower(name).contains(&name), "{name} is built on itself: check its ports and slaves");
    let is_bond = file.all[name].kind(name) == Kind::Bond;
    for member in new_members(file, before, name) {
        if let Some(holder) = holders.all(&member).iter().find(|other| *other != name) {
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

/// A card stays, without any setting.
fn remove(
    file: &mut Interfaces,
    before: &Interfaces,
    name: &str,
    absent: &[&Wanted],
    links: &[Link],
) -> anyhow::Result<()> {
    let Some(former) = before.all.get(name) else { return Ok(()) };
    let stays = |upper: &&String| !absent.iter().any(|gone| gone.name == **upper);
    if let Some(upper) = file.all.keys().filter(|upper| file.all_lower(upper).contains(&name)).find(stays) {
        bail!("{upper} is built on {name}: change or remove it too");
    }
    file.all.retain(|own, _| own != name && without_alias(own) != name);
    let is_made = links.iter().any(|link| link.is_named(name) && !link.is_nic() && !link.kind.is_empty());
    if former.kind(name) == Kind::Nic && !is_made && without_alias(name) == name {
        file.entry(name);
    }
    Ok(())
}

/// Has an interface come up at boot, with all that it needs, unless it is as it was and nothing of it is lacking.
fn start(file: &mut Interfaces, before: &Interfaces, name: &str, links: &[Link]) -> anyhow::Result<()> {
    let (none, old, new) = (Interface::default(), before.all.get(name), &file.all[name]);
    let had = old.map(|_| before.all_lower(name)).unwrap_or_default();
    let is_below =
        |file: &Interfaces| file.all.iter().any(|(own, one)| one.is_auto && file.all_lower(own).contains(&name));
    let is_bare = new.kind(name) == Kind::Nic && new.addresses.iter().all(Vec::is_empty);
    let is_as_it_was =
        old.unwrap_or(&none) == new && (new.is_auto || new.is_ovs() || is_bare || is_below(before));
    let mut needed: Vec<&str> =
        file.all_lower(name).into_iter().filter(|one| !is_as_it_was && !had.contains(one)).collect();
    needed.extend((!is_as_it_was || old.is_none()).then_some(name));
    let needed: Vec<String> =
        needed.into_iter().filter(|one| vlan_parent_from_name(one).is_none()).map(str::to_owned).collect();
    let is_unused = is_as_it_was && old.is_none() && (!is_below(file) || is_below(before));
    for one in needed {
        let own = file.entry(&one);
        // Lines of its own may make it, as those of a tunnel do.
        let is_card = own.kind(&one) == Kind::Nic && own.custom_lines.iter().all(Vec::is_empty);
        if is_card && !links.iter().any(|link| link.is_named(&one)) {
            let cards: Vec<&str> =
                links.iter().filter(|link| link.is_nic()).map(|link| &*link.name).collect();
            bail!("this node has no network card {one}: its cards are {}", cards.join(", "));
        }
    }
    if !is_as_it_was {
        file.entry(name).is_auto = true;
    } else if is_unused {
        file.all.remove(name);
    }
    Ok(())
}
