//! Finds the resources that could be lost or damaged without warning when a node leaves its cluster: guests whose
//! configuration no other node keeps, Ceph daemons, and shared storages. Read-only.

use std::collections::BTreeMap;

use formats::facts::{ClusterNode, ClusterState, NodeFacts};
use formats::guest_config;
use formats::guest_file::{GuestFile, Kind};
use formats::section_file::{Dialect, SectionFile};
use formats::storages::LocalCeph;
use host::Node;
use observe::presence;
use tools::ceph;
use tools::tasks::{self, Task};

/// The guests, Ceph daemons and storages that are affected when this node leaves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Dependents {
    /// Guests whose configuration would be lost: they belong to other directories in /etc/pve/nodes, and their nodes do
    /// not keep a copy. Keyed by directory name.
    pub orphans: BTreeMap<String, Vec<u32>>,
    /// If the node has been renamed: its name in corosync.conf, and the guests stored under that name.
    pub former_name: Option<(String, Vec<u32>)>,
    /// The Ceph daemons on this node.
    pub ceph_daemons: Vec<String>,
    /// The running tasks, which would fail when pmxcfs stops. Without quorum, they cannot write to it anyway.
    pub tasks: Vec<Task>,
    /// Whether the cluster has SDN VNets.
    pub has_vnets: bool,
    /// The storages that this node shares with the other nodes.
    pub shared_storages: Vec<String>,
    /// For each guest of this node that has disks on shared storages, the IDs of those storages.
    pub shared_disks: BTreeMap<u32, Vec<String>>,
    /// The cluster's Ceph-backed storages, which this node can no longer access after it leaves. Only set if the node
    /// has neither Ceph daemons nor guests, and the other nodes stay in the cluster.
    pub ceph_access: Option<Vec<String>>,
}

/// Finds the dependents of a member. `others_stay` means that other members remain in the cluster and keep all of its
/// files.
pub fn find(node: &Node, facts: &NodeFacts, others_stay: bool) -> anyhow::Result<Dependents> {
    let Some(cluster) = &facts.cluster else { return Ok(Dependents::default()) };
    let mut dependents = Dependents::default();
    if facts.state == ClusterState::Member {
        dependents.tasks = tasks::running(node)?;
    }
    let entry = |name: &str| cluster.nodes.iter().find(|entry| entry.name == name);
    let mut guests = observe::all_guests(node)?;
    dependents.former_name = facts.entry_under_former_name().map(|former| {
        let guests = guests.remove(&former.name).unwrap_or_default();
        (former.name.clone(), guests.into_iter().map(|guest| guest.vmid).collect())
    });
    if !others_stay {
        for (name, guests) in guests.into_iter().filter(|(name, _)| *name != facts.node) {
            if !entry(&name).is_some_and(|entry| is_up(node, entry)) {
                dependents.orphans.insert(name, guests.into_iter().map(|guest| guest.vmid).collect());
            }
        }
    }
    if cluster.nodes.iter().any(|entry| entry.name != facts.node) {
        let vnets = node.pmxcfs().read_bytes("/etc/pve/sdn/vnets.cfg")?.unwrap_or_default();
        dependents.has_vnets = SectionFile::from_bytes(Dialect::Plain, &vnets).sections().next().is_some();
        dependents.ceph_daemons = ceph::local_daemons(node)?;
        let storages = observe::storage_list(node)?;
        dependents.shared_storages = storages.to_remove_on_leave(&facts.node);
        // A node with guests keeps its access to Ceph, because their disks may be stored there.
        if others_stay
            && dependents.ceph_daemons.is_empty()
            && facts.guests.is_empty()
            && ceph::is_used(node)?
        {
            let on_ceph = LocalCeph { monitors: &ceph::monitors(node)? }.storages(&storages);
            dependents.shared_storages.retain(|id| !on_ceph.contains(id));
            dependents.ceph_access = Some(on_ceph);
        }
        for guest in &facts.guests {
            let Some(configuration) = read_guest_config(node, guest.vmid)? else { continue };
            let has_disk = |storage: &&String| guest_config::has_disk_on(&configuration, storage);
            let used_storages: Vec<String> =
                dependents.shared_storages.iter().filter(has_disk).cloned().collect();
            if !used_storages.is_empty() {
                dependents.shared_disks.insert(guest.vmid, used_storages);
            }
        }
    }
    Ok(dependents)
}

/// Reads the configuration of a guest, whichever node directory it is stored in.
fn read_guest_config(node: &Node, vmid: u32) -> anyhow::Result<Option<GuestFile>> {
    for name in node.pmxcfs().list("/etc/pve/nodes")? {
        for kind in [Kind::Qemu, Kind::Lxc] {
            if let Some(text) =
                node.pmxcfs().read(&format!("/etc/pve/nodes/{name}/{}/{vmid}.conf", kind.directory()))?
            {
                return Ok(Some(GuestFile::parse(kind, &text)));
            }
        }
    }
    Ok(None)
}

/// Whether a node in the node list is running. A node that is being separated at the same time is no longer a member,
/// but still keeps its own guests.
fn is_up(node: &Node, entry: &ClusterNode) -> bool {
    let addresses: Vec<String> = entry.links.values().cloned().collect();
    entry.online == Some(true) || !presence::responding_addresses(node, &addresses).is_empty()
}
