//! The command line of the simulator.

use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, bail};
use simulator::{Case, Moment, SCENARIOS, Scenario, predict, run_all, single_faults, table};

const USAGE: &str = "usage:
  simulate replay CASE                 run one case, such as two-nodes/kill@120, and print its trace
  simulate predict SCENARIO FAULT NODE OPERATION STEP
                                       print as JSON what a fault does at a step of an operation's journal
  simulate effects STEP [SCENARIO…]    run every STEP-th of the cases that have one fault at one effect
  simulate seeds FIRST COUNT           run cases that combine several faults";
/// The number of cases between two progress reports.
const PROGRESS_INTERVAL: usize = 500;

fn main() -> anyhow::Result<ExitCode> {
    let args = Vec::from_iter(std::env::args().skip(1));
    let cases: Vec<Case> = match Vec::from_iter(args.iter().map(String::as_str)).as_slice() {
        ["replay", id] => {
            let report = id.parse::<Case>()?.run();
            println!("{}", report.trace.join("\n"));
            return Ok(ExitCode::from(u8::from(!report.violations.is_empty())));
        }
        ["predict", scenario, fault, node, operation, step] => {
            println!("{:#}", predict(scenario, fault, &Moment { node, operation, step })?);
            return Ok(ExitCode::SUCCESS);
        }
        ["effects", step, names @ ..] => {
            let scenarios = names
                .iter()
                .map(|name| Scenario::named(name).with_context(|| format!("there is no scenario {name:?}")));
            let scenarios = if names.is_empty() {
                SCENARIOS.iter().collect()
            } else {
                scenarios.collect::<anyhow::Result<Vec<_>>>()?
            };
            scenarios.into_iter().flat_map(single_faults).step_by(step.parse::<usize>()?.max(1)).collect()
        }
        ["seeds", first, count] => (first.parse()?..).take(count.parse()?).map(Case::from_seed).collect(),
        _ => bail!(USAGE),
    };
    let (started, mut results) = (Instant::now(), Vec::new());
    run_all(&cases, |case, report| {
        if let Some(violation) = report.violations.first() {
            println!("FAILED {case}: {}", violation.replace('\n', " | "));
        }
        results.push((case.scenario.name, report.violations.is_empty().then_some(report.recovery)));
        if results.len() % PROGRESS_INTERVAL == 0 || results.len() == cases.len() {
            eprintln!("{} of {} cases after {} s", results.len(), cases.len(), started.elapsed().as_secs());
        }
    });
    print!("{}", table(&results));
    Ok(ExitCode::from(u8::from(results.iter().any(|(_, recovery)| recovery.is_none()))))
}
