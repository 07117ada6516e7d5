//! What Proxmox VE does for a replication job (PVE/Replication.pm, PVE/ReplicationState.pm and PVE/CLI/pvesr.pm).

use std::collections::BTreeSet;

use crate::cluster::{Cluster, VMID};
use crate::zfs::{Command, Dataset, Node, Snapshot, require};

pub(crate) const PREFIX: &str = "__replicate_";
/// The value of `last_sync` with which Proxmox VE removes all snapshots of a job.
const REMOVE_ALL: u64 = 1;

/// A job, with the state that the guest's node keeps for it.
#[derive(Clone, Debug)]
pub struct Job {
    /// The job's ID, such as `100-0`.
    pub id: String,
    /// The node that the job writes to.
    pub target: Node,
    /// The start of the last successful run, or 0.
    pub last_sync: u64,
    /// The start of the last run, or 0.
    pub last_try: u64,
    /// The reason why the last run failed.
    pub error: Option<String>,
}

/// How a run is interrupted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    /// The transfer fails after this many disks, and the job cleans up on its own node.
    FailsAfter(usize),
    /// The job is killed after this many disks.
    KilledAfter(usize),
}

/// The options of `pvesr delete`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Removal {
    /// No option: the replica and the job's snapshots are removed.
    Full,
    /// `--keep`: only the job's snapshots on the guest's node are removed.
    Keep,
    /// `--force`: only the job is removed.
    Force,
}

impl Job {
    /// Returns a job that has never run on the guest's node.
    pub fn new(id: &str, target: Node) -> Self {
        Self { id: id.to_owned(), target, last_sync: 0, last_try: 0, error: None }
    }

    pub(crate) fn owns(&self, snapshot: &Snapshot) -> bool {
        snapshot.name.starts_with(&format!("{PREFIX}{}_", self.id))
    }

    fn snapshot_name(&self, time: u64) -> String {
        format!("{PREFIX}{}_{time}__", self.id)
    }
}

impl Cluster {
    /// Returns the job that writes to a node.
    pub fn job_to(&self, target: Node) -> Option<&Job> {
        self.jobs.iter().find(|job| job.target == target)
    }

    /// Adds a job with the lowest free ID.
    pub(crate) fn add_job(&mut self, target: Node) -> Option<()> {
        require(target != self.guest.node && self.job_to(target).is_none())?;
        let id = (0..)
            .map(|number: u8| format!("{VMID}-{number}"))
            .find(|id| self.jobs.iter().all(|job| job.id != *id))?;
        self.jobs.push(Job::new(&id, target));
        Some(())
    }

    pub(crate) fn delete_job(&mut self, target: Node, removal: Removal) -> Option<()> {
        let job = self.jobs.remove(self.jobs.iter().position(|job| job.target == target)?);
        if removal == Removal::Full {
            self.prepare_target(&job, REMOVE_ALL, &[]);
        }
        if removal != Removal::Force {
            self.remove_stale_snapshots(self.guest.node, &self.guest.disks.clone(), &job, REMOVE_ALL);
        }
        Some(())
    }

    /// Runs the job that writes to a node, and returns whether it succeeded. Returns `None` if there is no such job.
    pub fn run_job(&mut self, target: Node, fault: Option<Fault>) -> Option<bool> {
        let index = self.jobs.iter().position(|job| job.target == target)?;
        self.zfs.now += 1;
        let error = self.replicate(&self.jobs[index].clone(), fault).err();
        let job = &mut self.jobs[index];
        job.last_try = self.zfs.now;
        if error.is_none() {
            job.last_sync = self.zfs.now;
        }
        job.error = error;
        Some(job.error.is_none())
    }

    /// Gives the guest to another node, and makes the job to that node write to the former one.
    pub fn move_guest(&mut self, node: Node) {
        self.jobs.iter_mut().filter(|job| job.target == node).for_each(|job| job.target = self.guest.node);
        self.guest.node = node;
        (self.guest.changed, self.jobs_changed) = (self.zfs.now, self.zfs.now);
    }

    /// Discards the state of the jobs, which only a migration takes to another node.
    pub fn forget_job_states(&mut self) {
        self.jobs.iter_mut().for_each(|job| *job = Job::new(&job.id, job.target));
    }

    fn replicate(&mut self, job: &Job, fault: Option<Fault>) -> Result<(), String> {
        let (source, disks) = (self.guest.node, self.guest.disks.clone());
        if let Some(disk) = disks.iter().find(|disk| self.zfs.get(source, disk).is_none()) {
            return Err(format!("cannot open {disk}: dataset does not exist"));
        }
        self.remove_stale_snapshots(source, &disks, job, job.last_sync);
        self.prepare_target(job, job.last_sync, &disks);
        let bases = disks.iter().map(|disk| self.base(job, disk)).collect::<Result<Vec<_>, _>>()?;
        let snapshot = job.snapshot_name(self.zfs.now);
        self.run_on_disks(source, &Command::Snapshot(snapshot.clone()));
        for (count, (disk, base)) in disks.iter().zip(bases).enumerate() {
            if fault == Some(Fault::KilledAfter(count)) {
                return Err("the job was killed".to_owned());
            }
            if fault == Some(Fault::FailsAfter(count)) || !self.import(job.target, disk, base, &snapshot) {
                self.run_on_disks(source, &Command::DestroySnapshot(snapshot));
                return Err(format!("cannot receive {disk}"));
            }
        }
        if fault == Some(Fault::KilledAfter(disks.len())) {
            return Err("the job was killed".to_owned());
        }
        let previous = job.snapshot_name(job.last_sync);
        for disk in &disks {
            if self.zfs.get(source, disk).is_some_and(|dataset| dataset.snapshot(&previous).is_some()) {
                self.zfs.run(source, disk, Command::DestroySnapshot(previous.clone()));
            }
        }
        self.remove_stale_snapshots(job.target, &disks, job, self.zfs.now);
        Ok(())
    }

    /// Transfers one disk (PVE/Storage/ZFSPoolPlugin.pm, `volume_export` and `volume_import`).
    fn import(&mut self, target: Node, disk: &str, base: Option<String>, snapshot: &str) -> bool {
        let from = self.guest.node;
        let receive =
            Command::Receive { from, base: base.clone(), snapshot: snapshot.to_owned(), is_forced: true };
        let is_received = self.zfs.run(target, disk, receive);
        if is_received {
            let snapshots = self.zfs.get(from, disk).into_iter().flat_map(|dataset| &dataset.snapshots);
            self.mirrored
                .extend(snapshots.flat_map(|snapshot| [(from, snapshot.guid), (target, snapshot.guid)]));
        } else {
            self.zfs.run(target, disk, base.map_or(Command::Destroy, Command::Rollback));
        }
        is_received
    }

    /// Returns the base of the incremental stream, or `None` if the target lacks the disk
    /// (`find_common_replication_snapshot`).
    fn base(&self, job: &Job, disk: &str) -> Result<Option<String>, String> {
        let (Some(own), Some(copy)) = (self.zfs.get(self.guest.node, disk), self.zfs.get(job.target, disk))
        else {
            return Ok(None);
        };
        let is_usable = |snapshot: &&Snapshot| {
            snapshot.name.starts_with(PREFIX) || self.guest.snapshots.contains(&snapshot.name)
        };
        let common: Vec<&String> = (own.snapshots.iter().filter(is_usable))
            .filter(|snapshot| copy.snapshots.contains(snapshot))
            .map(|snapshot| &snapshot.name)
            .collect();
        let last_sync = job.snapshot_name(job.last_sync);
        let preferred =
            [&last_sync].into_iter().chain(self.guest.snapshots.last()).find(|name| common.contains(name));
        let base = preferred.or(common.last().copied());
        base.map(|name| Some(name.clone()))
            .ok_or_else(|| format!("No common base snapshot on volume(s) {disk}"))
    }

    /// Removes stale snapshots on the target, and the disks that the job once copied but no longer wants
    /// (`prepare_local_job`).
    fn prepare_target(&mut self, job: &Job, last_sync: u64, wanted: &[String]) {
        let disks = self.disks_found_on(job.target);
        let cleaned = self.remove_stale_snapshots(job.target, &disks, job, last_sync);
        for disk in disks.iter().filter(|disk| !wanted.contains(disk)) {
            let has_snapshot = |copy: &Dataset| copy.snapshots.iter().any(|snapshot| job.owns(snapshot));
            if cleaned.contains(disk) || self.zfs.get(job.target, disk).is_some_and(has_snapshot) {
                self.zfs.run(job.target, disk, Command::Destroy);
            }
        }
    }

    /// Removes the job's other snapshots from each disk that has the one of `last_sync`, and returns the disks that lost
    /// any (`prepare`).
    fn remove_stale_snapshots(
        &mut self,
        node: Node,
        disks: &[String],
        job: &Job,
        last_sync: u64,
    ) -> BTreeSet<String> {
        let (current, mut cleaned) = (job.snapshot_name(last_sync), BTreeSet::new());
        for disk in disks {
            let Some(dataset) = self.zfs.get(node, disk).cloned() else { continue };
            if last_sync != REMOVE_ALL && dataset.snapshot(&current).is_none() {
                continue;
            }
            for stale in dataset.snapshots.into_iter().filter(|old| job.owns(old) && old.name != current) {
                self.zfs.run(node, disk, Command::DestroySnapshot(stale.name));
                cleaned.insert(disk.clone());
            }
        }
        cleaned
    }
}
