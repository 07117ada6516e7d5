//! Tests that replacement rules are kept once a new connection succeeds, and rolled back otherwise.

use super::*;

const PREVIOUS_UNIT: &str = include_str!("open-to-all.service");
const ROLLBACK_UNIT: &str = "/etc/systemd/system/sddc-pve-undo-firewall.service";

fn set_ssh_connection(fake: &Fake, connection: &str) {
    fake.write("/proc/self/status", "PPid:\t7\n");
    fake.write("/proc/7/status", "PPid:\t0\n");
    fake.write("/proc/7/environ", format!("SSH_CONNECTION={connection}\0"));
}

/// Replaces the rules of an earlier release on the node, which starts a trial.
fn replace_rules(fake: &Fake) {
    fake.write(UNIT_FILE, PREVIOUS_UNIT);
    set_ssh_connection(fake, "192.0.2.5 50000 10.88.0.11 2222");
    let node = fake.node();
    let plan = inspect(&node, &ports(), &group(), TIMEOUT).unwrap();
    plan.begin_trial(&node).unwrap();
    plan.apply(&node, TIMEOUT).unwrap();
    assert!(node.exists(ROLLBACK_UNIT) && node.read(UNIT_FILE).unwrap().unwrap() != PREVIOUS_UNIT);
}

#[test]
fn new_connection_from_the_same_address_confirms_the_rules() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    replace_rules(&fake);
    let node = fake.node();
    assert_eq!(trial::confirm(&node).unwrap().as_deref(), Some("TCP port 2222 from 192.0.2.5"));
    set_ssh_connection(&fake, "192.0.2.6 50001 10.88.0.11 2222");
    assert_eq!(trial::confirm(&node).unwrap(), None);
    assert!(node.exists(ROLLBACK_UNIT));
    set_ssh_connection(&fake, "192.0.2.5 50001 10.88.0.11 2222");
    assert_eq!(trial::confirm(&node).unwrap(), None);
    assert!(!node.exists(ROLLBACK_UNIT));
    assert_eq!(trial::roll_back(&node).unwrap(), "there are no unconfirmed firewall rules");
    assert!(node.read(UNIT_FILE).unwrap().unwrap() != PREVIOUS_UNIT);
}

#[test]
fn previous_rules_are_restored_without_a_new_connection() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    replace_rules(&fake);
    let node = fake.node();
    assert!(trial::roll_back(&node).unwrap().ends_with("the previous rules have been restored"));
    assert_eq!(node.read(UNIT_FILE).unwrap().unwrap(), PREVIOUS_UNIT);
    assert!(!node.exists(ROLLBACK_UNIT));
}

#[test]
fn first_time_chain_starts_no_trial() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    set_ssh_connection(&fake, "192.0.2.5 50000 10.88.0.11 22");
    let node = fake.node();
    inspect(&node, &ports(), &group(), TIMEOUT).unwrap().begin_trial(&node).unwrap();
    assert!(!node.exists(ROLLBACK_UNIT));
}

/// Loads the chain for the usual group, changes it for `sources`, and returns whether that started a trial.
fn starts_trial(sources: &[&str], ports_after: &Ports, own_rules: &'static str) -> bool {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    set_ssh_connection(&fake, "10.88.0.12 50000 10.88.0.11 22");
    let node = fake.node();
    inspect(&node, &ports(), &group(), TIMEOUT).unwrap().apply(&node, TIMEOUT).unwrap();
    fake.answer("ip6tables -w -S", 0, own_rules);
    inspect(&node, ports_after, &strings(sources), TIMEOUT).unwrap().begin_trial(&node).unwrap();
    node.exists(ROLLBACK_UNIT)
}

#[test]
fn added_node_starts_a_trial_only_if_a_client_could_lose_access() {
    let grown = ["10.88.0.11", "10.88.0.12", "10.88.0.13", "fd00::11", "fd00::12"];
    assert!(!starts_trial(&grown, &ports(), "-P INPUT DROP\n-A INPUT -p tcp -j DROP\n"));
    assert!(starts_trial(&grown, &ports(), "-A INPUT -s fd00::12/128 -j DROP\n"));
    assert!(starts_trial(&grown[1..], &ports(), ""));
    assert!(starts_trial(&grown, &Ports { tcp: strings(&["8006"]), ..ports() }, ""));
}
