//! Predicts the votes before, during and after joins. Corosync expects a node's vote as soon as the node is in the node
//! list, but counts the vote only once the node is online.

use formats::votequorum;
use observe::membership_state::MembershipState;
use result_docs::Documented;
use serde::Serialize;

/// A snapshot of a cluster's votes.
#[derive(Clone, Copy, Debug, Default, Serialize, PartialEq, Eq, Documented)]
pub struct Votes {
    /// The votes of the nodes that are online.
    pub online_votes: u32,
    /// The votes of all nodes in the node list.
    pub expected_votes: u32,
    /// The number of votes required for quorum.
    pub quorum: u32,
    /// The number of nodes that can fail without loss of quorum, regardless of which nodes they are.
    pub tolerated_failures: usize,
}

impl Votes {
    /// Computes the votes from the cluster's nodes and their state.
    pub fn from_membership(membership: &MembershipState) -> Self {
        if membership.nodes.is_empty() {
            return Self::default();
        }
        let (nodes, online, options) = (&membership.nodes, membership.online_nodes(), &membership.options);
        Self {
            online_votes: membership.votes().1,
            expected_votes: options.expected(nodes),
            quorum: options.quorum(nodes, online.len()),
            tolerated_failures: options.tolerated_failures(nodes, &online),
        }
    }
}

/// The predicted votes for one step of the plan: the creation of the cluster, or a batch of joins.
#[derive(Clone, Debug, Serialize, PartialEq, Eq, Documented)]
pub struct Forecast {
    /// The nodes that create or join the cluster in this step.
    pub nodes: Vec<String>,
    /// Either C(create) or C(join).
    #[result(kind = Str)]
    pub action: &'static str,
    /// The votes before the step.
    pub before: Votes,
    /// The votes after the step.
    pub after: Votes,
    /// Whether the cluster stays quorate from the admission until the new nodes are online.
    pub quorate_meanwhile: bool,
}

impl Forecast {
    pub(super) fn creation(node: &str, created: &MembershipState) -> Self {
        Self {
            nodes: vec![node.to_owned()],
            action: "create",
            before: Votes::default(),
            after: Votes::from_membership(created),
            quorate_meanwhile: true,
        }
    }

    /// Predicts the votes for a batch of joins. `after` is the same cluster with the batch's nodes added and online.
    pub(super) fn joins(nodes: Vec<String>, before: &MembershipState, after: &MembershipState) -> Self {
        let online = before.online_nodes();
        Self {
            nodes,
            action: "join",
            before: Votes::from_membership(before),
            after: Votes::from_membership(after),
            quorate_meanwhile: after.options.is_quorate(&after.nodes, &online, &online),
        }
    }
}

/// Returns advice about weak points in an otherwise working cluster.
pub(super) fn advice(cluster: &MembershipState) -> Vec<String> {
    let (nodes, has_qdevice) = (&cluster.nodes, cluster.has_qdevice);
    let mut notes = Vec::new();
    let link_count = nodes.iter().map(|node| node.links.len()).max().unwrap_or(0);
    let votes = votequorum::votes(nodes);
    // The playbook refuses a device for other numbers.
    let device =
        if repair::qdevice::is_useful(nodes) { " or a quorum device (sddc.pve.qdevice)" } else { "" };
    match nodes.len() {
        0 | 1 => return notes,
        2 if cluster.options.quorum(nodes, 1) == 1 => notes.push(format!(
            "with \"two_node: 1\", both nodes keep quorum if they lose contact with each other, and both write to \
             /etc/pve: add a third node{device}"
        )),
        2 if !has_qdevice => notes.push(format!(
            "the cluster has only two nodes, so if one fails, the other loses quorum and stops: add a third node{device}"
        )),
        count if votes % 2 == 0 && !has_qdevice => notes.push(format!(
            "{count} nodes have {votes} votes, and an even number of votes tolerates no more failures than the odd \
             number below it: add a node{device}"
        )),
        count if votes % 2 == 1 && has_qdevice => notes.push(format!(
            "{count} nodes have {votes} votes and a quorum device, but with an odd number of nodes the cluster \
             becomes dependent on the device: remove the quorum device"
        )),
        _ => {}
    }
    if link_count == 1 {
        notes.push(
            "the cluster has only one link, so every node loses quorum if that network fails: add a second link on a \
             separate network (sddc.pve.links)"
                .to_owned(),
        );
    }
    notes
}

#[cfg(test)]
mod tests {
    use formats::corosync_conf::ConfNode;

    use super::*;

    #[test]
    fn quorum_device_is_advised_only_where_it_can_be_set_up() {
        for (votes, is_advised) in
            [(&[1, 1][..], true), (&[2, 1], false), (&[2, 1, 1], false), (&[1, 1, 1, 1], true)]
        {
            let nodes = votes.iter().map(|votes| ConfNode { votes: *votes, ..ConfNode::default() }).collect();
            let notes = advice(&MembershipState { nodes, ..MembershipState::default() }).concat();
            assert_eq!(notes.contains("sddc.pve.qdevice"), is_advised, "{votes:?}: {notes}");
        }
    }
}
