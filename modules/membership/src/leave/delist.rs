//! Takes a node off corosync.conf, by PVE's own program where that is safe. What may be taken off is decided by
//! `withdrawal` and `removal`, and whether it is off is theirs to see.

use anyhow::Context;
use host::Cmd;
use operation::Run;
use operation::cluster_lock::{ClusterLock, COROSYNC_CONF_LOCK};

/// Takes a node off the list; returns what was said, which proves nothing.
///
/// `pvecm delnode` has corosync kill the node's *id* before it writes the list (`PVE::API2::ClusterConfig`). Where another
/// node has the same id, that one would be hit: on a member of that id, quorum would go before the list is written, and
/// corosync would not start with the list as it is. So there the list is written directly.
pub(crate) fn remove(run: &mut Run<'_>, name: &str) -> anyhow::Result<String> {
    let node = run.node;
    let shared = || observe::shared_conf(node)?.context("this node is not in a cluster");
    if shared()?.has_duplicate_id(name) {
        let _lock = ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, run.deadline)?;
        let mut conf = shared()?;
        let known = conf.problems();
        conf.remove_node(name);
        crate::reload::write_next(node, conf, &known)?;
        return Ok(
            "removed from corosync.conf directly, because another node has the same node id".to_owned()
        );
    }
    let output = node.run(&Cmd::new("pvecm", ["delnode", name], run.deadline.remaining(node)))?;
    // "Could not kill node (error = CS_ERR_NOT_EXIST)" is what it says of every node that is off.
    Ok(output.tail().replace('\n', " | "))
}
