//! Votes before, while and after nodes join. corosync counts a node's vote as expected from the moment it is
//! listed, and as present only when it is up.

use formats::votequorum;
use observe::standing::Standing;
use serde::Serialize;

/// Votes of a cluster at one moment.
#[derive(Clone, Copy, Debug, Default, Serialize, PartialEq, Eq)]
pub struct Votes {
    /// Those of the nodes that are up.
    pub online_votes: u32,
    /// Those of all listed nodes.
    pub expected_votes: u32,
    /// Needed for quorum.
    pub quorum: u32,
    /// How many nodes may fail, whichever they are, before quorum is lost.
    pub tolerated_failures: usize,
}

impl Votes {
    /// As nodes and their state have it.
    pub fn of(standing: &Standing) -> Self {
        if standing.nodes.is_empty() {
            return Self::default();
        }
        let (nodes, up, options) = (&standing.nodes, standing.up(), &standing.options);
        Self {
            online_votes: standing.votes().1,
            expected_votes: options.expected(nodes),
            quorum: options.quorum(nodes, up.len()),
            tolerated_failures: options.tolerated_failures(nodes, &up),
        }
    }
}

/// One step of the plan: the creation, or a wave of joins.
#[derive(Clone, Debug, Serialize, PartialEq, Eq)]
pub struct Forecast {
    /// Who does it.
    pub nodes: Vec<String>,
    /// `create` or `join`.
    pub action: &'static str,
    /// Before it.
    pub before: Votes,
    /// After it.
    pub after: Votes,
    /// Whether the cluster stays quorate from the admission until the nodes are up.
    pub quorate_meanwhile: bool,
}

impl Forecast {
    pub(super) fn creation(node: &str, created: &Standing) -> Self {
        Self {
            nodes: vec![node.to_owned()],
            action: "create",
            before: Votes::default(),
            after: Votes::of(created),
            quorate_meanwhile: true,
        }
    }

    /// `after`: the same cluster with the nodes of the wave listed and up.
    pub(super) fn joins(nodes: Vec<String>, before: &Standing, after: &Standing) -> Self {
        let up = before.up();
        Self {
            nodes,
            action: "join",
            before: Votes::of(before),
            after: Votes::of(after),
            quorate_meanwhile: after.options.is_quorate(&after.nodes, &up, &up),
        }
    }
}

/// What is worth knowing about a cluster of these nodes though it works.
pub(super) fn advice(cluster: &Standing) -> Vec<String> {
    let (nodes, has_qdevice) = (&cluster.nodes, cluster.has_qdevice);
    let mut notes = Vec::new();
    let links = nodes.iter().map(|node| node.links.len()).max().unwrap_or(0);
    let votes = votequorum::votes(nodes);
    match nodes.len() {
        0 | 1 => return notes,
        2 if cluster.options.quorum(nodes, 1) == 1 => notes.push(
            "two nodes and two_node: 1: when they don't see each other both keep quorum, and both write to /etc/pve: add a \
             third node or a quorum device (sddc.pve.qdevice)"
                .to_owned(),
        ),
        2 if !has_qdevice => notes.push(
            "two nodes: when either fails the other loses quorum and stops: add a third node or a quorum device \
             (sddc.pve.qdevice)"
                .to_owned(),
        ),
        count if votes % 2 == 0 && !has_qdevice => notes.push(format!(
            "{count} nodes with {votes} votes: an even number survives no more failures than one less: add a node or \
             a quorum device (sddc.pve.qdevice)"
        )),
        count if votes % 2 == 1 && has_qdevice => notes.push(format!(
            "{count} nodes with {votes} votes and a quorum device: with an odd number of nodes the device makes the \
             cluster depend on it: remove it"
        )),
        _ => {}
    }
    if links == 1 {
        notes.push(
            "one link: when its network fails every node loses quorum: give the nodes a second one on another network \
             (sddc.pve.links)"
                .to_owned(),
        );
    }
    notes
}
