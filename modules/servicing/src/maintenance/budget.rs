//! Tracks the memory and storage space that remain on the other nodes while a plan assigns guests to them. Performs no
//! I/O.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use formats::capacity::NodeCapacity;
use formats::guest_config::GuestConfig;

/// Amount of data to copy in MiB, keyed by storage ID.
pub(super) type CopySizes<'a> = BTreeMap<&'a str, u64>;

/// Remaining capacity of each node that has reported its facts.
pub(super) struct Budget(pub(super) BTreeMap<String, NodeCapacity>);

impl Budget {
    /// Returns the memory available to a guest on a node. A VM with huge pages uses the free huge pages first
    /// (PVE/QemuServer/Memory.pm, `hugepages_allocate`).
    fn memory(&self, node: &str, guest: &GuestConfig) -> Option<u64> {
        let capacity = self.0.get(node)?;
        Some(capacity.memory? + if guest.has_huge_pages { capacity.huge_pages } else { 0 })
    }

    /// Sorts nodes by available memory, largest first. Nodes that did not report their memory come last.
    pub(super) fn sort(&self, nodes: &mut [&str], guest: &GuestConfig) {
        nodes.sort_by_key(|name| (Reverse(self.memory(name, guest)), *name));
    }

    pub(super) fn has_memory(&self, node: &str, guest: &GuestConfig) -> bool {
        let is_memory_known = self.0.values().any(|capacity| capacity.memory.is_some());
        self.memory(node, guest).map_or(!is_memory_known, |available| available >= guest.memory)
    }

    /// Describes the shortfall if even the best node has too little memory for the guest.
    pub(super) fn memory_shortfall(&self, best_node: &str, guest: &GuestConfig) -> Option<String> {
        let (available, needed) = (self.memory(best_node, guest)?, guest.memory);
        (available < needed).then(|| {
            format!("needs {needed} MiB of memory, but no other node has more than {available} MiB available")
        })
    }

    /// Describes the shortfall if the copied disks do not fit on the node. Proxmox VE copies into a thin pool without
    /// checking its free space, and a full pool causes write errors in all of its guests.
    pub(super) fn space_shortfall(&self, node: &str, copy_sizes: &CopySizes<'_>) -> Option<String> {
        let storages = self.0.get(node)?.storages.as_ref()?;
        copy_sizes.iter().find_map(|(id, needed)| {
            let spare = storages.get(*id)?.usable();
            (spare < *needed).then(|| {
                format!("its disks on {id} need {needed} MiB, but {node} can spare only {spare} MiB on that storage")
            })
        })
    }

    pub(super) fn reserve_memory(&mut self, node: &str, guest: &GuestConfig) {
        let Some(capacity) = self.0.get_mut(node) else { return };
        let huge_pages = if guest.has_huge_pages { capacity.huge_pages.min(guest.memory) } else { 0 };
        capacity.huge_pages -= huge_pages;
        capacity.memory =
            capacity.memory.map(|available| available.saturating_sub(guest.memory - huge_pages));
    }

    pub(super) fn reserve_space(&mut self, node: &str, copy_sizes: &CopySizes<'_>) {
        for (id, space) in
            self.0.get_mut(node).and_then(|capacity| capacity.storages.as_mut()).into_iter().flatten()
        {
            space.free = space.free.saturating_sub(copy_sizes.get(id.as_str()).copied().unwrap_or(0));
        }
    }
}
