//! The network that the machine has, as /etc/network/interfaces: Proxmox VE knows no other file, and no DHCP. What netplan,
//! systemd-networkd, NetworkManager or a lease has set up is read from the kernel.

use std::net::IpAddr;
use std::time::Duration;

use formats::interfaces::{
    FILE, Interface, Interfaces, MTU, PARENT, PORTS, Route, SLAVES, STAGED, dotted, family,
};
use host::{FileMode, Node};
use tools::links::{self, Link};
use tools::services;

use super::record::Record;
use crate::network::files;

/// Units that manage a network, each with those that start it or wait for it.
const MANAGERS: [(&str, &[&str]); 3] = [
    ("systemd-networkd", &["systemd-networkd.socket", "systemd-networkd-wait-online.service"]),
    ("NetworkManager", &["NetworkManager-wait-online.service"]),
    ("dhcpcd", &[]),
];
const RESOLVER: &str = "/etc/resolv.conf";
const TIMEOUT: Duration = Duration::from_secs(60);

/// What taking the network over means for a machine.
#[derive(Debug)]
pub(super) struct Adoption {
    /// The main file afterwards.
    pub(super) file: Interfaces,
    /// Paths and new texts of the files that change.
    texts: Vec<(String, String)>,
    pub(super) managers: Vec<&'static str>,
    pub(super) links: Vec<Link>,
    plain: Interfaces,
}

impl Adoption {
    /// `own` is the node's address, which stays even if a router gave it.
    pub(super) fn look(node: &Node, own: IpAddr) -> anyhow::Result<Self> {
        let (links, routes) = (links::links(node)?, links::routes(node)?);
        let plain = from_kernel(&links, &routes, own);
        let (_, before) = files::read(node, FILE)?;
        let (mut file, mut texts) = (before.clone(), Vec::new());
        for (path, mut sourced) in files::sourced(node, &before)? {
            let is_ours = |name: &String| plain.all.contains_key(name.split(':').next().unwrap_or_default());
            let (moved, rest) =
                std::mem::take(&mut sourced.all).into_iter().partition(|(name, _)| is_ours(name));
            sourced.all = rest;
            if moved.keys().any(|name| name != "lo") {
                file.all.extend(moved);
                texts.push((path, sourced.body()));
            }
        }
        plain.all.iter().for_each(|(name, live)| merge(file.entry(name), live));
        if !node.exists(FILE) && node.list("/etc/network/interfaces.d")?.is_empty() {
            file.add_source("/etc/network/interfaces.d/*");
        }
        if file.all != before.all {
            // First, so that an interruption leaves an interface in two files rather than in none.
            texts.insert(0, (FILE.to_owned(), file.to_string()));
        }
        let units = services::query(node, &MANAGERS.map(|(unit, _)| unit), TIMEOUT)?;
        let managers =
            MANAGERS.into_iter().map(|(unit, _)| unit).filter(|unit| units[*unit].is_active()).collect();
        Ok(Self { file, texts, managers, links, plain })
    }

    /// Links with addresses that are not taken over, and that a retired manager may have made.
    pub(super) fn left_behind(&self) -> Vec<&str> {
        let is_left = |link: &&Link| {
            !link.addresses.is_empty() && link.kind != "bridge" && !self.file.all.contains_key(&link.name)
        };
        self.links
            .iter()
            .filter(|_| !self.managers.is_empty())
            .filter(is_left)
            .map(|link| &*link.name)
            .collect()
    }

    /// Writes the files. They say what the kernel has already, so a reboot may come at any moment.
    pub(super) fn write(&self, node: &Node, record: &mut Record) -> anyhow::Result<()> {
        for (path, _) in &self.texts {
            let text = node.read(path)?.unwrap_or_default();
            record.originals.entry(path.clone()).or_insert(text);
        }
        let units = MANAGERS.iter().filter(|(unit, _)| self.managers.contains(unit));
        let units = units.flat_map(|(unit, more)| {
            more.iter().map(|one| (*one).to_owned()).chain([format!("{unit}.service")])
        });
        record.managers = units.collect();
        record.plain = self.plain.to_string();
        let is_leased = self.links.iter().any(|link| !link.leased.is_empty());
        if record.resolver.is_none() && (is_leased || !self.managers.is_empty()) {
            // systemd-resolved's own stub knows no server once its manager is gone.
            record.resolver = node.read("/run/systemd/resolve/resolv.conf")?.or(node.read(RESOLVER)?);
        }
        record.save(node)?;
        node.create_public_dir("/etc/network/interfaces.d")?;
        self.texts.iter().try_for_each(|(path, text)| node.rewrite(path, text.as_bytes()).map(drop))
    }
}

/// From the next boot on, only ifupdown2 manages the network.
pub(super) fn hand_over(node: &Node, record: &Record) -> anyhow::Result<()> {
    // Proxmox's ifupdown2 stages a rewritten file when it is installed, which may lack addresses.
    node.remove(STAGED)?;
    services::systemctl(node, &["enable", "networking.service"], TIMEOUT)?;
    // A manager that learns of its mask is killed for its watchdog, and takes its lease along.
    managers(node, record, "mask")
}

/// The former manager; without one, a file of nothing but what the kernel had.
pub(super) fn go_back(node: &Node, record: &Record) -> anyhow::Result<()> {
    let original = record.originals.get(FILE).filter(|_| !record.managers.is_empty());
    node.rewrite(FILE, original.unwrap_or(&record.plain).as_bytes())?;
    managers(node, record, "unmask")
}

fn managers(node: &Node, record: &Record, verb: &str) -> anyhow::Result<()> {
    let args: Vec<&str> =
        [verb, "--no-reload"].into_iter().chain(record.managers.iter().map(String::as_str)).collect();
    if record.managers.is_empty() { Ok(()) } else { services::systemctl(node, &args, TIMEOUT) }
}

/// Makes the name servers a plain file, as Proxmox VE's interface edits it.
pub(super) fn keep_name_servers(node: &Node, record: &Record) -> anyhow::Result<()> {
    let Some(text) = &record.resolver else { return Ok(()) };
    let lines =
        text.lines().filter(|line| !line.trim().is_empty() && !line.starts_with('#') && *line != "search .");
    let text: String = lines.flat_map(|line| [line, "\n"]).collect();
    if node.path(RESOLVER).is_symlink() {
        node.remove(RESOLVER)?;
    }
    node.write(RESOLVER, text.as_bytes(), FileMode::Public).map(drop)
}

/// Every card, bond, VLAN and bridge over them that has an address or lies below one that has.
fn from_kernel(links: &[Link], routes: &[links::Route], own: IpAddr) -> Interfaces {
    let mut all = Interfaces::default();
    let is_of_machine = |link: &&Link| link.is_card() || ["bond", "vlan", "bridge"].contains(&&*link.kind);
    for link in links.iter().filter(is_of_machine) {
        let members =
            links.iter().filter(is_of_machine).filter(|other| other.master.as_ref() == Some(&link.name));
        let members: Vec<&str> = members.map(|member| &*member.name).collect();
        // Those of Docker and libvirt.
        if link.kind != "bridge" || !members.is_empty() {
            *all.entry(&link.name) = interface(link, &members.join(" "), own);
        }
    }
    let mut has_gateway = [false; 2];
    for route in routes {
        let Some(one) = all.all.get_mut(&route.link) else { continue };
        let family = family(route.to.addr());
        let is_own_network =
            route.via.is_none() && one.addresses[family].iter().any(|own| own.trunc() == route.to);
        if one.addresses[family].is_empty() || is_own_network {
            continue;
        }
        match route.via.filter(|_| route.to.prefix_len() == 0) {
            Some(gateway) if !std::mem::replace(&mut has_gateway[family], true) => {
                one.gateways[family] = Some(gateway)
            }
            Some(_) => {}
            None => one.routes[family].push(Route { to: route.to, via: route.via }),
        }
    }
    let with_address = all.all.iter().filter(|(_, one)| one.addresses.iter().any(|own| !own.is_empty()));
    let used = with_address.flat_map(|(name, _)| all.below(name).into_iter().chain([name.as_str()]));
    let used: Vec<String> = used.map(str::to_owned).collect();
    all.all.retain(|name, _| used.contains(name));
    *all.entry("lo") = Interface::loopback();
    all
}

fn interface(link: &Link, members: &str, own: IpAddr) -> Interface {
    let mut one = Interface { is_auto: true, ..Interface::default() };
    for address in &link.addresses {
        // The kernel takes such an address from the router by itself, and follows a new prefix.
        let is_from_router =
            address.prefix_len() == 64 && link.leased.contains(address) && address.addr() != own;
        if !is_from_router {
            one.addresses[family(address.addr())].push(*address);
        }
    }
    let detail = |key: &str| link.details[key].as_str().map(str::to_owned);
    let settings = match &*link.kind {
        "bridge" => vec![(PORTS, Some(members.to_owned()))],
        "bond" => {
            let is_lacp = link.details["mode"] == "802.3ad";
            let rate = detail("ad_lacp_rate").filter(|_| is_lacp);
            one.lines[0].extend(rate.map(|rate| format!("bond-lacp-rate {rate}")));
            vec![
                (SLAVES, Some(members.to_owned())),
                ("bond-mode", detail("mode")),
                ("bond-primary", detail("primary")),
                ("bond-xmit-hash-policy", detail("xmit_hash_policy").filter(|_| is_lacp)),
            ]
        }
        "vlan" if dotted(&link.name).is_none() => {
            vec![(PARENT, link.parent.clone()), ("vlan-id", Some(link.details["id"].to_string()))]
        }
        _ => Vec::new(),
    };
    let mtu = (MTU, Some(link.mtu.to_string()).filter(|_| link.mtu != 1500));
    one.settings.extend(settings.into_iter().chain([mtu]).filter_map(|(key, value)| Some((key, value?))));
    one.complete();
    one
}

/// What the file has statically stays as it is written.
fn merge(written: &mut Interface, live: &Interface) {
    if *written == Interface::default() || written.methods[0].as_deref() == Some("loopback") {
        return written.clone_from(live);
    }
    for family in 0..2 {
        let is_dhcp = written.methods[family].take_if(|method| method == "dhcp").is_some();
        if is_dhcp || written.addresses[family].is_empty() && !live.addresses[family].is_empty() {
            written.is_auto = true;
            written.methods[family] = None;
            written.addresses[family].clone_from(&live.addresses[family]);
            written.gateways[family] = live.gateways[family];
            written.routes[family].clone_from(&live.routes[family]);
            // DHCP may give an MTU, too.
            written.settings.extend(live.settings.get(MTU).map(|mtu| (MTU, mtu.clone())));
        }
    }
}
