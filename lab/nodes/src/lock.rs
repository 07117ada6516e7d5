//! Ensures that only one command changes the lab at a time. The lock is released when the process exits, for whatever
//! reason.

use std::fs::{self, File};
use std::path::Path;

use anyhow::{Context, Result, bail};
use nix::errno::Errno;
use nix::fcntl::{Flock, FlockArg};

use super::log_progress;

pub(crate) const FILE: &str = "lock";

/// Acquires the lock, waiting for any other command that holds it.
pub fn acquire(dir: &Path) -> Result<Flock<File>> {
    let path = dir.join(FILE);
    fs::create_dir_all(dir).with_context(|| format!("can't create {}", dir.display()))?;
    let file = File::create(&path).with_context(|| format!("can't write {}", path.display()))?;
    match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
        Ok(lock) => Ok(lock),
        Err((file, Errno::EWOULDBLOCK)) => {
            log_progress("waiting for another command that is using the lab");
            match Flock::lock(file, FlockArg::LockExclusive) {
                Ok(lock) => Ok(lock),
                Err((_, error)) => bail!("can't lock {}: {error}", path.display()),
            }
        }
        Err((_, error)) => bail!("can't lock {}: {error}", path.display()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_cannot_be_acquired_until_its_holder_releases_it() {
        let dir = tempfile::tempdir().unwrap();
        let open = || File::create(dir.path().join("lock")).unwrap();
        let first = Flock::lock(open(), FlockArg::LockExclusiveNonblock).map_err(|(_, error)| error).unwrap();
        let second = Flock::lock(open(), FlockArg::LockExclusiveNonblock).map_err(|(_, error)| error);
        assert_eq!(second.err(), Some(Errno::EWOULDBLOCK));
        drop(first);
        assert!(Flock::lock(open(), FlockArg::LockExclusiveNonblock).is_ok());
    }
}
