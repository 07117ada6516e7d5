//! Reads everything that the forecast needs, on one member.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context;
use formats::capacity::NodeCapacity;
use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, NodeFacts, Quorum};
use formats::storages::LocalCeph;
use host::Node;
use observe::membership_state::MembershipState;
use observe::replicas::{self, Replica};
use tools::guests::{self, Kind};
use tools::lrm::{self, ManagerStatus};
use tools::{calendar, ceph, quorumtool};

use super::ceph::Layout;
use super::recovery::{self, HaGuest};
use super::votes::Votes;
use super::waiting_nodes;
use super::{Cause, Change, Obstacle};
use crate::eligibility::NodeCapabilities;
use crate::{Config, recoverable};

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// How far the reading may reach.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Scope {
    /// Other members and Ceph are queried too.
    Cluster,
    /// Only this node is queried, and only the guests that HA manages are read. The forecast is valid for its own loss.
    OwnNode,
}

/// The state of a cluster, as far as it decides what a failure does.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    pub(super) votes: Votes,
    pub(super) quorum: Quorum,
    /// The nodes that reset themselves when they lose quorum.
    pub(super) armed: BTreeSet<String>,
    /// The nodes on which HA places no guests.
    pub(super) in_maintenance: BTreeSet<String>,
    /// Those of them that are new, and still lack disks.
    pub(super) awaiting_disks: BTreeSet<String>,
    pub(super) guests: Vec<HaGuest>,
    /// Each node's guests that HA does not manage, apart from templates.
    pub(super) unmanaged: BTreeMap<String, Vec<String>>,
    /// The free memory of each node that has reported it, in MiB.
    pub(super) memory: BTreeMap<String, u64>,
    /// The longest time between two runs of each replication schedule that repeats, in seconds.
    pub(super) schedule_gaps: BTreeMap<String, u64>,
    pub(super) ceph: Option<Layout>,
    pub(super) unknown: Vec<String>,
    /// Whether the state of some replication jobs is unknown.
    has_unread_replicas: bool,
}

impl Cluster {
    /// Reads the state on the member with these facts. `capacities` are those that other members have reported. A cluster
    /// without guests needs no further query, unless it has a quorum device.
    pub fn read(
        node: &Node,
        facts: &NodeFacts,
        capacities: BTreeMap<String, NodeCapacity>,
        scope: Scope,
    ) -> anyhow::Result<Self> {
        Self::read_with(node, facts, capacities, scope, &Change::default())
    }

    /// Like [`Self::read`], for the state after a change. The member must not leave the cluster.
    pub fn after(
        node: &Node,
        facts: &NodeFacts,
        capacities: BTreeMap<String, NodeCapacity>,
        change: &Change,
    ) -> anyhow::Result<Self> {
        Self::read_with(node, facts, capacities, Scope::Cluster, change)
    }

    /// Returns whether a new node is known to have the disks of the HA guests.
    pub(crate) fn has_disks(&self, name: &str) -> bool {
        self.votes.membership.online.contains(name)
            && !self.has_unread_replicas
            && !waiting_nodes::must_wait(&self.guests, name)
    }

    fn read_with(
        node: &Node,
        facts: &NodeFacts,
        mut capacities: BTreeMap<String, NodeCapacity>,
        scope: Scope,
        change: &Change,
    ) -> anyhow::Result<Self> {
        let config = facts.cluster.as_ref().with_context(|| format!("{} is not in a cluster", facts.node))?;
        let reported =
            facts.quorum.clone().with_context(|| format!("corosync on {} reports no votes", facts.node))?;
        let votes = read_votes(node, facts, config, reported.quorate, change)?;
        let quorum = if change.affects_votes() { votes.quorum() } else { reported };
        let mut cluster = Self { votes, quorum, ..Self::default() };
        if observe::all_guests(node)?.values().all(Vec::is_empty) {
            return Ok(cluster);
        }
        let ha = change.apply_to_ha(Config::read(node)?)?;
        if !ha.resources.is_empty() {
            let manager = ManagerStatus::read(node)?;
            cluster.add_maintenance(node, &manager, change)?;
            capacities.entry(facts.node.clone()).or_insert_with(|| facts.into());
            let mut capabilities = NodeCapabilities::read(node, capacities)?;
            cluster.add_replicas(node, &facts.node, &mut capabilities, scope)?;
            change.apply_to_capacities(&mut capabilities.capacities);
            cluster.add_ha_guests(node, &change.apply_to_node_list(config), &ha, capabilities, change)?;
            cluster.update_awaiting_disks(change);
            cluster.add_ha_state(node, &manager, change)?;
        }
        if scope == Scope::Cluster {
            cluster.add_unmanaged_guests(node, &ha)?;
            cluster.add_schedules(node);
            cluster.add_ceph(node, change)?;
        }
        Ok(cluster)
    }

    fn add_maintenance(
        &mut self,
        node: &Node,
        manager: &ManagerStatus,
        change: &Change,
    ) -> anyhow::Result<()> {
        let awaiting_disks = waiting_nodes::nodes(node, manager)?;
        let ends = |name: &String| change.ending_maintenance.contains(name) && !awaiting_disks.contains(name);
        let stays = |name: &String| manager.is_maintenance_requested(name) && !ends(name);
        let names = self.votes.online().map(str::to_owned);
        self.in_maintenance =
            names.filter(|name| stays(name) || change.entering_maintenance.contains(name)).collect();
        self.awaiting_disks = &awaiting_disks & &self.in_maintenance;
        Ok(())
    }

    /// A join begins a node's wait for disks, and `pve_ha` ends it.
    fn update_awaiting_disks(&mut self, change: &Change) {
        let mut names: Vec<String> = change.joining.iter().map(|joining| joining.name.clone()).collect();
        names.extend(self.awaiting_disks.iter().filter(|_| change.ha.is_some()).cloned());
        for name in names {
            if waiting_nodes::must_wait(&self.guests, &name) {
                self.in_maintenance.insert(name.clone());
                self.awaiting_disks.insert(name);
            } else {
                self.in_maintenance.remove(&name);
                self.awaiting_disks.remove(&name);
            }
        }
    }

    /// Adds the state of the jobs on the members that have not reported it.
    fn add_replicas(
        &mut self,
        node: &Node,
        own_name: &str,
        capabilities: &mut NodeCapabilities,
        scope: Scope,
    ) -> anyhow::Result<()> {
        for (member, guests) in observe::all_guests(node)? {
            let ids: BTreeSet<u32> = guests.iter().map(|guest| guest.vmid).collect();
            let jobs = capabilities.jobs.iter().filter(|job| job.is_enabled && ids.contains(&job.vmid));
            let jobs: Vec<_> = jobs.filter(|job| job.target != member).cloned().collect();
            // A node reports its replicas together with its storages.
            let has_reported =
                capabilities.capacities.get(&member).is_some_and(|known| known.storages.is_some());
            let is_in_scope = member == own_name || scope == Scope::Cluster;
            if jobs.is_empty()
                || has_reported
                || !is_in_scope
                || !self.votes.membership.online.contains(&member)
            {
                continue;
            }
            let replicas = if member == own_name {
                replicas::local(node, own_name)
            } else {
                replicas::states_on(node, &member).map(|states| {
                    let replica = |job| {
                        let state = states.for_job(&job);
                        Replica { is_running: state.pid.is_some(), job, state }
                    };
                    jobs.into_iter().map(replica).collect()
                })
            };
            match replicas.and_then(|replicas| replicas::stale(node, &replicas)) {
                Ok(stale) => capabilities.capacities.entry(member).or_default().stale_replicas = stale,
                Err(error) => {
                    self.unknown.push(format!("the age of the replicas of {member} ({error:#})"));
                    self.has_unread_replicas = true;
                }
            }
        }
        Ok(())
    }

    fn add_ha_guests(
        &mut self,
        node: &Node,
        config: &ClusterConfig,
        ha: &Config,
        mut capabilities: NodeCapabilities,
        change: &Change,
    ) -> anyhow::Result<()> {
        let mut resources = recoverable::resources(node, config, ha)?;
        let in_service = self.votes.online().filter(|name| !self.in_maintenance.contains(*name));
        change.apply_to_guests(&mut resources, &mut capabilities, &in_service.collect());
        let reported = capabilities.capacities.iter();
        self.memory =
            reported.filter_map(|(name, capacity)| Some((name.clone(), capacity.memory?))).collect();
        let reported = capabilities.capacities.iter().filter(|(_, capacity)| capacity.storages.is_some());
        let with_storages: BTreeSet<String> = reported.map(|(name, _)| name.clone()).collect();
        let monitors = ceph::monitors(node)?;
        let ceph_storages = LocalCeph { monitors: &monitors }.storages(&capabilities.storages);
        self.guests = recovery::assess(&resources, &ha.placement(), capabilities, &ceph_storages);

        let started = || self.guests.iter().filter(|guest| guest.is_started);
        let is_target = |name: &&str| started().any(|guest| guest.targets.contains_key(*name));
        let targets: Vec<&str> = self.votes.online().filter(is_target).collect();
        let mut note = |facts: &str, is_reported: &dyn Fn(&str) -> bool| {
            let unreported: Vec<&str> = targets.iter().copied().filter(|name| !is_reported(name)).collect();
            if !unreported.is_empty() {
                self.unknown.push(format!("{facts} {}", super::text::list(&unreported)));
            }
        };
        note("the memory, bridges, CPUs and local files of", &|name| self.memory.contains_key(name));
        note("whether the storages are active on", &|name| with_storages.contains(name));
        let unusual = started().filter(|guest| !guest.unknown_keys.is_empty());
        let unusual: Vec<&str> = unusual.map(|guest| guest.sid.as_str()).collect();
        if !unusual.is_empty() {
            self.unknown.push(format!("unknown options of {}", super::text::list(&unusual)));
        }
        Ok(())
    }

    fn add_ha_state(&mut self, node: &Node, manager: &ManagerStatus, change: &Change) -> anyhow::Result<()> {
        for guest in &mut self.guests {
            guest.unrecovered = unrecovered(manager, &guest.sid);
        }
        for name in self.votes.online() {
            // The LRM takes the watchdog as soon as it has seen a new resource.
            let has_resource =
                |guest: &HaGuest| guest.node == name && guest.is_started && guest.unrecovered.is_none();
            let keeps_watchdog = !change.evacuates(name) && lrm::is_armed(node, name, manager)?;
            if keeps_watchdog || self.guests.iter().any(has_resource) {
                self.armed.insert(name.to_owned());
            }
        }
        Ok(())
    }

    fn add_unmanaged_guests(&mut self, node: &Node, ha: &Config) -> anyhow::Result<()> {
        let resources = ha.resources.iter().filter(|resource| resource.state() != "ignored");
        let managed: BTreeSet<String> = resources.map(formats::ha_config::Section::sid).collect();
        for (member, guests) in observe::all_guests(node)? {
            for guest in guests {
                let kind = Kind::from_vmlist(&guest.kind);
                let sid = kind.sid(guest.vmid);
                if !managed.contains(&sid) && !guests::config(node, &member, kind, guest.vmid)?.is_template {
                    self.unmanaged.entry(member.clone()).or_default().push(sid);
                }
            }
        }
        Ok(())
    }

    fn add_schedules(&mut self, node: &Node) {
        let schedules: BTreeSet<&String> =
            self.guests.iter().flat_map(|guest| guest.schedules.values()).collect();
        for schedule in schedules {
            match calendar::longest_gap(node, schedule) {
                Ok(Some(gap)) => drop(self.schedule_gaps.insert(schedule.clone(), gap)),
                Ok(None) => {
                    self.unknown.push(format!("the data loss, because the schedule {schedule:?} ends"))
                }
                Err(error) => self.unknown.push(format!("the data loss ({error:#})")),
            }
        }
    }

    fn add_ceph(&mut self, node: &Node, change: &Change) -> anyhow::Result<()> {
        let conf = ceph::conf(node)?;
        if conf.monitors().is_empty() {
            return Ok(());
        }
        match Layout::read(node, conf.networks()) {
            Ok(layout) => self.ceph = Some(change.ceph.iter().fold(layout, Layout::after)),
            Err(error) => self.unknown.push(format!("whether Ceph stays writable ({error:#})")),
        }
        Ok(())
    }
}

fn read_votes(
    node: &Node,
    facts: &NodeFacts,
    config: &ClusterConfig,
    is_quorate: bool,
    change: &Change,
) -> anyhow::Result<Votes> {
    let mut membership = MembershipState::from_facts(&CorosyncConf::parse(&config.text)?, config, is_quorate);
    change.apply_to_membership(&mut membership);
    let mut votes = Votes::from(membership).with_networks(facts, config.qdevice_host.as_deref());
    if change.link_numbers.is_some() {
        votes.repair_links();
    }
    // A playbook that sets up the device verifies its vote on every node.
    if change.has_quorum_device.is_none() {
        votes.without_device = nodes_without_device_vote(node, &votes.membership)?;
    }
    Ok(votes)
}

/// Returns the online nodes that do not get the vote of the cluster's quorum device.
pub fn nodes_without_device_vote(
    node: &Node,
    membership: &MembershipState,
) -> anyhow::Result<BTreeSet<String>> {
    if !membership.has_qdevice {
        return Ok(BTreeSet::new());
    }
    let flags = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().qdevices;
    let gets_vote = |nodeid: u32| flags.iter().any(|(id, flags)| *id == nodeid && flags.starts_with("A,V"));
    let lacking = membership.online_nodes().into_iter().filter(|member| !gets_vote(member.nodeid));
    Ok(lacking.map(|member| member.name.clone()).collect())
}

/// Returns the reason why the manager would not recover a resource (PVE/HA/Manager.pm, `manage`).
fn unrecovered(manager: &ManagerStatus, sid: &str) -> Option<Obstacle> {
    let (cause, reason, remedy) = match manager.state_of(sid) {
        _ if manager.is_disarmed() => (Cause::Ha, "HA is disarmed", "arm it, as sddc.pve.check describes"),
        Some("error") => (
            Cause::Ha,
            "HA does not recover a resource in the state error",
            "fix the cause, and set the resource's state to disabled and then to started",
        ),
        Some("freeze") => (
            Cause::Frozen,
            "HA does not recover a frozen resource",
            "wait until HA has resumed, or start pve-ha-lrm on the guest's node",
        ),
        _ => return None,
    };
    Some(Obstacle::new(cause, reason, remedy))
}
