//! Whether what runs on the cluster is idle: high availability, and Ceph where it is in use. While either repairs a loss, no further
//! node may go.

use std::time::Duration;

use host::{Deadline, Node, Progress};
use tools::{ceph, ha_manager};

use super::LOOK;
use super::look::has_ha;

const TOOL_TIMEOUT: Duration = Duration::from_secs(30);

/// What is not idle, in words.
pub fn unrest(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    if has_ha(node)? {
        let status = ha_manager::status(node, TOOL_TIMEOUT)?;
        if !status.is_quorate {
            found.push("high availability has no quorum".to_owned());
        }
        let dead = status.nodes.iter().filter(|(_, state)| state.starts_with("old timestamp"));
        found.extend(dead.map(|(name, _)| format!("high availability has no status of {name}")));
        found.extend(
            status.in_transition().into_iter().map(|service| format!("high availability is busy with {service}")),
        );
        found.extend(
            status.failed().into_iter().map(|service| format!("high availability has given up on {service}")),
        );
    }
    found.extend(ceph::risks(node)?.into_iter().map(|risk| format!("Ceph: {risk}")));
    if found.is_empty() {
        found = ceph::bulk_restarts(node)?;
    }
    Ok(found)
}

/// Waits until all is idle.
pub fn wait_until_idle(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    deadline.wait(node, "high availability and Ceph to settle", LOOK, || {
        let found = unrest(node)?;
        Ok(if found.is_empty() { Progress::Done(()) } else { Progress::Pending(found.join("; ")) })
    })
}
