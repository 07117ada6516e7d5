//! Serialises the tasks that several hosts delegate to this node, and keeps them apart from the joins that it admits.
//!
//! The first member has no quorum while the second node joins, so it can neither issue a token nor tell that state from a
//! failure.

use std::time::Duration;

use host::{Deadline, Lock, Node, Progress};

use super::checked::CheckedNodes;
use crate::admission::join_lock;

/// The longest total wait, as for a joining node.
const MAX_WAIT: Duration = Duration::from_hours(1);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Waits until no node is joining, apart from the checked ones, and returns the lock that keeps further admissions out.
/// Each join may take `timeout`. After that, the wait ends, and the plan reports what is in the way.
pub(super) fn take(node: &Node, checked: &CheckedNodes, timeout: Duration) -> anyhow::Result<Lock> {
    tools::names::ensure_root(node)?;
    let own_name = tools::names::own_name(node)?;
    let deadline = Deadline::after(node, MAX_WAIT);
    let mut awaited = (Vec::new(), deadline);
    deadline.wait(node, "other nodes to finish joining", POLL_INTERVAL, || {
        let lock = join_lock::lock_admissions(node, deadline)?;
        // If the cluster cannot be read, its facts give the reason.
        let mut joining = join_lock::joining_nodes(node, &own_name).unwrap_or_default();
        joining.retain(|name| checked.find(name).is_none());
        if joining != awaited.0 {
            awaited = (joining.clone(), Deadline::after(node, timeout));
        }
        if awaited.1.is_expired(node) || joining.is_empty() && !join_lock::is_admitting(node)? {
            return Ok(Progress::Done(lock));
        }
        Ok(Progress::Pending(format!("{} is joining", joining.join(", "))))
    })
}
