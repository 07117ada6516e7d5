//! Computes a node's new interfaces from its current and desired ones. Settings that already match are neither
//! validated nor changed. Performs no I/O.

use std::collections::BTreeSet;

use anyhow::{bail, ensure};
use formats::interfaces::{Interface, Interfaces, Kind, Masters, vlan_parent_from_name, without_alias};
use tools::links::{self, Link};

use super::desired::{DesiredInterface, State};
use super::{addressing, dependencies, mtus, unmanaged};

/// Returns a bridge on the interface with the preferred default gateway, or `None` if the node already has a bridge.
pub(super) fn first_bridge(file: &Interfaces, name: &str) -> Option<DesiredInterface> {
    let has_bridge = file
        .by_name
        .iter()
        .any(|(key, iface)| key == name || iface.kind(key) == Kind::Bridge || iface.is_ovs());
    let preferred_with = |predicate: fn(&Interface) -> bool| {
        let candidates =
            file.by_name.iter().filter(|(key, iface)| without_alias(key) != "lo" && predicate(iface));
        candidates.min_by_key(|(_, iface)| dependencies::metric(iface))
    };
    let (port, _) = preferred_with(|iface| iface.gateways[0].is_some())
        .or_else(|| preferred_with(|iface| iface.gateways[1].is_some()))
        .or_else(|| preferred_with(|iface| iface.addresses.iter().any(|addresses| !addresses.is_empty())))?;
    (!has_bridge).then(|| DesiredInterface::bridge(name, without_alias(port)))
}

/// Returns the interfaces that result from applying `desired` to `before`.
pub(super) fn plan(
    before: &Interfaces,
    desired: &[DesiredInterface],
    links: &[Link],
) -> anyhow::Result<Interfaces> {
    let mut names = BTreeSet::new();
    if let Some(duplicate) = desired.iter().find(|iface| !names.insert(&iface.name)) {
        bail!("{} is listed twice: put all of its settings in one entry", duplicate.name);
    }
    ensure!(!names.iter().any(|name| *name == "lo"), "the loopback interface lo cannot be changed");
    let desired = desired.iter().map(|iface| unmanaged::without_unmanaged(iface, before, links));
    let desired: Vec<DesiredInterface> = desired.collect::<anyhow::Result<_>>()?;
    let (mut present, absent): (Vec<&DesiredInterface>, Vec<&DesiredInterface>) =
        desired.iter().partition(|iface| iface.state == State::Present);
    let mut after = before.clone();
    for iface in &present {
        let exists = before.by_name.contains_key(&iface.name);
        iface.apply_link_settings(after.entry(&iface.name), exists)?;
    }
    // Absent interfaces are not removed yet, because their addresses may still move to another interface.
    for iface in &absent {
        after.by_name.entry(iface.name.clone()).and_modify(|removed| removed.settings.clear());
    }
    // No interface gains or loses a member after this point.
    let masters = after.masters();
    for iface in &present {
        attach_members(&mut after, before, &masters, &iface.name)?;
    }
    present.sort_by_cached_key(|iface| after.all_lower(&iface.name).len());
    for iface in &present {
        mtus::inherit(&mut after, before, &masters, &iface.name, links);
    }
    for iface in &present {
        addressing::take_over_member_addresses(&mut after, before, &masters, &iface.name, &desired, links)?;
    }
    addressing::assign_addresses(&mut after, before, &masters, &desired)?;
    remove(&mut after, before, &absent, links)?;
    mtus::adjust(&mut after, before, &present, links)?;
    for iface in &present {
        enable_at_boot(&mut after, before, &iface.name, links)?;
    }
    unmanaged::ensure_untouched(before, &after, links)?;
    dependencies::ensure_met(before, &after)?;
    Ok(after)
}

/// Returns the ports or slaves that the change adds to an interface.
pub(super) fn new_members(file: &Interfaces, before: &Interfaces, name: &str) -> Vec<String> {
    let [members, old_members] =
        [file, before].map(|file| file.by_name.get(name).map(Interface::members).unwrap_or_default());
    members.into_iter().filter(|member| !old_members.contains(member)).map(str::to_owned).collect()
}

/// Checks that the new members of an interface are suitable and belong to no other interface, and makes new slaves
/// start at boot.
fn attach_members(
    file: &mut Interfaces,
    before: &Interfaces,
    masters: &Masters,
    name: &str,
) -> anyhow::Result<()> {
    ensure!(
        !file.all_lower(name).contains(&name),
        "{name} would be built on itself: check its ports and slaves"
    );
    let is_bond = file.by_name[name].kind(name) == Kind::Bond;
    for member in new_members(file, before, name) {
        if let Some(master) = masters.all(&member).iter().find(|other| *other != name) {
            bail!(
                "{member} belongs to {master} on this node: choose another NIC for {name}, or change the members of \
                 {master}"
            );
        }
        if is_bond {
            let slave = file.entry(&member);
            ensure!(slave.kind(&member) <= Kind::Bond, "{member} cannot be a slave of {name}: specify a NIC");
            slave.is_auto = true;
        }
    }
    Ok(())
}

/// Removes the absent interfaces and their aliases. A NIC keeps an empty stanza.
fn remove(
    file: &mut Interfaces,
    before: &Interfaces,
    absent: &[&DesiredInterface],
    links: &[Link],
) -> anyhow::Result<()> {
    let names: BTreeSet<&str> = absent
        .iter()
        .map(|iface| iface.name.as_str())
        .filter(|name| before.by_name.contains_key(*name))
        .collect();
    for upper in file.by_name.keys().filter(|upper| !names.contains(upper.as_str())) {
        if let Some(name) = file.all_lower(upper).into_iter().find(|lower| names.contains(*lower)) {
            bail!("{upper} is built on {name}: change or remove that interface too");
        }
    }
    file.by_name.retain(|key, _| !names.contains(key.as_str()) && !names.contains(without_alias(key)));
    let link_of = links::by_name(links);
    for name in names {
        let is_virtual = link_of.get(name).is_some_and(|link| !link.is_nic() && !link.kind.is_empty());
        if before.by_name[name].kind(name) == Kind::Nic && !is_virtual && without_alias(name) == name {
            file.entry(name);
        }
    }
    Ok(())
}

/// Makes an interface start at boot and checks that the NICs it needs exist. An interface that is unchanged and
/// complete is left alone.
fn enable_at_boot(
    file: &mut Interfaces,
    before: &Interfaces,
    name: &str,
    links: &[Link],
) -> anyhow::Result<()> {
    let (empty, old, new) = (Interface::default(), before.by_name.get(name), &file.by_name[name]);
    let old_lower = old.map(|_| before.all_lower(name)).unwrap_or_default();
    let is_used_by_auto_interface = |file: &Interfaces| {
        file.by_name.iter().any(|(upper, iface)| iface.is_auto && file.all_lower(upper).contains(&name))
    };
    let is_bare = new.kind(name) == Kind::Nic && new.addresses.iter().all(Vec::is_empty);
    let is_unchanged = old.unwrap_or(&empty) == new
        && (new.is_auto || new.is_ovs() || is_bare || is_used_by_auto_interface(before));
    let mut needed: Vec<&str> = file
        .all_lower(name)
        .into_iter()
        .filter(|interface_name| !is_unchanged && !old_lower.contains(interface_name))
        .collect();
    needed.extend((!is_unchanged || old.is_none()).then_some(name));
    let needed: Vec<String> = needed
        .into_iter()
        .filter(|interface_name| vlan_parent_from_name(interface_name).is_none())
        .map(str::to_owned)
        .collect();
    let is_unused = is_unchanged
        && old.is_none()
        && (!is_used_by_auto_interface(file) || is_used_by_auto_interface(before));
    for interface_name in needed {
        let entry = file.entry(&interface_name);
        // An interface with user-defined lines may be created by those lines, as a tunnel is.
        let is_nic = entry.kind(&interface_name) == Kind::Nic && entry.custom_lines.iter().all(Vec::is_empty);
        if is_nic && !links.iter().any(|link| link.is_named(&interface_name)) {
            let nics: Vec<&str> = links.iter().filter(|link| link.is_nic()).map(|link| &*link.name).collect();
            bail!("this node has no NIC named {interface_name}: its NICs are {}", nics.join(", "));
        }
    }
    if !is_unchanged {
        file.entry(name).is_auto = true;
    } else if is_unused {
        file.by_name.remove(name);
    }
    Ok(())
}
