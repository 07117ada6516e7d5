//! Determines whether a change to /etc/pve took effect although pmxcfs returned EIO.
//!
//! EIO has two meanings. Either pmxcfs cannot write its database, and rejects every further change in the same way. Or,
//! since pve-cluster 9.1.10, it lost its connection while the change was on its way, and the other nodes may have applied
//! it. The local files show the outcome only after pmxcfs has synchronised again, which a successful write proves.

use std::io;
use std::time::Duration;

use crate::{Deadline, Node};

/// The directory for the test write. It holds only runtime state.
const PROBE_DIR: &str = "/etc/pve/priv/lock";
/// How long to wait for pmxcfs to reconnect.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Node {
    /// Returns the outcome of a change to `path`. If pmxcfs returned EIO, waits until it accepts writes again and then
    /// asks `is_applied`. The result is still EIO only if pmxcfs rejects all changes.
    pub fn read_back(
        &self,
        path: &str,
        result: io::Result<()>,
        is_applied: impl FnOnce() -> io::Result<bool>,
    ) -> io::Result<()> {
        match result {
            Err(error) if is_pmxcfs_eio(&error, path) => {
                self.wait_until_synchronised(RECONNECT_TIMEOUT, || self.write_probe())?;
                if is_applied()? {
                    Ok(())
                } else {
                    Err(io::Error::new(
                        io::ErrorKind::ConnectionReset,
                        "pmxcfs briefly lost its connection to the cluster, and the change did not take effect: run \
                     this again",
                    ))
                }
            }
            other => other,
        }
    }

    fn write_probe(&self) -> io::Result<()> {
        self.files().create_dir_all(PROBE_DIR, 0o700)?;
        let (path, _) = self.files().create_temp(PROBE_DIR, ".sddc-pve-probe.", 0o600)?;
        self.files().remove_file(&path)
    }

    fn wait_until_synchronised(
        &self,
        timeout: Duration,
        write: impl Fn() -> io::Result<()>,
    ) -> io::Result<()> {
        let deadline = Deadline::after(self, timeout);
        loop {
            // Nothing may be created below the mount point while pmxcfs is restarting.
            let problem = match self.is_pmxcfs_mounted().then(&write) {
                Some(Ok(())) => return Ok(()),
                Some(Err(error)) if is_pmxcfs_eio(&error, PROBE_DIR) => return Err(error),
                Some(Err(error)) => error.to_string(),
                None => "it is not mounted".to_owned(),
            };
            if deadline.is_expired(self) {
                return Err(io::Error::other(format!(
                    "pmxcfs lost its connection to the cluster, and the other nodes may have applied the change. \
                     /etc/pve is still not writable ({problem}): run sddc.pve.recover, then run this again"
                )));
            }
            self.sleep(POLL_INTERVAL);
        }
    }
}

/// Whether an error is an EIO from pmxcfs.
pub(super) fn is_pmxcfs_eio(error: &io::Error, path: &str) -> bool {
    path.starts_with("/etc/pve/") && error.raw_os_error() == Some(nix::libc::EIO)
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::fs;

    use nix::errno::Errno;

    use super::*;
    use crate::RealHost;

    const PATH: &str = "/etc/pve/storage.cfg";

    fn mounted() -> (tempfile::TempDir, Node) {
        let dir = tempfile::tempdir().unwrap();
        let node = Node::new(RealHost::with_root(dir.path()));
        fs::create_dir_all(node.path("/etc/pve")).unwrap();
        fs::write(node.path(crate::pmxcfs::MEMBERS), "{}").unwrap();
        (dir, node)
    }

    /// Writes `new` to a file that has the content `outcome` after the write has failed with EIO.
    fn write_with_eio(node: &Node, path: &str, outcome: &str) -> io::Result<()> {
        node.replace(path, b"new", 0o600, |_| fs::write(node.path(path), outcome).and(Err(Errno::EIO.into())))
    }

    #[test]
    fn a_write_that_took_effect_despite_eio_succeeds() {
        let (_dir, node) = mounted();
        write_with_eio(&node, PATH, "new").unwrap();
        assert_eq!(node.list("/etc/pve").unwrap(), [".members", "priv", "storage.cfg"]);
        assert!(node.list(PROBE_DIR).unwrap().is_empty());
        assert_eq!(write_with_eio(&node, "/etc/hosts", "new").unwrap_err().raw_os_error(), Some(5));
    }

    #[test]
    fn a_lost_write_is_not_blamed_on_the_database() {
        let (_dir, node) = mounted();
        let error = crate::explain_write_error(write_with_eio(&node, PATH, "old").unwrap_err(), PATH);
        assert_eq!(
            format!("{error:#}"),
            "pmxcfs briefly lost its connection to the cluster, and the change did not take effect: run this again"
        );
    }

    #[test]
    fn the_file_is_not_trusted_until_pmxcfs_accepts_writes_again() {
        let (_dir, node) = mounted();
        let wait = |seconds, errno: Errno| {
            let error = Cell::new(Some(errno));
            let write = || error.take().map_or(Ok(()), |errno| Err(errno.into()));
            node.wait_until_synchronised(Duration::from_secs(seconds), write)
        };
        wait(600, Errno::EACCES).unwrap();
        assert!(wait(0, Errno::EACCES).unwrap_err().to_string().contains("may have applied the change"));
        assert_eq!(wait(600, Errno::EIO).unwrap_err().raw_os_error(), Some(5));
    }
}
