//! Keeps the collection's own join away from a major release of Proxmox VE that it does not know. That join repeats
//! steps of `pvecm add` (PVE/API2/ClusterConfig.pm, `addnode`, and PVE/Cluster/Setup.pm, `finish_join`), and a new
//! major release may have changed them.

use formats::facts::NodeFacts;
use tools::packages::SUPPORTED_MAJORS;

/// How to join with `pvecm add`.
pub const NATIVE_JOIN: &str =
    "use the native join with pve_join_method=ticket (method=ticket in the module pve_cluster_join)";

/// Returns the reason why a node cannot take part in a join without `pvecm add`, and the remedy.
pub fn join_problem(facts: &NodeFacts) -> Option<String> {
    let version = facts.version.as_ref().filter(|version| version.major > *SUPPORTED_MAJORS.end())?;
    Some(format!(
        "it runs Proxmox VE {}, but this join method repeats the steps of \"pvecm add\" as they are up to version {}: \
         update the collection, or {NATIVE_JOIN}",
        version.manager,
        SUPPORTED_MAJORS.end()
    ))
}
