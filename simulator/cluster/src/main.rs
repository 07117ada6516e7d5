//! The command line of the simulator.

use std::fs;
use std::io::{self, Write};
use std::process::ExitCode;
use std::time::Instant;

use anyhow::{Context, bail};
use simulator::{Case, Moment, SCENARIOS, Scenario, predict, run_all, single_faults, table};

const USAGE: &str = "usage:
  simulate replay CASE                 run one case, such as two-nodes/kill@120, and print its trace
  simulate predict SCENARIO FAULT NODE OPERATION STEP
                                       print as JSON what a fault does at a step of an operation's journal
  simulate effects STEP [SCENARIO…]    run every STEP-th of the cases that have one fault at one effect
  simulate table STEP                  do that for all scenarios, and write the results to docs/contributing/simulator.md
  simulate seeds FIRST COUNT           run cases that combine several faults";
const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/contributing/simulator.md");
const BEGIN: &str = "<!-- simulation:begin -->\n";
const END: &str = "<!-- simulation:end -->";
/// The number of cases between two progress reports.
const PROGRESS_INTERVAL: usize = 500;

fn main() -> anyhow::Result<ExitCode> {
    let args: Vec<_> = std::env::args().skip(1).collect();
    let cases: Vec<Case> = match args.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
        ["replay", id] => {
            let report = id.parse::<Case>()?.run();
            writeln!(io::stdout(), "{}", report.trace.join("\n"))?;
            return Ok(ExitCode::from(u8::from(!report.violations.is_empty())));
        }
        ["predict", scenario, fault, node, operation, step] => {
            println!("{:#}", predict(scenario, fault, &Moment { node, operation, step })?);
            return Ok(ExitCode::SUCCESS);
        }
        ["effects" | "table", step, names @ ..] => {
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
    if let [command, step] = args.as_slice()
        && command == "table"
    {
        write_table(&format!(
            "These are the results of `cargo xtask simulate table {step}`.\n\n{}",
            table(&results)
        ))?;
    }
    Ok(ExitCode::from(u8::from(results.iter().any(|(_, recovery)| recovery.is_none()))))
}

/// Replaces the text between the markers in the manual.
fn write_table(text: &str) -> anyhow::Result<()> {
    let page = fs::read_to_string(PAGE)?;
    let ((before, _), (_, after)) =
        page.split_once(BEGIN).zip(page.split_once(END)).with_context(|| format!("{PAGE} has no markers"))?;
    Ok(fs::write(PAGE, format!("{before}{BEGIN}{text}{END}{after}"))?)
}
