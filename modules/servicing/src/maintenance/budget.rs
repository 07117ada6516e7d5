//! What the other nodes have left while a plan hands guests to them: memory, and space on their storages. Pure.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use formats::guest_config::GuestConfig;
use formats::capacity::NodeCapacity;

/// MiB that are copied to each storage.
pub(super) type Copies<'a> = BTreeMap<&'a str, u64>;

/// What is left on each node that has reported.
pub(super) struct Budget(pub(super) BTreeMap<String, NodeCapacity>);

impl Budget {
    /// A machine with huge pages takes the free ones first (PVE/QemuServer/Memory.pm, `hugepages_allocate`).
    fn memory(&self, node: &str, guest: &GuestConfig) -> Option<u64> {
        let room = self.0.get(node)?;
        Some(room.memory? + if guest.has_huge_pages { room.huge_pages } else { 0 })
    }

    /// The node with the most memory left comes first. One that did not report has none.
    pub(super) fn sort(&self, nodes: &mut [&str], guest: &GuestConfig) {
        nodes.sort_by_key(|name| (Reverse(self.memory(name, guest)), *name));
    }

    pub(super) fn has_memory(&self, node: &str, guest: &GuestConfig) -> bool {
        let is_known = self.0.values().any(|room| room.memory.is_some());
        self.memory(node, guest).map_or(!is_known, |left| left >= guest.memory)
    }

    /// Says so where the best of the nodes has too little memory.
    pub(super) fn lacks_memory(&self, best: &str, guest: &GuestConfig) -> Option<String> {
        let (left, needed) = (self.memory(best, guest)?, guest.memory);
        (left < needed)
            .then(|| format!("has {needed} MiB of memory, and no other node has more than {left} MiB left"))
    }

    /// Proxmox VE copies into a thin pool without a look at it, and one that is full gives write errors to all its guests.
    pub(super) fn lacks_space(&self, node: &str, copies: &Copies<'_>) -> Option<String> {
        let storages = self.0.get(node)?.storages.as_ref()?;
        copies.iter().find_map(|(id, needed)| {
            let spare = storages.get(*id)?.usable();
            (spare < *needed).then(|| {
                format!("its disks on {id} have {needed} MiB, and {node} can spare {spare} MiB there")
            })
        })
    }

    pub(super) fn take_memory(&mut self, node: &str, guest: &GuestConfig) {
        let Some(room) = self.0.get_mut(node) else { return };
        let huge = if guest.has_huge_pages { room.huge_pages.min(guest.memory) } else { 0 };
        room.huge_pages -= huge;
        room.memory = room.memory.map(|left| left.saturating_sub(guest.memory - huge));
    }

    pub(super) fn take_space(&mut self, node: &str, copies: &Copies<'_>) {
        for (id, space) in self.0.get_mut(node).and_then(|room| room.storages.as_mut()).into_iter().flatten()
        {
            space.free = space.free.saturating_sub(copies.get(id.as_str()).copied().unwrap_or(0));
        }
    }
}
