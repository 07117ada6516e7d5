//! MTUs that suit each other. ifupdown2 gives a bridge or a bond 1500 unless one is written, whatever its ports have (`addons/address.py`),
//! and packets that are too long for a port vanish without an error. Pure.

use anyhow::ensure;
use formats::interfaces::{Masters, Interface, Interfaces, Kind, MTU, vlan_parent_from_name};
use tools::links::Link;

use super::wanted::Wanted;

const USUAL: u32 = 1500;

/// A new bridge or bond without an MTU gets that of the members whose addresses it takes, else the least of all.
pub(super) fn inherit(
    file: &mut Interfaces,
    before: &Interfaces,
    holders: &Masters,
    name: &str,
    links: &[Link],
) {
    let one = &file.all[name];
    if one.mtu().is_some() || before.all.get(name).is_some_and(|old| old.kind(name) == one.kind(name)) {
        return;
    }
    let has_address = |name: &str| {
        before
            .all
            .get(name)
            .is_some_and(|old| old.methods != [None, None] || !old.addresses.concat().is_empty())
    };
    let members = one.members();
    let numbered = members
        .iter()
        .filter(|member| has_address(member) || file.all_lower(member).into_iter().any(has_address));
    let of = |member: &&str| of_card(file, member, links).unwrap_or_else(|| effective(file, holders, member));
    let mtu = numbered.map(of).min().or_else(|| members.iter().map(of).min());
    file.entry(name).settings.extend(mtu.filter(|mtu| *mtu != USUAL).map(|mtu| (MTU, mtu.to_string())));
}

/// Fits what is below the interfaces to them, and refuses what would not suit.
pub(super) fn fit(
    file: &mut Interfaces,
    before: &Interfaces,
    present: &[&Wanted],
    links: &[Link],
) -> anyhow::Result<()> {
    let (holders, former) = (&file.masters(), &before.masters());
    for name in present.iter().map(|one| &one.name) {
        let is_same = effective(file, holders, name) == effective(before, former, name)
            && file.all_lower(name) == before.all_lower(name);
        if !is_same {
            fit_below(file, [holders, former], name, present, links)?;
        }
    }
    // What it has without a line needs none.
    for name in present.iter().map(|one| &one.name) {
        let is_unwritten = before.all.get(name).is_none_or(|old| old.mtu().is_none());
        let live = links.iter().find(|link| link.is_named(name)).map(|link| link.mtu);
        let Some(mtu) = file.all[name].mtu().filter(|mtu| is_unwritten && Some(*mtu) == live) else {
            continue;
        };
        file.entry(name).settings.remove(MTU);
        if effective(file, holders, name) != mtu {
            file.entry(name).settings.insert(MTU, mtu.to_string());
        }
    }
    for (upper, _) in file.all.iter().filter(|(_, one)| !one.is_ovs()) {
        for lower in file.lower(upper) {
            let pair = |file, holders| (effective(file, holders, upper), effective(file, holders, lower));
            let (above, written) = pair(file, holders);
            let is_new_member = holders.first(lower) == Some(upper) && former.first(lower) != Some(upper);
            let below = of_card(file, lower, links)
                .filter(|_| is_new_member)
                .map_or(written, |live| live.min(written));
            ensure!(
                above <= below
                    || before.lower(upper).contains(&lower) && pair(before, former) == (above, below),
                "the MTU {below} of {lower} does not suit the MTU {above} of {upper}, which is built on it: give both an mtu"
            );
        }
    }
    Ok(())
}

/// Raises what is below an interface to its MTU, as Proxmox VE demands; a slave has that of its bond.
fn fit_below(
    file: &mut Interfaces,
    [holders, former]: [&Masters; 2],
    name: &str,
    present: &[&Wanted],
    links: &[Link],
) -> anyhow::Result<()> {
    let is_bond = file.all[name].kind(name) == Kind::Bond;
    let Some(mtu) = file.all[name].mtu().or(is_bond.then_some(USUAL)) else { return Ok(()) };
    for lower in file.all_lower(name).into_iter().map(str::to_owned).collect::<Vec<_>>() {
        // A port such as `eno1.20` needs no stanza, and follows its parent.
        if vlan_parent_from_name(&lower).is_some() && !file.all.contains_key(&lower) {
            continue;
        }
        let own = file.all.get(&lower).and_then(Interface::mtu).unwrap_or(USUAL);
        let is_slave = is_bond && holders.first(&lower) == Some(name);
        let is_given = present.iter().any(|other| other.name == lower && other.mtu.is_some());
        let least = of_card(file, &lower, links).filter(|_| !is_given).unwrap_or(own).min(own);
        // Somebody has lowered it, because its network carries no more.
        let is_limit = least < USUAL && least < mtu && !(is_slave && former.first(&lower) == Some(name));
        let is_unsuited = own < mtu || own > mtu && is_slave;
        ensure!(
            !(is_limit || is_unsuited && is_given),
            "the MTU {least} of {lower} does not suit the MTU {mtu} of {name}, which is built on it: give both the same mtu"
        );
        if is_unsuited {
            file.entry(&lower).settings.insert(MTU, mtu.to_string());
        }
    }
    Ok(())
}

/// What a card has from DHCP or from systemd, where the file says nothing.
fn of_card(file: &Interfaces, name: &str, links: &[Link]) -> Option<u32> {
    let is_written = file.all.get(name).is_some_and(|one| one.mtu().is_some());
    let link = links.iter().find(|link| link.is_named(name) && link.is_nic() && link.master.is_none())?;
    Some(link.mtu).filter(|mtu| !is_written && *mtu > 0)
}

/// The MTU that ifupdown2 gives an interface: its own, else that of its bond or of a VLAN's parent.
fn effective<'a>(file: &'a Interfaces, holders: &'a Masters, mut name: &'a str) -> u32 {
    for _ in 0..=file.all.len() {
        let one = file.all.get(name);
        if let Some(mtu) = one.and_then(|one| one.mtu().or_else(|| one.option("ovs-mtu")?.parse().ok())) {
            return mtu;
        }
        let bond = holders.first(name).filter(|holder| file.all[*holder].kind(holder) == Kind::Bond);
        match bond.or(one.map_or(vlan_parent_from_name(name), |one| one.parent(name))) {
            Some(next) => name = next,
            None => break,
        }
    }
    USUAL
}
