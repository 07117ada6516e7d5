//! Faults from which the join methods that use SSH or the API once did not recover.

use simulator::{Case, Fault, Recovery, Scenario};

/// Injects a fault at the first effect whose process and description contain `text`, and expects no violation.
fn recovery(scenario: &str, fault: Fault, text: &str) -> Recovery {
    let scenario = Scenario::named(scenario).expect("the scenario should exist");
    let mut effects =
        scenario.effects().iter().map(|effect| format!("{}: {}", effect.process, effect.description));
    let number = effects.position(|effect| effect.contains(text)).expect(text);
    let case = Case { scenario, faults: vec![(fault, number)], seed: 0 };
    let report = case.run();
    assert_eq!(report.violations, Vec::<String>::new(), "{case}");
    report.recovery
}

#[test]
fn an_interrupted_admission_is_closed_although_the_node_joined_through_another_member() {
    assert_eq!(
        recovery("token", Fault::Kill, "rmdir /etc/pve/priv/lock/file-corosync_conf"),
        Recovery::Rerun
    );
}

#[test]
fn a_member_that_loses_power_during_pvecm_add_keeps_its_corosync_files() {
    assert_eq!(
        recovery("ticket", Fault::PowerLoss, "create /etc/pve/nodes/pve3/ssh_known_hosts"),
        Recovery::Rerun
    );
}

#[test]
fn a_join_that_meets_the_lock_of_a_crashed_api_worker_says_when_to_run_again() {
    assert_eq!(recovery("ticket", Fault::Kill, "api-worker: mkdir /etc/pve/nodes/pve3"), Recovery::Advice);
}
