//! Determines which of a node's addresses other hosts use to reach it, based only on local information.

use std::net::IpAddr;

use formats::facts::NodeFacts;
use host::Node;
use operation::audit;

/// Returns the node's primary address. Only addresses that the node has and that other hosts can use are considered, in
/// this order:
///
/// 1. The address to which the node name resolves, which Proxmox VE uses too.
/// 2. The local address of the current SSH connection.
/// 3. An address of the interface with the default route.
/// 4. The first address.
pub(super) fn primary(node: &Node, facts: &NodeFacts) -> anyhow::Result<Option<String>> {
    let is_usable_local_address = |address: &&str| is_usable(address) && facts.has_address(address);
    if let Some(resolved) = facts.name_addresses.iter().map(String::as_str).find(is_usable_local_address) {
        return Ok(Some(resolved.to_owned()));
    }
    let connection = audit::ssh_connection(node).unwrap_or_default();
    if let Some(local) = connection.split(' ').nth(2).filter(is_usable_local_address) {
        return Ok(Some(local.to_owned()));
    }
    let routes = node.read("/proc/net/route")?.unwrap_or_default();
    let gateway_interface = default_interface(&routes);
    let usable = || facts.addresses.iter().filter(|entry| is_usable(&entry.address));
    let chosen = usable()
        .find(|entry| Some(entry.interface.as_str()) == gateway_interface)
        .or_else(|| usable().next());
    Ok(chosen.map(|entry| entry.address.clone()))
}

/// Returns the interface of the default route. /proc/net/route lists destinations in hexadecimal (proc(5)).
fn default_interface(routes: &str) -> Option<&str> {
    let mut routes = routes.lines().skip(1).map(str::split_whitespace);
    routes.find_map(|mut fields| {
        let (interface, destination) = (fields.next()?, fields.next()?);
        (destination == "00000000").then_some(interface)
    })
}

fn is_usable(address: &str) -> bool {
    match address.parse() {
        Ok(IpAddr::V4(ip)) => !ip.is_loopback() && !ip.is_link_local(),
        Ok(IpAddr::V6(ip)) => !ip.is_loopback() && !ip.is_unicast_link_local(),
        Err(_) => false,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use fake::Fake;
    use formats::facts::Address;

    use crate::gather::gather;

    #[test]
    fn the_resolved_name_takes_precedence_over_the_default_route() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let address = |address: &str, interface: &str| Address {
            interface: interface.to_owned(),
            address: address.to_owned(),
            prefix: 24,
            mtu: None,
        };
        fake.machine().addresses = vec![
            address("169.254.1.1", "usb0"),
            address("10.89.0.11", "vmbr1"),
            address("10.88.0.11", "vmbr0"),
        ];
        let primary_address = || gather(&fake.node(), Duration::from_secs(1)).address;
        assert_eq!(primary_address().as_deref(), Some("10.88.0.11"));
        fake.machine().names.insert("pve1".to_owned(), vec!["127.0.1.1".to_owned()]);
        assert_eq!(primary_address().as_deref(), Some("10.89.0.11"));
        fake.write(
            "/proc/net/route",
            "Iface\tDestination\tGateway\nvmbr1\t0000590A\t00000000\nvmbr0\t00000000\t0100580A\n",
        );
        assert_eq!(primary_address().as_deref(), Some("10.88.0.11"));
    }
}
