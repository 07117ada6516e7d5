//! Predicts whether the cluster's own Ceph stays writable without some of its nodes.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Context;
use formats::ceph::DesiredPool;
use formats::inventory::node_name;
use formats::network::Network;
use host::Node;
use serde::Deserialize;
use serde_json::Value;
use tools::ceph;

use super::recovery::HaGuest;
use super::votes::CorosyncNetwork;
use super::{Cause, Obstacle};

/// Where Ceph's monitors, metadata servers and data are now.
#[derive(Clone, Debug, Default)]
pub(super) struct Layout {
    monitor_count: usize,
    /// The node of each monitor that is in quorum.
    monitors: Vec<String>,
    /// The node of each running metadata server, if there is a file system.
    metadata_servers: Option<Vec<String>>,
    /// The node of each OSD, by its ID.
    osds: BTreeMap<String, String>,
    groups: BTreeSet<Placement>,
    networks: Vec<Network>,
}

/// The placement groups of a pool that are on the same nodes.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Placement {
    pool: String,
    size: usize,
    min_size: usize,
    /// The node of each replica or chunk.
    nodes: Vec<String>,
}

/// The fields of the result of `pve_ceph_plan_info` that decide what Ceph survives.
#[derive(Clone, Debug, Deserialize)]
pub struct Change {
    pools: Vec<DesiredPool>,
    services: BTreeMap<String, Vec<String>>,
    osd_hosts: Vec<String>,
    leaving: BTreeMap<String, Leaving>,
    lost: Vec<String>,
}

/// What is removed from a node.
#[derive(Clone, Debug, Deserialize)]
struct Leaving {
    osds: Vec<u32>,
    services: Vec<String>,
}

impl Change {
    /// Returns the nodes that run a kind of daemon afterwards.
    fn nodes_with(&self, service: &str, current: &[String]) -> Vec<String> {
        let has_service = |services: &[String]| services.iter().any(|other| other == service);
        let planned = self.services.iter().filter(|(_, services)| has_service(services));
        let mut nodes: BTreeSet<&String> = planned.map(|(name, _)| name).chain(current).collect();
        nodes.retain(|name| self.leaving.get(*name).is_none_or(|leaving| !has_service(&leaving.services)));
        nodes.into_iter().cloned().collect()
    }

    /// Returns the nodes that have an OSD afterwards.
    fn nodes_with_osds(&self, current: &BTreeMap<String, String>) -> BTreeSet<String> {
        let removed: BTreeSet<String> =
            self.leaving.values().flat_map(|leaving| &leaving.osds).map(u32::to_string).collect();
        let kept = current.iter().filter(|(id, name)| !removed.contains(*id) && !self.lost.contains(name));
        kept.map(|(_, name)| name).chain(&self.osd_hosts).cloned().collect()
    }
}

impl Layout {
    /// Queries Ceph, whose `public_network` and `cluster_network` are given.
    pub(super) fn read(node: &Node, networks: Vec<Network>) -> anyhow::Result<Self> {
        let status = ceph::query(node, &["status"])?;
        let daemons = ceph::query(node, &["node", "ls"])?;
        let pools = ceph::query(node, &["osd", "pool", "ls", "detail"])?;
        let groups = ceph::query(node, &["pg", "dump", "pgs_brief"])?;
        let layout = Self::parse(&status, &daemons, &pools, &groups);
        Ok(Self { networks, ..layout.context("Ceph's output has an unknown format")? })
    }

    pub(super) fn parse(status: &Value, daemons: &Value, pools: &Value, groups: &Value) -> Option<Self> {
        let nodes_of = |kind: &str| -> BTreeMap<String, String> {
            let hosts = daemons[kind].as_object().into_iter().flatten();
            let ids =
                hosts.flat_map(|(host, ids)| ids.as_array().into_iter().flatten().map(move |id| (id, host)));
            ids.map(|(id, host)| (id.to_string(), node_name(host).to_owned())).collect()
        };
        let monitors = nodes_of("mon");
        let osds = nodes_of("osd");
        let mut placements = BTreeSet::new();
        // Without any pool, the list is missing.
        for group in groups["pg_stats"].as_array().into_iter().flatten() {
            let (pool_id, _) = group["pgid"].as_str()?.split_once('.')?;
            let pool_id: u64 = pool_id.parse().ok()?;
            let pool = pools.as_array()?.iter().find(|pool| pool["pool_id"] == pool_id)?;
            // An erasure-coded pool lists a missing chunk with an ID that no OSD has.
            let acting = group["acting"].as_array()?.iter();
            let mut nodes: Vec<String> = acting.filter_map(|id| osds.get(&id.to_string()).cloned()).collect();
            nodes.sort();
            let min_size = pool["min_size"].as_u64()?.try_into().ok()?;
            let size = pool["size"].as_u64()?.try_into().ok()?;
            placements.insert(Placement {
                pool: pool["pool_name"].as_str()?.to_owned(),
                size,
                min_size,
                nodes,
            });
        }
        let in_quorum = status["quorum_names"].as_array()?.iter();
        let has_filesystem = status["fsmap"]["by_rank"].as_array().is_some_and(|ranks| !ranks.is_empty());
        Some(Self {
            monitor_count: status["monmap"]["num_mons"].as_u64()?.try_into().ok()?,
            monitors: in_quorum.map(|id| monitors.get(&id.to_string()).cloned()).collect::<Option<_>>()?,
            metadata_servers: has_filesystem.then(|| nodes_of("mds").into_values().collect()),
            osds,
            groups: placements,
            networks: Vec::new(),
        })
    }

    /// Returns the layout once the change has been made, and Ceph has moved its data. A replica that loses its node is
    /// assumed to move to a node that has none.
    pub(super) fn after(self, change: &Change) -> Self {
        let hosts = change.nodes_with_osds(&self.osds);
        let mut groups: Vec<Placement> = self.groups.into_iter().collect();
        for pool in &change.pools {
            if groups.iter().all(|group| group.pool != pool.name) {
                groups.push(Placement { pool: pool.name.clone(), size: 3, min_size: 2, nodes: Vec::new() });
            }
            for group in groups.iter_mut().filter(|group| group.pool == pool.name) {
                group.size = pool.size.map_or(group.size, |size| size as usize);
                group.min_size = pool.min_size.map_or(group.min_size, |size| size as usize);
            }
        }
        for group in &mut groups {
            group.nodes.retain(|name| hosts.contains(name));
            let others: Vec<String> =
                hosts.iter().filter(|name| !group.nodes.contains(name)).cloned().collect();
            group.nodes.extend(others);
            group.nodes.truncate(group.size);
        }
        let down = self.monitor_count.saturating_sub(self.monitors.len() + change.lost.len());
        let monitors = change.nodes_with("mon", &self.monitors);
        Self {
            monitor_count: monitors.len() + down,
            monitors,
            metadata_servers: self.metadata_servers.map(|nodes| change.nodes_with("mds", &nodes)),
            groups: groups.into_iter().collect(),
            ..self
        }
    }

    /// Returns whether Ceph's traffic is in this corosync network.
    pub(super) fn uses(&self, corosync: &CorosyncNetwork) -> bool {
        let overlaps =
            |other: &Network| self.networks.iter().any(|own| own.covers(other) || other.covers(own));
        corosync.network.as_ref().is_some_and(overlaps)
    }

    /// Returns why Ceph stops accepting writes when these nodes are down.
    pub(super) fn outage(&self, down: &BTreeSet<&str>, loses_network: bool) -> Option<Outage> {
        let remaining = |nodes: &[String]| nodes.iter().filter(|name| !down.contains(name.as_str())).count();
        let outage = |reason: &str, remedy: &str, pools: Option<Vec<Option<String>>>| {
            Some(Outage { obstacle: Obstacle::new(Cause::Ceph, reason, remedy), pools })
        };
        if loses_network {
            return outage(
                "Ceph loses its network",
                "connect the nodes to that network with bonds to two switches",
                None,
            );
        }
        if remaining(&self.monitors) * 2 <= self.monitor_count {
            let remedy = "run monitors on three nodes, and bring all of them online";
            return outage("Ceph's monitors lose their quorum", remedy, None);
        }
        let too_small = self.groups.iter().filter(|group| remaining(&group.nodes) < group.min_size);
        let pools: BTreeSet<&str> = too_small.map(|group| group.pool.as_str()).collect();
        if !pools.is_empty() {
            let pools: Vec<&str> = pools.into_iter().collect();
            return outage(
                &format!("data in the Ceph pool {} has fewer replicas than min_size", pools.join(", ")),
                "wait until \"ceph -s\" shows all data as clean, and keep more replicas than min_size, each on its own node",
                Some(pools.iter().map(|pool| Some((*pool).to_owned())).collect()),
            );
        }
        if self.metadata_servers.as_ref().is_some_and(|nodes| remaining(nodes) == 0) {
            let remedy = "run a metadata server on another node";
            return outage("CephFS has no metadata server left", remedy, Some(vec![None]));
        }
        None
    }
}

/// A part of Ceph that stops accepting writes.
pub(super) struct Outage {
    pub(super) obstacle: Obstacle,
    /// The pools, in the form of [`HaGuest::ceph_pools`], unless all of Ceph is affected.
    pools: Option<Vec<Option<String>>>,
}

impl Outage {
    pub(super) fn affects(&self, guest: &HaGuest) -> bool {
        guest.ceph_pools.iter().any(|pool| self.pools.as_ref().is_none_or(|pools| pools.contains(pool)))
    }
}
