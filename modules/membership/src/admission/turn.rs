//! Joins that are in progress, as a member sees them. One more node has to wait for them: a node whose corosync.conf is older than
//! the cluster's does not come up, and each node that is listed and not up costs quorum a vote.

use std::io;
use std::time::Duration;

use formats::corosync_conf::SHARED_CONF;
use formats::join_lock::JoinLock;
use formats::pmxcfs::certificate_path;
use host::{Cmd, Deadline, Node};
use operation::journal::unix_seconds;

use super::{NO_QUORUM, MembershipState};

/// A node that has no certificate this long after the last admission is not joining any more: a join with the default time-out
/// has been undone by then.
const JOIN_TIME: Duration = Duration::from_secs(240);
/// A ring that has just got a node may fall apart and form again, and pmxcfs learns of quorum after corosync.
pub(crate) const SETTLING: Duration = Duration::from_secs(20);

/// Tries again for a short while what fails for want of quorum, or because pmxcfs refuses a write, as it does without.
pub(crate) fn once_settled<T>(node: &Node, attempt: impl Fn() -> anyhow::Result<T>) -> anyhow::Result<T> {
    let deadline = Deadline::after(node, SETTLING);
    let is_unsettled = |cause: &(dyn std::error::Error + 'static)| {
        cause.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
            || cause.to_string().contains(NO_QUORUM)
    };
    loop {
        match attempt() {
            Err(error) if error.chain().any(is_unsettled) && !deadline.is_expired(node) => {
                node.sleep(Duration::from_secs(1));
            }
            outcome => return outcome,
        }
    }
}

/// Nodes other than this one that are joining now.
pub fn ahead_of(node: &Node, standing: &MembershipState, name: &str) -> anyhow::Result<Vec<String>> {
    let mut ahead = over_the_api(node, name)?;
    if has_changed_lately(node) {
        let listed = standing.nodes.iter().map(|listed| &listed.name);
        ahead.extend(listed.filter(|other| *other != name && !node.exists(&certificate_path(other))).cloned());
    }
    ahead.sort();
    ahead.dedup();
    Ok(ahead)
}

/// Nodes other than this one that have taken their turn at the API, and have not come as far as their certificate.
pub(super) fn over_the_api(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let holders = turns(node)?.into_iter().filter(|turn| turn.blocks(name, unix_seconds(node)));
    Ok(holders.map(|turn| turn.node).filter(|holder| !node.exists(&certificate_path(holder))).collect())
}

/// Whether a node has taken its turn at the API and not ended it.
pub(crate) fn is_taken_by(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(turns(node)?.iter().any(|turn| turn.node == name))
}

/// Ends the turn of a node that could not do so itself.
pub(crate) fn end(node: &Node, name: &str, deadline: Deadline) -> anyhow::Result<()> {
    for turn in turns(node)?.iter().filter(|turn| turn.node == name) {
        let path = format!("/access/groups/{}", turn.group());
        node.run_ok(&Cmd::new("pvesh", ["delete", &path], deadline.remaining(node)))?;
    }
    Ok(())
}

fn turns(node: &Node) -> anyhow::Result<Vec<JoinLock>> {
    Ok(JoinLock::all_in(&node.pmxcfs().read("/etc/pve/user.cfg")?.unwrap_or_default()))
}

/// The time is that of the member that wrote the file, whose clock may be ahead.
fn has_changed_lately(node: &Node) -> bool {
    let changed = std::fs::metadata(node.path(SHARED_CONF)).and_then(|file| file.modified());
    changed.is_ok_and(|at| node.now().duration_since(at).unwrap_or_else(|ahead| ahead.duration()) < JOIN_TIME)
}
