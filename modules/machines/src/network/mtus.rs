//! Keeps the MTUs of stacked interfaces consistent. ifupdown2 gives a bridge or bond an MTU of 1500 unless one is
//! configured, regardless of its ports (`addons/address.py`), and packets that are too large for a port are dropped
//! silently. Performs no I/O.

use anyhow::ensure;
use formats::interfaces::{Interface, Interfaces, Kind, MTU, Masters, vlan_parent_from_name};
use tools::links::Link;

use super::desired::DesiredInterface;

const DEFAULT_MTU: u32 = 1500;

/// Sets the MTU of a new bridge or bond that has none. It inherits the MTU of the members whose addresses it takes
/// over, or otherwise the smallest MTU of all its members.
pub(super) fn inherit(
    file: &mut Interfaces,
    before: &Interfaces,
    masters: &Masters,
    name: &str,
    links: &[Link],
) {
    let iface = &file.by_name[name];
    if iface.mtu().is_some() || before.by_name.get(name).is_some_and(|old| old.kind(name) == iface.kind(name))
    {
        return;
    }
    let has_address = |name: &str| {
        before
            .by_name
            .get(name)
            .is_some_and(|old| old.methods != [None, None] || !old.addresses.concat().is_empty())
    };
    let members = iface.members();
    let with_address = members
        .iter()
        .filter(|member| has_address(member) || file.all_lower(member).into_iter().any(has_address));
    let mtu_of = |member: &&str| {
        live_nic_mtu(file, member, links).unwrap_or_else(|| effective_mtu(file, masters, member))
    };
    let mtu = with_address.map(mtu_of).min().or_else(|| members.iter().map(mtu_of).min());
    file.entry(name).settings.extend(mtu.filter(|mtu| *mtu != DEFAULT_MTU).map(|mtu| (MTU, mtu.to_string())));
}

/// Adjusts the MTUs of the underlying interfaces to the requested ones, and refuses incompatible MTUs.
pub(super) fn adjust(
    file: &mut Interfaces,
    before: &Interfaces,
    present: &[&DesiredInterface],
    links: &[Link],
) -> anyhow::Result<()> {
    let (masters, old_masters) = (&file.masters(), &before.masters());
    for name in present.iter().map(|iface| &iface.name) {
        let is_unchanged = effective_mtu(file, masters, name) == effective_mtu(before, old_masters, name)
            && file.all_lower(name) == before.all_lower(name);
        if !is_unchanged {
            adjust_lower(file, [masters, old_masters], name, present, links)?;
        }
    }
    // An `mtu` line is omitted if the interface already has that MTU without it.
    for name in present.iter().map(|iface| &iface.name) {
        let had_no_mtu = before.by_name.get(name).is_none_or(|old| old.mtu().is_none());
        let live = links.iter().find(|link| link.is_named(name)).map(|link| link.mtu);
        let Some(mtu) = file.by_name[name].mtu().filter(|mtu| had_no_mtu && Some(*mtu) == live) else {
            continue;
        };
        file.entry(name).settings.remove(MTU);
        if effective_mtu(file, masters, name) != mtu {
            file.entry(name).settings.insert(MTU, mtu.to_string());
        }
    }
    for (upper, _) in file.by_name.iter().filter(|(_, iface)| !iface.is_ovs()) {
        for lower in file.lower(upper) {
            let mtu_pair =
                |file, masters| (effective_mtu(file, masters, upper), effective_mtu(file, masters, lower));
            let (upper_mtu, configured_mtu) = mtu_pair(file, masters);
            let is_new_member =
                masters.first(lower) == Some(upper) && old_masters.first(lower) != Some(upper);
            let lower_mtu = live_nic_mtu(file, lower, links)
                .filter(|_| is_new_member)
                .map_or(configured_mtu, |live| live.min(configured_mtu));
            ensure!(
                upper_mtu <= lower_mtu
                    || before.lower(upper).contains(&lower)
                        && mtu_pair(before, old_masters) == (upper_mtu, lower_mtu),
                "the MTU {lower_mtu} of {lower} is incompatible with the MTU {upper_mtu} of {upper}, which is built on it: \
                 set the option \"mtu\" on both"
            );
        }
    }
    Ok(())
}

/// Raises the MTUs of the underlying interfaces to that of `name`, as Proxmox VE requires. A slave gets exactly the MTU
/// of its bond.
fn adjust_lower(
    file: &mut Interfaces,
    [masters, old_masters]: [&Masters; 2],
    name: &str,
    present: &[&DesiredInterface],
    links: &[Link],
) -> anyhow::Result<()> {
    let is_bond = file.by_name[name].kind(name) == Kind::Bond;
    let Some(mtu) = file.by_name[name].mtu().or(is_bond.then_some(DEFAULT_MTU)) else { return Ok(()) };
    for lower in file.all_lower(name).into_iter().map(str::to_owned).collect::<Vec<_>>() {
        // A port such as `eno1.20` needs no stanza and inherits the MTU of its parent.
        if vlan_parent_from_name(&lower).is_some() && !file.by_name.contains_key(&lower) {
            continue;
        }
        let configured_mtu = file.by_name.get(&lower).and_then(Interface::mtu).unwrap_or(DEFAULT_MTU);
        let is_slave = is_bond && masters.first(&lower) == Some(name);
        let is_requested = present.iter().any(|other| other.name == lower && other.mtu.is_some());
        let smallest = live_nic_mtu(file, &lower, links)
            .filter(|_| !is_requested)
            .unwrap_or(configured_mtu)
            .min(configured_mtu);
        // An MTU below the default was lowered deliberately, because the network cannot carry larger packets.
        let is_lowered = smallest < DEFAULT_MTU
            && smallest < mtu
            && !(is_slave && old_masters.first(&lower) == Some(name));
        let is_incompatible = configured_mtu < mtu || configured_mtu > mtu && is_slave;
        ensure!(
            !(is_lowered || is_incompatible && is_requested),
            "the MTU {smallest} of {lower} is incompatible with the MTU {mtu} of {name}, which is built on it: set the \
             option \"mtu\" to the same value on both"
        );
        if is_incompatible {
            file.entry(&lower).settings.insert(MTU, mtu.to_string());
        }
    }
    Ok(())
}

/// Returns the MTU that a NIC got from DHCP or systemd, if the file does not set one.
fn live_nic_mtu(file: &Interfaces, name: &str, links: &[Link]) -> Option<u32> {
    let has_mtu = file.by_name.get(name).is_some_and(|iface| iface.mtu().is_some());
    let link = links.iter().find(|link| link.is_named(name) && link.is_nic() && link.master.is_none())?;
    Some(link.mtu).filter(|mtu| !has_mtu && *mtu > 0)
}

/// Returns the MTU that ifupdown2 gives an interface: its own if configured, otherwise that of its bond or VLAN parent.
fn effective_mtu<'a>(file: &'a Interfaces, masters: &'a Masters, mut name: &'a str) -> u32 {
    for _ in 0..=file.by_name.len() {
        let iface = file.by_name.get(name);
        if let Some(mtu) =
            iface.and_then(|iface| iface.mtu().or_else(|| iface.option("ovs-mtu")?.parse().ok()))
        {
            return mtu;
        }
        let bond = masters.first(name).filter(|master| file.by_name[*master].kind(master) == Kind::Bond);
        match bond.or(iface.map_or(vlan_parent_from_name(name), |iface| iface.parent(name))) {
            Some(next) => name = next,
            None => break,
        }
    }
    DEFAULT_MTU
}
