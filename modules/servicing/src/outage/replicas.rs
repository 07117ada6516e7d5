//! Compares the two copies of a replicated guest's disks after a restore. Replication always runs from the node that
//! owns the guest's configuration, and rolls the target back (pve-storage `ZFSPoolPlugin.pm`, `volume_import`). If the
//! guest was migrated after the archive was created, this would destroy the newer copy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::replication::{self, Job};
use host::{Cmd, Node};
use tools::member_ssh;

/// Arguments for `zfs` that print exact numbers and sort snapshots from oldest to newest (zfs-list(8)).
const LIST_ARGS: [&str; 9] =
    ["list", "-H", "-p", "-t", "filesystem,volume,snapshot", "-o", "name,written", "-s", "createtxg"];
const TIMEOUT: Duration = Duration::from_secs(120);

/// Whether a replication job can run without destroying data on its target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The target has no data that is missing on this node.
    Safe,
    /// The target has newer data.
    TargetIsNewer,
    /// The copies cannot be compared, for the given reason.
    Unknown(String),
}

#[derive(Default)]
struct Dataset {
    /// Whether the dataset has changed since its last snapshot (zfsprops(7), `written`).
    has_changes: bool,
    snapshots: Vec<String>,
}

impl Dataset {
    fn is_replicated(&self) -> bool {
        self.snapshots.iter().any(|snapshot| snapshot.starts_with("__replicate_"))
    }
}

type Datasets = BTreeMap<String, Dataset>;

/// The result of the comparison for the guests of one node.
#[derive(Default)]
pub(super) struct Comparison {
    /// The guests' replication jobs, each with its verdict. `target` is the node that the job would write to.
    pub(super) jobs: Vec<(Job, Verdict)>,
    /// Guests whose disks were replicated by a job that is not in the archive.
    pub(super) without_job: Vec<u32>,
}

/// Compares the disks of these guests with their replicas.
pub(super) fn compare(node: &Node, own_name: &str, guests: &[u32]) -> anyhow::Result<Comparison> {
    let mut jobs = replication::jobs(&node.pmxcfs().read_bytes(replication::JOBS)?.unwrap_or_default());
    jobs.retain(|job| guests.contains(&job.vmid));
    // Proxmox VE reverses the job of a guest that was moved to the job's target (PVE/ReplicationState.pm,
    // `job_status`).
    for job in jobs.iter_mut().filter(|job| job.target == own_name) {
        job.target = job.source.clone().unwrap_or_else(|| own_name.to_owned());
    }
    let storages = observe::storage_list(node)?;
    let pools = storages.iter().filter(|storage| storage.kind == "zfspool");
    let pools = BTreeSet::from_iter(pools.filter_map(|storage| storage.value("pool")));
    if jobs.is_empty() && pools.is_empty() {
        return Ok(Comparison::default());
    }
    let local = list_datasets(node, None, &pools);
    let has_replica = |vmid: &u32| {
        local.iter().flatten().any(|(name, dataset)| belongs_to(name, *vmid) && dataset.is_replicated())
    };
    let without_job = guests
        .iter()
        .copied()
        .filter(|vmid| jobs.iter().all(|job| job.vmid != *vmid) && has_replica(vmid))
        .collect();
    let targets = BTreeSet::from_iter(jobs.iter().map(|job| job.target.clone()));
    let remote =
        BTreeMap::from_iter(targets.iter().map(|name| (name, list_datasets(node, Some(name), &pools))));
    let evaluate = |job: Job| {
        let verdict = match (&local, &remote[&job.target]) {
            _ if job.target == own_name => {
                Verdict::Unknown("the job does not record which node has the other copy".to_owned())
            }
            (Ok(source), Ok(target)) => evaluate_job(&job, source, target),
            (Err(error), _) | (_, Err(error)) => Verdict::Unknown(format!("{error:#}")),
        };
        (job, verdict)
    };
    Ok(Comparison { jobs: jobs.into_iter().map(evaluate).collect(), without_job })
}

/// Returns whether the dataset is a disk of this guest, as rpool/data/vm-100-disk-0 is for guest 100.
fn belongs_to(dataset: &str, vmid: u32) -> bool {
    dataset.rsplit('/').next().and_then(|leaf| leaf.split('-').nth(1)) == Some(&vmid.to_string())
}

fn evaluate_job(job: &Job, source: &Datasets, target: &Datasets) -> Verdict {
    let is_guest_disk = |name: &&String| belongs_to(name, job.vmid);
    let mut pools = target.keys().filter(is_guest_disk).filter_map(|name| Some(name.rsplit_once('/')?.0));
    if let Some(pool) = pools.find(|pool| !source.contains_key(*pool)) {
        return Verdict::Unknown(format!("pool {pool} is not imported on the guest's node"));
    }
    let is_newer = |name: &String| {
        let (replica, last_snapshot) = (&target[name], target[name].snapshots.last());
        replica.has_changes
            || !source.get(name).zip(last_snapshot).is_some_and(|(source_dataset, last_snapshot)| {
                source_dataset.snapshots.contains(last_snapshot)
            })
    };
    if target.keys().filter(is_guest_disk).any(is_newer) {
        return Verdict::TargetIsNewer;
    }
    // Every disk must be found on the target, because a pool that is imported later may hold the newer copy.
    let is_replicated = |name: &&String| source[*name].is_replicated();
    let is_incomplete =
        source.keys().filter(is_guest_disk).filter(is_replicated).any(|name| !target.contains_key(name));
    match is_incomplete || !target.keys().any(|name| is_guest_disk(&name)) {
        true => Verdict::Unknown(format!(
            "a copy of the guest's disks is missing on {}, perhaps because a pool is not imported",
            job.target
        )),
        false => Verdict::Safe,
    }
}

/// Lists these pools and their volumes on `member`, or on this node if `member` is `None`.
fn list_datasets(node: &Node, member: Option<&str>, pools: &BTreeSet<&str>) -> anyhow::Result<Datasets> {
    let output = match member {
        Some(name) => member_ssh::run(node, name, &[&["zfs"], &LIST_ARGS[..]].concat(), TIMEOUT)?,
        None => node.run(&Cmd::new("zfs", LIST_ARGS, TIMEOUT))?,
    };
    ensure!(
        output.is_success(),
        "cannot list the ZFS datasets on {}: {}",
        member.unwrap_or("this node"),
        output.tail().replace('\n', " | ")
    );
    let mut datasets = Datasets::new();
    for (path, written) in output.stdout.lines().filter_map(|line| line.split_once('\t')) {
        let (name, snapshot) =
            path.split_once('@').map_or((path, None), |(name, snapshot)| (name, Some(snapshot)));
        if !pools.contains(name) && !name.rsplit_once('/').is_some_and(|(pool, _)| pools.contains(pool)) {
            continue;
        }
        let dataset = datasets.entry(name.to_owned()).or_default();
        match snapshot {
            Some(snapshot) => dataset.snapshots.push(snapshot.to_owned()),
            None => {
                let bytes: u64 = written.parse().with_context(|| {
                    format!(
                        "ZFS reports the invalid value {written:?} for the property \"written\" of {name}"
                    )
                })?;
                dataset.has_changes = bytes > 0;
            }
        }
    }
    Ok(datasets)
}
