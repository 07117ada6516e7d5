//! Plans what to remove from each node: OSDs whose disks are replaced, and all daemons of a drained node.

use std::collections::{BTreeMap, BTreeSet};

use formats::ceph::{CephFacts, DesiredOsd, Status};
use serde::{Deserialize, Serialize};
use tools::{ceph, disks};

use super::{DesiredState, Host, Service};

/// Whether and when an OSD is replaced by one on another disk.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Successor {
    /// The OSD is removed permanently.
    #[default]
    None,
    /// The replacement disk is added later.
    Later,
    /// The replacement disk is already in the node.
    Now,
    /// The replacement OSD already exists and takes over the data. The documented value is `existing`, but journals and
    /// plans keep the spelling `there`.
    #[serde(alias = "existing")]
    #[serde(rename = "there")]
    Existing,
}

/// The OSDs and daemons to remove from a node.
#[derive(Clone, Debug, Default, Serialize, PartialEq, Eq)]
pub struct Leaving {
    /// The IDs of the OSDs to remove.
    pub osds: Vec<u32>,
    /// The other daemons to remove.
    pub services: Vec<Service>,
    /// Whether and when the OSDs are replaced.
    pub successor: Successor,
}

/// The planned removals on all nodes, and the problems that prevent them.
#[derive(Default)]
pub(super) struct Removals {
    /// The removals, by node.
    pub by_node: BTreeMap<String, Leaving>,
    /// The permanently lost nodes that still have entries in Ceph.
    pub lost: Vec<String>,
    /// The nodes and OSDs that an earlier run has already removed.
    pub already_removed: Vec<String>,
    /// The reasons why requested removals are not possible.
    pub problems: Vec<String>,
}

impl Removals {
    /// Adds OSDs to remove from a node. All OSDs removed from one node in a run must have the same type of successor.
    fn add(&mut self, node: String, osds: Vec<u32>, successor: Successor) {
        let entry = self.by_node.entry(node).or_default();
        if !entry.osds.is_empty() && entry.successor != successor {
            self.problems.push(format!(
                "{} and {} are on the same node but must be removed in different ways (for example, one is running \
                 and the other has failed): specify them in separate runs",
                format_osds(&entry.osds),
                format_osds(&osds)
            ));
            return;
        }
        entry.successor = successor;
        entry.osds.extend(osds);
    }
}

/// Parses an OSD ID written as `3` or `osd.3`.
pub(super) fn parse_osd_id(requested: &str) -> Option<u32> {
    requested.trim_prefix("osd.").parse().ok()
}

/// Returns the node that has an OSD or has its ID reserved.
fn node_of(status: &Status, id: u32) -> Option<&String> {
    let mut osds_by_host = status.osds.iter().chain(&status.destroyed_by_host);
    osds_by_host.find(|(_, ids)| ids.contains(&id)).map(|(name, _)| name)
}

/// Plans the removals for drained nodes and OSDs and for replaced disks.
pub(super) fn leaving(
    desired: &DesiredState,
    status: &Status,
    new_osds: &BTreeMap<String, Vec<DesiredOsd>>,
) -> Removals {
    let mut removals = Removals::default();
    for requested in &desired.drain {
        drain(desired, status, requested, &mut removals);
    }
    for requested in &desired.replace {
        replace(desired, status, new_osds, requested, &mut removals);
    }
    for (name, osds) in new_osds {
        let planned = removals.by_node.get(name).map_or(&[][..], |leaving| &leaving.osds);
        let diskless = implicitly_replaced(desired, status, name, planned, osds.len());
        if !diskless.is_empty() {
            removals.add(name.clone(), diskless, Successor::Now);
        }
    }
    removals
}

/// Plans the permanent removal of a node or an OSD.
fn drain(desired: &DesiredState, status: &Status, requested: &str, removals: &mut Removals) {
    let host = desired.hosts.iter().find(|host| host.name == requested);
    if let Some(facts) = host.and_then(|host| host.facts.as_ref()) {
        let is_present =
            |kind: Service| ceph::daemon_id(&facts.daemons, kind.short_name(), requested).is_some();
        let services: Vec<Service> =
            [Service::Mds, Service::Mgr, Service::Mon].into_iter().filter(|kind| is_present(*kind)).collect();
        let osds =
            status.osds.get(requested).into_iter().chain(status.destroyed_by_host.get(requested)).flatten();
        let osds: Vec<u32> = osds.copied().collect();
        if !osds.is_empty() || !services.is_empty() {
            removals
                .by_node
                .insert(requested.to_owned(), Leaving { osds, services, successor: Successor::None });
        }
        return;
    }
    let contains_node = |names: &[String]| names.iter().any(|name| name == requested);
    let has_osds = status.osds.contains_key(requested) || status.destroyed_by_host.contains_key(requested);
    if has_osds || contains_node(&status.monitors) || contains_node(&status.metadata_servers) {
        removals.lost.push(requested.to_owned());
        return;
    }
    match parse_osd_id(requested).map(|id| (id, node_of(status, id))) {
        Some((id, Some(node))) if desired.hosts.iter().any(|host| host.name == *node && host.facts.is_some()) => {
            removals.add(node.clone(), vec![id], Successor::None);
        }
        Some((id, Some(node))) => removals.problems.push(format!(
            "osd.{id} is on {node}, which was not checked: if {node} is permanently lost, specify the node instead \
             of its OSDs"
        )),
        unmatched => {
            let name = unmatched.map_or_else(|| requested.to_owned(), |(id, _)| format!("osd.{id}"));
            if status.removed.contains(&name) {
                removals.already_removed.push(name);
            } else {
                removals.problems.push(format!(
                    "Ceph has no node or OSD named {requested}: it has {}. If {requested} was removed earlier, delete it \
                     from pve_ceph_drain",
                    describe_hosts(status)
                ));
            }
        }
    }
}

/// Lists the hosts in Ceph and their OSDs, for use in a message.
fn describe_hosts(status: &Status) -> String {
    let hosts: BTreeSet<&String> =
        status.osds.keys().chain(status.destroyed_by_host.keys()).chain(&status.monitors).collect();
    let entries = hosts.into_iter().map(|name| {
        let osds: Vec<u32> = status
            .osds
            .get(name)
            .into_iter()
            .chain(status.destroyed_by_host.get(name))
            .flatten()
            .copied()
            .collect();
        if osds.is_empty() { name.clone() } else { format!("{name} ({})", format_osds(&osds)) }
    });
    let entries: Vec<String> = entries.collect();
    if entries.is_empty() { "no nodes or OSDs".to_owned() } else { entries.join(", ") }
}

/// Plans the removal of an OSD whose disk is replaced.
fn replace(
    desired: &DesiredState,
    status: &Status,
    new_osds: &BTreeMap<String, Vec<DesiredOsd>>,
    requested: &str,
    removals: &mut Removals,
) {
    let find_host = |name: &String| desired.hosts.iter().find(|host| host.name == *name);
    let osd_id = parse_osd_id(requested);
    if osd_id.is_some_and(|id| status.destroyed.contains(&id)) {
        return;
    }
    let by_disk = |host: &Host| {
        let disks = host.facts.iter().flat_map(|facts| &facts.disks);
        let mut matching =
            disks.filter(|disk| disk.device == *requested || disk.names.iter().any(|name| name == requested));
        matching.find(|disk| !disk.osds.is_empty()).map(|disk| (host.name.clone(), disk.osds.clone()))
    };
    let candidates: Vec<(String, Vec<u32>)> = match osd_id {
        Some(id) => node_of(status, id).map(|name| (name.clone(), vec![id])).into_iter().collect(),
        None => desired.hosts.iter().filter_map(by_disk).collect(),
    };
    let (name, osds) = match candidates.as_slice() {
        [] => {
            return match osd_id.map(|id| format!("osd.{id}")).filter(|name| status.removed.contains(name)) {
                Some(name) => removals.already_removed.push(name),
                None => removals.problems.push(format!(
                    "OSD {requested} does not exist: if it has already been replaced, delete it from pve_ceph_replace"
                )),
            };
        }
        [single_match] => single_match.clone(),
        // Nodes with identical hardware have the same by-path disk names.
        multiple_matches => {
            let matches: Vec<String> = multiple_matches
                .iter()
                .map(|(name, osds)| format!("{} on {name}", format_osds(osds)))
                .collect();
            return removals.problems.push(format!(
                "{requested} matches the disks of {}: specify the OSD by its ID",
                matches.join(" and ")
            ));
        }
    };
    if let Some(neighbours) =
        find_host(&name).and_then(|host| unspecified_neighbours(host, &osds, &desired.replace))
    {
        return removals.problems.push(format!(
            "the disk of OSD {requested} also holds {neighbours}: to replace the disk, list all of its OSDs in \
             pve_ceph_replace"
        ));
    }
    let successor = match new_osds.get(&name) {
        _ if osds.iter().all(|id| status.replaced.contains(id)) => Successor::Existing,
        None => Successor::Later,
        // If both OSDs can exist side by side, no replica is missing at any time.
        Some(new_osds)
            if osds.iter().any(|id| status.is_up(*id)) && !shares_database(find_host(&name), new_osds) =>
        {
            Successor::Existing
        }
        Some(_) => Successor::Now,
    };
    let device = find_host(&name).and_then(|host| specified_device(host, &osds));
    if let Some(device) =
        device.filter(|_| successor == Successor::Later && osds.iter().all(|id| status.up_in.contains(id)))
    {
        return removals.problems.push(format!(
            "OSD {requested} is running on {device}, which is listed in pve_ceph_osds. If this is the new disk, the \
             replacement is complete: unset pve_ceph_replace. If this disk is to be replaced, remove it from \
             pve_ceph_osds"
        ));
    }
    removals.add(name, osds, successor);
}

/// Returns the OSDs with missing disks that new disks replace implicitly, one for each new disk that does not already
/// replace another OSD. This lets the administrator swap a disk in its bay and simply rerun the playbook.
fn implicitly_replaced(
    desired: &DesiredState,
    status: &Status,
    name: &str,
    planned: &[u32],
    new_disk_count: usize,
) -> Vec<u32> {
    let facts = desired.hosts.iter().find(|host| host.name == name).and_then(|host| host.facts.as_ref());
    let diskless = facts.map_or_else(Vec::new, |facts| without_disk(facts, status, name));
    let reserved_count = status.destroyed_by_host.get(name).map_or(0, Vec::len);
    let spare_disk_count = new_disk_count.saturating_sub(planned.len() + reserved_count);
    diskless.into_iter().filter(|id| !planned.contains(id)).take(spare_disk_count).collect()
}

/// Returns the OSDs of a node that are not running and whose disks are no longer present.
pub(super) fn without_disk(facts: &CephFacts, status: &Status, name: &str) -> Vec<u32> {
    let is_on_a_disk = |id: &u32| facts.disks.iter().any(|disk| disk.osds.contains(id));
    let node_osds = || status.osds.get(name).into_iter().flatten();
    // Proxmox VE does not list some disks, such as multipath devices. If the disk of a running OSD is not listed,
    // the list proves nothing about the other OSDs either.
    if node_osds().any(|id| status.is_up(*id) && !is_on_a_disk(id)) {
        return Vec::new();
    }
    let is_missing = |id: &&u32| {
        !is_on_a_disk(id)
            && !status.is_up(**id)
            && !status.destroyed.contains(id)
            && !facts.unlisted_osds.contains(id)
    };
    node_osds().filter(is_missing).copied().collect()
}

/// Returns whether a new OSD puts its database on a disk that already holds databases. That disk may have no free space
/// until the old OSD is removed.
fn shares_database(host: Option<&Host>, new_osds: &[DesiredOsd]) -> bool {
    let Some(facts) = host.and_then(|host| host.facts.as_ref()) else { return false };
    let mut devices = new_osds.iter().filter_map(|osd| osd.db_device.as_ref());
    devices.any(|name| disks::find(&facts.disks, name).is_ok_and(|disk| disk.databases > 0))
}

/// Describes the data that the removal of these OSDs wipes, or returns `None` if none of it is on the node's disks.
pub(super) fn wipe_step(facts: &CephFacts, osds: &[u32]) -> Option<String> {
    let mut wiped = Vec::new();
    for disk in &facts.disks {
        let ids: Vec<u32> = disk.osds.iter().copied().filter(|id| osds.contains(id)).collect();
        wiped
            .extend((!ids.is_empty()).then(|| format!("the data of {} on {}", format_osds(&ids), disk.path)));
    }
    // The facts do not show which OSD a database belongs to.
    if !osds.is_empty() && facts.disks.iter().any(|disk| disk.databases > 0) {
        wiped.push(format!("any separate database of {}", format_osds(osds)));
    }
    (!wiped.is_empty()).then(|| format!("wipe {}", wiped.join(" and ")))
}

pub(super) fn format_osds(osds: &[u32]) -> String {
    osds.iter().map(|id| format!("osd.{id}")).collect::<Vec<_>>().join(", ")
}

/// Lists the other OSDs on the same disk as the given ones that were not specified for replacement.
fn unspecified_neighbours(host: &Host, osds: &[u32], replace: &[String]) -> Option<String> {
    let mut disks = host.facts.iter().flat_map(|facts| &facts.disks);
    let disk = disks.find(|disk| osds.iter().any(|id| disk.osds.contains(id)))?;
    let is_specified = |id: &u32| {
        osds.contains(id) || replace.iter().any(|entry| entry.trim_start_matches("osd.") == id.to_string())
    };
    let unspecified: Vec<u32> = disk.osds.iter().copied().filter(|id| !is_specified(id)).collect();
    (!unspecified.is_empty()).then(|| format_osds(&unspecified))
}

/// Returns the disk of the given OSDs if it is one of the disks specified for the host.
fn specified_device<'h>(host: &'h Host, osds: &[u32]) -> Option<&'h str> {
    let disks = &host.facts.as_ref()?.disks;
    let mut devices = host.osds.iter().map(|osd| osd.device.as_str());
    devices.find(|device| {
        disks::find(disks, device).is_ok_and(|disk| osds.iter().any(|id| disk.osds.contains(id)))
    })
}
