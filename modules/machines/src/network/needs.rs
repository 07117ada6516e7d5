//! What the interfaces that stay need of those that change. Pure.

use anyhow::{bail, ensure};
use formats::interfaces::{Masters, Interface, Interfaces, Kind, vlan_parent_from_name};

/// Parts of commands that work only for the interface that has the addresses.
const OF_ROUTING: [&str; 9] = [
    "iptables",
    "ip6tables",
    "nft ",
    "route ",
    "neigh ",
    "proxy_arp",
    "proxy_ndp",
    "forwarding",
    "rp_filter",
];

/// Refuses a change that would leave something without what it needs.
pub(super) fn ensure_met(before: &Interfaces, after: &Interfaces) -> anyhow::Result<()> {
    for name in before.differing(after) {
        lines(before, after, &name)?;
        gateways(before, after, &name)?;
    }
    // The bond takes all packets of its slaves.
    let (holders, former) = (after.masters(), before.masters());
    let is_on_slave = |file: &Interfaces, holders: &Masters, name: &str| {
        let parent = file.all.get(name).and_then(|one| one.parent(name)).or(vlan_parent_from_name(name))?;
        let bond = holders.first(parent).filter(|holder| file.all[*holder].kind(holder) == Kind::Bond)?;
        Some((parent.to_owned(), bond.to_owned()))
    };
    for name in after.all.iter().flat_map(|(name, one)| one.members().into_iter().chain([name.as_str()])) {
        let is_old = (before.all.contains_key(name) || former.first(name).is_some())
            && is_on_slave(before, &former, name).is_some();
        if let Some((parent, bond)) = is_on_slave(after, &holders, name).filter(|_| !is_old) {
            bail!(
                "VLAN {name} would get no packets, as {parent} is a slave of {bond}: put the VLAN on {bond}"
            );
        }
    }
    Ok(())
}

/// Of the route to its gateway.
pub(super) fn metric(one: &Interface) -> u32 {
    one.option("metric").and_then(|metric| metric.parse().ok()).unwrap_or(0)
}

/// People's own lines must not be left with an interface that is gone, or that routes no more.
fn lines(before: &Interfaces, after: &Interfaces, name: &str) -> anyhow::Result<()> {
    let is_numbered = |one: &Interface| one.methods != [None, None] || !one.addresses.concat().is_empty();
    let (what, is_gone) = match (before.all.get(name), after.all.get(name)) {
        (Some(_), None) => ("be gone", true),
        (Some(old), Some(new)) if is_numbered(old) && !is_numbered(new) => ("have no address", false),
        _ => return Ok(()),
    };
    for (user, one) in &after.all {
        let is_about = |line: &&String| mentions(line, name) || user == name && mentions(line, "IFACE");
        let needs = |line: &&String| is_gone || OF_ROUTING.iter().any(|part| line.contains(part));
        if let Some(line) = one.custom_lines.iter().flatten().filter(is_about).find(needs) {
            bail!("{name} would {what}, and {line:?} of {user} needs it: change or remove that line first");
        }
    }
    Ok(())
}

/// As a word, or as a part of a path or of a sysctl's name; `eno1.20` is another interface.
fn mentions(line: &str, name: &str) -> bool {
    let is_of_name = |letter: char| letter.is_ascii_alphanumeric() || "_-".contains(letter);
    line.match_indices(name).any(|(at, _)| {
        let rest = &line[at + name.len()..];
        let is_longer = rest
            .strip_prefix(['.', ':'])
            .is_some_and(|id| id.starts_with(|digit: char| digit.is_ascii_digit()));
        !line[..at].ends_with(is_of_name) && !rest.starts_with(is_of_name) && !is_longer
    })
}

/// Of two default routes with the same metric in the same table, one replaces the other.
fn gateways(before: &Interfaces, after: &Interfaces, name: &str) -> anyhow::Result<()> {
    let Some(new) = after.all.get(name) else { return Ok(()) };
    for (family, option) in ["gateway", "gateway6"].into_iter().enumerate() {
        if new.gateways[family].is_none() {
            continue;
        }
        let is_rival = |one: &Interface| {
            one.gateways[family].is_some()
                && (metric(one), one.option("vrf")) == (metric(new), new.option("vrf"))
        };
        let [had, has] = [before, after].map(|file| file.all.values().filter(|one| is_rival(one)).count());
        let rival = after.all.iter().find(|(own, one)| *own != name && is_rival(one));
        let is_added = has > had && !before.all.get(name).is_some_and(is_rival);
        let rival = rival.map_or("", |(rival, _)| rival);
        ensure!(
            !is_added || rival.is_empty(),
            "{name} would have a second default gateway beside {rival}: give it routes instead, or name {rival} with \
             '{option}: \"\"' to move the gateway"
        );
    }
    Ok(())
}
