//! The cluster-wide record of a node in maintenance: which guests were migrated where, and which were shut down. It is
//! stored in /etc/pve, because the nodes that host the guests in the meantime are the ones that migrate them back.

use std::collections::BTreeMap;

use host::paths::MAINTENANCE;
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};
use tools::guests::Kind;

/// Maintenance record of one node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Record {
    /// Version of the file format.
    pub version: u32,
    /// Guests that were migrated to another node, or were about to be.
    pub moved: Vec<MovedGuest>,
    /// Guests that were shut down, or were about to be.
    pub stopped: Vec<StoppedGuest>,
    /// Guests that were asked to shut down but are not yet confirmed to have stopped, each with the time of the request
    /// in seconds since 1970.
    #[serde(rename = "asked")]
    pub shutdown_requests: BTreeMap<u32, u64>,
    /// Whether copying local disks was allowed. This also applies when the guests migrate back.
    pub local_disks: bool,
    /// IDs of the checks that were ignored. They are also ignored when the guests migrate back.
    pub ignore: Vec<String>,
    /// Whether this maintenance set Ceph's `noout` flag for the node, and therefore has to clear it.
    #[serde(rename = "is_ceph_waiting")]
    pub has_set_noout: bool,
    /// Whether the node is back in service and only its guests remain to be migrated back.
    #[serde(rename = "is_back")]
    pub is_in_service: bool,
}

/// A guest that was migrated to another node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct MovedGuest {
    /// Guest ID.
    pub vmid: u32,
    /// Guest type: VM or container.
    pub kind: Kind,
    /// Name of the target node.
    pub to: String,
}

/// A guest that was shut down.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct StoppedGuest {
    /// Guest ID.
    pub vmid: u32,
    /// Guest type: VM or container.
    pub kind: Kind,
}

impl StoppedGuest {
    pub(crate) fn display_name(&self) -> String {
        format!("{} {}", self.kind.label(), self.vmid)
    }
}

fn path(name: &str) -> String {
    format!("{MAINTENANCE}/{name}.json")
}

impl Record {
    /// Loads the record of a node. Returns `None` if the node is not in maintenance.
    pub fn load(node: &Node, name: &str) -> anyhow::Result<Option<Self>> {
        // A record that cannot be parsed still shows that the node is in maintenance.
        Ok(node.pmxcfs().read(&path(name))?.map(|text| serde_json::from_str(&text).unwrap_or_default()))
    }

    /// Saves this as the record of node `name`.
    pub fn save(&self, node: &Node, name: &str) -> anyhow::Result<()> {
        node.create_private_dir(MAINTENANCE)?;
        node.write(&path(name), &serde_json::to_vec(self)?, FileMode::Private).map(|_| ())
    }

    /// Loads, modifies and saves the record of a node.
    pub(super) fn update(node: &Node, name: &str, modify: impl FnOnce(&mut Self)) -> anyhow::Result<()> {
        let mut record = Self::load(node, name)?.unwrap_or_default();
        modify(&mut record);
        record.save(node, name)
    }

    /// Saves the record, or removes it if no guests remain to be migrated back or started.
    pub(super) fn save_or_remove(&self, node: &Node, name: &str) -> anyhow::Result<()> {
        match self.moved.is_empty() && self.stopped.is_empty() {
            true => node.remove(&path(name)).map(drop),
            false => self.save(node, name),
        }
    }
}

/// Returns the names of the nodes that are out of service and may be powered off.
pub fn out_of_service(node: &Node) -> anyhow::Result<Vec<String>> {
    names_matching(node, |record| !record.is_in_service)
}

/// Returns the names of the nodes that have guests to be migrated back.
pub(super) fn awaiting_guests(node: &Node) -> anyhow::Result<Vec<String>> {
    names_matching(node, |record| !record.moved.is_empty())
}

fn names_matching(node: &Node, predicate: fn(&Record) -> bool) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for name in all(node)? {
        if Record::load(node, &name)?.as_ref().is_some_and(predicate) {
            names.push(name);
        }
    }
    Ok(names)
}

/// Returns the names of all nodes in maintenance.
pub fn all(node: &Node) -> anyhow::Result<Vec<String>> {
    let files = node.pmxcfs().list(MAINTENANCE)?;
    Ok(files.iter().filter_map(|file| file.strip_suffix(".json")).map(str::to_owned).collect())
}
