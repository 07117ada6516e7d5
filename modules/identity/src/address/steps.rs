//! The steps of a move that other modules do not cover. Each returns what it changed, and can be repeated.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::ensure;
use host::{Deadline, Node, Progress};
use preparation::prepare::AddressChange;
use tools::{member_ssh, pve_firewall, sdn, services};

use super::firewall::{self, Stage};
use super::{Move, Record, files, inspect, vxlan};
use crate::edit::{self, Edit};
use crate::members;
use crate::record::{self, ADDRESS_CHANGES};

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);
const RESTART_TIMEOUT: Duration = Duration::from_secs(120);

/// Records the moves, and lets the firewall accept the new addresses too.
pub fn begin(node: &Node, record: &Record, deadline: Deadline) -> anyhow::Result<Vec<String>> {
    let is_new = record::write(node, ADDRESS_CHANGES, record)?;
    let mut changed = edit::apply_all(node, &firewall::edits(node, &record.moves, Stage::Both)?, deadline)?;
    changed.extend(is_new.then(|| ADDRESS_CHANGES.to_owned()));
    Ok(changed)
}

/// Fails unless this node can log in at the new address of every other member, as a migration does, its own new
/// gateway responds, and its firewall accepts the VXLAN tunnels from the new addresses.
pub fn verify(node: &Node, own_name: &str, moves: &[Move], gateway: Option<IpAddr>) -> anyhow::Result<()> {
    // pve-firewall may not have loaded the new rules yet.
    let deadline = Deadline::after(node, pve_firewall::LOAD_TIMEOUT);
    for Move { node: name, to, .. } in moves {
        if name == own_name {
            let Some(gateway) = gateway else { continue };
            ensure!(
                inspect::responds(node, &to.interface, gateway)?,
                "the gateway {gateway} does not respond on {} of {name}: correct pve_new_gateway or the network",
                to.interface
            );
            continue;
        }
        let description =
            format!("{own_name} to log in to {name} at {} (check the routes and firewalls)", to.ip);
        deadline.wait(node, &description, Duration::from_secs(1), || {
            Ok(match member_ssh::run_at(node, name, &to.ip.to_string(), &["true"], TOOL_TIMEOUT) {
                Ok(output) if output.is_success() => Progress::Done(()),
                Ok(output) => Progress::Pending(output.tail()),
                Err(error) => Progress::Pending(format!("{error:#}")),
            })
        })?;
    }
    let description = format!("{own_name} to accept the VXLAN tunnels from the new addresses");
    deadline.wait(node, &description, Duration::from_secs(1), || {
        Ok(vxlan::blocked_peer(node, moves)?.map_or(Progress::Done(()), Progress::Pending))
    })
}

/// Replaces the old addresses in this node's files. If the node itself moves, makes it announce its new address, and
/// renews its certificate.
pub fn switch(
    node: &Node,
    cluster_name: &str,
    own_name: &str,
    moves: &[Move],
    deadline: Deadline,
) -> anyhow::Result<Vec<String>> {
    let own_move = moves.iter().find(|change| change.node == own_name);
    let announced = member_ssh::address(node, own_name)?;
    let restart = own_move.filter(|change| announced.parse() != Ok(change.to.ip));
    if restart.is_some() {
        let is_armed = observe::gather::is_ha_active(node, own_name)?;
        ensure!(
            !is_armed,
            "HA has been armed again, and would fence {own_name} if pve-cluster failed: run this again"
        );
        let activities = members::activities(node, own_name, "")?;
        ensure!(activities.is_empty(), "{}", activities.join("; "));
    }
    let mut edits = files::edits(node, moves)?;
    edits.push(Edit::new(sdn::GENERATED, |text| vxlan::with_new_peers(text, moves)));
    let mut changed = edit::apply_all(node, &edits, deadline)?;
    if let Some(change) = own_move {
        vxlan::move_own_end(node, change.to.ip)?;
    }
    changed.extend(redirect_tunnels(node, own_name, moves)?);
    if let Some(Move { to, .. }) = restart {
        AddressChange { from: announced, to: to.ip.to_string(), obstacle: None }.apply(node, deadline)?;
        changed.push("the address that pmxcfs announces".to_owned());
    }
    // An interrupted run may have edited the file without restarting the services. A reload keeps their sockets.
    let settings = edit::read(node, files::PROXY_SETTINGS)?.unwrap_or_default();
    if moves
        .iter()
        .any(|change| formats::text::addresses(&settings).iter().any(|it| it.addr() == change.to.ip))
    {
        services::systemctl(node, &["try-restart", "pveproxy", "spiceproxy"], RESTART_TIMEOUT)?;
    }
    if own_move.is_some() {
        changed.extend(
            members::renew_certificate(node, cluster_name, deadline)?.then(|| "the certificate".to_owned()),
        );
        // The daemon determines the local network only once. Unlike a restart, a reload keeps the rules in place.
        if pve_firewall::is_enabled(node)? {
            services::systemctl(node, &["try-reload-or-restart", "pve-firewall"], RESTART_TIMEOUT)?;
        }
    }
    Ok(changed)
}

/// Makes this node's VXLAN tunnels stop using the old addresses. A peer can send from its old address for as long as it
/// has it, so this is repeated after each removal.
pub fn redirect_tunnels(node: &Node, own_name: &str, moves: &[Move]) -> anyhow::Result<Vec<String>> {
    Ok(Vec::from_iter(
        vxlan::redirect(node, own_name, moves)?.then(|| "the peers of the VXLAN tunnels".to_owned()),
    ))
}

/// Describes how far this node has come. The text is the same for all nodes that have come equally far.
pub fn describe_progress(node: &Node, own_name: &str, moves: &[Move]) -> anyhow::Result<&'static str> {
    let Some(Move { from, to, .. }) = moves.iter().find(|change| change.node == own_name) else {
        return Ok("no address change in progress");
    };
    let assigned = tools::network::addresses(node, TOOL_TIMEOUT)?;
    Ok(match [from, to].map(|wanted| assigned.iter().any(|it| it.address.parse() == Ok(wanted.ip))) {
        [true, true] if member_ssh::address(node, own_name)?.parse() == Ok(to.ip) => {
            "both addresses, the new one in use"
        }
        [true, true] => "both addresses, the old one in use",
        [true, false] => "only the old address",
        [false, true] => "only the new address",
        [false, false] => "neither address",
    })
}

/// Removes the old addresses from the firewall's configuration, or the new ones if the moves are cancelled. Then removes
/// the record.
pub fn end(
    node: &Node,
    moves: &[Move],
    is_cancelled: bool,
    deadline: Deadline,
) -> anyhow::Result<Vec<String>> {
    let stage = if is_cancelled { Stage::OldOnly } else { Stage::NewOnly };
    let mut changed = edit::apply_all(node, &firewall::edits(node, moves, stage)?, deadline)?;
    changed.extend(
        record::write(node, ADDRESS_CHANGES, &Record::default())?.then(|| ADDRESS_CHANGES.to_owned()),
    );
    Ok(changed)
}
