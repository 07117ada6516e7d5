//! Reads of /etc/pve from which a conclusion is drawn. While pmxcfs is down or restarts, /etc/pve is an empty directory, in which
//! [`Node::read`] finds no guests, no cluster and no high availability. Here a file is absent only if pmxcfs says so.

use std::io::ErrorKind;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::{Deadline, Node};

/// pmxcfs creates this file, so it exists exactly while /etc/pve is mounted.
pub const MEMBERS: &str = "/etc/pve/.members";
/// As long as Proxmox VE waits for a restart of pmxcfs (pve-cluster `src/PVE/IPCC.xs`, `RESTART_GRACE_PERIOD`).
const RESTART: Duration = Duration::from_secs(10);
const INTERVAL: Duration = Duration::from_millis(100);

/// pmxcfs can't answer at present. [`Deadline::wait`] goes on waiting after this error.
#[derive(Debug, thiserror::Error)]
pub enum Unavailable {
    /// It does not run.
    #[error(
        "/etc/pve is not mounted, so the guests and the cluster's configuration are unknown: run \"systemctl start pve-cluster\" \
         on this node; if that fails, see \"journalctl -u pve-cluster\""
    )]
    NotMounted,
    /// It runs on a member, and has not got the node list from corosync.
    #[error("pmxcfs is not connected to corosync: see \"journalctl -u corosync\", or run sddc.pve.recover")]
    NotConnected,
}

/// The cluster file system of a node. Each method waits for a restart of pmxcfs, and then fails with [`Unavailable`].
#[derive(Clone, Copy)]
pub struct Pmxcfs<'n>(&'n Node);

impl Node {
    /// For reads of /etc/pve, except in code that diagnoses or repairs a node whose pmxcfs is down.
    pub fn pmxcfs(&self) -> Pmxcfs<'_> {
        Pmxcfs(self)
    }

    /// Whether /etc/pve is mounted at this moment.
    pub fn is_pmxcfs_mounted(&self) -> bool {
        self.exists(MEMBERS)
    }
}

impl Pmxcfs<'_> {
    /// As [`Node::read`].
    pub fn read(self, path: &str) -> anyhow::Result<Option<String>> {
        self.while_mounted(|| self.0.read(path))
    }

    /// As [`Node::read_bytes`].
    pub fn read_bytes(self, path: &str) -> anyhow::Result<Option<Vec<u8>>> {
        self.while_mounted(|| self.0.read_bytes(path))
    }

    /// As [`Node::list`].
    pub fn list(self, path: &str) -> anyhow::Result<Vec<String>> {
        self.while_mounted(|| self.0.list(path))
    }

    /// As [`Node::exists`].
    pub fn exists(self, path: &str) -> anyhow::Result<bool> {
        self.while_mounted(|| Ok(self.0.exists(path)))
    }

    fn while_mounted<T>(self, read: impl Fn() -> anyhow::Result<T>) -> anyhow::Result<T> {
        let node = self.0;
        // A host without Proxmox VE has no mount point, and truly none of these files.
        let is_missing = || {
            node.path("/etc/pve").symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound)
        };
        let is_reliable = || node.is_pmxcfs_mounted() || is_missing();
        let mut deadline = None;
        loop {
            if let Some(answer) = is_reliable().then(&read).filter(|_| is_reliable()) {
                node.is_pmxcfs_down.store(false, Ordering::Relaxed);
                return answer;
            }
            // One wait for each outage, not for each read: a shutdown on battery has little time.
            let deadline = *deadline.get_or_insert_with(|| Deadline::after(node, RESTART));
            if node.is_pmxcfs_down.load(Ordering::Relaxed) || deadline.is_over(node) {
                node.is_pmxcfs_down.store(true, Ordering::Relaxed);
                return Err(Unavailable::NotMounted.into());
            }
            node.sleep(INTERVAL);
        }
    }
}
