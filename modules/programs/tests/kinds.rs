//! Verifies that the `pve` binary supports every kind of operation that a journal can contain.

#[test]
fn every_operation_kind_is_registered_exactly_once() {
    assert!(!programs::modules().is_empty());
    let mut names: Vec<&str> = operation::Kind::names().collect();
    names.sort_unstable();
    let stored = "admit ceph ceph_upgrade create debian join links maintenance remove rename reset restore retire shutdown start update upgrade withdraw zfs_replace";
    assert_eq!(names.join(" "), stored);
}
