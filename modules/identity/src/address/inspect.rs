//! Determines what the moves mean for this node: whether anything prevents them, and which files change. Changes nothing.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use formats::corosync_conf::{LOCAL_CONF, SHARED_CONF};
use formats::hosts_file;
use formats::interfaces::FILE;
use host::{Cmd, Deadline, Node, Progress, RunError};
use machines::network::{self, consumers, files as network_files, snat};
use serde_json::Value;
use tools::{ceph, sdn};

use super::firewall::{self, Stage};
use super::interfaces::{self, Stages};
use super::{Move, files, vxlan};
use crate::edit::{self, Edit, Preview};
use crate::members::{self, Members};
use crate::mentions::{self, Search};
use formats::text;

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
const KEEPALIVED_CONF: &str = "/etc/keepalived/sddc-pve.conf";
/// The local files that the steps for the links and the firewall ports rewrite.
const REGENERATED: [&str; 3] = [LOCAL_CONF, SHARED_CONF, "/etc/systemd/system/sddc-pve-firewall.service"];

/// The result of inspecting one node.
#[derive(Default)]
pub struct Inspection {
    /// The reasons to refuse the run.
    pub problems: Vec<String>,
    /// The settings of this node's interfaces, which are empty unless it moves.
    pub stages: Stages,
    pub previews: Vec<Preview>,
    /// The rows of the report on where the old addresses are mentioned.
    pub mentions: Vec<String>,
    /// Whether this node has VXLAN tunnels.
    pub has_tunnels: bool,
}

/// Inspects this node. `gateway` is its requested gateway.
pub fn inspect(
    node: &Node,
    own_name: &str,
    members: &Members,
    moves: &[Move],
    gateway: Option<IpAddr>,
) -> anyhow::Result<Inspection> {
    let mut inspection =
        Inspection { problems: members::activities(node, own_name, "links")?, ..Inspection::default() };
    let (own_move, is_first) =
        (moves.iter().find(|change| change.node == own_name), members.is_first(own_name));
    let snat_rules = own_move.map(|change| moved_snat_rules(node, change)).transpose()?.unwrap_or_default();
    let mut edits = files::edits(node, moves)?;
    edits.extend(firewall::edits(node, moves, Stage::NewOnly)?);
    edits.retain(|edit| is_first || !edit::is_shared(&edit.path));
    edits.push(Edit::new(sdn::GENERATED, |text| {
        snat::with_rules(&vxlan::with_new_peers(text, moves), &snat_rules)
    }));
    inspection.previews = edit::preview_all(node, &edits)?;
    inspection.problems.extend(members::sdn_lock_problem(node, &inspection.previews));
    inspection.has_tunnels = vxlan::is_used(node)?;
    // The text stays empty if the node's own lines cannot be changed, which is a problem of its own.
    let (mut old_gateway, mut future_interfaces) = (None, String::new());
    if let Some(change) = own_move {
        let file = network_files::parse_with_sourced(node, &network_files::read(node, FILE)?.0)?;
        old_gateway =
            interfaces::current_gateway(&file, change).filter(|old| gateway.is_some_and(|new| new != *old));
        match interfaces::stages(&file, change, gateway)
            .and_then(|stages| Ok((preview(node, own_name, &stages)?, stages)))
        {
            Ok((preview, stages)) => {
                future_interfaces.clone_from(&preview.after);
                inspection.previews.push(preview);
                inspection.stages = stages;
            }
            Err(error) => inspection.problems.push(format!("{error:#}")),
        }
        inspection.problems.extend(own_problems(node, members, change)?);
    } else {
        future_interfaces = network_files::read(node, FILE)?.0;
    }
    let old_addresses: Vec<_> = moves.iter().map(|change| change.from.ip).collect();
    inspection.problems.extend(consumers::address_problems(node, &future_interfaces, &old_addresses, true)?);
    if is_first {
        let datacenter = edit::read(node, files::DATACENTER)?.unwrap_or_default();
        let facts = members.list.iter().map(|member| &member.facts);
        inspection.problems.extend(files::transfer_network_problem(&datacenter, moves, facts));
    }
    let is_mention = |line: &str| {
        let is_old = |found: &ipnet::IpNet| {
            Some(found.addr()) == old_gateway || moves.iter().any(|it| it.is_affected(found))
        };
        !line.ends_with(firewall::MARKER) && text::addresses(line).iter().any(is_old)
    };
    let regenerated = REGENERATED.map(str::to_owned);
    let search = Search {
        is_mention: &is_mention,
        previews: &inspection.previews,
        regenerated: &regenerated,
        includes_shared: is_first,
    };
    inspection.mentions = search.rows(node)?;
    if let Some(change) = own_move {
        let custom = members::custom_certificate(node, own_name, &change.to.ip.to_string());
        let mut effects = vec![
            mentions::changed(&format!("{}, a copy of the previous file", network_files::BACKUP)),
            mentions::restarted(&["pve-cluster", "pvefw-logger"]),
        ];
        effects.extend(custom.is_none().then(|| members::renewed_certificate(own_name)));
        inspection.mentions.splice(..0, effects);
        inspection.mentions.extend(custom);
        inspection.mentions.extend(servers_that_know(node, members, moves, change)?);
    }
    let rule_rows = snat_rules.iter().map(|rule| {
        mentions::changed(&format!(
            "the SNAT rule for {}; its guests must open their outside connections again",
            rule.subnet
        ))
    });
    inspection.mentions.splice(..0, rule_rows);
    Ok(inspection)
}

/// Returns the SNAT rules of SDN that use the old address, as they will be.
fn moved_snat_rules(node: &Node, Move { from, to, .. }: &Move) -> anyhow::Result<Vec<snat::Rule>> {
    let rules = snat::rules(node)?.into_iter().filter(|rule| rule.source == from.ip);
    Ok(rules.map(|rule| snat::Rule { interface: to.interface.clone(), source: to.ip, ..rule }).collect())
}

/// Returns the interfaces file after the move. Fails if `pve_network` would refuse to remove the old address.
fn preview(node: &Node, own_name: &str, stages: &Stages) -> anyhow::Result<Preview> {
    let desired: Vec<_> = serde_json::from_value(Value::from(stages.new_only.clone()))?;
    let change = network::preview_move(node, &desired).map_err(|error| error.context(own_name.to_owned()))?;
    Ok(Preview { path: FILE.to_owned(), before: change.text, after: change.edited })
}

/// Returns the reasons why this node cannot move.
fn own_problems(node: &Node, members: &Members, change: &Move) -> anyhow::Result<Vec<String>> {
    let Move { node: name, from, to, .. } = change;
    let mut problems = Vec::new();
    let listed = hosts_file::addresses(&edit::read(node, "/etc/hosts")?.unwrap_or_default(), name);
    if !listed.iter().any(|address| [Ok(from.ip), Ok(to.ip)].contains(&address.parse())) {
        problems.push(format!(
            "/etc/hosts of {name} does not list that name for {}: add it, or run sddc.pve.site",
            from.ip
        ));
    }
    let has_address = members.list.iter().any(|member| member.facts.has_address(&to.ip.to_string()));
    if !has_address && responds(node, &to.interface, to.ip)? {
        problems.push(format!("another host responds at {}: choose an unused address for {name}", to.ip));
    }
    let daemons = ceph::local_daemons(node)?;
    if !daemons.is_empty() && ceph::conf(node)?.may_bind(from.ip) {
        problems.push(format!(
            "the Ceph daemons of {name} ({}) are bound to {}: move Ceph to a separate network, or remove them from this \
             node first",
            daemons.join(", "),
            from.ip
        ));
    }
    if text::addresses(&edit::read(node, KEEPALIVED_CONF)?.unwrap_or_default())
        .iter()
        .any(|it| it.addr() == from.ip)
    {
        problems.push(format!(
            "the cluster's API address depends on {} of {name}: run sddc.pve.datacenter with pve_api_address=absent, and \
             set that address up again afterwards",
            from.ip
        ));
    }
    Ok(problems)
}

/// Returns a row for each server outside the cluster that may only accept the old address.
fn servers_that_know(
    node: &Node,
    members: &Members,
    moves: &[Move],
    change: &Move,
) -> anyhow::Result<Vec<String>> {
    let mounts = node.read("/proc/mounts")?.unwrap_or_default();
    let is_network_mount =
        |mount: &&str| text::addresses(mount).iter().any(|it| change.from.cidr().contains(&it.addr()));
    let shares = mounts.lines().filter(is_network_mount).filter_map(|mount| mount.split(' ').next());
    let servers = shares.map(|share| format!("the server of {share}"));
    let servers =
        servers.chain(members.cluster.qdevice_host.iter().map(|host| format!("the QNetd host {host}")));
    let is_member = |peer: IpAddr| {
        members.list.iter().any(|member| member.facts.has_address(&peer.to_string()))
            || moves.iter().any(|it| it.to.ip == peer)
    };
    let peers = vxlan::outside_peers(node, change, is_member)?;
    let servers = servers.chain(peers.iter().map(|peer| format!("the VXLAN peer {peer}")));
    let row = |server| {
        mentions::left_to_administrator(&format!("{server} must accept {} before the run", change.to.ip))
    };
    Ok(servers.map(row).collect())
}

/// Whether a host has this address. A host that drops all packets still answers ARP or neighbour discovery.
pub fn responds(node: &Node, interface: &str, address: IpAddr) -> anyhow::Result<bool> {
    let text = address.to_string();
    // `-r` bypasses the routing table, so this also works for a network in which the node has no address yet.
    match node.run(&Cmd::new(
        "ping",
        ["-n", "-r", "-c", "1", "-W", "1", "-I", interface, &text],
        TOOL_TIMEOUT,
    )) {
        Ok(output) if output.is_success() => return Ok(true),
        Ok(_) | Err(RunError::NotFound { .. }) => {}
        Err(error) => return Err(error.into()),
    }
    if node.connect(SocketAddr::new(address, 22), Duration::from_secs(1)).is_ok() {
        return Ok(true);
    }
    let description = format!("the kernel to verify its neighbour entry for {address}");
    Deadline::after(node, 2 * TOOL_TIMEOUT).wait(node, &description, Duration::from_millis(500), || {
        let output = node.run_ok(&Cmd::new("ip", ["-json", "neighbour"], TOOL_TIMEOUT))?;
        let neighbours: Vec<Value> = serde_json::from_str(&output.stdout)?;
        let entry =
            neighbours.iter().find(|entry| entry["dst"] == text.as_str() && entry["dev"] == interface);
        Ok(match entry.and_then(|entry| entry["state"][0].as_str()) {
            // The entry is left from a host that may no longer have the address.
            Some(state @ ("DELAY" | "PROBE")) => Progress::Pending(state.to_owned()),
            state => Progress::Done(state == Some("REACHABLE")),
        })
    })
}
