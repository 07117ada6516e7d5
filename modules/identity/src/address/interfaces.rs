//! Derives the settings for `pve_network` that add a node's new address and remove the old one. Performs no I/O.

use std::net::IpAddr;

use anyhow::{bail, ensure};
use formats::interfaces::{FILE, Interfaces, family};
use ipnet::IpNet;
use result_docs::Documented;
use serde::Serialize;
use serde_json::{Value, json};

use super::{Address, Move};

/// The option `interfaces` of `pve_network` for each stage of a move. An empty list changes nothing.
#[derive(Debug, Default, Serialize, Documented)]
pub struct Stages {
    /// The new address is added to the old one.
    #[result(kind = Dict)]
    pub both: Vec<Value>,
    /// The old address is removed, and the gateway is changed.
    #[result(kind = Dict)]
    pub new_only: Vec<Value>,
    /// The move is cancelled.
    #[result(kind = Dict)]
    pub old_only: Vec<Value>,
}

/// Returns the gateway of the interface that has the old address.
pub fn current_gateway(file: &Interfaces, change: &Move) -> Option<IpAddr> {
    file.by_name.get(&change.from.interface)?.gateways[family(change.from.ip)]
}

pub fn stages(file: &Interfaces, change: &Move, gateway: Option<IpAddr>) -> anyhow::Result<Stages> {
    let Move { node: name, from, to, .. } = change;
    let is_static =
        |address: &Address| file.by_name.get(&address.interface).is_some_and(|it| it.has_address(address.ip));
    for address in [from, to] {
        // An interrupted run may have removed the old address already.
        let may_be_missing = file.owners(address.ip).is_empty()
            && if address == from { is_static(to) } else { from.interface == to.interface };
        ensure!(
            is_static(address) || may_be_missing,
            "{FILE} of {name} does not give {} the address {} with an \"address\" line: configure it that way first",
            address.interface,
            address.ip
        );
    }
    let is_link_local =
        |gateway: IpAddr| matches!(gateway, IpAddr::V6(gateway) if gateway.is_unicast_link_local());
    let is_on_link =
        |gateway: IpAddr| gateway != to.ip && (to.cidr().contains(&gateway) || is_link_local(gateway));
    let current = current_gateway(file, change);
    match (gateway, current) {
        (Some(gateway), _) if !is_on_link(gateway) || gateway.is_ipv6() != to.ip.is_ipv6() => {
            bail!(
                "the pve_new_gateway of {name} is {gateway}: specify another host in {}",
                to.cidr().trunc()
            );
        }
        (None, Some(current)) if from.cidr().contains(&current) && !is_on_link(current) => {
            bail!("the gateway {current} of {name} is not in {}: set pve_new_gateway", to.cidr().trunc());
        }
        _ => {}
    }
    // Addresses that aliases and custom lines add are not affected by this setting.
    let entry = |interface: &str, first: &[&Address]| {
        let others = file.by_name.get(interface).into_iter().flat_map(|it| it.addresses.concat());
        let mut addresses: Vec<_> = others.collect();
        let position =
            addresses.iter().position(|it| [from.ip, to.ip].contains(&it.addr())).unwrap_or(addresses.len());
        addresses.retain(|it| ![from.ip, to.ip].contains(&it.addr()));
        addresses.splice(position..position, first.iter().map(|address| address.cidr()));
        json!({"name": interface, "addresses": addresses.iter().map(IpNet::to_string).collect::<Vec<_>>()})
    };
    let key = if to.ip.is_ipv6() { "gateway6" } else { "gateway" };
    let mut new = entry(&to.interface, &[to]);
    if let Some(gateway) = gateway.or(current) {
        new[key] = json!(gateway.to_string());
    }
    if from.interface != to.interface {
        let mut old = entry(&from.interface, &[]);
        old[key] = json!("");
        return Ok(Stages { new_only: vec![old, new], ..Stages::default() });
    }
    let both = is_static(from).then(|| entry(&from.interface, &[from, to]));
    Ok(Stages {
        both: both.into_iter().collect(),
        new_only: vec![new],
        old_only: (!change.is_preconfigured).then(|| entry(&from.interface, &[from])).into_iter().collect(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::address::example;

    const FILE_TEXT: &str = "auto vmbr0\niface vmbr0 inet static\n\taddress 10.0.0.11/24\n\tgateway 10.0.0.1\n\
        \tbridge-ports nic0\n\niface vmbr0 inet6 static\n\taddress fd00::11/64\n";

    fn plan(text: &str, change: &Move, gateway: Option<&str>) -> Result<Value, String> {
        let stages =
            stages(&Interfaces::parse(text).unwrap(), change, gateway.map(|text| text.parse().unwrap()));
        stages.map(|stages| json!(stages)).map_err(|error| error.to_string())
    }

    #[test]
    fn other_addresses_of_the_interface_are_kept_and_the_gateway_changes_last() {
        let stages =
            plan(FILE_TEXT, &example("pve1", "10.0.0.11/24", "10.9.0.11/25"), Some("10.9.0.1")).unwrap();
        let expected = json!({
            "both": [{"name": "vmbr0", "addresses": ["10.0.0.11/24", "10.9.0.11/25", "fd00::11/64"]}],
            "new_only": [{"name": "vmbr0", "addresses": ["10.9.0.11/25", "fd00::11/64"], "gateway": "10.9.0.1"}],
            "old_only": [{"name": "vmbr0", "addresses": ["10.0.0.11/24", "fd00::11/64"]}],
        });
        assert_eq!(stages, expected);
    }

    #[test]
    fn gateway_must_be_in_the_new_network() {
        let change = example("pve1", "10.0.0.11/24", "10.9.0.11/24");
        assert!(
            plan(FILE_TEXT, &change, None)
                .unwrap_err()
                .ends_with("is not in 10.9.0.0/24: set pve_new_gateway")
        );
        for gateway in ["10.0.0.1", "10.9.0.11", "fe80::1"] {
            assert!(
                plan(FILE_TEXT, &change, Some(gateway)).unwrap_err().contains("specify another host"),
                "{gateway}"
            );
        }
        let same_network = plan(FILE_TEXT, &example("pve1", "10.0.0.11/24", "10.0.0.21/24"), None).unwrap();
        assert_eq!(same_network["new_only"][0]["gateway"], "10.0.0.1");
    }

    #[test]
    fn old_address_is_not_added_again_when_a_run_is_resumed() {
        let stages = plan(FILE_TEXT, &example("pve1", "10.0.0.5/24", "10.0.0.11/24"), None).unwrap();
        assert_eq!(stages["both"], json!([]));
    }

    #[test]
    fn gateway_follows_the_address_to_another_interface() {
        let text =
            format!("{FILE_TEXT}\nauto vmbr0.20\niface vmbr0.20 inet static\n\taddress 10.9.0.11/24\n");
        let mut change = Move { is_preconfigured: true, ..example("pve1", "10.0.0.11/24", "10.9.0.11/24") };
        change.to.interface = "vmbr0.20".to_owned();
        let new_only = json!([
            {"name": "vmbr0", "addresses": ["fd00::11/64"], "gateway": ""},
            {"name": "vmbr0.20", "addresses": ["10.9.0.11/24"], "gateway": "10.9.0.1"},
        ]);
        assert_eq!(
            plan(&text, &change, Some("10.9.0.1")).unwrap(),
            json!({"both": [], "new_only": new_only, "old_only": []})
        );
    }

    #[test]
    fn address_from_dhcp_is_refused() {
        let error = plan("iface vmbr0 inet dhcp\n", &example("pve1", "10.0.0.11/24", "10.0.0.21/24"), None);
        assert!(error.unwrap_err().contains("does not give vmbr0 the address 10.0.0.11"));
    }
}
