//! Handles members that were offline while corosync.conf changed. Corosync rejects a node with an outdated file, and
//! Proxmox VE does not send it the current one.

use formats::finding;

use super::members::Cluster;
use super::{Action, Decision, Decisions, Request, refusal};
use crate::recovery;

/// Makes the decisions for members that [`recovery`] diagnoses as outdated rather than partitioned. Returns the names
/// of those that will receive the current file.
pub(super) fn decide(request: &Request, cluster: &Cluster<'_>, decisions: &mut Decisions) -> Vec<String> {
    let mut outdated = Vec::new();
    if !cluster.quorum.quorate {
        return outdated;
    }
    let observed = recovery::diagnose(&request.cluster_name, &request.nodes);
    for diagnosis in observed.diagnoses.iter().filter(|diagnosis| diagnosis.id == "older-configuration") {
        let is_safe = diagnosis.action == finding::Action::SyncConfig;
        let decision = match is_safe {
            true => Decision {
                action: Action::None,
                reason: format!(
                    "{}: it will receive the cluster's corosync.conf and rejoin",
                    diagnosis.finding
                ),
            },
            false => refusal(format!("{}: {}", diagnosis.finding, diagnosis.hint)),
        };
        if !decisions.contains_key(&diagnosis.node) {
            outdated.extend(is_safe.then(|| diagnosis.node.clone()));
            decisions.insert(diagnosis.node.clone(), decision);
        }
    }
    outdated
}
