//! Checks whether the cluster can do without a node, regardless of its guests: quorum, other nodes that are out of
//! service, and Ceph. Performs no I/O.

use formats::finding::Finding;

use super::Request;
use super::busy::TASKS_RUNNING;
use super::facts::Facts;

/// Returns every reason why the node cannot be taken out of service. If the cluster has no quorum, only that is
/// reported.
pub(super) fn refusals(facts: &Facts, request: &Request) -> Vec<Finding> {
    let mut findings = Vec::new();
    let own = &facts.own;
    if !facts.standing.is_quorate {
        findings.push(Finding::error(
            "no-quorum",
            "the cluster has no quorum: run sddc.pve.recover to find the cause".to_owned(),
        ));
        return findings;
    }
    let already_out: Vec<&str> =
        facts.out_of_service.iter().map(String::as_str).filter(|name| name != own).collect();
    if !facts.standing.is_quorate_without(own) {
        if !request.is_ignored("quorum-forecast") {
            findings.push(Finding::error("quorum-forecast", describe_quorum_loss(facts)));
        }
    } else if !request.is_ignored("maintenance-forecast")
        && facts.standing.quorum_depends_on(&[&already_out[..], &[own.as_str()]].concat())
    {
        let text = format!(
            "{} is already out of service, and powering off {own} as well would break quorum: return the other node \
             to service first",
            already_out.join(", ")
        );
        findings.push(Finding::error("maintenance-forecast", text));
    }
    if !facts.ceph.is_empty() && !request.is_ignored("ceph-forecast") {
        let text = format!(
            "without {own}, some Ceph data could not be read or written ({}): run \"ceph -s\" to see what is already \
             missing",
            facts.ceph.join("; ")
        );
        findings.push(Finding::error("ceph-forecast", text));
    }
    if !request.is_ignored(TASKS_RUNNING) {
        findings.extend(facts.ceph_restarts.iter().map(|text| Finding::error(TASKS_RUNNING, text)));
    }
    if facts.ha.as_ref().is_some_and(|ha| ha.is_disarmed) {
        let text =
            "HA is disarmed and will not move any guests: run \"ha-manager crm-command arm-ha\" first";
        findings.push(Finding::error("ha-disarmed", text));
    }
    findings
}

fn describe_quorum_loss(facts: &Facts) -> String {
    let (expected, online) = facts.standing.votes();
    let own = facts.standing.nodes.iter().find(|node| node.name == facts.own).map_or(1, |node| node.votes);
    let absent = facts.standing.offline_members();
    let remedy = match absent.is_empty() {
        false => format!("bring {} online first", absent.join(", ")),
        true => "add a quorum device (sddc.pve.qdevice) to give a two-node cluster an additional vote".to_owned(),
    };
    format!(
        "without {}, the other nodes would have {} of {expected} votes and lose quorum: {remedy}",
        facts.own,
        online.saturating_sub(own)
    )
}
