//! Reads the node's own addresses (`ip -json address`) and the state of its interfaces (/sys/class/net).

use std::net::IpAddr;
use std::time::Duration;

use formats::facts::Address;
use host::{Cmd, Node};
use serde::Deserialize;

use super::keepalived;

#[derive(Deserialize)]
struct Interface {
    ifname: String,
    mtu: Option<u32>,
    #[serde(default)]
    flags: Vec<String>,
    #[serde(default)]
    addr_info: Vec<AddressInfo>,
}

#[derive(Deserialize)]
struct AddressInfo {
    local: Option<String>,
    prefixlen: Option<u8>,
    label: Option<String>,
}

/// Lists the node's addresses, except for loopback and the cluster's floating API address.
pub fn addresses(node: &Node, timeout: Duration) -> anyhow::Result<Vec<Address>> {
    parse(&node.run_ok(&Cmd::new("ip", ["-json", "address"], timeout))?.stdout)
}

/// Returns the result of [`addresses`], and the routable addresses on the loopback interface.
pub fn addresses_and_loopback(node: &Node, timeout: Duration) -> anyhow::Result<(Vec<Address>, Vec<String>)> {
    let text = node.run_ok(&Cmd::new("ip", ["-json", "address"], timeout))?.stdout;
    Ok((parse(&text)?, parse_loopback(&text)?))
}

/// Like [`addresses`], but includes the floating API address, which the node may take over at any time. This matters
/// when Proxmox VE requires a node to have exactly one address in a network.
pub fn possible_addresses(node: &Node, timeout: Duration) -> anyhow::Result<Vec<Address>> {
    let mut possible = addresses(node, timeout)?;
    let interface = keepalived::LABEL.to_owned();
    possible.extend(keepalived::address(node)?.map(|floating| Address {
        interface,
        address: floating.to_string(),
        prefix: 32,
        mtu: None,
    }));
    Ok(possible)
}

/// Parses the JSON output of `ip address`. Some versions print an empty object for each interface that was filtered
/// out.
pub fn parse(text: &str) -> anyhow::Result<Vec<Address>> {
    parse_interfaces(text, false)
}

/// Returns the addresses that were added to the loopback interface, as is usual in a routed mesh network.
fn parse_loopback(text: &str) -> anyhow::Result<Vec<String>> {
    let addresses = parse_interfaces(text, true)?.into_iter().map(|local| local.address);
    Ok(addresses
        .filter(|address| address.parse::<IpAddr>().is_ok_and(|address| !address.is_loopback()))
        .collect())
}

fn parse_interfaces(text: &str, is_loopback: bool) -> anyhow::Result<Vec<Address>> {
    let entries: Vec<serde_json::Value> = serde_json::from_str(text)
        .map_err(|error| anyhow::anyhow!("cannot parse the output of \"ip -json address\": {error}"))?;
    let interfaces = entries.into_iter().filter_map(|value| serde_json::from_value::<Interface>(value).ok());
    let selected =
        interfaces.filter(|interface| interface.flags.iter().any(|flag| flag == "LOOPBACK") == is_loopback);
    Ok(selected
        .flat_map(|interface| {
            let (name, mtu) = (interface.ifname, interface.mtu);
            interface
                .addr_info
                .into_iter()
                .filter(|info| info.label.as_deref() != Some(keepalived::LABEL))
                .filter_map(move |info| {
                    Some(Address {
                        interface: name.clone(),
                        address: info.local?,
                        prefix: info.prefixlen?,
                        mtu,
                    })
                })
        })
        .collect())
}

/// The state of a network interface.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum InterfaceState {
    /// There is no interface with that name.
    Absent,
    /// The interface is administratively down (`ip link set … down`).
    Down,
    /// The interface is up, but none of its ports has a carrier.
    NoCarrier,
    /// The interface is up and usable.
    Up,
}

/// Returns the state of an interface. A bridge without ports never has a carrier, so it counts as up.
pub fn interface_state(node: &Node, name: &str) -> anyhow::Result<InterfaceState> {
    let read_attribute = |attribute: &str| node.read(&format!("/sys/class/net/{name}/{attribute}"));
    let Some(flags) = read_attribute("flags")? else { return Ok(InterfaceState::Absent) };
    let flags = u32::from_str_radix(flags.trim().trim_start_matches("0x"), 16).unwrap_or(0);
    // Bit 0 is IFF_UP.
    if flags & 1 == 0 {
        return Ok(InterfaceState::Down);
    }
    let state = read_attribute("operstate")?.unwrap_or_default();
    let has_ports = !node.list(&format!("/sys/class/net/{name}/brif"))?.is_empty();
    let lacks_carrier = matches!(state.trim(), "down" | "lowerlayerdown" | "notpresent");
    Ok(if lacks_carrier && has_ports { InterfaceState::NoCarrier } else { InterfaceState::Up })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routable_address_on_the_loopback_interface_is_listed_separately() {
        let text = r#"[{"ifname": "lo", "flags": ["LOOPBACK"], "addr_info": [{"local": "127.0.0.1", "prefixlen": 8},
            {"local": "10.15.15.1", "prefixlen": 32}, {"local": "::1", "prefixlen": 128}]}]"#;
        assert_eq!(parse(text).unwrap(), []);
        assert_eq!(parse_loopback(text).unwrap(), ["10.15.15.1"]);
    }

    #[test]
    fn floating_api_address_is_listed_only_as_a_possible_address() {
        let ip_output = r#"[{"ifname": "vmbr0", "addr_info": [{"local": "10.0.0.1", "prefixlen": 24, "label": "vmbr0"},
            {"local": "10.0.0.9", "prefixlen": 32, "label": "sddc:api"}]}]"#;
        let fake = fake::Fake::standalone("pve1", "10.0.0.1");
        fake.answer("ip -json address", 0, ip_output);
        fake.write(keepalived::CONF, "    10.0.0.9/32 label sddc:api\n");
        let results = [addresses, possible_addresses].map(|query| {
            query(&fake.node(), Duration::ZERO)
                .unwrap()
                .into_iter()
                .map(|entry| entry.address)
                .collect::<Vec<_>>()
                .join(" ")
        });
        assert_eq!(results, ["10.0.0.1", "10.0.0.1 10.0.0.9"]);
    }
    use fake::Fake;

    #[test]
    fn addresses_are_parsed_without_loopback() {
        // The output of iproute2 6.15 on a Proxmox VE 9 node.
        let text = r#"[{"ifindex":1,"ifname":"lo","flags":["LOOPBACK","UP","LOWER_UP"],"operstate":"UNKNOWN","addr_info":
            [{"family":"inet","local":"127.0.0.1","prefixlen":8,"scope":"host","label":"lo"}]},{},
            {"ifindex":3,"ifname":"vmbr0","flags":["BROADCAST","MULTICAST","UP","LOWER_UP"],"operstate":"UP","addr_info":
            [{"family":"inet","local":"10.88.0.11","prefixlen":24,"scope":"global","label":"vmbr0"},
             {"family":"inet6","local":"fe80::1","prefixlen":64,"scope":"link"}]}]"#;
        let results: Vec<String> = parse(text)
            .unwrap()
            .into_iter()
            .map(|address| format!("{} {}/{}", address.interface, address.address, address.prefix))
            .collect();
        assert_eq!(results, ["vmbr0 10.88.0.11/24", "vmbr0 fe80::1/64"]);
    }

    #[test]
    fn bridge_state_is_up_down_no_carrier_or_absent() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let state = |name: &str| interface_state(&fake.node(), name).unwrap();
        assert_eq!((state("vmbr0"), state("vmbr1")), (InterfaceState::Up, InterfaceState::Absent));
        fake.write("/sys/class/net/vmbr0/operstate", "down\n");
        assert_eq!(state("vmbr0"), InterfaceState::Up);
        fake.write("/sys/class/net/vmbr0/brif/nic0/state", "0\n");
        assert_eq!(state("vmbr0"), InterfaceState::NoCarrier);
        fake.write("/sys/class/net/vmbr0/flags", "0x1002\n");
        assert_eq!(state("vmbr0"), InterfaceState::Down);
    }
}
