//! The new disk, which is the only one that a replacement writes to: recognises it again, and partitions it.

use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::disk::{Disk, format_size};
use host::{Cmd, Deadline, Node, Progress};
use serde::{Deserialize, Serialize};
use tools::block_devices::{self, BlockDevice, BlockDevices};
use tools::zpool::Device;
use tools::zpool::identity::without_partition;
use tools::{disks, names};

use super::boot_layout::{Partition, WHOLE_DISK, layout};

/// The bytes at each end of a partition in which signatures are found, including the labels of ZFS.
const SIGNATURE_AREA: u64 = 4 << 20;

/// What identifies the new disk, whatever the kernel calls it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct NewDisk {
    /// The name by which the user has chosen the disk.
    pub(crate) path: String,
    size: u64,
    serial: Option<String>,
    wwn: Option<String>,
}

impl NewDisk {
    pub(super) fn new(name: &str, device: &BlockDevice) -> Self {
        Self {
            path: name.to_owned(),
            size: device.size,
            serial: device.serial.clone(),
            wwn: device.wwn.clone(),
        }
    }

    pub(super) fn describe(&self) -> String {
        format!("{} ({})", self.path, format_size(self.size))
    }

    /// Returns whether a name refers to this disk.
    pub(crate) fn has_name(&self, node: &Node, name: &str) -> bool {
        name == self.path
            || node.canonicalize(name).is_some_and(|device| Some(device) == node.canonicalize(&self.path))
    }

    /// Returns whether a device of a pool is on this disk. Only the name of a working device can be resolved.
    pub(super) fn holds(&self, node: &Node, device: &Device) -> bool {
        let resolved = node.canonicalize(device.path()).zip(node.canonicalize(&self.path));
        self.path.starts_with("/dev/disk/by-id/") && without_partition(device.path()) == self.path
            || device.is_working() && resolved.is_some_and(|(device, disk)| disks::is_part_of(&device, &disk))
    }

    /// Finds the disk, and fails if its name has passed to another one.
    pub(super) fn identify<'d>(
        &self,
        node: &Node,
        devices: &'d BlockDevices,
    ) -> anyhow::Result<&'d BlockDevice> {
        let device = devices.find(node, &self.path);
        let device = device
            .with_context(|| format!("{} is not connected: connect it, or choose another disk", self.path))?;
        ensure!(
            (device.size, &device.serial, &device.wwn) == (self.size, &self.serial, &self.wwn),
            "{} is no longer the disk that was chosen, because its size or serial number has changed: choose the disk again",
            self.path
        );
        Ok(device)
    }

    /// Identifies the disk, and fails unless it is empty. After an earlier attempt, it may also hold what that attempt has
    /// written: `partitions`, or those of ZFS if there are none, with at most a label of the pool.
    pub(super) fn ensure_writable(
        &self,
        node: &Node,
        earlier: Option<(u64, &[Partition])>,
    ) -> anyhow::Result<Disk> {
        let (devices, own_name) = (BlockDevices::list(node)?, names::own_name(node)?);
        let device = self.identify(node, &devices)?;
        let disk =
            Disk { path: self.path.clone(), device: device.path.clone(), size: self.size, ..Disk::default() };
        let is_leftover = earlier.is_some_and(|(pool_id, partitions)| {
            let planned: Vec<_> =
                partitions.iter().map(|partition| (partition.number, partition.kind.as_str())).collect();
            let is_unused = |partition: &&BlockDevice| match partition.content.as_deref() {
                None => true,
                Some(content) => content == "zfs_member" && partition.uuid == Some(pool_id.to_string()),
            };
            layout(&devices, device) == if planned.is_empty() { &WHOLE_DISK } else { &planned[..] }
                && devices.partitions(device).iter().all(is_unused)
        });
        let problem = if is_leftover {
            disks::current_use(node, &own_name, &disk)?
        } else {
            disks::current_problem(node, &own_name, &disk)?
        };
        if let Some(problem) = problem {
            bail!(
                "{} is no longer empty, because {problem}: choose another disk, or wipe it if its data is not needed",
                self.path
            );
        }
        Ok(disk)
    }

    /// Clears the disk, creates the partitions, and returns the name of the device that ZFS is to get.
    ///
    /// The manual copies the table of a healthy disk with `sgdisk -R`, and then replaces the GUIDs. Creating the same partitions
    /// gives the same result, also on a slightly smaller disk. No command names the healthy disk, and no GUID ever exists twice.
    pub(super) fn prepare(
        &self,
        node: &Node,
        disk: &Disk,
        partitions: &[Partition],
        timeout: Duration,
    ) -> anyhow::Result<String> {
        // udev would otherwise activate whatever an earlier installation has left at the same positions.
        let ends = |partition: &Partition| {
            let (end, length) = (partition.start + partition.size, SIGNATURE_AREA.min(partition.size));
            [(partition.start, partition.start + length), (end - length, end)]
        };
        disks::clear_ranges(node, disk, &partitions.iter().flat_map(ends).collect::<Vec<_>>())?;
        block_devices::rescan(node, &disk.device, timeout)?;
        let devices = BlockDevices::list(node)?;
        let device = self.identify(node, &devices)?;
        ensure!(
            device.path == disk.device,
            "{} has become {}, but was {}: check its connection",
            self.path,
            device.path,
            disk.device
        );
        let Some(last) = partitions.last() else { return Ok(self.path.clone()) };
        let sector = device.logical_sector;
        let mut args = vec!["--clear".to_owned(), "--set-alignment=1".to_owned()];
        for Partition { number, kind, start, size } in partitions {
            args.push(format!("--new={number}:{}:{}", start / sector, (start + size) / sector - 1));
            args.push(format!("--typecode={number}:{kind}"));
        }
        args.push(disk.device.clone());
        node.run_ok(&Cmd::new("sgdisk", args, timeout))?;
        Deadline::after(node, timeout).wait(node, "the new partitions", Duration::from_secs(1), || {
            node.run_ok(&Cmd::new("udevadm", ["settle"], timeout))?;
            let devices = BlockDevices::list(node)?;
            let created = devices.partitions(self.identify(node, &devices)?);
            let name = match created.last().filter(|partition| partition.size == last.size) {
                Some(_) if self.path.starts_with("/dev/disk/") => {
                    format!("{}-part{}", self.path, last.number)
                }
                Some(partition) => partition.path.clone(),
                None => {
                    return Ok(Progress::Pending(format!(
                        "the kernel has not read the partition table of {}",
                        self.path
                    )));
                }
            };
            Ok(if node.exists(&name) {
                Progress::Done(name)
            } else {
                Progress::Pending(format!("{name} is missing"))
            })
        })
    }
}
