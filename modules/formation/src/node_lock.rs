//! The lock that a controller takes on a node before it creates a cluster, or adds or removes members.
//!
//! Until the cluster exists, the nodes share no state that could warn a second controller, so only the controller that
//! has locked every node may proceed. The lock is a one-line file under /run that holds the expiry time in Unix seconds
//! and the owner.

use std::time::Duration;

use anyhow::ensure;
use host::paths::RUNTIME_DIR;
use host::{Deadline, FileMode, Node};
use operation::journal::unix_seconds;

const LOCK_FILE: &str = "/run/sddc-pve/claim";
const FLOCK_FILE: &str = "/run/sddc-pve/claim.lock";

/// The error returned when another controller holds the lock.
#[derive(Debug, thiserror::Error)]
#[error(
    "another controller has locked this node to change the cluster's members: run this again when it has finished. If \
     it has died, its lock expires in {remaining_secs} s"
)]
pub struct AlreadyLocked {
    /// Seconds until the lock expires.
    pub remaining_secs: u64,
}

/// Locks this node for `lifetime` seconds, or renews the owner's lock. Fails if another owner holds the lock.
pub fn acquire(node: &Node, owner: &str, lifetime: u64) -> anyhow::Result<()> {
    ensure!(!owner.is_empty(), "the owner of the lock is empty: pass a unique name for this run");
    node.create_private_dir(RUNTIME_DIR)?;
    let _lock = node.lock(FLOCK_FILE, Deadline::after(node, Duration::from_secs(10)))?;
    check_ownership(node, owner)?;
    let line = format!("{} {owner}", unix_seconds(node) + lifetime);
    node.write(LOCK_FILE, line.as_bytes(), FileMode::Private).map(drop)
}

/// Releases the lock if `owner` holds it.
pub fn release(node: &Node, owner: &str) -> anyhow::Result<()> {
    match check_ownership(node, owner) {
        Ok(true) => node.remove(LOCK_FILE).map(drop),
        // Another owner's lock is left in place.
        _ => Ok(()),
    }
}

/// Fails unless `owner` holds the lock or, if no owner is given, the node is not locked.
pub fn check(node: &Node, owner: Option<&str>) -> anyhow::Result<()> {
    let is_owner = check_ownership(node, owner.unwrap_or_default())?;
    ensure!(is_owner || owner.is_none(), "the lock on this node has expired: run this again");
    Ok(())
}

/// Returns whether `owner` holds the lock. Fails if another owner holds it.
fn check_ownership(node: &Node, owner: &str) -> anyhow::Result<bool> {
    let line = node.read(LOCK_FILE)?.unwrap_or_default();
    let (expiry, current_owner) = line.split_once(' ').unwrap_or_default();
    let remaining_secs = expiry.parse::<u64>().unwrap_or_default().saturating_sub(unix_seconds(node));
    ensure!(remaining_secs == 0 || current_owner == owner, AlreadyLocked { remaining_secs });
    Ok(remaining_secs > 0)
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    #[test]
    fn lock_is_exclusive_until_it_is_released_or_expires() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let node = fake.node();
        acquire(&node, "a", 60).unwrap();
        acquire(&node, "a", 60).expect("the owner can renew its lock");
        let error = acquire(&node, "b", 60).unwrap_err();
        assert_eq!(error.downcast_ref::<AlreadyLocked>().unwrap().remaining_secs, 60, "{error}");
        check(&node, Some("a")).unwrap();
        for other_owner in [Some("b"), None] {
            assert!(check(&node, other_owner).unwrap_err().is::<AlreadyLocked>());
        }
        // Only the owner can release the lock.
        release(&node, "b").unwrap();
        assert!(check(&node, None).is_err());
        release(&node, "a").unwrap();
        check(&node, None).unwrap();
        assert!(check(&node, Some("a")).unwrap_err().to_string().contains("expired"));
        // A killed controller never releases its lock, so the lock must expire.
        acquire(&node, "a", 3).unwrap();
        assert!(acquire(&node, "b", 60).is_err());
        node.sleep(Duration::from_secs(3));
        acquire(&node, "b", 60).unwrap();
        assert!(check(&node, Some("a")).is_err());
        assert!(acquire(&node, "", 60).is_err());
    }
}
