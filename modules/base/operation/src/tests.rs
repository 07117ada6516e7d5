//! Tests of operation journals and locks. Complete operations are tested in the `formation` crate.

use fake::Fake;

use super::*;
use crate::cluster_lock::ClusterLock;

#[test]
fn a_lock_is_not_acquired_if_the_journal_cannot_record_it() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    let short_deadline = || Deadline::after(&node, Duration::from_secs(2));
    // Hold the lock, so that an actual attempt to acquire it would time out with a different error.
    let _existing_lock = ClusterLock::acquire(&node, "sddc-pve", short_deadline()).unwrap();
    let unwritable = Journal { id: "no-such-directory/1-admit".into(), ..Journal::default() };
    let mut run = Run::new(&node, unwritable, Duration::from_secs(60));
    let error =
        format!("{:#}", ClusterLock::acquire_for(&mut run, "sddc-pve", short_deadline()).err().unwrap());
    assert!(error.contains("no-such-directory"), "{error}");
}

#[test]
fn a_missing_journal_is_not_reported_as_a_failed_operation() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let error = wait_for_completion(&fake.node(), "7-join", Duration::from_secs(2)).unwrap_err();
    assert!(error.downcast_ref::<Failed>().is_none(), "{error:#}");
    assert!(format!("{error:#}").contains("the journal of operation 7-join is missing"), "{error:#}");
}

#[test]
fn the_mark_of_a_lock_is_kept_until_a_new_lock_is_acquired() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    let short_deadline = || Deadline::after(&node, Duration::from_secs(2));
    let existing_lock = ClusterLock::acquire(&node, "sddc-pve", short_deadline()).unwrap();
    let mut journal = Journal { id: "1-remove".into(), ..Journal::default() };
    journal.marks.insert(cluster_lock::MARK.to_owned(), "sddc-pve 7".to_owned());
    let mut run = Run::new(&node, journal, Duration::from_secs(60));
    let recorded = || Journal::load(&node, "1-remove").unwrap().unwrap().marks[cluster_lock::MARK].clone();
    assert!(ClusterLock::acquire_for(&mut run, "sddc-pve", short_deadline()).is_err());
    assert_eq!(recorded(), "sddc-pve 7");
    drop(existing_lock);
    let _lock = ClusterLock::acquire_for(&mut run, "sddc-pve", short_deadline()).unwrap();
    assert_ne!(recorded(), "sddc-pve 7");
}
