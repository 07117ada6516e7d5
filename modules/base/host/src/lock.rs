//! Locks between the processes of one node. Each is an flock on a file that is never deleted, and is released when its
//! guard is dropped or the process exits. pmxcfs does not support such locks across nodes. For cluster-wide locks, see
//! `operation::cluster_lock`.

use std::fs::OpenOptions;
use std::os::unix::fs::OpenOptionsExt;
use std::time::Duration;

use anyhow::Context;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, Flock, FlockArg, fcntl};
use nix::libc;

use super::Node;
use crate::{Deadline, Progress};

/// A guard for the system lock on passwd, shadow and group. Dropping it releases the lock.
pub struct PasswordLock {
    _file: std::fs::File,
}

/// A guard for a file lock. Dropping it releases the lock.
pub struct Lock {
    _file: Flock<std::fs::File>,
}

impl Node {
    /// Acquires the lock that passwd and similar tools respect, waiting until the deadline. It is a record lock on
    /// /etc/.pwd.lock (lckpwdf(3)), and is released when the file is closed.
    pub fn lock_passwords(&self, deadline: Deadline) -> anyhow::Result<PasswordLock> {
        const PATH: &str = "/etc/.pwd.lock";
        let file =
            OpenOptions::new().write(true).create(true).truncate(false).mode(0o600).open(self.path(PATH));
        let file = file.with_context(|| format!("cannot open {PATH:?}"))?;
        let whole_file = libc::flock {
            l_type: libc::F_WRLCK as libc::c_short,
            l_whence: libc::SEEK_SET as libc::c_short,
            l_start: 0,
            l_len: 0,
            l_pid: 0,
        };
        deadline.wait(
            self,
            "the system's password file lock",
            Duration::from_millis(100),
            || match fcntl(&file, FcntlArg::F_SETLK(&whole_file)) {
                Ok(_) => Ok(Progress::Done(())),
                Err(Errno::EACCES | Errno::EAGAIN) => {
                    Ok(Progress::Pending("passwd or a similar program holds the lock".to_owned()))
                }
                Err(error) => Err(error).with_context(|| format!("cannot lock {PATH:?}")),
            },
        )?;
        Ok(PasswordLock { _file: file })
    }

    /// Acquires an exclusive lock on a file, waiting until the deadline. A missing file is created, accessible only to
    /// root.
    pub fn lock(&self, path: &str, deadline: Deadline) -> anyhow::Result<Lock> {
        let open = || OpenOptions::new().create(true).append(true).mode(0o600).open(self.path(path));
        let mut file = open().with_context(|| format!("cannot open lock file {path:?}"))?;
        deadline.wait(self, &format!("the lock {path:?}"), Duration::from_millis(20), || {
            match Flock::lock(file.try_clone()?, FlockArg::LockExclusiveNonblock) {
                Ok(lock) => Ok(Progress::Done(Lock { _file: lock })),
                Err((unlocked, Errno::EWOULDBLOCK)) => {
                    file = unlocked;
                    Ok(Progress::Pending("another process holds the lock".to_owned()))
                }
                Err((_, error)) => Err(error).with_context(|| format!("cannot lock {path:?}")),
            }
        })
    }
}
