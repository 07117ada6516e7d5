//! Acquires the join lock through a member's API, so that only one node joins at a time.
//!
//! Proxmox VE adds every requesting node to the node list immediately. If two nodes join concurrently, one of them
//! starts with an outdated corosync.conf, and if more do, the cluster loses quorum. See `formats::join_lock` for how
//! the lock is represented.

use std::time::Duration;

use anyhow::{Context, bail};
use formats::join_lock::JoinLock;
use host::{Node, Progress};
use operation::Run;
use tools::api::{Peer, PeerCluster};

use super::check::{self, Readiness};
use super::{Request, ensure_no_guests};
use crate::admission::NewNode;

/// The journal mark recording that this node may hold the join lock.
pub(super) const ACQUIRED_MARK: &str = "turn";
/// How much longer than the join's timeout the lock is held, to leave time for a rollback.
const ROLLBACK_MARGIN: Duration = Duration::from_secs(60);
/// How long to wait for a node that is in the node list but offline. corosync starts within seconds of the admission.
/// If it has not started by this time and the admission cannot be rolled back, waiting longer is pointless.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// Interval between queries of the full cluster state while another node holds the lock. In between, only the lock is
/// polled.
const FULL_QUERY_INTERVAL: Duration = Duration::from_secs(10);
/// Maximum number of attempts to create the lock's group. An attempt can fail while the membership changes, but a
/// persistent failure is an error.
const MAX_ATTEMPTS: u32 = 5;

/// The state of one node's wait for the join lock.
struct LockWaiter<'a> {
    peer: &'a Peer<'a>,
    cluster_name: &'a str,
    new_node: &'a NewNode,
    /// How long the join may take.
    join_timeout: Duration,
    last_full_query: Duration,
    /// The nodes whose join may have been abandoned, and the time when they were first seen in that state.
    stalled: Option<(Vec<String>, Duration)>,
    failed_attempts: u32,
}

/// Waits until no other node is joining, and then acquires the lock so that other nodes have to wait.
pub(super) fn acquire(
    run: &mut Run<'_>,
    request: &Request,
    peer: &Peer<'_>,
    new_node: &NewNode,
) -> anyhow::Result<()> {
    let (readiness, node_count) = run.step("wait for this node's turn", |run| {
        let cluster_name = request.cluster_name.as_str();
        let join_timeout = run.deadline.remaining(run.node);
        let last_full_query = run.node.monotonic();
        let mut waiter = LockWaiter {
            peer,
            cluster_name,
            new_node,
            join_timeout,
            last_full_query,
            stalled: None,
            failed_attempts: 0,
        };
        let (readiness, node_count) = run.wait_for_other_nodes(|run| waiter.poll(run))?;
        Ok(((readiness, node_count), format!("the cluster's node list has {node_count} nodes")))
    })?;
    let has_stale_entry = readiness == Readiness::StaleEntry;
    if has_stale_entry {
        run.step("remove the entry of an earlier join", |_| {
            Ok((peer.remove_node(&request.node)?, String::new()))
        })?;
    }
    run.mark("nodes_before", &(node_count - usize::from(has_stale_entry)).to_string())
}

/// Releases the lock, so that the next node can join.
pub(super) fn release(peer: &Peer<'_>, name: &str) -> anyhow::Result<()> {
    for lock in peer.join_locks()?.iter().filter(|lock| lock.node == name) {
        peer.remove_join_lock(lock)?;
    }
    Ok(())
}

impl LockWaiter<'_> {
    fn poll(&mut self, run: &mut Run<'_>) -> anyhow::Result<Progress<(Readiness, usize)>> {
        let peer = self.peer;
        let name = &self.new_node.name;
        let now = run.node.monotonic();
        let locks = peer.join_locks()?;
        if let Some(lock) = locks.iter().find(|lock| lock.blocks(name, peer.now()))
            && now < self.last_full_query + FULL_QUERY_INTERVAL
        {
            return Ok(waiting_for(std::slice::from_ref(&lock.node)));
        }
        self.last_full_query = now;
        let (readiness, cluster) = self.readiness(run.node)?;
        if let Readiness::WaitingFor(blocking_nodes) = readiness {
            self.ensure_not_stalled(&cluster, &blocking_nodes, now)?;
            return Ok(waiting_for(&blocking_nodes));
        }
        ensure_no_guests(run.node, name)?;
        run.mark(ACQUIRED_MARK, &peer.address().to_string())?;
        let own_lock = JoinLock::after(
            &cluster.join_locks,
            name,
            peer.now() + (self.join_timeout + ROLLBACK_MARGIN).as_secs(),
        );
        if let Err(error) = peer.add_join_lock(&own_lock) {
            return self.handle_add_failure(error);
        }
        // If two nodes added different groups concurrently, at least one of them sees the other's group now.
        let (readiness, cluster) = self.readiness(run.node)?;
        if let Readiness::WaitingFor(blocking_nodes) = readiness {
            // Without quorum the group cannot be removed, and this node reuses it later.
            let _ = peer.remove_join_lock(&own_lock);
            return Ok(waiting_for(&blocking_nodes));
        }
        for obsolete in cluster.join_locks.iter().filter(|lock| **lock != own_lock) {
            if let Err(error) = peer.remove_join_lock(obsolete) {
                run.warn(format!("cannot remove the obsolete group {}: {error:#}", obsolete.group()));
            }
        }
        Ok(Progress::Done((readiness, cluster.nodes.len())))
    }

    fn readiness(&self, node: &Node) -> anyhow::Result<(Readiness, PeerCluster)> {
        let address = self.peer.address();
        let cluster = check::stable_cluster(node, self.peer)?;
        let readiness = check::readiness(address, cluster.as_ref(), self.cluster_name, self.new_node)?;
        Ok((readiness, cluster.context("the peer has left its cluster")?))
    }

    fn handle_add_failure<T>(&mut self, error: anyhow::Error) -> anyhow::Result<Progress<T>> {
        let locks = self.peer.join_locks()?;
        if let Some(lock) = locks.iter().find(|lock| lock.blocks(&self.new_node.name, self.peer.now())) {
            return Ok(waiting_for(std::slice::from_ref(&lock.node)));
        }
        self.failed_attempts += 1;
        if self.failed_attempts < MAX_ATTEMPTS {
            Ok(Progress::Pending(format!("{error:#}")))
        } else {
            Err(error
                .context("cannot create the group that prevents other nodes from joining at the same time"))
        }
    }

    /// Fails if the joins ahead of this node have stalled. A node that holds the lock does not count as stalled while
    /// there is quorum, because it rolls back its own admission.
    fn ensure_not_stalled(
        &mut self,
        cluster: &PeerCluster,
        blocking_nodes: &[String],
        now: Duration,
    ) -> anyhow::Result<()> {
        let is_lock_held =
            cluster.join_locks.iter().any(|lock| lock.blocks(&self.new_node.name, cluster.now));
        let previous_stall = self.stalled.take().filter(|(names, _)| names == blocking_nodes);
        if is_lock_held && cluster.is_quorate {
            return Ok(());
        }
        let since = previous_stall.map_or(now, |(_, since)| since);
        self.stalled = Some((blocking_nodes.to_vec(), since));
        if now < since + START_TIMEOUT {
            return Ok(());
        }
        bail!(
            "the join of {} has stalled: that node is in the cluster's node list but is not online. Investigate on \
             that node, or run sddc.pve.recover for advice, then run the join again",
            blocking_nodes.join(", ")
        )
    }
}

fn waiting_for<T>(blocking_nodes: &[String]) -> Progress<T> {
    Progress::Pending(format!("{} is joining", blocking_nodes.join(", ")))
}
