//! Tests how corosync counts votes. In one scenario, a cluster with `two_node: 1` gains a quorum device and then a
//! third node. In the other, a node joins while a member is powered off, and that member later returns. Quorum is
//! watched on every node, and each node is cut off from the others in turn.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Result, ensure};

use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::formation::cluster_formation::await_members;
use crate::acceptance::quorum::qdevice::inventory;
use crate::lab::Node;
use crate::quorum_watch::{FAST_INTERVAL, start, stop_and_verify};
use crate::wait;

/// The settings that administrators of two-node clusters add to `quorum { }` so that either node may be offline.
const ADD_TWO_NODE: &str = "s/^  provider: .*/&\\n  two_node: 1\\n  wait_for_all: 0/";

/// Adds a quorum device to a cluster with `two_node: 1`, removes it again, and then adds a third node.
pub fn two_node(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(3)?;
    let pair = &nodes[..2];
    let pair_inventory = inventory(ctx, "two", "qnetd", pair, nodes[2])?;
    let full_inventory = inventory(ctx, "three", "qnetd", &nodes, nodes[2])?;
    let play = |playbook: &str, label: &str, inventory: &PathBuf, args: &[&str]| {
        ctx.play(playbook, label).inventory(inventory.clone()).args(args.iter().copied())
    };
    play("site.yml", "form", &pair_inventory, &QUICK_ARGS).succeed()?;
    ctx.await_healthy(pair)?;
    edit_corosync_conf(ctx, pair, ADD_TWO_NODE)?;
    ensure_eq("quorum with two_node", &"1".to_owned(), &quorum(ctx, nodes[0])?)?;

    start(&ctx.lab, pair, FAST_INTERVAL)?;
    play("qdevice.yml", "device", &pair_inventory, &[]).succeed()?;
    let text = ctx.sh(nodes[1], "cat /etc/corosync/corosync.conf; corosync-quorumtool -s")?;
    ensure!(
        text.contains("Qdevice") && !text.contains("two_node"),
        "the device did not replace two_node: {text}"
    );
    play("qdevice.yml", "no-device", &pair_inventory, &["-e", "pve_qdevice_state=absent"]).succeed()?;
    stop_and_verify(&ctx.lab, pair)?;
    edit_corosync_conf(ctx, pair, ADD_TWO_NODE)?;

    let before = ctx.baseline(pair)?;
    let check = play("site.yml", "check", &full_inventory, &["--check", "--diff"]).succeed()?;
    ensure!(check.output.contains("-  two_node: 1"), "the diff does not show the removal of two_node");
    ctx.ensure_unchanged(&before)?;
    start(&ctx.lab, pair, FAST_INTERVAL)?;
    let growth = play("site.yml", "grow", &full_inventory, &[]).succeed()?;
    ensure!(growth.output.contains("two_node: 1"), "the notes in the plan do not mention two_node");
    ctx.await_healthy(&nodes)?;
    stop_and_verify(&ctx.lab, pair)?;
    ensure!(
        ctx.sh(nodes[0], "grep -c two_node /etc/pve/corosync.conf; true")?.trim() == "0",
        "two_node was not removed"
    );
    isolate_each_node(ctx, &nodes)?;
    let next_run = play("site.yml", "again", &full_inventory, &[]).succeed()?;
    ensure_eq("changes in the next run", &Vec::<String>::new(), &next_run.changed)?;

    edit_corosync_conf(ctx, &nodes, ADD_TWO_NODE)?;
    let unhealthy = play("check.yml", "unhealthy", &full_inventory, &[]).run()?;
    ensure_refused(&unhealthy, &["is not healthy: 1 problem"])?;
    let is_reported = unhealthy.output.contains("ERROR the quorum section has")
        && unhealthy.output.contains("[config-current");
    ensure!(is_reported, "two_node is not reported:\n{}", unhealthy.output);
    edit_corosync_conf(ctx, &nodes, "/two_node/d")?;
    play("check.yml", "healthy", &full_inventory, &[]).succeed().map(drop)
}

/// Isolates each node in turn on the corosync ports, and verifies that only the majority partition is quorate.
fn isolate_each_node(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    for isolated in nodes {
        let others: Vec<Node> = nodes.iter().copied().filter(|node| node != isolated).collect();
        start(&ctx.lab, &others, FAST_INTERVAL)?;
        let rule = |flag: &str| {
            format!(
                "for chain in INPUT OUTPUT; do iptables {flag} $chain -p udp --dport 5405:5412 -j DROP; done"
            )
        };
        ctx.sh(*isolated, &rule("-I"))?;
        await_members(ctx, *isolated, 1)?;
        await_members(ctx, others[0], others.len())?;
        for (node, expected) in others.iter().map(|node| (*node, "Yes")).chain([(*isolated, "No")]) {
            let output = ctx.sh(node, "corosync-quorumtool -s | sed -n 's/^Quorate: *//p'; true")?;
            ensure_eq(&format!("quorum of {node} while {isolated} is cut off"), &expected, &output.trim())?;
        }
        ensure!(
            ctx.sh(*isolated, "touch /etc/pve/written 2>&1; true")?.contains("denied"),
            "{isolated} can write to /etc/pve while it is isolated"
        );
        ctx.sh(*isolated, &rule("-D"))?;
        ctx.await_healthy(nodes)?;
        stop_and_verify(&ctx.lab, &others)?;
    }
    Ok(())
}

/// Joins a fifth node while the fourth is powered off. The fourth node is then brought back by site.yml and, after a
/// second outage, by recover.yml.
pub fn member_offline(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.formed(4)?;
    let offline = nodes[3];
    ctx.lab.kill(offline)?;
    await_members(ctx, nodes[0], 3)?;
    let all_nodes = Node::first(5);
    ctx.lab.add(&all_nodes[4..])?;
    let others: Vec<Node> = all_nodes.iter().copied().filter(|node| *node != offline).collect();
    start(&ctx.lab, &others, FAST_INTERVAL)?;
    let run = ctx.site("join", &["--limit", &format!("!{offline}")])?;
    ensure!(
        run.output.contains(&format!("these members are offline: {offline}.")),
        "the output does not report {offline} as offline"
    );
    await_members(ctx, nodes[0], 4)?;

    ctx.lab.start(offline)?;
    ensure_excluded(ctx, offline)?;
    let run = ctx.site("return", &[])?;
    ensure!(
        run.changed.iter().any(|line| line.contains("the cluster's corosync.conf")),
        "{offline} did not receive the cluster's corosync.conf: {:?}",
        run.changed
    );
    ctx.await_healthy(&all_nodes)?;
    stop_and_verify(&ctx.lab, &others)?;
    ensure_eq("changes in the next run", &Vec::<String>::new(), &ctx.site("again", &[])?.changed)?;

    ctx.lab.kill(offline)?;
    await_members(ctx, nodes[0], 4)?;
    start(&ctx.lab, &others, FAST_INTERVAL)?;
    edit_corosync_conf(ctx, &others, "")?;
    ctx.lab.start(offline)?;
    ensure_excluded(ctx, offline)?;
    ctx.play("recover.yml", "recover").args(["-e", "pve_recover=apply"]).succeed()?;
    ctx.await_healthy(&all_nodes)?;
    stop_and_verify(&ctx.lab, &others).map(drop)
}

/// Verifies that the node stays out of the cluster after its corosync has had time to try joining.
fn ensure_excluded(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    ctx.wait_until(node, "systemctl is-active pve-cluster")?;
    // corosync exits after comparing config versions, which it can only do once it has formed a membership with the
    // other nodes.
    wait::at_most(&ctx.lab, node, "systemctl is-failed corosync", Duration::from_secs(15))?;
    let output =
        ctx.sh(node, "corosync-quorumtool -s 2>&1; journalctl -u corosync -b --no-pager | tail -5; true")?;
    println!("  {node} with the older corosync.conf: {}", output.trim().lines().last().unwrap_or_default());
    ensure!(!output.contains("Quorate:          Yes"), "{node} rejoined without a repair: {output}");
    Ok(())
}

fn quorum(ctx: &ScenarioContext<'_>, node: Node) -> Result<String> {
    let output = ctx.sh(node, "corosync-quorumtool -s | sed -n 's/^Quorum: *//p'; true")?;
    Ok(output.trim().to_owned())
}

/// Edits the cluster's corosync.conf as the manual describes, and waits until corosync has loaded it on every node.
fn edit_corosync_conf(ctx: &ScenarioContext<'_>, nodes: &[Node], edit: &str) -> Result<()> {
    let version = ctx.config_version(nodes[0])? + 1;
    ctx.sh(
        nodes[0],
        &format!(
            "sed -e 's/config_version: .*/config_version: {version}/' -e '{edit}' /etc/pve/corosync.conf >/root/new && \
             cp /root/new /etc/pve/corosync.conf.new && mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf"
        ),
    )?;
    let is_loaded = format!("corosync-cmapctl -g totem.config_version | grep '= {version}$'");
    nodes.iter().try_for_each(|node| ctx.wait_until(*node, &is_loaded))
}
