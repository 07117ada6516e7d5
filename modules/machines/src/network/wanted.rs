//! An interface as people ask for it, and what of it makes no sense by itself. Pure.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context, bail, ensure};
use formats::interfaces::{Interface, Kind, MTU, PARENT, PORTS, Route, SLAVES, vlan_parent_from_name, family};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

const LACP: &str = "802.3ad";
/// With the slow rate a dead link goes unnoticed for 90 s, longer than the watchdog waits (pvecm(1), "Corosync Over Bonds").
const FAST: &str = "bond-lacp-rate fast";

/// An interface that a node is to have. What is not given stays as it is.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Wanted {
    pub(super) name: String,
    pub(super) state: State,
    pub(super) ports: Option<Vec<String>>,
    vlan_aware: Option<bool>,
    vlans: Option<Vec<String>>,
    pub(super) slaves: Option<Vec<String>>,
    mode: Option<String>,
    primary: Option<String>,
    hash_policy: Option<String>,
    parent: Option<String>,
    vlan_id: Option<u16>,
    address: Option<String>,
    addresses: Option<Vec<String>>,
    gateway: Option<String>,
    gateway6: Option<String>,
    routes: Option<Vec<WantedRoute>>,
    pub(super) mtu: Option<u32>,
}

#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "lowercase")]
pub(super) enum State {
    #[default]
    Present,
    Absent,
}

#[derive(Clone, Debug, Deserialize, Serialize)]
struct WantedRoute {
    to: String,
    via: Option<String>,
}

impl Wanted {
    /// A bridge with one port.
    pub(super) fn bridge(name: &str, port: &str) -> Self {
        Self { name: name.to_owned(), ports: Some(vec![port.to_owned()]), ..Self::default() }
    }

    /// Its own name, and those of what it is built on.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        let lower = self.ports.iter().chain(&self.slaves).flatten().chain(&self.parent).chain(&self.primary);
        std::iter::once(&self.name).chain(lower)
    }

    /// Whether anything of a bridge, a bond or a VLAN is given.
    pub(super) fn has_shape(&self) -> bool {
        self.names().count() > 1
            || self.ports.is_some()
            || self.slaves.is_some()
            || self.vlan_aware == Some(true)
            || self.vlans.is_some()
            || self.mode.is_some()
            || self.hash_policy.is_some()
            || self.vlan_id.is_some()
    }

    /// Gives an interface its shape: all but addresses and routes. Of one that `is_there`, only what changes is judged.
    pub(super) fn shape(&self, one: &mut Interface, is_there: bool) -> anyhow::Result<()> {
        let name = &self.name;
        if let Some(wrong) = self.names().find(|name| !is_name(name)) {
            bail!("{wrong:?} is not the name of an interface");
        }
        let former = one.clone();
        let former_mode = one.settings.get("bond-mode").cloned();
        let has_vlans =
            |ids: &String| former.settings.get("bridge-vids").is_some_and(|had| each(had) == each(ids));
        let has_by_default = |policy: &str| {
            policy == "layer2"
                && former_mode.is_some()
                && !former.settings.contains_key("bond-xmit-hash-policy")
        };
        let is_aware = self.vlan_aware.or(self.vlans.as_ref().map(|_| true));
        let mode = self.mode.as_deref().map(|mode| if mode == "lacp" { LACP } else { mode });
        // It asks nothing of the switch.
        let mode = mode.or(Some("active-backup").filter(|_| self.slaves.is_some() && former_mode.is_none()));
        let given = [
            (PORTS, self.ports.as_ref().map(|ports| ports.join(" "))),
            (
                "bridge-vlan-aware",
                is_aware.filter(|_| self.is_bridge(one)).map(|is| yes_or_no(is).to_owned()),
            ),
            (
                "bridge-vids",
                self.vlans
                    .as_ref()
                    .filter(|ids| !has_vlans(&ids.join(" ")))
                    .map(|ids| vlans(ids))
                    .transpose()?,
            ),
            (SLAVES, self.slaves.as_ref().map(|slaves| slaves.join(" "))),
            ("bond-mode", mode.map(str::to_owned)),
            ("bond-primary", self.primary.clone()),
            ("bond-xmit-hash-policy", self.hash_policy.clone().filter(|policy| !has_by_default(policy))),
            (PARENT, self.parent.clone().filter(|_| vlan_parent_from_name(name).is_none())),
            ("vlan-id", self.vlan_id.filter(|_| id_in(name).is_none()).map(|id| id.to_string())),
            (MTU, self.mtu.map(|mtu| mtu.to_string())),
        ];
        one.settings.extend(given.into_iter().filter_map(|(key, value)| Some((key, value?))));
        one.normalise();
        self.check_options(one, is_aware == Some(true))?;
        let differs = |key: &&str| *key != MTU && one.settings.get(key) != former.settings.get(key);
        if !is_there || one.settings.keys().any(differs) {
            self.check_kind(one, is_there && former.kind(name) == one.kind(name))?;
            if one.kind(name) == Kind::Bond {
                self.shape_bond(one, former_mode.as_deref())?;
            }
        }
        Ok(())
    }

    fn is_bridge(&self, one: &Interface) -> bool {
        self.ports.is_some() || one.settings.contains_key(PORTS)
    }

    fn check_options(&self, one: &Interface, is_aware: bool) -> anyhow::Result<()> {
        let name = &self.name;
        ensure!(
            self.is_bridge(one) || !is_aware,
            "{name} is not a bridge, so it passes on no VLANs: give it ports"
        );
        let is_of_bond = self.mode.is_some() || self.primary.is_some() || self.hash_policy.is_some();
        ensure!(one.settings.contains_key(SLAVES) || !is_of_bond, "{name} is not a bond: give it slaves");
        let is_same = self.vlan_id.is_none_or(|given| id_in(name).is_none_or(|id| given == id))
            && self.parent.as_deref().is_none_or(|given| Some(given) == one.parent(name));
        ensure!(is_same, "the name {name} contradicts its parent or vlan_id: leave those out");
        Ok(())
    }

    /// One that `keeps_kind` keeps its name, too.
    fn check_kind(&self, one: &Interface, keeps_kind: bool) -> anyhow::Result<()> {
        let name = &self.name;
        let is_bond = one.settings.contains_key(SLAVES);
        let is_vlan = one.parent(name).is_some();
        let kinds = [self.is_bridge(one), is_bond, is_vlan];
        ensure!(
            kinds.iter().filter(|is| **is).count() < 2,
            "{name} can be only one of bridge, bond and VLAN"
        );
        let is_numbered = name.strip_prefix("bond").is_some_and(|number| number.parse::<u16>().is_ok());
        ensure!(keeps_kind || is_bond == is_numbered, "{name}: a bond has slaves, and a name such as bond0");
        ensure!(is_vlan || id_in(name).or(self.vlan_id).is_none(), "VLAN {name} needs a parent");
        if is_vlan {
            let id = id_in(name).or_else(|| one.settings.get("vlan-id")?.parse().ok());
            let id = id.with_context(|| format!("VLAN {name} needs a vlan_id, or a name such as vlan20"))?;
            ensure!((1..=4094).contains(&id), "VLAN {name} has the id {id}: it must be from 1 to 4094");
        }
        Ok(())
    }

    /// What does not suit the mode is an error if it is given, and goes if it is left from before.
    fn shape_bond(&self, one: &mut Interface, former_mode: Option<&str>) -> anyhow::Result<()> {
        let (name, mode) = (&self.name, one.settings["bond-mode"].clone());
        ensure!(self.slaves.as_ref().is_none_or(|slaves| !slaves.is_empty()), "bond {name} needs a slave");
        let primary = one.settings.get("bond-primary").map_or("", String::as_str);
        if mode != "active-backup" || !one.members().contains(&primary) {
            ensure!(
                self.primary.is_none(),
                "a primary of {name} needs the mode active-backup, and must be a slave"
            );
            one.settings.remove("bond-primary");
        }
        if ![LACP, "balance-xor"].contains(&mode.as_str()) {
            ensure!(self.hash_policy.is_none(), "the mode {mode} of {name} has no hash_policy");
            one.settings.remove("bond-xmit-hash-policy");
        }
        if former_mode != Some(&mode) {
            let is_of_lacp = |line: &String| line.replace('_', "-").starts_with("bond-lacp");
            one.custom_lines.iter_mut().for_each(|lines| lines.retain(|line| !is_of_lacp(line)));
            one.custom_lines[0].extend((mode == LACP).then(|| FAST.to_owned()));
        }
        Ok(())
    }

    /// The addresses that are given.
    pub(super) fn addresses(&self) -> anyhow::Result<Vec<IpNet>> {
        let mut found: Vec<IpNet> = Vec::new();
        for text in self.address.iter().chain(self.addresses.iter().flatten()) {
            let address = text.trim().parse().ok().with_context(|| {
                format!("address {text:?} of {} has no network: write it as in \"10.10.2.21/24\"", self.name)
            })?;
            found.extend(Some(address).filter(|address| !found.contains(address)));
        }
        Ok(found)
    }

    /// Whether what is given leaves it without this address.
    pub(super) fn gives_up(&self, address: IpAddr) -> anyhow::Result<bool> {
        let given: Vec<IpAddr> = self.addresses()?.iter().map(IpNet::addr).collect();
        let is_decided = self.addresses.is_some() || given.iter().any(|own| family(*own) == family(address));
        Ok(self.state == State::Absent || is_decided && !given.contains(&address))
    }

    /// The gateway of each family: not given, given as empty, or an address.
    pub(super) fn gateways(&self) -> anyhow::Result<[Option<Option<IpAddr>>; 2]> {
        let mut found = [None; 2];
        for (own, text) in [&self.gateway, &self.gateway6].into_iter().enumerate() {
            let Some(text) = text else { continue };
            let gateway =
                Some(text).filter(|text| !text.is_empty()).map(|text| self.hop(text)).transpose()?;
            found[gateway.map_or(own, family)] = Some(gateway);
        }
        Ok(found)
    }

    fn hop(&self, text: &str) -> anyhow::Result<IpAddr> {
        text.trim()
            .parse()
            .ok()
            .with_context(|| format!("gateway {text:?} of {} is not an address", self.name))
    }

    fn route(&self, route: &WantedRoute) -> anyhow::Result<Route> {
        let (name, text) = (&self.name, route.to.trim());
        let to = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok();
        let to = to.filter(|to| to.prefix_len() > 0).with_context(|| {
            format!(
                "route {text:?} of {name} needs a network such as 10.20.0.0/16; a default route is a gateway"
            )
        })?;
        let via = route.via.as_deref().map(|text| self.hop(text)).transpose()?;
        let is_of_family = via.is_none_or(|via| family(via) == family(to.addr()));
        ensure!(is_of_family, "route {text} of {name} mixes IPv4 and IPv6");
        Ok(Route { to: to.trunc(), via })
    }

    /// Gives an interface its addresses, gateways and routes, but for those that it has `beside` them or by people's own lines. Gateways
    /// go with the last address of their family.
    pub(super) fn number(&self, one: &mut Interface, beside: &[IpNet]) -> anyhow::Result<()> {
        let (name, addresses, own_routes) = (&self.name, self.addresses()?, one.custom_routes(&self.name));
        let routes = self.routes.iter().flatten().map(|route| self.route(route));
        let mut routes: Vec<Route> = routes.collect::<anyhow::Result<_>>()?;
        routes.retain(|route| !own_routes.contains(route));
        if let Some(route) = routes.iter().find(|route| own_routes.iter().any(|own| own.to == route.to)) {
            bail!(
                "a line of your own gives {name} another route to {}: change or remove that line",
                route.to
            );
        }
        for (own, gateway) in self.gateways()?.into_iter().enumerate() {
            let is_of_family = |address: &IpNet| family(address.addr()) == own;
            let is_new = |address: &IpNet| !beside.contains(address) || one.addresses[own].contains(address);
            let given: Vec<IpNet> = addresses.iter().copied().filter(is_of_family).filter(is_new).collect();
            let had = &one.addresses[own];
            let is_same = given.first() == had.first() && has_same(&given, had);
            let is_replaced = (self.addresses.is_some() || !given.is_empty()) && !is_same;
            if is_replaced || self.addresses.is_some() && addresses.is_empty() {
                one.methods[own].take_if(|method| ["dhcp", "dhcp6", "auto"].contains(&method.as_str()));
            }
            if is_replaced {
                if given.is_empty() {
                    one.gateways[own] = None;
                    one.routes[own].clear();
                }
                one.addresses[own] = given;
            }
            let is_own =
                |via: IpAddr| own_routes.iter().any(|own| own.to.prefix_len() == 0 && own.via == Some(via));
            if let Some(gateway) = gateway.filter(|via| *via != one.gateways[own] && !via.is_some_and(is_own))
            {
                let is_usable =
                    gateway.is_none() || !one.addresses[own].is_empty() || beside.iter().any(is_of_family);
                ensure!(is_usable, "{name} has a gateway, and no address of the same family");
                one.gateways[own] = gateway;
            }
            let given: Vec<Route> = routes.iter().copied().filter(|route| is_of_family(&route.to)).collect();
            if self.routes.is_some() && !has_same(&given, &one.routes[own]) {
                one.routes[own] = given;
            }
        }
        Ok(())
    }
}

/// In any order.
pub(super) fn has_same<T: PartialEq>(one: &[T], other: &[T]) -> bool {
    one.iter().all(|item| other.contains(item)) && other.iter().all(|item| one.contains(item))
}

/// Each id of `bridge-vids`.
fn each(ids: &str) -> BTreeSet<u16> {
    let range = |word: &str| {
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        Some(first.parse::<u16>().ok()?..=last.parse().ok()?)
    };
    ids.split([',', ' ']).filter_map(range).flatten().collect()
}

fn yes_or_no(is: bool) -> &'static str {
    if is { "yes" } else { "no" }
}

fn is_name(name: &str) -> bool {
    (2..=15).contains(&name.len())
        && name.bytes().all(|letter| letter.is_ascii_alphanumeric() || b"_.-".contains(&letter))
        && name.as_bytes()[0].is_ascii_alphabetic()
}

/// The id in `eno1.20` or `vlan20`.
fn id_in(name: &str) -> Option<u16> {
    name.rsplit_once('.').map(|(_, id)| id).or_else(|| name.strip_prefix("vlan"))?.parse().ok()
}

/// Ids and ranges of them, as `bridge-vids` has them.
fn vlans(given: &[String]) -> anyhow::Result<String> {
    let words: Vec<&str> =
        given.iter().flat_map(|text| text.split([',', ' '])).filter(|w| !w.is_empty()).collect();
    let id = |text: &str| text.parse::<u16>().ok().filter(|id| (2..=4094).contains(id));
    let is_valid = |word: &&str| match word.split_once('-') {
        Some((first, last)) => id(first).zip(id(last)).is_some_and(|(first, last)| first < last),
        None => id(word).is_some(),
    };
    ensure!(
        !words.is_empty() && words.iter().all(is_valid),
        "vlans {given:?} must be ids from 2 to 4094, or ranges such as 100-200"
    );
    Ok(words.join(" "))
}
