//! Scenarios for operations that make a node lose quorum while HA is active on it. They are either refused or run with
//! HA disarmed. HA must be armed again even if the operation, the controller or the node responsible for arming it is
//! killed.

use std::thread;
use std::time::Instant;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::json;

use crate::acceptance::Scenario;
use crate::acceptance::context::{QUICK_ARGS, ScenarioContext, ensure_eq, ensure_refused};
use crate::acceptance::interruptions::controller_loss;
use crate::acceptance::play::{Play, Run};
use crate::lab::Node;
use crate::stop_at_step;

const ALLOW_DISARM: [&str; 4] = ["-e", "pve_ha_disarm=true", QUICK_ARGS[0], QUICK_ARGS[1]];
/// Accepts that HA runs on two nodes without a quorum device.
const ALLOW_PAIR: [&str; 2] = ["-e", "pve_ignore_checks=ha-votes"];
const CONFIRM: [&str; 2] = ["-e", r#"{"pve_reset_confirm":"sddc-cluster","pve_reset_guests":[101]}"#];
const REJOIN: [&str; 2] = ["-e", "pve_rejoin=pve3"];
const CREATE_HA_GUEST: &str = "printf 'dir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >/etc/pve/storage.cfg; \
    printf 'hostname: dns\\nmemory: 64\\nrootfs: shared:101/a.raw\\n' >/etc/pve/local/lxc/101.conf; ha-manager add ct:101";
/// Shell command that lists the files that a node keeps while it is responsible for arming HA again.
const LIST_LEFTOVERS: &str =
    "ls /etc/pve/priv/sddc-pve/ha-disarmed /etc/systemd/system/sddc-pve-arm-ha.* 2>/dev/null; true";
/// A timer that is due within this many seconds is expected to expire and arm HA. The timer that a playbook sets runs
/// for at least six minutes.
const SHORT_TIMER: i64 = 90;
/// The step of a join that starts corosync, after the node's own database has been removed.
const JOIN_STEP: usize = 6;
/// The step of a reset that separates the node from the cluster.
const RESET_STEP: usize = 3;

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "ha-disarm",
        description: "a join, a reset and a rejoin disarm HA if allowed to, and HA is armed again even if they are killed",
        run: run_all,
    },
    Scenario {
        name: "ha-frozen",
        description: "a member dies while HA is disarmed; check.yml lists its frozen guest, and the documented steps recover \
             it",
        run: frozen_guest_is_recovered,
    },
];

fn frozen_guest_is_recovered(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = ctx.formed(3)?;
    let (first, failing_node) = (nodes[0], nodes[2]);
    ctx.sh(failing_node, CREATE_HA_GUEST)?;
    ctx.wait_until(first, "ha-manager status | grep 'ct:101 (pve3, started)'")?;
    let run = ctx.task(
        "disarm",
        first,
        "pve_ha_disarm",
        &json!({ "cluster_name": "sddc-cluster", "lifetime": 3600 }),
        &[],
    )?;
    ensure!(run.is_success, "{}", run.messages());
    ctx.lab.kill(failing_node)?;
    crate::acceptance::formation::cluster_formation::await_members(ctx, first, 2)?;
    ctx.sh(first, "ha-manager crm-command arm-ha")?;
    ctx.wait_until(first, "ha-manager status | grep 'fencing armed'")?;
    let check = ctx.play("check.yml", "check").args(["-e", "pve_validate_timeout=1"]).run()?;
    ensure_refused(&check, &["ct:101 on pve3", "--state ignored"])?;
    ctx.sh(first, "ha-manager set ct:101 --state ignored")?;
    ctx.wait_until(first, "! grep ct:101 /etc/pve/ha/manager_status")?;
    ctx.sh(first, "ha-manager set ct:101 --state started")?;
    ctx.wait_until(first, "ha-manager status | grep 'ct:101 (pve[12], started)'")?;
    ctx.lab.down(false)
}

/// Runs all cases on one cluster, which grows from one node to three.
fn run_all(ctx: &ScenarioContext<'_>) -> Result<()> {
    let nodes = Node::first(3);
    arms_automatically(ctx, form_single_node(ctx)?)?;
    join(ctx, &nodes[..2]).context("join")?;
    reset(ctx, &nodes[..2]).context("reset")?;
    rejoin(ctx, &nodes).context("rejoin")?;
    assert_no_watchdog_resets(ctx, &nodes)
}

/// Forms a single-node cluster with a guest that HA manages.
fn form_single_node(ctx: &ScenarioContext<'_>) -> Result<Node> {
    let node = ctx.fresh(1)?[0];
    ctx.site("form", &QUICK_ARGS)?;
    ctx.sh(node, CREATE_HA_GUEST)?;
    await_armed(ctx, node)?;
    Ok(node)
}

/// Verifies that no node was reset by its watchdog, and shuts the lab down.
fn assert_no_watchdog_resets(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        let resets = ctx.sh(*node, "cat /var/lib/pve-lab/resets 2>/dev/null || true")?;
        ensure_eq(&format!("watchdog resets of {node}"), &String::new(), &resets)?;
    }
    ctx.lab.down(false)
}

/// The node arms HA again automatically, both when the lifetime expires and after a power loss.
fn arms_automatically(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    for (label, lifetime) in [("lifetime-expired", 10), ("power-lost", 3600)] {
        let args = json!({ "cluster_name": "sddc-cluster", "lifetime": lifetime });
        let run = ctx.task(label, node, "pve_ha_disarm", &args, &[])?;
        ensure!(run.is_success, "{label}: {}", run.messages());
        if lifetime == 3600 {
            ctx.sh(node, "ha-manager status | grep 'fencing disarmed'")?;
            ctx.lab.kill(node)?;
            ctx.lab.start(node)?;
        }
        await_armed(ctx, node).context(label)?;
        println!("  the node armed HA automatically: {label}");
    }
    Ok(())
}

/// A second node joins.
fn join(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.lab.add(&nodes[1..])?;
    assert_refused_for_ha(&ctx.play("site.yml", "join-refused").run()?)?;
    let play = |label: &str| ctx.play("site.yml", label).args(ALLOW_DISARM);
    ensure_refused(&play("pair-refused").run()?, &["quorum device", "ha-votes"])?;
    play("join-check").args(ALLOW_PAIR).args(["--check"]).succeed()?;
    await_armed(ctx, nodes[0])?;
    // The same run completes the join or rolls it back.
    run_and_kill(ctx, play("join-killed").args(ALLOW_PAIR), nodes[1], "join", JOIN_STEP)?;
    await_armed(ctx, nodes[0])?;
    ctx.site("join-again", &[&ALLOW_DISARM[..], &ALLOW_PAIR].concat())?;
    ctx.await_healthy(nodes)?;
    await_armed(ctx, nodes[0])
}

/// The cluster is reset and formed again.
fn reset(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let play = |label: &str| ctx.play("reset.yml", label).args(CONFIRM);
    assert_refused_for_ha(&play("reset-refused").run()?)?;
    play("reset-check").args(ALLOW_DISARM).args(["--check"]).succeed()?;
    await_armed(ctx, nodes[0])?;
    let run = run_and_kill(ctx, play("reset-killed").args(ALLOW_DISARM), nodes[0], "reset", RESET_STEP)?;
    ensure!(!run.is_success, "the reset succeeded although it was killed");
    // The other node has left, so there is no quorum and HA cannot be armed until the reset is complete.
    play("reset-again").args(ALLOW_DISARM).succeed()?;
    nodes.iter().try_for_each(|node| {
        ensure_eq("leftover files for arming HA", &String::new(), &ctx.sh(*node, LIST_LEFTOVERS)?)
    })?;
    without_controller(ctx, nodes)?;
    ctx.site("formed", &[&ALLOW_DISARM[..], &ALLOW_PAIR].concat())?;
    ctx.await_healthy(nodes)?;
    await_armed(ctx, nodes[0])
}

/// The controller dies while the second node is joining. The join continues, and a timer on the first node arms HA
/// again.
fn without_controller(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    let watcher = stop_at_step::watch(nodes[1], "join", 3)?;
    let marker = controller_loss::marker(ctx);
    thread::scope(|threads| {
        let play = threads.spawn(|| {
            ctx.play("site.yml", "controller-killed")
                .args(["-e", &marker])
                .args(ALLOW_DISARM)
                .args(ALLOW_PAIR)
                .run()
        });
        watcher.await_paused()?.context("the join finished before the controller could be killed")?;
        controller_loss::kill(ctx)?;
        stop_at_step::resume(&ctx.lab, nodes[1])?;
        play.join().map_err(|_| anyhow!("the playbook thread panicked"))?.map(drop)
    })?;
    stop_at_step::await_finished(&ctx.lab, nodes[1])?;
    ctx.await_healthy(nodes)?;
    ctx.sh(
        nodes[0],
        "ha-manager status | grep 'fencing disarmed' && systemctl is-active sddc-pve-arm-ha.timer",
    )?;
    // Start the service as the timer would when it expires.
    ctx.sh(nodes[0], "systemctl start sddc-pve-arm-ha.service")?;
    await_armed(ctx, nodes[0])?;
    println!("  HA was armed after the controller was killed");
    Ok(())
}

/// A node that ran an HA guest a moment ago leaves the cluster and joins again.
fn rejoin(ctx: &ScenarioContext<'_>, nodes: &[Node]) -> Result<()> {
    ctx.lab.add(&nodes[2..])?;
    ctx.site("three", &ALLOW_DISARM)?;
    let (first, leaving) = (nodes[0], nodes[2]);
    let play = |label: &str| ctx.play("rejoin.yml", label).args(REJOIN);
    let activate_watchdog = || {
        // The node keeps its watchdog active for ten more polling rounds, so let those take their normal time.
        ctx.lab.set_delay_factor(leaving, None)?;
        for (from, to) in [(first, leaving), (leaving, first)] {
            ctx.sh(from, &format!("ha-manager crm-command relocate ct:101 {to}"))?;
            ctx.wait_until(from, &format!("ha-manager status | grep 'ct:101 ({to}, started)'"))?;
        }
        ctx.sh(first, &format!("ha-manager status | grep 'lrm {leaving} (active, watchdog active'"))
    };
    activate_watchdog()?;
    assert_refused_for_ha(&play("rejoin-refused").run()?)?;
    activate_watchdog()?;
    let run = run_and_kill(ctx, play("rejoin-killed").args(ALLOW_DISARM), leaving, "reset", RESET_STEP)?;
    ensure!(!run.is_success, "the rejoin succeeded although it was killed");
    await_armed(ctx, first)?;
    play("rejoin-again").args(ALLOW_DISARM).succeed()?;
    ctx.await_healthy(nodes)?;
    await_armed(ctx, first)?;
    activate_watchdog()?;
    play("rejoin").args(ALLOW_DISARM).succeed()?;
    ctx.await_healthy(nodes)?;
    await_armed(ctx, first)
}

/// Verifies that a run was refused, and that its output shows the cause and the remedy. site.yml prints them in the
/// lines above the failure.
fn assert_refused_for_ha(run: &Run) -> Result<()> {
    ensure_refused(run, &["high availability is active", "pve_ha_disarm=true"])
}

/// Runs a playbook and kills its operation on the node at the given step. One step is enough, because the playbook arms
/// HA after any failure, and the unit tests of each operation kill it at every program call.
fn run_and_kill(
    ctx: &ScenarioContext<'_>,
    play: Play<'_>,
    node: Node,
    kind: &str,
    step: usize,
) -> Result<Run> {
    let watcher = stop_at_step::watch(node, kind, step)?;
    thread::scope(|threads| {
        let play = threads.spawn(|| play.run());
        let paused = watcher.await_paused();
        if let Ok(Some(_)) = &paused {
            stop_at_step::kill(&ctx.lab, node)?;
        }
        let run = play.join().map_err(|_| anyhow!("the playbook thread panicked"))??;
        let paused =
            paused?.with_context(|| format!("the {kind} finished before step {step}: {}", run.messages()))?;
        println!("  killed the {kind} at {:?}", paused.name);
        Ok(run)
    })
}

/// Waits until HA is armed, the guest is running, and no files for arming HA remain.
fn await_armed(ctx: &ScenarioContext<'_>, node: Node) -> Result<()> {
    let condition = format!(
        "ha-manager status >/tmp/status; cat /tmp/status; {LIST_LEFTOVERS}; grep -q 'fencing armed' /tmp/status && \
         grep -q 'ct:101 (pve1, started)' /tmp/status && test -z \"$({LIST_LEFTOVERS})\""
    );
    let (due_in, start) = (ctx.seconds_until_due(node, "sddc-pve-arm-ha")?, Instant::now());
    ctx.wait_until(node, &condition)?;
    // The playbook's timer is only a last resort, and would hide that the playbook itself failed to arm HA.
    let was_armed_by_timer = due_in > SHORT_TIMER && start.elapsed().as_secs() >= due_in.unsigned_abs();
    ensure!(!was_armed_by_timer, "HA was only armed by the timer on {node}");
    Ok(())
}
