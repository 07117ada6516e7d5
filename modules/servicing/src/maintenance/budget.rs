//! Tracks the memory and storage space that remain on the other nodes while a plan assigns guests to them. Performs no
//! I/O.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use formats::guest_config::GuestConfig;
use formats::capacity::NodeCapacity;

/// Amount of data to copy, in MiB, by storage ID.
pub(super) type Copies<'a> = BTreeMap<&'a str, u64>;

/// Remaining capacity of each node that has reported its facts.
pub(super) struct Budget(pub(super) BTreeMap<String, NodeCapacity>);

impl Budget {
    /// Returns the memory available to a guest on a node. A VM with huge pages uses the free huge pages first
    /// (PVE/QemuServer/Memory.pm, `hugepages_allocate`).
    fn memory(&self, node: &str, guest: &GuestConfig) -> Option<u64> {
        let room = self.0.get(node)?;
        Some(room.memory? + if guest.has_huge_pages { room.huge_pages } else { 0 })
    }

    /// Sorts nodes by available memory, largest first. Nodes that did not report their memory come last.
    pub(super) fn sort(&self, nodes: &mut [&str], guest: &GuestConfig) {
        nodes.sort_by_key(|name| (Reverse(self.memory(name, guest)), *name));
    }

    pub(super) fn has_memory(&self, node: &str, guest: &GuestConfig) -> bool {
        let is_known = self.0.values().any(|room| room.memory.is_some());
        self.memory(node, guest).map_or(!is_known, |left| left >= guest.memory)
    }

    /// Describes the shortfall if even the best node has too little memory for the guest.
    pub(super) fn memory_shortfall(&self, best: &str, guest: &GuestConfig) -> Option<String> {
        let (left, needed) = (self.memory(best, guest)?, guest.memory);
        (left < needed)
            .then(|| format!("needs {needed} MiB of memory, but no other node has more than {left} MiB available"))
    }

    /// Describes the shortfall if the copied disks do not fit on the node. Proxmox VE copies into a thin pool without
    /// checking its free space, and a full pool causes write errors in all of its guests.
    pub(super) fn space_shortfall(&self, node: &str, copies: &Copies<'_>) -> Option<String> {
        let storages = self.0.get(node)?.storages.as_ref()?;
        copies.iter().find_map(|(id, needed)| {
            let spare = storages.get(*id)?.usable();
            (spare < *needed).then(|| {
                format!("its disks on {id} need {needed} MiB, but {node} can spare only {spare} MiB on that storage")
            })
        })
    }

    pub(super) fn reserve_memory(&mut self, node: &str, guest: &GuestConfig) {
        let Some(room) = self.0.get_mut(node) else { return };
        let huge = if guest.has_huge_pages { room.huge_pages.min(guest.memory) } else { 0 };
        room.huge_pages -= huge;
        room.memory = room.memory.map(|left| left.saturating_sub(guest.memory - huge));
    }

    pub(super) fn reserve_space(&mut self, node: &str, copies: &Copies<'_>) {
        for (id, space) in self.0.get_mut(node).and_then(|room| room.storages.as_mut()).into_iter().flatten()
        {
            space.free = space.free.saturating_sub(copies.get(id.as_str()).copied().unwrap_or(0));
        }
    }
}
