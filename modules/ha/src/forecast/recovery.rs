//! Predicts where HA restarts the guests of a failed node (PVE/HA/Manager.pm, `select_service_node`). Performs no I/O.
//!
//! The HA manager considers only the rules and the nodes' load. A guest is therefore safe only if it can start on every
//! node that the manager may choose.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use formats::ha_config::{self, RuleIndex, Section};
use formats::replication::{self, Job};

use super::Obstacle;
use crate::eligibility::{Cause, HostedGuest, Missing, NodeCapabilities};
use crate::recoverable::RecoverableResource;

/// The remedy for a lack of memory.
pub(crate) const MEMORY_REMEDY: &str =
    "add memory, assign less memory to the guests, or remove some of them from HA";

/// A guest that HA recovers.
#[derive(Clone, Debug, Default)]
pub(crate) struct HaGuest {
    pub(crate) sid: String,
    pub(crate) node: String,
    /// Whether HA keeps the guest running.
    pub(crate) is_started: bool,
    /// In MiB.
    pub(crate) memory: u64,
    /// The pool of each of its volumes on the cluster's own Ceph, or `None` for a volume on CephFS.
    pub(crate) ceph_pools: Vec<Option<String>>,
    /// Whether it has disks that replication copies.
    is_replicable: bool,
    /// The first of the guests that the rules keep on the same node as this one, including itself.
    group: String,
    /// The options in its configuration that this release does not know.
    pub(crate) unknown_keys: Vec<String>,
    /// The other nodes on which the rules allow it to run.
    pub(crate) targets: BTreeMap<String, Target>,
    /// The guests that must not be on the same node, each with its node.
    separated_from: BTreeMap<String, String>,
    /// The schedule of the replication job to each node, if the guest needs its replica.
    pub(crate) schedules: BTreeMap<String, String>,
    /// The reason why the HA manager would not even try to recover it.
    pub(crate) unrecovered: Option<Obstacle>,
}

/// A node on which a guest may run.
#[derive(Clone, Debug)]
pub(crate) struct Target {
    /// `None` is the lowest priority.
    priority: Option<u32>,
    pub(crate) missing: Vec<Missing>,
}

/// Finds out what each guest lacks on each of its targets. `ceph_storages` are on the cluster's own Ceph.
pub(crate) fn assess(
    resources: &[RecoverableResource<'_>],
    rules: &[Section],
    mut capabilities: NodeCapabilities,
    ceph_storages: &[String],
) -> Vec<HaGuest> {
    let index = RuleIndex::new(rules);
    // A stopped guest does not count as being on its node (PVE/HA/Usage.pm, `get_used_service_nodes`).
    let started = resources.iter().filter(|guest| guest.resource.state() == "started");
    let node_of: BTreeMap<String, &String> =
        started.map(|guest| (guest.resource.sid(), &guest.current_node)).collect();
    let mut jobs: BTreeMap<u32, Vec<Job>> = BTreeMap::new();
    for job in std::mem::take(&mut capabilities.jobs) {
        jobs.entry(job.vmid).or_default().push(job);
    }
    let mut guests = Vec::new();
    for resource in resources {
        let RecoverableResource { vmid, kind, config, current_node, .. } = resource;
        let sid = resource.resource.sid();
        let guest = HostedGuest { vmid: *vmid, kind: *kind, config, current_node };
        // The time for a search of all jobs would grow with the square of their number.
        capabilities.jobs = jobs.remove(vmid).unwrap_or_default();
        let colocated = index.colocated(&sid);
        let rule = index.node_affinity_rules(&colocated).first().copied();
        let target = |name: &String| {
            let priority = rule.and_then(|rule| rule.priority(name));
            (name.clone(), Target { priority, missing: capabilities.obstacles_to_recovery(guest, name) })
        };
        let needs_replica =
            !tools::zfs::replicated_datasets(&capabilities.storages, *vmid, config).is_empty();
        let schedule = |name: &String| {
            let job = replication::job_to(&capabilities.jobs, *vmid, name).filter(|_| needs_replica)?;
            Some((name.clone(), job.schedule.clone()))
        };
        let separated = colocated.iter().flat_map(|member| ha_config::separated_from(rules, member));
        let ceph_pool = |id: &String| {
            let storage = capabilities.storages.get(id).filter(|_| ceph_storages.contains(id))?;
            Some((storage.kind == "rbd").then(|| storage.value("pool").unwrap_or("rbd").to_owned()))
        };
        guests.push(HaGuest {
            node: current_node.clone(),
            is_started: resource.resource.state() == "started",
            memory: config.memory,
            ceph_pools: config.volumes.iter().filter_map(|volume| ceph_pool(&volume.storage)).collect(),
            is_replicable: needs_replica,
            group: colocated.first().cloned().unwrap_or_default(),
            unknown_keys: config.unknown_keys.clone(),
            targets: resource.targets.iter().map(target).collect(),
            separated_from: separated
                .filter_map(|other| Some((other.to_owned(), (*node_of.get(other)?).clone())))
                .collect(),
            schedules: resource.targets.iter().filter_map(schedule).collect(),
            unrecovered: None,
            sid,
        });
    }
    guests
}

/// The nodes among which HA chooses, or the reasons why the guest may stay down.
pub(crate) type Placement<'n> = Result<Vec<&'n str>, Vec<Obstacle>>;

/// Places guests on the `available` nodes. `memory` has the free MiB of the nodes that have reported it.
pub(crate) fn place<'g, 'n>(
    guests: &[&'g HaGuest],
    available: &[&'n str],
    memory: &BTreeMap<String, u64>,
) -> Vec<(&'g HaGuest, Placement<'n>)> {
    let mut free: BTreeMap<&str, u64> = memory.iter().map(|(name, free)| (name.as_str(), *free)).collect();
    let mut placed: BTreeMap<&str, &str> = BTreeMap::new();
    let mut groups: BTreeMap<&str, &str> = BTreeMap::new();
    let mut order: Vec<(usize, &HaGuest)> = guests.iter().copied().enumerate().collect();
    // The largest guests come first, because they fit on the fewest nodes.
    order.sort_by_key(|(_, guest)| Reverse(guest.memory));
    let mut placements = BTreeMap::new();
    for (position, guest) in order {
        let placement = guest.candidates(available, &placed).and_then(|nodes| {
            // A node that has not reported its memory may have enough.
            let roomiest =
                nodes.iter().copied().max_by_key(|name| free.get(name).copied().unwrap_or(u64::MAX));
            let roomiest = *groups.entry(&guest.group).or_insert(roomiest.unwrap_or_default());
            if let Some(free) = free.get_mut(roomiest) {
                *free = free.checked_sub(guest.memory).ok_or_else(|| {
                    vec![Obstacle::new(
                        Cause::Memory,
                        "the other nodes do not have enough memory",
                        MEMORY_REMEDY,
                    )]
                })?;
            }
            placed.insert(&guest.sid, roomiest);
            guest.can_start_on(nodes)
        });
        placements.insert(position, (guest, placement));
    }
    placements.into_values().collect()
}

impl HaGuest {
    /// Returns whether the node lacks disks that it could get. A guest whose disks cannot be on any other node is no reason
    /// to keep HA from using this one.
    pub(crate) fn awaits_disks_on(&self, name: &str) -> bool {
        let lacks_disks = |target: &Target| {
            target.missing.iter().any(|missing| matches!(missing.cause, Cause::Storage | Cause::Replica))
        };
        let can_get_them = |target: &&Target| target.missing.iter().all(|missing| !missing.is_bound_disk);
        self.targets.get(name).filter(can_get_them).is_some_and(lacks_disks)
            && (self.is_replicable || !self.targets.values().all(lacks_disks))
    }

    /// Applies the rules. `placed` has the new node of each guest that has already been recovered.
    fn candidates<'n>(&self, available: &[&'n str], placed: &BTreeMap<&str, &str>) -> Placement<'n> {
        let refusal = |cause, reason: String, remedy: &str| Err(vec![Obstacle::new(cause, reason, remedy)]);
        if self.targets.is_empty() {
            let reason = "a strict rule allows no other node".to_owned();
            return refusal(Cause::Pinned, reason, "add a node to the rule, unless that is intended");
        }
        let mut nodes: Vec<&str> =
            available.iter().copied().filter(|name| self.targets.contains_key(*name)).collect();
        let Some(highest) = nodes.iter().map(|name| self.targets[*name].priority).max() else {
            let reason = "the other nodes that HA may use are offline or in maintenance".to_owned();
            return refusal(Cause::Rules, reason, "return one of them to service");
        };
        // The manager does not fall back to a lower priority if the other guests are in the way.
        let taken: BTreeSet<&str> = self
            .separated_from
            .iter()
            .map(|(other, node)| placed.get(other.as_str()).copied().unwrap_or(node))
            .collect();
        nodes.retain(|name| self.targets[*name].priority == highest && !taken.contains(name));
        if nodes.is_empty() {
            let reason = "each node that HA may choose has a guest that a rule keeps apart".to_owned();
            return refusal(
                Cause::Rules,
                reason,
                "add a node, or put fewer guests into the negative affinity rule",
            );
        }
        Ok(nodes)
    }

    fn can_start_on<'n>(&self, nodes: Vec<&'n str>) -> Placement<'n> {
        let mut lacking: BTreeMap<&Missing, Vec<&str>> = BTreeMap::new();
        for name in &nodes {
            for missing in &self.targets[*name].missing {
                lacking.entry(missing).or_default().push(name);
            }
        }
        let obstacle = |(missing, names): (&Missing, Vec<&str>)| {
            let reason = format!("HA may choose {}, without {}", super::text::list(&names), missing.text);
            Obstacle::new(missing.cause, reason, &missing.remedy)
        };
        if lacking.is_empty() { Ok(nodes) } else { Err(lacking.into_iter().map(obstacle).collect()) }
    }
}
