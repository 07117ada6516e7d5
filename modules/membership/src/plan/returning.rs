//! Handles members that were offline while corosync.conf changed. Corosync rejects a node with an outdated file, and
//! Proxmox VE does not send it the current one.

use formats::finding;

use super::members::Cluster;
use super::{Action, Decisions, Decision, Request, refusal};
use crate::recovery;

/// Makes the decisions for members that [`recovery`] diagnoses as outdated rather than partitioned. Returns the names
/// of those that will receive the current file.
pub(super) fn decide(request: &Request, cluster: &Cluster<'_>, decided: &mut Decisions) -> Vec<String> {
    let mut behind = Vec::new();
    if !cluster.quorum.quorate {
        return behind;
    }
    let observed = recovery::diagnose(&request.cluster_name, &request.nodes);
    for found in observed.diagnoses.iter().filter(|found| found.id == "older-configuration") {
        let is_safe = found.action == finding::Action::SyncConfig;
        let decision = match is_safe {
            true => Decision {
                action: Action::None,
                reason: format!("{}: it will receive the cluster's corosync.conf and rejoin", found.finding),
            },
            false => refusal(format!("{}: {}", found.finding, found.hint)),
        };
        if !decided.contains_key(&found.node) {
            behind.extend(is_safe.then(|| found.node.clone()));
            decided.insert(found.node.clone(), decision);
        }
    }
    behind
}
