//! The network that the machine has, as /etc/network/interfaces: Proxmox VE knows no other file, and no DHCP. What netplan,
//! systemd-networkd, NetworkManager or a lease has set up is read from the kernel.

use std::net::IpAddr;
use std::time::Duration;

use formats::interfaces::{
    FILE, Interface, Interfaces, Kind, MTU, PARENT, PORTS, Route, SLAVES, STAGED, vlan_parent_from_name, edit, family,
    without_alias,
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
/// The file as it was when the machine first went back.
pub(super) const FAILED: &str = "/etc/network/interfaces.failed-sddc-pve";
const RESOLVER: &str = "/etc/resolv.conf";
const TIMEOUT: Duration = Duration::from_secs(60);

/// What taking the network over means for a machine.
#[derive(Debug)]
pub(super) struct Adoption {
    /// The main file afterwards.
    pub(super) file: Interfaces,
    /// Its text.
    pub(super) text: String,
    /// Paths and new texts of the files that change.
    texts: Vec<(String, String)>,
    pub(super) managers: Vec<&'static str>,
    pub(super) links: Vec<Link>,
    plain: Interfaces,
    /// Interfaces whose addresses no file had.
    taken: Vec<String>,
    /// Routes that the file can't have.
    surplus: Vec<links::Route>,
}

impl Adoption {
    /// `own` is the node's address, which stays even if a router gave it.
    pub(super) fn look(node: &Node, own: IpAddr) -> anyhow::Result<Self> {
        let (links, routes) = (links::links(node)?, links::routes(node)?);
        let (plain, surplus) = from_kernel(&links, &routes, own);
        let (former, before) = files::read(node, FILE)?;
        let whole = files::whole(node, &former)?;
        let (mut file, mut texts) = (before.clone(), Vec::new());
        for (path, mut sourced) in files::sourced(node, &before)? {
            let is_ours = |name: &String| plain.all.contains_key(without_alias(name));
            let moved: Vec<String> = sourced.all.keys().filter(|name| is_ours(name)).cloned().collect();
            if moved.iter().any(|name| name != "lo") {
                sourced.all.retain(|name, _| !is_ours(name));
                file.all.extend(moved.iter().map(|name| (name.clone(), whole.all[name].clone())));
                let text = edit(&files::read(node, &path)?.0, &sourced, &moved)?;
                texts.push((path, text));
            }
        }
        let mut taken = Vec::new();
        for (name, live) in &plain.all {
            let had = file.entry(name).addresses.clone();
            merge(name, file.entry(name), live, &links);
            taken.extend((had != file.all[name].addresses).then(|| name.clone()));
        }
        let text = if node.exists(FILE) {
            edit(&former, &file, &before.differing(&file))?
        } else {
            if node.list("/etc/network/interfaces.d")?.is_empty() {
                file.add_source("/etc/network/interfaces.d/*");
            }
            file.to_string()
        };
        if text != former {
            // First, so that an interruption leaves an interface in two files rather than in none.
            texts.insert(0, (FILE.to_owned(), text.clone()));
        }
        let units = services::query(node, &MANAGERS.map(|(unit, _)| unit), TIMEOUT)?;
        let managers =
            MANAGERS.into_iter().map(|(unit, _)| unit).filter(|unit| units[*unit].is_active()).collect();
        Ok(Self { file, text, texts, managers, links, plain, taken, surplus })
    }

    /// Links, routes and rules that are not taken over, and that a retired manager or a lease may have made.
    pub(super) fn left_behind(&self, node: &Node) -> anyhow::Result<Vec<String>> {
        let has_manager = !self.managers.is_empty();
        let is_left = |link: &&Link| {
            let is_numbered = has_manager && (!link.addresses.is_empty() || is_misnamed(link));
            is_numbered && link.kind != "bridge" && !self.file.all.contains_key(&link.name)
        };
        let links = self.links.iter().filter(is_left).map(|link| link.name.clone());
        let routes = self.surplus.iter().filter(|route| self.taken.contains(&route.link)).map(|route| {
            let hop = route.via.map(|via| format!(" via {via}")).unwrap_or_default();
            format!("the route to {}{hop} over {}", route.to, route.link)
        });
        let is_lost =
            |one: &links::AdvancedRouting| one.link.as_ref().map_or(has_manager, |link| self.taken.contains(link));
        let specials = links::advanced_routing(node)?.into_iter().filter(is_lost).map(|one| one.text);
        Ok(links.chain(routes).chain(specials).collect())
    }

    /// Writes the files. They say what the kernel has already, so a reboot may come at any moment.
    pub(super) fn write(&self, node: &Node, record: &mut Record) -> anyhow::Result<()> {
        for path in self.texts.iter().map(|(path, _)| path.as_str()).chain([FILE]) {
            let text = node.read(path)?.unwrap_or_default();
            record.originals.entry(path.to_owned()).or_insert(text);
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

/// The former manager gets its interfaces back. The others get nothing but what the kernel had: ifupdown and its client of DHCP are gone.
pub(super) fn go_back(node: &Node, record: &Record) -> anyhow::Result<()> {
    node.remove(STAGED)?;
    if !node.exists(FAILED) {
        node.write_like(FAILED, &node.read_bytes(FILE)?.unwrap_or_default(), FILE)?;
    }
    // The way back must not fail for a file that it can't read.
    let text = beside_a_manager(record).ok().flatten().unwrap_or_else(|| record.plain.clone());
    node.rewrite(FILE, text.as_bytes())?;
    managers(node, record, "unmask")
}

/// The original file, with the fixed form of what ifupdown had in any file.
fn beside_a_manager(record: &Record) -> anyhow::Result<Option<String>> {
    let Some(original) = record.originals.get(FILE).filter(|_| !record.managers.is_empty()) else {
        return Ok(None);
    };
    let (before, plain) = (Interfaces::parse(original)?, Interfaces::parse(&record.plain)?);
    let mut after = before.clone();
    for text in record.originals.values() {
        for (name, one) in &Interfaces::parse(text)?.all {
            let name = without_alias(name);
            let is_numbered = one.methods != [None, None] || !one.addresses.concat().is_empty();
            let own = plain.all_lower(name).into_iter().chain([name]).filter(|_| is_numbered && name != "lo");
            for (name, live) in own.filter_map(|name| plain.all.get_key_value(name)) {
                after.all.retain(|own, _| without_alias(own) != name);
                after.all.insert(name.clone(), live.clone());
            }
        }
    }
    edit(original, &after, &before.differing(&after)).map(Some)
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

fn is_of_machine(link: &Link) -> bool {
    link.is_nic() || ["bond", "vlan", "bridge"].contains(&&*link.kind) && !is_misnamed(link)
}

/// Proxmox VE takes `vlan.101` for VLAN 101 of a card called `vlan`.
fn is_misnamed(link: &Link) -> bool {
    let usual = format!("{}.{}", link.parent.as_deref().unwrap_or_default(), link.details["id"]);
    link.kind == "vlan" && vlan_parent_from_name(&link.name).is_some() && link.name != usual
}

/// Every bond, every card, VLAN and bridge over them that has an address, and what lies below those. And the routes that are left over.
fn from_kernel(links: &[Link], routes: &[links::Route], own: IpAddr) -> (Interfaces, Vec<links::Route>) {
    let mut all = Interfaces::default();
    let of_machine = || links.iter().filter(|link| is_of_machine(link));
    for link in of_machine() {
        let members = of_machine().filter(|other| other.master.as_ref() == Some(&link.name));
        let members: Vec<&str> = members.map(|member| &*member.name).collect();
        // Those of Docker and libvirt, and the bond that the kernel makes by itself.
        if !["bridge", "bond"].contains(&&*link.kind) || !members.is_empty() {
            let mut one = interface(link, &members.join(" "), own);
            if usual_mac(link, &one, links).is_some_and(|usual| *usual != link.mac) {
                one.custom_lines[0].push(format!("hwaddress {}", link.mac));
            }
            *all.entry(&link.name) = one;
        }
    }
    let (mut kept, mut surplus) = (Vec::<&links::Route>::new(), Vec::new());
    for route in routes {
        let Some(one) = all.all.get_mut(&route.link) else { continue };
        let family = family(route.to.addr());
        let is_own_network =
            route.via.is_none() && one.addresses[family].iter().any(|own| own.trunc() == route.to);
        let preferred = kept.iter().find(|other| other.to == route.to);
        if is_own_network
            || preferred.is_some_and(|other| (other.via, &other.link) == (route.via, &route.link))
        {
            continue;
        }
        if one.addresses[family].is_empty() || preferred.is_some() {
            surplus.extend((!route.is_advertised).then(|| route.clone()));
            continue;
        }
        kept.push(route);
        match route.via.filter(|_| route.to.prefix_len() == 0) {
            Some(gateway) => one.gateways[family] = Some(gateway),
            None => one.routes[family].push(Route { to: route.to, via: route.via }),
        }
    }
    let is_used =
        |name: &str, one: &Interface| one.kind(name) == Kind::Bond || !one.addresses.concat().is_empty();
    let used = all.all.iter().filter(|(name, one)| is_used(name, one));
    let used = used.flat_map(|(name, _)| all.all_lower(name).into_iter().chain([name.as_str()]));
    let used: Vec<String> = used.map(str::to_owned).collect();
    all.all.retain(|name, _| used.contains(name));
    *all.entry("lo") = Interface::loopback();
    (all, surplus)
}

/// The MAC address that a link gets without a line for it; a hoster's switch may let only the present one pass.
fn usual_mac<'a>(link: &'a Link, one: &Interface, links: &'a [Link]) -> Option<&'a String> {
    let find = |name: &str| links.iter().find(|other| other.name == name);
    match &*link.kind {
        "bond" => Some(&find(one.members().first()?)?.permanent_mac),
        "bridge" => Some(&find(one.members().first()?)?.mac),
        "vlan" => Some(&find(link.parent.as_ref()?)?.mac),
        _ if link.master.as_deref().and_then(find).is_some_and(|master| master.kind == "bond") => None,
        _ => Some(&link.permanent_mac),
    }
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
            let has_hash = is_lacp || link.details["mode"] == "balance-xor";
            let rate = detail("ad_lacp_rate").filter(|_| is_lacp);
            one.custom_lines[0].extend(rate.map(|rate| format!("bond-lacp-rate {rate}")));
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
    let mtu = (MTU, Some(link.mtu.to_string()).filter(|_| link.mtu != 1500));
    one.settings.extend(settings.into_iter().chain([mtu]).filter_map(|(key, value)| Some((key, value?))));
    one.normalise();
    one
}

/// What the file has statically stays as it is written, where ifupdown2 makes the same of it.
fn merge(name: &str, written: &mut Interface, live: &Interface, links: &[Link]) {
    if *written == Interface::default() {
        return written.clone_from(live);
    }
    merge_members(name, written, live, links);
    // Without a line ifupdown2 sets 1500, also on a bridge whose port has another one.
    if let Some(mtu) = live.settings.get(MTU).filter(|_| written.mtu().is_none()) {
        written.settings.insert(MTU, mtu.clone());
    }
    if let Some(mac) = live.option("hwaddress").filter(|_| written.option("hwaddress").is_none()) {
        written.custom_lines[0].push(format!("hwaddress {mac}"));
    }
    for family in 0..2 {
        let is_dhcp = written.methods[family].take_if(|method| method == "dhcp").is_some();
        if is_dhcp || written.addresses[family].is_empty() && !live.addresses[family].is_empty() {
            written.is_auto = true;
            written.methods[family] = None;
            written.addresses[family].clone_from(&live.addresses[family]);
            written.gateways[family] = live.gateways[family];
            let own = written.custom_routes(name);
            written.routes[family] =
                live.routes[family].iter().copied().filter(|one| !own.contains(one)).collect();
            // DHCP may give an MTU, too.
            written.settings.extend(live.settings.get(MTU).map(|mtu| (MTU, mtu.clone())));
        }
    }
}

/// cloud-init has each card name its bond, as ifenslave allows. ifupdown2 releases every slave that the bond does not name (`addons/bond.py`).
fn merge_members(name: &str, written: &mut Interface, live: &Interface, links: &[Link]) {
    if live.kind(name) == Kind::Nic && written.option("bond-master").is_some() {
        written.is_auto = true;
        written.settings.retain(|key, _| !key.starts_with("bond-"));
        let is_of_bond = |line: &String| line.starts_with("bond-") || line.starts_with("bond_");
        written.custom_lines.iter_mut().for_each(|lines| lines.retain(|line| !is_of_bond(line)));
    }
    if live.members().iter().all(|member| written.members().contains(member)) {
        return;
    }
    let is_other = |member: &&str| links.iter().any(|link| link.is_named(member) && !is_of_machine(link));
    let members = live.members().into_iter().chain(written.members().into_iter().filter(is_other));
    let members = members.collect::<Vec<_>>().join(" ");
    let of_bond = live.settings.iter().filter(|(key, _)| key.starts_with("bond-") && **key != "bond-miimon");
    written.settings.extend(of_bond.map(|(key, value)| (*key, value.clone())));
    written.settings.insert(if live.kind(name) == Kind::Bond { SLAVES } else { PORTS }, members);
    if let Some(rate) = live.option("bond-lacp-rate").filter(|_| written.option("bond-lacp-rate").is_none()) {
        written.custom_lines[0].push(format!("bond-lacp-rate {rate}"));
    }
    written.normalise();
}
