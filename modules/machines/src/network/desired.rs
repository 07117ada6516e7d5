//! The desired settings of an interface, and the validation that does not depend on other interfaces. Performs no I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use anyhow::{Context, bail, ensure};
use formats::interfaces::{
    Interface, Kind, MTU, PARENT, PORTS, Route, SLAVES, family, vlan_parent_from_name,
};
use ipnet::IpNet;
use serde::{Deserialize, Serialize};

const LACP: &str = "802.3ad";
/// Selects the fast LACP rate. At the slow rate a failed link goes undetected for 90 s, which is longer than the
/// watchdog timeout (pvecm(1), "Corosync Over Bonds").
const FAST_LACP_RATE: &str = "bond-lacp-rate fast";

/// The desired settings of an interface. Settings that are not specified are left unchanged.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct DesiredInterface {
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
    routes: Option<Vec<DesiredRoute>>,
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
struct DesiredRoute {
    to: String,
    via: Option<String>,
}

impl DesiredInterface {
    /// Creates the request for a bridge with a single port.
    pub(super) fn bridge(name: &str, port: &str) -> Self {
        Self { name: name.to_owned(), ports: Some(vec![port.to_owned()]), ..Self::default() }
    }

    /// Returns the name of the interface, followed by the names of the interfaces that it is built on.
    pub(super) fn names(&self) -> impl Iterator<Item = &String> {
        let lower = self.ports.iter().chain(&self.slaves).flatten().chain(&self.parent).chain(&self.primary);
        std::iter::once(&self.name).chain(lower)
    }

    /// Returns whether any bridge, bond or VLAN setting is specified.
    pub(super) fn has_link_settings(&self) -> bool {
        self.names().count() > 1
            || self.ports.is_some()
            || self.slaves.is_some()
            || self.vlan_aware == Some(true)
            || self.vlans.is_some()
            || self.mode.is_some()
            || self.hash_policy.is_some()
            || self.vlan_id.is_some()
    }

    /// Applies all settings other than addresses, gateways and routes. If the interface already `exists`, only the
    /// settings that change are validated.
    pub(super) fn apply_link_settings(&self, iface: &mut Interface, exists: bool) -> anyhow::Result<()> {
        let name = &self.name;
        if let Some(invalid) = self.names().find(|name| !is_valid_name(name)) {
            bail!("{invalid:?} is not a valid interface name");
        }
        let previous = iface.clone();
        let previous_mode = iface.settings.get("bond-mode").cloned();
        let has_vlans = |ids: &String| {
            previous
                .settings
                .get("bridge-vids")
                .is_some_and(|current| expand_vlan_ids(current) == expand_vlan_ids(ids))
        };
        let is_implicit_policy = |policy: &str| {
            policy == "layer2"
                && previous_mode.is_some()
                && !previous.settings.contains_key("bond-xmit-hash-policy")
        };
        let is_vlan_aware = self.vlan_aware.or(self.vlans.as_ref().map(|_| true));
        let mode = self.mode.as_deref().map(|mode| if mode == "lacp" { LACP } else { mode });
        // active-backup is the default because it needs no switch configuration.
        let mode = mode.or((self.slaves.is_some() && previous_mode.is_none()).then_some("active-backup"));
        let requested = [
            (PORTS, self.ports.as_ref().map(|ports| ports.join(" "))),
            (
                "bridge-vlan-aware",
                is_vlan_aware.filter(|_| self.is_bridge(iface)).map(|flag| yes_or_no(flag).to_owned()),
            ),
            (
                "bridge-vids",
                self.vlans
                    .as_ref()
                    .filter(|ids| !has_vlans(&ids.join(" ")))
                    .map(|ids| format_vlans(ids))
                    .transpose()?,
            ),
            (SLAVES, self.slaves.as_ref().map(|slaves| slaves.join(" "))),
            ("bond-mode", mode.map(str::to_owned)),
            ("bond-primary", self.primary.clone()),
            ("bond-xmit-hash-policy", self.hash_policy.clone().filter(|policy| !is_implicit_policy(policy))),
            (PARENT, self.parent.clone().filter(|_| vlan_parent_from_name(name).is_none())),
            ("vlan-id", self.vlan_id.filter(|_| vlan_id_in_name(name).is_none()).map(|id| id.to_string())),
            (MTU, self.mtu.map(|mtu| mtu.to_string())),
        ];
        iface.settings.extend(requested.into_iter().filter_map(|(key, value)| Some((key, value?))));
        iface.normalise();
        self.check_options(iface, is_vlan_aware == Some(true))?;
        let differs = |key: &&str| *key != MTU && iface.settings.get(key) != previous.settings.get(key);
        if !exists || iface.settings.keys().any(differs) {
            self.check_kind(iface, exists && previous.kind(name) == iface.kind(name))?;
            if iface.kind(name) == Kind::Bond {
                self.apply_bond_mode(iface, previous_mode.as_deref())?;
            }
        }
        Ok(())
    }

    fn is_bridge(&self, iface: &Interface) -> bool {
        self.ports.is_some() || iface.settings.contains_key(PORTS)
    }

    fn check_options(&self, iface: &Interface, is_vlan_aware: bool) -> anyhow::Result<()> {
        let name = &self.name;
        ensure!(
            self.is_bridge(iface) || !is_vlan_aware,
            "{name} is not a bridge, so it cannot be VLAN-aware: specify its ports"
        );
        let has_bond_options = self.mode.is_some() || self.primary.is_some() || self.hash_policy.is_some();
        ensure!(
            iface.settings.contains_key(SLAVES) || !has_bond_options,
            "{name} is not a bond, so the options \"mode\", \"primary\" and \"hash_policy\" do not apply: specify \
             its slaves"
        );
        let agrees_with_name =
            self.vlan_id.is_none_or(|requested| vlan_id_in_name(name).is_none_or(|id| requested == id))
                && self.parent.as_deref().is_none_or(|requested| Some(requested) == iface.parent(name));
        ensure!(
            agrees_with_name,
            "the name {name} contradicts the option \"parent\" or \"vlan_id\": omit those options"
        );
        Ok(())
    }

    /// Checks that the interface is of a single kind and is named accordingly. If `keeps_kind` is set, the naming rule
    /// for bonds is not enforced.
    fn check_kind(&self, iface: &Interface, keeps_kind: bool) -> anyhow::Result<()> {
        let name = &self.name;
        let is_bond = iface.settings.contains_key(SLAVES);
        let is_vlan = iface.parent(name).is_some();
        let kinds = [self.is_bridge(iface), is_bond, is_vlan];
        ensure!(
            kinds.iter().filter(|flag| **flag).count() < 2,
            "{name} cannot be more than one of bridge, bond and VLAN"
        );
        let has_bond_name = name.strip_prefix("bond").is_some_and(|number| number.parse::<u16>().is_ok());
        ensure!(
            keeps_kind || is_bond == has_bond_name,
            "{name}: a bond must have both slaves and a name such as bond0"
        );
        ensure!(is_vlan || vlan_id_in_name(name).or(self.vlan_id).is_none(), "VLAN {name} needs a parent");
        if is_vlan {
            let id = vlan_id_in_name(name).or_else(|| iface.settings.get("vlan-id")?.parse().ok());
            let id = id.with_context(|| {
                format!("VLAN {name} needs the option \"vlan_id\", or a name such as vlan20")
            })?;
            ensure!(
                (1..=4094).contains(&id),
                "VLAN {name} has the invalid ID {id}: it must be from 1 to 4094"
            );
        }
        Ok(())
    }

    /// Reconciles the bond settings with the mode. A setting that does not apply is an error if it was requested, and
    /// is removed if it is left over from an earlier configuration.
    fn apply_bond_mode(&self, iface: &mut Interface, previous_mode: Option<&str>) -> anyhow::Result<()> {
        let (name, mode) = (&self.name, iface.settings["bond-mode"].clone());
        ensure!(
            self.slaves.as_ref().is_none_or(|slaves| !slaves.is_empty()),
            "bond {name} needs at least one slave"
        );
        let primary = iface.settings.get("bond-primary").map_or("", String::as_str);
        if mode != "active-backup" || !iface.members().contains(&primary) {
            ensure!(
                self.primary.is_none(),
                "the option \"primary\" of {name} requires mode=active-backup and must be one of the bond's slaves"
            );
            iface.settings.remove("bond-primary");
        }
        if ![LACP, "balance-xor"].contains(&mode.as_str()) {
            ensure!(
                self.hash_policy.is_none(),
                "{name} uses mode={mode}, which does not support the option \"hash_policy\""
            );
            iface.settings.remove("bond-xmit-hash-policy");
        }
        if previous_mode != Some(&mode) {
            let is_lacp_option = |line: &String| line.replace('_', "-").starts_with("bond-lacp");
            iface.custom_lines.iter_mut().for_each(|lines| lines.retain(|line| !is_lacp_option(line)));
            iface.custom_lines[0].extend((mode == LACP).then(|| FAST_LACP_RATE.to_owned()));
        }
        Ok(())
    }

    /// Parses the addresses given in `address` and `addresses`, dropping duplicates.
    pub(super) fn addresses(&self) -> anyhow::Result<Vec<IpNet>> {
        let mut parsed: Vec<IpNet> = Vec::new();
        for text in self.address.iter().chain(self.addresses.iter().flatten()) {
            let address = text.trim().parse().ok().with_context(|| {
                format!(
                    "address {text:?} of {} is not in CIDR notation: use a form such as \"10.10.2.21/24\"",
                    self.name
                )
            })?;
            parsed.extend(Some(address).filter(|address| !parsed.contains(address)));
        }
        Ok(parsed)
    }

    /// Returns whether the requested settings leave the interface without this address.
    pub(super) fn drops_address(&self, address: IpAddr) -> anyhow::Result<bool> {
        let requested: Vec<IpAddr> = self.addresses()?.iter().map(IpNet::addr).collect();
        let is_family_specified =
            self.addresses.is_some() || requested.iter().any(|other| family(*other) == family(address));
        Ok(self.state == State::Absent || is_family_specified && !requested.contains(&address))
    }

    /// Returns the requested gateway for each address family: `None` if it is not specified, and `Some(None)` if it is
    /// to be removed.
    pub(super) fn gateways(&self) -> anyhow::Result<[Option<Option<IpAddr>>; 2]> {
        let mut parsed = [None; 2];
        for (index, text) in [&self.gateway, &self.gateway6].into_iter().enumerate() {
            let Some(text) = text else { continue };
            let gateway = Some(text)
                .filter(|text| !text.is_empty())
                .map(|text| self.parse_gateway(text))
                .transpose()?;
            parsed[gateway.map_or(index, family)] = Some(gateway);
        }
        Ok(parsed)
    }

    fn parse_gateway(&self, text: &str) -> anyhow::Result<IpAddr> {
        text.trim()
            .parse()
            .ok()
            .with_context(|| format!("gateway {text:?} of {} is not a valid IP address", self.name))
    }

    fn parse_route(&self, route: &DesiredRoute) -> anyhow::Result<Route> {
        let (name, text) = (&self.name, route.to.trim());
        let to = text.parse::<IpNet>().or_else(|_| text.parse::<IpAddr>().map(IpNet::from)).ok();
        let to = to.filter(|to| to.prefix_len() > 0).with_context(|| {
            format!(
                "route {text:?} of {name} must be a network such as 10.20.0.0/16. For a default route, use the \
                 gateway option"
            )
        })?;
        let via = route.via.as_deref().map(|text| self.parse_gateway(text)).transpose()?;
        let is_same_family = via.is_none_or(|via| family(via) == family(to.addr()));
        ensure!(is_same_family, "route {text} of {name} mixes IPv4 and IPv6");
        Ok(Route { destination: to.trunc(), via })
    }

    /// Applies the requested addresses, gateways and routes. Skips those that the interface already has as
    /// `extra_addresses` or through user-defined lines. A gateway is removed with the last address of its family.
    pub(super) fn apply_addressing(
        &self,
        iface: &mut Interface,
        extra_addresses: &[IpNet],
    ) -> anyhow::Result<()> {
        let (name, addresses, custom_routes) =
            (&self.name, self.addresses()?, iface.custom_routes(&self.name));
        let routes = self.routes.iter().flatten().map(|route| self.parse_route(route));
        let mut routes: Vec<Route> = routes.collect::<anyhow::Result<_>>()?;
        routes.retain(|route| !custom_routes.contains(route));
        if let Some(route) = routes
            .iter()
            .find(|route| custom_routes.iter().any(|custom| custom.destination == route.destination))
        {
            bail!(
                "a custom line in the interfaces file already gives {name} a different route to {}: change or remove \
                 that line",
                route.destination
            );
        }
        for (family_index, gateway) in self.gateways()?.into_iter().enumerate() {
            let is_same_family = |address: &IpNet| family(address.addr()) == family_index;
            let is_new = |address: &IpNet| {
                !extra_addresses.contains(address) || iface.addresses[family_index].contains(address)
            };
            let requested: Vec<IpNet> =
                addresses.iter().copied().filter(is_same_family).filter(is_new).collect();
            let current = &iface.addresses[family_index];
            let is_same = requested.first() == current.first() && same_items(&requested, current);
            let is_replaced = (self.addresses.is_some() || !requested.is_empty()) && !is_same;
            if is_replaced || self.addresses.is_some() && addresses.is_empty() {
                iface.methods[family_index]
                    .take_if(|method| ["dhcp", "dhcp6", "auto"].contains(&method.as_str()));
            }
            if is_replaced {
                if requested.is_empty() {
                    iface.gateways[family_index] = None;
                    iface.routes[family_index].clear();
                }
                iface.addresses[family_index] = requested;
            }
            let is_custom = |via: IpAddr| {
                custom_routes
                    .iter()
                    .any(|custom| custom.destination.prefix_len() == 0 && custom.via == Some(via))
            };
            if let Some(gateway) =
                gateway.filter(|via| *via != iface.gateways[family_index] && !via.is_some_and(is_custom))
            {
                let is_usable = gateway.is_none()
                    || !iface.addresses[family_index].is_empty()
                    || extra_addresses.iter().any(is_same_family);
                ensure!(is_usable, "{name} has a gateway but no address of the same family");
                iface.gateways[family_index] = gateway;
            }
            let requested: Vec<Route> =
                routes.iter().copied().filter(|route| is_same_family(&route.destination)).collect();
            if self.routes.is_some() && !same_items(&requested, &iface.routes[family_index]) {
                iface.routes[family_index] = requested;
            }
        }
        Ok(())
    }
}

/// Returns whether both slices contain the same items, in any order.
pub(super) fn same_items<T: PartialEq>(left: &[T], right: &[T]) -> bool {
    left.iter().all(|item| right.contains(item)) && right.iter().all(|item| left.contains(item))
}

/// Expands a `bridge-vids` value into individual VLAN IDs.
pub(super) fn expand_vlan_ids(ids: &str) -> BTreeSet<u16> {
    let parse_range = |word: &str| {
        let (first, last) = word.split_once('-').unwrap_or((word, word));
        Some(first.parse::<u16>().ok()?..=last.parse().ok()?)
    };
    ids.split([',', ' ']).filter_map(parse_range).flatten().collect()
}

fn yes_or_no(flag: bool) -> &'static str {
    if flag { "yes" } else { "no" }
}

fn is_valid_name(name: &str) -> bool {
    (2..=15).contains(&name.len())
        && name.bytes().all(|character| character.is_ascii_alphanumeric() || b"_.-".contains(&character))
        && name.as_bytes()[0].is_ascii_alphabetic()
}

/// Returns the VLAN ID in a name such as `eno1.20` or `vlan20`.
fn vlan_id_in_name(name: &str) -> Option<u16> {
    name.rsplit_once('.').map(|(_, id)| id).or_else(|| name.strip_prefix("vlan"))?.parse().ok()
}

/// Validates VLAN IDs and ranges and formats them as a `bridge-vids` value.
fn format_vlans(requested: &[String]) -> anyhow::Result<String> {
    let words: Vec<&str> =
        requested.iter().flat_map(|text| text.split([',', ' '])).filter(|item| !item.is_empty()).collect();
    let id = |text: &str| text.parse::<u16>().ok().filter(|id| (2..=4094).contains(id));
    let is_valid = |word: &&str| match word.split_once('-') {
        Some((first, last)) => id(first).zip(id(last)).is_some_and(|(first, last)| first < last),
        None => id(word).is_some(),
    };
    ensure!(
        !words.is_empty() && words.iter().all(is_valid),
        "the values {requested:?} of the option \"vlans\" must be IDs from 2 to 4094, or ranges such as 100-200"
    );
    Ok(words.join(" "))
}
