//! The interpreter makes the same module calls as ansible-core, in every scenario and after failures.

use simulator::{Case, Fault, SCENARIOS, Scenario};

#[test]
fn ansible_makes_the_same_calls_in_plays_with_the_four_modules() {
    SCENARIOS.iter().filter(|scenario| uses_four_modules(scenario)).for_each(compare);
}

#[test]
fn ansible_makes_the_same_calls_in_the_playbooks() {
    SCENARIOS.iter().filter(|scenario| !uses_four_modules(scenario)).for_each(compare);
}

fn uses_four_modules(scenario: &Scenario) -> bool {
    scenario.name.starts_with("four-modules")
}

fn compare(scenario: &'static Scenario) {
    let middle = scenario.effects().len() / 2;
    for faults in [vec![], vec![(Fault::PowerLoss, middle)], vec![(Fault::FullDisk, middle)]] {
        let case = Case { scenario, faults, seed: 0 };
        case.compare_with_ansible().unwrap_or_else(|error| panic!("{case}: {error:#}"));
    }
}
