//! Lets the next run recover a join whose process was killed, or that lost quorum after the node had become a member.
//!
//! If the node is a quorate member by then, the join is finished. If it had become a member but has no quorum, the run
//! refuses to continue. Otherwise `rollback` rolls the join back.

use std::time::Duration;

use anyhow::Context;
use formats::corosync_conf::LOCAL_CONF;
use formats::pmxcfs::certificate_path;
use host::{Deadline, Node};
use observe::NewMember;
use operation::{Journal, Run};
use tools::{names, quorumtool};

use super::finish::{self, ApiRestart};
use super::{api, conclude, database, token};
use crate::guests::staging;

/// How long a running corosync may take to find the other members.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a node that has been a member may take to regain quorum, for example after a reboot.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(30);
const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the reason why a failed join must wait for quorum instead of being rolled back.
///
/// Once the node has a certificate in the cluster, its admission can no longer be withdrawn. If it left now, a
/// cluster of two would stay without quorum even after the network or the other member had come back.
pub(super) fn obstacle_to_rollback(run: &Run<'_>) -> Option<String> {
    let has_lost_quorum = || {
        quorumtool::query(run.node, TOOL_TIMEOUT)
            .is_ok_and(|status| status.is_some_and(|status| !status.quorum.quorate))
    };
    let has_snapshot = run.mark_value("snapshot").is_some();
    (has_snapshot && has_cluster_certificate(run.node) && has_lost_quorum()).then(|| {
        "this node has become a member and then lost quorum, so it stays in the cluster: restore the connection to the \
         other members, and run again to finish the join"
            .to_owned()
    })
}

fn has_cluster_certificate(node: &Node) -> bool {
    names::own_name(node)
        .is_ok_and(|name| database::is_received(node, &name) && node.exists(&certificate_path(&name)))
}

/// Fails unless a join whose process was killed can be resumed or rolled back now.
///
/// A member without quorum cannot finish its join, and a rollback would remove what may be the last copy of the
/// cluster's configuration. A rollback is nevertheless allowed if the node is being reset to leave the cluster. That
/// does not apply to a node with guests, because a guest's configuration may only be discarded on explicit request.
pub fn ensure_recoverable(node: &Node, journal: &Journal, is_leaving: bool) -> anyhow::Result<()> {
    let mark = |name: &str| journal.marks.get(name);
    let is_certified = mark("pvecm").is_some() && has_cluster_certificate(node);
    let Some(cluster) = mark(finish::MEMBER_MARK).or(mark("cluster_name").filter(|_| is_certified)) else {
        return Ok(());
    };
    let is_rolling_back = journal.marks.get("pmxcfs").is_some_and(|mark| mark == "restored");
    if is_rolling_back || !node.exists(LOCAL_CONF) {
        return Ok(());
    }
    let name = names::own_name(node)?;
    if is_leaving && !staging::is_pending(node) && observe::guests(node, &name)?.is_empty() {
        return Ok(());
    }
    let deadline = Deadline::after(node, QUORUM_TIMEOUT);
    observe::wait_until_quorate(node, cluster, &[], deadline).map(drop).with_context(|| {
        format!(
            "{} was interrupted after this node became a member, and needs quorum to finish: run \"systemctl start \
             pve-cluster\" here, start the other members, and run again\n  only if all others are lost, \
             run \"pvecm expected 1\" here (otherwise it splits the cluster)",
            journal.title()
        )
    })
}

/// Finishes a join whose process was killed, if corosync has made the node a quorate member in the meantime. In that
/// case the other members already depend on the node.
pub(super) fn finish(run: &mut Run<'_>) -> anyhow::Result<Option<NewMember>> {
    let Some(cluster_name) = run.mark_value("cluster_name").map(str::to_owned) else { return Ok(None) };
    if run.mark_value("pvecm").is_some() {
        api::kill_unit_processes(run.node);
    }
    let deadline = run.deadline.within(run.node, MEMBERSHIP_TIMEOUT);
    if !run.node.exists(LOCAL_CONF)
        || observe::wait_until_quorate(run.node, &cluster_name, &[], deadline).is_err()
    {
        return Ok(None);
    }
    let name = names::own_name(run.node)?;
    finish::wait_for_membership(run, &cluster_name, &name)?;
    finish::complete(run, &name, ApiRestart::Awaited)?;
    token::revoke_spent(run)?;
    conclude(run, &cluster_name, &name).map(Some)
}
