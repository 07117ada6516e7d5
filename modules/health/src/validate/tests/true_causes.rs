//! Verifies that `check` names the cause when a cluster was changed by hand, and not a symptom.

use super::*;
use crate::causes::{NodeObservation, problems};

/// Returns the errors that `check` reports for these nodes, as `[ID] FINDING: REMEDY`.
fn errors(nodes: &[&Fake]) -> Vec<String> {
    let observe = |fake: &&Fake| {
        let expected = Expected { nodes: None, ..expected(&[]) };
        let Inspection { facts, checks, .. } = inspect(&fake.node(), &expected, Duration::from_secs(1));
        NodeObservation { node: facts.node.clone(), facts: Some(facts), checks, ..NodeObservation::default() }
    };
    let problems = problems(&nodes.iter().map(observe).collect::<Vec<_>>(), &[]);
    let errors = problems.iter().filter(|problem| problem.severity == formats::finding::Severity::Error);
    errors.map(|problem| format!("[{}] {}: {}", problem.id, problem.finding, problem.hint)).collect()
}

const RUN_RECOVER: &str = "run sddc.pve.recover, which shows the next step";

#[test]
fn edited_link_address_is_not_reported_as_a_failed_link() {
    let conf = golden::file_in(THREE_NODE_CONF).replace("10.88.0.13", "10.88.0.33");
    let (first, third) = (member("pve1", "10.88.0.11", &conf), member("pve3", "10.88.0.33", &conf));
    first.machine().stale_addresses.insert("10.88.0.33".into(), "10.88.0.13".into());
    first.machine().online = Some(["pve2".to_owned()].into());
    third.machine().online = Some([].into());
    let cause = "corosync still uses 10.88.0.13 for link 0 of pve3, but corosync.conf has 10.88.0.33";
    assert_eq!(errors(&[&first, &third]), [format!("[config-current] {cause}: {RUN_RECOVER}")]);
}

#[test]
fn voter_without_proxmox_ve_is_one_problem() {
    let first = healthy_member("pve1", "10.88.0.11");
    std::fs::remove_dir_all(first.path("/etc/pve/nodes/pve3")).unwrap();
    first.machine().without_pmxcfs.insert("pve3".into());
    first.machine().stale_config_versions.insert(3, 2);
    let cause = "voting in corosync without sharing /etc/pve: pve3";
    assert_eq!(errors(&[&first]), [format!("[members-complete] {cause}: {RUN_RECOVER}")]);
}

#[test]
fn half_separated_node_is_said_to_vote() {
    let (first, third) = (healthy_member("pve1", "10.88.0.11"), Fake::standalone("pve3", "10.88.0.13"));
    first.machine().without_pmxcfs.insert("pve3".into());
    third.write("/etc/corosync/corosync.conf", golden::file_in(THREE_NODE_CONF));
    third.machine().start("corosync.service");
    let errors = errors(&[&first, &third]);
    assert!(
        errors.len() == 1 && errors[0].starts_with("[in-cluster] the node runs corosync and votes"),
        "{errors:?}"
    );
    assert!(errors[0].ends_with(RUN_RECOVER), "{errors:?}");
}

#[test]
fn member_that_the_inventory_lacks_is_to_be_added_to_it() {
    let inspection = inspect(
        &healthy_member("pve1", "10.88.0.11").node(),
        &expected(&["pve1", "pve3"]),
        Duration::from_secs(1),
    );
    let check = inspection.checks.iter().find(|check| check.id == "members-complete").unwrap();
    assert_eq!(check.hint, "add them to the inventory");
}
