//! Finds what relies on a node's addresses, networks and VLANs to serve guests: storages, SDN, NAT rules and the guests'
//! NICs. Changes nothing.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{bail, ensure};
use formats::interfaces::{FILE, Interface, Interfaces};
use formats::text;
use host::{Cmd, Node, RunError};
use ipnet::IpNet;
use serde_json::Value;
use tools::guests::{self, Kind};
use tools::{ceph, names, sdn};

use super::desired::expand_vlan_ids;
use super::{Change, files, snat};

const TIMEOUT: Duration = Duration::from_secs(20);
const FRR_CONF: &str = "/etc/frr/frr.conf";

/// Returns a problem for everything that would stop working without one of the addresses, which may belong to any member.
/// `interfaces` is the text of this node's interfaces file by then. SDN's own SNAT rules follow the address, and so do
/// the peers of VXLAN zones, including a tunnel's own end, if `peers_follow`.
pub fn address_problems(
    node: &Node,
    interfaces: &str,
    addresses: &[IpAddr],
    peers_follow: bool,
) -> anyhow::Result<Vec<String>> {
    if addresses.is_empty() {
        return Ok(Vec::new());
    }
    let (own_name, mut problems) = (names::own_name(node)?, Vec::new());
    let mut report = |text: &str, user: &str, remedy: &str| {
        let found = text::addresses(text);
        let used = addresses.iter().find(|address| found.contains(&IpNet::from(**address)));
        problems.extend(used.map(|address| format!("{user} depends on {address}: {remedy} first")));
    };
    for server in observe::storage_list(node)?.servers() {
        let user = format!("the storage {}", server.storage);
        report(&server.host, &user, "disable it, or define it with an address that stays,");
    }
    for (server, path) in network_mounts(node)? {
        report(&server.to_string(), &format!("the mount {path} of {own_name}"), "unmount it");
    }
    let applied = sdn::applied(node)?.unwrap_or_default();
    for kind in ["zone", "controller", "fabric"].into_iter().filter(|kind| *kind != "zone" || !peers_follow) {
        for (id, settings) in applied[format!("{kind}s")]["ids"].as_object().into_iter().flatten() {
            let remedy = "give it addresses that stay, such as those of a second network, and apply the SDN configuration";
            report(&settings.to_string(), &format!("the SDN {kind} {id}"), remedy);
        }
    }
    let routing = node.read(FRR_CONF)?.unwrap_or_default();
    report(&routing, &format!("{FRR_CONF} of {own_name}"), "move the routing to addresses that stay");
    let mut sources = vec![(FILE.to_owned(), interfaces.to_owned())];
    for (path, _) in files::sourced(node, &Interfaces::parse(interfaces)?)? {
        sources.push((path.clone(), files::read(node, &path)?.0));
    }
    let remedy = "remove it, or make it independent of the address, as MASQUERADE is,";
    for (path, content) in sources {
        let mut stanza = String::new();
        let mut is_followed = |line: &str| {
            if let Some(name) = line.strip_prefix("iface ") {
                stanza = name.to_owned();
            }
            path == sdn::GENERATED
                && (line.starts_with("vxlan_remoteip ")
                    || snat::Rule::parse(line).is_some()
                    || peers_follow && is_own_peer(&applied, &stanza, line))
        };
        let is_relevant =
            |line: &&str| !["#", "dns-", "down ", "post-down "].iter().any(|start| line.starts_with(start));
        for line in content.lines().map(str::trim).filter(is_relevant).filter(|line| !is_followed(line)) {
            report(line, &format!("the line {line:?} in {path} of {own_name}"), remedy);
        }
    }
    for rule in foreign_nat_rules(node)? {
        report(&rule, &format!("the NAT rule {rule:?} of {own_name}"), remedy);
    }
    Ok(problems)
}

/// Returns whether a line of a generated tunnel gives this node's end as one of the peers of a VXLAN zone. Otherwise, as in
/// an EVPN zone, Proxmox VE derives the address from something else (pve-network `find_local_ip_interface_peers`).
fn is_own_peer(applied: &Value, tunnel: &str, line: &str) -> bool {
    let zone = applied["vnets"]["ids"][tunnel.trim_prefix("vxlan_")]["zone"].as_str().unwrap_or_default();
    let peers = text::addresses(applied["zones"]["ids"][zone]["peers"].as_str().unwrap_or_default());
    let local = line.strip_prefix("vxlan-local-tunnelip ").and_then(|address| address.parse::<IpAddr>().ok());
    local.is_some_and(|address| peers.contains(&address.into()))
}

/// Returns the loaded NAT rules, except for those of SDN.
fn foreign_nat_rules(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let (own_rules, mut rules) = (snat::rules(node)?, BTreeSet::new());
    let is_own = |line: &str| {
        let rule = snat::Rule::parse_arguments(line);
        rule.is_some_and(|rule| own_rules.contains(&rule))
    };
    for program in ["iptables-save", "ip6tables-save"] {
        // Asking for the table by name would create it.
        let output = match node.run(&Cmd::new(program, [""; 0], TIMEOUT)) {
            Err(RunError::NotFound { .. }) => continue,
            output => output?,
        };
        ensure!(output.is_success(), "cannot read the NAT rules: {}", output.tail());
        let table =
            output.stdout.lines().skip_while(|line| *line != "*nat").take_while(|line| *line != "COMMIT");
        rules.extend(table.filter(|line| line.starts_with("-A ") && !is_own(line)).map(str::to_owned));
    }
    Ok(rules)
}

/// Returns the server and the mount point of each NFS or SMB mount.
fn network_mounts(node: &Node) -> anyhow::Result<Vec<(IpAddr, String)>> {
    let parse = |mount: &str| {
        let server = mount.split([' ', ',']).find_map(|field| field.strip_prefix("addr=")?.parse().ok())?;
        Some((server, mount.split(' ').nth(1)?.to_owned()))
    };
    Ok(node.read("/proc/mounts")?.unwrap_or_default().lines().filter_map(parse).collect())
}

/// Refuses a change that would take the node off the network of a mounted storage, a SAN or a Ceph monitor.
pub(super) fn ensure_storages_reachable(node: &Node, own_name: &str, change: &Change) -> anyhow::Result<()> {
    let mounts = network_mounts(node)?.into_iter();
    let mut servers: Vec<_> =
        mounts.map(|(server, path)| (server, format!("from which {path} is mounted"))).collect();
    let config = observe::storage_list(node)?;

    for server in config.servers().into_iter().filter(|server| server.has_block_devices) {
        let address = server
            .host
            .parse()
            .ok()
            .filter(|_| config.used_by(own_name).any(|used| used.id == server.storage));
        servers
            .extend(address.map(|address| (address, format!("which serves the storage {}", server.storage))));
    }
    let monitors = ceph::conf(node)?.public_addresses().into_iter();
    servers.extend(monitors.map(|address| (address, "which is a Ceph monitor".to_owned())));

    let [old_addresses, new_addresses] = change.addresses();
    let routes = change
        .after
        .by_name
        .iter()
        .flat_map(|(name, it)| [it.routes.concat(), it.custom_routes(name)].concat());
    let reachable: Vec<IpNet> = routes.map(|route| route.destination).chain(new_addresses).collect();
    for (server, purpose) in servers {
        let reaches = |subnets: &[IpNet]| subnets.iter().any(|network| network.contains(&server));
        ensure!(
            !reaches(&old_addresses) || reaches(&reachable),
            "the node would leave the network of {server}, {purpose}: keep an address in that network, or add a route \
             to it"
        );
    }
    Ok(())
}

/// Refuses a change that the SNAT of an SDN subnet cannot follow. Without a gateway, Proxmox VE would drop the whole VNet
/// at the next reload. Without conntrack, the kernel would keep translating open connections to a removed address.
pub(super) fn ensure_snat_can_follow(node: &Node, change: &Change) -> anyhow::Result<()> {
    for snat::Rule { subnet, source, .. } in snat::rules(node)? {
        let family = formats::interfaces::family(source);
        let has_route = |(name, iface): (&String, &Interface)| {
            iface.gateways[family].is_some() || name != "lo" && iface.methods[family].is_some()
        };
        ensure!(
            !change.before.by_name.iter().any(has_route) || change.after.by_name.iter().any(has_route),
            "the SNAT of the SDN subnet {subnet} needs a default route: keep a gateway"
        );
        let [had_source, has_source] = change.addresses().map(|all| all.iter().any(|it| it.addr() == source));
        ensure!(
            !had_source
                || has_source
                || tools::packages::missing(node, &["conntrack".to_owned()])?.is_empty(),
            "the open connections of the SDN subnet {subnet} would stay translated to {source}: install the package \
             conntrack on this node"
        );
    }
    Ok(())
}

/// Refuses to change a bridge's VLANs under a guest or an SDN zone. Proxmox VE attaches a NIC according to the mode that
/// the bridge has at that moment (pve-common `PVE/Network.pm`, `tap_plug`), so a NIC could even end up in another VLAN.
pub(super) fn ensure_vlans_kept(node: &Node, own_name: &str, change: &Change) -> anyhow::Result<()> {
    for name in &change.changed_names {
        let vlans = |file: &Interfaces| {
            let iface = file.by_name.get(name)?;
            Some(iface.settings.get("bridge-vids").map(|ids| expand_vlan_ids(ids)))
        };
        let (Some(old), Some(new)) = (vlans(&change.before), vlans(&change.after)) else { continue };
        if old == new {
            continue;
        }
        for user in vlan_users(node, own_name, name)? {
            match (&old, &new) {
                (Some(old), Some(new)) => {
                    if let Some(id) = user.vlans.iter().find(|id| old.contains(id) && !new.contains(id)) {
                        bail!("{} uses VLAN {id} on {name}: add that VLAN to the list", user.name);
                    }
                }
                _ => {
                    if let Some(remedy) = user.remedy_for_new_mode {
                        bail!(
                            "{} would lose its VLAN if \"vlan_aware\" of {name} changed: {remedy} first",
                            user.name
                        );
                    }
                }
            }
        }
    }
    Ok(())
}

/// A guest or an SDN zone that uses VLANs on a bridge.
struct VlanUser {
    name: String,
    vlans: BTreeSet<u16>,
    /// What to do before the bridge's mode can change. A stopped guest needs nothing.
    remedy_for_new_mode: Option<&'static str>,
}

fn vlan_users(node: &Node, own_name: &str, bridge: &str) -> anyhow::Result<Vec<VlanUser>> {
    let mut users = Vec::new();
    for (kind, vmid) in local_guests(node, own_name)? {
        let nics =
            guests::config(node, own_name, kind, vmid)?.vlans.into_iter().filter(|(used, _)| used == bridge);
        let vlans: BTreeSet<_> = nics.flat_map(|(_, ids)| expand_vlan_ids(&ids.replace(';', " "))).collect();
        if !vlans.is_empty() {
            let is_running = guests::running(node, kind, TIMEOUT)?.contains(&vmid);
            let remedy_for_new_mode = is_running.then_some("migrate it or shut it down");
            users.push(VlanUser { name: format!("{} {vmid}", kind.label()), vlans, remedy_for_new_mode });
        }
    }
    let applied = sdn::applied(node)?.unwrap_or_default();
    let objects = |kind: &str| applied[kind]["ids"].as_object().into_iter().flatten();
    let tag = |settings: &Value| settings["tag"].to_string().trim_matches('"').parse::<u16>().ok();
    for (id, zone) in
        objects("zones").filter(|(_, zone)| zone["bridge"] == bridge && sdn::is_on(zone, own_name))
    {
        // The VNets of a QinQ zone are inside the zone's own VLAN.
        let vnets = objects("vnets")
            .filter(|(_, vnet)| vnet["zone"] == id.as_str())
            .filter_map(|(_, vnet)| tag(vnet));
        users.push(VlanUser {
            name: format!("the SDN zone {id}"),
            vlans: tag(zone).map_or_else(|| vnets.collect(), |outer| BTreeSet::from([outer])),
            remedy_for_new_mode: Some("take this node out of the zone, and apply the SDN configuration"),
        });
    }
    Ok(users)
}

/// Returns the guests that are defined on this node.
pub(super) fn local_guests(node: &Node, own_name: &str) -> anyhow::Result<Vec<(Kind, u32)>> {
    let mut found = Vec::new();
    for kind in [Kind::Qemu, Kind::Lxc] {
        let files = node.pmxcfs().list(&format!("/etc/pve/nodes/{own_name}/{}", kind.directory()))?;
        found.extend(files.iter().filter_map(|file| Some((kind, file.strip_suffix(".conf")?.parse().ok()?))));
    }
    Ok(found)
}
