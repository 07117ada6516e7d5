//! Describes a change that a playbook is about to make, and applies it to the facts of the forecast. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use formats::capacity::NodeCapacity;
use formats::corosync_conf::{ConfNode, LinkAddress};
use formats::facts::{ClusterConfig, ClusterNode};
use formats::ha_config::{DesiredResource, DesiredRule};
use formats::replication::Job;
use formats::votequorum::Options;
use observe::membership_state::MembershipState;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::ceph;
use crate::eligibility::{HostedGuest, NodeCapabilities};
use crate::recoverable::RecoverableResource;
use crate::{Config, DesiredConfig};

/// A planned change. Whatever is omitted stays as it is.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct Change {
    /// The nodes that join.
    pub joining: Vec<JoiningNode>,
    /// The nodes that leave the cluster.
    pub leaving: Vec<String>,
    /// Whether the cluster has a quorum device afterwards.
    pub has_quorum_device: Option<bool>,
    /// The numbers of the corosync links that work afterwards.
    pub link_numbers: Option<Vec<u8>>,
    /// The links that each node gets.
    pub new_links: BTreeMap<String, Vec<LinkAddress>>,
    /// The nodes that enter maintenance.
    pub entering_maintenance: Vec<String>,
    /// The nodes that return to service.
    pub ending_maintenance: Vec<String>,
    /// The new node of each guest, by its ID. Any other HA guest on a node that leaves or enters maintenance is assumed to
    /// move to the suitable node with the most memory.
    pub moves: BTreeMap<u32, String>,
    /// The replication jobs that are added before the guests move.
    pub new_jobs: Vec<NewJob>,
    /// The arguments of `pve_ha`.
    pub ha: Option<HaChange>,
    /// The plan for Ceph.
    #[serde(skip_serializing)]
    pub ceph: Option<ceph::Change>,
}

/// A node that joins.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct JoiningNode {
    /// The node's name.
    pub name: String,
    /// Its node ID.
    pub nodeid: u32,
    /// Its votes.
    pub votes: u32,
    /// Its address on each link.
    pub links: BTreeMap<u8, String>,
}

/// A replication job that is added.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct NewJob {
    vmid: u32,
    target: String,
    schedule: String,
}

impl From<NewJob> for Job {
    fn from(NewJob { vmid, target, schedule }: NewJob) -> Self {
        Self { vmid, target, schedule, is_enabled: true, ..Self::default() }
    }
}

/// A change of the HA configuration.
#[derive(Clone, Debug, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct HaChange {
    pub(crate) resources: Vec<Value>,
    pub(crate) rules: Vec<DesiredRule>,
    /// The schedule of the jobs that are added, if the missing ones are.
    pub(crate) replication_schedule: Option<String>,
}

impl Change {
    /// Returns whether the guests move off this node.
    pub(super) fn evacuates(&self, name: &str) -> bool {
        self.leaving.iter().chain(&self.entering_maintenance).any(|other| other == name)
    }

    pub(crate) fn is_joining(&self, name: &str) -> bool {
        self.joining.iter().any(|node| node.name == name)
    }

    /// Returns whether the number of votes can change.
    pub(super) fn affects_votes(&self) -> bool {
        !self.joining.is_empty() || !self.leaving.is_empty() || self.has_quorum_device.is_some()
    }

    pub(super) fn apply_to_membership(&self, membership: &mut MembershipState) {
        membership.nodes.retain(|node| !self.leaving.contains(&node.name) && !self.is_joining(&node.name));
        membership.online.retain(|name| !self.leaving.contains(name));
        for JoiningNode { name, nodeid, votes, links } in self.joining.iter().cloned() {
            membership.pending.remove(&name);
            membership.online.insert(name.clone());
            membership.nodes.push(ConfNode { name, nodeid, votes, links });
        }
        if !self.joining.is_empty() {
            // A join removes the options that are meant for a fixed number of nodes.
            membership.options = Options { device: membership.options.device, ..Options::default() };
        }
        if let Some(has_device) = self.has_quorum_device {
            membership.has_qdevice = has_device;
            membership.options.device = has_device.then(|| membership.options.device.unwrap_or(Some(1)));
        }
        for node in &mut membership.nodes {
            let added = self.new_links.get(&node.name).into_iter().flatten();
            node.links.extend(added.map(|link| (link.number, link.address.clone())));
            node.links.retain(|number, _| self.link_numbers.as_ref().is_none_or(|all| all.contains(number)));
        }
        if self.affects_votes() {
            membership.is_quorate |= membership.can_establish_quorum();
        }
    }

    /// Returns the cluster with the names of its future members.
    pub(super) fn apply_to_node_list(&self, config: &ClusterConfig) -> ClusterConfig {
        let mut config = config.clone();
        config.nodes.retain(|node| !self.leaving.contains(&node.name) && !self.is_joining(&node.name));
        let entry = |node: &JoiningNode| ClusterNode { name: node.name.clone(), ..ClusterNode::default() };
        config.nodes.extend(self.joining.iter().map(entry));
        config
    }

    pub(super) fn apply_to_capacities(&self, capacities: &mut BTreeMap<String, NodeCapacity>) {
        let is_replicating = self.replication_schedule().is_some();
        for (name, capacity) in capacities {
            if self.is_joining(name) {
                // The node exchanges its storages for those of the cluster.
                capacity.storages = None;
            }
            if is_replicating {
                // `pve_ha` waits for the jobs, and fails unless they succeed.
                capacity.stale_replicas.clear();
            }
        }
    }

    pub(super) fn apply_to_ha(&self, current: Config) -> anyhow::Result<Config> {
        let Some(change) = &self.ha else { return Ok(current) };
        let resources = change.resources.iter().map(DesiredResource::parse).collect::<Result<_, _>>()?;
        let desired = DesiredConfig { resources, rules: change.rules.clone(), shutdown_policy: None };
        Ok(crate::plan(&current, &desired).after)
    }

    /// Moves the guests, and adds or reverses their jobs. `available` are the nodes that can take guests.
    pub(super) fn apply_to_guests(
        &self,
        guests: &mut [RecoverableResource<'_>],
        capabilities: &mut NodeCapabilities,
        available: &BTreeSet<&str>,
    ) {
        if let Some(schedule) = self.replication_schedule() {
            add_missing_jobs(guests, &mut capabilities.jobs, schedule);
        }
        capabilities.jobs.extend(self.new_jobs.iter().cloned().map(Job::from));
        let mut moved: BTreeMap<u32, (String, String)> = BTreeMap::new();
        for guest in guests.iter_mut().filter(|guest| self.evacuates(&guest.current_node)) {
            let planned = self.moves.get(&guest.vmid).cloned();
            let Some(target) = planned.or_else(|| best_target(guest, capabilities, available)) else {
                continue;
            };
            let source = std::mem::replace(&mut guest.current_node, target.clone());
            guest.targets.retain(|name| *name != target);
            guest.targets.extend((!self.leaving.contains(&source)).then(|| source.clone()));
            let free = capabilities.capacities.get_mut(&target).and_then(|capacity| capacity.memory.as_mut());
            if let Some(free) = free.filter(|_| guest.resource.state() == "started") {
                *free = free.saturating_sub(guest.config.memory);
            }
            moved.insert(guest.vmid, (source, target));
        }
        // A migration to a job's target reverses the job (PVE/ReplicationConfig.pm, `switch_replication_job_target`).
        for job in &mut capabilities.jobs {
            if let Some((source, _)) = moved.get(&job.vmid).filter(|(_, target)| job.target == *target) {
                job.target.clone_from(source);
            }
        }
    }

    fn replication_schedule(&self) -> Option<&str> {
        self.ha.as_ref()?.replication_schedule.as_deref()
    }
}

fn add_missing_jobs(guests: &[RecoverableResource<'_>], jobs: &mut Vec<Job>, schedule: &str) {
    let existing: BTreeSet<(u32, String)> = jobs.iter().map(|job| (job.vmid, job.target.clone())).collect();
    for guest in guests {
        let lacking = guest.targets.iter().filter(|name| !existing.contains(&(guest.vmid, (*name).clone())));
        let job =
            |name: &String| NewJob { vmid: guest.vmid, target: name.clone(), schedule: schedule.to_owned() };
        jobs.extend(lacking.map(job).map(Job::from));
    }
}

fn best_target(
    resource: &RecoverableResource<'_>,
    capabilities: &NodeCapabilities,
    available: &BTreeSet<&str>,
) -> Option<String> {
    let RecoverableResource { vmid, kind, config, current_node, targets, .. } = resource;
    let guest = HostedGuest { vmid: *vmid, kind: *kind, config, current_node };
    let rank = |name: &&String| {
        let memory = capabilities.capacities.get(*name).and_then(|capacity| capacity.memory);
        (capabilities.missing_for_migration(guest, name).is_empty(), memory)
    };
    targets.iter().filter(|name| available.contains(name.as_str())).max_by_key(rank).cloned()
}
