//! Journals and locks of operations. Whole operations are tested with those of `membership`.

use fake::Fake;

use super::*;
use crate::cluster_lock::ClusterLock;

#[test]
fn no_lock_is_taken_that_the_journal_cannot_record() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    let soon = || Deadline::after(&node, Duration::from_secs(2));
    // Whoever comes to the lock itself waits for it in vain.
    let _held = ClusterLock::take(&node, "sddc-pve", soon()).unwrap();
    let ill = Journal { id: "no-such-directory/1-admit".into(), ..Journal::default() };
    let mut run = Run::new(&node, ill, Duration::from_secs(60));
    let error = format!("{:#}", ClusterLock::take_for(&mut run, "sddc-pve", soon()).err().unwrap());
    assert!(error.contains("no-such-directory"), "{error}");
}

#[test]
fn a_journal_that_is_gone_is_no_failure_of_its_operation() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let error = wait_for_end(&fake.node(), "7-join", Duration::from_secs(2)).unwrap_err();
    assert!(error.downcast_ref::<Failed>().is_none(), "{error:#}");
    assert!(format!("{error:#}").contains("the journal of operation 7-join is gone"), "{error:#}");
}

#[test]
fn the_note_of_a_lock_stays_until_another_is_held() {
    let fake = Fake::standalone("pve1", "10.88.0.11");
    let node = fake.node();
    let soon = || Deadline::after(&node, Duration::from_secs(2));
    let held = ClusterLock::take(&node, "sddc-pve", soon()).unwrap();
    let mut journal = Journal { id: "1-remove".into(), ..Journal::default() };
    journal.marks.insert(cluster_lock::MARK.to_owned(), "sddc-pve 7".to_owned());
    let mut run = Run::new(&node, journal, Duration::from_secs(60));
    let noted = || Journal::load(&node, "1-remove").unwrap().unwrap().marks[cluster_lock::MARK].clone();
    assert!(ClusterLock::take_for(&mut run, "sddc-pve", soon()).is_err());
    assert_eq!(noted(), "sddc-pve 7");
    drop(held);
    let _own = ClusterLock::take_for(&mut run, "sddc-pve", soon()).unwrap();
    assert_ne!(noted(), "sddc-pve 7");
}
