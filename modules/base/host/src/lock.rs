//! Locks between the processes of one node. Each is an flock on a file that is never deleted, and is released when its
//! guard is dropped or the process exits. pmxcfs does not support such locks across nodes. For cluster-wide locks, see
//! `operation::cluster_lock`.

use std::time::Duration;

use anyhow::Context;

use crate::{Access, Deadline, File, LockKind, Node, Progress};

/// A guard for a file lock. Dropping it releases the lock.
pub struct Lock {
    _file: Box<dyn File>,
}

impl Node {
    /// Acquires the lock that passwd and similar tools respect, waiting until the deadline. It is a record lock on
    /// /etc/.pwd.lock (lckpwdf(3)).
    pub fn lock_passwords(&self, deadline: Deadline) -> anyhow::Result<Lock> {
        const PATH: &str = "/etc/.pwd.lock";
        let mut file =
            self.files().open(PATH, Access::Append).with_context(|| format!("cannot open {PATH:?}"))?;
        deadline.wait(self, "the system's password file lock", Duration::from_millis(100), || {
            Ok(if file.try_lock(LockKind::Record).with_context(|| format!("cannot lock {PATH:?}"))? {
                Progress::Done(())
            } else {
                Progress::Pending("passwd or a similar program holds the lock".to_owned())
            })
        })?;
        Ok(Lock { _file: file })
    }

    /// Acquires an exclusive lock on a file, waiting until the deadline. A missing file is created, accessible only to
    /// root.
    pub fn lock(&self, path: &str, deadline: Deadline) -> anyhow::Result<Lock> {
        self.flock(path, LockKind::Flock, deadline)
    }

    /// Like [`Node::lock`], but any number of processes can hold the lock at once. An exclusive lock waits for all of
    /// them.
    pub fn lock_shared(&self, path: &str, deadline: Deadline) -> anyhow::Result<Lock> {
        self.flock(path, LockKind::SharedFlock, deadline)
    }

    fn flock(&self, path: &str, kind: LockKind, deadline: Deadline) -> anyhow::Result<Lock> {
        let opened = self.files().open(path, Access::Append);
        let mut file = opened.with_context(|| format!("cannot open lock file {path:?}"))?;
        deadline.wait(self, &format!("the lock {path:?}"), Duration::from_millis(20), || {
            Ok(if file.try_lock(kind).with_context(|| format!("cannot lock {path:?}"))? {
                Progress::Done(())
            } else {
                Progress::Pending("another process holds the lock".to_owned())
            })
        })?;
        Ok(Lock { _file: file })
    }
}
