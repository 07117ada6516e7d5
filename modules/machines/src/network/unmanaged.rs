//! Handles interfaces that are defined in ways this crate does not manage: by Open vSwitch, port name patterns, custom
//! commands or other programs. A request may describe them as they are, but is refused if it would change their
//! definition. Performs no I/O.

use anyhow::{bail, ensure};
use formats::interfaces::{Interface, Interfaces, Kind};
use tools::links::Link;

use super::desired::{DesiredInterface, State, same_items};

/// Link types that the interfaces file cannot take over from the program that created them.
const EXTERNAL_KINDS: [&str; 5] = ["bridge", "bond", "openvswitch", "wireguard", "tun"];

/// Returns the desired settings without those that merely describe an unmanaged interface as it already is. Fails if
/// the request would change how that interface is defined.
pub(super) fn without_unmanaged(
    desired: &DesiredInterface,
    file: &Interfaces,
    links: &[Link],
) -> anyhow::Result<DesiredInterface> {
    let find = |name: &str| links.iter().find(|link| link.is_named(name));
    for name in desired.names().filter(|name| !file.by_name.contains_key(*name)) {
        if let Some(configured_name) =
            find(name).and_then(|link| file.by_name.keys().find(|key| link.is_named(key)))
        {
            bail!("{name} is called {configured_name} in this node's interfaces file: use that name instead");
        }
    }
    if desired.state == State::Absent {
        return Ok(desired.clone());
    }
    let (name, mut desired) = (&desired.name, desired.clone());
    let (empty, link) = (Interface::default(), find(name));
    let iface = file.by_name.get(name).unwrap_or(&empty);
    let kind = link.map_or("", |link| &link.kind);
    let is_created_by_commands =
        file.by_name.contains_key(name) && iface.kind(name) == Kind::Nic && *iface != empty;
    let reason = match kind {
        _ if iface.is_ovs() => "is managed by Open vSwitch",
        _ if has_pattern(iface) => "specifies its ports with a pattern",
        "bridge" | "bond" if is_created_by_commands => "is created by custom lines in the interfaces file",
        _ => {
            let member_lists = [(&desired.ports, "bridge"), (&desired.slaves, "bond")];
            let requested_kind =
                member_lists.into_iter().find_map(|(members, kind)| members.as_ref().map(|_| kind));
            if let Some(requested_kind) =
                requested_kind.filter(|requested_kind| link.is_some() && kind != *requested_kind)
            {
                ensure!(
                    iface.kind(name) != Kind::Nic,
                    "{name} already exists and is not a {requested_kind}: choose another name"
                );
            }
            return Ok(desired);
        }
    };
    let is_member = |link: &&Link| {
        link.master.as_ref() == Some(name) && (link.is_nic() || ["bond", "vlan"].contains(&&*link.kind))
    };
    let live_members: Vec<&str> = links.iter().filter(is_member).map(|link| &*link.name).collect();
    let members = if iface.is_ovs() { iface.members() } else { live_members };
    for requested in [&mut desired.ports, &mut desired.slaves] {
        requested.take_if(|requested| {
            same_items(&requested.iter().map(String::as_str).collect::<Vec<_>>(), &members)
        });
    }
    if iface.is_ovs() {
        desired.mtu.take_if(|mtu| iface.option("ovs-mtu").unwrap_or("1500") == mtu.to_string());
    }
    // A pattern only prevents changes to the members.
    let is_changed = if has_pattern(iface) {
        desired.ports.is_some() || desired.slaves.is_some()
    } else {
        desired.has_link_settings()
    };
    ensure!(!is_changed, "{name} {reason} and cannot be changed by this module: change it manually");
    Ok(desired)
}

/// Returns whether an interface's members are specified with ifupdown2's `glob`, `regex` or `all`.
pub(super) fn has_pattern(iface: &Interface) -> bool {
    iface.members().iter().any(|member| ["glob", "regex", "all"].contains(member))
}

/// Refuses changes to interfaces that are managed by Open vSwitch or created by another program.
pub(super) fn ensure_untouched(
    before: &Interfaces,
    after: &Interfaces,
    links: &[Link],
) -> anyhow::Result<()> {
    for name in before.differing(after) {
        let old = before.by_name.get(&name);
        ensure!(
            !old.is_some_and(Interface::is_ovs),
            "{name} is managed by Open vSwitch and cannot be changed by this module: change it manually"
        );
        let is_new_nic = old.is_none() && after.by_name[&name].kind(&name) == Kind::Nic;
        ensure!(
            !is_new_nic
                || !links.iter().any(|link| link.is_named(&name) && EXTERNAL_KINDS.contains(&&*link.kind)),
            "{name} is created by another program and would not exist at boot: configure it in that program"
        );
    }
    Ok(())
}
