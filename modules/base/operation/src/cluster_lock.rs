//! Cluster-wide locks. A lock is a directory below /etc/pve/priv/lock. pmxcfs lets exactly one node create it, and
//! considers it abandoned after 120 s (pve-cluster, `cfs-plug`).

use std::io;
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use host::{Deadline, Node, Progress, explain_write_error};

use crate::{Journal, Run, State};

const DIR: &str = "/etc/pve/priv/lock";
/// The journal mark that records which lock an operation holds, and the timestamps that it has set on the lock.
pub const MARK: &str = "cluster_lock";
/// [`MARK`] and the corresponding mark for [`COROSYNC_CONF_LOCK`], which is acquired while one of this collection's
/// locks is held.
pub const MARKS: [&str; 2] = [MARK, "cluster_lock_of_pve"];

/// The lock under which Proxmox VE's tools change corosync.conf (PVE/API2/ClusterConfig.pm, `config_change_lock`).
pub const COROSYNC_CONF_LOCK: &str = "file-corosync_conf";
/// Name of the cluster lock that must be held to change the node list.
pub const NODELIST_LOCK: &str = "sddc-pve-nodelist";

/// The state reported while waiting for a lock.
const HELD_MESSAGE: &str = "another operation holds the cluster lock. If that operation crashed, run again after the lock expires, which \
     takes 120 s";

/// A guard for a cluster lock. Dropping it releases the lock.
pub struct ClusterLock<'a> {
    node: &'a Node,
    path: String,
}

impl<'a> ClusterLock<'a> {
    /// Acquires the named lock, waiting until the deadline.
    pub fn acquire(node: &'a Node, name: &str, deadline: Deadline) -> anyhow::Result<Self> {
        let path = format!("{DIR}/{name}");
        // pmxcfs creates priv/lock only on first use.
        node.create_private_dir(DIR)?;
        let description = format!("the cluster's lock {path:?}");
        deadline.wait(node, &description, Duration::from_millis(500), || {
            // A lock does not name its owner, so one whose creation was not confirmed never counts as acquired.
            let confirmed = |result| node.read_back(&path, result, || Ok(false));
            match confirmed(node.files().create_dir(&path)) {
                Ok(()) => Ok(Progress::Done(())),
                Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
                    handle_existing_lock(confirmed(request_expiry(node, &path)), &path)
                }
                Err(error) if is_eio(&error) => write_failure(error, &path),
                Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                    Ok(Progress::Pending("pmxcfs briefly lost its connection to the cluster".to_owned()))
                }
                Err(error) => Err(error).with_context(|| {
                    format!("cannot take {description}: /etc/pve is not writable on this node, for example because it has no \
                         quorum")
                }),
            }
        })?;
        Ok(Self { node, path })
    }

    /// Acquires the named lock and records it in the operation's journal, so that recovery can release it if the
    /// process is killed.
    pub fn acquire_for(run: &mut Run<'a>, name: &str, deadline: Deadline) -> anyhow::Result<Self> {
        release_stale(run.node)?;
        // Make sure that the journal is writable first, or the lock would have no known owner to release it. Keep any
        // existing mark for now: it may describe a lock of this operation that a broken pmxcfs could not release, and
        // that must be released after the repair.
        let mark = MARKS[usize::from(name == COROSYNC_CONF_LOCK)];
        let recorded = run.mark_value(mark).unwrap_or(name).to_owned();
        run.mark(mark, &recorded)?;
        let lock = Self::acquire(run.node, name, deadline)?;
        if let Some(acquired_at) = timestamp(run.node, &lock.path) {
            run.mark(mark, &format!("{name} {acquired_at}"))?;
        }
        Ok(lock)
    }

    /// Renews the lock. Must be called at intervals of less than 120 s.
    pub fn renew(&self) {
        let now = self.node.now();
        let _ = self.node.files().set_modified(&self.path, now);
    }

    /// Renews an operation's lock. The new timestamp is written to the journal before it is set on the lock.
    pub fn renew_for(&self, run: &mut Run<'_>) -> anyhow::Result<()> {
        let now = crate::journal::unix_seconds(run.node);
        let mark = format!("{} {now}", run.mark_value(MARK).unwrap_or_default());
        run.mark(MARK, &mark)?;
        let _ = run.node.files().set_modified(&self.path, UNIX_EPOCH + Duration::from_secs(now));
        Ok(())
    }
}

/// Releases the lock that a killed operation recorded in `mark`, and returns whether it did. The lock is released only
/// if its timestamp matches the mark. Another process can take over an abandoned lock only after 120 s, so the lock
/// would then have a different timestamp.
pub fn release(node: &Node, mark: &str) -> bool {
    held_lock_path(node, mark).is_some_and(|path| node.files().remove_dir(&path).is_ok())
}

/// Releases the locks still held by finished operations of this node, for example because pmxcfs was rejecting writes
/// when they finished.
pub fn release_stale(node: &Node) -> anyhow::Result<()> {
    let journals = Journal::all(node)?;
    let has_finished = |journal: &&Journal| !matches!(journal.state, State::Running | State::Unknown);
    for mark in journals
        .iter()
        .filter(has_finished)
        .flat_map(|finished| MARKS.map(|mark| finished.marks.get(mark)))
        .flatten()
    {
        release(node, mark);
    }
    Ok(())
}

/// Whether the lock recorded in `mark` is still held. Also returns true if the lock directory is unavailable.
pub fn is_held(node: &Node, mark: &str) -> bool {
    !node.exists(DIR) || held_lock_path(node, mark).is_some()
}

fn held_lock_path(node: &Node, mark: &str) -> Option<String> {
    let mut fields = mark.split(' ');
    let path = format!("{DIR}/{}", fields.next().unwrap_or_default());
    let acquired_at = timestamp(node, &path)?;
    fields.any(|field| field.parse() == Ok(acquired_at)).then_some(path)
}

fn timestamp(node: &Node, path: &str) -> Option<u64> {
    let modified = node.files().metadata(path).ok()?.modified;
    Some(modified.duration_since(UNIX_EPOCH).ok()?.as_secs())
}

impl Drop for ClusterLock<'_> {
    fn drop(&mut self) {
        // A lock that cannot be released expires later.
        let _ = self.node.files().remove_dir(&self.path);
    }
}

/// Asks pmxcfs to remove an abandoned lock. When a lock's timestamp is set to zero, pmxcfs removes the lock if it has
/// not been renewed.
fn request_expiry(node: &Node, path: &str) -> io::Result<()> {
    node.files().set_modified(path, UNIX_EPOCH)
}

/// Handles a lock that already exists. On EIO the lock may have no holder, because a pmxcfs that rejects writes cannot
/// release locks.
fn handle_existing_lock(expiry_request: io::Result<()>, path: &str) -> anyhow::Result<Progress<()>> {
    match expiry_request {
        Err(error) if is_eio(&error) => write_failure(error, path),
        _ => Ok(Progress::Pending(HELD_MESSAGE.to_owned())),
    }
}

fn is_eio(error: &io::Error) -> bool {
    error.raw_os_error() == Some(nix::libc::EIO)
}

fn write_failure<T>(error: io::Error, path: &str) -> anyhow::Result<T> {
    Err(explain_write_error(error, path)).with_context(|| format!("cannot take the cluster's lock {path:?}"))
}

#[cfg(test)]
mod tests {
    use fake::{Fake, UnconfirmedWrite};

    use super::*;

    #[test]
    fn a_lock_is_exclusive_and_released_on_drop() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        let deadline = Deadline::after(&node, Duration::from_secs(2));
        let lock = ClusterLock::acquire(&node, "sddc-pve", deadline).unwrap();
        lock.renew();
        let error = ClusterLock::acquire(&node, "sddc-pve", deadline).err().unwrap().to_string();
        assert!(error.contains("another operation holds the cluster lock"), "{error}");
        drop(lock);
        ClusterLock::acquire(&node, "sddc-pve", Deadline::after(&node, Duration::from_secs(2))).unwrap();
    }

    #[test]
    fn a_lock_stuck_in_a_broken_pmxcfs_fails_without_waiting() {
        let handle_errno =
            |code| handle_existing_lock(Err(io::Error::from_raw_os_error(code)), "/etc/pve/priv/lock/a");
        let error = format!("{:#}", handle_errno(nix::libc::EIO).err().unwrap());
        assert!(error.contains("\"systemctl restart pve-cluster\""), "{error}");
        for code in [nix::libc::ENOENT, nix::libc::EACCES] {
            assert!(matches!(handle_errno(code), Ok(Progress::Pending(_))));
        }
    }

    #[test]
    fn a_lock_whose_creation_was_lost_is_requested_again() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let (node, path) = (fake.node(), format!("{DIR}/sddc-pve"));
        fake.interrupt_creation_of(&path, UnconfirmedWrite::Lost);
        let _lock =
            ClusterLock::acquire(&node, "sddc-pve", Deadline::after(&node, Duration::from_secs(2))).unwrap();
        assert!(fake.path(&path).exists());
    }

    #[test]
    fn a_lock_that_exists_after_eio_may_belong_to_another_node() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let (node, path) = (fake.node(), format!("{DIR}/sddc-pve"));
        fake.interrupt_creation_of(&path, UnconfirmedWrite::Applied);
        let result = ClusterLock::acquire(&node, "sddc-pve", Deadline::after(&node, Duration::from_secs(2)));
        let error = result.err().unwrap().to_string();
        assert!(error.contains(HELD_MESSAGE), "{error}");
        assert!(fake.path(&path).exists());
    }

    #[test]
    fn a_lock_is_released_only_if_it_matches_the_mark() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        let deadline = Deadline::after(&node, Duration::from_secs(2));
        std::mem::forget(ClusterLock::acquire(&node, "sddc-pve", deadline).unwrap());
        let path = format!("{DIR}/sddc-pve");
        let acquired_at = timestamp(&node, &path).unwrap();
        // The first mark predates a takeover by another process. The second names a lock that does not exist.
        assert!(!release(&node, &format!("sddc-pve {}", acquired_at - 121)));
        assert!(!release(&node, &format!("other {acquired_at}")));
        assert!(fake.path(&path).exists());
        assert!(release(&node, &format!("sddc-pve {} {acquired_at}", acquired_at - 7)));
        assert!(!fake.path(&path).exists());
    }

    #[test]
    fn the_next_operation_releases_a_lock_left_by_a_finished_one() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        let deadline = Deadline::after(&node, Duration::from_secs(2));
        std::mem::forget(ClusterLock::acquire(&node, "sddc-pve", deadline).unwrap());
        let mark = format!("sddc-pve {}", timestamp(&node, &format!("{DIR}/sddc-pve")).unwrap());
        assert!(is_held(&node, &mark));
        let mut journal = Journal { id: "1-remove".into(), state: State::Running, ..Journal::default() };
        journal.marks.insert(MARK.to_owned(), mark.clone());
        journal.save(&node).unwrap();
        release_stale(&node).unwrap();
        assert!(is_held(&node, &mark), "the lock of a running operation was released");
        journal.state = State::Failed;
        journal.save(&node).unwrap();
        release_stale(&node).unwrap();
        assert!(!is_held(&node, &mark));
    }
}
