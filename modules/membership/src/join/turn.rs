//! Takes this node's turn at a member's API. Proxmox VE lists whoever asks, at once: of two nodes one then starts with an outdated
//! corosync.conf, and several take the cluster's quorum. What a turn is: `formats::join_lock`.

use std::time::Duration;

use anyhow::{Context, bail};
use formats::join_lock::JoinLock;
use host::{Node, Progress};
use operation::Run;
use tools::api::{Peer, PeerCluster};

use super::check::{self, Opening};
use super::{Request, ensure_no_guests};
use crate::admission::NewNode;

/// Note that this node may have a turn.
pub(super) const TAKEN: &str = "turn";
/// A turn lasts this much longer than its join may, to undo that.
const UNDOING: Duration = Duration::from_secs(60);
/// corosync starts seconds after its node is listed. Where it has not by now and nobody can undo that, waiting is in vain.
const STARTING: Duration = Duration::from_secs(60);
/// While another node has the turn, the member is asked for more than that only now and then.
const CLOSER_LOOK: Duration = Duration::from_secs(10);
/// A group is refused for a moment while the members change; what lasts is a fault.
const TRIES: u32 = 5;

/// One node's wait.
struct Queue<'a> {
    peer: &'a Peer<'a>,
    cluster_name: &'a str,
    newcomer: &'a NewNode,
    /// How long the join may take.
    time: Duration,
    looked_closer: Duration,
    /// Nodes that nobody may be bringing up, and since when.
    stalled: Option<(Vec<String>, Duration)>,
    refused: u32,
}

/// Waits until no other node joins, and keeps the others waiting from then on.
pub(super) fn take(
    run: &mut Run<'_>,
    request: &Request,
    peer: &Peer<'_>,
    newcomer: &NewNode,
) -> anyhow::Result<()> {
    let (opening, nodes) = run.step("wait for this node's turn", |run| {
        let (cluster_name, time) = (request.cluster_name.as_str(), run.deadline.remaining(run.node));
        let looked_closer = run.node.monotonic();
        let mut queue =
            Queue { peer, cluster_name, newcomer, time, looked_closer, stalled: None, refused: 0 };
        let (opening, nodes) = run.wait_for_other_nodes(|run| queue.look(run))?;
        Ok(((opening, nodes), format!("the cluster lists {nodes} nodes")))
    })?;
    let is_listed = opening == Opening::ListedBefore;
    if is_listed {
        run.step("remove the entry of an earlier join", |_| {
            Ok((peer.remove_node(&request.node)?, String::new()))
        })?;
    }
    run.mark("nodes_before", &(nodes - usize::from(is_listed)).to_string())
}

/// Lets the next node join.
pub(super) fn end(peer: &Peer<'_>, name: &str) -> anyhow::Result<()> {
    peer.join_locks()?.iter().filter(|turn| turn.node == name).try_for_each(|turn| peer.remove_join_lock(turn))
}

impl Queue<'_> {
    fn look(&mut self, run: &mut Run<'_>) -> anyhow::Result<Progress<(Opening, usize)>> {
        let (peer, name, now) = (self.peer, &self.newcomer.name, run.node.monotonic());
        let turns = peer.join_locks()?;
        if let Some(turn) = turns.iter().find(|turn| turn.blocks(name, peer.now()))
            && now < self.looked_closer + CLOSER_LOOK
        {
            return Ok(behind(std::slice::from_ref(&turn.node)));
        }
        self.looked_closer = now;
        let (opening, cluster) = self.opening(run.node)?;
        if let Opening::Behind(ahead) = opening {
            self.ensure_moving(&cluster, &ahead, now)?;
            return Ok(behind(&ahead));
        }
        ensure_no_guests(run.node, name)?;
        run.mark(TAKEN, &peer.address().to_string())?;
        let own = JoinLock::after(&cluster.join_locks, name, peer.now() + (self.time + UNDOING).as_secs());
        if let Err(error) = peer.add_join_lock(&own) {
            return self.not_added(error);
        }
        // Of two that added different groups, at least one sees the other's now.
        let (opening, cluster) = self.opening(run.node)?;
        if let Opening::Behind(ahead) = opening {
            // Without quorum it stays, and is this node's to take up again.
            let _ = peer.remove_join_lock(&own);
            return Ok(behind(&ahead));
        }
        for obsolete in cluster.join_locks.iter().filter(|turn| **turn != own) {
            if let Err(error) = peer.remove_join_lock(obsolete) {
                run.warn(format!("the obsolete group {} stays: {error:#}", obsolete.group()));
            }
        }
        Ok(Progress::Done((opening, cluster.nodes.len())))
    }

    fn opening(&self, node: &Node) -> anyhow::Result<(Opening, PeerCluster)> {
        let address = self.peer.address();
        let cluster = check::settled_cluster(node, self.peer)?;
        let opening = check::opening(address, cluster.as_ref(), self.cluster_name, self.newcomer)?;
        Ok((opening, cluster.context("the peer has left its cluster")?))
    }

    fn not_added<T>(&mut self, error: anyhow::Error) -> anyhow::Result<Progress<T>> {
        let turns = self.peer.join_locks()?;
        if let Some(turn) = turns.iter().find(|turn| turn.blocks(&self.newcomer.name, self.peer.now())) {
            return Ok(behind(std::slice::from_ref(&turn.node)));
        }
        self.refused += 1;
        match self.refused < TRIES {
            true => Ok(Progress::Pending(format!("{error:#}"))),
            false => {
                Err(error.context("cannot create the group that keeps other nodes from joining meanwhile"))
            }
        }
    }

    /// A node that has the turn undoes its own admission, as long as there is quorum.
    fn ensure_moving(
        &mut self,
        cluster: &PeerCluster,
        ahead: &[String],
        now: Duration,
    ) -> anyhow::Result<()> {
        let has_turn = cluster.join_locks.iter().any(|turn| turn.blocks(&self.newcomer.name, cluster.now));
        let earlier = self.stalled.take().filter(|(names, _)| names == ahead);
        if has_turn && cluster.is_quorate {
            return Ok(());
        }
        let since = earlier.map_or(now, |(_, since)| since);
        self.stalled = Some((ahead.to_vec(), since));
        if now < since + STARTING {
            return Ok(());
        }
        bail!(
            "the join of {} does not finish: the cluster lists that node, and it is not online. See why there, or let \
             sddc.pve.recover say what helps, and run this again",
            ahead.join(", ")
        )
    }
}

fn behind<T>(ahead: &[String]) -> Progress<T> {
    Progress::Pending(format!("{} is joining", ahead.join(", ")))
}
