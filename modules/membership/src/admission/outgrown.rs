//! Options of `quorum { }` that a cluster outgrows: with `two_node: 1` and a third node every part would have quorum. They go before
//! that node is listed, and come back where it does not stay.

use anyhow::Context;
use operation::cluster_lock::{ClusterLock, COROSYNC_CONF_LOCK};
use operation::{Journal, Operation, Run};

use super::RELOAD_TIME;
use crate::reload;

/// Note of the lines that were taken out.
const MARK: &str = "outgrown";

/// Takes options out, whose lines it returns. Who calls it holds the lock on the list of nodes.
pub(super) fn take_out(run: &mut Run<'_>, keys: &[&str]) -> anyhow::Result<Vec<String>> {
    let lock = ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, run.deadline)?;
    let mut conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
    let lines = conf.remove_quorum_options(keys);
    run.mark(MARK, &lines.join("\n"))?;
    reload::write_next(run.node, conf, &[])?;
    drop(lock);
    reload::wait_until_loaded(run.node, run.deadline.within(run.node, RELOAD_TIME))?;
    Ok(lines)
}

/// Puts back what the last admission on this node took out, if the cluster is as small as before again.
pub(crate) fn put_back(run: &mut Run<'_>) -> anyhow::Result<Option<String>> {
    let last = Journal::all(run.node)?.into_iter().rev().find(|journal| journal.kind == super::Request::KIND);
    let Some(lines) = last.and_then(|last| last.marks.get(MARK).cloned()) else { return Ok(None) };
    let lines: Vec<String> = lines.lines().map(str::to_owned).collect();
    let lock = ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, run.deadline)?;
    let mut conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
    let before = conf.quorum_options();
    conf.restore_quorum_options(&lines);
    let options = conf.quorum_options();
    if options == before || !options.incompatible_options(&conf.nodes()).is_empty() {
        return Ok(None);
    }
    reload::write_next(run.node, conf, &[])?;
    drop(lock);
    reload::wait_until_loaded(run.node, run.deadline.within(run.node, RELOAD_TIME))?;
    Ok(Some(lines.join(", ")))
}
