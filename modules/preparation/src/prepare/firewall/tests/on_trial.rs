//! New rules in place of others: kept once somebody has come in by a new connection, undone otherwise.

use super::*;

const FORMER: &str = include_str!("open-to-all.service");
const UNDO: &str = "/etc/systemd/system/sddc-pve-undo-firewall.service";

fn come_by(fake: &Fake, connection: &str) {
    fake.write("/proc/self/status", "PPid:\t7\n");
    fake.write("/proc/7/status", "PPid:\t0\n");
    fake.write("/proc/7/environ", format!("SSH_CONNECTION={connection}\0"));
}

/// A node whose rules of an earlier release were replaced.
fn changed(fake: &Fake) {
    fake.write(UNIT_FILE, FORMER);
    come_by(fake, "192.0.2.5 50000 10.88.0.11 2222");
    let node = fake.node();
    let opening = look(&node, &ports(), &group(), TIMEOUT).unwrap();
    opening.begin_trial(&node).unwrap();
    opening.apply(&node, TIMEOUT).unwrap();
    assert!(node.exists(UNDO) && node.read(UNIT_FILE).unwrap().unwrap() != FORMER);
}

#[test]
fn a_new_connection_from_the_same_address_ends_the_trial() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    changed(&fake);
    let node = fake.node();
    assert_eq!(trial::settle(&node).unwrap().as_deref(), Some("TCP port 2222 from 192.0.2.5"));
    come_by(&fake, "192.0.2.6 50001 10.88.0.11 2222");
    assert_eq!(trial::settle(&node).unwrap(), None);
    assert!(node.exists(UNDO));
    come_by(&fake, "192.0.2.5 50001 10.88.0.11 2222");
    assert_eq!(trial::settle(&node).unwrap(), None);
    assert!(!node.exists(UNDO));
    assert_eq!(trial::undo_as_unit(&node).unwrap(), "no rules are on trial");
    assert!(node.read(UNIT_FILE).unwrap().unwrap() != FORMER);
}

#[test]
fn the_former_rules_come_back_where_nobody_gets_in() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    changed(&fake);
    let node = fake.node();
    assert!(trial::undo_as_unit(&node).unwrap().ends_with("the former rules are loaded again"));
    assert_eq!(node.read(UNIT_FILE).unwrap().unwrap(), FORMER);
    assert!(!node.exists(UNDO));
}

#[test]
fn what_is_new_is_on_no_trial() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    come_by(&fake, "192.0.2.5 50000 10.88.0.11 22");
    let node = fake.node();
    look(&node, &ports(), &group(), TIMEOUT).unwrap().begin_trial(&node).unwrap();
    assert!(!node.exists(UNDO));
}
