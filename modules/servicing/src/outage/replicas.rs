//! Compares the two copies of a replicated guest's disks after a restore. Replication always runs from the node that has the guest's
//! configuration, and rolls the target back (pve-storage `ZFSPoolPlugin.pm`, `volume_import`). If the guest moved after the archive was
//! taken, that would destroy the newer copy.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::replication::{self, Job};
use formats::section_config;
use host::{Cmd, Node};
use tools::member_ssh;

use super::restored::HELD_REPLICATION;

/// Exact numbers, and snapshots from old to new (zfs-list(8)).
const LIST: [&str; 9] =
    ["list", "-H", "-p", "-t", "filesystem,volume,snapshot", "-o", "name,written", "-s", "createtxg"];
const TIMEOUT: Duration = Duration::from_secs(120);

/// What a job would do to its target.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The target has nothing that this node lacks.
    Safe,
    /// The target has newer data.
    TargetIsNewer,
    /// The copies can't be compared, for this reason.
    Unknown(String),
}

#[derive(Default)]
struct Dataset {
    /// Whether it has changed since its last snapshot (zfsprops(7), `written`).
    has_changes: bool,
    snapshots: Vec<String>,
}

type Datasets = BTreeMap<String, Dataset>;

/// The jobs of these guests that a restore has disabled, each with its verdict.
pub(super) fn compare(node: &Node, guests: &[u32]) -> anyhow::Result<Vec<(Job, Verdict)>> {
    let held = node.pmxcfs().list(HELD_REPLICATION)?;
    let mut jobs = replication::jobs(&node.pmxcfs().read_bytes(replication::JOBS)?.unwrap_or_default());
    jobs.retain(|job| held.contains(&job.id) && guests.contains(&job.vmid));
    if jobs.is_empty() {
        return Ok(Vec::new());
    }
    let storages = observe::storage_list(node)?;
    let pools = section_config::sections(&storages).filter(|storage| storage.kind == "zfspool");
    let pools = BTreeSet::from_iter(pools.filter_map(|storage| storage.value("pool")));
    let here = list(node, None, &pools);
    let targets = BTreeSet::from_iter(jobs.iter().map(|job| job.target.clone()));
    let there = BTreeMap::from_iter(targets.iter().map(|name| (name, list(node, Some(name), &pools))));
    let judge = |job: Job| {
        let verdict = match (&here, &there[&job.target]) {
            (Ok(source), Ok(target)) => verdict(&job, source, target),
            (Err(error), _) | (_, Err(error)) => Verdict::Unknown(format!("{error:#}")),
        };
        (job, verdict)
    };
    Ok(jobs.into_iter().map(judge).collect())
}

fn verdict(job: &Job, source: &Datasets, target: &Datasets) -> Verdict {
    // As in rpool/data/vm-100-disk-0.
    let is_own = |name: &&String| {
        name.rsplit('/').next().and_then(|leaf| leaf.split('-').nth(1)) == Some(&job.vmid.to_string())
    };
    let is_newer = |name: &String| {
        let (copy, last) = (&target[name], target[name].snapshots.last());
        copy.has_changes
            || !source.get(name).zip(last).is_some_and(|(own, last)| own.snapshots.contains(last))
    };
    if target.keys().filter(is_own).any(is_newer) {
        return Verdict::TargetIsNewer;
    }
    // Each pool counts: one that is imported later may hold the newer copy.
    let is_replicated =
        |name: &&String| source[*name].snapshots.iter().any(|snapshot| snapshot.starts_with("__replicate_"));
    let is_incomplete =
        source.keys().filter(is_own).filter(is_replicated).any(|name| !target.contains_key(name));
    match is_incomplete || !target.keys().any(|name| is_own(&name)) {
        true => Verdict::Unknown(format!(
            "{} lacks a copy of its disks, perhaps because a pool is not imported",
            job.target
        )),
        false => Verdict::Safe,
    }
}

/// The volumes in these pools, on another member or on this node.
fn list(node: &Node, member: Option<&str>, pools: &BTreeSet<&str>) -> anyhow::Result<Datasets> {
    let output = match member {
        Some(name) => member_ssh::run(node, name, &[&["zfs"], &LIST[..]].concat(), TIMEOUT)?,
        None => node.run(&Cmd::new("zfs", LIST, TIMEOUT))?,
    };
    ensure!(
        output.is_success(),
        "ZFS can't be listed on {}: {}",
        member.unwrap_or("this node"),
        output.tail().replace('\n', " | ")
    );
    let mut datasets = Datasets::new();
    for (path, written) in output.stdout.lines().filter_map(|line| line.split_once('\t')) {
        let (name, snapshot) =
            path.split_once('@').map_or((path, None), |(name, snapshot)| (name, Some(snapshot)));
        if !name.rsplit_once('/').is_some_and(|(pool, _)| pools.contains(pool)) {
            continue;
        }
        let dataset = datasets.entry(name.to_owned()).or_default();
        match snapshot {
            Some(snapshot) => dataset.snapshots.push(snapshot.to_owned()),
            None => {
                let bytes: u64 = written
                    .parse()
                    .with_context(|| format!("ZFS reports {written:?} as written to {name}"))?;
                dataset.has_changes = bytes > 0;
            }
        }
    }
    Ok(datasets)
}
