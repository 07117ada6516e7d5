//! Predicts what the loss of each node and of each corosync network would do to quorum, the guests and Ceph. Performs no
//! I/O: `cluster.rs` reads the facts.

mod ceph;
mod change;
mod cluster;
mod protection;
pub(crate) mod recovery;
mod text;
pub mod votes;
pub(crate) mod waiting_nodes;

use std::collections::{BTreeMap, BTreeSet};

use result_docs::Documented;
use serde::Serialize;

pub use crate::eligibility::Cause;
pub use change::{Change, HaChange, JoiningNode};
pub use cluster::{Cluster, Scope, nodes_without_device_vote};
pub use protection::{Protection, Risks};
use recovery::HaGuest;
pub use text::describe_failures;
use votes::CorosyncNetwork;

/// What each single failure would do to the cluster as it is now.
#[derive(Clone, Debug, Default, Serialize, Documented, PartialEq, Eq)]
pub struct Forecast {
    /// One sentence that says which failures the cluster survives.
    #[result(sample = "the failure of any 1 node (3 of 3 votes, 2 needed)")]
    pub summary: String,
    /// Whether the cluster survives the loss of each node, as far as that is known.
    pub is_protected: bool,
    /// The outcome of the loss of each node that is online.
    pub nodes: Vec<Outcome>,
    /// The outcome of the loss of each corosync network.
    #[result(kind = Dict)]
    pub networks: Vec<Outcome>,
    /// The new nodes that are in HA maintenance mode until they have the disks of the HA guests.
    #[result(sample = ["pve3"])]
    pub awaiting_disks: Vec<String>,
    /// What could not be taken into account.
    #[result(sample = ["the memory, bridges, CPUs and local files of pve2"])]
    pub unknown: Vec<String>,
}

/// What one failure would do.
#[derive(Clone, Debug, Default, Serialize, Documented, PartialEq, Eq)]
pub struct Outcome {
    /// The node or network that fails.
    #[result(sample = "pve1")]
    pub lost: String,
    /// Whether there is no obstacle, or C(null) if that is unknown.
    pub survives: Option<bool>,
    /// Whether some of the nodes keep quorum, or C(null) if that is unknown.
    pub keeps_quorum: Option<bool>,
    /// The other nodes that HA resets, because they lose quorum.
    pub reset_nodes: Vec<String>,
    /// The HA guests that restart, grouped by the nodes among which HA chooses.
    pub restarts: Vec<Restart>,
    /// The reasons why the cluster does not survive the failure.
    pub obstacles: Vec<Obstacle>,
    /// The guests that stay down because HA does not manage them.
    #[result(sample = ["vm:105"])]
    pub unmanaged_guests: Vec<String>,
    /// The longest time between two replication runs of a guest that restarts, in seconds. The guest can lose the data
    /// of that time, and of one run. V(0) if no guest restarts from a replica, and C(null) if it is unknown.
    #[result(sample = 900)]
    pub data_loss: Option<u64>,
    /// Whether Ceph stays writable. C(null) if that is unknown, or if the cluster has no Ceph or no guests.
    pub is_ceph_writable: Option<bool>,
}

/// Guests that HA restarts on one of the same nodes.
#[derive(Clone, Debug, Serialize, Documented, PartialEq, Eq)]
pub struct Restart {
    /// The guests.
    #[result(sample = ["vm:100"])]
    pub guests: Vec<String>,
    /// The nodes among which HA chooses.
    #[result(sample = ["pve2", "pve3"])]
    pub nodes: Vec<String>,
}

/// A reason why the cluster does not survive a failure.
#[derive(Clone, Debug, Serialize, Documented, PartialEq, Eq)]
pub struct Obstacle {
    /// V(quorum), V(ceph), V(ha), V(frozen), V(rules), V(pinned) (a strict rule allows no other node), V(storage), V(replica),
    /// V(bridge), V(device), V(file), V(cpu) or V(memory).
    #[result(kind = Str)]
    pub cause: Cause,
    /// The HA guests that can stay down.
    pub guests: Vec<String>,
    /// What goes wrong.
    pub reason: String,
    /// How to prevent it.
    pub remedy: String,
}

impl Obstacle {
    pub(crate) fn new(cause: Cause, reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { cause, guests: Vec::new(), reason: reason.into(), remedy: remedy.into() }
    }
}

/// Predicts the outcome of each single failure.
pub fn predict(cluster: &Cluster) -> Forecast {
    let nodes: Vec<Outcome> = cluster.votes.online().map(|name| without_node(cluster, name)).collect();
    let networks = cluster.votes.networks.iter().map(|network| without_network(cluster, network)).collect();
    let is_protected = !nodes.is_empty() && nodes.iter().all(|outcome| outcome.survives == Some(true));
    let mut forecast = Forecast {
        summary: String::new(),
        is_protected,
        nodes,
        networks,
        awaiting_disks: cluster.awaiting_disks.iter().cloned().collect(),
        unknown: cluster.unknown.clone(),
    };
    forecast.summary = text::summary(cluster, &forecast);
    forecast
}

/// Predicts the outcome of the loss of one node.
pub fn without_node(cluster: &Cluster, lost: &str) -> Outcome {
    let keeps_quorum = cluster.votes.is_quorate_without(lost);
    let failure = Failure {
        powered_off: Some(lost),
        quorate: cluster.votes.online().filter(|name| keeps_quorum && *name != lost).collect(),
        remedy: cluster.votes.remedy(lost),
        breaks_ceph_network: false,
    };
    failure.outcome(cluster, lost)
}

fn without_network(cluster: &Cluster, network: &CorosyncNetwork) -> Outcome {
    let Some(quorate) = cluster.votes.quorate_without(network) else {
        return Outcome { lost: network.name.clone(), ..Outcome::default() };
    };
    let failure = Failure {
        powered_off: None,
        quorate,
        remedy: "give every node a working corosync link in another network (sddc.pve.links)".to_owned(),
        breaks_ceph_network: cluster.ceph.iter().any(|ceph| ceph.uses(network)),
    };
    failure.outcome(cluster, &network.name)
}

/// The immediate effect of a failure.
struct Failure<'a> {
    powered_off: Option<&'a str>,
    /// The nodes that keep quorum.
    quorate: Vec<&'a str>,
    /// How the other nodes could keep it too.
    remedy: String,
    breaks_ceph_network: bool,
}

impl Failure<'_> {
    fn outcome(&self, cluster: &Cluster, lost: &str) -> Outcome {
        let is_cut_off = |name: &&str| !self.quorate.contains(name) && Some(*name) != self.powered_off;
        let cut_off: Vec<&str> = cluster.votes.online().filter(is_cut_off).collect();
        let reset: Vec<&str> = cut_off.iter().copied().filter(|name| cluster.armed.contains(*name)).collect();
        let down: BTreeSet<&str> = reset.iter().copied().chain(self.powered_off).collect();
        let unmanaged = down.iter().filter_map(|name| cluster.unmanaged.get(*name)).flatten();
        let mut outcome = Outcome {
            lost: lost.to_owned(),
            keeps_quorum: Some(!self.quorate.is_empty()),
            reset_nodes: reset.iter().map(|name| (*name).to_owned()).collect(),
            unmanaged_guests: unmanaged.cloned().collect(),
            data_loss: Some(0),
            ..Outcome::default()
        };
        let stranded: Vec<&HaGuest> = cluster
            .guests
            .iter()
            .filter(|guest| guest.is_started && down.contains(guest.node.as_str()))
            .collect();

        if self.quorate.is_empty() || !cut_off.is_empty() {
            let reason = text::lost_quorum(self.quorate.is_empty(), &cut_off, &reset);
            let mut obstacle = Obstacle::new(Cause::Quorum, reason, &self.remedy);
            if self.quorate.is_empty() {
                obstacle.guests = stranded.iter().map(|guest| guest.sid.clone()).collect();
            }
            outcome.obstacles.push(obstacle);
        }
        let ceph_outage = cluster.ceph.as_ref().and_then(|ceph| ceph.outage(&down, self.breaks_ceph_network));
        outcome.is_ceph_writable = cluster.ceph.as_ref().map(|_| ceph_outage.is_none());
        outcome.obstacles.extend(ceph_outage.iter().map(|outage| outage.obstacle.clone()));
        if !self.quorate.is_empty() {
            self.recover(cluster, &stranded, ceph_outage.as_ref(), &mut outcome);
        }
        outcome.survives = Some(outcome.obstacles.is_empty());
        outcome
    }

    /// Adds what HA does with the guests of the nodes that are down.
    fn recover(
        &self,
        cluster: &Cluster,
        guests: &[&HaGuest],
        ceph: Option<&ceph::Outage>,
        outcome: &mut Outcome,
    ) {
        let in_service = |name: &&str| !cluster.in_maintenance.contains(*name);
        let targets: Vec<&str> = self.quorate.iter().copied().filter(in_service).collect();
        let mut restarts: BTreeMap<Vec<&str>, Vec<String>> = BTreeMap::new();
        let mut obstacles = Obstacles::new(std::mem::take(&mut outcome.obstacles));
        for (guest, placement) in recovery::place(guests, &targets, &cluster.memory) {
            let outage = ceph.filter(|outage| outage.affects(guest)).map(|outage| &outage.obstacle);
            let mut reasons: Vec<Obstacle> = guest.unrecovered.iter().chain(outage).cloned().collect();
            match placement {
                Ok(nodes) if reasons.is_empty() => {
                    for schedule in nodes.iter().filter_map(|name| guest.schedules.get(*name)) {
                        let gap = cluster.schedule_gaps.get(schedule).copied();
                        outcome.data_loss = outcome.data_loss.zip(gap).map(|(longest, gap)| longest.max(gap));
                    }
                    restarts.entry(nodes).or_default().push(guest.sid.clone());
                }
                Ok(_) => {}
                Err(found) => {
                    reasons.extend(self.lack_of_disks(cluster, guest, &targets).map_or(found, Vec::from))
                }
            }
            for reason in reasons {
                obstacles.add(reason, &guest.sid);
            }
        }
        outcome.obstacles = obstacles.list;
        let restart = |(nodes, guests): (Vec<&str>, Vec<String>)| Restart {
            guests,
            nodes: nodes.into_iter().map(str::to_owned).collect(),
        };
        outcome.restarts = restarts.into_iter().map(restart).collect();
    }

    /// Returns the obstacle of a guest whose only remaining nodes are new ones that still wait for disks.
    fn lack_of_disks(
        &self,
        cluster: &Cluster,
        guest: &HaGuest,
        in_service: &[&str],
    ) -> Option<[Obstacle; 1]> {
        let is_target = |name: &&str| guest.targets.contains_key(*name);
        let waiting = self.quorate.iter().copied().filter(|name| cluster.awaiting_disks.contains(*name));
        let waiting: Vec<&str> = waiting.filter(is_target).collect();
        let reason = format!("HA may not use {} before the guests' disks are there", text::list(&waiting));
        (!waiting.is_empty() && !in_service.iter().any(is_target))
            .then(|| [Obstacle::new(Cause::Replica, reason, waiting_nodes::REMEDY)])
    }
}

/// Obstacles in the order in which they were found, each reason once.
struct Obstacles {
    list: Vec<Obstacle>,
    positions: BTreeMap<String, usize>,
}

impl Obstacles {
    fn new(list: Vec<Obstacle>) -> Self {
        let positions = list.iter().enumerate().map(|(index, known)| (known.reason.clone(), index)).collect();
        Self { list, positions }
    }

    fn add(&mut self, obstacle: Obstacle, guest: &str) {
        let position = *self.positions.entry(obstacle.reason.clone()).or_insert(self.list.len());
        if position == self.list.len() {
            self.list.push(obstacle);
        }
        self.list[position].guests.push(guest.to_owned());
    }
}

#[cfg(test)]
mod tests;
