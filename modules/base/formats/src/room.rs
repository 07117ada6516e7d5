//! What a node has for guests that come from others. Pure.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::facts::NodeFacts;

/// Those of a node's facts that decide whether a guest can run there. What is `None` was not reported.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Room {
    /// The major release of Proxmox VE.
    pub release: Option<u32>,
    /// MiB of memory that are left.
    pub memory: Option<u64>,
    /// MiB of huge pages that are free, beside that.
    pub huge_pages: u64,
    /// Network interfaces.
    pub interfaces: Option<Vec<String>>,
    /// Hook scripts and files for cloud-init on its own storages.
    pub snippets: Option<Vec<String>>,
    /// Maker and instructions of its processor.
    pub processor: Option<Vec<String>>,
    /// How many CPUs it has.
    pub cpus: Option<u32>,
    /// Ids that containers may have.
    pub id_ranges: Option<Vec<String>>,
    /// Its storages that are active.
    pub storages: Option<BTreeMap<String, Space>>,
    /// Replication jobs of its guests whose replicas can't be relied on, each with the reason.
    pub stale_replicas: BTreeMap<String, String>,
}

/// The size of a storage, in MiB.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Space {
    /// All of it.
    pub total: u64,
    /// What is not in use.
    pub free: u64,
}

impl Space {
    /// What may be filled: a twentieth stays free for the guests that write there already.
    pub fn spare(self) -> u64 {
        self.free.saturating_sub(self.total / 20)
    }
}

impl From<&NodeFacts> for Room {
    fn from(facts: &NodeFacts) -> Self {
        Self {
            release: facts.version.as_ref().map(|version| version.major),
            memory: facts.memory_available,
            huge_pages: facts.huge_pages,
            interfaces: facts.interfaces.clone(),
            snippets: facts.hook_scripts.clone(),
            processor: facts.processor.clone(),
            cpus: facts.cpus,
            id_ranges: facts.id_ranges.clone(),
            storages: facts.storages.clone(),
            stale_replicas: facts.stale_replicas.clone().unwrap_or_default(),
        }
    }
}
