//! Removes and restores the options in `quorum { }` that become unsafe as a cluster grows. For example, with `two_node:
//! 1` and a third node, every partition would have quorum. The options are removed before the node is added, and
//! restored if it is withdrawn.

use anyhow::Context;
use operation::cluster_lock::{COROSYNC_CONF_LOCK, ClusterLock};
use operation::{Journal, Operation, Run};

use super::RELOAD_TIMEOUT;
use crate::conf_change::{expected_votes, reload};

/// Journal mark that holds the removed lines.
const REMOVED_LINES_MARK: &str = "outgrown";

/// Removes the given options and returns their lines. The caller must hold the node list lock.
pub(super) fn remove(run: &mut Run<'_>, keys: &[&str]) -> anyhow::Result<Vec<String>> {
    let lock = ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, run.deadline)?;
    let mut conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
    let lines = conf.remove_quorum_options(keys);
    run.mark(REMOVED_LINES_MARK, &lines.join("\n"))?;
    reload::write_next_version(run.node, conf, &[])?;
    drop(lock);
    reload::wait_until_loaded(run.node, run.deadline.within(run.node, RELOAD_TIMEOUT))?;
    Ok(lines)
}

/// Restores the options that this node's last admission removed, provided that the cluster is small enough for them
/// again, and that its quorum does not depend on lowered expected votes.
pub(crate) fn restore(run: &mut Run<'_>) -> anyhow::Result<Option<String>> {
    let last_admission =
        Journal::all(run.node)?.into_iter().rev().find(|journal| journal.kind == super::Request::KIND);
    let Some(lines) =
        last_admission.and_then(|last_admission| last_admission.marks.get(REMOVED_LINES_MARK).cloned())
    else {
        return Ok(None);
    };
    let lines: Vec<String> = lines.lines().map(str::to_owned).collect();
    let lock = ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, run.deadline)?;
    let mut conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
    if expected_votes::needed_after(run.node, &conf)?.is_some() {
        return Ok(None);
    }
    let previous_options = conf.quorum_options();
    conf.restore_quorum_options(&lines);
    let options = conf.quorum_options();
    if options == previous_options || !options.incompatible_options(&conf.nodes()).is_empty() {
        return Ok(None);
    }
    reload::write_next_version(run.node, conf, &[])?;
    drop(lock);
    reload::wait_until_loaded(run.node, run.deadline.within(run.node, RELOAD_TIMEOUT))?;
    Ok(Some(lines.join(", ")))
}
