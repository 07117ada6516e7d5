//! Tests the first join while the founder's pmxcfs has dropped out of its group. The joining nodes then have quorum on
//! their own new database.
//!
//! The simulated founder has made no changes since its installation, so its database is as young as it can be.

use super::*;
use crate::case::{Case, Recovery};
use crate::node::pmxcfs::{NEW_DATABASE_CHANGED, NEW_DATABASE_QUORATE};
use crate::node::systemd::{self, FOREVER};
use crate::programs::pvecm;
use crate::scenarios::add_guest;

const AUTHORITY_KEY: &str = "/etc/pve/priv/pve-root-ca.key";
/// The duration that was observed with pve-cluster 9.1.6.
const USUAL_DROPOUT: Duration = Duration::from_secs(9);
/// Long enough for pve-ha-lrm to make a new database the one with the most changes, if it can write to it.
const LONG_DROPOUT: Duration = Duration::from_secs(100);

/// Returns a scenario for each way in which the first nodes can join.
fn first_joins() -> Vec<Scenario> {
    let first_join = |name, members, variables| Scenario {
        prepare: |simulation| {
            add_guest(simulation, 0);
            set_root_passwords(simulation);
            create_admin_user(simulation);
        },
        variables,
        ..site(name, "", members)
    };
    let with_password = |name| {
        first_join(name, &[0, 1], json!({"pve_join_method": name, "pve_join_password": ROOT_PASSWORD}))
    };
    let without_password = |name| first_join(name, &[0, 1], json!({"pve_join_method": name}));
    vec![
        without_password("brokered"),
        first_join("batch", &[0, 1, 2], json!({})),
        without_password("token"),
        without_password("ssh"),
        first_join("ssh-user", &[0, 1], json!({"pve_join_method": "ssh", "pve_join_ssh_user": ADMIN_USER})),
        without_password("ticket"),
        without_password("auto"),
        with_password("api"),
        with_password("expect"),
        Scenario { playbook: FOUR_MODULES, ..first_join("four-modules", &[0, 1, 2], json!({})) },
    ]
}

/// Runs the scenarios, and returns what went wrong in each. `may_change` tells whether something other than the join
/// writes to the new database.
fn problems(scenarios: Vec<Scenario>, begin: fn(&Simulation), may_change: bool) -> Vec<String> {
    let mut problems = Vec::new();
    for scenario in scenarios {
        let scenario: &Scenario = Box::leak(Box::new(Scenario { begin, ..scenario }));
        let authority_key = scenario.starting_state().text(0, AUTHORITY_KEY);
        let (report, world) = Case { scenario, faults: Vec::new(), seed: 0 }.run_and_keep_world();
        let has_logged = |text: &str| report.trace.iter().any(|line| line.ends_with(text));
        let expectations = [
            (has_logged(NEW_DATABASE_QUORATE), "no node had quorum on a new database"),
            (
                has_logged(NEW_DATABASE_CHANGED) == may_change,
                "the new database was changed, or should have been",
            ),
            (world.text(0, AUTHORITY_KEY) == authority_key, "the founder's data was replaced"),
            (report.recovery == Recovery::Unaffected, "the first run failed"),
        ];
        let unmet = expectations.into_iter().filter(|(holds, _)| !holds).map(|(_, problem)| problem);
        let violations = report.violations.iter().map(String::as_str);
        problems.extend(unmet.chain(violations).map(|problem| format!("{}: {problem}", scenario.name)));
    }
    problems
}

#[test]
fn no_join_method_acts_on_the_new_database() {
    let problems =
        problems(first_joins(), |simulation| simulation.world().dropout = Some(USUAL_DROPOUT), false);
    assert!(problems.is_empty(), "{problems:#?}");
}

/// Returns the scenarios in which the founder has nothing to write until the nodes have joined.
fn joins_that_outlast_a_long_dropout() -> Vec<Scenario> {
    let mut scenarios = first_joins();
    scenarios.retain(|scenario| ["brokered", "batch", "api"].contains(&scenario.name));
    scenarios
}

#[test]
fn data_of_a_young_founder_wins_after_a_long_dropout() {
    let begin = |simulation: &Simulation| simulation.world().dropout = Some(LONG_DROPOUT);
    let problems = problems(joins_that_outlast_a_long_dropout(), begin, false);
    assert!(problems.is_empty(), "{problems:#?}");
}

/// Every start of pveproxy runs `pvecm updatecerts`, which gives an empty database a CA and the node's directory.
#[test]
fn data_of_a_young_founder_wins_although_pveproxy_starts_on_the_joining_nodes() {
    let begin = |simulation: &Simulation| {
        simulation.world().dropout = Some(LONG_DROPOUT);
        let node_count = simulation.world().nodes.len();
        for node in 1..node_count {
            systemd::spawn_job(simulation, node, move |process| {
                process.wait_for(FOREVER, move |world| {
                    world.pmxcfs(node).is_some_and(|pmxcfs| pmxcfs.is_clustered)
                        && world.is_pmxcfs_quorate(node)
                })?;
                pvecm::update_certificates(process, false)
            });
        }
    };
    let problems = problems(joins_that_outlast_a_long_dropout(), begin, true);
    assert!(problems.is_empty(), "{problems:#?}");
}
