//! Runs `site.yml` against simulated nodes, to test more nodes than one host can run and to make each step fail in
//! turn.

use anyhow::{Context, Result, ensure};

use crate::acceptance::Scenario;
use crate::acceptance::context::{ScenarioContext, ensure_eq, ensure_refused};
use crate::large::Simulation;

pub(crate) const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "large",
        description: "the 33rd node is refused while corosync uses the old timeouts; after the suggested fix the cluster \
             grows to 50 nodes",
        run: growth_respects_the_watchdog,
    },
    Scenario {
        name: "released",
        description: "no node stays locked, whichever step of forming the cluster fails",
        run: locks_are_released,
    },
];

fn locks_are_released(ctx: &ScenarioContext<'_>) -> Result<()> {
    let simulation = Simulation::new(ctx.project, &ctx.dir())?;
    for call in [
        "pve2 pve_node_prepare",
        "pve2 pve_node_lock locked",
        "pve3 pve_link_probe_info",
        "pve3 pve_link_probe absent",
        "pve1 pve_link_findings_info",
        "pve1 pve_cluster_create present",
        "pve1 pve_cluster_member present",
        "pve2 pve_cluster_join present",
    ] {
        simulation.reset(3)?;
        simulation.fail_call(call)?;
        ensure_refused(&simulation.run_site(call)?, &[call]).context(call)?;
        ensure_eq(call, &vec!["unlocked".to_owned(); 3], &simulation.lock_actions()?)?;
    }
    Ok(())
}

fn growth_respects_the_watchdog(ctx: &ScenarioContext<'_>) -> Result<()> {
    let simulation = Simulation::new(ctx.project, &ctx.dir())?;
    let ensure_forms = |label: &str, count: u32| {
        let run = simulation.run_site(label)?;
        ensure!(run.is_success, "{label}: {}", run.messages());
        ensure_eq("members", &count, &simulation.member_count()?)
    };
    simulation.reset(32)?;
    ensure_forms("form", 32)?;
    simulation.edit_corosync_conf("  token_coefficient: 125\n", "")?;
    simulation.use_ha()?;
    simulation.grow(33)?;
    let fragments = ["pve33", "with 33 nodes, corosync needs 50 s", "token_coefficient: 125"];
    ensure_refused(&simulation.run_site("refused")?, &fragments)?;
    ensure_eq("members", &32, &simulation.member_count()?)?;
    simulation.edit_corosync_conf("totem {\n", "totem {\n  token_coefficient: 125\n")?;
    simulation.grow(50)?;
    ensure_forms("grow", 50)
}
