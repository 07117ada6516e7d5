//! The calls of Proxmox VE's API that stage a change. It checks the whole file at each call (`PVE/API2/Network.pm`), so interfaces
//! first release what they lose, from the top down, and then get their settings, from the cards up. Pure.

use formats::interfaces::{Interface, Interfaces, Kind, MTU, PARENT, PORTS, SLAVES, dotted};
use tools::pvesh::Change;

/// Settings that the API has a field for.
const FIELDS: [(&str, &str); 10] = [
    (PORTS, "bridge_ports"),
    ("bridge-vlan-aware", "bridge_vlan_aware"),
    ("bridge-vids", "bridge_vids"),
    (SLAVES, "slaves"),
    ("bond-mode", "bond_mode"),
    ("bond-xmit-hash-policy", "bond_xmit_hash_policy"),
    ("bond-primary", "bond-primary"),
    ("vlan-id", "vlan-id"),
    (PARENT, "vlan-raw-device"),
    (MTU, "mtu"),
];
/// The API takes no smaller one.
const LEAST_MTU: u32 = 1280;

type Fields = Vec<(&'static str, String)>;

pub(super) fn calls(path: &str, before: &Interfaces, after: &Interfaces) -> Vec<Change> {
    let (mut calls, mut staged) = (Vec::new(), before.clone());
    for name in from_the_cards_up(before).into_iter().rev() {
        let old = &before.all[name];
        match after.all.get(name) {
            None => calls.push(Change::new(format!("remove {name}"), "delete", format!("{path}/{name}"))),
            Some(new) => {
                let bare = released(name, old, new);
                calls.extend(call(path, name, Some(old), &bare));
                *staged.entry(name) = bare;
            }
        }
    }
    for name in from_the_cards_up(after) {
        calls.extend(call(path, name, staged.all.get(name), &after.all[name]));
    }
    calls
}

/// Those that the API can name, which takes no hyphen.
fn from_the_cards_up(file: &Interfaces) -> Vec<&str> {
    let is_named = |name: &&str| !name.contains('-') && !file.below(name).iter().any(|one| one.contains('-'));
    let mut names: Vec<&str> = file.all.keys().map(String::as_str).filter(is_named).collect();
    names.sort_by_cached_key(|name| file.below(name).len());
    names
}

/// An interface without what another one may need, and with an MTU that suits both files.
fn released(name: &str, old: &Interface, new: &Interface) -> Interface {
    let mut bare = old.clone();
    for family in 0..2 {
        if new.addresses[family].is_empty() {
            bare.addresses[family].clear();
        }
        bare.gateways[family] = old.gateways[family].and(new.gateways[family]).and(old.gateways[family]);
    }
    if old.members().iter().any(|member| !new.members().contains(member)) {
        bare.settings.entry(PORTS).and_modify(|ports| "none".clone_into(ports));
        bare.settings.entry(SLAVES).and_modify(|slaves| "none".clone_into(slaves));
        bare.settings.remove("bond-primary");
    }
    match (old.kind(name), old.mtu(), new.mtu()) {
        // A bond without an MTU suits what is above it and below it.
        (Kind::Bond, was, is) if was != is => drop(bare.settings.remove(MTU)),
        (_, Some(was), Some(is)) if is < was => drop(bare.settings.insert(MTU, is.to_string())),
        _ => {}
    }
    bare
}

fn call(path: &str, name: &str, old: Option<&Interface>, new: &Interface) -> Option<Change> {
    let wanted = fields(new);
    let call = match old.map(fields) {
        None => Change::new(format!("add {name}"), "create", path).with("iface", name),
        Some(had) if had == wanted => return None,
        Some(had) => {
            let is_gone = |key: &&str| !wanted.iter().any(|(kept, _)| kept == key);
            let gone: Vec<&str> = had.iter().map(|(key, _)| *key).filter(is_gone).collect();
            let call = Change::new(format!("change {name}"), "set", format!("{path}/{name}"));
            if gone.is_empty() { call } else { call.with("delete", gone.join(",")) }
        }
    };
    let kind = match new.kind(name) {
        Kind::Bond => "bond",
        Kind::Bridge => "bridge",
        Kind::Vlan => "vlan",
        Kind::Card | Kind::Loopback => "eth",
    };
    let is_implied = |key: &str| dotted(name).is_some() && key.starts_with("vlan");
    let given = wanted.into_iter().filter(|(key, _)| !is_implied(key));
    Some(given.fold(call.with("type", kind), |call, (key, value)| call.with(key, value)))
}

/// A change must repeat them all: an address that it does not name is gone.
fn fields(one: &Interface) -> Fields {
    let mut fields = Fields::from_iter(one.is_auto.then(|| ("autostart", "1".to_owned())));
    for (family, (address, gateway)) in [("cidr", "gateway"), ("cidr6", "gateway6")].into_iter().enumerate() {
        fields.extend(one.addresses[family].first().map(|first| (address, first.to_string())));
        fields.extend(one.gateways[family].map(|own| (gateway, own.to_string())));
    }
    for (setting, field) in FIELDS {
        let value = match (setting, one.settings.get(setting).map(String::as_str)) {
            (_, None | Some("none")) => continue,
            (MTU, _) if one.mtu().is_none_or(|mtu| mtu < LEAST_MTU) => continue,
            ("bridge-vlan-aware", _) => "1",
            (_, Some(value)) => value,
        };
        fields.push((field, value.to_owned()));
    }
    fields
}
