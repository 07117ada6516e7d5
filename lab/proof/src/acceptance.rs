//! `cargo xtask acceptance [SCENARIO…]`: verifies the collection's documented behaviour in the lab, one scenario at
//! a time, using tools other than our own modules. Each area has a directory, and this file runs the scenarios.

mod arguments;
mod backup;
mod boots;
mod ceph;
mod compatibility;
mod container;
mod context;
mod credentials;
mod datacenter;
mod delivery;
mod docs;
mod formation;
mod ha;
mod health;
mod interruptions;
mod inventories;
mod join;
mod lab;
mod links;
mod maintenance;
mod monitoring;
mod network;
mod packaging;
pub mod play;
mod playbooks;
mod preparation;
mod provisioning;
mod quorum;
mod recovery;
mod removal;
mod simulator;
mod zfs;

use std::time::Instant;

use anyhow::{Result, bail};

use context::ScenarioContext;
use xtask::cannot_run::CannotRun;
use xtask::duration::format_duration;
use xtask::project::Project;
use xtask::{stage, venv};

/// A documented behaviour and the function that verifies it.
pub struct Scenario {
    name: &'static str,
    description: &'static str,
    run: fn(&ScenarioContext<'_>) -> Result<()>,
}

/// The scenarios of each area of `xtask/long-tests.txt`, after those that CI runs.
const AREAS: &[&[&[Scenario]]] = &[
    playbooks::LISTS,
    packaging::LISTS,
    arguments::LISTS,
    simulator::LISTS,
    delivery::LISTS,
    formation::LISTS,
    join::LISTS,
    links::LISTS,
    credentials::LISTS,
    interruptions::LISTS,
    inventories::LISTS,
    preparation::LISTS,
    health::LISTS,
    recovery::LISTS,
    removal::LISTS,
    backup::LISTS,
    quorum::LISTS,
    maintenance::LISTS,
    ceph::LISTS,
    zfs::LISTS,
    ha::LISTS,
    monitoring::LISTS,
    datacenter::LISTS,
    network::LISTS,
    provisioning::LISTS,
    boots::LISTS,
    compatibility::LISTS,
    docs::LISTS,
    lab::LISTS,
];

fn scenarios() -> impl Iterator<Item = &'static Scenario> {
    AREAS.iter().copied().flatten().copied().flatten()
}

/// Runs the scenarios given in `args`, or all scenarios if there are none.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    let selected = select(args)?;
    stage::for_tests(project)?;
    // The test command has already installed the packages that the scenario needs.
    if !xtask::build::was_just_built(project) {
        venv::ensure(project)?;
    }
    let logs = project.target().join("acceptance");
    let run_scenario = |scenario: &Scenario| {
        let ctx = ScenarioContext::open(project, scenario.name)?;
        let outcome = (scenario.run)(&ctx);
        // The benchmarks and the demo expect the delays to be on. Enabling them fails if a node is powered off, which
        // must not fail the scenario.
        if ctx.lab.set_delays(true).is_err() {
            eprintln!(
                "the emulator's delays may still be off: run `cargo xtask lab delays on` before a benchmark"
            );
        }
        outcome
    };
    if let [scenario] = selected[..] {
        return match run_scenario(scenario) {
            Err(error) if !error.is::<CannotRun>() => {
                Err(error.context(format!("see {}", logs.join(scenario.name).display())))
            }
            outcome => outcome.inspect(|()| println!("{}", scenario.description)),
        };
    }
    let mut failed = Vec::new();
    for scenario in selected {
        let start = Instant::now();
        let (status, reason) = match run_scenario(scenario) {
            Ok(()) => ("ok", String::new()),
            Err(error) if error.is::<CannotRun>() => ("not run", format!("\n{error:#}")),
            Err(error) => {
                failed.push(scenario.name);
                ("FAILED", format!("\n{error:#}"))
            }
        };
        println!(
            "{:24} {status:7} {:>8}  {}{reason}",
            scenario.name,
            format_duration(start.elapsed()),
            scenario.description
        );
    }
    if !failed.is_empty() {
        bail!("failed: {}; logs in {}", failed.join(", "), logs.display());
    }
    Ok(())
}

fn select(args: &[String]) -> Result<Vec<&'static Scenario>> {
    if args.is_empty() {
        return Ok(scenarios().collect());
    }
    let find = |name: &String| match scenarios().find(|scenario| scenario.name == name) {
        Some(scenario) => Ok(scenario),
        None => {
            let names: Vec<&str> = scenarios().map(|scenario| scenario.name).collect();
            bail!("unknown scenario {name:?}: choose one of {}", names.join(", "))
        }
    };
    args.iter().map(find).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_scenario_is_a_long_test_unless_ci_runs_it() {
        let long_tests = xtask::long_tests::read(&Project::locate().unwrap()).unwrap();
        let missing = scenarios()
            .map(|scenario| scenario.name)
            .filter(|name| long_tests.iter().all(|test| test.name != *name));
        assert_eq!(
            missing.collect::<Vec<_>>(),
            playbooks::SCENARIOS.iter().map(|scenario| scenario.name).collect::<Vec<_>>()
        );
    }
}
