//! Finds what depends on a node that leaves its cluster and could be lost or damaged without warning: guests whose
//! configuration no other node keeps, Ceph daemons, and shared storages. Read-only.

use std::collections::BTreeMap;

use formats::facts::{ClusterNode, NodeFacts};
use formats::guest_config;
use formats::storages::{self, LocalCeph};
use host::Node;
use tools::ceph;

use crate::leave::removal;

/// The guests, Ceph daemons and storages that are affected when this node leaves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dependents {
    /// Guests in other directories of /etc/pve/nodes whose own nodes do not keep their configuration, keyed by
    /// directory name.
    pub orphans: BTreeMap<String, Vec<u32>>,
    /// If the node has been renamed: its name in corosync.conf, and the guests stored under that name.
    pub listed_as: Option<(String, Vec<u32>)>,
    /// The Ceph daemons on this node.
    pub ceph: Vec<String>,
    /// The storages that this node shares with the other nodes.
    pub storages: Vec<String>,
    /// For each guest of this node that has disks on shared storages, the IDs of those storages.
    pub disks: BTreeMap<u32, Vec<String>>,
    /// The storages on the cluster's Ceph, to which this node loses access when it leaves. Only set if the node has
    /// neither Ceph daemons nor guests, and the other nodes stay in the cluster.
    pub ceph_access: Option<Vec<String>>,
}

/// Finds the dependents of a member. `others_stay` means that other members remain in the cluster and keep all of its
/// files.
pub fn find(node: &Node, facts: &NodeFacts, others_stay: bool) -> anyhow::Result<Dependents> {
    let Some(cluster) = &facts.cluster else { return Ok(Dependents::default()) };
    let mut found = Dependents::default();
    let listed = |name: &str| cluster.nodes.iter().find(|listed| listed.name == name);
    let mut guests = observe::all_guests(node)?;
    found.listed_as = facts.entry_under_former_name().map(|former| {
        let guests = guests.remove(&former.name).unwrap_or_default();
        (former.name.clone(), guests.into_iter().map(|guest| guest.vmid).collect())
    });
    if !others_stay {
        for (name, guests) in guests.into_iter().filter(|(name, _)| *name != facts.node) {
            if !listed(&name).is_some_and(|listed| is_up(node, listed)) {
                found.orphans.insert(name, guests.into_iter().map(|guest| guest.vmid).collect());
            }
        }
    }
    if cluster.nodes.iter().any(|listed| listed.name != facts.node) {
        found.ceph = ceph::local_daemons(node)?;
        let mut storages = node.pmxcfs().read("/etc/pve/storage.cfg")?.unwrap_or_default();
        // A node with guests keeps its access to Ceph, because their disks may be stored there.
        if others_stay && found.ceph.is_empty() && facts.guests.is_empty() && ceph::is_used(node)? {
            let own = LocalCeph { monitors: &ceph::monitors(node)? };
            found.ceph_access = Some(own.storages(&storages));
            storages = own.without(&storages);
        }
        found.storages = storages::to_remove_on_leave(&storages, &facts.node);
        for guest in &facts.guests {
            let configuration = configuration(node, guest.vmid)?;
            let has_disk = |storage: &&String| guest_config::has_disk_on(&configuration, storage);
            let on: Vec<String> = found.storages.iter().filter(has_disk).cloned().collect();
            if !on.is_empty() {
                found.disks.insert(guest.vmid, on);
            }
        }
    }
    Ok(found)
}

/// Reads the configuration of a guest, whichever node directory it is stored in.
fn configuration(node: &Node, vmid: u32) -> anyhow::Result<String> {
    for name in node.pmxcfs().list("/etc/pve/nodes")? {
        for kind in ["qemu-server", "lxc"] {
            if let Some(text) = node.pmxcfs().read(&format!("/etc/pve/nodes/{name}/{kind}/{vmid}.conf"))? {
                return Ok(text);
            }
        }
    }
    Ok(String::new())
}

/// Whether a configured node is running. A node that is being separated at the same time is no longer a member, but
/// keeps its own guests.
fn is_up(node: &Node, listed: &ClusterNode) -> bool {
    let addresses: Vec<String> = listed.links.values().cloned().collect();
    listed.online == Some(true) || !removal::responding_addresses(node, &addresses).is_empty()
}
