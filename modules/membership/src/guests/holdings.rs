//! What a cluster has that a node's guests could collide with, and what it has once they are there. The plan and the join decide by
//! the same function.

use std::collections::{BTreeMap, BTreeSet};

use formats::section_config::{Section, find, put, with_value};
use host::Node;
use serde::{Deserialize, Serialize};

use super::luggage::Needed;
use super::{CRON, JOBS, Luggage, STORAGES, names};

/// The keys that say which thing a storage is (`fixed` in the plugins of PVE/Storage), and where its folders are.
const IDENTITY: [&str; 21] = [
    "base",
    "content-dirs",
    "data-pool",
    "datastore",
    "export",
    "fs-name",
    "monhost",
    "namespace",
    "path",
    "pool",
    "portal",
    "server",
    "share",
    "subdir",
    "target",
    "thinpool",
    "vgname",
    "volume",
    "iscsiprovider",
    "mountpoint",
    "snapshot-as-volume-chain",
];
/// What Proxmox VE has where `storage.cfg` lacks it: it takes everything.
const LOCAL: &str = "dir: local\n\tpath /var/lib/vz";

/// Of a cluster, or of the node that is to create it.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct Holdings {
    /// The node of each guest.
    pub guests: BTreeMap<u32, String>,
    /// `storage.cfg`.
    pub storages: String,
    /// `jobs.cfg`.
    pub jobs: String,
    /// `vzdump.cron`.
    pub cron: String,
    /// What it defines for guests to refer to.
    pub names: BTreeSet<String>,
}

impl Holdings {
    /// As `/etc/pve` of this node has them.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        let read = |path: &str| node.pmxcfs().read(path).map(Option::unwrap_or_default);
        let mut guests = BTreeMap::new();
        for (name, own) in observe::all_guests(node)? {
            guests.extend(own.into_iter().map(|guest| (guest.vmid, name.clone())));
        }
        Ok(Self {
            guests,
            storages: read(STORAGES)?,
            jobs: read(JOBS)?,
            cron: read(CRON)?,
            names: names::defined(node)?,
        })
    }

    /// Adds what a node brings, and returns every reason against that. What is there already is not added twice.
    pub fn take_in(&mut self, luggage: &Luggage) -> Vec<String> {
        let (name, mut faults) = (&luggage.node, luggage.faults.clone());
        for vmid in luggage.guests.keys() {
            faults.extend(self.guests.insert(*vmid, name.clone()).map(|other| {
                format!("the id of its guest {vmid} is in use on {other}: restore a backup of one of the two under a free id")
            }));
        }
        for (id, needed) in &luggage.storages {
            faults.extend(self.add_storage(name, id, needed).err());
        }
        for (needed, vmid) in luggage.names.iter().filter(|(needed, _)| !self.names.contains(*needed)) {
            faults.push(format!(
                "its guest {vmid} relies on {needed}, and the cluster does not have that: set it up there, or change the guest"
            ));
        }
        for (id, job) in &luggage.jobs {
            let is_free = find(&self.jobs, id).is_none_or(|there| there.text.trim() == job.trim());
            let own = if is_free {
                job.clone()
            } else {
                job.replacen(&format!(": {id}"), &format!(": {id}-{name}"), 1)
            };
            self.jobs = put(&self.jobs, &own);
        }
        for line in &luggage.cron {
            if !self.cron.lines().any(|there| there == line) {
                self.cron = format!("{}\n{line}\n", self.cron.trim_end());
            }
        }
        faults
    }

    fn add_storage(&mut self, name: &str, id: &str, needed: &Needed) -> Result<(), String> {
        let Some(own) = Section::read(&needed.section) else { return Ok(()) };
        let Some(there) = find(&self.storages, id).or(Section::read(LOCAL).filter(|local| local.id == id))
        else {
            self.storages = put(&self.storages, &with_value(own.text, "nodes", Some(name)));
            return Ok(());
        };
        if let Some(difference) = difference(own, there) {
            return Err(format!(
                "the cluster's storage {id} is another thing ({difference}): add this node's under a new name, and move the \
                 disks there"
            ));
        }
        let mut section = there.text.to_owned();
        if let Some(nodes) = there.nodes().map(Vec::from_iter).filter(|nodes| !nodes.contains(&name)) {
            section = with_value(&section, "nodes", Some(&format!("{},{name}", nodes.join(","))));
        }
        let contents =
            there.value("content").map(|contents| BTreeSet::from_iter(contents.split(',').map(str::trim)));
        if let Some(mut contents) =
            contents.filter(|has| needed.contents.iter().any(|one| !has.contains(one.as_str())))
        {
            contents.extend(needed.contents.iter().map(String::as_str));
            contents.retain(|content| *content != "none");
            section = with_value(&section, "content", Some(&Vec::from_iter(contents).join(",")));
        }
        if section != there.text {
            self.storages = put(&self.storages, &section);
        }
        Ok(())
    }
}

fn difference(own: Section<'_>, there: Section<'_>) -> Option<String> {
    if own.kind != there.kind {
        return Some(format!("{} there, {} here", there.kind, own.kind));
    }
    if there.is_set("disable") && !own.is_set("disable") {
        return Some("it is disabled there".to_owned());
    }
    if own.is_shared() != there.is_shared() {
        return Some("only one of the two is shared".to_owned());
    }
    // Only a ZFS pool has one, and Proxmox VE writes it down when it likes.
    let is_compared = |key: &&str| *key != "mountpoint" || own.value(key).and(there.value(key)).is_some();
    let key = IDENTITY.into_iter().filter(is_compared).find(|key| own.value(key) != there.value(key))?;
    Some(format!(
        "{key} {} there, {} here",
        there.value(key).unwrap_or("none"),
        own.value(key).unwrap_or("none")
    ))
}
