//! Interfaces that are made in other ways than ours: by Open vSwitch, by patterns of names, by commands, by other programs. They may be
//! described as they are; what would change their making is refused. Pure.

use anyhow::{bail, ensure};
use formats::interfaces::{Interface, Interfaces, Kind};
use tools::links::Link;

use super::wanted::{State, Wanted, has_same};

/// Kinds of links that the file can't take over from the program that has made them.
const OF_PROGRAMS: [&str; 5] = ["bridge", "bond", "openvswitch", "wireguard", "tun"];

/// What is wanted, without what says only how such an interface is made.
pub(super) fn understood(wanted: &Wanted, file: &Interfaces, links: &[Link]) -> anyhow::Result<Wanted> {
    let find = |name: &str| links.iter().find(|link| link.is_named(name));
    for name in wanted.names().filter(|name| !file.all.contains_key(*name)) {
        if let Some(written) = find(name).and_then(|link| file.all.keys().find(|own| link.is_named(own))) {
            bail!("{name} is called {written} in this node's file: use that name");
        }
    }
    let (name, mut wanted) = (&wanted.name, wanted.clone());
    let (none, link) = (Interface::default(), find(name));
    let one = file.all.get(name).unwrap_or(&none);
    let kind = link.map_or("", |link| &link.kind);
    let is_by_commands = file.all.contains_key(name) && one.kind(name) == Kind::Nic && *one != none;
    let how = match kind {
        _ if wanted.state == State::Absent => return Ok(wanted),
        _ if one.is_ovs() => "belongs to Open vSwitch",
        _ if has_pattern(one) => "has a pattern for its ports",
        "bridge" | "bond" if is_by_commands => "is made by lines that are not understood",
        _ => {
            let given = [(&wanted.ports, "bridge"), (&wanted.slaves, "bond")];
            let given = given.into_iter().find_map(|(members, kind)| members.as_ref().map(|_| kind));
            if let Some(given) = given.filter(|given| link.is_some() && kind != *given) {
                ensure!(
                    one.kind(name) != Kind::Nic,
                    "{name} is there, and is no {given}: choose another name"
                );
            }
            return Ok(wanted);
        }
    };
    let is_member = |link: &&Link| {
        link.master.as_ref() == Some(name) && (link.is_nic() || ["bond", "vlan"].contains(&&*link.kind))
    };
    let live: Vec<&str> = links.iter().filter(is_member).map(|link| &*link.name).collect();
    let members = if one.is_ovs() { one.members() } else { live };
    for given in [&mut wanted.ports, &mut wanted.slaves] {
        given.take_if(|given| has_same(&given.iter().map(String::as_str).collect::<Vec<_>>(), &members));
    }
    if one.is_ovs() {
        wanted.mtu.take_if(|mtu| one.option("ovs-mtu").unwrap_or("1500") == mtu.to_string());
    }
    // A pattern is in the way of nothing but other ports.
    let is_changed =
        if has_pattern(one) { wanted.ports.is_some() || wanted.slaves.is_some() } else { wanted.has_shape() };
    ensure!(!is_changed, "{name} {how}, and is left as it is: change it by hand");
    Ok(wanted)
}

/// Whether its members are given as ifupdown2's `glob` or `regex`, or as `all`.
pub(super) fn has_pattern(one: &Interface) -> bool {
    one.members().iter().any(|word| ["glob", "regex", "all"].contains(word))
}

/// Refuses a change of what others make.
pub(super) fn ensure_untouched(
    before: &Interfaces,
    after: &Interfaces,
    links: &[Link],
) -> anyhow::Result<()> {
    for name in before.differing(after) {
        let old = before.all.get(&name);
        ensure!(
            !old.is_some_and(Interface::is_ovs),
            "{name} belongs to Open vSwitch, and is left as it is: change it by hand"
        );
        let is_new_card = old.is_none() && after.all[&name].kind(&name) == Kind::Nic;
        ensure!(
            !is_new_card
                || !links.iter().any(|link| link.is_named(&name) && OF_PROGRAMS.contains(&&*link.kind)),
            "{name} is made by another program, and would not be there at a boot: change it in that program"
        );
    }
    Ok(())
}
