//! What prevents a node's absence, whatever runs on it: quorum, other nodes that are out of service, Ceph. Pure.

use formats::finding::Finding;

use super::Request;
use super::busy::TASKS_RUNNING;
use super::facts::Facts;

/// Every reason. Without quorum there is no further one.
pub(super) fn faults(facts: &Facts, request: &Request) -> Vec<Finding> {
    let mut faults = Vec::new();
    let own = &facts.own;
    if !facts.standing.is_quorate {
        faults.push(Finding::error(
            "no-quorum",
            "the cluster has no quorum: sddc.pve.recover says what is wrong".to_owned(),
        ));
        return faults;
    }
    let serviced: Vec<&str> =
        facts.out_of_service.iter().map(String::as_str).filter(|name| name != own).collect();
    if !facts.standing.is_quorate_without(own) {
        if !request.is_ignored("quorum-forecast") {
            faults.push(Finding::error("quorum-forecast", forecast(facts)));
        }
    } else if !request.is_ignored("maintenance-forecast")
        && facts.standing.quorum_depends_on(&[&serviced[..], &[own.as_str()]].concat())
    {
        let text = format!(
            "{} is out of service already: switching off {own} too would cost quorum. Return it to service first",
            serviced.join(", ")
        );
        faults.push(Finding::error("maintenance-forecast", text));
    }
    if !facts.ceph.is_empty() && !request.is_ignored("ceph-forecast") {
        let text = format!(
            "without {own} data on Ceph could not be read or written ({}): \"ceph -s\" shows what is missing already",
            facts.ceph.join("; ")
        );
        faults.push(Finding::error("ceph-forecast", text));
    }
    if !request.is_ignored(TASKS_RUNNING) {
        faults.extend(facts.ceph_restarts.iter().map(|text| Finding::error(TASKS_RUNNING, text)));
    }
    if facts.ha.as_ref().is_some_and(|ha| ha.is_disarmed) {
        let text =
            "high availability is disarmed and moves no guest: run \"ha-manager crm-command arm-ha\" first";
        faults.push(Finding::error("ha-disarmed", text));
    }
    faults
}

fn forecast(facts: &Facts) -> String {
    let (expected, online) = facts.standing.votes();
    let own = facts.standing.nodes.iter().find(|node| node.name == facts.own).map_or(1, |node| node.votes);
    let absent = facts.standing.offline_members();
    let remedy = match absent.is_empty() {
        false => format!("bring {} up first", absent.join(", ")),
        true => "a quorum device gives a cluster of two an additional vote (sddc.pve.qdevice)".to_owned(),
    };
    format!(
        "without {} the others have {} of {expected} votes, and no quorum: {remedy}",
        facts.own,
        online.saturating_sub(own)
    )
}
