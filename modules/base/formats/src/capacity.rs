//! The resources that a node can offer to guests from other nodes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The node facts that determine whether a guest can run on a node. `None` means that the fact was not reported.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct NodeCapacity {
    /// The major release of Proxmox VE.
    pub release: Option<u32>,
    /// Whether the node's version of Proxmox VE keeps the unique IDs of guests.
    pub keeps_guest_uid: Option<bool>,
    /// The available memory in MiB.
    pub memory: Option<u64>,
    /// The free huge pages in MiB, which are not included in `memory`.
    pub huge_pages: u64,
    /// The network interfaces.
    pub interfaces: Option<Vec<String>>,
    /// The hook scripts and cloud-init files on the node's local storages.
    pub snippets: Option<Vec<String>>,
    /// The CPU vendor followed by the CPU flags.
    pub processor: Option<Vec<String>>,
    /// The number of CPUs.
    pub cpus: Option<u32>,
    /// The user and group ID ranges available to containers.
    pub id_ranges: Option<Vec<String>>,
    /// The active storages.
    pub storages: Option<BTreeMap<String, StorageSpace>>,
    /// The replication jobs of the node's guests whose replicas are unreliable, each with the reason.
    pub stale_replicas: BTreeMap<String, String>,
    /// The ZFS pools that should not receive guests, each with the reason.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub zfs_problems: BTreeMap<String, String>,
}

/// The total and free space of a storage, in MiB.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct StorageSpace {
    /// The total size.
    pub total: u64,
    /// The unused space.
    pub free: u64,
}

impl StorageSpace {
    /// Returns the space that may be filled. 5% of the total is reserved for the guests that already write to the
    /// storage.
    pub fn usable(self) -> u64 {
        self.free.saturating_sub(self.total / 20)
    }
}
