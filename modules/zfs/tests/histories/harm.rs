//! Runs a job in the model, and tells from the data itself whether the run has destroyed anything.

use anyhow::{bail, ensure};
use replication_model::zfs::{Data, Dataset, Node};
use replication_model::{Cluster, Maker};

/// What a run does besides replacing older states of the same disks.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Harm {
    /// It destroys writes that neither node has afterwards.
    Writes,
    /// It destroys a state that only the target has kept, in a snapshot that no job had brought there.
    Snapshot,
    Failure,
}

/// Runs the job to `target`, and returns each harm with a description.
pub fn run(cluster: &mut Cluster, target: Node) -> Vec<(Harm, String)> {
    let before = cluster.clone();
    cluster.run_job(target, None);
    let mut harms = Vec::new();
    for (name, copy) in before.zfs.on(target) {
        let remaining = [cluster.guest.node, target].map(|node| cluster.zfs.get(node, name));
        let kept: Data = remaining.iter().flatten().flat_map(|dataset| all_writes(dataset)).collect();
        let lost = &all_writes(copy) - &kept;
        harms.extend(
            (!lost.is_empty()).then(|| (Harm::Writes, format!("destroys the writes {lost:?} to {name}"))),
        );
        for (snapshot, written) in copy.snapshots.iter().zip(copy.written()) {
            let is_own =
                Maker::of(snapshot) != Maker::Job && !before.mirrored.contains(&(target, snapshot.guid));
            let is_kept = remaining.iter().flatten().any(|dataset| dataset.snapshots.contains(snapshot));
            if is_own && written > 0 && !is_kept {
                harms.push((Harm::Snapshot, format!("destroys {name}@{}", snapshot.name)));
            }
        }
    }
    let error = cluster.job_to(target).and_then(|job| job.error.as_ref());
    harms.extend(error.map(|error| (Harm::Failure, format!("fails: {error}"))));
    harms
}

/// Runs the job to `target`, and fails unless the run is harmless and leaves a current replica.
pub fn run_harmlessly(cluster: &mut Cluster, target: Node) -> anyhow::Result<()> {
    if let Some((_, description)) = run(cluster, target).first() {
        bail!("the job to {target} {description}");
    }
    let data = |node: Node, disk: &str| cluster.zfs.get(node, disk).map(|dataset| &dataset.data);
    let is_current =
        cluster.guest.disks.iter().all(|disk| data(target, disk) == data(cluster.guest.node, disk));
    ensure!(is_current, "the job to {target} leaves a replica that differs from the disks");
    Ok(())
}

fn all_writes(dataset: &Dataset) -> Data {
    dataset.snapshots.iter().flat_map(|snapshot| &snapshot.data).chain(&dataset.data).copied().collect()
}
