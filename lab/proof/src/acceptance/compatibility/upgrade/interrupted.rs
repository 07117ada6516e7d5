//! Verifies that the current collection resumes operations that an earlier release started and that were killed
//! together with their controller. One node repeatedly joins and leaves the same cluster. The earlier release runs each
//! operation until it is killed, and the current collection takes over from there.

use std::thread;

use anyhow::{Context, Result, anyhow, ensure};

use super::user_home::Home;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::interruptions::controller_loss;
use crate::lab::Node;
use crate::stop_at_step;

/// An operation and the step at which it is killed.
struct Interruption {
    /// Whether the operation runs on the first member rather than on the joining or leaving node.
    is_on_member: bool,
    kind: &'static str,
    /// The beginning of the step name.
    step: &'static str,
    /// The playbook that is interrupted and then run again.
    playbook: &'static str,
    args: &'static [&'static str],
    /// The expected number of members afterwards.
    members: usize,
}

const SITE: &str = "sddc.pve.site";
const REMOVE: &str = "sddc.pve.remove";
const REMOVE_ARGS: &[&str] = &["-e", "pve_remove=pve3"];
/// Shell condition that holds if the node has no lock, or if its lock has expired.
const IS_UNLOCKED: &str = "expiry=$(cut -d' ' -f1 /run/sddc-pve/claim); test ${expiry:-0} -le $(date +%s)";
const INTERRUPTIONS: &[Interruption] = &[
    Interruption {
        is_on_member: true,
        kind: "admit",
        step: "admit pve3",
        playbook: SITE,
        args: &[],
        members: 3,
    },
    Interruption {
        is_on_member: true,
        kind: "remove",
        step: "take pve3",
        playbook: REMOVE,
        args: REMOVE_ARGS,
        members: 2,
    },
    Interruption {
        is_on_member: false,
        kind: "join",
        step: "start pve-cluster",
        playbook: SITE,
        args: &[],
        members: 3,
    },
    Interruption {
        is_on_member: false,
        kind: "reset",
        step: "separate",
        playbook: REMOVE,
        args: REMOVE_ARGS,
        members: 2,
    },
    Interruption {
        is_on_member: false,
        kind: "join",
        step: "pvecm updatecerts",
        playbook: SITE,
        args: &[],
        members: 3,
    },
];

/// Runs every interruption on a cluster of two members and a third node that joins and leaves.
pub fn run_all(ctx: &ScenarioContext<'_>, release: &str) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let home = Home::new(ctx, release)?;
    let nodes = ctx.fresh(3)?;
    home.succeed("form", "hosts.ini", SITE, &[])?;
    ctx.await_healthy(&nodes[..2])?;
    for (number, interruption) in INTERRUPTIONS.iter().enumerate() {
        let description = format!("{release}: {} at {:?}", interruption.kind, interruption.step);
        interrupt_and_resume(&home, &nodes, number, interruption).with_context(|| description.clone())?;
        println!("  {description}: resumed");
    }
    let last_run = home.succeed("again", "hosts-three.ini", SITE, &[])?;
    ensure_eq("changes in the last run", &Vec::<String>::new(), &last_run.changed)
}

fn interrupt_and_resume(
    home: &Home<'_, '_>,
    nodes: &[Node],
    number: usize,
    interruption: &Interruption,
) -> Result<()> {
    let Interruption { is_on_member, kind, step, playbook, args, members } = *interruption;
    let node = if is_on_member { nodes[0] } else { nodes[2] };
    if playbook == REMOVE {
        // A run of `site` that only finishes a join leaves the locks of the killed run, and `remove` does not wait for
        // them.
        nodes.iter().try_for_each(|node| home.ctx.wait_until(*node, IS_UNLOCKED))?;
    }
    kill_and_rerun(home, &format!("{number}-{kind}"), (node, kind, step), "hosts-three.ini", playbook, args)?;
    home.ctx.await_healthy(&nodes[..members])
}

/// Runs a playbook of the earlier release, and kills both it and its operation when that reaches the step. Then runs
/// the same command with the current collection, which must succeed.
pub fn kill_and_rerun(
    home: &Home<'_, '_>,
    label: &str,
    (node, kind, step): (Node, &str, &str),
    inventory: &str,
    playbook: &str,
    args: &[&str],
) -> Result<()> {
    let marker = controller_loss::marker(home.ctx);
    let marked_args = [args, &["-e", &marker]].concat();
    home.downgrade()?;
    let watcher = stop_at_step::watch(node, kind, step)?;
    thread::scope(|threads| {
        let play = threads.spawn(|| home.play(label, inventory, playbook, &marked_args));
        let paused = watcher.await_paused_while(|| !play.is_finished())?;
        paused.with_context(|| format!("{playbook} ended before the step {step:?}: see {label}.log"))?;
        controller_loss::kill(home.ctx)?;
        stop_at_step::kill(&home.ctx.lab, node)?;
        let run = play.join().map_err(|_| anyhow!("the playbook thread panicked"))??;
        ensure!(!run.is_success, "the playbook succeeded although it was killed");
        Ok(())
    })?;
    home.upgrade()?;
    home.succeed(&format!("{label}-resumed"), inventory, playbook, args).map(drop)
}
