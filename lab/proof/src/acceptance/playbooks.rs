//! Each playbook at least once, on one cluster: what every run of the tests has.

use super::Scenario;

pub(super) const SCENARIOS: &[Scenario] = &[Scenario {
    name: "playbooks",
    what: "each playbook does its plainest job on one cluster",
    run: super::form::fresh,
}];
