//! A fixed sample of fault cases, and the properties of the simulator that all results depend on.

use simulator::{Case, SCENARIOS, run_all, single_faults};

/// Every this many of the cases with a single fault is run. It shares no factor with the number of faults.
const STEP: usize = 601;

fn failures(cases: &[Case]) -> Vec<String> {
    let mut failures = Vec::new();
    run_all(cases, |case, report| {
        failures.extend(
            report
                .violations
                .first()
                .map(|violation| format!("cargo xtask simulate replay {case}\n  {violation}")),
        );
    });
    failures
}

#[test]
fn a_sample_of_single_faults_keeps_the_invariants() {
    let cases = Vec::from_iter(SCENARIOS.iter().flat_map(single_faults).step_by(STEP));
    assert!(cases.len() > 40, "{}", cases.len());
    let failures = failures(&cases);
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn a_case_replays_identically_from_its_id() {
    let case = Case::from_seed(1);
    let replayed: Case = case.to_string().parse().unwrap();
    let trace = case.run().trace;
    assert!(trace.iter().any(|line| line.contains(" FAULT ")), "{case}");
    assert!(trace == replayed.run().trace, "{case}");
    assert!(trace != Case { seed: 2, ..case }.run().trace);
}
