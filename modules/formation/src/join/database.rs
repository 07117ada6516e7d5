//! Tells the new pmxcfs database of a joining node from the cluster's, and discards it if something has written to it.
//!
//! Quorum does not prove that a node has the cluster's files. pmxcfs takes quorum from corosync, but replicates its
//! database only within a process group. A member leaves that group for several seconds if a write is in flight when it
//! loses quorum, which a single node does when it admits the first nodes (pmxcfs: dcdb.c, `dcdb_deliver`). The joining
//! nodes can then write to their own database. When the member returns, the database with the most changes replaces the
//! other one (`dcdb_select_leader`).
//!
//! A new database has had three changes, so it always loses. The daemons cannot change it, because it lacks their
//! directories. `pvecm add` and `pvecm updatecerts` can: they create a CA and those directories, and pve-ha-lrm then makes
//! three more changes every five seconds.

use std::time::Duration;

use host::pmxcfs::DATABASE;
use host::{Node, pmxcfs_group};
use operation::Run;
use tools::{quorumtool, services};

use crate::separation::start_pmxcfs;

pub(super) const NODES_DIR: &str = "/etc/pve/nodes";
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns whether /etc/pve has the cluster's database, in which an admission has created a directory for every node. A
/// new database only has the directories of the nodes that join together, and these are never most of the other nodes.
pub(super) fn is_received(node: &Node, own_name: &str) -> bool {
    let Ok(Some(conf)) = observe::shared_conf_if_mounted(node) else { return false };
    let mut others = conf.nodes();
    others.retain(|other| other.name != own_name);
    let known = others.iter().filter(|other| node.exists(&format!("{NODES_DIR}/{}", other.name)));
    2 * known.count() > others.len()
}

/// Returns whether corosync has quorum although no other node can send its database to this one.
pub(super) fn has_quorum_without_source(node: &Node) -> bool {
    let Ok(Some(status)) = quorumtool::query(node, TOOL_TIMEOUT) else { return false };
    status.quorum.quorate
        && pmxcfs_group::nodes_in_group(node).is_some_and(|ids| ids.iter().all(|id| *id == status.nodeid))
}

/// Restarts pmxcfs with a new database.
pub(super) fn discard(run: &Run<'_>) -> anyhow::Result<()> {
    services::systemctl(run.node, &["stop", "pve-cluster"], run.deadline.remaining(run.node))?;
    for path in DATABASE {
        run.node.remove(path)?;
    }
    start_pmxcfs(run)
}
