//! The ways in which a node leaves a cluster.
//!
//! - [`removal`]: a member deletes a node that was a member, along with its files.
//! - [`reset`]: a node separates itself and also deletes all data of its former cluster.

pub mod dependents;
pub mod removal;
pub mod reset;

/// Explains that a node cannot leave a cluster of two, and how to dissolve it instead.
pub(crate) fn pair_problem(cluster_name: &str) -> String {
    format!(
        "a node cannot leave a cluster of two, because the other one has no majority: dissolve the cluster, which makes \
         both nodes standalone, with sddc.pve.reset -e pve_reset_confirm={cluster_name} (without --limit)"
    )
}
