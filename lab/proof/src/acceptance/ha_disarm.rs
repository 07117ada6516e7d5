//! Operations that take quorum away from a node whose high availability is active: refused, or done while it is disarmed. It is armed again
//! whoever was killed meanwhile: the operation, the controller or the node that has to arm it.

use std::thread;
use std::time::Instant;

use anyhow::{Context, Result, anyhow, bail, ensure};
use serde_json::json;

use super::Scenario;
use super::killed::{KEEP, Victim, cut_off, renew};
use super::play::Run;
use super::scene::{AT_ONCE, Scene, same};
use crate::lab::Node;
use crate::stop_at_step;

const ALLOWED: [&str; 4] = ["-e", "pve_ha_disarm=true", "-e", "pve_probe=false"];
const CONFIRM: [&str; 2] = ["-e", r#"{"pve_reset_confirm":"sddc-cluster","pve_reset_guests":[101]}"#];
const REJOIN: [&str; 2] = ["-e", "pve_rejoin=pve3"];
const GUEST: &str = "printf 'dir: shared\\n\\tpath /srv\\n\\tshared 1\\n' >/etc/pve/storage.cfg; \
    printf 'hostname: dns\\nmemory: 64\\nrootfs: shared:101/a.raw\\n' >/etc/pve/local/lxc/101.conf; ha-manager add ct:101";
/// What a node keeps of high availability that it has to arm again.
const LEFT: &str =
    "ls /etc/pve/priv/sddc-pve/ha-disarmed /etc/systemd/system/sddc-pve-arm-ha.* 2>/dev/null; true";
/// Seconds within which a timer is one that is meant to arm: that of a play has six minutes and more.
const SHORT_TIMER: i64 = 90;
/// More steps than any operation has.
const STEPS: usize = 40;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "ha-disarm",
        what: "a join beside a single node disarms high availability when it may, and it is armed again after a kill at each step",
        run: join,
    },
    Scenario {
        name: "ha-disarm-reset",
        what: "the same of a cluster that is taken apart, and of a join whose controller is killed",
        run: reset,
    },
    Scenario {
        name: "ha-disarm-rejoin",
        what: "the same of a node that leaves and joins again",
        run: rejoin,
    },
];

/// A play whose operation is to be killed.
type Begin<'p> = &'p (dyn Fn(&str) -> Result<Run> + Sync);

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

/// A second node joins, once nobody kills it.
fn join(scene: &Scene<'_>) -> Result<()> {
    by_itself(scene, single(scene)?)?;
    let nodes = &Node::first(2)[..];
    scene.lab.add(&nodes[1..])?;
    refused(&scene.play("site.yml", "join-refused").run()?)?;
    scene.play("site.yml", "join-check").args(["--check"]).args(ALLOWED).succeed()?;
    armed(scene, nodes[0])?;
    let play = |label: &str| scene.play("site.yml", label).args(ALLOWED).run();
    scene.sh(nodes[1], KEEP)?;
    at_each_step(scene, nodes[1], "join", &|| renew(scene, nodes), &play, &|_| armed(scene, nodes[0]))?;
    scene.healthy(nodes)?;
    armed(scene, nodes[0])?;
    end(scene, nodes)
}

/// The whole is taken apart, and formed again.
fn reset(scene: &Scene<'_>) -> Result<()> {
    single(scene)?;
    let nodes = &Node::first(2)[..];
    scene.lab.add(&nodes[1..])?;
    scene.site("two", &ALLOWED)?;
    let play = |label: &str, args: &[&str]| {
        scene.play("reset.yml", label).args(CONFIRM).args(args.iter().copied()).run()
    };
    refused(&play("reset-refused", &[])?)?;
    let run = play("reset-check", &[&ALLOWED[..], &["--check"]].concat())?;
    ensure!(run.is_success, "the check run failed: {}", run.messages());
    armed(scene, nodes[0])?;
    let form = |step: usize| {
        // The other node has left, so there is no quorum unless the killed operation was over.
        let run = play(&format!("reset-{step}-again"), &ALLOWED)?;
        ensure!(run.is_success, "one run more does not take it apart: {}", run.messages());
        nodes.iter().try_for_each(|node| same("what is left", &String::new(), &scene.sh(*node, LEFT)?))?;
        if step == 1 {
            without_controller(scene, nodes)?;
        }
        scene.site(&format!("reset-{step}-formed"), &ALLOWED)?;
        scene.healthy(nodes)?;
        armed(scene, nodes[0])
    };
    at_each_step(scene, nodes[0], "reset", &|| Ok(()), &|label| play(label, &ALLOWED), &form)?;
    end(scene, nodes)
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
fn rejoin(scene: &Scene<'_>) -> Result<()> {
    single(scene)?;
    let nodes = &Node::first(3)[..];
    scene.lab.add(&nodes[1..])?;
    scene.site("three", &ALLOWED)?;
    let (first, leaver) = (nodes[0], nodes[2]);
    let play = |label: &str, args: &[&str]| {
        scene.play("rejoin.yml", label).args(REJOIN).args(args.iter().copied()).run()
    };
    let busy = || {
        // It keeps its watchdog for ten more looks, which take their time there.
        scene.lab.slow(leaver, None)?;
        for (from, to) in [(first, leaver), (leaver, first)] {
            scene.sh(from, &format!("ha-manager crm-command relocate ct:101 {to}"))?;
            scene.until(from, &format!("ha-manager status | grep 'ct:101 ({to}, started)'"))?;
        }
        scene
            .sh(first, &format!("ha-manager status | grep 'lrm {leaver} (active, watchdog active'"))
            .map(drop)
    };
    busy()?;
    refused(&play("rejoin-refused", &[])?)?;
    let whole = |step: usize| {
        armed(scene, first)?;
        let run = play(&format!("rejoin-{step}-again"), &ALLOWED)?;
        ensure!(run.is_success, "one run more does not let it join: {}", run.messages());
        scene.healthy(nodes)?;
        armed(scene, first)
    };
    at_each_step(scene, leaver, "reset", &busy, &|label| play(&format!("rejoin-{label}"), &ALLOWED), &whole)?;
    scene.healthy(nodes)?;
    armed(scene, first)?;
    end(scene, nodes)
}

/// It names cause and remedy, site.yml in the lines before the failure.
fn refused(run: &Run) -> Result<()> {
    super::scene::refused(run, &["high availability is active", "pve_ha_disarm=true"])
}

/// Has a play's operation on a node killed at each of its steps, and looks each time at what came of it. At last it is left alone.
fn at_each_step(
    scene: &Scene<'_>,
    node: Node,
    kind: &str,
    prepare: &dyn Fn() -> Result<()>,
    begin: Begin<'_>,
    after: &dyn Fn(usize) -> Result<()>,
) -> Result<()> {
    for step in 1..=STEPS {
        prepare()?;
        let ahead = stop_at_step::ahead(node, kind, step)?;
        let (name, run) = thread::scope(|threads| {
            let play = threads.spawn(|| begin(&format!("{kind}-{step}")));
            let struck = ahead.struck();
            if let Ok(Some(_)) = &struck {
                stop_at_step::kill(&scene.lab, node)?;
            }
            let run = play.join().map_err(|_| anyhow!("the play's thread panicked"))??;
            let struck = struck.with_context(|| format!("the play said: {}", run.messages()))?;
            anyhow::Ok((struck.map(|struck| struck.name), run))
        })?;
        let Some(name) = name else {
            ensure!(run.is_success, "the {kind} that was left alone failed: {}", run.messages());
            ensure!(step > 3, "a {kind} has more than {} steps", step - 1);
            return Ok(());
        };
        // The same run finishes a join, or undoes it.
        ensure!(
            kind == "join" || !run.is_success,
            "the {kind} succeeded though it was killed at step {step}, {name:?}"
        );
        after(step).with_context(|| format!("after the {kind} was killed at step {step}, {name:?}"))?;
        println!("  armed after the {kind} was killed at step {step}, {name:?}");
    }
    bail!("no end after {STEPS} steps")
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
