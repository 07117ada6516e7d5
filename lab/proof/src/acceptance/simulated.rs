//! `site.yml` over simulated nodes: more of them than a machine carries, and each step failing in turn.

use anyhow::{Context, Result, ensure};

use super::Scenario;
use super::scene::{Scene, refused, same};
use crate::large::Simulation;

pub(super) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "large",
        what: "the 33rd node is refused where corosync's time-outs are the old ones; after the remedy the cluster grows to 50",
        run: outgrows_no_watchdog,
    },
    Scenario {
        name: "released",
        what: "whichever step of a formation fails, no node stays locked",
        run: releases_all,
    },
];

fn releases_all(scene: &Scene<'_>) -> Result<()> {
    let simulation = Simulation::new(scene.project, &scene.dir())?;
    for call in [
        "pve2 pve_node_prepare",
        "pve2 pve_cluster_create locked",
        "pve3 pve_link_probe_info",
        "pve3 pve_link_probe absent",
        "pve1 pve_link_findings_info",
        "pve1 pve_cluster_create present",
        "pve1 pve_cluster_member present",
        "pve2 pve_cluster_join present",
    ] {
        simulation.fresh(3)?;
        simulation.fail(call)?;
        refused(&simulation.site(call)?, &[call]).context(call)?;
        same(call, &vec!["unlocked".to_owned(); 3], &simulation.claims()?)?;
    }
    Ok(())
}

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
    refused(&simulation.site("refused")?, &words)?;
    same("members", &32, &simulation.members()?)?;
    simulation.edit("totem {\n", "totem {\n  token_coefficient: 125\n")?;
    simulation.grow(50)?;
    forms("grow", 50)
}
