//! The kernel's current network state (`ip -json`): links with their members and addresses, and routes. Also renders
//! the link files that pin NIC names.

use std::collections::BTreeMap;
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
    /// The interface name.
    pub name: String,
    /// The alternative names of the interface.
    pub altnames: Vec<String>,
    /// The link type, such as `bridge`; empty for hardware.
    pub kind: String,
    /// The current MAC address; empty if the link is not Ethernet.
    pub mac: String,
    /// The permanent MAC address, which a bond may have overridden.
    pub permanent_mac: String,
    /// The maximum transmission unit, in bytes.
    pub mtu: u32,
    /// Whether the link is administratively up.
    pub is_up: bool,
    /// The bond or bridge that the link belongs to.
    pub master: Option<String>,
    /// The link on which a VLAN is built.
    pub parent: Option<String>,
    /// The settings that are specific to the link type, under the kernel's names.
    pub details: Value,
    /// The link's addresses, excluding link-local and temporary ones and the cluster's floating API address.
    pub addresses: Vec<IpNet>,
    /// The subset of `addresses` that was assigned for a limited time, by DHCP or a router advertisement.
    pub leased: Vec<IpNet>,
}

/// A route in the main table, other than those that the kernel creates for an address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The destination. Its prefix length is 0 for a default route.
    pub destination: IpNet,
    /// The next hop.
    pub via: Option<IpAddr>,
    /// The name of the outgoing link.
    pub link: String,
    /// The metric. Of two routes to the same destination, the one with the lower metric is used.
    pub metric: u64,
    /// Whether the route comes from a router advertisement, and will therefore be learned again.
    pub is_advertised: bool,
}

/// A routing rule or route that a [`Route`] cannot represent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdvancedRouting {
    /// A description for use in messages.
    pub text: String,
    /// The outgoing link, if there is one.
    pub link: Option<String>,
}

impl Link {
    /// Whether the link is a NIC: either hardware, or a veth device that does not belong to a guest.
    pub fn is_nic(&self) -> bool {
        let belongs_to_guest = ["veth", "fwln", "fwpr"].iter().any(|prefix| self.name.starts_with(prefix));
        !self.mac.is_empty() && (self.kind.is_empty() || self.kind == "veth" && !belongs_to_guest)
    }

    /// Whether `name` is the link's name or one of its alternative names.
    pub fn is_named(&self, name: &str) -> bool {
        self.name == name || self.altnames.iter().any(|altname| altname == name)
    }

    /// Returns the path and content of a link file that keeps the NIC's name under any kernel and systemd version
    /// (systemd.link(5)). The files of Proxmox VE's own pinning tool, `50-pmx-…`, take precedence over it.
    pub fn pin_file(&self) -> (String, String) {
        let Self { name, permanent_mac, .. } = self;
        // A bridge, bond or VLAN has the same MAC address as its NIC, so the file must also match on the type.
        let text = format!(
            "# Written by sddc.pve: another kernel may name this card otherwise.\n[Match]\nMACAddress={permanent_mac}\nType=ether\n\n\
             [Link]\nName={name}\n"
        );
        (format!("/etc/systemd/network/50-sddc-pve-{name}.link"), text)
    }
}

/// Lists all links except loopback.
pub fn links(node: &Node) -> anyhow::Result<Vec<Link>> {
    Ok(ip(node, &["-details", "address"])?.iter().filter_map(parse_link).collect())
}

/// Maps each name and alternative name to its link, for callers that need many lookups.
pub fn by_name(links: &[Link]) -> BTreeMap<&str, &Link> {
    let mut map = BTreeMap::new();
    for link in links {
        map.extend(link.altnames.iter().chain([&link.name]).map(|name| (name.as_str(), link)));
    }
    map
}

/// Lists the IPv4 and IPv6 routes, with the preferred ones first.
pub fn routes(node: &Node) -> anyhow::Result<Vec<Route>> {
    let mut main_routes = Vec::new();
    for (family, default_destination) in [("-4", "0.0.0.0/0"), ("-6", "::/0")] {
        main_routes.extend(
            ip(node, &[family, "route"])?.iter().filter_map(|entry| parse_route(entry, default_destination)),
        );
    }
    Ok(main_routes)
}

/// Lists routing rules, routes in other tables, reject routes and routes with several next hops.
pub fn advanced_routing(node: &Node) -> anyhow::Result<Vec<AdvancedRouting>> {
    let mut routing_entries = Vec::new();
    for family in ["-4", "-6"] {
        // The query fails if the kernel does not support rules or this address family.
        routing_entries
            .extend(ip(node, &[family, "rule"]).unwrap_or_default().iter().filter_map(parse_advanced_rule));
        routing_entries.extend(
            ip(node, &[family, "route", "show", "table", "all"])?.iter().filter_map(parse_advanced_route),
        );
    }
    Ok(routing_entries)
}

/// Returns the outgoing link and the next hop for packets to an address.
pub fn next_hop_to(node: &Node, address: IpAddr) -> anyhow::Result<Option<(String, Option<IpAddr>)>> {
    let entries = ip(node, &["route", "get", &address.to_string()])?;
    Ok(entries.first().and_then(|entry| Some((text(&entry["dev"])?, parse_value(&entry["gateway"])))))
}

/// Returns the interface and the source address of the packets that this node sends to an address.
pub fn source_towards(node: &Node, address: IpAddr) -> anyhow::Result<(String, IpAddr)> {
    let entries = ip(node, &["route", "get", &address.to_string()])?;
    let source =
        entries.first().and_then(|entry| Some((text(&entry["dev"])?, parse_value(&entry["prefsrc"])?)));
    source.with_context(|| format!("the route to {address} has no source address"))
}

fn ip(node: &Node, args: &[&str]) -> anyhow::Result<Vec<Value>> {
    let cmd = Cmd::new("ip", ["-json"].iter().chain(args).copied(), TIMEOUT);
    let output = node.run_ok(&cmd)?.stdout;
    // `ip` prints nothing for an address family that is disabled.
    let output = if output.trim().is_empty() { "[]" } else { &output };
    serde_json::from_str(output).with_context(|| format!("cannot parse the output of {:?}", cmd.line()))
}

fn text(value: &Value) -> Option<String> {
    value.as_str().map(str::to_owned)
}

fn parse_value<T: std::str::FromStr>(value: &Value) -> Option<T> {
    value.as_str()?.parse().ok()
}

fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

fn parse_link(entry: &Value) -> Option<Link> {
    let name = text(&entry["ifname"]).filter(|_| entry["link_type"] != "loopback")?;
    let info = &entry["linkinfo"];
    let mac = text(&entry["address"]).filter(|_| entry["link_type"] == "ether").unwrap_or_default();
    let is_stable = |addr_info: &&Value| {
        !["link", "host"].iter().any(|scope| addr_info["scope"] == *scope)
            && addr_info["temporary"] != true
            && addr_info["label"] != keepalived::LABEL
    };
    let address = |addr_info: &Value| {
        IpNet::new(parse_value(&addr_info["local"])?, addr_info["prefixlen"].as_u64()?.try_into().ok()?).ok()
    };
    let stable = || items(&entry["addr_info"]).filter(is_stable);
    Some(Link {
        name,
        altnames: items(&entry["altnames"]).filter_map(text).collect(),
        kind: text(&info["info_kind"]).unwrap_or_default(),
        permanent_mac: text(&info["info_slave_data"]["perm_hwaddr"])
            .or_else(|| text(&entry["permaddr"]))
            .unwrap_or_else(|| mac.clone()),
        mac,
        mtu: entry["mtu"].as_u64().and_then(|mtu| mtu.try_into().ok()).unwrap_or_default(),
        is_up: items(&entry["flags"]).any(|flag| flag == "UP"),
        master: text(&entry["master"]),
        parent: text(&entry["link"]),
        details: info["info_data"].clone(),
        addresses: stable().filter_map(address).collect(),
        leased: stable().filter(|addr_info| addr_info["dynamic"] == true).filter_map(address).collect(),
    })
}

fn parse_route(entry: &Value, default_destination: &str) -> Option<Route> {
    // ifupdown2 also marks its gateway routes with the protocol `kernel`.
    if entry["protocol"] == "kernel" && entry["gateway"].is_null() || entry["type"].is_string() {
        return None;
    }
    let destination = entry["dst"]
        .as_str()
        .map(|destination| if destination == "default" { default_destination } else { destination })?;
    let destination = destination.parse().or_else(|_| destination.parse::<IpAddr>().map(IpNet::from)).ok()?;
    let hop = items(&entry["nexthops"]).next().unwrap_or(entry);
    Some(Route {
        destination,
        via: parse_value(&hop["gateway"]),
        link: text(&hop["dev"])?,
        metric: entry["metric"].as_u64().unwrap_or(0),
        is_advertised: entry["protocol"] == "ra",
    })
}

fn parse_advanced_rule(entry: &Value) -> Option<AdvancedRouting> {
    let (priority, table) = (entry["priority"].as_u64()?, entry["table"].as_str().unwrap_or("none"));
    let is_default_rule = [(0, "local"), (32766, "main"), (32767, "default")].contains(&(priority, table));
    let text =
        format!("the rule {priority} from {} to table {table}", entry["src"].as_str().unwrap_or("all"));
    (!is_default_rule).then_some(AdvancedRouting { text, link: None })
}

fn parse_advanced_route(entry: &Value) -> Option<AdvancedRouting> {
    let (destination, hops) = (entry["dst"].as_str()?, items(&entry["nexthops"]).count());
    let text = match (entry["table"].as_str().unwrap_or("main"), entry["type"].as_str()) {
        _ if entry["protocol"] == "ra" => return None,
        ("local", _) => return None,
        ("main", None | Some("unicast")) if hops < 2 => return None,
        ("main", None | Some("unicast")) => format!("the additional next hops to {destination}"),
        ("main", Some(kind)) => format!("the {kind} route to {destination}"),
        (table, _) => format!("the route to {destination} in table {table}"),
    };
    Some(AdvancedRouting { text, link: self::text(&entry["dev"]).filter(|link| link != "lo") })
}
