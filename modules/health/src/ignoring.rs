//! Decides which of a member's findings are covered by entries of the form `ID:NODE`, or by the absence of a node that
//! the cluster can do without. This module performs no I/O.

use formats::check::names_node;
use formats::facts::{ClusterNode, NodeFacts};
use formats::finding::{Finding, Severity, Status};

/// Check ID for a node that does not respond and that no member sees online.
pub(crate) const NODE_OFF: &str = "node-off";

/// The checks that need the inventory and the views of all members. Their findings concern the whole cluster, and not
/// the member that evaluates them.
pub(crate) const CLUSTER_WIDE_CHECKS: [&str; 5] =
    ["members-complete", "replicated", "views-complete", "views-agree", "ha-guests"];

/// Checks whose failure means an outage for guests. They are reported even if their cause is ignored, because the
/// situation may have worsened since the administrator chose to ignore it.
pub(crate) const CRITICAL: [&str; 2] = ["quorate", "ceph-data"];

/// Checks that fail whenever a member is offline, even if nothing depends on it.
pub(crate) const PRESENCE_CHECKS: [&str; 4] =
    ["members-complete", "links-connected", "views-complete", "ha-links"];

/// Marks the findings as ignored that `ignore` accepts for this node or for the nodes that cause them, or that follow
/// from the accepted absence of other nodes. In a report, the mere absence of a node without a vote becomes a warning.
/// Other callers may be waiting for that node.
pub(crate) fn apply(checks: &mut [Finding], facts: &NodeFacts, ignore: &[String], is_report: bool) {
    let members = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let offline: Vec<&ClusterNode> = members.filter(|member| member.online == Some(false)).collect();
    let is_accepted = |name: &String| {
        offline.iter().any(|member| member.name == *name) && names_node(ignore, NODE_OFF, name)
    };
    let is_voteless = |name: &String| offline.iter().any(|member| member.name == *name && member.votes == 0);
    for check in checks.iter_mut().filter(|check| check.is_unmet()) {
        let id = check.id.as_str();
        // For a report, the root cause analysis applies these entries.
        let is_accepted_cause =
            |name: &String| is_accepted(name) || !is_report && names_node(ignore, id, name);
        if check.caused_by.is_empty() {
            if !CLUSTER_WIDE_CHECKS.contains(&id) && names_node(ignore, id, &facts.node) {
                check.status = Status::Ignored;
            }
        } else if !CRITICAL.contains(&id) && check.caused_by.iter().all(is_accepted_cause) {
            check.status = Status::Ignored;
        } else if is_report
            && PRESENCE_CHECKS.contains(&id)
            && check.caused_by.iter().all(|name| is_accepted(name) || is_voteless(name))
        {
            check.severity = check.severity.max(Severity::Warning);
        }
    }
}

#[cfg(test)]
mod tests {
    use formats::facts::ClusterConfig;

    use super::*;

    #[test]
    fn absence_of_a_node_without_a_vote_is_a_warning_only_in_a_report() {
        let is_fatal = |id: &str, votes: u32, is_report: bool| {
            let spare =
                ClusterNode { name: "pve4".into(), votes, online: Some(false), ..ClusterNode::default() };
            let cluster = ClusterConfig { nodes: vec![spare], ..ClusterConfig::default() };
            let facts = NodeFacts { cluster: Some(cluster), ..NodeFacts::default() };
            let mut checks = [Finding { caused_by: vec!["pve4".into()], ..Finding::error(id, "offline") }];
            apply(&mut checks, &facts, &[], is_report);
            checks[0].is_fatal()
        };
        assert!(!is_fatal("members-complete", 0, true));
        assert!(is_fatal("members-complete", 0, false));
        assert!(is_fatal("members-complete", 1, true));
        assert!(is_fatal("ceph-osds", 0, true));
    }

    #[test]
    fn entry_for_a_node_accepts_a_finding_that_only_this_node_causes() {
        let is_fatal = |id: &str, causes: &[&str]| {
            let caused_by = causes.iter().map(|name| (*name).to_owned()).collect();
            let mut checks = [Finding { caused_by, ..Finding::error(id, "disconnected") }];
            apply(&mut checks, &NodeFacts::default(), &[format!("{id}:pve4")], false);
            checks[0].is_fatal()
        };
        assert!(!is_fatal("links-connected", &["pve4"]));
        assert!(is_fatal("links-connected", &["pve3", "pve4"]));
        assert!(is_fatal("quorate", &["pve4"]));
    }

    /// Neither [`apply`] nor the root cause analysis exempts mandatory checks.
    #[test]
    fn no_health_check_is_mandatory() {
        let checks = crate::validate::checks();
        assert!(checks.iter().chain(crate::causes::CHECKS).all(|check| !check.is_mandatory));
    }
}
