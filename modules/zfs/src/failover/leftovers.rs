//! Finds the copies of a guest's disks on members that no job of the guest writes to. A job that was deleted with `--keep`
//! or `--force` leaves one behind, and it can be newer than the replicas of the remaining jobs.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use formats::storages::Storages;
use host::Node;
use tools::zfs::{self, Dataset, Datasets};

/// The datasets of each member, or the reason why they could not be listed.
pub(super) type Copies = BTreeMap<String, Result<Datasets, String>>;

/// Finds copies, and lists each member only once.
pub(super) struct Finder<'a> {
    node: &'a Node,
    storages: Storages,
    listings: Copies,
}

impl<'a> Finder<'a> {
    pub(super) fn new(node: &'a Node) -> anyhow::Result<Self> {
        Ok(Self { node, storages: observe::storage_list(node)?, listings: Copies::new() })
    }

    /// Returns the copies of a guest's disks on these members. A member without any is left out.
    pub(super) fn find<'m>(
        &mut self,
        members: impl Iterator<Item = &'m String>,
        vmid: u32,
        disks: &BTreeSet<String>,
    ) -> Copies {
        let mut copies = Copies::new();
        for member in members {
            let list = || zfs::list(self.node, member, &self.storages).map_err(|error| format!("{error:#}"));
            let mut copy = self.listings.entry(member.clone()).or_insert_with(list).clone();
            if let Ok(datasets) = &mut copy {
                datasets.retain(|name, _| disks.contains(name));
                zfs::forget_housekeeping(self.node, member, datasets, vmid);
            }
            if !copy.as_ref().is_ok_and(Datasets::is_empty) {
                copies.insert(member.clone(), copy);
            }
        }
        copies
    }
}

/// Returns whether a leftover is from a later run than a replica, or has changed since the replica's last run. An older
/// leftover often shares no snapshot with the replica any more, and must not count against it.
pub(super) fn is_later(leftover: &Dataset, replica: &Dataset) -> bool {
    match leftover.replicated_at().cmp(&replica.replicated_at()) {
        Ordering::Equal => leftover.has_data_missing_from(replica),
        order => order.is_gt(),
    }
}
