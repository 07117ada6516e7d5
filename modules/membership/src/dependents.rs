//! What depends on a node that leaves its cluster, and would be lost, or harmed, without anybody having been warned: guests whose
//! configuration no other node keeps, Ceph's daemons, shared storages. Reads only.

use std::collections::BTreeMap;

use formats::facts::{ClusterNode, NodeFacts};
use formats::guest_config;
use formats::storages::{self, LocalCeph};
use host::Node;
use tools::ceph;

use crate::leave::removal;

/// What depends on this node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dependents {
    /// Guests below other names of /etc/pve/nodes whose nodes don't keep them, by these names.
    pub orphans: BTreeMap<String, Vec<u32>>,
    /// The name by which the cluster lists it, where it has another one now, and its guests below that name.
    pub listed_as: Option<(String, Vec<u32>)>,
    /// Ceph's daemons on it.
    pub ceph: Vec<String>,
    /// Storages that it shares with the other nodes.
    pub storages: Vec<String>,
    /// Guests of this node with disks on them, and on which.
    pub disks: BTreeMap<u32, Vec<String>>,
    /// Storages on the cluster's Ceph, of which nothing is on this node, and which no guest of it needs: its access to them goes as it
    /// leaves the others.
    pub ceph_access: Option<Vec<String>>,
}

/// Looks at a member. `others_stay`: other members go on with the cluster and all of its files.
pub fn look(node: &Node, facts: &NodeFacts, others_stay: bool) -> anyhow::Result<Dependents> {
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
        // Guests that stay on it may have their disks there.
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

/// Of a guest, below whatever name of its node.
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

/// A node that is being taken out at the same time is no member any more, and keeps its own guests.
fn is_up(node: &Node, listed: &ClusterNode) -> bool {
    let addresses: Vec<String> = listed.links.values().cloned().collect();
    listed.online == Some(true) || !removal::answers(node, &addresses).is_empty()
}
