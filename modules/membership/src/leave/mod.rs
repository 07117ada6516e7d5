//! The ways in which a node leaves a cluster.
//!
//! - [`withdrawal`]: a member deletes a node that was added to `corosync.conf` but never came online.
//! - [`removal`]: a member deletes a node that was a member, along with its files.
//! - [`presence`]: the test whether an offline node is still running.
//! - `delist`: the change to `corosync.conf` that both of these make.
//! - [`separation`]: a node stops corosync and becomes standalone again.
//! - [`reset`]: a node separates itself and also deletes all data of its former cluster.

mod delist;
pub mod presence;
pub mod removal;
pub mod reset;
pub mod separation;
pub mod withdrawal;

/// Explains that a node cannot leave a cluster of two, and how to dissolve it instead.
pub(crate) fn pair_problem(cluster_name: &str) -> String {
    format!(
        "a node cannot leave a cluster of two, because the other one has no majority: dissolve the cluster, which makes \
         both nodes standalone, with sddc.pve.reset -e pve_reset_confirm={cluster_name} (without --limit)"
    )
}
