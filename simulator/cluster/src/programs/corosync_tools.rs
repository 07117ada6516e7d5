//! The command line tools of corosync 3.1.

use std::collections::BTreeMap;
use std::time::Duration;

use pve_lab::listings;

use super::{Ran, fail, output, print};
use crate::node::corosync::{Corosync, Peer};
use crate::process::Process;
use crate::world::World;

pub fn run(process: &Process, program: &str, args: &[&str]) -> Ran {
    let node = process.node;
    if (program, args) == ("corosync-cfgtool", &["-R"]) {
        drop(process.effect("corosync-cfgtool -R".to_owned())?);
        process.wait_for(Duration::from_secs(10), move |world| !world.is_ring_stalled(node))?;
    }
    let mut world = process.enter()?;
    let Some(corosync) = world.corosync(node) else { return fail(1, connection_error(program)) };
    match (program, args) {
        // The exit code does not show whether the reload was refused (corosync-cfgtool.c, `reload_config_do`).
        ("corosync-cfgtool", ["-R"]) => Ok(Some(if world.reload_corosync(node) {
            output(0, "Reloading corosync.conf...\nDone\n", "")
        } else {
            output(
                0,
                "Reloading corosync.conf...\n",
                "Could not reload configuration. Error CS_ERR_INVALID_PARAM\n",
            )
        })),
        ("corosync-cfgtool", ["-s"]) => print(&link_status(&world, node, corosync)),
        ("corosync-cmapctl", ["runtime.members", "nodelist.node"]) => {
            print(&(member_keys(corosync) + &node_list_keys(corosync)))
        }
        ("corosync-cmapctl", ["-g", key @ "runtime.votequorum.this_node_id"]) => {
            print(&format!("{key} (u32) = {}\n", corosync.own.id))
        }
        ("corosync-cpgtool", []) => print(&process_groups(&world, node)),
        ("corosync-cmapctl", ["-m", "stats", "stats.knet."]) => print(""),
        ("corosync-quorumtool", ["-s"]) => Ok(Some(output(
            if world.is_quorate(node) { 0 } else { 2 },
            &quorum_status(&world, node, corosync),
            "",
        ))),
        _ => Ok(None),
    }
}

fn connection_error(program: &str) -> &'static str {
    match program {
        "corosync-cmapctl" => "Failed to initialize the cmap API. Error CS_ERR_LIBRARY\n",
        "corosync-cfgtool" | "corosync-cpgtool" => {
            "Could not initialize corosync configuration API error 2\n"
        }
        _ => "Cannot initialize CMAP service\n",
    }
}

fn process_groups(world: &World, node: usize) -> String {
    let entry = |member: usize| listings::GroupMember {
        id: world.corosync(member).map_or(0, |corosync| corosync.own.id.into()),
        address: world.nodes[member].addresses[0].to_string(),
        has_stopped: world.is_outside_database_group(member),
    };
    listings::process_groups(&world.pmxcfs_group(node).into_iter().map(entry).collect::<Vec<_>>())
}

fn quorum_status(world: &World, node: usize, corosync: &Corosync) -> String {
    let votes = world.votes(node);
    let mut members: Vec<_> = corosync.ring.iter().map(|member| &corosync.peers[member].member).collect();
    members.sort_by_key(|member| member.id);
    let (quorate, blocked, flags) =
        if world.is_quorate(node) { ("Yes", " ", "Quorate ") } else { ("No", "Activity blocked", "") };
    let rows: String = members
        .iter()
        .map(|member| {
            let marker = if member.id == corosync.own.id { " (local)" } else { "" };
            format!("{:>10} {:>10} {}{marker}\n", member.id, member.votes, member.name)
        })
        .collect();
    format!(
        "Quorum information\n------------------\nDate:             Sun Nov 22 15:07:12 2026\n\
         Quorum provider:  corosync_votequorum\nNodes:            {}\nNode ID:          {}\nRing ID:          {}.{:x}\n\
         Quorate:          {quorate}\n\nVotequorum information\n----------------------\nExpected votes:   {expected}\n\
         Highest expected: {expected}\nTotal votes:      {}\nQuorum:           {} {blocked}\nFlags:            {flags}\n\n\
         Membership information\n----------------------\n    Nodeid      Votes Name\n{rows}",
        members.len(),
        corosync.own.id,
        members[0].id,
        corosync.ring_number,
        votes.total,
        votes.quorum(),
        expected = votes.expected,
    )
}

fn link_status(world: &World, node: usize, corosync: &Corosync) -> String {
    let mut members = corosync.config.members.clone();
    members.sort_by_key(|member| member.id);
    let mut text = format!("Local node ID {}, transport knet\n", corosync.own.id);
    for (number, address) in &corosync.own.links {
        text += &format!("LINK ID {number} udp\n\taddr\t= {address}\n\tstatus:\n");
        for member in &members {
            let is_connected = |other: usize| {
                world.corosync(other).is_some_and(|it| it.own.id == member.id)
                    && world.is_link_up(node, other, *number)
            };
            let state = match member.id == corosync.own.id {
                true => "localhost",
                false if (0..world.nodes.len()).any(is_connected) => "connected",
                false => "disconnected",
            };
            text += &format!("\t\tnodeid: {:>10}:\t{state}\n", member.id);
        }
    }
    text
}

fn member_keys(corosync: &Corosync) -> String {
    // A node that has joined replaces one that has left with the same ID.
    let mut peers: Vec<_> =
        corosync.peers.iter().map(|(node, peer)| (corosync.ring.contains(node), peer)).collect();
    peers.sort_by_key(|(is_joined, _)| *is_joined);
    let by_id: BTreeMap<_, _> = peers.into_iter().map(|entry| (entry.1.member.id, entry)).collect();
    by_id
        .into_values()
        .map(|(is_joined, Peer { member, config_version, join_count })| {
            let addresses: String =
                member.links.iter().map(|(number, ip)| format!("r({number}) ip({ip}) ")).collect();
            let (key, status) =
                (format!("runtime.members.{}", member.id), if is_joined { "joined" } else { "left" });
            format!(
                "{key}.config_version (u64) = {config_version}\n{key}.ip (str) = {addresses}\n\
             {key}.join_count (u32) = {join_count}\n{key}.status (str) = {status}\n"
            )
        })
        .collect::<String>()
}

fn node_list_keys(corosync: &Corosync) -> String {
    let mut text = String::new();
    for (position, member) in corosync.config.members.iter().enumerate() {
        let key = format!("nodelist.node.{position}");
        text += &format!("{key}.name (str) = {}\n{key}.nodeid (u32) = {}\n", member.name, member.id);
        text += &format!("{key}.quorum_votes (u32) = {}\n", member.votes);
        for (number, address) in &member.links {
            text += &format!("{key}.ring{number}_addr (str) = {address}\n");
        }
    }
    text
}
