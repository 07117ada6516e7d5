//! The command line tools of corosync 3.1.

use std::time::Duration;

use super::{Ran, fail, output, print};
use crate::node::corosync::Corosync;
use crate::process::Process;
use crate::world::World;

pub fn run(process: &Process, program: &str, args: &[&str]) -> Ran {
    let node = process.node;
    if (program, args) == ("corosync-cfgtool", &["-R"]) {
        drop(process.effect("corosync-cfgtool -R".to_owned())?);
        process.wait_for(Duration::from_secs(10), move |world| !world.is_ring_stalled(node))?;
        process.enter()?.reload_corosync(node);
    }
    let world = process.enter()?;
    let Some(corosync) = world.corosync(node) else { return fail(1, "Cannot initialize CMAP service\n") };
    match (program, args) {
        ("corosync-cfgtool", ["-R"]) => print("Reloading corosync.conf...\nDone\n"),
        ("corosync-cfgtool", ["-s"]) => print(&link_status(&world, node, corosync)),
        ("corosync-cmapctl", ["runtime.members", "nodelist.node"]) => {
            print(&loaded_configuration(&world, corosync))
        }
        ("corosync-cmapctl", ["-m", "stats", "stats.knet."]) => print(""),
        ("corosync-quorumtool", ["-s"]) => Ok(Some(output(
            if world.is_quorate(node) { 0 } else { 2 },
            &quorum_status(&world, node, corosync),
            "",
        ))),
        _ => Ok(None),
    }
}

fn ring_members<'w>(world: &'w World, corosync: &Corosync) -> Vec<&'w Corosync> {
    let mut members = Vec::from_iter(corosync.ring.iter().filter_map(|member| world.corosync(*member)));
    members.sort_by_key(|member| member.own.id);
    members
}

fn quorum_status(world: &World, node: usize, corosync: &Corosync) -> String {
    let (votes, members) = (world.votes(node), ring_members(world, corosync));
    let (quorate, blocked, flags) =
        if world.is_quorate(node) { ("Yes", " ", "Quorate ") } else { ("No", "Activity blocked", "") };
    let rows = String::from_iter(members.iter().map(|member| {
        let marker = if member.own.id == corosync.own.id { " (local)" } else { "" };
        format!("{:>10} {:>10} {}{marker}\n", member.own.id, member.own.votes, member.own.name)
    }));
    format!(
        "Quorum information\n------------------\nDate:             Sun Nov 22 15:07:12 2026\n\
         Quorum provider:  corosync_votequorum\nNodes:            {}\nNode ID:          {}\nRing ID:          {}.{:x}\n\
         Quorate:          {quorate}\n\nVotequorum information\n----------------------\nExpected votes:   {expected}\n\
         Highest expected: {expected}\nTotal votes:      {}\nQuorum:           {} {blocked}\nFlags:            {flags}\n\n\
         Membership information\n----------------------\n    Nodeid      Votes Name\n{rows}",
        members.len(),
        corosync.own.id,
        members[0].own.id,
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
            let state = match world.nodes.iter().position(|other| other.name == member.name) {
                Some(other) if other == node => "localhost",
                Some(other) if world.is_link_up(node, other, *number) => "connected",
                _ => "disconnected",
            };
            text += &format!("\t\tnodeid: {:>10}:\t{state}\n", member.id);
        }
    }
    text
}

fn loaded_configuration(world: &World, corosync: &Corosync) -> String {
    let mut text = String::new();
    for member in ring_members(world, corosync) {
        let (id, version) = (member.own.id, member.config.version);
        text += &format!(
            "runtime.members.{id}.config_version (u64) = {version}\nruntime.members.{id}.status (str) = joined\n"
        );
    }
    for (position, member) in corosync.config.members.iter().enumerate() {
        text += &format!("nodelist.node.{position}.name (str) = {}\n", member.name);
        for (number, address) in &member.links {
            text += &format!("nodelist.node.{position}.ring{number}_addr (str) = {address}\n");
        }
    }
    text
}
