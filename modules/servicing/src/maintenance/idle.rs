//! Checks whether HA and, if it is in use, Ceph are idle. No further node may be taken out of service while either is
//! recovering from a failure.

use std::time::Duration;

use host::{Deadline, Node, Progress};
use tools::{ceph, ha_manager};

use super::POLL_INTERVAL;
use super::inspect::has_ha;

const TOOL_TIMEOUT: Duration = Duration::from_secs(30);

/// Describes everything that keeps HA or Ceph from being idle.
pub fn busy_reasons(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut reasons = Vec::new();
    if has_ha(node)? {
        let status = ha_manager::status(node, TOOL_TIMEOUT)?;
        if !status.is_quorate {
            reasons.push("HA has no quorum".to_owned());
        }
        let stale_nodes = status.nodes.iter().filter(|(_, state)| state.starts_with("old timestamp"));
        reasons.extend(stale_nodes.map(|(name, _)| format!("HA has no current status for {name}")));
        reasons.extend(
            status.in_transition().into_iter().map(|service| format!("HA is still working on {service}")),
        );
        reasons.extend(status.failed().into_iter().map(|service| format!("HA has given up on {service}")));
    }
    reasons.extend(ceph::risks(node)?.into_iter().map(|risk| format!("Ceph: {risk}")));
    if reasons.is_empty() {
        reasons = ceph::bulk_restarts(node).unwrap_or_else(|error| vec![format!("{error:#}")]);
    }
    Ok(reasons)
}

/// Waits until HA and Ceph are idle.
pub fn wait_until_idle(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    deadline.wait(node, "HA and Ceph to become idle", POLL_INTERVAL, || {
        let reasons = busy_reasons(node)?;
        Ok(if reasons.is_empty() { Progress::Done(()) } else { Progress::Pending(reasons.join("; ")) })
    })
}
