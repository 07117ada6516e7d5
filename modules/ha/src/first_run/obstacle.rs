//! What the first run of a replication job would destroy, expose or fail on, and what the user can do about it.

use tools::zfs::{self, Datasets};

/// The first version of libpve-storage-perl that can replicate an encrypted disk.
pub(super) const ENCRYPTION_SUPPORT: &str = "9.1.3";
/// The most snapshots or children that a message names.
const MAX_NAMED: usize = 3;

/// A reason not to let a job run. `disk` and `dataset` are full names of datasets.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields are described with their variants")]
pub enum Obstacle {
    /// The run would roll back writes that only the target's copy has.
    OwnData { disk: String },
    /// The run would destroy these snapshots, which only the target's copy has.
    OwnSnapshots { disk: String, names: Vec<String> },
    /// The run would destroy these datasets below the target's copy.
    Children { disk: String, names: Vec<String> },
    /// The run would delete this volume on the target, because the guest does not use it.
    DeletedVolume { disk: String },
    /// An encrypted disk would be copied into this unencrypted dataset of a storage.
    PlainStorage { dataset: String },
    /// An encrypted disk would be copied onto an unencrypted copy.
    PlainCopy { disk: String },
    /// This node would fail to send an encrypted disk, or would receive it in plain text.
    NoEncryptionSupport { node: String },
    /// Every run would fail, because the target's copy has no snapshot from which a job can continue.
    NoBase { disk: String },
    /// The run would fail, because the source lacks the disk.
    MissingDisk { disk: String },
    /// The run would fail, because the target lacks the dataset that the disk is a clone of.
    MissingOrigin { disk: String, template: String },
    /// The run would fail, because the key of this dataset is not loaded on this node.
    Locked { node: String, dataset: String },
}

impl Obstacle {
    /// Returns whether an existing job may be left to meet the obstacle. It then fails without doing harm, and succeeds once
    /// the missing dataset or key is there.
    pub fn is_temporary(&self) -> bool {
        matches!(self, Self::MissingDisk { .. } | Self::MissingOrigin { .. } | Self::Locked { .. })
    }

    /// Returns whether the run would fail before it has copied the disk.
    pub fn causes_failure(&self) -> bool {
        self.is_temporary() || matches!(self, Self::NoBase { .. } | Self::NoEncryptionSupport { .. })
    }

    /// Describes the obstacle and its remedy. "It" is the job. `on_target` are the datasets of the target.
    pub fn describe(&self, source: &str, target: &str, on_target: &Datasets) -> String {
        let set_aside = |disk: &str| {
            let (old, new) = (zfs::quoted(disk), zfs::quoted(&unused_name(disk, on_target)));
            format!("to keep that copy apart, run \"zfs rename {old} {new}\" on {target}")
        };
        match self {
            Self::OwnData { disk } => format!(
                "it would overwrite {disk} on {target}, which has data that {source} lacks: {}",
                set_aside(disk)
            ),
            Self::OwnSnapshots { disk, names } => format!(
                "it would destroy the snapshots of {disk} that only {target} has ({}): {}",
                abridged(names),
                set_aside(disk)
            ),
            Self::Children { disk, names } => format!(
                "it would destroy the datasets below {disk} on {target} ({}): {}",
                abridged(names),
                set_aside(disk)
            ),
            Self::DeletedVolume { disk } => format!(
                "it would delete {disk} on {target}, which Proxmox VE takes for an unused replica because of its name and \
                 snapshots: {}",
                set_aside(disk)
            ),
            Self::PlainStorage { dataset } => format!(
                "it would store an encrypted disk in plain text, because {dataset} is not encrypted on {target}: replace that \
                 dataset as described under \"Encrypted disks\" in the collection's docs/zfs.md"
            ),
            Self::PlainCopy { disk } => format!(
                "it would store an encrypted disk in plain text, because {disk} is not encrypted on {target}: {}, and destroy \
                 it later",
                set_aside(disk)
            ),
            Self::NoEncryptionSupport { node } => format!(
                "an encrypted disk needs libpve-storage-perl {} on both nodes, and {node} has an older version: update {node}",
                ENCRYPTION_SUPPORT
            ),
            Self::NoBase { disk } => format!(
                "it would always fail, because {disk} on {target} shares no guest or replication snapshot with the disk on \
                 {source}: {}",
                set_aside(disk)
            ),
            Self::MissingDisk { disk } => {
                format!(
                    "it would fail, because {disk} does not exist on {source}: correct the guest's configuration"
                )
            }
            Self::MissingOrigin { disk, template } => format!(
                "it would fail, because {disk} is a clone of {template}, which {target} lacks: move the disk to another \
                 storage and back, which makes it a full copy"
            ),
            Self::Locked { node, dataset } => format!(
                "it would fail, because the key of {dataset} is not loaded on {node}: run \"zfs load-key -a\" there"
            ),
        }
    }
}

/// Returns a free name beside a volume. Proxmox VE ignores a dataset whose name does not begin like that of a volume.
fn unused_name(disk: &str, datasets: &Datasets) -> String {
    let (parent, name) = disk.rsplit_once('/').unwrap_or_default();
    let prefixes = std::iter::once("old".to_owned()).chain((2_u64..).map(|number| format!("old{number}")));
    let mut names = prefixes.map(|prefix| format!("{parent}/{prefix}-{name}"));
    names.find(|name| !datasets.contains_key(name)).unwrap_or_default()
}

fn abridged(names: &[String]) -> String {
    match names.split_at_checked(MAX_NAMED) {
        Some((named, rest @ [_, ..])) => format!("{} and {} more", named.join(", "), rest.len()),
        _ => names.join(", "),
    }
}
