//! Decides from a node's facts what the join has to do. Performs no I/O.

use formats::corosync_conf::LinkAddress;
use formats::facts::{ClusterState, NodeFacts};

use crate::join::check;

/// The action that the module takes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Plan {
    /// The node is already a member, and its join is complete.
    Unchanged,
    /// The node is a member but lacks its certificate or keys, because an earlier join was interrupted late.
    Finish,
    /// The node joins the cluster.
    Join,
}

/// Chooses the action, or returns every reason why the node cannot join.
pub(super) fn plan(
    facts: &NodeFacts,
    cluster_name: &str,
    links: &[LinkAddress],
    is_complete: bool,
    with_guests: bool,
) -> Result<Plan, Vec<String>> {
    match &facts.cluster {
        Some(cluster) if cluster.name != cluster_name => Err(vec![format!(
            "it is a member of another cluster, {:?}: remove it from that cluster and reset it first",
            cluster.name
        )]),
        Some(_) if facts.state == ClusterState::Member && is_complete => Ok(Plan::Unchanged),
        Some(_) if facts.state == ClusterState::Member => Ok(Plan::Finish),
        Some(_) if facts.state == ClusterState::NoQuorum => Err(vec![
            "it is already in this cluster but has no quorum: start the other members, and see \"journalctl -u \
             corosync\" on this node"
                .to_owned(),
        ]),
        _ => {
            let problems = check::node_problems(facts, links, with_guests);
            if problems.is_empty() { Ok(Plan::Join) } else { Err(problems) }
        }
    }
}
