//! What the next run does with a join whose process was killed. If the node is a quorate member by now, the join is finished.
//! If it had become a member and lacks quorum, the run refuses. Otherwise `rollback` undoes the join.

use std::time::Duration;

use anyhow::Context;
use formats::corosync_conf::LOCAL_CONF;
use host::{Deadline, Node};
use operation::{Journal, Run};
use serde_json::Value;
use tools::names;

use super::finish::{self, Api};
use super::{api, conclude, token};
use crate::guests::staging;

/// How long a corosync that runs may take to find the others.
const SETTLING: Duration = Duration::from_secs(10);
/// How long a node that has been a member may take to see quorum again, as after it booted.
const QUORUM_TIME: Duration = Duration::from_secs(30);

/// Whether a join whose process was killed can be settled now. Without quorum it could not be finished, and undoing it would
/// take from a member what may be the last copy of the cluster's configuration. That is what leaving the cluster is about,
/// but for guests, whose configuration must be named.
pub fn may_settle(node: &Node, journal: &Journal, is_to_leave: bool) -> anyhow::Result<()> {
    let Some(cluster) = journal.marks.get(finish::MEMBER) else { return Ok(()) };
    let is_being_undone = journal.marks.get("pmxcfs").is_some_and(|mark| mark == "restored");
    if is_being_undone || !node.exists(LOCAL_CONF) {
        return Ok(());
    }
    let name = names::own_name(node)?;
    if is_to_leave && !staging::is_pending(node) && observe::guests(node, &name)?.is_empty() {
        return Ok(());
    }
    let soon = Deadline::after(node, QUORUM_TIME);
    observe::wait_until_quorate(node, cluster, &[], soon).map(drop).with_context(|| {
        format!(
            "{} was interrupted after this node became a member, and needs quorum to finish: run \"systemctl start \
             pve-cluster\" here, start the other members, and run again\n  only if all others are off for good: \"pvecm \
             expected 1\" here, which otherwise splits the cluster",
            journal.title()
        )
    })
}

/// Finishes a join whose process was killed, when corosync has made the node a quorate member meanwhile: the others
/// count on it already.
pub(super) fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<Value>> {
    let Some(cluster_name) = run.mark_value("cluster_name").map(str::to_owned) else { return Ok(None) };
    if run.mark_value("pvecm").is_some() {
        api::stop_what_runs(run.node);
    }
    let soon = run.deadline.within(run.node, SETTLING);
    if !run.node.exists(LOCAL_CONF)
        || observe::wait_until_quorate(run.node, &cluster_name, &[], soon).is_err()
    {
        return Ok(None);
    }
    let name = names::own_name(run.node)?;
    finish::wait_for_membership(run, &cluster_name, &name)?;
    finish::complete(run, &name, Api::Awaited)?;
    token::forget(run)?;
    conclude(run, &cluster_name, &name).map(Some)
}
