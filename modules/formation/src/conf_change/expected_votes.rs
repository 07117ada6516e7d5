//! Handles expected votes that were lowered with `pvecm expected`. corosync calculates them again whenever it loads a new
//! corosync.conf, so a change to that file ends a quorum that depends on them.

use std::time::Duration;

use anyhow::Context;
use formats::corosync_conf::CorosyncConf;
use host::{Cmd, Deadline, Node};
use observe::membership_state::is_quorum_forced;
use tools::quorumtool;

const TOOL_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns the current expected votes if they are lowered, and this node would lose quorum by loading `conf`.
pub fn needed_after(node: &Node, conf: &CorosyncConf) -> anyhow::Result<Option<u32>> {
    let running = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
    Ok(is_quorum_forced(conf, &running, &[]).then_some(running.expected_votes))
}

/// Lowers the expected votes, and waits until /etc/pve is writable.
pub fn lower(node: &Node, cluster_name: &str, votes: u32, deadline: Deadline) -> anyhow::Result<()> {
    let output = node.run(&Cmd::new("pvecm", ["expected", &votes.to_string()], TOOL_TIMEOUT))?;
    observe::wait_until_quorate(node, cluster_name, &[], deadline)
        .with_context(|| format!("\"pvecm expected {votes}\" did not restore quorum: {}", output.tail()))?;
    observe::wait_until_writable(node, deadline)
}
