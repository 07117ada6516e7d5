//! Converts the host's current network configuration to /etc/network/interfaces, because Proxmox VE supports neither
//! other files nor DHCP. Settings made by netplan, systemd-networkd, NetworkManager or a DHCP lease are read from the
//! kernel.

use std::net::IpAddr;
use std::time::Duration;

use formats::interfaces::{
    FILE, Interface, Interfaces, Kind, MTU, PARENT, PORTS, Route, SLAVES, STAGED, edit, family,
    vlan_parent_from_name, without_alias,
};
use host::{FileMode, Node};
use tools::links::{self, Link};
use tools::services;

use super::record::Record;
use crate::network::files;

/// Network management services, each with the units that activate it or wait for it.
const MANAGERS: [(&str, &[&str]); 3] = [
    ("systemd-networkd", &["systemd-networkd.socket", "systemd-networkd-wait-online.service"]),
    ("NetworkManager", &["NetworkManager-wait-online.service"]),
    ("dhcpcd", &[]),
];
/// The path at which the first rollback saves the failed interfaces file.
pub(super) const FAILED_CONFIG: &str = "/etc/network/interfaces.failed-sddc-pve";
const RESOLV_CONF: &str = "/etc/resolv.conf";
const TIMEOUT: Duration = Duration::from_secs(60);

/// The changes needed to move a host's network configuration into the main interfaces file.
#[derive(Debug)]
pub(super) struct NetworkConversion {
    /// The parsed main file after the change.
    pub(super) file: Interfaces,
    /// The text of the main file after the change.
    pub(super) text: String,
    /// The path and new content of each file that changes.
    changed_files: Vec<(String, String)>,
    pub(super) managers: Vec<&'static str>,
    pub(super) links: Vec<Link>,
    kernel_state: Interfaces,
    /// Interfaces whose addresses were not configured in any file.
    converted: Vec<String>,
    /// Routes that cannot be expressed in the file.
    unsupported_routes: Vec<links::Route>,
}

impl NetworkConversion {
    /// Inspects the host's network and plans the changes. `node_address` is made static even if it was assigned by a
    /// router.
    pub(super) fn plan(node: &Node, node_address: IpAddr) -> anyhow::Result<Self> {
        let (links, routes) = (links::links(node)?, links::routes(node)?);
        let (kernel_state, unsupported_routes) = from_kernel(&links, &routes, node_address);
        let (original_text, before) = files::read(node, FILE)?;
        let combined = files::parse_with_sourced(node, &original_text)?;
        let (mut file, mut changed_files) = (before.clone(), Vec::new());
        for (path, mut sourced) in files::sourced(node, &before)? {
            let is_converted = |name: &String| kernel_state.by_name.contains_key(without_alias(name));
            let moved: Vec<String> =
                sourced.by_name.keys().filter(|name| is_converted(name)).cloned().collect();
            if moved.iter().any(|name| name != "lo") {
                sourced.by_name.retain(|name, _| !is_converted(name));
                file.by_name.extend(moved.iter().map(|name| (name.clone(), combined.by_name[name].clone())));
                let text = edit(&files::read(node, &path)?.0, &sourced, &moved)?;
                changed_files.push((path, text));
            }
        }
        let mut converted = Vec::new();
        for (name, live) in &kernel_state.by_name {
            let old_addresses = file.entry(name).addresses.clone();
            merge(name, file.entry(name), live, &links);
            converted.extend((old_addresses != file.by_name[name].addresses).then(|| name.clone()));
        }
        let text = if node.exists(FILE) {
            edit(&original_text, &file, &before.differing(&file))?
        } else {
            if node.list("/etc/network/interfaces.d")?.is_empty() {
                file.add_source("/etc/network/interfaces.d/*");
            }
            file.to_string()
        };
        if text != original_text {
            // The main file is written first, so that an interruption leaves an interface in two files rather than in
            // none.
            changed_files.insert(0, (FILE.to_owned(), text.clone()));
        }
        let units = services::query(node, &MANAGERS.map(|(unit, _)| unit), TIMEOUT)?;
        let managers =
            MANAGERS.into_iter().map(|(unit, _)| unit).filter(|unit| units[*unit].is_active()).collect();
        Ok(Self { file, text, changed_files, managers, links, kernel_state, converted, unsupported_routes })
    }

    /// Lists the links, routes and rules that are not converted and may have been created by DHCP or by a network
    /// manager that will be disabled.
    pub(super) fn not_converted(&self, node: &Node) -> anyhow::Result<Vec<String>> {
        let has_manager = !self.managers.is_empty();
        let is_omitted = |link: &&Link| {
            let has_addressing = has_manager && (!link.addresses.is_empty() || is_misnamed(link));
            has_addressing && link.kind != "bridge" && !self.file.by_name.contains_key(&link.name)
        };
        let links = self.links.iter().filter(is_omitted).map(|link| link.name.clone());
        let routes = self.unsupported_routes.iter().filter(|route| self.converted.contains(&route.link)).map(
            |route| {
                let hop = route.via.map(|via| format!(" via {via}")).unwrap_or_default();
                format!("the route to {}{hop} on {}", route.destination, route.link)
            },
        );
        let is_lost = |routing: &links::AdvancedRouting| {
            routing.link.as_ref().map_or(has_manager, |link| self.converted.contains(link))
        };
        let advanced = links::advanced_routing(node)?.into_iter().filter(is_lost).map(|routing| routing.text);
        Ok(links.chain(routes).chain(advanced).collect())
    }

    /// Writes the files. They describe the kernel's current state, so a reboot is safe at any point.
    pub(super) fn write(&self, node: &Node, record: &mut Record) -> anyhow::Result<()> {
        for path in self.changed_files.iter().map(|(path, _)| path.as_str()).chain([FILE]) {
            let text = node.read(path)?.unwrap_or_default();
            record.originals.entry(path.to_owned()).or_insert(text);
        }
        let units = MANAGERS.iter().filter(|(unit, _)| self.managers.contains(unit));
        let units = units.flat_map(|(unit, related_units)| {
            related_units.iter().map(|unit_name| (*unit_name).to_owned()).chain([format!("{unit}.service")])
        });
        record.managers = units.collect();
        record.kernel_config = self.kernel_state.to_string();
        let is_leased = self.links.iter().any(|link| !link.leased.is_empty());
        if record.resolv_conf.is_none() && (is_leased || !self.managers.is_empty()) {
            // The systemd-resolved stub resolver has no name servers once the network manager is disabled.
            record.resolv_conf = node.read("/run/systemd/resolve/resolv.conf")?.or(node.read(RESOLV_CONF)?);
        }
        record.save(node)?;
        node.create_public_dir("/etc/network/interfaces.d")?;
        self.changed_files.iter().try_for_each(|(path, text)| node.rewrite(path, text.as_bytes()).map(drop))
    }
}

/// Makes ifupdown2 the only network manager from the next boot on.
pub(super) fn switch_to_ifupdown2(node: &Node, record: &Record) -> anyhow::Result<()> {
    // When it is installed, the Proxmox ifupdown2 package stages a rewritten file, which may be missing addresses.
    node.remove(STAGED)?;
    services::systemctl(node, &["enable", "networking.service"], TIMEOUT)?;
    // systemd is not reloaded, because the running network manager, once masked, would be killed by its watchdog and
    // lose its lease.
    systemctl_managers(node, record, "mask")
}

/// Returns the interfaces to their previous network manager. All other interfaces get a static copy of the earlier
/// kernel state, because ifupdown and its DHCP client are no longer installed.
pub(super) fn roll_back(node: &Node, record: &Record) -> anyhow::Result<()> {
    node.remove(STAGED)?;
    if !node.exists(FAILED_CONFIG) {
        node.write_like(FAILED_CONFIG, &node.read_bytes(FILE)?.unwrap_or_default(), FILE)?;
    }
    // The rollback must not fail because a file cannot be parsed.
    let text =
        rollback_file_with_manager(record).ok().flatten().unwrap_or_else(|| record.kernel_config.clone());
    node.rewrite(FILE, text.as_bytes())?;
    systemctl_managers(node, record, "unmask")
}

/// Returns the original main file, with a static configuration for each interface that ifupdown managed in any file.
/// Returns `None` if no network manager was active or the original was not saved.
fn rollback_file_with_manager(record: &Record) -> anyhow::Result<Option<String>> {
    let Some(original) = record.originals.get(FILE).filter(|_| !record.managers.is_empty()) else {
        return Ok(None);
    };
    let (before, kernel_state) = (Interfaces::parse(original)?, Interfaces::parse(&record.kernel_config)?);
    let mut after = before.clone();
    for text in record.originals.values() {
        for (name, iface) in &Interfaces::parse(text)?.by_name {
            let name = without_alias(name);
            let has_addressing = iface.methods != [None, None] || !iface.addresses.concat().is_empty();
            let affected = kernel_state
                .all_lower(name)
                .into_iter()
                .chain([name])
                .filter(|_| has_addressing && name != "lo");
            for (name, live) in affected.filter_map(|name| kernel_state.by_name.get_key_value(name)) {
                after.by_name.retain(|key, _| without_alias(key) != name);
                after.by_name.insert(name.clone(), live.clone());
            }
        }
    }
    edit(original, &after, &before.differing(&after)).map(Some)
}

fn systemctl_managers(node: &Node, record: &Record, verb: &str) -> anyhow::Result<()> {
    let args: Vec<&str> =
        [verb, "--no-reload"].into_iter().chain(record.managers.iter().map(String::as_str)).collect();
    if record.managers.is_empty() { Ok(()) } else { services::systemctl(node, &args, TIMEOUT) }
}

/// Stores the name servers in a regular /etc/resolv.conf, because the Proxmox VE web interface edits that file.
pub(super) fn keep_name_servers(node: &Node, record: &Record) -> anyhow::Result<()> {
    let Some(text) = &record.resolv_conf else { return Ok(()) };
    let lines =
        text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#') && *line != "search .");
    let text: String = lines.flat_map(|line| [line, "\n"]).collect();
    if node.files().is_symlink(RESOLV_CONF) {
        node.remove(RESOLV_CONF)?;
    }
    node.write(RESOLV_CONF, text.as_bytes(), FileMode::Public).map(drop)
}

fn is_host_interface(link: &Link) -> bool {
    link.is_nic() || ["bond", "vlan", "bridge"].contains(&&*link.kind) && !is_misnamed(link)
}

/// Returns whether a VLAN's name implies the wrong parent or ID. Proxmox VE interprets `vlan.101` as VLAN 101 on a NIC
/// named `vlan`.
fn is_misnamed(link: &Link) -> bool {
    let expected = format!("{}.{}", link.parent.as_deref().unwrap_or_default(), link.details["id"]);
    link.kind == "vlan" && vlan_parent_from_name(&link.name).is_some() && link.name != expected
}

/// Builds an interfaces file from the kernel state. It contains every bond, every NIC, VLAN and bridge that has an
/// address, and the interfaces below them. Also returns the routes that the file cannot express.
fn from_kernel(
    links: &[Link],
    routes: &[links::Route],
    node_address: IpAddr,
) -> (Interfaces, Vec<links::Route>) {
    let mut interfaces = Interfaces::default();
    let host_links = || links.iter().filter(|link| is_host_interface(link));
    for link in host_links() {
        let members = host_links().filter(|other| other.master.as_ref() == Some(&link.name));
        let members: Vec<&str> = members.map(|member| &*member.name).collect();
        // Skips bridges and bonds without members: those of Docker and libvirt, and the bond that the kernel creates
        // automatically.
        if !["bridge", "bond"].contains(&&*link.kind) || !members.is_empty() {
            let mut iface = interface_from_link(link, &members.join(" "), node_address);
            if default_mac(link, &iface, links).is_some_and(|expected| *expected != link.mac) {
                iface.custom_lines[0].push(format!("hwaddress {}", link.mac));
            }
            *interfaces.entry(&link.name) = iface;
        }
    }
    let (mut kept_routes, mut unsupported_routes) = (Vec::<&links::Route>::new(), Vec::new());
    for route in routes {
        let Some(iface) = interfaces.by_name.get_mut(&route.link) else { continue };
        let family = family(route.destination.addr());
        let is_own_network =
            route.via.is_none() && iface.addresses[family].iter().any(|net| net.trunc() == route.destination);
        let preferred = kept_routes.iter().find(|other| other.destination == route.destination);
        if is_own_network
            || preferred.is_some_and(|other| (other.via, &other.link) == (route.via, &route.link))
        {
            continue;
        }
        if iface.addresses[family].is_empty() || preferred.is_some() {
            unsupported_routes.extend((!route.is_advertised).then(|| route.clone()));
            continue;
        }
        kept_routes.push(route);
        match route.via.filter(|_| route.destination.prefix_len() == 0) {
            Some(gateway) => iface.gateways[family] = Some(gateway),
            None => iface.routes[family].push(Route { destination: route.destination, via: route.via }),
        }
    }
    let is_used = |name: &str, iface: &Interface| {
        iface.kind(name) == Kind::Bond || !iface.addresses.concat().is_empty()
    };
    let used = interfaces.by_name.iter().filter(|(name, iface)| is_used(name, iface));
    let used = used.flat_map(|(name, _)| interfaces.all_lower(name).into_iter().chain([name.as_str()]));
    let used: Vec<String> = used.map(str::to_owned).collect();
    interfaces.by_name.retain(|name, _| used.contains(name));
    *interfaces.entry("lo") = Interface::loopback();
    (interfaces, unsupported_routes)
}

/// Returns the MAC address that a link gets without a `hwaddress` line. This matters because a hosting provider's
/// switch may accept only the current address.
fn default_mac<'a>(link: &'a Link, iface: &Interface, links: &'a [Link]) -> Option<&'a String> {
    let find = |name: &str| links.iter().find(|other| other.name == name);
    match &*link.kind {
        "bond" => Some(&find(iface.members().first()?)?.permanent_mac),
        "bridge" => Some(&find(iface.members().first()?)?.mac),
        "vlan" => Some(&find(link.parent.as_ref()?)?.mac),
        _ if link.master.as_deref().and_then(find).is_some_and(|master| master.kind == "bond") => None,
        _ => Some(&link.permanent_mac),
    }
}

fn interface_from_link(link: &Link, members: &str, node_address: IpAddr) -> Interface {
    let mut iface = Interface { is_auto: true, ..Interface::default() };
    for address in &link.addresses {
        // The kernel autoconfigures such an address from router advertisements, and updates it when the prefix changes.
        let is_from_router =
            address.prefix_len() == 64 && link.leased.contains(address) && address.addr() != node_address;
        if !is_from_router {
            iface.addresses[family(address.addr())].push(*address);
        }
    }
    let detail = |key: &str| link.details[key].as_str().map(str::to_owned);
    let settings = match &*link.kind {
        "bridge" => vec![(PORTS, Some(members.to_owned()))],
        "bond" => {
            let is_lacp = link.details["mode"] == "802.3ad";
            let has_hash = is_lacp || link.details["mode"] == "balance-xor";
            let rate = detail("ad_lacp_rate").filter(|_| is_lacp);
            iface.custom_lines[0].extend(rate.map(|rate| format!("bond-lacp-rate {rate}")));
            vec![
                (SLAVES, Some(members.to_owned())),
                ("bond-mode", detail("mode")),
                ("bond-primary", detail("primary")),
                ("bond-xmit-hash-policy", detail("xmit_hash_policy").filter(|_| has_hash)),
            ]
        }
        "vlan" if vlan_parent_from_name(&link.name).is_none() => {
            vec![(PARENT, link.parent.clone()), ("vlan-id", Some(link.details["id"].to_string()))]
        }
        _ => Vec::new(),
    };
    let mtu = (MTU, (link.mtu != 1500).then(|| link.mtu.to_string()));
    iface.settings.extend(settings.into_iter().chain([mtu]).filter_map(|(key, value)| Some((key, value?))));
    iface.normalise();
    iface
}

/// Merges the kernel state into a configured interface. Static settings are kept as written, provided that ifupdown2
/// interprets them in the same way.
fn merge(name: &str, configured: &mut Interface, live: &Interface, links: &[Link]) {
    if *configured == Interface::default() {
        return configured.clone_from(live);
    }
    merge_members(name, configured, live, links);
    // Without an `mtu` line ifupdown2 sets 1500, even on a bridge whose port has a different MTU.
    if let Some(mtu) = live.settings.get(MTU).filter(|_| configured.mtu().is_none()) {
        configured.settings.insert(MTU, mtu.clone());
    }
    if let Some(mac) = live.option("hwaddress").filter(|_| configured.option("hwaddress").is_none()) {
        configured.custom_lines[0].push(format!("hwaddress {mac}"));
    }
    for family in 0..2 {
        let is_dhcp = configured.methods[family].take_if(|method| method == "dhcp").is_some();
        if is_dhcp || configured.addresses[family].is_empty() && !live.addresses[family].is_empty() {
            configured.is_auto = true;
            configured.methods[family] = None;
            configured.addresses[family].clone_from(&live.addresses[family]);
            configured.gateways[family] = live.gateways[family];
            let existing_routes = configured.custom_routes(name);
            configured.routes[family] = live.routes[family]
                .iter()
                .copied()
                .filter(|route| !existing_routes.contains(route))
                .collect();
            // DHCP may also have set the MTU.
            configured.settings.extend(live.settings.get(MTU).map(|mtu| (MTU, mtu.clone())));
        }
    }
}

/// Makes a bond or bridge list all of its current members. cloud-init specifies the bond on each NIC instead, which
/// ifenslave allows, but ifupdown2 releases every slave that the bond does not list (`addons/bond.py`).
fn merge_members(name: &str, configured: &mut Interface, live: &Interface, links: &[Link]) {
    if live.kind(name) == Kind::Nic && configured.option("bond-master").is_some() {
        configured.is_auto = true;
        configured.settings.retain(|key, _| !key.starts_with("bond-"));
        let is_bond_option = |line: &String| line.starts_with("bond-") || line.starts_with("bond_");
        configured.custom_lines.iter_mut().for_each(|lines| lines.retain(|line| !is_bond_option(line)));
    }
    if live.members().iter().all(|member| configured.members().contains(member)) {
        return;
    }
    let is_unmanaged =
        |member: &&str| links.iter().any(|link| link.is_named(member) && !is_host_interface(link));
    let members = live.members().into_iter().chain(configured.members().into_iter().filter(is_unmanaged));
    let members = members.collect::<Vec<_>>().join(" ");
    let bond_settings =
        live.settings.iter().filter(|(key, _)| key.starts_with("bond-") && **key != "bond-miimon");
    configured.settings.extend(bond_settings.map(|(key, value)| (*key, value.clone())));
    configured.settings.insert(if live.kind(name) == Kind::Bond { SLAVES } else { PORTS }, members);
    if let Some(rate) =
        live.option("bond-lacp-rate").filter(|_| configured.option("bond-lacp-rate").is_none())
    {
        configured.custom_lines[0].push(format!("bond-lacp-rate {rate}"));
    }
    configured.normalise();
}
