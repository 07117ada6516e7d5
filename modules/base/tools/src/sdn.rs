//! Software-defined networking (SDN) on this node. The applied configuration is cluster-wide, but each node generates
//! its own interfaces from it, and only when its network is reloaded (pve-manager `PVE/API2/Network.pm`). A join does
//! not trigger a reload.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::interfaces::{Interfaces, PORTS, family};
use formats::text;
use host::{Cmd, Node};
use serde_json::Value;

use super::{names, network, pvesh};

/// The file with the applied configuration. The other files in that directory may contain pending changes.
pub const APPLIED: &str = "/etc/pve/sdn/.running-config";
/// The interface definitions that this node has generated from the applied configuration.
pub const GENERATED: &str = "/etc/network/interfaces.d/sdn";
const INTERFACES: &str = "/etc/network/interfaces";
const PENDING: &str = "/etc/network/interfaces.new";
const RELOAD_TIMEOUT: Duration = Duration::from_secs(180);

/// Reads the applied configuration. Returns `None` if it does not define any network.
pub fn applied(node: &Node) -> anyhow::Result<Option<Value>> {
    let text = node.pmxcfs().read(APPLIED)?.unwrap_or_default();
    if text.trim().is_empty() {
        return Ok(None);
    }
    let config: Value =
        serde_json::from_str(&text).with_context(|| format!("{APPLIED} is not valid JSON"))?;
    Ok((has_any(&config, "vnets") || needs_frr(&config)).then_some(config))
}

fn has_any(config: &Value, kind: &str) -> bool {
    config[kind]["ids"].as_object().is_some_and(|ids| !ids.is_empty())
}

fn needs_frr(config: &Value) -> bool {
    has_any(config, "controllers") || has_any(config, "fabrics")
}

/// Whether the cluster has an applied configuration that this node has not loaded (pve-network `PVE/Network/SDN/Zones.pm`, `status`).
pub fn is_outdated(node: &Node) -> anyhow::Result<bool> {
    let Some(config) = applied(node)? else { return Ok(false) };
    let expected = format!("#version:{}", config["version"].to_string().trim_matches('"'));
    if node.read(GENERATED)?.unwrap_or_default().lines().next() != Some(&expected) {
        return Ok(true);
    }
    // The version alone is not enough. A reload writes the file first, and exits with 0 even if it fails afterwards,
    // for example because dnsmasq is missing.
    Ok(!missing_vnets(node)?.is_empty())
}

/// Whether a zone of the applied configuration includes a node.
pub fn is_on(zone: &Value, name: &str) -> bool {
    zone["nodes"].is_null() || !zone["nodes"][name].is_null()
}

/// Lists the applied VNets that this node should have, but for which it has no bridge.
pub fn missing_vnets(node: &Node) -> anyhow::Result<Vec<String>> {
    let Some(config) = applied(node)? else { return Ok(Vec::new()) };
    let own_name = names::own_name(node)?;
    let is_on_this_node =
        |vnet: &Value| is_on(&config["zones"]["ids"][vnet["zone"].as_str().unwrap_or_default()], &own_name);
    let mut missing = Vec::new();
    for (name, vnet) in config["vnets"]["ids"].as_object().into_iter().flatten() {
        if is_on_this_node(vnet) && !node.exists(&format!("/sys/class/net/{name}")) {
            missing.push(name.clone());
        }
    }
    Ok(missing)
}

/// Loads the applied configuration on this node only, so that no pending SDN change takes effect. Returns whether there
/// was a configuration to load.
pub fn load(node: &Node) -> anyhow::Result<bool> {
    let Some(config) = applied(node)? else { return Ok(false) };
    let own_name = names::own_name(node)?;
    reload(node, &own_name, &config).map(|()| true).map_err(|error| {
        anyhow::anyhow!(
            "{own_name} has not loaded the cluster's SDN configuration, so guests on VNets cannot start there: {error:#}. \
             Fix the cause, then run \"pvesh set /nodes/{own_name}/network\""
        )
    })
}

fn reload(node: &Node, own_name: &str, config: &Value) -> anyhow::Result<()> {
    ensure_safe(node, config)?;
    let path = format!("/nodes/{own_name}/network");
    let mut args = vec!["set", &path];
    // Releases without the `regenerate-frr` parameter always regenerate FRR's configuration. The first releases that
    // have it do so only on request.
    let has_parameter = || {
        anyhow::Ok(
            node.read("/usr/share/perl5/PVE/API2/Network.pm")?
                .is_some_and(|code| code.contains("regenerate-frr")),
        )
    };
    if needs_frr(config) && has_parameter()? {
        args.extend(["--regenerate-frr", "1"]);
    }
    let output = node.run(&Cmd::new("pvesh", args, RELOAD_TIMEOUT))?;
    ensure!(
        output.is_success() && !is_outdated(node)?,
        "the network reload failed: {}",
        pvesh::reason(&output)
    );
    Ok(())
}

/// Describes the first side effect that loading the applied configuration would have, if any.
pub fn reload_obstacle(node: &Node) -> Option<String> {
    let result = applied(node).and_then(|config| ensure_safe(node, &config.unwrap_or_default()));
    result.err().map(|error| format!("{error:#}"))
}

/// Fails if a reload would have side effects. A reload applies every difference between the node's files and its
/// running network, not only the SDN changes.
fn ensure_safe(node: &Node, config: &Value) -> anyhow::Result<()> {
    ensure!(!node.exists(PENDING), "a reload would also apply the pending changes in {PENDING}");
    let file = Interfaces::parse(&node.read(INTERFACES)?.unwrap_or_default())?;
    let includes_sdn = |pattern: &String| {
        let pattern = pattern.trim_start_matches("/etc/network/");
        ["interfaces.d/*", "interfaces.d/sdn"].contains(&pattern)
    };
    ensure!(
        file.sources().iter().any(includes_sdn),
        "{INTERFACES} lacks the line that sources /etc/network/interfaces.d/*"
    );
    let generated = Interfaces::parse(&node.read(GENERATED)?.unwrap_or_default())?;
    let own_name = names::own_name(node)?;
    for assigned in network::addresses(node, RELOAD_TIMEOUT)?
        .iter()
        .filter(|assigned| !assigned.address.starts_with("fe80:"))
    {
        let name = assigned.interface.as_str();
        let Ok(address) = assigned.address.parse::<IpAddr>() else { continue };
        let is_in_cluster = defines_address(config, &own_name, name, address);
        if is_in_cluster && generated.owners(address).contains(&name) {
            continue;
        }
        // A joining node may still be using an SDN network of its own. Its VNets are bridges, whose address may be in
        // either file. Other definitions in both files only add options to one of the node's own interfaces.
        let is_from_sdn = generated.by_name.get(name).is_some_and(|definition| {
            definition.has_address(address)
                || definition.settings.contains_key(PORTS) && !is_vlan_bridge(config, name)
                || !file.by_name.contains_key(name)
        });
        ensure!(
            is_in_cluster || !is_from_sdn,
            "a reload may remove the address {address} from {name}, because it is not in the cluster's SDN configuration"
        );
        let Some(interface) = file.by_name.get(name) else { continue };
        // The address may come from DHCP, or from SLAAC, which uses a 64-bit prefix.
        let is_automatic = interface.methods[family(address)].is_some()
            || address.is_ipv6() && assigned.prefix == 64 && interface.addresses[family(address)].is_empty();
        if !is_automatic && file.owner(address).is_none() {
            bail!(
                "a reload would remove the address {address} from {name}, because it is not in {INTERFACES}"
            );
        }
    }
    Ok(())
}

/// Whether the applied configuration accounts for an address of this node: on a VNet, on the veth pair of an exit node
/// with local routing (pve-network `Zones/EvpnPlugin.pm`), or in the node's entry of a fabric, whose ID is `FABRIC_NODE`.
fn defines_address(config: &Value, own_name: &str, interface: &str, address: IpAddr) -> bool {
    let has = |kind: &str, id: &str| !config[kind]["ids"][id].is_null();
    let routed_zone = interface.strip_prefix("xvrf_").or(interface.strip_prefix("xvrfp_"));
    let mut fabric_entries = config["fabrics"]["ids"].as_object().into_iter().flatten();
    has("vnets", interface)
        || routed_zone.is_some_and(|zone| has("zones", zone))
        || fabric_entries.any(|(id, entry)| {
            id.split_once('_').is_some_and(|(_, name)| name == own_name)
                && text::addresses(&entry.to_string()).iter().any(|network| network.addr() == address)
        })
}

/// Whether an interface is the bridge, such as `vmbr0v5`, through which a VLAN zone connects one of its VNets to a bridge
/// that is not VLAN-aware (pve-network `Zones/VlanPlugin.pm`).
fn is_vlan_bridge(config: &Value, interface: &str) -> bool {
    let Some((bridge, tag)) = interface.rsplit_once('v') else { return false };
    config["vnets"]["ids"].as_object().into_iter().flatten().any(|(_, vnet)| {
        let zone = &config["zones"]["ids"][vnet["zone"].as_str().unwrap_or_default()];
        zone["type"] == "vlan" && zone["bridge"] == bridge && vnet["tag"].to_string().trim_matches('"') == tag
    })
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use serde_json::json;

    use super::*;

    /// Returns the obstacle on pve1, which has `address` on `interface` and has generated the given definition.
    fn obstacle(applied: Value, generated: &str, interface: &str, address: &str) -> Option<String> {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        fake.write(
            INTERFACES,
            "iface ens20 inet manual\n\niface vmbr0 inet static\n\taddress 10.88.0.11/24\n\n\
             iface vmbr0v5 inet static\n\taddress 10.5.0.11/24\n\n\
             iface stor inet static\n\taddress 10.60.0.11/24\n\nsource /etc/network/interfaces.d/*\n",
        );
        fake.write(GENERATED, format!("iface {interface} inet static\n\t{generated}\n"));
        let addresses = json!([{"ifname": interface, "addr_info": [{"local": address, "prefixlen": 64}]}]);
        fake.answer("ip -json address", 0, &addresses.to_string());
        ensure_safe(&fake.node(), &applied).err().map(|error| error.to_string())
    }

    #[test]
    fn fabric_address_survives_a_reload_only_if_the_cluster_gives_it_to_this_node() {
        let fabric = |id: &str| {
            let entry =
                json!({"ip": "172.20.3.1", "ip6": "fd00::1", "interfaces": ["name=ens20,ip=172.20.4.0/31"]});
            json!({"fabrics": {"ids": {id: entry}}})
        };
        for (interface, address) in [
            ("dummy_core", "172.20.3.1"),
            ("ens20", "172.20.3.1"),
            ("ens20", "172.20.4.0"),
            ("ens20", "fd00::1"),
        ] {
            let generated = format!("address {address}/31");
            assert_eq!(obstacle(fabric("core_pve1"), &generated, interface, address), None);
            let refusal = obstacle(fabric("core_other-pve1"), &generated, interface, address).unwrap();
            assert!(refusal.contains(&format!("the address {address} from {interface}")), "{refusal}");
        }
    }

    #[test]
    fn local_routing_of_an_exit_node_survives_a_reload_only_in_a_zone_of_the_cluster() {
        let applied = json!({"zones": {"ids": {"wan": {"exitnodes-local-routing": 1}}}});
        for (interface, is_safe) in [("xvrf_wan", true), ("xvrfp_wan", true), ("xvrf_own", false)] {
            let found = obstacle(applied.clone(), "address 10.255.255.1/30", interface, "10.255.255.1");
            assert_eq!(found.is_none(), is_safe, "{interface}: {found:?}");
        }
    }

    #[test]
    fn own_address_on_a_vnet_survives_a_reload_only_if_the_cluster_has_that_vnet() {
        for ports in ["bridge_ports vmbr0.60", "bridge_ports none"] {
            assert_eq!(obstacle(json!({"vnets": {"ids": {"stor": {}}}}), ports, "stor", "10.60.0.11"), None);
            assert!(obstacle(json!({}), ports, "stor", "10.60.0.11").is_some(), "{ports}");
        }
    }

    #[test]
    fn address_that_neither_file_has_prevents_a_reload_even_on_a_vnet_of_the_cluster() {
        let applied = json!({"vnets": {"ids": {"stor": {}}}});
        let refusal = obstacle(applied, "bridge_ports none", "stor", "10.61.0.5").unwrap();
        assert!(refusal.contains("would remove the address 10.61.0.5"), "{refusal}");
    }

    #[test]
    fn own_address_on_the_bridge_of_a_vlan_survives_a_reload_only_if_the_cluster_has_that_vlan() {
        let found = |tag: Value, interface: &str, address: &str| {
            let applied = json!({
                "zones": {"ids": {"lan": {"type": "vlan", "bridge": "vmbr0"}}},
                "vnets": {"ids": {"office": {"zone": "lan", "tag": tag}}},
            });
            obstacle(applied, "bridge_ports ens20.5 pr_office", interface, address)
        };
        assert_eq!(found(json!(5), "vmbr0v5", "10.5.0.11"), None);
        assert_eq!(found(json!("5"), "vmbr0v5", "10.5.0.11"), None);
        assert!(found(json!(6), "vmbr0v5", "10.5.0.11").is_some());
        // The node's own file has neither of these addresses.
        assert!(found(json!(5), "vmbr0v5", "10.5.0.99").is_some());
        assert!(found(json!(6), "vmbr0v6", "10.6.0.11").is_some());
    }

    #[test]
    fn bridge_to_which_a_zone_adds_ports_survives_a_reload() {
        assert_eq!(obstacle(json!({}), "ovs_ports ln_lan", "vmbr0", "10.88.0.11"), None);
        assert!(obstacle(json!({}), "bridge_ports none", "lan", "10.50.0.1").is_some());
    }
}
