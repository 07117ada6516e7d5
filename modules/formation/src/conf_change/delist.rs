//! Removes a node from corosync.conf, using the Proxmox VE tool where that is safe. The callers, `withdrawal` and
//! `removal`, decide whether the node may be removed and verify the result.

use std::time::Duration;

use anyhow::Context;
use host::Cmd;
use operation::Run;
use operation::cluster_lock::{COROSYNC_CONF_LOCK, ClusterLock};

use super::{expected_votes, reload};

const RELOAD_TIMEOUT: Duration = Duration::from_secs(30);

/// Removes a node from the node list. Returns a description of the change or the output of `pvecm`. Neither proves that
/// the removal succeeded.
///
/// In two cases, the list is written directly instead of with `pvecm delnode` (`PVE::API2::ClusterConfig`):
///
/// - Another node has the same ID. The tool tells corosync to kill the node by its *ID* before it writes the list. If this
///   member has that ID, it would lose quorum, and corosync would not restart with the unchanged list.
/// - Quorum depends on lowered expected votes even with the shorter list. It is lost during the write, so the tool could not
///   release its lock. The votes are lowered again before the lock is released. That is as safe as it was before, because
///   the nodes that are offline keep the longer list.
pub fn remove(run: &mut Run<'_>, name: &str) -> anyhow::Result<String> {
    let node = run.node;
    let read_shared_conf = || observe::shared_conf(node)?.context("this node is not in a cluster");
    let mut preview = read_shared_conf()?;
    let has_duplicate_id = preview.has_duplicate_id(name);
    preview.remove_node(name);
    let lowered_votes = expected_votes::needed_after(node, &preview)?;
    if !has_duplicate_id && lowered_votes.is_none() {
        let output = node.run(&Cmd::new("pvecm", ["delnode", name], run.deadline.remaining(node)))?;
        // The tool prints "Could not kill node (error = CS_ERR_NOT_EXIST)" for every node that is offline.
        return Ok(output.tail().replace('\n', " | "));
    }
    let _lock = ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, run.deadline)?;
    let mut conf = read_shared_conf()?;
    let existing_problems = conf.problems();
    conf.remove_node(name);
    reload::write_next_version(node, conf, &existing_problems)?;
    let Some(votes) = lowered_votes else {
        return Ok(
            "removed from corosync.conf directly, because another node has the same node ID".to_owned()
        );
    };
    reload::wait_until_loaded_in_partition(node, run.deadline.within(node, RELOAD_TIMEOUT))?;
    expected_votes::lower(node, preview.cluster_name().unwrap_or_default(), votes, run.deadline)?;
    Ok(format!("removed from corosync.conf, and the expected votes were lowered to {votes} again"))
}
