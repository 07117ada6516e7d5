//! A node loses power in the middle of its join. The current run must report that node, and one more run must be enough
//! to join it.

use std::thread;

use anyhow::{Context, Result, anyhow, ensure};

use super::context::ScenarioContext;
use crate::stop_at_step;

/// The step at which the joining node has the cluster's corosync.conf but has never been a member.
const STEP: (usize, &str) = (6, "start corosync");

/// Cuts the power of the second joining node during a run of site.yml.
pub fn lost_during_join(ctx: &ScenarioContext<'_>) -> Result<()> {
    let ctx = &ctx.with_delays()?;
    let nodes = ctx.fresh(3)?;
    let joiner = nodes[2];
    let watcher = stop_at_step::watch(joiner, "join", STEP.0)?;
    let run = thread::scope(|threads| {
        let play = threads.spawn(|| ctx.play("site.yml", "power-lost").run());
        let paused = watcher.await_paused();
        let killed = ctx.lab.kill(joiner);
        let run = play.join().map_err(|_| anyhow!("the playbook thread panicked"))??;
        let paused = paused?.context("the join finished before it could be interrupted")?;
        ensure!(paused.name == STEP.1, "interrupted at {:?} instead of {:?}", paused.name, STEP.1);
        killed.map(|()| run)
    })?;
    ensure!(!run.is_success, "the playbook succeeded although {joiner} lost power");
    let output = run.messages();
    ensure!(
        output.contains(&format!("{joiner} became unreachable while joining")),
        "the failure message does not report {joiner} as unreachable: {output}"
    );
    ensure!(
        !output.contains("members-complete"),
        "findings of the other nodes are reported as well: {output}"
    );
    ctx.lab.start(joiner)?;
    ctx.site("once-more", &[])?;
    ctx.await_healthy(&nodes)
}
