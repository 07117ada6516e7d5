//! The guest, what administrators and their tools do to it, and the record of what its disks have held.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::Event;
use crate::jobs::{Job, PREFIX};
use crate::zfs::{Command, Data, Node, Snapshot, Zfs, require};

/// The nodes of the cluster.
pub const NODES: [Node; 3] = ["pve1", "pve2", "pve3"];
/// The ID of the guest.
pub const VMID: u32 = 100;
/// The time at which every history begins.
const START: u64 = 1_795_000_000;
const SECONDS_PER_EVENT: u64 = 300;
const GUEST_SNAPSHOT: &str = "snap";

/// The type of the guest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A VM, whose disks are volumes.
    Vm,
    /// A container, whose disks are file systems.
    Container,
}

/// Who has taken a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Maker {
    /// A replication job.
    Job,
    /// The user, as a snapshot of the guest.
    Guest,
    /// A tool that Proxmox VE does not know.
    Tool,
}

impl Maker {
    /// Returns the maker of a snapshot.
    pub fn of(snapshot: &Snapshot) -> Self {
        match &snapshot.name {
            name if name.starts_with(PREFIX) => Self::Job,
            name if name.starts_with(GUEST_SNAPSHOT) => Self::Guest,
            _ => Self::Tool,
        }
    }
}

/// The configuration of the guest.
#[derive(Clone, Debug)]
pub struct Guest {
    /// The type of the guest.
    pub kind: Kind,
    /// The node that owns the configuration.
    pub node: Node,
    /// The time at which this guest was created. Earlier guests may have had its ID.
    pub created: u64,
    /// The time at which the configuration was last written.
    pub changed: u64,
    /// The names of the datasets, in the order in which a job sends them.
    pub disks: Vec<String>,
    /// The names of the guest's snapshots, oldest first.
    pub snapshots: Vec<String>,
}

/// The state of the cluster.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// The datasets of all nodes.
    pub zfs: Zfs,
    /// The guest.
    pub guest: Guest,
    /// The guest's replication jobs.
    pub jobs: Vec<Job>,
    /// The time at which the jobs' configuration was last written.
    pub jobs_changed: u64,
    /// The GUIDs of the snapshots that a job has left on both of its nodes, with each of those nodes.
    pub mirrored: BTreeSet<(Node, u64)>,
    /// The configuration in the latest archive.
    archive: Option<(Guest, Vec<Job>)>,
    /// What the guest's disks held after each event since the guest was created, without the stray writes.
    states: Vec<BTreeMap<String, Data>>,
    /// How many of those states there were when each node last had the guest, or received one of its disks.
    last_updates: BTreeMap<Node, usize>,
    /// The writes that were made to a copy, and not by the guest.
    stray_writes: Data,
    write_count: u32,
    /// The number of the first write to this guest's disks.
    first_write: u32,
}

impl Cluster {
    /// Returns a cluster whose first node has a new guest with two disks.
    pub fn new(kind: Kind) -> Self {
        let mut cluster = Self {
            zfs: Zfs { now: START, ..Zfs::default() },
            guest: Guest {
                kind,
                node: NODES[0],
                created: START,
                changed: START,
                disks: Vec::new(),
                snapshots: Vec::new(),
            },
            jobs: Vec::new(),
            jobs_changed: START,
            mirrored: BTreeSet::new(),
            archive: None,
            states: Vec::new(),
            last_updates: BTreeMap::new(),
            stray_writes: Data::new(),
            write_count: 0,
            first_write: 0,
        };
        cluster.apply(Event::Recreate);
        cluster
    }

    /// Applies an event, and returns whether it was possible. An impossible event changes nothing but the time.
    pub fn apply(&mut self, event: Event) -> bool {
        self.zfs.now += SECONDS_PER_EVENT;
        let first_command = self.zfs.log.len();
        let is_applied = self.try_apply(event).is_some();
        if is_applied {
            self.record_changes_by(event);
            self.states.extend(self.copy_on(self.guest.node));
            let commands = self.zfs.log[first_command..].iter();
            let receives = commands.filter(|(_, command)| matches!(command, Command::Receive { .. }));
            let updated = receives.map(|((node, _), _)| *node).chain([self.guest.node]);
            self.last_updates.extend(updated.map(|node| (node, self.states.len())));
        }
        is_applied
    }

    /// Puts the configuration of the latest archive onto reinstalled nodes, whose pools have survived.
    pub fn restore(&mut self) {
        if let Some((guest, jobs)) = self.archive.clone() {
            (self.guest, self.jobs) = (guest, jobs);
        }
        self.forget_job_states();
    }

    /// Returns the nodes that do not own the guest.
    pub fn other_nodes(&self) -> impl Iterator<Item = Node> {
        NODES.into_iter().filter(|node| *node != self.guest.node)
    }

    /// Returns whether a node has a dataset for each of the guest's disks, whatever they hold.
    pub fn has_all_disks(&self, node: Node) -> bool {
        self.copy_on(node).is_some()
    }

    /// Returns whether one of a node's datasets for the guest's disks comes from an earlier guest with the same ID.
    pub fn has_disk_of_earlier_guest(&self, node: Node) -> bool {
        let copies = self.guest.disks.iter().filter_map(|disk| self.zfs.get(node, disk));
        copies.filter_map(|copy| copy.data.first()).any(|write| *write < self.first_write)
    }

    /// Returns a number for the last moment at which the guest's disks held what a node's copies hold now. A later moment
    /// has a higher number. Returns `None` if there never was such a moment.
    pub fn moment_of(&self, node: Node) -> Option<usize> {
        let copy = self.copy_on(node)?;
        // After a rollback, the guest may again hold what an old copy holds, which does not make that copy newer.
        let states = &self.states[..*self.last_updates.get(node)?];
        states.iter().rposition(|state| copy.iter().all(|(disk, data)| state.get(disk) == Some(data)))
    }

    /// Returns what the guest has written to each of a node's copies, if the node has all disks.
    pub fn copy_on(&self, node: Node) -> Option<BTreeMap<String, Data>> {
        let read = |disk: &String| Some((disk.clone(), &self.zfs.get(node, disk)?.data - &self.stray_writes));
        self.guest.disks.iter().map(read).collect()
    }

    /// Returns the datasets on a node that Proxmox VE takes for disks of the guest (PVE/Storage/ZFSPoolPlugin.pm,
    /// `zfs_parse_zvol_list`).
    pub(crate) fn disks_found_on(&self, node: Node) -> Vec<String> {
        let is_disk = |name: &&String| {
            ["vm", "base", "subvol", "basevol"]
                .iter()
                .any(|kind| name.starts_with(&format!("{kind}-{VMID}-")))
        };
        self.zfs.on(node).map(|(name, _)| name).filter(is_disk).cloned().collect()
    }

    pub(crate) fn run_on_disks(&mut self, node: Node, command: &Command) {
        for disk in &self.guest.disks {
            if self.zfs.get(node, disk).is_some() {
                self.zfs.run(node, disk, command.clone());
            }
        }
    }

    fn try_apply(&mut self, event: Event) -> Option<()> {
        let node = self.guest.node;
        match event {
            Event::Write => self.guest.disks.clone().iter().for_each(|disk| _ = self.write(node, disk)),
            Event::WriteTo(disk) => _ = self.write(node, &self.guest.disks.get(disk)?.clone()),
            Event::StrayWrite(other, disk) => {
                let disk = self.guest.disks.get(disk)?.clone();
                require(other != node && self.zfs.get(other, &disk).is_some())?;
                let number = self.write(other, &disk);
                self.stray_writes.insert(number);
            }
            Event::Snapshot => {
                let name = self.take_snapshot(node, GUEST_SNAPSHOT)?;
                self.guest.snapshots.push(name);
            }
            Event::DeleteSnapshot => self.delete_oldest_snapshot()?,
            Event::Rollback => self.roll_back()?,
            Event::ToolSnapshot(node) => _ = self.take_snapshot(node, "auto")?,
            Event::ToolPrunes(node) => self.prune(node)?,
            Event::ToolCopiesTo(target) => self.back_up(target)?,
            Event::AddJob(target) => self.add_job(target)?,
            Event::DeleteJob(target, removal) => self.delete_job(target, removal)?,
            Event::Run(target) => _ = self.run_job(target, None)?,
            Event::InterruptedRun(target, fault) => _ = self.run_job(target, Some(fault))?,
            Event::MigrateTo(target) => {
                if self.run_job(target, None)? {
                    self.move_guest(target);
                }
            }
            Event::RecoverOn(target) => {
                require(self.job_to(target).is_some() && self.has_all_disks(target))?;
                require(!self.has_disk_of_earlier_guest(target))?;
                self.move_guest(target);
                self.forget_job_states();
            }
            Event::AddDisk => self.add_disk()?,
            Event::RemoveDisk => {
                require(self.guest.disks.len() > 1 && self.guest.snapshots.is_empty())?;
                let disk = self.guest.disks.pop()?;
                self.zfs.run(node, &disk, Command::Destroy);
            }
            Event::Recreate => self.recreate()?,
            Event::Archive => self.archive = Some((self.guest.clone(), self.jobs.clone())),
        }
        Some(())
    }

    fn record_changes_by(&mut self, event: Event) {
        use Event::*;
        if matches!(event, Snapshot | DeleteSnapshot | Rollback | AddDisk | RemoveDisk | Recreate) {
            self.guest.changed = self.zfs.now;
        }
        if matches!(event, AddJob(_) | DeleteJob(..) | Recreate) {
            self.jobs_changed = self.zfs.now;
        }
    }

    fn write(&mut self, node: Node, disk: &str) -> u32 {
        self.write_count += 1;
        self.zfs.run(node, disk, Command::Write(self.write_count));
        self.write_count
    }

    fn add_disk(&mut self) -> Option<()> {
        let prefix = if self.guest.kind == Kind::Vm { "vm" } else { "subvol" };
        let (node, disk) = (self.guest.node, format!("{prefix}-{VMID}-disk-{}", self.guest.disks.len()));
        require(self.guest.disks.len() < 2 && self.zfs.get(node, &disk).is_none())?;
        self.zfs.run(node, &disk, Command::Create);
        self.write(node, &disk);
        self.guest.disks.push(disk);
        Some(())
    }

    /// Destroys the guest with `--purge`, which drops its jobs and leaves their replicas, and creates another.
    fn recreate(&mut self) -> Option<()> {
        for disk in self.disks_found_on(self.guest.node) {
            self.zfs.run(self.guest.node, &disk, Command::Destroy);
        }
        self.guest = Guest { created: self.zfs.now, disks: Vec::new(), snapshots: Vec::new(), ..self.guest };
        self.jobs.clear();
        self.states.clear();
        self.last_updates.clear();
        self.archive = None;
        self.first_write = self.write_count + 1;
        self.add_disk()?;
        self.add_disk()
    }

    fn snapshots_on(&self, node: Node) -> impl Iterator<Item = &Snapshot> {
        self.guest
            .disks
            .iter()
            .filter_map(move |disk| self.zfs.get(node, disk))
            .flat_map(|copy| &copy.snapshots)
    }

    /// Takes a snapshot under the first free name, so that unrelated snapshots often have the same name.
    fn take_snapshot(&mut self, node: Node, prefix: &str) -> Option<String> {
        require(self.guest.disks.iter().any(|disk| self.zfs.get(node, disk).is_some()))?;
        let is_free = |name: &String| {
            !self.guest.snapshots.contains(name)
                && self.snapshots_on(node).all(|snapshot| snapshot.name != *name)
        };
        let name = (1..).map(|number: u8| format!("{prefix}{number}")).find(is_free)?;
        self.run_on_disks(node, &Command::Snapshot(name.clone()));
        Some(name)
    }

    /// A snapshot cannot be deleted while a job may need it as its base (PVE/AbstractConfig.pm, `snapshot_delete`).
    fn delete_oldest_snapshot(&mut self) -> Option<()> {
        let name = self.guest.snapshots.first()?.clone();
        for disk in &self.guest.disks {
            let snapshots = &self.zfs.get(self.guest.node, disk)?.snapshots;
            require(self.jobs.iter().all(|job| snapshots.iter().any(|snapshot| job.owns(snapshot))))?;
        }
        self.guest.snapshots.remove(0);
        self.run_on_disks(self.guest.node, &Command::DestroySnapshot(name));
        Some(())
    }

    /// Only snapshots of jobs may follow the one to return to, and they are deleted (PVE/AbstractConfig.pm,
    /// `snapshot_rollback`).
    fn roll_back(&mut self) -> Option<()> {
        let name = self.guest.snapshots.last()?.clone();
        for disk in &self.guest.disks {
            let mut snapshots = self.zfs.get(self.guest.node, disk)?.snapshots.iter().rev();
            let blocker =
                snapshots.find(|snapshot| self.jobs.is_empty() || Maker::of(snapshot) != Maker::Job);
            require(blocker?.name == name)?;
        }
        self.run_on_disks(self.guest.node, &Command::Rollback(name));
        Some(())
    }

    fn prune(&mut self, node: Node) -> Option<()> {
        let name = self.snapshots_on(node).find(|snapshot| Maker::of(snapshot) == Maker::Tool)?.name.clone();
        self.run_on_disks(node, &Command::DestroySnapshot(name));
        Some(())
    }

    /// Copies the disks as a backup tool does: up to a snapshot of its own, and without deleting anything on the target.
    fn back_up(&mut self, target: Node) -> Option<()> {
        let from = self.guest.node;
        require(target != from)?;
        let snapshot = self.take_snapshot(from, "backup")?;
        for disk in &self.guest.disks {
            let copy = self.zfs.get(target, disk);
            let base = copy.and_then(|copy| copy.snapshots.last());
            let own = self.zfs.get(from, disk)?;
            if copy.is_none() || base.is_some_and(|base| own.snapshots.contains(base)) {
                let (base, snapshot) = (base.map(|base| base.name.clone()), snapshot.clone());
                self.zfs.run(target, disk, Command::Receive { from, base, snapshot, is_forced: false });
            }
        }
        Some(())
    }
}
