//! An interface as people ask for it, and what of it makes no sense by itself. Pure.

use std::net::IpAddr;

use anyhow::{Context, bail, ensure};
use formats::interfaces::{Interface, Kind, MTU, PARENT, PORTS, Route, SLAVES, dotted, family};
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
    slaves: Option<Vec<String>>,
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

    /// Gives an interface its shape: all but addresses and routes.
    pub(super) fn shape(&self, one: &mut Interface) -> anyhow::Result<()> {
        let name = &self.name;
        let lower = self.ports.iter().chain(&self.slaves).flatten().chain(&self.parent).chain(&self.primary);
        if let Some(wrong) = std::iter::once(name).chain(lower).find(|name| !is_name(name)) {
            bail!("{wrong:?} is not the name of an interface");
        }
        let former_mode = one.settings.get("bond-mode").cloned();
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
            ("bridge-vids", self.vlans.as_ref().map(|ids| vlans(ids)).transpose()?),
            (SLAVES, self.slaves.as_ref().map(|slaves| slaves.join(" "))),
            ("bond-mode", mode.map(str::to_owned)),
            ("bond-primary", self.primary.clone()),
            ("bond-xmit-hash-policy", self.hash_policy.clone()),
            (PARENT, self.parent.clone().filter(|_| dotted(name).is_none())),
            ("vlan-id", self.vlan_id.filter(|_| id_in(name).is_none()).map(|id| id.to_string())),
            (MTU, self.mtu.map(|mtu| mtu.to_string())),
        ];
        one.settings.extend(given.into_iter().filter_map(|(key, value)| Some((key, value?))));
        one.is_auto = true;
        self.check_kind(one, is_aware == Some(true))?;
        one.complete();
        if one.kind(name) == Kind::Bond {
            self.shape_bond(one, former_mode.as_deref())?;
        }
        Ok(())
    }

    fn is_bridge(&self, one: &Interface) -> bool {
        self.ports.is_some() || one.settings.contains_key(PORTS)
    }

    fn check_kind(&self, one: &Interface, is_aware: bool) -> anyhow::Result<()> {
        let name = &self.name;
        let is_bond = one.settings.contains_key(SLAVES);
        let is_vlan = one.parent(name).is_some();
        let kinds = [self.is_bridge(one), is_bond, is_vlan];
        ensure!(
            kinds.iter().filter(|is| **is).count() < 2,
            "{name} can be only one of bridge, bond and VLAN"
        );
        ensure!(kinds[0] || !is_aware, "{name} is not a bridge, so it passes on no VLANs: give it ports");
        let is_of_bond = self.mode.is_some() || self.primary.is_some() || self.hash_policy.is_some();
        ensure!(is_bond || !is_of_bond, "{name} is not a bond: give it slaves");
        let is_numbered = name.strip_prefix("bond").is_some_and(|number| number.parse::<u16>().is_ok());
        ensure!(is_bond == is_numbered, "{name}: a bond has slaves, and a name such as bond0");
        ensure!(is_vlan || id_in(name).or(self.vlan_id).is_none(), "VLAN {name} needs a parent");
        if is_vlan {
            let id = id_in(name).or_else(|| one.settings.get("vlan-id")?.parse().ok());
            let id = id.with_context(|| format!("VLAN {name} needs a vlan_id, or a name such as vlan20"))?;
            ensure!((1..=4094).contains(&id), "VLAN {name} has the id {id}: it must be from 1 to 4094");
            let is_same = self.vlan_id.is_none_or(|given| given == id)
                && self.parent.as_deref().is_none_or(|given| Some(given) == one.parent(name));
            ensure!(is_same, "the name {name} contradicts its parent or vlan_id: leave those out");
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
            one.lines.iter_mut().for_each(|lines| lines.retain(|line| !line.contains("lacp")));
            one.lines[0].extend((mode == LACP).then(|| FAST.to_owned()));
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

    /// Gives an interface its addresses, gateways and routes. Gateways go with the last address of their family.
    pub(super) fn number(&self, one: &mut Interface) -> anyhow::Result<()> {
        let (addresses, gateways) = (self.addresses()?, self.gateways()?);
        let routes = self.routes.iter().flatten().map(|route| self.route(route));
        let routes: Vec<Route> = routes.collect::<anyhow::Result<_>>()?;
        for (own, gateway) in gateways.into_iter().enumerate() {
            let given: Vec<IpNet> =
                addresses.iter().copied().filter(|one| family(one.addr()) == own).collect();
            if self.addresses.is_some() || !given.is_empty() {
                if given.is_empty() && !one.addresses[own].is_empty() {
                    one.gateways[own] = None;
                    one.routes[own].clear();
                }
                (one.addresses[own], one.methods[own]) = (given, None);
            }
            let is_usable = gateway.flatten().is_none() || !one.addresses[own].is_empty();
            ensure!(is_usable, "{} has a gateway, and no address of the same family", self.name);
            one.gateways[own] = gateway.unwrap_or(one.gateways[own]);
            if self.routes.is_some() {
                one.routes[own] =
                    routes.iter().copied().filter(|route| family(route.to.addr()) == own).collect();
            }
        }
        Ok(())
    }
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
