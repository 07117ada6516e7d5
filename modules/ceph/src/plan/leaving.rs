//! What leaves each node: OSDs whose disks are replaced, and all of a node that is emptied.

use std::collections::{BTreeMap, BTreeSet};

use formats::ceph::{CephFacts, Status, DesiredOsd};
use serde::{Deserialize, Serialize};
use tools::{ceph, disks};

use super::{Host, Service, Wanted};

/// Whether another disk takes the place of an OSD.
#[derive(Clone, Copy, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Successor {
    /// No: the OSD is gone for good.
    #[default]
    None,
    /// One that is not there yet.
    Later,
    /// One that is in the node.
    Now,
    /// One that has its OSD already, which takes over what the old one has. The documented value is `existing`, but
    /// journals and plans keep the spelling `there`.
    #[serde(alias = "existing")]
    There,
}

/// What leaves a node.
#[derive(Clone, Debug, Default, Serialize, PartialEq, Eq)]
pub struct Leaving {
    /// OSDs.
    pub osds: Vec<u32>,
    /// Daemons.
    pub services: Vec<Service>,
    /// Whether other disks take the places of the OSDs.
    pub successor: Successor,
}

/// What leaves, and what prevents it.
#[derive(Default)]
pub(super) struct Farewell {
    /// What leaves each node.
    pub of_nodes: BTreeMap<String, Leaving>,
    /// Nodes that are gone for good, of which Ceph still knows something.
    pub lost: Vec<String>,
    /// Names of what an earlier run has taken away.
    pub unknown: Vec<String>,
    /// What can't be done.
    pub faults: Vec<String>,
}

impl Farewell {
    /// Has OSDs leave a node, all of one run in the same way.
    fn add(&mut self, node: String, osds: Vec<u32>, successor: Successor) {
        let of_node = self.of_nodes.entry(node).or_default();
        if !of_node.osds.is_empty() && of_node.successor != successor {
            self.faults.push(format!(
                "{} and {} of one node can't be removed in the same way (for example, one works and the other has failed): \
                 name them in separate runs",
                list(&of_node.osds),
                list(&osds)
            ));
            return;
        }
        of_node.successor = successor;
        of_node.osds.extend(osds);
    }
}

/// An OSD by its number, as in `3` or `osd.3`.
pub(super) fn number(asked: &str) -> Option<u32> {
    asked.strip_prefix("osd.").unwrap_or(asked).parse().ok()
}

/// The node of an OSD, or of the place that waits for a disk.
fn node_of(status: &Status, id: u32) -> Option<&String> {
    let mut all = status.osds.iter().chain(&status.kept_by_host);
    all.find(|(_, ids)| ids.contains(&id)).map(|(name, _)| name)
}

/// What leaves each node.
pub(super) fn leaving(wanted: &Wanted, status: &Status, new: &BTreeMap<String, Vec<DesiredOsd>>) -> Farewell {
    let mut farewell = Farewell::default();
    for asked in &wanted.drain {
        drain(wanted, status, asked, &mut farewell);
    }
    for asked in &wanted.replace {
        replace(wanted, status, new, asked, &mut farewell);
    }
    for (name, osds) in new {
        let meant = farewell.of_nodes.get(name).map_or(&[][..], |leaving| &leaving.osds);
        let gone = succeeded(wanted, status, name, meant, osds.len());
        if !gone.is_empty() {
            farewell.add(name.clone(), gone, Successor::Now);
        }
    }
    farewell
}

/// A node, or an OSD, that leaves for good.
fn drain(wanted: &Wanted, status: &Status, asked: &str, farewell: &mut Farewell) {
    let host = wanted.hosts.iter().find(|host| host.name == asked);
    if let Some(facts) = host.and_then(|host| host.facts.as_ref()) {
        let here = |kind: Service| ceph::daemon_id(&facts.daemons, kind.word(), asked).is_some();
        let services: Vec<Service> =
            [Service::Mds, Service::Mgr, Service::Mon].into_iter().filter(|kind| here(*kind)).collect();
        let osds = status.osds.get(asked).into_iter().chain(status.kept_by_host.get(asked)).flatten();
        let osds: Vec<u32> = osds.copied().collect();
        if !osds.is_empty() || !services.is_empty() {
            farewell
                .of_nodes
                .insert(asked.to_owned(), Leaving { osds, services, successor: Successor::None });
        }
        return;
    }
    let is_known = |names: &[String]| names.iter().any(|name| name == asked);
    let has_osds = status.osds.contains_key(asked) || status.kept_by_host.contains_key(asked);
    if has_osds || is_known(&status.monitors) || is_known(&status.metadata_servers) {
        farewell.lost.push(asked.to_owned());
        return;
    }
    match number(asked).map(|id| (id, node_of(status, id))) {
        Some((id, Some(node))) if wanted.hosts.iter().any(|host| host.name == *node && host.facts.is_some()) => {
            farewell.add(node.clone(), vec![id], Successor::None);
        }
        Some((id, Some(node))) => farewell.faults.push(format!(
            "osd.{id} is on {node}, which was not checked: if {node} is gone for good, name it in place of its OSDs"
        )),
        found => {
            let name = found.map_or_else(|| asked.to_owned(), |(id, _)| format!("osd.{id}"));
            if status.gone.contains(&name) {
                farewell.unknown.push(name);
            } else {
                farewell.faults.push(format!(
                    "Ceph has nothing called {asked}: it has {}. If {asked} was removed before, leave it out of pve_ceph_drain",
                    there(status)
                ));
            }
        }
    }
}

/// The hosts that Ceph knows, with their OSDs.
fn there(status: &Status) -> String {
    let hosts: BTreeSet<&String> =
        status.osds.keys().chain(status.kept_by_host.keys()).chain(&status.monitors).collect();
    let words = hosts.into_iter().map(|name| {
        let osds: Vec<u32> = status
            .osds
            .get(name)
            .into_iter()
            .chain(status.kept_by_host.get(name))
            .flatten()
            .copied()
            .collect();
        if osds.is_empty() { name.clone() } else { format!("{name} ({})", list(&osds)) }
    });
    let words: Vec<String> = words.collect();
    if words.is_empty() { "no node and no OSD".to_owned() } else { words.join(", ") }
}

/// An OSD whose disk is replaced.
fn replace(
    wanted: &Wanted,
    status: &Status,
    new: &BTreeMap<String, Vec<DesiredOsd>>,
    asked: &str,
    farewell: &mut Farewell,
) {
    let host = |name: &String| wanted.hosts.iter().find(|host| host.name == *name);
    let number = number(asked);
    if number.is_some_and(|id| status.kept.contains(&id)) {
        return;
    }
    let by_disk = |host: &Host| {
        let disks = host.facts.iter().flat_map(|facts| &facts.disks);
        let mut named =
            disks.filter(|disk| disk.device == *asked || disk.names.iter().any(|name| name == asked));
        named.find(|disk| !disk.osds.is_empty()).map(|disk| (host.name.clone(), disk.osds.clone()))
    };
    let found: Vec<(String, Vec<u32>)> = match number {
        Some(id) => node_of(status, id).map(|name| (name.clone(), vec![id])).into_iter().collect(),
        None => wanted.hosts.iter().filter_map(by_disk).collect(),
    };
    let (name, osds) = match found.as_slice() {
        [] => return farewell.faults.push(format!("there is no OSD {asked}")),
        [one] => one.clone(),
        // Nodes that are built alike have the same names by path.
        several => {
            let places: Vec<String> =
                several.iter().map(|(name, osds)| format!("{} of {name}", list(osds))).collect();
            return farewell.faults.push(format!(
                "{asked} is the disk of {}: name the OSD by its number",
                places.join(" and of ")
            ));
        }
    };
    if let Some(beside) = host(&name).and_then(|host| beside(host, &osds, &wanted.replace)) {
        return farewell.faults.push(format!(
            "the disk of OSD {asked} also has {beside}: name that too, with pve_ceph_replace, if the disk goes"
        ));
    }
    let successor = match new.get(&name) {
        _ if osds.iter().all(|id| status.succeeded.contains(id)) => Successor::There,
        None => Successor::Later,
        // No copy is missing at any time, where there is room for both.
        Some(new) if osds.iter().any(|id| status.is_up(*id)) && !shares_database(host(&name), new) => {
            Successor::There
        }
        Some(_) => Successor::Now,
    };
    let device = host(&name).and_then(|host| named(host, &osds));
    if let Some(device) =
        device.filter(|_| successor == Successor::Later && osds.iter().all(|id| status.working.contains(id)))
    {
        return farewell.faults.push(format!(
            "OSD {asked} works on {device}, which pve_ceph_osds names. If this disk has replaced another, all is done: leave \
             pve_ceph_replace out. If it is to be replaced, remove it from pve_ceph_osds"
        ));
    }
    farewell.add(name, osds, successor);
}

/// As many of the OSDs without a disk as the node gets new disks that are not for others: who swaps a disk in its slot and runs the same
/// playbook again means this one.
fn succeeded(wanted: &Wanted, status: &Status, name: &str, others: &[u32], new: usize) -> Vec<u32> {
    let facts = wanted.hosts.iter().find(|host| host.name == name).and_then(|host| host.facts.as_ref());
    let gone = facts.map_or_else(Vec::new, |facts| without_disk(facts, status, name));
    let waiting = status.kept_by_host.get(name).map_or(0, Vec::len);
    let left = new.saturating_sub(others.len() + waiting);
    gone.into_iter().filter(|id| !others.contains(id)).take(left).collect()
}

/// OSDs of a node that do not run, and whose disks are not in it any more.
pub(super) fn without_disk(facts: &CephFacts, status: &Status, name: &str) -> Vec<u32> {
    let is_on_a_disk = |id: &u32| facts.disks.iter().any(|disk| disk.osds.contains(id));
    let own = || status.osds.get(name).into_iter().flatten();
    // Proxmox VE does not list every disk, as those of multipath: then nothing is known of the others either.
    if own().any(|id| status.is_up(*id) && !is_on_a_disk(id)) {
        return Vec::new();
    }
    let is_gone = |id: &&u32| {
        !is_on_a_disk(id) && !status.is_up(**id) && !status.kept.contains(id) && !facts.unlisted.contains(id)
    };
    own().filter(is_gone).copied().collect()
}

/// Whether the new OSDs want a database where others have theirs, which may leave no room until the old one has gone.
fn shares_database(host: Option<&Host>, new: &[DesiredOsd]) -> bool {
    let Some(facts) = host.and_then(|host| host.facts.as_ref()) else { return false };
    let mut devices = new.iter().filter_map(|osd| osd.db_device.as_ref());
    devices.any(|name| disks::find(&facts.disks, name).is_ok_and(|disk| disk.databases > 0))
}

pub(super) fn list(osds: &[u32]) -> String {
    osds.iter().map(|id| format!("osd.{id}")).collect::<Vec<_>>().join(", ")
}

/// OSDs on the disk of these ones that nobody has named.
fn beside(host: &Host, osds: &[u32], replace: &[String]) -> Option<String> {
    let mut disks = host.facts.iter().flat_map(|facts| &facts.disks);
    let disk = disks.find(|disk| osds.iter().any(|id| disk.osds.contains(id)))?;
    let is_named = |id: &u32| {
        osds.contains(id) || replace.iter().any(|one| one.trim_start_matches("osd.") == id.to_string())
    };
    let others: Vec<u32> = disk.osds.iter().copied().filter(|id| !is_named(id)).collect();
    (!others.is_empty()).then(|| list(&others))
}

/// The disk of these OSDs, where it is among those that the host should have.
fn named<'h>(host: &'h Host, osds: &[u32]) -> Option<&'h str> {
    let disks = &host.facts.as_ref()?.disks;
    let mut wanted = host.osds.iter().map(|osd| osd.device.as_str());
    wanted.find(|device| {
        disks::find(disks, device).is_ok_and(|disk| osds.iter().any(|id| disk.osds.contains(id)))
    })
}
