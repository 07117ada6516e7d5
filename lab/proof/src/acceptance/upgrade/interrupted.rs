//! Verifies that the current collection resumes operations that an earlier release started and that were killed
//! together with their controller. One node repeatedly joins and leaves the same cluster. The earlier release runs each
//! operation until it is killed, and the current collection takes over from there.

use std::thread;

use anyhow::{Context, Result, anyhow, ensure};

use super::user_home::Home;
use crate::acceptance::context::{ScenarioContext, ensure_eq};
use crate::acceptance::controller_loss;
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
    let lab = &home.ctx.lab;
    let node = if interruption.is_on_member { nodes[0] } else { nodes[2] };
    let marker = controller_loss::marker(home.ctx);
    let args = [interruption.args, &["-e", &marker]].concat();
    home.downgrade()?;
    let watcher = stop_at_step::watch(node, interruption.kind, interruption.step)?;
    thread::scope(|threads| {
        let label = format!("{number}-{}", interruption.kind);
        let play = threads.spawn(move || home.play(&label, "hosts-three.ini", interruption.playbook, &args));
        watcher.await_paused()?.context("the operation finished before it could be killed")?;
        controller_loss::kill(home.ctx)?;
        stop_at_step::kill(lab, node)?;
        let run = play.join().map_err(|_| anyhow!("the playbook thread panicked"))??;
        ensure!(!run.is_success, "the playbook succeeded although it was killed");
        Ok(())
    })?;
    home.upgrade()?;
    home.succeed(&format!("{number}-resumed"), "hosts-three.ini", interruption.playbook, interruption.args)?;
    home.ctx.await_healthy(&nodes[..interruption.members])
}
