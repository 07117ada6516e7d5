//! The datasets of all nodes, and the `zfs` commands that change them. It knows nothing about guests or jobs.

use std::collections::{BTreeMap, BTreeSet};

/// The name of a node.
pub type Node = &'static str;
/// The content of a disk, as the numbers of the writes that it holds. The first write identifies the disk.
pub type Data = BTreeSet<u32>;
/// A node, and the name of a dataset below its storage.
pub type Place = (Node, String);

/// A snapshot. It is the same on every node that has received it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Snapshot {
    /// The part of the name after the `@`.
    pub name: String,
    /// The identity of the snapshot.
    pub guid: u64,
    /// The time at which the snapshot was taken.
    pub created: u64,
    /// What the disk held at that time.
    pub data: Data,
}

/// A file system or volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dataset {
    /// The identity of the dataset, which a copy does not share.
    pub guid: u64,
    /// The time at which the dataset was created or first received.
    pub created: u64,
    /// What a guest would read.
    pub data: Data,
    /// The snapshots, oldest first.
    pub snapshots: Vec<Snapshot>,
}

impl Dataset {
    /// Returns the snapshot with this name.
    pub fn snapshot(&self, name: &str) -> Option<&Snapshot> {
        self.snapshots.iter().find(|snapshot| snapshot.name == name)
    }

    /// Returns the number of writes that are new since the previous snapshot: first for each snapshot, and last for the
    /// dataset itself (zfsprops(7), `written`).
    pub fn written(&self) -> Vec<usize> {
        let nothing = Data::new();
        let states = self.snapshots.iter().map(|snapshot| &snapshot.data).chain([&self.data]);
        let previous = [&nothing].into_iter().chain(states.clone());
        states.zip(previous).map(|(state, previous)| state.difference(previous).count()).collect()
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.snapshots.iter().position(|snapshot| snapshot.name == name)
    }

    fn has(&self, guid: u64) -> bool {
        self.snapshots.iter().any(|snapshot| snapshot.guid == guid)
    }

    fn roll_back(&mut self, position: usize) {
        self.snapshots.truncate(position + 1);
        self.data = self.snapshots[position].data.clone();
    }
}

/// Something that is done to one dataset.
#[derive(Clone, Debug)]
pub enum Command {
    /// `zfs create`
    Create,
    /// A write with this number.
    Write(u32),
    /// `zfs snapshot`
    Snapshot(String),
    /// `zfs destroy` of a snapshot.
    DestroySnapshot(String),
    /// `zfs destroy -r`
    Destroy,
    /// `zfs rollback -r`
    Rollback(String),
    /// `zfs rename`
    Rename(String),
    /// `zfs send` on the node `from`, into `zfs recv` of this dataset.
    Receive {
        /// The node that sends its dataset of the same name.
        from: Node,
        /// The snapshot for `-I`, unless this is a full stream.
        base: Option<String>,
        /// The last snapshot of the stream.
        snapshot: String,
        /// Whether `recv` has the option `-F`.
        is_forced: bool,
    },
}

/// The datasets of all nodes.
#[derive(Clone, Debug, Default)]
pub struct Zfs {
    /// The datasets that exist.
    pub datasets: BTreeMap<Place, Dataset>,
    /// The time in seconds since the epoch.
    pub now: u64,
    /// Every command so far.
    pub log: Vec<(Place, Command)>,
}

impl Zfs {
    /// Returns the datasets of a node, with their names.
    pub fn on(&self, node: Node) -> impl Iterator<Item = (&String, &Dataset)> {
        self.datasets
            .iter()
            .filter(move |((name, _), _)| *name == node)
            .map(|((_, name), dataset)| (name, dataset))
    }

    /// Returns one dataset.
    pub fn get(&self, node: Node, name: &str) -> Option<&Dataset> {
        self.datasets.get(&(node, name.to_owned()))
    }

    /// Runs a command, and returns whether it succeeded. A receive that fails may have changed its target.
    pub fn run(&mut self, node: Node, name: &str, command: Command) -> bool {
        let place = (node, name.to_owned());
        self.log.push((place.clone(), command.clone()));
        self.execute(place, command).is_some()
    }

    fn execute(&mut self, place: Place, command: Command) -> Option<()> {
        let (guid, created) = (self.log.len() as u64, self.now);
        match command {
            Command::Create => {
                require(!self.datasets.contains_key(&place))?;
                self.datasets
                    .insert(place, Dataset { guid, created, data: Data::new(), snapshots: Vec::new() });
            }
            Command::Write(number) => _ = self.datasets.get_mut(&place)?.data.insert(number),
            Command::Snapshot(name) => {
                let dataset = self.datasets.get_mut(&place)?;
                require(dataset.snapshot(&name).is_none())?;
                dataset.snapshots.push(Snapshot { name, guid, created, data: dataset.data.clone() });
            }
            Command::DestroySnapshot(name) => {
                let dataset = self.datasets.get_mut(&place)?;
                dataset.snapshots.remove(dataset.position(&name)?);
            }
            Command::Destroy => _ = self.datasets.remove(&place)?,
            Command::Rollback(name) => {
                let dataset = self.datasets.get_mut(&place)?;
                dataset.roll_back(dataset.position(&name)?);
            }
            Command::Rename(name) => {
                require(self.get(place.0, &name).is_none())?;
                let dataset = self.datasets.remove(&place)?;
                self.datasets.insert((place.0, name), dataset);
            }
            Command::Receive { from, base, snapshot, is_forced } => {
                let source = self.get(from, &place.1)?;
                let stream = source.snapshots[..=source.position(&snapshot)?].to_vec();
                if let Some(base) = base {
                    let base = source.position(&base)?;
                    return receive_increments(self.datasets.get_mut(&place)?, &stream, base, is_forced);
                }
                // No caller sends a full stream to an existing dataset.
                require(!self.datasets.contains_key(&place))?;
                let data = stream.last()?.data.clone();
                self.datasets.insert(place, Dataset { guid, created, data, snapshots: stream });
            }
        }
        Some(())
    }
}

/// Receives the stream of `zfs send -R -I`, which names all of the sender's snapshots and carries those after `base`.
fn receive_increments(target: &mut Dataset, stream: &[Snapshot], base: usize, is_forced: bool) -> Option<()> {
    // Whatever the sender lacks is destroyed first, however old it is (libzfs_sendrecv.c, `recv_incremental_replication`).
    if is_forced {
        target.snapshots.retain(|own| stream.iter().any(|sent| sent.guid == own.guid));
    }
    for (previous, next) in stream[base..].iter().zip(&stream[base + 1..]) {
        // A snapshot that has already arrived is skipped (libzfs_sendrecv.c, `zfs_receive_one`).
        if target.snapshot(&next.name).is_some() {
            require(target.has(next.guid))?;
            continue;
        }
        // The rest is in dmu_recv.c, `recv_begin_check_existing_impl` and `dmu_recv_end_sync`.
        let origin = target.snapshots.iter().position(|own| own.guid == previous.guid)?;
        if is_forced {
            target.roll_back(origin);
        }
        require(target.data == previous.data)?;
        target.snapshots.push(next.clone());
        target.data = next.data.clone();
    }
    Some(())
}

/// Returns `None` unless the condition holds.
pub(crate) fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}
