//! Checks whether the cluster can operate without a node. Covers quorum, other nodes that are out of service, Ceph, ZFS
//! and pending network changes, but not the node's guests. Performs no I/O.

use formats::finding::Finding;

use super::Request;
use super::busy::TASKS_RUNNING;
use super::destination::{ZFS_FORECAST, zfs_refusal};
use super::facts::Facts;
use super::pending_network::PENDING_NETWORK;

/// Returns every reason why the node cannot be taken out of service. If the cluster has no quorum, only that is
/// reported.
pub(super) fn refusals(facts: &Facts, request: &Request) -> Vec<Finding> {
    let mut findings = Vec::new();
    let own_name = &facts.own_name;
    if !facts.membership.is_quorate {
        findings.push(Finding::error(
            "no-quorum",
            "the cluster has no quorum: run sddc.pve.recover to find the cause".to_owned(),
        ));
        return findings;
    }
    let already_out: Vec<&str> =
        facts.out_of_service.iter().map(String::as_str).filter(|name| name != own_name).collect();
    let votes = facts.votes();
    let remaining: Vec<&str> =
        votes.online().filter(|name| name != own_name && !already_out.contains(name)).collect();
    if !votes.is_quorate_without(own_name) {
        if !request.is_ignored("quorum-forecast") {
            let message =
                format!("without {own_name}, the other nodes would lose quorum: {}", votes.remedy(own_name));
            findings.push(Finding::error("quorum-forecast", message));
        }
    } else if !request.is_ignored("maintenance-forecast") && !votes.is_quorate(&remaining) {
        let message = format!(
            "{} is already out of service, and powering off {own_name} as well would break quorum: return the other node \
             to service first",
            already_out.join(", ")
        );
        findings.push(Finding::error("maintenance-forecast", message));
    }
    if !facts.ceph_blockers.is_empty() && !request.is_ignored("ceph-forecast") {
        let message = format!(
            "without {own_name}, some Ceph data could not be read or written ({}): run \"ceph -s\" to see what is already \
             missing",
            facts.ceph_blockers.join("; ")
        );
        findings.push(Finding::error("ceph-forecast", message));
    }
    // Maintenance itself is allowed, because it is the way to replace a disk.
    if request.is_temporary && !facts.zfs_problems.is_empty() && !request.is_ignored(ZFS_FORECAST) {
        findings.push(Finding::error(ZFS_FORECAST, zfs_refusal(own_name, &facts.zfs_problems.join("; "))));
    }
    if !request.is_ignored(TASKS_RUNNING) {
        findings.extend(facts.ceph_restarts.iter().map(|message| Finding::error(TASKS_RUNNING, message)));
    }
    if request.is_temporary && !request.is_ignored(PENDING_NETWORK) {
        findings.extend(facts.pending_network.iter().map(|message| Finding::error(PENDING_NETWORK, message)));
    }
    if facts.ha.as_ref().is_some_and(|ha| ha.is_disarmed) {
        let message =
            "HA is disarmed and will not move any guests: run \"ha-manager crm-command arm-ha\" first";
        findings.push(Finding::error("ha-disarmed", message));
    }
    findings
}
