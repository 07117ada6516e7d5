//! Handles members that were offline while corosync.conf changed. Corosync rejects a node with an outdated file, and
//! Proxmox VE does not send it the current one.

use super::members::Cluster;
use super::{Action, Decision, Decisions, Request, refusal};
use repair::recovery;

/// Makes the decisions for members that [`recovery`] diagnoses as outdated rather than partitioned. Returns the names
/// of those that will receive the current file.
pub(super) fn decide(request: &Request, cluster: &Cluster<'_>, decisions: &mut Decisions) -> Vec<String> {
    let mut outdated = Vec::new();
    if !cluster.quorum.quorate {
        return outdated;
    }
    let diagnosis = recovery::diagnose(&request.cluster_name, &request.nodes);
    for problem in diagnosis.diagnoses.iter().filter(|problem| problem.id == "older-configuration") {
        let is_safe = problem.action == recovery::Action::SyncConfig;
        let decision = if is_safe {
            Decision {
                action: Action::None,
                reason: format!(
                    "{}: it will receive the cluster's corosync.conf and rejoin",
                    problem.finding
                ),
            }
        } else {
            refusal(format!("{}: {}", problem.finding, problem.remedy()))
        };
        if !decisions.contains_key(&problem.node) {
            outdated.extend(is_safe.then(|| problem.node.clone()));
            decisions.insert(problem.node.clone(), decision);
        }
    }
    outdated
}
