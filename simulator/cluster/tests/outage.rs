//! Faults during a shutdown that once cost guests or jobs. Each is found by the first effect with a given description.

use simulator::{Case, Effect, Fault, Scenario};

fn assert_passes(name: &str, fault: Fault, node: &str, description: &str) {
    let scenario = Scenario::named(name).unwrap();
    let is_match = |effect: &Effect| effect.node == node && effect.description.contains(description);
    let number = scenario.effects().iter().position(is_match).expect(description);
    let case = Case { scenario, faults: vec![(fault, number)], seed: 0 };
    assert_eq!(case.run().violations, Vec::<String>::new(), "{case}");
}

#[test]
fn a_node_that_is_shut_down_while_it_waits_for_quorum_still_starts_its_guests() {
    assert_passes("shutdown", Fault::PowerLoss, "pve3", "stop --no-block pvescheduler");
}

#[test]
fn unreachable_members_leave_the_leader_time_to_shut_its_own_guests_down() {
    assert_passes("shutdown", Fault::Partition, "pve1", "shut down guest");
    assert_passes("shutdown", Fault::PowerLoss, "pve2", "shut down guest");
}

#[test]
fn start_brings_back_the_scheduler_and_the_guests_after_a_shutdown_that_recorded_nothing() {
    for fault in [Fault::Kill, Fault::FullDisk] {
        assert_passes("cancelled-shutdown", fault, "pve1", "sddc-pve-start.service");
    }
}

#[test]
fn finishing_an_interrupted_operation_does_not_count_as_a_shutdown() {
    assert_passes("shutdown", Fault::PowerLoss, "pve1", "fsync /var/log/pve-cluster-audit.jsonl");
}
