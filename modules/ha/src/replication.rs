//! Plans and adds the replication jobs that HA guests on local ZFS need: one to each node on which HA may start them.
//! Existing jobs are never changed.

pub(crate) mod first_copy;
pub mod replacement;

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use formats::capacity::NodeCapacity;
use formats::dates::format_duration;
use formats::disk::format_size;
use formats::guest_config::{ConfigSection, Volume};
use formats::replication::{Job, State, States};
use formats::storages::{Storage, Storages};
use host::{Deadline, Node};
use observe::replicas::{self, Replica};
use tools::calendar;
use tools::pvesh::{self, Change};
use tools::zfs;
use tools::zpool::pool_of;

use super::first_run::{Members, Obstacle, Subject, parent_of};
use super::recoverable::RecoverableResource;

/// A job that has yet to finish its first run on the guest's current node, or its first since it failed.
#[derive(Clone, Debug)]
pub(crate) struct FirstCopy {
    /// The job, with the node that it writes to as its target.
    pub(crate) job: Job,
    /// The guest's resource ID.
    pub(crate) sid: String,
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
    /// The reasons why jobs that have failed would fail again.
    pub(crate) warnings: Vec<String>,
    /// The other existing jobs, by the node that runs them.
    established: BTreeMap<String, Vec<Replica>>,
}

/// The bytes that the new jobs need, by node and pool, each with the datasets of the storages that they use there.
type Demand = BTreeMap<(String, String), (BTreeSet<String>, u64)>;

/// Plans a job with this schedule for each guest and target that has none.
pub(crate) fn plan(node: &Node, guests: &[RecoverableResource<'_>], schedule: &str) -> anyhow::Result<Plan> {
    let storages = observe::storage_list(node)?;
    let mut planner = Planner {
        node,
        storages: &storages,
        members: Members::new(node, &storages),
        jobs: replicas::jobs(node)?,
        advised_jobs: Vec::new(),
        states: BTreeMap::new(),
        demand: Demand::new(),
        plan: Plan::default(),
    };
    for guest in guests {
        planner.add_guest(guest, schedule)?;
    }
    planner.check_space()?;
    let mut plan = planner.plan;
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

struct Planner<'a> {
    node: &'a Node,
    storages: &'a Storages,
    members: Members<'a>,
    jobs: Vec<Job>,
    /// The jobs for templates that the user is told to add.
    advised_jobs: Vec<Job>,
    /// The states of the existing jobs, by the node that runs them.
    states: BTreeMap<String, States>,
    demand: Demand,
    plan: Plan,
}

impl Planner<'_> {
    fn add_guest(&mut self, guest: &RecoverableResource<'_>, schedule: &str) -> anyhow::Result<()> {
        let (storages, source) = (self.storages, &guest.current_node);
        let disks = zfs::replicated_datasets(storages, guest.vmid, &guest.config);
        if disks.is_empty() {
            return Ok(());
        }
        // A node that lacks one of the storages is reported by the check `ha-guests`.
        let has_storages =
            |name: &&String| guest.config.storages.iter().all(|id| storages.is_shared(id, name).is_some());
        let mut has_new_job = false;
        for target in guest.targets.iter().filter(has_storages) {
            let is_existing = |job: &&Job| job.vmid == guest.vmid && job.target_from(source) == target;
            if let Some(job) = self.jobs.iter().find(is_existing) {
                self.add_existing_job(guest, Job { target: target.clone(), ..job.clone() }, &disks)?;
                continue;
            }
            let job = Job {
                id: self.unused_id(guest.vmid),
                vmid: guest.vmid,
                target: target.clone(),
                source: Some(source.clone()),
                schedule: schedule.to_owned(),
                is_enabled: true,
            };
            self.add_new_job(guest, job, &disks)?;
            has_new_job = true;
        }
        if has_new_job {
            self.plan.problems.extend(unsupported_volumes(guest, storages));
            let [on_source] = self.members.datasets([source])?;
            for (name, dataset) in disks.iter().filter_map(|name| on_source.get_key_value(name)) {
                add_demand(&mut self.demand, source, name, dataset.snapshot_size());
            }
        }
        Ok(())
    }

    fn add_existing_job(
        &mut self,
        guest: &RecoverableResource<'_>,
        job: Job,
        disks: &BTreeSet<String>,
    ) -> anyhow::Result<()> {
        let source = guest.current_node.clone();
        let state = self.state(&source, &job)?;
        if !job.is_enabled {
            return Ok(());
        }
        if state.is_successful() {
            let replica = Replica { is_running: state.pid.is_some(), job, state };
            self.plan.established.entry(source).or_default().push(replica);
            return Ok(());
        }
        if state.fail_count > 0 && state.pid.is_none() {
            self.warn_of_failure(guest, &job, disks);
        }
        let sid = guest.resource.sid();
        let description = format!("wait for replication job {} to copy {sid} to {}", job.id, job.target);
        let datasets = disks.clone();
        self.plan.copies.push(FirstCopy { job, sid, source, datasets, description, is_new: false });
        Ok(())
    }

    /// Proxmox VE retries the job whatever is found, and it must not prevent other changes, so this is no refusal.
    fn warn_of_failure(&mut self, guest: &RecoverableResource<'_>, job: &Job, disks: &BTreeSet<String>) {
        let subject = Subject { job, is_new: false, config: &guest.config, disks };
        let reasons = self.members.first_run(subject, &guest.current_node).and_then(|run| {
            let causes = run.obstacles.iter().filter(|obstacle| obstacle.causes_failure());
            causes.map(|obstacle| self.describe(obstacle, &guest.current_node, &job.target)).collect()
        });
        let reasons: Vec<String> = reasons.unwrap_or_else(|error| vec![format!("{error:#}")]);
        let warnings =
            reasons.iter().map(|reason| format!("replication job {} has failed: {reason}", job.id));
        self.plan.warnings.extend(warnings.chain(unsupported_volumes(guest, self.storages)));
    }

    fn add_new_job(
        &mut self,
        guest: &RecoverableResource<'_>,
        job: Job,
        disks: &BTreeSet<String>,
    ) -> anyhow::Result<()> {
        let (sid, source, target) = (guest.resource.sid(), &guest.current_node, &job.target);
        let subject = Subject { job: &job, is_new: true, config: &guest.config, disks };
        let run = self.members.first_run(subject, source)?;
        for obstacle in &run.obstacles {
            let reason = self.describe(obstacle, source, target)?;
            self.plan.problems.push(format!("{sid} gets no replication job to {target}: {reason}"));
        }
        let [on_source] = self.members.datasets([source])?;
        for (name, transfer) in &run.transfers {
            let bytes = if transfer.base.is_some() { transfer.bytes } else { on_source[name].replica_size() };
            add_demand(&mut self.demand, target, name, bytes);
        }
        let size = format_size(run.transfers.values().map(|transfer| transfer.bytes).sum());
        let description = format!("add replication job {}, which copies {size} of {sid} to {target}", job.id);
        let (source, datasets) = (source.clone(), disks.clone());
        self.plan.copies.push(FirstCopy { job, sid, source, datasets, description, is_new: true });
        Ok(())
    }

    fn describe(&mut self, obstacle: &Obstacle, source: &str, target: &str) -> anyhow::Result<String> {
        if let Obstacle::MissingOrigin { template, .. } = obstacle
            && let Some(vmid) = zfs::owner(template).filter(|_| template.contains("/base"))
        {
            let remedy = self.replicate_template(vmid, target);
            return Ok(format!(
                "it would fail, because the guest is a linked clone and {target} lacks {template}: {remedy}, and run this again \
                 when \"pvesr status\" on the template's node shows a time under LastSync"
            ));
        }
        let [on_target] = self.members.datasets([target])?;
        Ok(obstacle.describe(source, target, on_target))
    }

    /// Tells the user how to get a template onto the target.
    fn replicate_template(&mut self, vmid: u32, target: &str) -> String {
        let find = |jobs: &[Job]| jobs.iter().find(|job| job.vmid == vmid && job.target == target).cloned();
        if let Some(job) = find(&self.jobs) {
            return format!("run \"pvesr schedule-now {}\" on the template's node", job.id);
        }
        let job = find(&self.advised_jobs).unwrap_or_else(|| Job {
            id: self.unused_id(vmid),
            vmid,
            target: target.to_owned(),
            ..Job::default()
        });
        let remedy = format!("run \"pvesr create-local-job {} {target}\"", job.id);
        self.advised_jobs.push(job);
        remedy
    }

    fn unused_id(&self, vmid: u32) -> String {
        let planned = self.plan.copies.iter().map(|copy| &copy.job);
        let used: BTreeSet<&String> =
            self.jobs.iter().chain(&self.advised_jobs).chain(planned).map(|job| &job.id).collect();
        (0..).map(|number: u64| format!("{vmid}-{number}")).find(|id| !used.contains(id)).unwrap_or_default()
    }

    fn state(&mut self, source: &str, job: &Job) -> anyhow::Result<State> {
        Ok(match self.states.entry(source.to_owned()) {
            Entry::Occupied(entry) => entry.get().for_job(job),
            Entry::Vacant(entry) => entry.insert(replicas::states_on(self.node, source)?).for_job(job),
        })
    }

    fn check_space(&mut self) -> anyhow::Result<()> {
        for ((member, pool), (parents, bytes)) in &self.demand {
            let [datasets] = self.members.datasets([member])?;
            let missing = parents.iter().filter(|parent| !datasets.contains_key(*parent));
            self.plan.problems.extend(
                missing.map(|parent| format!("{member} lacks the dataset {parent}: run sddc.pve.zfs")),
            );
            let spare =
                parents.iter().filter_map(|parent| Some(datasets.get(parent)?.space.usable() << 20)).min();
            if let Some(spare) = spare.filter(|spare| bytes > spare) {
                let (needed, spare) = (format_size(*bytes), format_size(spare));
                self.plan.problems.push(format!(
                    "replication needs {needed} in pool {pool} on {member}, which can spare only {spare}: free up space"
                ));
            }
        }
        Ok(())
    }
}

fn add_demand(demand: &mut Demand, member: &str, dataset: &str, bytes: u64) {
    let (parents, total) = demand.entry((member.to_owned(), pool_of(dataset).to_owned())).or_default();
    parents.insert(parent_of(dataset).to_owned());
    *total += bytes;
}

/// Returns the reasons why Proxmox VE refuses any job for the guest (`get_replicatable_volumes` in PVE/QemuConfig.pm and
/// PVE/LXC/Config.pm).
fn unsupported_volumes(guest: &RecoverableResource<'_>, storages: &Storages) -> Vec<String> {
    let config = &guest.config;
    let is_unsupported = |volume: &&Volume| {
        let is_other_local = |storage: &Storage| !storage.is_shared() && storage.zfs_pool().is_none();
        let storage = storages.get(&volume.storage);
        volume.is_replicated && volume.owner == Some(guest.vmid) && storage.is_none_or(is_other_local)
    };
    let volumes = config.volumes.iter().chain(&config.inactive_volumes).filter(is_unsupported);
    let volumes = volumes
        .map(|volume| (volume.section, format!("{} is on {}", volume.key, volume.storage), "move it to ZFS"));
    let paths = config.replicated_paths.iter().map(|(section, key)| {
        let remedy = "add replicate=0 to it (\"Skip replication\" in the web interface), and restart the guest if that change \
             is pending";
        (*section, format!("{key} is a path on its node"), remedy)
    });
    let describe = |(section, cause, remedy)| {
        let text = match section {
            ConfigSection::Snapshot => format!("{cause} in a snapshot: remove that snapshot"),
            ConfigSection::Pending => format!("{cause} in a pending change: revert that change"),
            ConfigSection::Current | ConfigSection::Unused => format!("{cause}: {remedy}"),
        };
        format!("{} cannot be replicated, because {text}", guest.resource.sid())
    };
    let reasons: BTreeSet<String> = volumes.chain(paths).map(describe).collect();
    reasons.into_iter().collect()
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
}

impl FirstCopy {
    /// Adds the job, unless the cluster has it. `rate` is in megabytes per second.
    pub(crate) fn add_job(&self, node: &Node, rate: Option<u32>, deadline: Deadline) -> anyhow::Result<()> {
        let job = &self.job;
        pvesh::apply(node, deadline, || {
            if replicas::jobs(node)?.iter().any(|other| other.id == job.id && other.target == job.target) {
                return Ok(Vec::new());
            }
            let change =
                Change::new(format!("add replication job {}", job.id), "create", "/cluster/replication");
            let change = change.with("id", &job.id).with("type", "local").with("target", &job.target);
            let change = change.with("schedule", &job.schedule);
            Ok(vec![rate.iter().fold(change, |change, rate| change.with("rate", rate.to_string()))])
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
