//! Plans and adds the replication jobs that HA guests on local ZFS need: one to each node on which HA may start them.
//! Existing jobs are never changed.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use formats::capacity::NodeCapacity;
use formats::dates::format_duration;
use formats::disk::format_size;
use formats::guest_config::Volume;
use formats::replication::{Job, States};
use formats::storages::Storages;
use host::{Deadline, Node};
use observe::replicas::{self, Replica};
use tools::calendar;
use tools::pvesh::{self, Change};
use tools::zfs::{self, Datasets};

use super::recoverable::RecoverableResource;

/// A job that has yet to finish its first run on the guest's current node, or its first since it failed.
#[derive(Clone, Debug)]
pub(crate) struct FirstCopy {
    /// The job, with the node that it writes to as its target.
    pub(crate) job: Job,
    pub(crate) source: String,
    pub(crate) datasets: BTreeSet<String>,
    /// The step as it is shown to the user.
    pub(crate) description: String,
    pub(crate) is_new: bool,
}

/// What replication needs before HA can recover the guests.
#[derive(Debug, Default)]
pub(crate) struct Plan {
    pub(crate) copies: Vec<FirstCopy>,
    /// The reasons why the new jobs cannot be added.
    pub(crate) problems: Vec<String>,
    /// The other existing jobs, by the node that runs them.
    established: BTreeMap<String, Vec<Replica>>,
}

/// The datasets of the members, which are listed when they are first needed.
pub(crate) struct Listings<'a> {
    node: &'a Node,
    storages: &'a Storages,
    by_member: BTreeMap<String, Datasets>,
}

impl<'a> Listings<'a> {
    pub(crate) fn new(node: &'a Node, storages: &'a Storages) -> Self {
        Self { node, storages, by_member: BTreeMap::new() }
    }

    /// Returns the datasets of two members.
    pub(crate) fn of(&mut self, members: [&str; 2]) -> anyhow::Result<[&Datasets; 2]> {
        for member in members {
            if let Entry::Vacant(entry) = self.by_member.entry(member.to_owned()) {
                entry.insert(zfs::list(self.node, member, self.storages)?);
            }
        }
        Ok(members.map(|member| &self.by_member[member]))
    }
}

/// The bytes that the new jobs need, by node and pool, each with a dataset that shows the pool's free space.
type Demand = BTreeMap<(String, String), (String, u64)>;

/// Plans a job with this schedule for each guest and target that has none.
pub(crate) fn plan(node: &Node, guests: &[RecoverableResource<'_>], schedule: &str) -> anyhow::Result<Plan> {
    let (storages, jobs) = (observe::storage_list(node)?, replicas::jobs(node)?);
    let (mut plan, mut listings, mut demand) =
        (Plan::default(), Listings::new(node, &storages), Demand::new());
    let mut used_ids = BTreeSet::from_iter(jobs.iter().map(|job| job.id.clone()));
    let mut states: BTreeMap<&str, States> = BTreeMap::new();
    for guest in guests {
        let (vmid, sid, source) = (guest.vmid, guest.resource.sid(), &guest.current_node);
        let datasets = zfs::replicated_datasets(&storages, vmid, &guest.config);
        // A node that lacks one of the storages is reported by the check `ha-guests`.
        let has_storages =
            |name: &&String| guest.config.storages.iter().all(|id| storages.is_shared(id, name).is_some());
        let mut is_first_snapshot = true;
        for target in guest.targets.iter().filter(|_| !datasets.is_empty()).filter(has_storages) {
            let copy = |job: Job, description: String, is_new: bool| FirstCopy {
                job,
                source: source.clone(),
                datasets: datasets.clone(),
                description,
                is_new,
            };
            if let Some(job) = jobs.iter().find(|job| job.vmid == vmid && job.target_from(source) == target) {
                let job = Job { target: target.clone(), ..job.clone() };
                if let Entry::Vacant(entry) = states.entry(source) {
                    entry.insert(replicas::states_on(node, source)?);
                }
                let state = states[source.as_str()].for_job(&job);
                if job.is_enabled && !state.is_successful() {
                    let description =
                        format!("wait for replication job {} to copy {sid} to {target}", job.id);
                    plan.copies.push(copy(job, description, false));
                } else if job.is_enabled {
                    let replica = Replica { is_running: state.pid.is_some(), job, state };
                    plan.established.entry(source.clone()).or_default().push(replica);
                }
                continue;
            }
            listings.of([source, target])?;
            listings
                .by_member
                .entry(target.clone())
                .and_modify(|datasets| zfs::forget_housekeeping(node, target, datasets, vmid));
            let [on_source, on_target] = listings.of([source, target])?;
            plan.problems.extend(obstacle(guest, &storages, &datasets, target, [on_source, on_target]));
            let mut bytes = 0;
            for (name, dataset) in datasets.iter().filter_map(|name| on_source.get_key_value(name)) {
                if is_first_snapshot {
                    add_demand(&mut demand, source, name, dataset.snapshot_size());
                }
                if !on_target.contains_key(name) {
                    bytes += dataset.data();
                    add_demand(&mut demand, target, name, dataset.replica_size());
                }
            }
            is_first_snapshot = false;
            let id =
                (0..).map(|number: u64| format!("{vmid}-{number}")).find(|id| used_ids.insert(id.clone()));
            let id = id.unwrap_or_default();
            let description =
                format!("add replication job {id}, which copies {} of {sid} to {target}", format_size(bytes));
            let (target, schedule) = (target.clone(), schedule.to_owned());
            let job = Job { id, vmid, target, source: Some(source.clone()), schedule, is_enabled: true };
            plan.copies.push(copy(job, description, true));
        }
    }
    plan.problems.extend(demand.iter().filter_map(|((member, pool), (parent, bytes))| {
        let Some(parent) = listings.by_member[member].get(parent) else {
            return Some(format!("{member} lacks the dataset {parent}: run sddc.pve.zfs"));
        };
        let spare = parent.space.usable() << 20;
        (*bytes > spare).then(|| {
            let (needed, spare) = (format_size(*bytes), format_size(spare));
            format!("replication needs {needed} in pool {pool} on {member}, which can spare only {spare}: free up space")
        })
    }));
    if plan.copies.iter().any(|copy| copy.is_new) {
        plan.problems.extend(match calendar::longest_gap(node, schedule) {
            Ok(gap) => gap
                .is_none()
                .then(|| format!("the schedule {schedule:?} does not repeat: use one such as */15")),
            Err(error) => Some(format!("{error:#}: use one such as */15")),
        });
    }
    Ok(plan)
}

fn add_demand(demand: &mut Demand, member: &str, dataset: &str, bytes: u64) {
    let (pool, parent) = (dataset.split('/').next(), dataset.rsplit_once('/').unwrap_or_default().0);
    let key = (member.to_owned(), pool.unwrap_or_default().to_owned());
    demand.entry(key).or_insert_with(|| (parent.to_owned(), 0)).1 += bytes;
}

/// Returns the reason why a new job would fail or destroy data, if there is one.
fn obstacle(
    guest: &RecoverableResource<'_>,
    storages: &Storages,
    datasets: &BTreeSet<String>,
    target: &str,
    [on_source, on_target]: [&Datasets; 2],
) -> Option<String> {
    let (sid, source) = (guest.resource.sid(), &guest.current_node);
    let is_unsupported = |volume: &&Volume| {
        let storage = storages.get(&volume.storage);
        let is_other_local =
            storage.is_some_and(|storage| !storage.is_shared() && storage.zfs_pool().is_none());
        is_other_local && volume.is_replicated && volume.owner == Some(guest.vmid)
    };
    if let Some(volume) =
        guest.config.volumes.iter().chain(&guest.config.inactive_volumes).find(is_unsupported)
    {
        return Some(format!(
            "{sid} cannot be replicated, because {} is on {}: move it to ZFS",
            volume.key, volume.storage
        ));
    }
    if let Some(name) = datasets.iter().find(|name| !on_source.contains_key(*name)) {
        return Some(format!(
            "{sid} cannot be replicated, because {name} does not exist on {source}: correct its configuration"
        ));
    }
    let name = datasets.iter().chain(zfs::replicas_of(on_target, guest.vmid)).find(|name| {
        let Some(copy) = on_target.get(*name) else { return false };
        on_source.get(*name).is_none_or(|original| copy.has_data_missing_from(original))
    })?;
    Some(format!(
        "{name} on {target} has data that {sid} on {source} lacks, so it cannot become a replica: rename or delete it once \
         you know which copy you need"
    ))
}

impl Plan {
    pub(crate) fn new_jobs(&self) -> Vec<Job> {
        self.copies.iter().filter(|copy| copy.is_new).map(|copy| copy.job.clone()).collect()
    }

    /// Replaces what the nodes have reported about the planned jobs, which may be out of date, with their current state.
    /// A job whose first run will be waited for counts as reliable.
    pub(crate) fn update(
        &self,
        node: &Node,
        capacities: &mut BTreeMap<String, NodeCapacity>,
    ) -> anyhow::Result<()> {
        for copy in &self.copies {
            capacities.entry(copy.source.clone()).or_default().stale_replicas.remove(&copy.job.id);
        }
        for (source, established) in &self.established {
            let reported = &mut capacities.entry(source.clone()).or_default().stale_replicas;
            established.iter().for_each(|replica| _ = reported.remove(&replica.job.id));
            reported.extend(replicas::stale(node, established)?);
        }
        Ok(())
    }

    /// Adds the new jobs. `rate` is in megabytes per second.
    pub(crate) fn add_jobs(&self, node: &Node, rate: Option<u32>, deadline: Deadline) -> anyhow::Result<()> {
        pvesh::apply(node, deadline, || {
            let existing =
                BTreeSet::from_iter(replicas::jobs(node)?.into_iter().map(|job| (job.id, job.target)));
            let is_missing = |copy: &&FirstCopy| {
                copy.is_new && !existing.contains(&(copy.job.id.clone(), copy.job.target.clone()))
            };
            let change = |FirstCopy { job, .. }: &FirstCopy| {
                let change =
                    Change::new(format!("add replication job {}", job.id), "create", "/cluster/replication");
                let change = change.with("id", &job.id).with("type", "local").with("target", &job.target);
                rate.iter().fold(change.with("schedule", &job.schedule), |change, rate| {
                    change.with("rate", rate.to_string())
                })
            };
            Ok(self.copies.iter().filter(is_missing).map(change).collect())
        })
    }
}

/// Describes how much data a failover can lose, if HA recovers any guest from a replica.
pub(crate) fn data_loss(
    node: &Node,
    guests: &[RecoverableResource<'_>],
    new_jobs: &[Job],
) -> anyhow::Result<Option<String>> {
    let (storages, jobs) = (observe::storage_list(node)?, replicas::jobs(node)?);
    let mut schedules = BTreeSet::new();
    for guest in guests
        .iter()
        .filter(|guest| !zfs::replicated_datasets(&storages, guest.vmid, &guest.config).is_empty())
    {
        let is_used = |job: &&Job| {
            job.vmid == guest.vmid
                && job.is_enabled
                && guest.targets.iter().any(|name| name == job.target_from(&guest.current_node))
        };
        schedules.extend(jobs.iter().chain(new_jobs).filter(is_used).map(|job| &job.schedule));
    }
    let mut longest = None;
    for schedule in schedules {
        let Some(gap) = calendar::longest_gap(node, schedule)? else {
            return Ok(Some(format!(
                "a failover can lose any amount of data, because the schedule {schedule:?} ends"
            )));
        };
        longest = longest.max(Some(gap));
    }
    Ok(longest.map(|gap| {
        format!(
            "a failover can lose {} of data, plus the duration of one replication run",
            format_duration(gap)
        )
    }))
}
