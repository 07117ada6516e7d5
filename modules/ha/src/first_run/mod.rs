//! Predicts what the first run of a replication job does on its target. Performs no I/O.
//!
//! The run deletes the target's stale volumes (PVE/CLI/pvesr.pm, `prepare_local_job`), chooses a base snapshot for each disk
//! (PVE/Replication.pm, `find_common_replication_snapshot`), and pipes `zfs send -R` into `zfs recv -F -x encryption`
//! (PVE/Storage/ZFSPoolPlugin.pm). That rolls the copy back, and destroys every snapshot and child that the source lacks,
//! however old it is (OpenZFS `libzfs_sendrecv.c`, `recv_incremental_replication`).

mod members;
mod obstacle;

use std::collections::{BTreeMap, BTreeSet};

use formats::guest_config::GuestConfig;
use formats::replication::Job;
use tools::zfs::{self, Dataset, Datasets, Properties, Snapshot};
use tools::zpool::pool_of;

pub use members::Members;
pub use obstacle::Obstacle;

/// A job that is about to be added or released.
#[derive(Clone, Copy, Debug)]
pub struct Subject<'a> {
    /// The job, with the node that it would write to as its target.
    pub job: &'a Job,
    /// Whether the job does not exist yet.
    pub is_new: bool,
    /// The configuration of the job's guest.
    pub config: &'a GuestConfig,
    /// The datasets that the job copies.
    pub disks: &'a BTreeSet<String>,
}

/// What one end of a job has.
#[derive(Clone, Copy, Debug)]
pub struct Side<'a> {
    /// The node's name.
    pub name: &'a str,
    /// The datasets of its storages.
    pub datasets: &'a Datasets,
    /// The properties of the job's disks, and on the target also of their parents.
    pub properties: &'a BTreeMap<String, Properties>,
    /// Whether its Proxmox VE is known to be too old to replicate an encrypted disk.
    pub lacks_encryption_support: bool,
}

/// What the first run of a job does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FirstRun {
    /// What is sent of each disk that can be sent.
    pub transfers: BTreeMap<String, Transfer>,
    /// Everything that the run would destroy, expose or fail on.
    pub obstacles: Vec<Obstacle>,
}

/// What is sent of one disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transfer {
    /// The snapshot from which the stream starts, unless the whole disk is sent.
    pub base: Option<String>,
    /// The bytes of data in the stream.
    pub bytes: u64,
}

/// Predicts the first run of a job.
pub fn predict(subject: Subject<'_>, source: Side<'_>, target: Side<'_>) -> FirstRun {
    let mut run = FirstRun { obstacles: deleted_volumes(subject, source, target), ..FirstRun::default() };
    for disk in subject.disks {
        let Some(original) = source.datasets.get(disk) else {
            run.obstacles.push(Obstacle::MissingDisk { disk: disk.clone() });
            continue;
        };
        let transfer = match target.datasets.get(disk) {
            Some(copy) => update(subject, disk, original, copy),
            None => missing_origin(disk, source, target)
                .map_or(Ok(Transfer { base: None, bytes: original.data() }), Err),
        };
        match transfer {
            Ok(transfer) => _ = run.transfers.insert(disk.clone(), transfer),
            Err(obstacle) => run.obstacles.push(obstacle),
        }
        let encryption = encryption_obstacle(disk, source, target);
        run.obstacles.extend(encryption.filter(|obstacle| !run.obstacles.contains(obstacle)));
    }
    run
}

/// Returns the dataset of the storage that holds a volume.
pub(crate) fn parent_of(disk: &str) -> &str {
    disk.rsplit_once('/').map_or(disk, |(parent, _)| parent)
}

/// Finds the guest's volumes on the target that the run deletes, and that hold anything which the source lacks. Which
/// storages the run searches depends on the job's saved state, so all of them count.
fn deleted_volumes(subject: Subject<'_>, source: Side<'_>, target: Side<'_>) -> Vec<Obstacle> {
    // Proxmox VE compares only this prefix, so job 100-1 also claims the snapshots of job 100-10.
    let prefix = format!("__replicate_{}", subject.job.id);
    let is_deleted = |name: &String, copy: &Dataset| {
        zfs::owner(name) == Some(subject.job.vmid)
            && !subject.disks.contains(name)
            && copy.snapshots().iter().any(|snapshot| snapshot.name.starts_with(&prefix))
    };
    let is_unique = |name: &String, copy: &Dataset| {
        source.datasets.get(name).is_none_or(|original| loss(subject, name, original, copy).is_some())
    };
    let volumes =
        target.datasets.iter().filter(|(name, copy)| is_deleted(name, copy) && is_unique(name, copy));
    volumes.map(|(name, _)| Obstacle::DeletedVolume { disk: name.clone() }).collect()
}

/// Predicts how an existing copy is brought up to date.
fn update(
    subject: Subject<'_>,
    disk: &str,
    original: &Dataset,
    copy: &Dataset,
) -> Result<Transfer, Obstacle> {
    let snapshots = original.snapshots();
    let is_usable = |snapshot: &Snapshot| {
        (snapshot.is_for_replication() || subject.config.snapshots.contains(&snapshot.name))
            && copy.snapshots().iter().any(|other| other.guid == snapshot.guid && other.name == snapshot.name)
    };
    let is_parent = |snapshot: &Snapshot| subject.config.parent.as_ref() == Some(&snapshot.name);
    let parent = snapshots.iter().position(|snapshot| is_parent(snapshot) && is_usable(snapshot));
    let Some(base) = parent.or_else(|| snapshots.iter().rposition(is_usable)) else {
        return Err(Obstacle::NoBase { disk: disk.to_owned() });
    };
    if let Some(obstacle) = loss(subject, disk, original, copy) {
        return Err(obstacle);
    }
    let later: u64 = snapshots[base + 1..].iter().map(|snapshot| snapshot.written).sum();
    Ok(Transfer { base: Some(snapshots[base].name.clone()), bytes: later + original.written() })
}

/// Returns what is lost if a copy is replaced by the original, apart from the states that only replication has kept.
fn loss(subject: Subject<'_>, disk: &str, original: &Dataset, copy: &Dataset) -> Option<Obstacle> {
    let disk = disk.to_owned();
    if copy.has_data_missing_from(original) {
        return Some(Obstacle::OwnData { disk });
    }
    if !copy.children().is_empty() {
        return Some(Obstacle::Children { disk, names: copy.children().to_vec() });
    }
    let guids: BTreeSet<&String> = original.snapshots().iter().map(|snapshot| &snapshot.guid).collect();
    // A run of this job has left the copy without snapshots of its own, so the source has deleted the earlier ones itself.
    // A new job may merely reuse the ID of another.
    let last_run = copy.snapshots().iter().rposition(|snapshot| {
        let is_of_job = snapshot.replication_run().is_some_and(|(id, _)| id == subject.job.id);
        is_of_job && !subject.is_new && guids.contains(&snapshot.guid)
    });
    let foreign = copy.snapshots()[last_run.unwrap_or(0)..].iter().filter(|snapshot| {
        let repeats_run = last_run.is_some() && snapshot.written == 0;
        !(guids.contains(&snapshot.guid) || snapshot.is_for_replication() || repeats_run)
    });
    let names: Vec<String> = foreign.map(|snapshot| snapshot.name.clone()).collect();
    (!names.is_empty()).then_some(Obstacle::OwnSnapshots { disk, names })
}

/// The stream of a clone starts at its origin, which `zfs recv` looks up by its GUID in the target's pool.
fn missing_origin(disk: &str, source: Side<'_>, target: Side<'_>) -> Option<Obstacle> {
    let origin = source.properties.get(disk)?.origin.as_ref()?;
    let (template, name) = origin.split_once('@').unwrap_or((origin, ""));
    let mut of_template = source.datasets.get(template).into_iter().flat_map(Dataset::snapshots);
    let is_on_target = of_template.find(|snapshot| snapshot.name == name).is_some_and(|origin| {
        let in_pool = target.datasets.iter().filter(|(name, _)| pool_of(name) == pool_of(disk));
        in_pool.flat_map(|(_, dataset)| dataset.snapshots()).any(|snapshot| snapshot.guid == origin.guid)
    });
    (!is_on_target).then(|| Obstacle::MissingOrigin { disk: disk.to_owned(), template: template.to_owned() })
}

/// A disk is sent in plain text. An existing copy keeps its own encryption, and a new one inherits that of its parent.
fn encryption_obstacle(disk: &str, source: Side<'_>, target: Side<'_>) -> Option<Obstacle> {
    let locked = |side: Side<'_>, dataset: &str| {
        let is_locked = side.properties.get(dataset).is_some_and(|properties| properties.is_locked);
        is_locked.then(|| Obstacle::Locked { node: side.name.to_owned(), dataset: dataset.to_owned() })
    };
    let is_encrypted = |side: Side<'_>, dataset: &str| {
        side.properties.get(dataset).is_some_and(|properties| properties.is_encrypted)
    };
    let parent = parent_of(disk);
    let receiver = if target.datasets.contains_key(disk) { disk } else { parent };
    // A missing storage is reported together with the free space.
    if is_encrypted(source, disk) && target.datasets.contains_key(receiver) {
        if !is_encrypted(target, receiver) {
            return Some(if is_encrypted(target, parent) {
                Obstacle::PlainCopy { disk: disk.to_owned() }
            } else {
                Obstacle::PlainStorage { dataset: parent.to_owned() }
            });
        }
        if let Some(side) = [source, target].iter().find(|side| side.lacks_encryption_support) {
            return Some(Obstacle::NoEncryptionSupport { node: side.name.to_owned() });
        }
    }
    locked(source, disk).or_else(|| locked(target, receiver))
}

#[cfg(test)]
mod tests;
