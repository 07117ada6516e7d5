//! Determines which disks of the root pool the node must be able to boot from.

use std::collections::BTreeMap;

use host::Node;

use super::{Device, Pool};
use crate::block_devices::{BlockDevice, BlockDevices};

/// Returns the disks that need an EFI partition, including failed ones. The installer gives every disk one. A group that was
/// added later needs none if another group has one on each disk, because the pool is lost without any of its groups.
pub fn boot_disks<'p>(node: &Node, pool: &'p Pool, devices: &BlockDevices) -> Vec<&'p Device> {
    let mut groups = BTreeMap::<&str, Vec<&Device>>::new();
    for disk in pool.disks().filter(|disk| pool.is_data_disk(disk)) {
        groups.entry(disk.group().unwrap_or(&disk.name)).or_default().push(disk);
    }
    let has_partition = |disk: &&Device| !efi_partitions(node, disk, devices).is_empty();
    let is_complete = |group: &Vec<&Device>| {
        group.iter().any(has_partition) && group.iter().filter(|disk| disk.is_working()).all(has_partition)
    };
    let has_complete_group = groups.values().any(is_complete);
    groups
        .into_values()
        .filter(|group| !has_complete_group || group.iter().any(has_partition))
        .flatten()
        .collect()
}

/// Returns the EFI partitions on the disk that holds a pool's device.
pub fn efi_partitions<'d>(node: &Node, disk: &Device, devices: &'d BlockDevices) -> Vec<&'d BlockDevice> {
    let partitions = disk.connected_disk(node, devices).into_iter().flat_map(|disk| devices.partitions(disk));
    partitions.filter(|partition| partition.is_efi_partition()).collect()
}

/// Returns the paths of the EFI partitions on the pool's failed disks. They are not to be read, because that could block.
pub fn partitions_of_failed_disks(node: &Node, pool: &Pool, devices: &BlockDevices) -> Vec<String> {
    let failed = pool.disks().filter(|disk| pool.is_data_disk(disk) && !disk.is_working());
    failed
        .flat_map(|disk| efi_partitions(node, disk, devices))
        .map(|partition| partition.path.clone())
        .collect()
}
