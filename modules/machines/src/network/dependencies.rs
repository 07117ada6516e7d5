//! Checks that a change does not break what the remaining interfaces depend on. Performs no I/O.

use std::collections::BTreeMap;

use anyhow::{bail, ensure};
use formats::interfaces::{Interface, Interfaces, Kind, Masters, vlan_parent_from_name};

/// Fragments of commands that only work on an interface that has an address.
const ROUTING_FRAGMENTS: [&str; 9] = [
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

/// The user-defined lines that contain each word, together with the name of the interface that has the line.
type LinesByWord<'a> = BTreeMap<&'a str, Vec<(&'a str, &'a str)>>;

/// Refuses a change that would break a user-defined line, add a conflicting gateway, or leave a VLAN on a bond slave.
pub(super) fn ensure_met(before: &Interfaces, after: &Interfaces) -> anyhow::Result<()> {
    let lines = lines_by_word(after);
    for name in before.differing(after) {
        check_custom_lines(before, after, &lines, &name)?;
        check_gateways(before, after, &name)?;
    }
    // A bond receives all packets of its slaves, so a VLAN on a slave receives none.
    let (masters, old_masters) = (after.masters(), before.masters());
    let slave_parent_and_bond = |file: &Interfaces, masters: &Masters, name: &str| {
        let parent =
            file.by_name.get(name).and_then(|iface| iface.parent(name)).or(vlan_parent_from_name(name))?;
        let bond = masters.first(parent).filter(|master| file.by_name[*master].kind(master) == Kind::Bond)?;
        Some((parent.to_owned(), bond.to_owned()))
    };
    for name in
        after.by_name.iter().flat_map(|(name, iface)| iface.members().into_iter().chain([name.as_str()]))
    {
        let existed_before = (before.by_name.contains_key(name) || old_masters.first(name).is_some())
            && slave_parent_and_bond(before, &old_masters, name).is_some();
        if let Some((parent, bond)) = slave_parent_and_bond(after, &masters, name).filter(|_| !existed_before)
        {
            bail!(
                "VLAN {name} would receive no packets because {parent} is a slave of {bond}: put the VLAN on {bond}"
            );
        }
    }
    Ok(())
}

/// Returns the metric of an interface's default route, or 0 if none is set.
pub(super) fn metric(iface: &Interface) -> u32 {
    iface.option("metric").and_then(|metric| metric.parse().ok()).unwrap_or(0)
}

fn lines_by_word(file: &Interfaces) -> LinesByWord<'_> {
    let mut lines: LinesByWord<'_> = BTreeMap::new();
    for (name, iface) in &file.by_name {
        for line in iface.custom_lines.iter().flatten() {
            for word in line.split(is_separator) {
                lines.entry(word).or_default().push((name.as_str(), line.as_str()));
            }
        }
    }
    lines
}

/// Returns whether a character ends a word. A name such as `eno1.20` consists of several words.
fn is_separator(character: char) -> bool {
    !character.is_ascii_alphanumeric() && !"_-".contains(character)
}

/// Refuses to remove an interface, or all of its addresses, if a user-defined line depends on it.
fn check_custom_lines(
    before: &Interfaces,
    after: &Interfaces,
    lines: &LinesByWord<'_>,
    name: &str,
) -> anyhow::Result<()> {
    let has_addressing =
        |iface: &Interface| iface.methods != [None, None] || !iface.addresses.concat().is_empty();
    let (effect, is_removed) = match (before.by_name.get(name), after.by_name.get(name)) {
        (Some(_), None) => ("be removed", true),
        (Some(old), Some(new)) if has_addressing(old) && !has_addressing(new) => ("have no address", false),
        _ => return Ok(()),
    };
    let would_break =
        |line: &str| is_removed || ROUTING_FRAGMENTS.iter().any(|fragment| line.contains(fragment));
    let own_lines = after.by_name.get(name).into_iter().flat_map(|iface| iface.custom_lines.iter().flatten());
    let own_lines = own_lines.filter(|line| mentions(line, "IFACE")).map(|line| (name, line.as_str()));
    // A line that mentions the interface contains every word of its name.
    let last_word = name.rsplit(is_separator).next().unwrap_or(name);
    let mentioning =
        lines.get(last_word).into_iter().flatten().copied().filter(|(_, line)| mentions(line, name));
    if let Some((dependent, line)) = mentioning.chain(own_lines).find(|(_, line)| would_break(line)) {
        bail!(
            "{name} would {effect}, but the line {line:?} of {dependent} depends on it: change or remove that line \
             first"
        );
    }
    Ok(())
}

/// Returns whether `line` refers to the interface, as a word or as part of a path or sysctl name. `eno1.20` does not
/// count as a reference to `eno1`.
fn mentions(line: &str, name: &str) -> bool {
    let is_name_char = |character: char| !is_separator(character);
    line.match_indices(name).any(|(index, _)| {
        let rest = &line[index + name.len()..];
        let has_numeric_suffix = rest
            .strip_prefix(['.', ':'])
            .is_some_and(|id| id.starts_with(|character: char| character.is_ascii_digit()));
        !line[..index].ends_with(is_name_char) && !rest.starts_with(is_name_char) && !has_numeric_suffix
    })
}

/// Refuses a second default gateway with the same metric in the same routing table, because one route would replace the
/// other.
fn check_gateways(before: &Interfaces, after: &Interfaces, name: &str) -> anyhow::Result<()> {
    let Some(new) = after.by_name.get(name) else { return Ok(()) };
    for (family, option) in ["gateway", "gateway6"].into_iter().enumerate() {
        if new.gateways[family].is_none() {
            continue;
        }
        let conflicts = |iface: &Interface| {
            iface.gateways[family].is_some()
                && (metric(iface), iface.option("vrf")) == (metric(new), new.option("vrf"))
        };
        let [old_count, new_count] =
            [before, after].map(|file| file.by_name.values().filter(|iface| conflicts(iface)).count());
        let conflicting =
            after.by_name.iter().find(|(other_name, iface)| *other_name != name && conflicts(iface));
        let is_added = new_count > old_count && !before.by_name.get(name).is_some_and(conflicts);
        let conflicting = conflicting.map_or("", |(conflicting, _)| conflicting);
        ensure!(
            !is_added || conflicting.is_empty(),
            "{name} would add a second default gateway in addition to that of {conflicting}: use the option \"routes\" \
             instead, or list {conflicting} with '{option}: \"\"' to move the gateway"
        );
    }
    Ok(())
}
