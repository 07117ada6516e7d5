//! Safety checks for a network change: whether it removes something that the node depends on, and whether it may break
//! the connection to the node.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{bail, ensure};
use formats::interfaces::{self, Interface, Interfaces, STAGED};
use formats::pmxcfs::{DATACENTER, transfer_networks};
use host::Node;
use ipnet::IpNet;
use observe::gather::is_ha_active;
use operation::audit;
use tools::links::{self, Link};
use tools::{ceph, cfgtool, guests, names, packages};

use super::addressing::is_portless_bridge;
use super::{Change, consumers, files, load, plan};

const TIMEOUT: Duration = Duration::from_secs(10);

/// Refuses a change that would be overwritten later or would break something on the node.
pub(super) fn ensure_safe(node: &Node, change: &Change, links: &[Link]) -> anyhow::Result<()> {
    ensure!(
        !node.exists(STAGED),
        "{STAGED} contains pending network changes that would overwrite this change at the next boot: apply or \
         revert them first in the Proxmox VE web interface (select the node, then System, Network)"
    );
    ensure!(
        !packages::versions(node, &["ifupdown2"])?.is_empty(),
        "Proxmox VE requires the ifupdown2 package to change a running network: install it first"
    );
    for (path, file) in files::sourced(node, &Interfaces::parse(&change.text)?)? {
        let is_configured =
            |name: &&String| file.by_name.get(*name).is_some_and(|iface| *iface != Interface::default());
        if let Some(name) = change.changed_names.iter().find(is_configured) {
            bail!(
                "{name} is configured in {path}, which Proxmox VE does not read: move it to the main file first"
            );
        }
    }
    let node_name = names::own_name(node)?;
    ensure_guests_unaffected(node, &node_name, change, links)?;
    for name in &change.changed_names {
        for member in plan::new_members(&change.after, &change.before, name) {
            let master =
                links.iter().find(|link| link.is_named(&member)).and_then(|link| link.master.as_ref());
            if let Some(master) =
                master.filter(|master| *master != name && change.before.master(&member).is_none())
            {
                bail!(
                    "{member} belongs to {master}, although the interfaces file does not list it there: choose \
                     another NIC for {name}"
                );
            }
        }
    }
    ensure_default_routes_kept(node, change, links)?;
    consumers::ensure_vlans_kept(node, &node_name, change)?;
    consumers::ensure_snat_can_follow(node, change)?;
    consumers::ensure_storages_reachable(node, &node_name, change)
}

/// Refuses a change that would remove an address or a network that the cluster, the guests or this connection use.
pub(super) fn ensure_cluster_unaffected(node: &Node, change: &Change) -> anyhow::Result<()> {
    ensure_addresses_kept(node, &names::own_name(node)?, change)?;
    ensure_networks_kept(node, change)?;
    let [old, new] = change.addresses().map(|all| all.iter().map(IpNet::addr).collect::<BTreeSet<_>>());
    let problems = consumers::address_problems(node, &change.edited, &Vec::from_iter(&old - &new), false)?;
    ensure!(problems.is_empty(), "{}", problems.join("\n"));
    Ok(())
}

/// Refuses a new gateway that would displace another default route. ifupdown2 replaces a default route with the same
/// metric, even one that comes from DHCP, a router advertisement or a user-defined line.
fn ensure_default_routes_kept(node: &Node, change: &Change, links: &[Link]) -> anyhow::Result<()> {
    let Change { before, after, changed_names, .. } = change;
    for family in 0..2 {
        for (name, new) in changed_names.iter().filter_map(|name| after.by_name.get_key_value(name)) {
            let Some(metric) = gateway_metric(new, family) else { continue };
            let count = |file: &Interfaces| {
                file.by_name.values().filter(|iface| gateway_metric(iface, family) == Some(metric)).count()
            };
            if count(after) <= count(before) {
                continue;
            }
            let is_replaced = |route: &links::Route| {
                route.destination.prefix_len() == 0
                    && interfaces::family(route.destination.addr()) == family
                    && route.metric == metric
                    && future_holder(change, route).is_some_and(|holder| holder != *name)
            };
            if let Some(route) = links::routes(node)?.into_iter().find(is_replaced) {
                bail!(
                    "the gateway of {name} would replace the default route on {}: configure routes on {name} instead",
                    route.link
                );
            }
            // A lease without a default route is harmless, but without a lease it is unknown what the server offers.
            let may_get_route = |(other, iface): &(&String, &Interface)| {
                family == 0
                    && *other != name
                    && iface.is_auto
                    && iface.methods[0].as_deref() == Some("dhcp")
                    && route_metric(iface, 0) == Some(metric)
                    && !has_ipv4_address(after, other, links)
            };
            if let Some((other, _)) = after.by_name.iter().find(may_get_route) {
                bail!(
                    "{other} has no DHCP lease, and its next lease may bring a default route that conflicts with the \
                     gateway of {name}: list {other} with \"addresses: []\" to turn DHCP off"
                );
            }
        }
    }
    Ok(())
}

/// Returns the metric that a default route of this address family gets on an interface, or `None` if the route would
/// not be in the main table. A `metric` line applies only to its own stanza (`addons/address.py`).
fn route_metric(iface: &Interface, family: usize) -> Option<u64> {
    /// The kernel's default metrics for IPv4 and IPv6.
    const DEFAULTS: [u64; 2] = [0, 1024];
    let configured = iface.custom_lines[family]
        .iter()
        .find_map(|line| line.strip_prefix("metric")?.split_whitespace().next()?.parse::<u64>().ok());
    let metric = configured.filter(|metric| *metric > 0).unwrap_or(DEFAULTS[family]);
    iface.option("vrf").is_none().then_some(metric)
}

/// Like [`route_metric`], but also returns `None` if the interface has no gateway of this address family.
fn gateway_metric(iface: &Interface, family: usize) -> Option<u64> {
    iface.gateways[family].and(route_metric(iface, family))
}

/// Returns the interface that will have a current default route after the change, or `None` if the change removes the
/// route. A route moves to the bond or bridge that takes over its link.
fn future_holder(change: &Change, route: &links::Route) -> Option<String> {
    let Change { before, after, .. } = change;
    let family = interfaces::family(route.destination.addr());
    let stack = std::iter::successors(Some(route.link.as_str()), |lower| after.master(lower));
    let holder = stack.take(after.by_name.len() + 1).last()?;
    let is_unchanged = before.by_name.get(holder) == after.by_name.get(holder);
    let is_gateway = before.by_name.get(&route.link).is_some_and(|old| old.gateways[family].is_some());
    let keeps_route = |new: &Interface| {
        if is_gateway {
            new.gateways[family].is_some()
        } else {
            route.is_advertised || new.methods[family].is_some() || !new.addresses[family].is_empty()
        }
    };
    (is_unchanged || after.by_name.get(holder).is_some_and(keeps_route)).then(|| holder.to_owned())
}

/// Returns whether an interface, or one that it is built on in `file`, currently has an IPv4 address.
fn has_ipv4_address(file: &Interfaces, name: &str, links: &[Link]) -> bool {
    let stack = [file.all_lower(name), vec![name]].concat();
    let stack_links = links.iter().filter(|link| stack.iter().any(|member| link.is_named(member)));
    stack_links.flat_map(|link| &link.addresses).any(|address| address.addr().is_ipv4())
}

/// Refuses to remove a bridge that a guest on this node uses, whether or not the guest is running.
fn ensure_guests_unaffected(
    node: &Node,
    node_name: &str,
    change: &Change,
    links: &[Link],
) -> anyhow::Result<()> {
    let removed: BTreeSet<&str> = change
        .changed_names
        .iter()
        .map(String::as_str)
        .filter(|name| !change.after.by_name.contains_key(*name))
        .collect();
    if removed.is_empty() {
        return Ok(());
    }
    for port in links {
        let Some(name) = port.master.as_deref().filter(|master| removed.contains(*master)) else { continue };
        ensure!(
            change.before.all_lower(name).contains(&port.name.as_str()),
            "{name} is in use by guest port {}: move that guest to another bridge first",
            port.name
        );
    }
    for (kind, vmid) in consumers::local_guests(node, node_name)? {
        let config = guests::config(node, node_name, kind, vmid)?;
        if let Some(name) = config.bridges.iter().find(|used| removed.contains(used.as_str())) {
            bail!(
                "{} {vmid} has a NIC on {name} and would no longer start: move it to another bridge first",
                kind.label()
            );
        }
    }
    Ok(())
}

/// Refuses a change that would take the node off a network that it needs for migration, replication or Ceph OSDs.
fn ensure_networks_kept(node: &Node, change: &Change) -> anyhow::Result<()> {
    let [old_addresses, new_addresses] = change.addresses();
    let options = node.pmxcfs().read(DATACENTER)?.unwrap_or_default();
    let mut needed = vec![(
        "is used for guest migration",
        transfer_networks(&options).filter_map(|network| network.parse().ok()).collect(),
    )];
    if !node.list("/var/lib/ceph/osd")?.is_empty() {
        needed.push(("its OSDs use", ceph::conf(node)?.networks()));
    }
    for (purpose, networks) in needed {
        for network in networks {
            let has_address_in =
                |subnets: &[IpNet]| subnets.iter().any(|net| network.contains(&net.addr().to_string()));
            ensure!(
                !has_address_in(&old_addresses) || has_address_in(&new_addresses),
                "the node would have no address in {network}, which {purpose}: keep an address in that network on any \
                 interface"
            );
        }
    }
    Ok(())
}

fn ensure_addresses_kept(node: &Node, node_name: &str, change: &Change) -> anyhow::Result<()> {
    let corosync_addresses =
        cfgtool::query(node, TIMEOUT)?.unwrap_or_default().links.into_iter().map(|link| link.address);
    let corosync_addresses: Vec<String> = corosync_addresses.collect();
    let monitor_addresses = ceph::conf(node)?.public_addresses();
    let needed = [
        (
            "this connection uses",
            connection_addresses(node).map(|(_, server)| server.to_string()).into_iter().collect(),
        ),
        ("the node's name resolves to", names::resolve(node, node_name, TIMEOUT)?),
        ("corosync uses", corosync_addresses.clone()),
        ("a Ceph monitor uses", monitor_addresses.iter().map(IpAddr::to_string).collect()),
    ];
    for (purpose, addresses) in needed {
        for address in addresses.iter().filter_map(|text| text.parse::<IpAddr>().ok()) {
            // A bridge without ports that duplicates a NIC's address is no substitute for that NIC.
            let [old_owner, new_owner] = [&change.before, &change.after].map(|file| {
                file.owners(address).into_iter().map(|name| (!is_portless_bridge(file, name), name)).max()
            });
            let Some((was_connected, owner)) = old_owner else { continue };
            ensure!(
                new_owner.is_some_and(|(is_connected, _)| is_connected || !was_connected)
                    || change.after.owners(address).contains(&owner),
                "{owner} would lose {address}, which {purpose}: keep that address on this or another interface"
            );
        }
    }
    let owners = corosync_addresses
        .iter()
        .filter_map(|text| text.parse().ok())
        .flat_map(|ip| change.before.owners(ip));
    let mut corosync_interfaces =
        owners.flat_map(|owner| change.before.all_lower(owner).into_iter().chain([owner]));
    if let Some(name) =
        corosync_interfaces.find(|name| change.changed_names.iter().any(|changed| changed == name))
    {
        ensure!(
            !is_ha_active(node, node_name)?,
            "{name} carries corosync traffic, and HA would reset {node_name} if that traffic is interrupted: disarm HA \
             with the pve_ha_disarm module first"
        );
    }
    Ok(())
}

/// Returns the client and server addresses of the SSH connection that requested the change.
fn connection_addresses(node: &Node) -> Option<(IpAddr, IpAddr)> {
    let connection = audit::ssh_connection(node)?;
    let mut addresses = connection.split(' ').step_by(2).map(|field| field.split('%').next()?.parse().ok());
    addresses.next()?.zip(addresses.next()?)
}

/// Returns whether the change may break the SSH connection. Only additions that do not affect the path to the client
/// are known to be safe.
pub(super) fn may_break_connection(node: &Node, change: &Change) -> anyhow::Result<bool> {
    let Some((client, _)) = connection_addresses(node) else { return Ok(false) };
    let Some((link, hop)) = links::next_hop_to(node, client)? else { return Ok(true) };
    // Reloading the file also applies any earlier edits that were never loaded.
    if !load::mismatches(node, &Interfaces::parse(&change.text)?)?.is_empty() {
        return Ok(true);
    }
    let is_risky = |name: &String| {
        let (old, Some(new)) = (change.before.by_name.get(name), change.after.by_name.get(name)) else {
            return true;
        };
        let was_used =
            old.is_some_and(|old| *old != Interface::default()) || change.before.master(name).is_some();
        let routes = new.routes.iter().flatten().map(|route| &route.destination);
        let mut networks = new.addresses.iter().flatten().chain(routes);
        was_used
            || *name == link
            || change
                .after
                .all_lower(name)
                .iter()
                .any(|lower| change.before.master(lower).is_some() || *lower == link)
            || new.gateways.iter().any(Option::is_some)
            || networks
                .any(|network| network.contains(&client) || hop.is_some_and(|hop| network.contains(&hop)))
    };
    Ok(change.changed_names.iter().any(is_risky))
}
