//! Detects, on a member, the joins that are in progress. Any other joining node must wait for them, for two reasons: a
//! node does not come online if its corosync.conf is older than the cluster's, and each node that is admitted but not
//! online is a missing vote for quorum.

use std::io;
use std::time::Duration;

use formats::corosync_conf::SHARED_CONF;
use formats::join_lock::JoinLock;
use formats::pmxcfs::certificate_path;
use formats::user_config;
use host::paths::RUNTIME_DIR;
use host::{Cmd, Deadline, Lock, Node};
use operation::Operation;
use operation::journal::unix_seconds;

use super::{MembershipState, NO_QUORUM};

/// A node that still has no certificate this long after the last admission is no longer considered to be joining. By
/// then, a join with the default timeout has been rolled back.
const MAX_JOIN_DURATION: Duration = Duration::from_secs(240);
/// Time allowed for quorum to become stable. A ring that has just gained a node may break up and form again, and pmxcfs
/// learns about quorum later than corosync.
pub(crate) const STABILISATION_TIMEOUT: Duration = Duration::from_secs(20);

/// Takes the lock that a member holds while it admits a node with a token, or issues or revokes the tokens of a play. A
/// write that coincides with the first admission would fail, because that costs the cluster its quorum.
pub(crate) fn lock_admissions(node: &Node, deadline: Deadline) -> anyhow::Result<Lock> {
    node.create_private_dir(RUNTIME_DIR)?;
    node.lock("/run/sddc-pve/admitting.lock", deadline)
}

/// Whether this member is adding another node to the node list right now, or removing it after a failed join.
pub(crate) fn is_admitting(node: &Node) -> anyhow::Result<bool> {
    let kinds = [super::Request::KIND, crate::admission::withdrawal::Request::KIND];
    Ok(operation::running(node)?.is_some_and(|journal| kinds.contains(&journal.kind.as_str())))
}

/// Runs `attempt`, and retries it for a short time if it fails for lack of quorum. A write that pmxcfs refuses counts
/// as such a failure, because pmxcfs is read-only without quorum.
pub(crate) fn retry_until_quorate<T>(
    node: &Node,
    attempt: impl Fn() -> anyhow::Result<T>,
) -> anyhow::Result<T> {
    let deadline = Deadline::after(node, STABILISATION_TIMEOUT);
    let is_quorum_error = |cause: &(dyn std::error::Error + 'static)| {
        cause.downcast_ref::<io::Error>().is_some_and(|error| error.kind() == io::ErrorKind::PermissionDenied)
            || cause.to_string().contains(NO_QUORUM)
    };
    loop {
        match attempt() {
            Err(error) if error.chain().any(is_quorum_error) && !deadline.is_expired(node) => {
                node.sleep(Duration::from_secs(1));
            }
            outcome => return outcome,
        }
    }
}

/// Returns the nodes other than `name` that are currently joining.
pub fn other_joining_nodes(
    node: &Node,
    membership: &MembershipState,
    name: &str,
) -> anyhow::Result<Vec<String>> {
    let mut joining_nodes = joining_over_api(node, name)?;
    if has_changed_recently(node) {
        let configured = membership.nodes.iter().map(|entry| &entry.name);
        joining_nodes.extend(
            configured.filter(|other| *other != name && !node.exists(&certificate_path(other))).cloned(),
        );
    }
    joining_nodes.sort();
    joining_nodes.dedup();
    Ok(joining_nodes)
}

/// Returns the nodes other than `name` that are joining this node's cluster, if it has one. It only reads files.
pub(crate) fn joining_nodes(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let Some(conf) = observe::shared_conf_if_mounted(node)? else { return Ok(Vec::new()) };
    other_joining_nodes(node, &MembershipState::from_conf(&conf), name)
}

/// Waits up to `timeout` until no other node is joining, so that the node `name` is admitted at the first possible moment
/// without logging in again and again. The admission itself reports whatever is still in the way.
pub(crate) fn await_other_joins(node: &Node, name: &str, timeout: Duration) {
    let deadline = Deadline::after(node, timeout);
    while !deadline.is_expired(node) && joining_nodes(node, name).is_ok_and(|nodes| !nodes.is_empty()) {
        node.sleep(Duration::from_millis(100));
    }
}

/// Returns the nodes other than `name` that hold a join lock in the API and do not have a certificate yet.
pub(super) fn joining_over_api(node: &Node, name: &str) -> anyhow::Result<Vec<String>> {
    let blocking_locks = read_locks(node)?.into_iter().filter(|lock| lock.blocks(name, unix_seconds(node)));
    Ok(blocking_locks
        .map(|lock| lock.node)
        .filter(|lock_owner| !node.exists(&certificate_path(lock_owner)))
        .collect())
}

/// Whether the node `name` has taken a join lock in the API and not released it.
pub(crate) fn is_held_by(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(read_locks(node)?.iter().any(|lock| lock.node == name))
}

/// Releases the join lock of a node that could not release it itself.
pub(crate) fn release(node: &Node, name: &str, deadline: Deadline) -> anyhow::Result<()> {
    for lock in read_locks(node)?.iter().filter(|lock| lock.node == name) {
        let path = format!("/access/groups/{}", lock.group());
        node.run_ok(&Cmd::new("pvesh", ["delete", &path], deadline.remaining(node)))?;
    }
    Ok(())
}

fn read_locks(node: &Node) -> anyhow::Result<Vec<JoinLock>> {
    Ok(JoinLock::parse_all(&node.pmxcfs().read(user_config::PATH)?.unwrap_or_default()))
}

/// Whether corosync.conf was changed recently. The modification time comes from the member that wrote the file, whose
/// clock may be ahead.
fn has_changed_recently(node: &Node) -> bool {
    let modified = node.files().metadata(SHARED_CONF).map(|metadata| metadata.modified);
    modified.is_ok_and(|modified_at| {
        node.now().duration_since(modified_at).unwrap_or_else(|clock_skew| clock_skew.duration())
            < MAX_JOIN_DURATION
    })
}
