//! Removes a node from corosync.conf, using the Proxmox VE tool where that is safe. The callers, `withdrawal` and
//! `removal`, decide whether the node may be removed and verify the result.

use anyhow::Context;
use formats::corosync_conf::CorosyncConf;
use host::{Cmd, Node};
use operation::Run;
use operation::cluster_lock::{COROSYNC_CONF_LOCK, ClusterLock};

/// Removes a node from the node list. Returns a description of the change or the output of `pvecm`. Neither proves that
/// the removal succeeded.
///
/// `pvecm delnode` tells corosync to kill the node by its *ID* before it writes the list (`PVE::API2::ClusterConfig`).
/// If another node has the same ID, that node is killed instead. If this member has that ID, it would lose quorum
/// before the list is written, and corosync would not restart with the unchanged list. If the ID is not unique, the
/// list is therefore written directly.
pub fn remove(run: &mut Run<'_>, name: &str) -> anyhow::Result<String> {
    let node = run.node;
    if read_shared_conf(node)?.has_duplicate_id(name) {
        drop(remove_directly(run, name)?);
        return Ok(
            "removed from corosync.conf directly, because another node has the same node ID".to_owned()
        );
    }
    let output = node.run(&Cmd::new("pvecm", ["delnode", name], run.deadline.remaining(node)))?;
    // The tool prints "Could not kill node (error = CS_ERR_NOT_EXIST)" for every node that is offline.
    Ok(output.tail().replace('\n', " | "))
}

/// Writes the node list without the node, and returns the Proxmox VE lock on the file. Releasing the lock needs quorum,
/// so a caller that may lose quorum through this change must restore it first.
pub fn remove_directly<'a>(run: &mut Run<'a>, name: &str) -> anyhow::Result<ClusterLock<'a>> {
    let lock = ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, run.deadline)?;
    let mut conf = read_shared_conf(run.node)?;
    let existing_problems = conf.problems();
    conf.remove_node(name);
    super::reload::write_next_version(run.node, conf, &existing_problems)?;
    Ok(lock)
}

fn read_shared_conf(node: &Node) -> anyhow::Result<CorosyncConf> {
    observe::shared_conf(node)?.context("this node is not in a cluster")
}
