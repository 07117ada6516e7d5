//! Finds the cloud-init drives that replicated VMs have left on other nodes. The drive is not replicated, so it stays
//! behind when HA recovers its VM. A migration to that node then fails, because the drive must keep its name
//! (PVE/QemuMigrate.pm, `sync_offline_local_volumes`).

use std::collections::{BTreeMap, BTreeSet};

use ha::eligibility::NodeCapabilities;
use host::Node;
use tools::zfs;

use super::Guest;

/// Returns the problem for each of the guests and `targets` that has one. Only replication targets are asked.
pub(super) fn find(
    node: &Node,
    guests: &[Guest],
    capabilities: &NodeCapabilities,
    targets: &BTreeSet<String>,
) -> BTreeMap<(u32, String), String> {
    let (storages, mut listings, mut problems) = (&capabilities.storages, BTreeMap::new(), BTreeMap::new());
    for job in capabilities.jobs.iter().filter(|job| targets.contains(&job.target)) {
        let volumes =
            guests.iter().filter(|guest| guest.vmid == job.vmid).flat_map(|guest| &guest.config.volumes);
        for drive in volumes.filter(|volume| volume.is_regenerated) {
            let (target, storage, name) = (&job.target, &drive.storage, &drive.name);
            let Some(pool) = storages.get(storage).and_then(|storage| storage.zfs_pool()) else { continue };
            let problem = match listings.entry(target).or_insert_with(|| zfs::list(node, target, storages)) {
                Ok(datasets) if !datasets.contains_key(&format!("{pool}/{name}")) => continue,
                Ok(_) => format!(
                    "{target} still has an old copy of its cloud-init drive, which would make the migration fail: run \
                     \"pvesm free {storage}:{name}\" on {target}"
                ),
                Err(error) => format!("{error:#}"),
            };
            problems.insert((job.vmid, target.clone()), problem);
        }
    }
    problems
}
