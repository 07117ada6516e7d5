//! Gives the replicated guests another replica for each copy that they have on a node that leaves the cluster, and then
//! removes the jobs to that node. No copy of a disk is deleted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context;
use formats::capacity::NodeCapacity;
use formats::etc_pve;
use formats::ha_config::{RuleIndex, Section};
use formats::replication::{self, JOBS, Job};
use host::paths::REPLACEMENTS;
use host::{Deadline, FileMode, Node, Progress};
use observe::replicas;
use operation::cluster_lock::ClusterLock;
use tools::guests::{self, Kind};
use tools::zfs;

pub use super::first_copy::Waiting;
use super::{Demand, Members, Plan, Planner, RecoverableResource, unsupported_volumes};
use crate::Config;

const LOCK_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The ID of the job that takes over a leaving node's copy, by guest. Without this record, a repeated run could not tell
/// that job from one that the guest has always had, and would add another.
type Record = BTreeMap<u32, String>;

/// The nodes that leave, and what happens to their guests.
#[derive(Clone, Copy)]
pub struct Departure<'a> {
    /// The names of the nodes that leave.
    pub leaving: &'a [String],
    /// The guests that are yet to migrate off those nodes. Any other guest on them leaves the cluster too.
    pub moving: &'a [u32],
    /// The guests that are yet to be started from a replica, each with the node of that replica.
    pub recovered: &'a BTreeMap<u32, String>,
    /// The members that are online.
    pub online: &'a BTreeSet<String>,
    /// The remaining members that may receive a new replica.
    pub available: &'a [String],
}

/// What happens to the replication of the guests that have a copy on a leaving node.
#[derive(Default)]
pub struct Replacements {
    /// The guests that would be left without a replica, each with a description.
    pub losses: Vec<(u32, String)>,
    /// The jobs that end, in the words of a preview.
    pub removals: Vec<String>,
    /// The problems that leave each guest at least one replica.
    pub warnings: Vec<String>,
    /// The jobs that are already marked for removal.
    pub being_removed: Vec<Job>,
    /// The jobs that write to a leaving node.
    pub obsolete: Vec<Job>,
    additions: Vec<Addition>,
    plan: Plan,
}

/// A job that takes over the copy on a leaving node.
struct Addition {
    job: Job,
    /// The ID of the job whose settings it gets.
    model: String,
    replaced_node: String,
}

/// Plans the replacements. Asks no member unless a guest has a copy on a leaving node.
pub fn plan(node: &Node, departure: Departure<'_>) -> anyhow::Result<Replacements> {
    let storages = observe::storage_list(node)?;
    let placement = Config::read(node)?.placement();
    let records = departure.leaving.iter().map(|name| Ok((name.as_str(), read_record(node, name)?)));
    let mut replacer = Replacer {
        planner: Planner {
            node,
            storages: &storages,
            members: Members::new(node, &storages),
            jobs: replicas::jobs(node)?,
            advised_jobs: Vec::new(),
            states: BTreeMap::new(),
            demand: Demand::new(),
            plan: Plan::default(),
        },
        departure,
        rules: RuleIndex::new(&placement),
        records: records.collect::<anyhow::Result<_>>()?,
        marked: replicas::being_removed(node)?,
        result: Replacements::default(),
    };
    for (location, guests) in observe::all_guests(node)? {
        for guest in guests {
            replacer.add_guest(guest.vmid, Kind::from_vmlist(&guest.kind), &location)?;
        }
    }
    let Replacer { planner, mut result, .. } = replacer;
    result.plan = planner.plan;
    result.warnings.append(&mut result.plan.warnings);
    Ok(result)
}

struct Replacer<'a> {
    planner: Planner<'a>,
    departure: Departure<'a>,
    rules: RuleIndex<'a>,
    records: BTreeMap<&'a str, Record>,
    /// The IDs of all jobs that are marked for removal.
    marked: BTreeSet<String>,
    result: Replacements,
}

impl Replacer<'_> {
    fn add_guest(&mut self, vmid: u32, kind: Kind, location: &str) -> anyhow::Result<()> {
        let Departure { leaving, moving, recovered, online, .. } = self.departure;
        let owner = recovered.get(&vmid).map_or(location, String::as_str).to_owned();
        let jobs = self.planner.jobs.iter().filter(|job| job.vmid == vmid);
        let jobs: Vec<Job> =
            jobs.map(|job| Job { target: job.target_from(&owner).to_owned(), ..job.clone() }).collect();
        let is_moving = leaving.contains(&owner);
        let is_affected = if is_moving {
            moving.contains(&vmid)
        } else {
            jobs.iter().any(|job| leaving.contains(&job.target))
        };
        if jobs.is_empty() || !is_affected {
            return Ok(());
        }
        let name = format!("{} {vmid}", kind.label());
        if !online.contains(&owner) {
            let loss =
                format!("{name} loses a replica that cannot be replaced while its node {owner} is offline");
            self.result.losses.push((vmid, loss));
            return Ok(());
        }
        let jobs = self.plan_removals(jobs);
        let config = guests::config(self.planner.node, location, kind, vmid)?;
        let disks = zfs::replicated_datasets(self.planner.storages, vmid, &config);
        let enabled: Vec<&Job> = jobs.iter().filter(|job| job.is_enabled).collect();
        let Some(first) = enabled.first().filter(|_| !disks.is_empty()) else { return Ok(()) };
        let section_kind = if kind == Kind::Lxc { "ct" } else { "vm" };
        let resource = Section { kind: section_kind.to_owned(), id: vmid.to_string(), ..Section::default() };
        let targets = jobs.iter().map(|job| job.target.clone()).collect();
        let mut guest = RecoverableResource {
            resource: &resource,
            vmid,
            kind,
            current_node: owner.clone(),
            config,
            targets,
        };

        // The snapshots of a removed job may be all that the other copies have in common, until their own jobs have run.
        let mut remaining_copies = usize::from(!is_moving);
        for job in enabled.iter().filter(|job| !leaving.contains(&job.target)) {
            if online.contains(&job.target) {
                self.planner.add_existing_job(&guest, (*job).clone(), &disks)?;
                remaining_copies += 1;
            } else if self.planner.state(&owner, job)?.last_sync > 0 {
                remaining_copies += 1;
            }
        }
        let mut lost_on = Vec::new();
        let mut reasons = Vec::new();
        for holder in leaving {
            let job_to_holder = enabled.iter().find(|job| job.target == *holder);
            let Some(model) = job_to_holder.or((*holder == owner).then_some(first)) else { continue };
            lost_on.push(holder.as_str());
            let recorded = self.records[holder.as_str()].get(&vmid);
            if !jobs.iter().any(|job| Some(&job.id) == recorded)
                && let Some(job) = self.add_job(&guest, model, &disks, &mut reasons)
            {
                remaining_copies += 1;
                guest.targets.push(job.target.clone());
                self.result.additions.push(Addition {
                    job,
                    model: model.id.clone(),
                    replaced_node: holder.clone(),
                });
            }
        }
        if is_moving {
            self.result.removals.push(format!(
                "stop replicating {name} to {owner} once it has moved, and keep the copy there"
            ));
        }
        let lost_on = lost_on.join(", ");
        if remaining_copies < 2 {
            let cause =
                if reasons.is_empty() { "no other node can take one".to_owned() } else { reasons.join("; ") };
            let loss = format!(
                "{name} has no replica without its copy on {lost_on}, and would be lost with its node: {cause}"
            );
            self.result.losses.push((vmid, loss));
        } else if !reasons.is_empty() {
            let warning = format!(
                "{name} keeps a replica, but its copy on {lost_on} is not replaced: {}",
                reasons.join("; ")
            );
            self.result.warnings.push(warning);
        }
        Ok(())
    }

    /// Notes the jobs of a guest that are removed, and returns those that are not yet marked for removal.
    fn plan_removals(&mut self, jobs: Vec<Job>) -> Vec<Job> {
        let (marked, jobs): (Vec<Job>, Vec<Job>) =
            jobs.into_iter().partition(|job| self.marked.contains(&job.id));
        for job in marked {
            self.result.removals.push(format!("wait for the removal of replication job {}", job.id));
            self.result.being_removed.push(job);
        }
        for job in jobs.iter().filter(|job| self.departure.leaving.contains(&job.target)) {
            let state = if job.is_enabled { "" } else { "the disabled " };
            self.result.removals.push(format!(
                "remove {state}replication job {}, and keep its copy on {}",
                job.id, job.target
            ));
            self.result.obsolete.push(job.clone());
        }
        jobs
    }

    /// Plans a job to the best node on which its first run is safe and fits. Adds the objections to `reasons` if there is none.
    fn add_job(
        &mut self,
        guest: &RecoverableResource<'_>,
        model: &Job,
        disks: &BTreeSet<String>,
        reasons: &mut Vec<String>,
    ) -> Option<Job> {
        let candidates = self.candidates(guest);
        let planner = &mut self.planner;
        let mut objections = unsupported_volumes(guest, planner.storages);
        let is_supported = objections.is_empty();
        for target in candidates.into_iter().filter(|_| is_supported) {
            let demand = planner.demand.clone();
            let count = planner.plan.copies.len();
            let source = Some(guest.current_node.clone());
            let job = Job { id: planner.unused_id(guest.vmid), target, source, ..model.clone() };
            let result = planner.add_new_job(guest, job.clone(), disks).and_then(|()| planner.check_space());
            planner.plan.problems.extend(result.err().map(|error| format!("{error:#}")));
            if planner.plan.problems.is_empty() {
                return Some(job);
            }
            objections.append(&mut planner.plan.problems);
            planner.plan.copies.truncate(count);
            planner.demand = demand;
        }
        reasons.append(&mut objections);
        None
    }

    /// Returns the nodes that have the guest's storages and no job of it. Those that HA would choose come first, and then
    /// those with the fewest replicas.
    fn candidates(&self, guest: &RecoverableResource<'_>) -> Vec<String> {
        let sid = guest.resource.sid();
        let planner = &self.planner;
        let is_suitable = |name: &&String| {
            **name != guest.current_node
                && !guest.targets.contains(name)
                && guest.config.storages.iter().all(|id| planner.storages.is_shared(id, name).is_some())
        };
        let mut names: Vec<&str> =
            self.departure.available.iter().filter(is_suitable).map(String::as_str).collect();
        let preferred = self.rules.candidate_nodes(&sid, &names);
        let added = self.result.additions.iter().map(|addition| &addition.job);
        let jobs = planner.jobs.iter().chain(added);
        names.sort_by_cached_key(|name| {
            (!preferred.contains(name), jobs.clone().filter(|job| job.target == *name).count())
        });
        names.into_iter().map(str::to_owned).collect()
    }
}

impl Replacements {
    /// Returns the jobs that are added.
    pub fn new_jobs(&self) -> Vec<Job> {
        self.plan.new_jobs()
    }

    /// Describes the first runs that are waited for.
    pub fn first_runs(&self) -> Vec<String> {
        self.plan.copies.iter().map(|copy| copy.description.clone()).collect()
    }

    /// Lets the jobs whose first run will be waited for count as reliable.
    pub fn update(&self, node: &Node, capacities: &mut BTreeMap<String, NodeCapacity>) -> anyhow::Result<()> {
        self.plan.update(node, capacities)
    }

    /// Returns the content of `replication.cfg` with the new jobs.
    pub fn with_new_jobs(&self, content: &[u8]) -> anyhow::Result<Vec<u8>> {
        self.additions.iter().try_fold(content.to_vec(), |content, addition| {
            replication::with_copy(&content, &addition.model, &addition.job)
        })
    }

    /// Adds the new jobs, and retries those that have failed.
    pub fn start(&self, node: &Node, waiting: &mut Waiting) -> anyhow::Result<()> {
        for Addition { job, replaced_node, .. } in &self.additions {
            let mut record = read_record(node, replaced_node)?;
            record.insert(job.vmid, job.id.clone());
            node.create_private_dir(REPLACEMENTS)?;
            node.write(&record_path(replaced_node), &serde_json::to_vec(&record)?, FileMode::Private)?;
        }
        edit_jobs(node, |content| self.with_new_jobs(content))?;
        waiting.retry_failed(node, &self.plan.copies)
    }

    /// Waits for the first runs. Returns a description of the progress if they are still running after `interim`. The
    /// failures are recorded in `waiting`.
    pub fn wait(
        &self,
        node: &Node,
        waiting: &mut Waiting,
        stall_timeout: Duration,
        interim: Option<Duration>,
    ) -> anyhow::Result<Option<String>> {
        waiting.wait(node, &self.plan.copies, stall_timeout, interim)
    }
}

/// Removes jobs, and waits until the schedulers of their guests' nodes have deleted their snapshots. A job that the
/// administrator has marked for removal also deletes its copy, unless its target is not `online`, where that would fail
/// forever.
pub fn remove(
    node: &Node,
    jobs: &[Job],
    online: &BTreeSet<String>,
    deadline: Deadline,
) -> anyhow::Result<()> {
    edit_jobs(node, |content| {
        let marked = replication::being_removed(content);
        let unmarked = jobs.iter().filter(|job| !marked.contains(&job.id) || !online.contains(&job.target));
        let ids: Vec<String> = unmarked.map(|job| job.id.clone()).collect();
        Ok(replication::with_removal(content, &ids))
    })?;
    deadline.wait(node, "the removal of replication jobs", POLL_INTERVAL, || {
        let marked = replicas::being_removed(node)?;
        Ok(jobs.iter().find(|job| marked.contains(&job.id)).map_or(Progress::Done(()), |job| {
            Progress::Pending(format!(
                "job {} still exists: see \"pvesr status\" on its guest's node",
                job.id
            ))
        }))
    })
}

fn edit_jobs(node: &Node, edit: impl FnOnce(&[u8]) -> anyhow::Result<Vec<u8>>) -> anyhow::Result<()> {
    let lock = etc_pve::lock(JOBS).context("replication.cfg has no lock")?;
    let _lock = ClusterLock::acquire(node, &lock, Deadline::after(node, LOCK_TIMEOUT))?;
    let before = node.pmxcfs().read_bytes(JOBS)?.unwrap_or_default();
    let after = edit(&before)?;
    if after != before {
        node.write(JOBS, &after, FileMode::Private)?;
    }
    Ok(())
}

fn record_path(name: &str) -> String {
    format!("{REPLACEMENTS}/{name}.json")
}

fn read_record(node: &Node, name: &str) -> anyhow::Result<Record> {
    let path = record_path(name);
    let Some(text) = node.pmxcfs().read(&path)? else { return Ok(Record::new()) };
    serde_json::from_str(&text).with_context(|| format!("cannot parse {path}: delete that file"))
}
