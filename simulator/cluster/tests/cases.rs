//! A fixed sample of fault cases, and the properties of the simulator that all results depend on.

use simulator::{Case, Fault, Recovery, SCENARIOS, Scenario, run_all, single_faults};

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

/// Each case is found by the last effect whose process and description contain a text, because effect numbers change
/// with the product.
#[test]
fn a_plain_rerun_recovers_from_faults_that_once_needed_more() {
    let scenario = Scenario::named("two-nodes").unwrap();
    for (fault, text) in [
        // The new corosync key is empty, and the creation has not finished.
        (Fault::LatePowerLoss, "systemd: start corosync on pve1"),
        // The creation has finished, so the key must have been synced.
        (Fault::PowerLoss, "admit_batch: systemd-run"),
        // The member's database must contain the admission.
        (Fault::PeerPowerLoss, "pve_cluster_join: systemd-run"),
        (Fault::Kill, "pve_cluster_validate: rmdir /etc/pve/priv/lock/sddc-pve-validate-pve1"),
    ] {
        let is_match = |effect: &simulator::Effect| {
            format!("{}: {} on {}", effect.process, effect.description, effect.node).contains(text)
        };
        let number = scenario.effects().iter().rposition(is_match).expect(text);
        let case = Case { scenario, faults: vec![(fault, number)], seed: 0 };
        let report = case.run();
        assert_eq!((report.violations, report.recovery), (Vec::new(), Recovery::Rerun), "{case}");
    }
}
