//! Operations that take quorum away from a node whose high availability is active: refused, or done while it is disarmed. It is armed again
//! whoever was killed meanwhile: the operation, the controller or the node that has to arm it.

use std::thread;
use std::time::Instant;

use anyhow::{Context, Result, anyhow, ensure};
use serde_json::json;

use super::Scenario;
use super::killed::{Victim, cut_off};
use super::play::{Play, Run};
use super::scene::{AT_ONCE, Scene, same};
use crate::lab::Node;
use crate::stop_at_step;

const ALLOWED: [&str; 4] = ["-e", "pve_ha_disarm=true", AT_ONCE[0], AT_ONCE[1]];
const CONFIRM: [&str; 2] = ["-e", r#"{"pve_reset_confirm":"sddc-cluster","pve_reset_guests":[101]}"#];
const REJOIN: [&str; 2] = ["-e", "pve_rejoin=pve3"];
const GUEST: &str = "printf 'dir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >/etc/pve/storage.cfg; \
    printf 'hostname: dns\\nmemory: 64\\nrootfs: shared:101/a.raw\\n' >/etc/pve/local/lxc/101.conf; ha-manager add ct:101";
/// What a node keeps of high availability that it has to arm again.
const LEFT: &str =
    "ls /etc/pve/priv/sddc-pve/ha-disarmed /etc/systemd/system/sddc-pve-arm-ha.* 2>/dev/null; true";
/// Seconds within which a timer is one that is meant to arm: that of a play has six minutes and more.
const SHORT_TIMER: i64 = 90;
/// The step of a join that starts corosync, when the node's own database is gone.
const IN_JOIN: usize = 6;
/// The step of a reset that separates the node.
const IN_RESET: usize = 3;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "ha-disarm",
        what: "a join, a reset and a rejoin disarm high availability when they may, and it is armed again after a kill",
        run: all,
    },
    Scenario {
        name: "ha-frozen",
        what: "a member dies while high availability is disarmed; check lists its frozen guest, and the documented steps recover it",
        run: frozen,
    },
];

fn frozen(scene: &Scene<'_>) -> Result<()> {
    let nodes = scene.formed(3)?;
    let (first, dead) = (nodes[0], nodes[2]);
    scene.sh(dead, GUEST)?;
    scene.until(first, "ha-manager status | grep 'ct:101 (pve3, started)'")?;
    let run = scene.task(
        "disarm",
        first,
        "pve_ha_disarm",
        &json!({ "cluster_name": "sddc-cluster", "lifetime": 3600 }),
        &[],
    )?;
    ensure!(run.is_success, "{}", run.messages());
    scene.lab.kill(dead)?;
    super::form::await_members(scene, first, 2)?;
    scene.sh(first, "ha-manager crm-command arm-ha")?;
    scene.until(first, "ha-manager status | grep 'fencing armed'")?;
    let check = scene.play("check.yml", "check").args(["-e", "pve_validate_timeout=1"]).run()?;
    super::scene::refused(&check, &["ct:101 on pve3", "--state ignored"])?;
    scene.sh(first, "ha-manager set ct:101 --state ignored")?;
    scene.until(first, "! grep ct:101 /etc/pve/ha/manager_status")?;
    scene.sh(first, "ha-manager set ct:101 --state started")?;
    scene.until(first, "ha-manager status | grep 'ct:101 (pve[12], started)'")?;
    scene.lab.down(false)
}

/// One cluster grows from one node to three.
fn all(scene: &Scene<'_>) -> Result<()> {
    let nodes = Node::first(3);
    by_itself(scene, single(scene)?)?;
    join(scene, &nodes[..2]).context("join")?;
    reset(scene, &nodes[..2]).context("reset")?;
    rejoin(scene, &nodes).context("rejoin")?;
    end(scene, &nodes)
}

/// A cluster of one node, whose guest is under high availability.
fn single(scene: &Scene<'_>) -> Result<Node> {
    let node = scene.fresh(1)?[0];
    scene.site("form", &AT_ONCE)?;
    scene.sh(node, GUEST)?;
    armed(scene, node)?;
    Ok(node)
}

/// No node was reset by its watchdog.
fn end(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    for node in nodes {
        let resets = scene.sh(*node, "cat /var/lib/pve-lab/resets 2>/dev/null || true")?;
        same(&format!("resets of {node} by its watchdog"), &String::new(), &resets)?;
    }
    scene.lab.down(false)
}

/// Nobody asks for it any more: the node arms it when the time is up, and after a loss of power.
fn by_itself(scene: &Scene<'_>, node: Node) -> Result<()> {
    for (label, lifetime) in [("time-is-up", 10), ("power-lost", 3600)] {
        let args = json!({ "cluster_name": "sddc-cluster", "lifetime": lifetime });
        let run = scene.task(label, node, "pve_ha_disarm", &args, &[])?;
        ensure!(run.is_success, "{label}: {}", run.messages());
        if lifetime == 3600 {
            scene.sh(node, "ha-manager status | grep 'fencing disarmed'")?;
            scene.lab.kill(node)?;
            scene.lab.start(node)?;
        }
        armed(scene, node).context(label)?;
        println!("  armed by the node itself: {label}");
    }
    Ok(())
}

/// A second node joins.
fn join(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    scene.lab.add(&nodes[1..])?;
    refused(&scene.play("site.yml", "join-refused").run()?)?;
    scene.play("site.yml", "join-check").args(["--check"]).args(ALLOWED).succeed()?;
    armed(scene, nodes[0])?;
    // The same run finishes the join, or undoes it.
    killed(scene, scene.play("site.yml", "join-killed").args(ALLOWED), nodes[1], "join", IN_JOIN)?;
    armed(scene, nodes[0])?;
    scene.site("join-again", &ALLOWED)?;
    scene.healthy(nodes)?;
    armed(scene, nodes[0])
}

/// The cluster is taken apart, and formed again.
fn reset(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let play = |label: &str| scene.play("reset.yml", label).args(CONFIRM);
    refused(&play("reset-refused").run()?)?;
    play("reset-check").args(ALLOWED).args(["--check"]).succeed()?;
    armed(scene, nodes[0])?;
    let run = killed(scene, play("reset-killed").args(ALLOWED), nodes[0], "reset", IN_RESET)?;
    ensure!(!run.is_success, "the reset succeeded though it was killed");
    // The other node has left, so there is no quorum to arm it with until the reset is finished.
    play("reset-again").args(ALLOWED).succeed()?;
    nodes.iter().try_for_each(|node| same("what is left", &String::new(), &scene.sh(*node, LEFT)?))?;
    without_controller(scene, nodes)?;
    scene.site("formed", &ALLOWED)?;
    scene.healthy(nodes)?;
    armed(scene, nodes[0])
}

/// The controller dies while the second node joins, which goes on. The first one has a timer for the rest.
fn without_controller(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    let ahead = stop_at_step::ahead(nodes[1], "join", 3)?;
    let mark = format!("controller={}", scene.dir().display());
    thread::scope(|threads| {
        let play = threads
            .spawn(|| scene.play("site.yml", "controller-killed").args(["-e", &mark]).args(ALLOWED).run());
        ahead.struck()?.context("the join was over too soon")?;
        cut_off(scene, nodes, Victim::Controller, &mark)?;
        play.join().map_err(|_| anyhow!("the play's thread panicked"))?.map(drop)
    })?;
    stop_at_step::await_ended(&scene.lab, nodes[1])?;
    scene.healthy(nodes)?;
    scene.sh(
        nodes[0],
        "ha-manager status | grep 'fencing disarmed' && systemctl is-active sddc-pve-arm-ha.timer",
    )?;
    // What the timer does when the time is up.
    scene.sh(nodes[0], "systemctl start sddc-pve-arm-ha.service")?;
    armed(scene, nodes[0])?;
    println!("  armed after the controller was killed");
    Ok(())
}

/// A node leaves that had a guest a moment ago, and joins again.
fn rejoin(scene: &Scene<'_>, nodes: &[Node]) -> Result<()> {
    scene.lab.add(&nodes[2..])?;
    scene.site("three", &ALLOWED)?;
    let (first, leaver) = (nodes[0], nodes[2]);
    let play = |label: &str| scene.play("rejoin.yml", label).args(REJOIN);
    let busy = || {
        // It keeps its watchdog for ten more looks, which take their time there.
        scene.lab.set_delay_factor(leaver, None)?;
        for (from, to) in [(first, leaver), (leaver, first)] {
            scene.sh(from, &format!("ha-manager crm-command relocate ct:101 {to}"))?;
            scene.until(from, &format!("ha-manager status | grep 'ct:101 ({to}, started)'"))?;
        }
        scene.sh(first, &format!("ha-manager status | grep 'lrm {leaver} (active, watchdog active'"))
    };
    busy()?;
    refused(&play("rejoin-refused").run()?)?;
    busy()?;
    let run = killed(scene, play("rejoin-killed").args(ALLOWED), leaver, "reset", IN_RESET)?;
    ensure!(!run.is_success, "the rejoin succeeded though it was killed");
    armed(scene, first)?;
    play("rejoin-again").args(ALLOWED).succeed()?;
    scene.healthy(nodes)?;
    armed(scene, first)?;
    busy()?;
    play("rejoin").args(ALLOWED).succeed()?;
    scene.healthy(nodes)?;
    armed(scene, first)
}

/// It names cause and remedy, site.yml in the lines before the failure.
fn refused(run: &Run) -> Result<()> {
    super::scene::refused(run, &["high availability is active", "pve_ha_disarm=true"])
}

/// Runs a play, and kills its operation on a node at a step. One step is enough, since the play arms high availability after
/// any failure; the unit tests of each operation kill it at every program.
fn killed(scene: &Scene<'_>, play: Play<'_>, node: Node, kind: &str, step: usize) -> Result<Run> {
    let ahead = stop_at_step::ahead(node, kind, step)?;
    thread::scope(|threads| {
        let play = threads.spawn(|| play.run());
        let struck = ahead.struck();
        if let Ok(Some(_)) = &struck {
            stop_at_step::kill(&scene.lab, node)?;
        }
        let run = play.join().map_err(|_| anyhow!("the play's thread panicked"))??;
        let struck =
            struck?.with_context(|| format!("the {kind} ended before step {step}: {}", run.messages()))?;
        println!("  killed the {kind} at {:?}", struck.name);
        Ok(run)
    })
}

/// High availability is armed, keeps the guest running, and nothing is left that would arm it.
fn armed(scene: &Scene<'_>, node: Node) -> Result<()> {
    let line = format!(
        "ha-manager status >/tmp/status; cat /tmp/status; {LEFT}; grep -q 'fencing armed' /tmp/status && \
         grep -q 'ct:101 (pve1, started)' /tmp/status && test -z \"$({LEFT})\""
    );
    let (left, start) = (scene.due_in(node, "sddc-pve-arm-ha")?, Instant::now());
    scene.until(node, &line)?;
    // The timer of a play is the last resort, and would hide that the play itself did not arm.
    let is_by_timer = left > SHORT_TIMER && start.elapsed().as_secs() >= left.unsigned_abs();
    ensure!(!is_by_timer, "high availability was armed only by the timer of {node}");
    Ok(())
}
