//! The network as the kernel has it now (`ip -json`): links with what they are made of, their addresses, and routes. And files that
//! keep the names of network cards.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::Context;
use host::{Cmd, Node};
use ipnet::IpNet;
use serde_json::Value;

use super::keepalived;

const TIMEOUT: Duration = Duration::from_secs(20);

/// A network interface.
#[derive(Clone, Debug, Default)]
pub struct Link {
    /// Its name.
    pub name: String,
    /// Further names of it.
    pub altnames: Vec<String>,
    /// As in `bridge`; empty for hardware.
    pub kind: String,
    /// Its MAC address; empty where it is not Ethernet.
    pub mac: String,
    /// The MAC address that it was made with, which a bond may have replaced.
    pub own_mac: String,
    /// Longest packet.
    pub mtu: u32,
    /// Whether it is switched on.
    pub is_up: bool,
    /// The bond or bridge that it is part of.
    pub master: Option<String>,
    /// The link below a VLAN.
    pub parent: Option<String>,
    /// Settings of its kind, as the kernel names them.
    pub details: Value,
    /// Its lasting addresses: neither link-local nor temporary ones, nor that of the cluster's API.
    pub addresses: Vec<IpNet>,
    /// Those of them that DHCP or a router gave it for a time.
    pub leased: Vec<IpNet>,
}

/// A route of the main table that the kernel did not make for an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// Its destination; of prefix length 0 for a default route.
    pub to: IpNet,
    /// The next hop.
    pub via: Option<IpAddr>,
    /// The link.
    pub link: String,
    /// Of two to one destination, that with the lower one counts.
    pub metric: u64,
    /// Whether a router has advertised it, and will again.
    pub is_advertised: bool,
}

/// Something by which the kernel routes, and that a [`Route`] can't say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Special {
    /// What it is, for a person.
    pub text: String,
    /// The link that it leads over.
    pub link: Option<String>,
}

impl Link {
    /// Whether a cable ends in it: hardware, or the end of a virtual cable that no container runtime has named.
    pub fn is_card(&self) -> bool {
        let is_of_guest = ["veth", "fwln", "fwpr"].iter().any(|start| self.name.starts_with(start));
        !self.mac.is_empty() && (self.kind.is_empty() || self.kind == "veth" && !is_of_guest)
    }

    /// Whether this is one of its names.
    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || self.altnames.iter().any(|own| own == name)
    }

    /// Path and text of a file by which a card keeps its name under any kernel and systemd (systemd.link(5)). Pins of Proxmox VE's
    /// own tool, `50-pmx-…`, go before it.
    pub fn pin(&self) -> (String, String) {
        let Self { name, own_mac, .. } = self;
        // A bridge, bond or VLAN has its card's address, but another type.
        let text = format!(
            "# Written by sddc.pve: another kernel may name this card otherwise.\n[Match]\nMACAddress={own_mac}\nType=ether\n\n\
             [Link]\nName={name}\n"
        );
        (format!("/etc/systemd/network/50-sddc-pve-{name}.link"), text)
    }
}

/// All links but loopback.
pub fn links(node: &Node) -> anyhow::Result<Vec<Link>> {
    Ok(ip(node, &["-details", "address"])?.iter().filter_map(link).collect())
}

/// The routes of both families, the preferred ones first.
pub fn routes(node: &Node) -> anyhow::Result<Vec<Route>> {
    let mut found = Vec::new();
    for (family, default) in [("-4", "0.0.0.0/0"), ("-6", "::/0")] {
        found.extend(ip(node, &[family, "route"])?.iter().filter_map(|listed| route(listed, default)));
    }
    Ok(found)
}

/// Rules, routes of further tables, routes that reject, and those with several next hops.
pub fn specials(node: &Node) -> anyhow::Result<Vec<Special>> {
    let mut found = Vec::new();
    for family in ["-4", "-6"] {
        // A kernel without rules, or without the family, refuses the question.
        found.extend(ip(node, &[family, "rule"]).unwrap_or_default().iter().filter_map(special_rule));
        found.extend(ip(node, &[family, "route", "show", "table", "all"])?.iter().filter_map(special_route));
    }
    Ok(found)
}

/// The link and the next hop of packets to an address.
pub fn way_to(node: &Node, address: IpAddr) -> anyhow::Result<Option<(String, Option<IpAddr>)>> {
    let found = ip(node, &["route", "get", &address.to_string()])?;
    Ok(found.first().and_then(|way| Some((text(&way["dev"])?, parsed(&way["gateway"])))))
}

fn ip(node: &Node, words: &[&str]) -> anyhow::Result<Vec<Value>> {
    let cmd = Cmd::new("ip", ["-json"].iter().chain(words).copied(), TIMEOUT);
    let output = node.run_ok(&cmd)?.stdout;
    // Of a family that is switched off it prints nothing.
    let output = if output.trim().is_empty() { "[]" } else { &output };
    serde_json::from_str(output).with_context(|| format!("the output of {:?} is not as expected", cmd.line()))
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

fn parsed<T: std::str::FromStr>(value: &Value) -> Option<T> {
    value.as_str()?.parse().ok()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn link(listed: &Value) -> Option<Link> {
    let name = text(&listed["ifname"]).filter(|_| listed["link_type"] != "loopback")?;
    let info = &listed["linkinfo"];
    let mac = text(&listed["address"]).filter(|_| listed["link_type"] == "ether").unwrap_or_default();
    let is_lasting = |one: &&Value| {
        !["link", "host"].iter().any(|scope| one["scope"] == *scope)
            && one["temporary"] != true
            && one["label"] != keepalived::LABEL
    };
    let address =
        |one: &Value| IpNet::new(parsed(&one["local"])?, one["prefixlen"].as_u64()?.try_into().ok()?).ok();
    let lasting = || items(&listed["addr_info"]).filter(is_lasting);
    Some(Link {
        name,
        altnames: items(&listed["altnames"]).filter_map(text).collect(),
        kind: text(&info["info_kind"]).unwrap_or_default(),
        own_mac: text(&info["info_slave_data"]["perm_hwaddr"])
            .or_else(|| text(&listed["permaddr"]))
            .unwrap_or_else(|| mac.clone()),
        mac,
        mtu: listed["mtu"].as_u64().and_then(|mtu| mtu.try_into().ok()).unwrap_or_default(),
        is_up: items(&listed["flags"]).any(|flag| flag == "UP"),
        master: text(&listed["master"]),
        parent: text(&listed["link"]),
        details: info["info_data"].clone(),
        addresses: lasting().filter_map(address).collect(),
        leased: lasting().filter(|one| one["dynamic"] == true).filter_map(address).collect(),
    })
}

fn route(listed: &Value, default: &str) -> Option<Route> {
    // ifupdown2 marks its gateways as the kernel's, too.
    if listed["protocol"] == "kernel" && listed["gateway"].is_null() || listed["type"].is_string() {
        return None;
    }
    let to = listed["dst"].as_str().map(|to| if to == "default" { default } else { to })?;
    let to = to.parse().or_else(|_| to.parse::<IpAddr>().map(IpNet::from)).ok()?;
    let hop = items(&listed["nexthops"]).next().unwrap_or(listed);
    Some(Route {
        to,
        via: parsed(&hop["gateway"]),
        link: text(&hop["dev"])?,
        metric: listed["metric"].as_u64().unwrap_or(0),
        is_advertised: listed["protocol"] == "ra",
    })
}

fn special_rule(listed: &Value) -> Option<Special> {
    let (priority, table) = (listed["priority"].as_u64()?, listed["table"].as_str().unwrap_or("none"));
    let is_of_kernel = [(0, "local"), (32766, "main"), (32767, "default")].contains(&(priority, table));
    let text =
        format!("the rule {priority} from {} to table {table}", listed["src"].as_str().unwrap_or("all"));
    (!is_of_kernel).then_some(Special { text, link: None })
}

fn special_route(listed: &Value) -> Option<Special> {
    let (to, hops) = (listed["dst"].as_str()?, items(&listed["nexthops"]).count());
    let text = match (listed["table"].as_str().unwrap_or("main"), listed["type"].as_str()) {
        _ if listed["protocol"] == "ra" => return None,
        ("local", _) => return None,
        ("main", None | Some("unicast")) if hops < 2 => return None,
        ("main", None | Some("unicast")) => format!("the further next hops to {to}"),
        ("main", Some(kind)) => format!("the {kind} route to {to}"),
        (table, _) => format!("the route to {to} in table {table}"),
    };
    Some(Special { text, link: self::text(&listed["dev"]).filter(|link| link != "lo") })
}
