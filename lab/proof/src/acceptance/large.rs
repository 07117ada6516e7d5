//! Clusters with more nodes than a machine carries, simulated: they form, and none outgrows the watchdog of high availability.

use std::time::Duration;

use anyhow::{Result, ensure};

use super::Scenario;
use super::scene::{Scene, refused, same};
use crate::large::Simulation;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "large",
    what: "the 33rd node is refused where corosync's time-outs are the old ones; after the remedy the cluster grows to 50",
    is_long: true,
    run: outgrows_no_watchdog,
}];

fn outgrows_no_watchdog(scene: &Scene<'_>) -> Result<()> {
    let simulation = Simulation::new(scene.project, &scene.dir())?;
    let forms = |label: &str, count: u32| {
        let run = simulation.site(label)?;
        ensure!(run.is_success, "{label}: {}", run.messages());
        same("members", &count, &simulation.members()?)
    };
    simulation.fresh(32)?;
    forms("form", 32)?;
    simulation.edit("  token_coefficient: 125\n", "")?;
    simulation.use_ha()?;
    simulation.grow(33)?;
    let words = ["pve33", "with 33 nodes corosync needs 50 s", "token_coefficient: 125"];
    refused(&simulation.site("refused")?, &words, Duration::MAX)?;
    same("members", &32, &simulation.members()?)?;
    simulation.edit("totem {\n", "totem {\n  token_coefficient: 125\n")?;
    simulation.grow(50)?;
    forms("grow", 50)
}
