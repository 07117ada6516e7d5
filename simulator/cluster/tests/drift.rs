//! The interpreter makes the same module calls as ansible-core, in every scenario and after failures.

use simulator::{Case, Fault, SCENARIOS};

#[test]
fn ansible_makes_the_same_calls_in_every_scenario() {
    for scenario in SCENARIOS.iter() {
        let middle = scenario.effects().len() / 2;
        for faults in [vec![], vec![(Fault::PowerLoss, middle)], vec![(Fault::FullDisk, middle)]] {
            let case = Case { scenario, faults, seed: 0 };
            case.compare_with_ansible().unwrap_or_else(|error| panic!("{case}: {error:#}"));
        }
    }
}
