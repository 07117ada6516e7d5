//! Tests recover.yml on broken clusters. It must diagnose each stuck state without changing anything, and on request
//! repair the states that can be repaired without guessing. The results are verified with corosync's own tools.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::acceptance::context::ScenarioContext;
use crate::acceptance::credentials::links;
use crate::acceptance::formation::cluster_formation::await_members;
use crate::acceptance::play::Run;
use crate::acceptance::recovery::advice::take_step;
use crate::lab::{LINKS, Node};
use crate::stop_at_step;

const CLUSTER: &str = "sddc-cluster";
/// Increases the config version and leaves the rest of the configuration unchanged.
const RAISE_VERSION: &str = "sed 's/config_version: \\([0-9]*\\)/config_version: 9\\1/' /etc/pve/corosync.conf >/etc/pve/corosync.conf.new \
                     && mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf";

/// Tests each stuck state in turn.
pub fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.formed(3)?;
    let healthy = diagnose(ctx, "healthy", &nodes)?;
    ensure!(
        !healthy.output.contains("manual fix") && !healthy.output.contains("safe to apply"),
        "a problem is diagnosed in a healthy cluster"
    );
    not_reloaded(ctx, &nodes)?;
    killed_operation(ctx, &nodes)?;
    no_quorum(ctx, &nodes)?;
    partition(ctx, &nodes)?;
    removed_while_off(ctx, &nodes)?;
    stopped_services(ctx, &nodes)?;
    older_configuration(ctx, &nodes)?;
    half_member(ctx, &nodes)
}

/// Runs the diagnosis and verifies that it changes nothing.
pub(crate) fn diagnose(ctx: &ScenarioContext<'_>, label: &str, nodes: &[Node]) -> Result<Run> {
    let before = ctx.baseline(nodes)?;
    let run = ctx.play("recover.yml", &format!("report-{label}")).succeed()?;
    ensure!(run.changed.is_empty(), "the diagnosis made changes: {:?}", run.changed);
    ctx.ensure_unchanged(&before)?;
    Ok(run)
}

pub(crate) fn ensure_reported(run: &Run, fragments: &[&str]) -> Result<()> {
    for fragment in fragments {
        ensure!(run.output.contains(fragment), "the output does not contain {fragment:?}: {}", run.output);
    }
    Ok(())
}

/// Applies the repairs, then verifies that the nodes form one healthy cluster and that a second run changes nothing.
pub(crate) fn apply(ctx: &ScenarioContext<'_>, label: &str, nodes: &[Node]) -> Result<()> {
    let apply = |label: &str| ctx.play("recover.yml", label).args(["-e", "pve_recover=apply"]).run();
    let run = apply(&format!("apply-{label}"))?;
    ensure!(run.is_success, "{label}: {}", run.messages());
    ensure_reported(&run, &[" sddc.pve.recover -e pve_recover=apply\n", "No problems were found"])?;
    ctx.await_healthy(nodes)?;
    let second_run = apply(&format!("again-{label}"))?;
    ensure!(
        second_run.is_success && second_run.changed.is_empty(),
        "{label}: the second run failed or made changes: {:?}",
        second_run.changed
    );
    println!("  {label}: recovered");
    Ok(())
}

fn stopped_services(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.sh(nodes[1], "systemctl kill --signal=KILL corosync; systemctl stop pveproxy corosync")?;
    await_members(ctx, nodes[0], 2)?;
    ensure_reported(
        &diagnose(ctx, "services", nodes)?,
        &["pve2 [service-down] services not running: corosync pveproxy"],
    )?;
    apply(ctx, "services", nodes)
}

/// A member received the new file only after all corosync instances were told to reload it. Its corosync is still in
/// the membership, but runs with the older configuration.
fn not_reloaded(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let (first, lagging_node) = (nodes[0], nodes[1]);
    let file = "/etc/corosync/corosync.conf";
    ctx.sh(lagging_node, &format!("cp {file} /root/older.conf && mount --bind /root/older.conf {file}"))?;
    ctx.sh(first, RAISE_VERSION)?;
    let version = ctx.config_version(first)?;
    let has_loaded = |node: &str| {
        format!(
            "corosync-cmapctl runtime.members | grep -F 'members.{node}.config_version' | grep -q ' {version}$'"
        )
    };
    ctx.wait_until(first, &has_loaded("1"))?;
    ctx.sh(lagging_node, &format!("umount {file} && cat /etc/pve/corosync.conf >{file}"))?;
    ensure!(
        ctx.sh(first, &has_loaded("2")).is_err(),
        "corosync on {lagging_node} has already loaded the new file"
    );
    ensure_reported(&diagnose(ctx, "behind", nodes)?, &["pve2 [not-reloaded]", "safe to apply"])?;
    apply(ctx, "behind", nodes)?;
    ctx.sh(first, &has_loaded("2")).map(drop)
}

/// The state recorded in the golden files in `22-concurrent-join`: a node has an older corosync.conf than the quorate
/// members, so corosync excludes it.
fn older_configuration(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let last_node = nodes[2];
    ctx.lab.stop(last_node)?;
    await_members(ctx, nodes[0], 2)?;
    ctx.sh(nodes[0], RAISE_VERSION)?;
    ctx.lab.start(last_node)?;
    await_members(ctx, nodes[0], 2)?;
    // corosync exits shortly after it sees the config version of the other members.
    ctx.wait_until(last_node, "systemctl is-active corosync | grep -x failed")?;
    ensure_reported(&diagnose(ctx, "older", nodes)?, &["pve3 [older-configuration]", "safe to apply"])?;
    apply(ctx, "older", nodes)?;
    let version = |node: Node| ctx.config_version(node);
    ensure!(version(last_node)? == version(nodes[0])?, "the config versions still differ");
    Ok(())
}

/// An operation was interrupted while it held the cluster lock.
fn killed_operation(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let member = nodes[0];
    let new_node = json!({ "name": "pve7", "public_key": "{{ request.join_request.public_key }}",
        "links": [{ "number": 0, "address": nodes[2].address(LINKS[0]).replace(".13", ".17") },
                  { "number": 1, "address": nodes[2].address(LINKS[1]).replace(".13", ".17") }] });
    let play = json!([{ "hosts": member.name(), "gather_facts": false, "tasks": [
        { "name": "request", "sddc.pve.pve_cluster_join": { "cluster_name": CLUSTER, "state": "requested" }, "register": "request" },
        { "name": "admit", "sddc.pve.pve_cluster_member": { "cluster_name": CLUSTER, "nodes": [new_node] } }
    ]}]);
    std::thread::scope(|threads| {
        let admission = threads.spawn(|| ctx.tasks("admit", play, &[]));
        stop_at_step::kill_at(&ctx.lab, member, "admit pve7")?;
        admission.join().map_err(|_| anyhow::anyhow!("the admission thread panicked"))?
    })?;
    let locks = ctx.sh(member, "ls /etc/pve/priv/lock")?;
    ensure!(
        locks.contains("sddc-pve-nodelist"),
        "the killed admission did not leave its lock behind: {locks}"
    );
    ensure_reported(
        &diagnose(ctx, "killed", nodes)?,
        &["pve1 [unfinished-operation] operation admit for pve7"],
    )?;
    // pvesh either continued or died with the operation. Either way, pve7 never comes up.
    let run = ctx.play("recover.yml", "apply-killed").args(["-e", "pve_recover=apply"]).run()?;
    ensure_reported(&run, &["was interrupted"])?;
    let locks = ctx.sh(member, "ls /etc/pve/priv/lock")?;
    ensure!(
        !locks.contains("sddc-pve-nodelist") && !locks.contains("corosync_conf"),
        "a lock is still held: {locks}"
    );
    let withdraw_args = json!({ "cluster_name": CLUSTER, "state": "absent", "nodes": [{ "name": "pve7", "proven_stopped": true }] });
    let withdrawal = ctx.task("withdraw-pve7", member, "pve_cluster_member", &withdraw_args, &[])?;
    ensure!(withdrawal.is_success, "pve7 cannot be withdrawn: {}", withdrawal.messages());
    ctx.await_healthy(nodes)
}

/// A node in the inventory was admitted but never came up.
fn half_member(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.lab.up(4)?;
    let joiner = Node::first(4)[3];
    let link_options: Vec<String> = links(joiner)
        .as_array()
        .into_iter()
        .flatten()
        .map(|link| format!("--link{} {}", link["number"], link["address"].as_str().unwrap_or_default()))
        .collect();
    ctx.sh(
        nodes[0],
        &format!("pvesh create /cluster/config/nodes/{joiner} {} --apiversion 1", link_options.join(" ")),
    )?;
    let all_nodes = Node::first(4);
    ensure_reported(&diagnose(ctx, "half", &all_nodes)?, &["pve4 [half-member]", "safe to apply"])?;
    apply(ctx, "half", nodes)?;
    let conf = ctx.sh(nodes[0], "cat /etc/pve/corosync.conf; ls /etc/pve/nodes")?;
    ensure!(!conf.contains("pve4"), "the half-joined node is still in the node list: {conf}");
    ctx.site("fourth-joins", &[])?;
    ctx.await_healthy(&all_nodes)
}

/// Two of three nodes are powered off. No repair is safe, so the commands are printed for the administrator.
fn no_quorum(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    for node in &nodes[1..] {
        ctx.lab.kill(*node)?;
    }
    await_members(ctx, nodes[0], 1)?;
    let diagnosis = ctx.play("recover.yml", "no-quorum").run()?;
    ensure_reported(&diagnosis, &["[no-quorum]", "-e pve_gone=pve2,pve3", "pve2 [unreachable]"])?;
    let before = ctx.baseline(&nodes[..1])?;
    let run = ctx.play("recover.yml", "apply-no-quorum").args(["-e", "pve_recover=apply"]).run()?;
    ensure!(
        !run.is_success && run.changed.is_empty(),
        "the run succeeded or made changes: {:?}",
        run.changed
    );
    ctx.ensure_unchanged(&before)?;
    for node in &nodes[1..] {
        ctx.lab.start(*node)?;
    }
    ctx.await_healthy(nodes)
}

/// A node's corosync traffic is blocked on both links.
fn partition(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let last_node = nodes[2];
    let drop_rules = |flag: &str| {
        format!(
            "for port in 5405 5406; do iptables {flag} INPUT -p udp --dport $port -j DROP; iptables {flag} OUTPUT -p udp --dport $port -j DROP; done"
        )
    };
    ctx.sh(last_node, &drop_rules("-A"))?;
    await_members(ctx, nodes[0], 2)?;
    await_members(ctx, last_node, 1)?;
    ensure_reported(
        &diagnose(ctx, "partition", nodes)?,
        &["pve3 [cut-off]", "manual fix: repair the network"],
    )?;
    let run = ctx.play("recover.yml", "apply-partition").args(["-e", "pve_recover=apply"]).run()?;
    ensure!(
        !run.is_success && run.changed.is_empty(),
        "the run succeeded or made changes: {:?}",
        run.changed
    );
    ctx.sh(last_node, &drop_rules("-D"))?;
    ctx.await_healthy(nodes)
}

/// The state recorded in the golden files in `17-delnode`: a node was removed by hand while it was powered off, and
/// then booted again.
fn removed_while_off(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let last_node = nodes[2];
    ctx.lab.kill(last_node)?;
    await_members(ctx, nodes[0], 2)?;
    ctx.sh(nodes[0], "pvecm delnode pve3")?;
    ctx.lab.start(last_node)?;
    take_step(
        ctx,
        &diagnose(ctx, "removed", nodes)?,
        "pve3 [removed]",
        " sddc.pve.rejoin -e pve_rejoin=pve3",
    )?;
    ctx.await_healthy(nodes)
}
