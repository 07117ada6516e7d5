//! The cluster-wide record of a node in maintenance: which guests were migrated where, and which were shut down. It is
//! stored in /etc/pve, because the nodes that host the guests in the meantime are the ones that migrate them back.
//!
//! An update or upgrade takes a node out of service only temporarily. Its record lists only its own changes, and contains
//! the record of the administrator's maintenance, if there is one. That record takes its place again at the end.

use std::collections::{BTreeMap, BTreeSet};

use host::paths::MAINTENANCE;
use host::{FileMode, Node};
use result_docs::Documented;
use serde::{Deserialize, Serialize};
use tools::guests::Kind;
use tools::lrm::ManagerStatus;

/// Maintenance record of one node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Record {
    /// Version of the file format.
    pub version: u32,
    /// Guests that were migrated to another node, or were about to be.
    pub moved: Vec<MovedGuest>,
    /// The HA resources that have yet to move back, once the node is being returned to service.
    pub ha_guests: Vec<String>,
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
    /// Whether the record belongs to an update or upgrade, or to an evacuation that may still be rolled back.
    pub is_temporary: bool,
    /// Whether the node was in HA maintenance mode before this temporary maintenance began.
    pub keeps_ha_maintenance: bool,
    /// The record of the maintenance in which the node was before this temporary one began.
    pub kept: Option<Box<Record>>,
    /// Guests that the kept maintenance has shut down, and that a reboot must not leave running.
    pub kept_stopped: Vec<StoppedGuest>,
}

/// A guest that was migrated to another node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
#[serde(default)]
pub struct MovedGuest {
    /// Guest ID.
    pub vmid: u32,
    /// Guest type: C(qemu) or C(lxc).
    #[result(kind = Str)]
    pub kind: Kind,
    /// Name of the target node.
    pub to: String,
}

/// A guest that was shut down.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
#[serde(default)]
pub struct StoppedGuest {
    /// Guest ID.
    pub vmid: u32,
    /// Guest type: C(qemu) or C(lxc).
    #[result(kind = Str)]
    pub kind: Kind,
}

impl StoppedGuest {
    /// Returns the guest's type and ID, as in `VM 100`.
    pub fn display_name(&self) -> String {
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

    /// Loads the part of a node's record that a request may revert. A temporary request must leave the administrator's
    /// maintenance alone, whereas any other request covers all of the record.
    pub fn load_for(node: &Node, name: &str, is_temporary: bool) -> anyhow::Result<Option<Self>> {
        let record = Self::load(node, name)?;
        Ok(if is_temporary {
            record.filter(|record| record.is_temporary || record.is_in_service)
        } else {
            record.map(Self::into_permanent)
        })
    }

    /// Merges the kept record into this one, and hands the result to the administrator.
    pub fn into_permanent(mut self) -> Self {
        if let Some(mut kept) = self.kept.take() {
            kept.moved.retain(|guest| self.moved.iter().all(|later| later.vmid != guest.vmid));
            kept.stopped.retain(|guest| !self.stopped.contains(guest));
            kept.ignore.retain(|id| !self.ignore.contains(id));
            self.moved.extend(kept.moved);
            self.stopped.extend(kept.stopped);
            self.ignore.extend(kept.ignore);
            self.shutdown_requests.extend(kept.shutdown_requests);
            self.local_disks |= kept.local_disks;
            self.has_set_noout |= kept.has_set_noout;
            self.is_in_service = false;
        }
        Self { is_temporary: false, keeps_ha_maintenance: false, kept_stopped: Vec::new(), ..self }
    }

    /// Saves this as the record of node `name`.
    pub fn save(&self, node: &Node, name: &str) -> anyhow::Result<()> {
        node.create_private_dir(MAINTENANCE)?;
        node.write(&path(name), &serde_json::to_vec(self)?, FileMode::Private).map(|_| ())
    }

    /// Loads, modifies and saves the record of a node.
    pub fn update(node: &Node, name: &str, modify: impl FnOnce(&mut Self)) -> anyhow::Result<()> {
        let mut record = Self::load(node, name)?.unwrap_or_default();
        modify(&mut record);
        record.save(node, name)
    }

    /// Saves the record, unless no guests remain to be migrated back or started. In that case the kept record, if
    /// any, replaces it.
    pub fn save_or_remove(&self, node: &Node, name: &str) -> anyhow::Result<()> {
        match (self.moved.is_empty() && self.ha_guests.is_empty() && self.stopped.is_empty(), &self.kept) {
            (true, None) => node.remove(&path(name)).map(drop),
            (true, Some(kept)) => kept.save(node, name),
            (false, _) => self.save(node, name),
        }
    }
}

/// Returns the names of the nodes that are out of service and may be powered off, according to either their record or
/// HA's maintenance mode.
pub fn out_of_service(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let recorded = names_matching(node, |record| !record.is_in_service || record.kept.is_some())?;
    let mut names: BTreeSet<String> = recorded.into_iter().collect();
    names.extend(ManagerStatus::read(node)?.nodes_in_maintenance().map(str::to_owned));
    Ok(names)
}

/// Returns the names of the nodes that have guests to be migrated back.
pub fn awaiting_guests(node: &Node) -> anyhow::Result<Vec<String>> {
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
