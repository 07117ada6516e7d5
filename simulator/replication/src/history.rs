//! Generates histories from a seed, and shortens those that fail a test.

use std::collections::BTreeMap;

use crate::cluster::{Cluster, Kind, NODES};
use crate::jobs::{Fault, Removal};
use crate::zfs::Node;

const MAX_EVENTS: usize = 18;

/// Something that happens to the guest or its copies. A disk is given by its index, and a job by its target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    /// The guest writes to all its disks.
    Write,
    /// The guest writes to one disk.
    WriteTo(usize),
    /// Somebody writes to a copy of a disk.
    StrayWrite(Node, usize),
    /// The user takes a snapshot of the guest.
    Snapshot,
    /// The user deletes the guest's oldest snapshot.
    DeleteSnapshot,
    /// The user returns to the guest's latest snapshot.
    Rollback,
    /// A tool takes a snapshot of the copies on a node.
    ToolSnapshot(Node),
    /// A tool deletes its oldest snapshot on a node.
    ToolPrunes(Node),
    /// A backup tool copies the disks to a node.
    ToolCopiesTo(Node),
    /// A job is added, and does not run yet.
    AddJob(Node),
    /// A job is deleted.
    DeleteJob(Node, Removal),
    /// A job runs.
    Run(Node),
    /// A job runs until a fault stops it.
    InterruptedRun(Node, Fault),
    /// The guest migrates, which runs the job and reverses it.
    MigrateTo(Node),
    /// The guest's node is lost, HA starts the guest on whatever another node has, and the lost node returns.
    RecoverOn(Node),
    /// The guest gets a second disk.
    AddDisk,
    /// The second disk is destroyed.
    RemoveDisk,
    /// The guest is destroyed, and another is created with its ID.
    Recreate,
    /// The cluster's configuration is archived.
    Archive,
}

/// What has happened since the guest was first created.
#[derive(Clone, Debug)]
pub struct History {
    /// The seed that the history was generated from, before it was shortened.
    pub seed: u64,
    /// The type of the guest.
    pub kind: Kind,
    /// The events in their order.
    pub events: Vec<Event>,
}

impl History {
    /// Generates the history of a seed, and returns it with the state that it ends in.
    pub fn generate(seed: u64) -> (Self, Cluster) {
        let mut random = Random(seed);
        let kind = random.pick(&[Kind::Vm, Kind::Container]);
        let (mut cluster, mut events) = (Cluster::new(kind), Vec::new());
        let length = 3 + random.below(MAX_EVENTS - 2);
        // Each history does without about half of the rare events, so that the others meet more often.
        let omitted = random.next();
        while events.len() < length {
            let (event, before) = (random.event(omitted), cluster.zfs.now);
            if cluster.apply(event) {
                events.push(event);
            } else {
                cluster.zfs.now = before;
            }
        }
        (Self { seed, kind, events }, cluster)
    }

    /// Generates `count` histories, and keeps the first `each` for every situation that they end in. Most histories end in
    /// a few ordinary situations, which would otherwise crowd out the rare ones. A history without a situation is dropped.
    pub fn sample<S: Ord>(
        seed: u64,
        count: u64,
        each: usize,
        situation: impl Fn(&Cluster) -> Option<S>,
    ) -> Vec<Self> {
        let (mut seen, mut histories) = (BTreeMap::new(), Vec::new());
        for number in 0..count {
            let (history, cluster) = Self::generate(seed.wrapping_mul(count).wrapping_add(number));
            let Some(situation) = situation(&cluster) else { continue };
            let seen = seen.entry(situation).or_insert(0);
            *seen += 1;
            histories.extend((*seen <= each).then_some(history));
        }
        histories
    }

    /// Returns the state that the history ends in.
    pub fn play(&self) -> Cluster {
        let mut cluster = Cluster::new(self.kind);
        self.events.iter().for_each(|event| _ = cluster.apply(*event));
        cluster
    }

    /// Drops events for as long as the history still fails.
    pub fn shorten(mut self, fails: impl Fn(&Self) -> bool) -> Self {
        let without = |history: &Self, index: usize| {
            let mut shorter = history.clone();
            shorter.events.remove(index);
            shorter
        };
        while let Some(shorter) = (0..self.events.len()).rev().map(|index| without(&self, index)).find(&fails)
        {
            self = shorter;
        }
        self
    }
}

/// The generator SplitMix64.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, limit: usize) -> usize {
        (self.next() % limit as u64) as usize
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len())]
    }

    /// Returns any event but the rare ones whose bit is set in `omitted`.
    fn event(&mut self, omitted: u64) -> Event {
        let (node, disk) = (self.pick(&NODES), self.below(2));
        let fault = self.pick(&[
            Fault::FailsAfter(1),
            Fault::FailsAfter(1),
            Fault::KilledAfter(1),
            Fault::KilledAfter(2),
        ]);
        let removal = self.pick(&[Removal::Full, Removal::Keep, Removal::Force]);
        let ordinary = [(Event::Write, 4), (Event::AddJob(node), 8), (Event::Run(node), 12)];
        let rare = [
            (Event::WriteTo(disk), 2),
            (Event::StrayWrite(node, disk), 2),
            (Event::Snapshot, 2),
            (Event::DeleteSnapshot, 2),
            (Event::Rollback, 3),
            (Event::ToolSnapshot(node), 3),
            (Event::ToolPrunes(node), 5),
            (Event::ToolCopiesTo(node), 2),
            (Event::DeleteJob(node, removal), 4),
            (Event::InterruptedRun(node, fault), 7),
            (Event::MigrateTo(node), 4),
            (Event::RecoverOn(node), 5),
            (Event::AddDisk, 4),
            (Event::RemoveDisk, 1),
            (Event::Recreate, 1),
            (Event::Archive, 2),
        ];
        let rare =
            rare.into_iter().enumerate().filter(|(bit, _)| omitted >> bit & 1 == 0).map(|(_, entry)| entry);
        let entries = ordinary.into_iter().chain(rare);
        let mut rest = self.below(entries.clone().map(|(_, weight)| weight).sum());
        for (event, weight) in entries {
            if rest < weight {
                return event;
            }
            rest -= weight;
        }
        unreachable!("the number is below the sum of the weights")
    }
}
