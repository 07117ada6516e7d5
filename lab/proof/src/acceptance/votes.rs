//! Votes as corosync counts them: two nodes that may each go on alone get a quorum device or a third node, and a node joins while a
//! member is off, which then comes back. Every node is watched, and the network is cut between each pair of parts.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};

use super::form::await_members;
use super::qdevice::inventory;
use super::scene::{AT_ONCE, Scene, refused, same};
use crate::lab::Node;
use crate::quorum_watch::{OFTEN, proven, start};
use crate::wait;

/// What owners of two nodes write into `quorum { }`, so that one of them may be off.
const ALONE: &str = "s/^  provider: .*/&\\n  two_node: 1\\n  wait_for_all: 0/";

/// A cluster of two with `two_node: 1` gets a device and loses it again, then a third node.
pub fn two_node(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let nodes = scene.fresh(3)?;
    let pair = &nodes[..2];
    let two = inventory(scene, "two", "qnetd", pair, nodes[2])?;
    let three = inventory(scene, "three", "qnetd", &nodes, nodes[2])?;
    let play = |playbook: &str, label: &str, inventory: &PathBuf, args: &[&str]| {
        scene.play(playbook, label).inventory(inventory.clone()).args(args.iter().copied())
    };
    play("site.yml", "form", &two, &AT_ONCE).succeed()?;
    scene.healthy(pair)?;
    by_hand(scene, pair, ALONE)?;
    same("quorum of two_node", &"1".to_owned(), &quorum(scene, nodes[0])?)?;

    start(&scene.lab, pair, OFTEN)?;
    play("qdevice.yml", "device", &two, &[]).succeed()?;
    let text = scene.sh(nodes[1], "cat /etc/corosync/corosync.conf; corosync-quorumtool -s")?;
    ensure!(text.contains("Qdevice") && !text.contains("two_node"), "no device alone: {text}");
    play("qdevice.yml", "no-device", &two, &["-e", "pve_qdevice_state=absent"]).succeed()?;
    proven(&scene.lab, pair)?;
    by_hand(scene, pair, ALONE)?;

    let before = scene.untouched(pair)?;
    let check = play("site.yml", "check", &three, &["--check", "--diff"]).succeed()?;
    ensure!(check.output.contains("-  two_node: 1"), "the diff does not show that two_node goes");
    scene.still(&before)?;
    start(&scene.lab, pair, OFTEN)?;
    let grown = play("site.yml", "grow", &three, &[]).succeed()?;
    ensure!(grown.output.contains("two_node: 1"), "the plan's notes do not name two_node");
    scene.healthy(&nodes)?;
    proven(&scene.lab, pair)?;
    ensure!(
        scene.sh(nodes[0], "grep -c two_node /etc/pve/corosync.conf; true")?.trim() == "0",
        "two_node stayed"
    );
    each_cut(scene, &nodes)?;
    let again = play("site.yml", "again", &three, &[]).succeed()?;
    same("changes of the next run", &Vec::<String>::new(), &again.changed)?;

    by_hand(scene, &nodes, ALONE)?;
    let sick = play("check.yml", "sick", &three, &[]).run()?;
    refused(&sick, &["is not healthy: 1 problem"])?;
    let is_named = sick.output.contains("ERROR quorum has") && sick.output.contains("[config-current");
    ensure!(is_named, "two_node is not named:\n{}", sick.output);
    by_hand(scene, &nodes, "/two_node/d")?;
    play("check.yml", "well", &three, &[]).succeed().map(drop)
}

/// Cuts each node off from the others on the ports of corosync: one part has quorum, the other has none.
fn each_cut(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    for alone in nodes {
        let others: Vec<Node> = nodes.iter().copied().filter(|node| node != alone).collect();
        start(&scene.lab, &others, OFTEN)?;
        let rule = |verb: &str| {
            format!("for way in INPUT OUTPUT; do iptables {verb} $way -p udp --dport 5405:5412 -j DROP; done")
        };
        scene.sh(*alone, &rule("-I"))?;
        await_members(scene, *alone, 1)?;
        await_members(scene, others[0], others.len())?;
        for (node, is_quorate) in others.iter().map(|node| (*node, "Yes")).chain([(*alone, "No")]) {
            let output = scene.sh(node, "corosync-quorumtool -s | sed -n 's/^Quorate: *//p'; true")?;
            same(&format!("quorum of {node} while {alone} is cut off"), &is_quorate, &output.trim())?;
        }
        ensure!(
            scene.sh(*alone, "touch /etc/pve/written 2>&1; true")?.contains("denied"),
            "{alone} can write to /etc/pve alone"
        );
        scene.sh(*alone, &rule("-D"))?;
        scene.healthy(nodes)?;
        proven(&scene.lab, &others)?;
    }
    Ok(())
}

/// A fifth node joins while the fourth is off; site.yml brings that one back, and recover.yml does the next time.
pub fn absent(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let nodes = scene.formed(4)?;
    let off = nodes[3];
    scene.lab.kill(off)?;
    await_members(scene, nodes[0], 3)?;
    let all = Node::first(5);
    scene.lab.add(&all[4..])?;
    let others: Vec<Node> = all.iter().copied().filter(|node| *node != off).collect();
    start(&scene.lab, &others, OFTEN)?;
    let run = scene.site("join", &["--limit", &format!("!{off}")])?;
    ensure!(run.output.contains(&format!("{off} not online")), "the run does not name {off}");
    await_members(scene, nodes[0], 4)?;

    scene.lab.start(off)?;
    stays_out(scene, off)?;
    let run = scene.site("return", &[])?;
    ensure!(
        run.changed.iter().any(|line| line.contains("the cluster's corosync.conf")),
        "nothing was given to {off}: {:?}",
        run.changed
    );
    scene.healthy(&all)?;
    proven(&scene.lab, &others)?;
    same("changes of the next run", &Vec::<String>::new(), &scene.site("again", &[])?.changed)?;

    scene.lab.kill(off)?;
    await_members(scene, nodes[0], 4)?;
    start(&scene.lab, &others, OFTEN)?;
    by_hand(scene, &others, "")?;
    scene.lab.start(off)?;
    stays_out(scene, off)?;
    scene.play("recover.yml", "recover").args(["-e", "pve_recover=apply"]).succeed()?;
    scene.healthy(&all)?;
    proven(&scene.lab, &others).map(drop)
}

/// It is up long enough for corosync to have tried.
fn stays_out(scene: &Scene<'_>, node: Node) -> Result<()> {
    scene.until(node, "systemctl is-active pve-cluster")?;
    // corosync ends once it has compared versions, which takes a membership with the others.
    wait::at_most(&scene.lab, node, "systemctl is-failed corosync", Duration::from_secs(15))?;
    let output = scene
        .sh(node, "corosync-quorumtool -s 2>&1; journalctl -u corosync -b --no-pager | tail -5; true")?;
    println!("  {node} with the older corosync.conf: {}", output.trim().lines().last().unwrap_or_default());
    ensure!(!output.contains("Quorate:          Yes"), "{node} came back by itself: {output}");
    Ok(())
}

fn quorum(scene: &Scene<'_>, node: Node) -> Result<String> {
    let output = scene.sh(node, "corosync-quorumtool -s | sed -n 's/^Quorum: *//p'; true")?;
    Ok(output.trim().to_owned())
}

/// Edits the cluster's corosync.conf as its manual says, and waits until each corosync runs with it.
fn by_hand(scene: &Scene<'_>, nodes: &[Node], edit: &str) -> Result<()> {
    let version = scene.config_version(nodes[0])? + 1;
    scene.sh(
        nodes[0],
        &format!(
            "sed -e 's/config_version: .*/config_version: {version}/' -e '{edit}' /etc/pve/corosync.conf >/root/new && \
             cp /root/new /etc/pve/corosync.conf.new && mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf"
        ),
    )?;
    let is_loaded = format!("corosync-cmapctl -g totem.config_version | grep '= {version}$'");
    nodes.iter().try_for_each(|node| scene.until(*node, &is_loaded))
}
