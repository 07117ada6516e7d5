//! A joiner loses its power in the middle of its join. The run that was under way names it, and one more run is enough.

use std::thread;

use anyhow::{Context, Result, anyhow, ensure};

use super::scene::Scene;
use crate::stop_at_step;

/// The step in which a joiner has the cluster's corosync.conf and has not been a member yet.
const STEP: (usize, &str) = (6, "start corosync");

/// Strikes the second joiner of a site.
pub fn lost(scene: &Scene<'_>) -> Result<()> {
    let scene = &scene.with_delays()?;
    let nodes = scene.fresh(3)?;
    let joiner = nodes[2];
    let ahead = stop_at_step::ahead(joiner, "join", STEP.0)?;
    let run = thread::scope(|threads| {
        let play = threads.spawn(|| scene.play("site.yml", "power-lost").run());
        let struck = ahead.struck();
        let killed = scene.lab.kill(joiner);
        let run = play.join().map_err(|_| anyhow!("the play's thread panicked"))??;
        let struck = struck?.context("the join ended before it was struck")?;
        ensure!(struck.name == STEP.1, "struck at {:?}, not at {:?}", struck.name, STEP.1);
        killed.map(|()| run)
    })?;
    ensure!(!run.is_success, "the play succeeded though {joiner} lost its power");
    let output = run.messages();
    ensure!(
        output.contains(&format!("{joiner} could not be reached any more while joining")),
        "the run does not end by naming {joiner}: {output}"
    );
    ensure!(!output.contains("members-complete"), "the others' findings are reported as well: {output}");
    scene.lab.start(joiner)?;
    scene.site("once-more", &[])?;
    scene.healthy(&nodes)
}
