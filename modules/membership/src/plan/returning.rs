//! Members that were off while corosync.conf changed: with the older one corosync keeps them out, and PVE gives nobody the newer one.

use formats::finding;

use super::members::Cluster;
use super::{Action, Decided, Decision, Request, refusal};
use crate::recovery;

/// Decides for those that can be told apart from a partition, as [`recovery`] does; names those that get the newer file.
pub(super) fn decide(request: &Request, cluster: &Cluster<'_>, decided: &mut Decided) -> Vec<String> {
    let mut behind = Vec::new();
    if !cluster.quorum.quorate {
        return behind;
    }
    let observed = recovery::diagnose(&request.cluster_name, &request.nodes);
    for found in observed.diagnoses.iter().filter(|found| found.id == "older-configuration") {
        let is_safe = found.action == finding::Action::Adopt;
        let decision = match is_safe {
            true => Decision {
                action: Action::None,
                reason: format!("{}: it gets the cluster's corosync.conf and comes back", found.finding),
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
