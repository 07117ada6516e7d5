//! What the cluster remembers of a node in maintenance: which guests went where, and which were shut down. It lies in /etc/pve,
//! since the nodes that have the guests now send them back.

use std::collections::BTreeMap;

use host::paths::MAINTENANCE;
use host::{FileMode, Node};
use serde::{Deserialize, Serialize};
use tools::guests::Kind;

/// Guests of a node in maintenance.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Record {
    /// Form of this file.
    pub version: u32,
    /// Guests that went to another node, or were about to.
    pub moved: Vec<Moved>,
    /// Guests that were shut down, or were about to be.
    pub stopped: Vec<Stopped>,
    /// Those of them that have the request and were not seen off yet, each with the time of it in seconds since 1970.
    pub asked: BTreeMap<u32, u64>,
    /// Whether local disks were allowed to be copied, which holds for the way back.
    pub local_disks: bool,
    /// Refusals that were ignored, likewise.
    pub ignore: Vec<String>,
    /// Whether Ceph was asked for this to wait for the node, which is undone with it.
    pub is_ceph_waiting: bool,
    /// Whether the node is back in service, and only guests are still to move back.
    pub is_back: bool,
}

/// A guest that went away.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Moved {
    /// Its number.
    pub vmid: u32,
    /// What it is.
    pub kind: Kind,
    /// Where it went.
    pub to: String,
}

/// A guest that was shut down.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Stopped {
    /// Its number.
    pub vmid: u32,
    /// What it is.
    pub kind: Kind,
}

impl Stopped {
    pub(crate) fn title(&self) -> String {
        format!("{} {}", self.kind.label(), self.vmid)
    }
}

fn path(name: &str) -> String {
    format!("{MAINTENANCE}/{name}.json")
}

impl Record {
    /// That of a node; `None` where it is in service.
    pub fn load(node: &Node, name: &str) -> anyhow::Result<Option<Self>> {
        // What can't be read is a record all the same: the node is in maintenance.
        Ok(node.pmxcfs().read(&path(name))?.map(|text| serde_json::from_str(&text).unwrap_or_default()))
    }

    /// Writes it down.
    pub fn save(&self, node: &Node, name: &str) -> anyhow::Result<()> {
        node.create_private_dir(MAINTENANCE)?;
        node.write(&path(name), &serde_json::to_vec(self)?, FileMode::Private).map(|_| ())
    }

    /// Changes that of a node.
    pub(super) fn change(node: &Node, name: &str, change: impl FnOnce(&mut Self)) -> anyhow::Result<()> {
        let mut record = Self::load(node, name)?.unwrap_or_default();
        change(&mut record);
        record.save(node, name)
    }

    /// Writes it down, or forgets it where no guest is left to be looked after.
    pub(super) fn save_or_forget(&self, node: &Node, name: &str) -> anyhow::Result<()> {
        match self.moved.is_empty() && self.stopped.is_empty() {
            true => node.remove(&path(name)).map(drop),
            false => self.save(node, name),
        }
    }
}

/// Names of those that may be switched off.
pub fn out_of_service(node: &Node) -> anyhow::Result<Vec<String>> {
    names(node, |record| !record.is_back)
}

/// Names of those whose guests are to come back.
pub(super) fn awaiting_guests(node: &Node) -> anyhow::Result<Vec<String>> {
    names(node, |record| !record.moved.is_empty())
}

fn names(node: &Node, is_it: fn(&Record) -> bool) -> anyhow::Result<Vec<String>> {
    let mut found = Vec::new();
    for name in all(node)? {
        if Record::load(node, &name)?.as_ref().is_some_and(is_it) {
            found.push(name);
        }
    }
    Ok(found)
}

/// Names of all nodes in maintenance.
pub fn all(node: &Node) -> anyhow::Result<Vec<String>> {
    let files = node.pmxcfs().list(MAINTENANCE)?;
    Ok(files.iter().filter_map(|file| file.strip_suffix(".json")).map(str::to_owned).collect())
}
