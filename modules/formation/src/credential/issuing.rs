//! Tracks a token from just before its registration until it is delivered to the caller.
//!
//! Only the issuing process holds the token's secret. If that process is killed, the token is unusable, and the next
//! run on this member revokes it. The process holds a lock on a marker file, which shows whether it is still running.

use std::time::Duration;

use anyhow::{Context, Result};
use formats::root_keys;
use host::deadline::Expired;
use host::{Deadline, FileMode, Lock, Node};

const DIR: &str = "/var/lib/sddc-pve/issuing";
/// Lock held while marker files are created, scanned or removed, so that a marker that is just being created or removed
/// is not mistaken for a leftover.
const MARKERS_LOCK: &str = "/run/sddc-pve/issuing.lock";

/// A token that is being issued and has not been delivered yet.
pub struct PendingToken<'a> {
    node: &'a Node,
    path: String,
    _lock: Lock,
}

impl<'a> PendingToken<'a> {
    /// Creates and locks the marker for a token that is about to be registered.
    pub fn begin(node: &'a Node, id: &str) -> Result<Self> {
        let path = format!("{DIR}/{id}");
        node.create_private_dir(DIR)?;
        let _guard = lock_markers(node)?;
        node.write(&path, b"", FileMode::Private)?;
        let lock = node.lock(&path, Deadline::after(node, Duration::ZERO))?;
        Ok(Self { node, path, _lock: lock })
    }

    /// Removes the marker once the token has been delivered or revoked.
    pub fn finish(self) -> Result<()> {
        let _guard = lock_markers(self.node)?;
        self.node.remove(&self.path).map(drop)
    }
}

/// Returns the pending tokens whose issuing process is no longer running.
pub fn leftovers(node: &Node) -> Result<Vec<PendingToken<'_>>> {
    if node.list(DIR)?.is_empty() {
        return Ok(Vec::new());
    }
    let _guard = lock_markers(node)?;
    let mut abandoned = Vec::new();
    for id in node.list(DIR)?.into_iter().filter(|id| root_keys::is_token_id(id)) {
        let path = format!("{DIR}/{id}");
        match node.lock(&path, Deadline::after(node, Duration::ZERO)) {
            Ok(lock) => abandoned.push(PendingToken { node, path, _lock: lock }),
            Err(error) if error.is::<Expired>() => {}
            Err(error) => return Err(error),
        }
    }
    Ok(abandoned)
}

impl PendingToken<'_> {
    /// Returns the token ID.
    pub fn id(&self) -> &str {
        self.path.rsplit('/').next().unwrap_or_default()
    }
}

fn lock_markers(node: &Node) -> Result<Lock> {
    node.create_private_dir(host::paths::RUNTIME_DIR)?;
    node.lock(MARKERS_LOCK, Deadline::after(node, Duration::from_secs(10)))
        .context("too many tokens are being issued concurrently on this node")
}
