//! Recognises how the disks of a group are partitioned, and derives the partitions of a new boot disk. The installer's layout
//! is that of `partition_bootable_disk` in Proxmox/Sys/Block.pm.

use anyhow::{Context, bail, ensure};
use host::Node;
use serde::{Deserialize, Serialize};
use tools::block_devices::{BlockDevice, BlockDevices, EFI_PARTITION, KERNEL_SECTOR};
use tools::boot_tool::{self, Loader};
use tools::mounts;
use tools::zpool::boot::{boot_disks, efi_partitions};
use tools::zpool::{Device, Pool};

const BIOS_BOOT: &str = "21686148-6449-6e6f-744e-656564454649";
const ZFS: &str = "6a898cc3-1dd2-11b2-99a6-080020736631";
const ZFS_RESERVED: &str = "6a945a3b-1dd2-11b2-99a6-080020736631";
/// The numbers and types of the partitions that the installer creates. A disk with sectors of 4 KiB lacks the first.
const INSTALLER: [(u32, &str); 3] = [(1, BIOS_BOOT), (2, EFI_PARTITION), (3, ZFS)];
/// The partitions that ZFS creates on a whole disk.
pub(super) const WHOLE_DISK: [(u32, &str); 2] = [(1, ZFS), (9, ZFS_RESERVED)];
const MEBIBYTE: u64 = 1 << 20;
/// The end of a disk holds a copy of the partition table: its entries, and one more sector.
const TABLE_ENTRIES: u64 = 16 << 10;

/// A partition of the new disk. Positions are in bytes.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(super) struct Partition {
    pub(super) number: u32,
    pub(super) kind: String,
    pub(super) start: u64,
    pub(super) size: u64,
}

/// How the new disk becomes bootable.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub(crate) struct Boot {
    pub(super) loader: Loader,
    /// The last partition is that of ZFS.
    pub(super) partitions: Vec<Partition>,
    /// The IDs of the registered EFI partitions on the old disk, if it was still connected.
    pub(crate) old_partitions: Vec<String>,
}

/// What a new boot disk takes over from a disk that boots.
pub(super) struct Template {
    boot: Boot,
    /// The logical sector size.
    pub(super) sector: u64,
}

impl Template {
    /// Returns the bytes of a disk that are not available to ZFS.
    fn overhead(&self) -> u64 {
        self.boot.partitions.last().map_or(0, |partition| partition.start) + TABLE_ENTRIES + self.sector
    }

    /// Returns the plan for a disk of this size. Its ZFS partition is like that of the template, if that fits.
    pub(super) fn fit(&self, disk_size: u64, min_size: u64) -> Boot {
        let mut boot = self.boot.clone();
        if let Some(partition) = boot.partitions.last_mut() {
            partition.size = partition.size.max(min_size).min(disk_size.saturating_sub(self.overhead()));
        }
        boot
    }

    /// Returns a warning if no test has booted a disk that was set up in this way. See "Real ZFS" in docs/tested.md.
    pub(super) fn untested(&self, node: &Node) -> anyhow::Result<Option<String>> {
        let modes = [
            ("Secure Boot", boot_tool::has_secure_boot(node)?),
            ("sectors of 4 KiB", self.sector != KERNEL_SECTOR),
        ];
        let modes: Vec<&str> =
            modes.into_iter().filter_map(|(mode, applies)| applies.then_some(mode)).collect();
        Ok((!modes.is_empty()).then(|| {
            format!(
                "replacing a boot disk has not been tested with {}: when it has finished, boot the node from the new disk once, \
                 while you have its console",
                modes.join(" or ")
            )
        }))
    }
}

/// Returns the size of the smallest disk whose ZFS partition has `min_size` bytes. On a whole disk, ZFS leaves the first MiB free,
/// reserves 8 MiB at the end, and uses whole MiB (OpenZFS `zpool_label_disk`).
pub(super) fn min_disk_size(template: Option<&Template>, min_size: u64, sector: u64) -> u64 {
    match template {
        Some(template) => min_size + template.overhead(),
        None => min_size.next_multiple_of(MEBIBYTE) + 9 * MEBIBYTE + TABLE_ENTRIES + sector,
    }
}

/// Returns the template for a boot disk, and `None` for a data disk, which ZFS partitions itself. Fails if a disk of the group
/// has other partitions, because nothing would create them on the new disk.
pub(super) fn template(
    node: &Node,
    pool: &Pool,
    old: &Device,
    devices: &BlockDevices,
) -> anyhow::Result<Option<Template>> {
    let is_root = mounts::root_pool(node)?.as_ref() == Some(&pool.name);
    let boot_disks = if is_root { boot_disks(node, pool, devices) } else { Vec::new() };
    let must_boot = boot_disks.iter().any(|disk| disk.id == old.id);
    let registered = boot_tool::registered(node)?;
    let by_hand = |first_steps: &str| manual_steps(pool, old, first_steps, must_boot, registered.is_some());
    if let Some(disk) =
        pool.group_of(old).find(|disk| disk.is_working() && !devices.is_plain(node, disk.path()))
    {
        bail!(
            "{} is neither a disk nor a partition of one, so a new disk may need encryption or another layer first: prepare it in the \
             same way, and follow \"Changing a failed device\" in the Proxmox VE manual",
            disk.path()
        );
    }
    for disk in pool.group_of(old).filter_map(|disk| disk.connected_disk(node, devices)) {
        let layout = layout(devices, disk);
        let is_known = layout.len() <= 1 || layout == WHOLE_DISK || must_boot && is_installers(&layout);
        ensure!(
            is_known,
            "{} has partitions that neither ZFS nor the installer has created for pool {}\n{}",
            disk.path,
            pool.name,
            by_hand(COPY_TABLE)
        );
    }
    if !must_boot {
        return Ok(None);
    }
    let Some(registered) = &registered else {
        bail!("the node boots from pool {} without proxmox-boot-tool\n{}", pool.name, by_hand(COPY_TABLE));
    };
    let is_registered =
        |partition: &&BlockDevice| partition.uuid.as_ref().is_some_and(|uuid| registered.contains(uuid));
    let mut bootable = Vec::new();
    for disk in boot_disks.into_iter().filter(|disk| disk.is_working()) {
        let Some(partition) = efi_partitions(node, disk, devices).into_iter().find(is_registered) else {
            continue;
        };
        let device =
            disk.connected_disk(node, devices).filter(|device| is_installers(&layout(devices, device)));
        // The check `zfs-boot` says what is wrong with a partition that has no loader.
        bootable.extend(
            device
                .zip(boot_tool::loader(node, partition).ok())
                .map(|found| (disk.group() != old.group(), found)),
        );
    }
    bootable.sort_by_key(|(is_in_other_group, _)| *is_in_other_group);
    let Some(&(_, (disk, loader))) = bootable.first() else {
        bail!(
            "no working disk of pool {} has a registered EFI partition with a boot loader, so do not reboot the node\n{}",
            pool.name,
            by_hand(CREATE_TABLE)
        );
    };
    if let Some((_, (other, its_loader))) = bootable.iter().find(|(_, (_, other))| *other != loader) {
        bail!("{} boots {loader}, but {} boots {its_loader}\n{}", disk.path, other.path, by_hand(COPY_TABLE));
    }
    boot_tool::ensure_installable(node, loader)?;
    let partition = |partition: &BlockDevice| {
        let (number, kind) = (partition.number()?, partition.partition_type.clone()?);
        Some(Partition { number, kind, start: partition.start? * KERNEL_SECTOR, size: partition.size })
    };
    let partitions = devices.partitions(disk).into_iter().map(partition).collect::<Option<_>>();
    let partitions = partitions
        .with_context(|| format!("lsblk does not say where the partitions of {} start", disk.path))?;
    let old_partitions = efi_partitions(node, old, devices).into_iter().filter(is_registered);
    let old_partitions = old_partitions.filter_map(|partition| partition.uuid.clone()).collect();
    Ok(Some(Template { boot: Boot { loader, partitions, old_partitions }, sector: disk.logical_sector }))
}

/// Returns the number and the type of each partition.
pub(super) fn layout<'d>(devices: &'d BlockDevices, disk: &BlockDevice) -> Vec<(u32, &'d str)> {
    let entry = |partition: &'d BlockDevice| {
        (partition.number().unwrap_or_default(), partition.partition_type.as_deref().unwrap_or_default())
    };
    devices.partitions(disk).into_iter().map(entry).collect()
}

fn is_installers(layout: &[(u32, &str)]) -> bool {
    layout == INSTALLER || layout == &INSTALLER[1..]
}

const COPY_TABLE: &str =
    "\"sgdisk HEALTHY_DISK -R NEW_DISK\", which overwrites the second disk, \"sgdisk -G NEW_DISK\"";
const CREATE_TABLE: &str =
    "\"sgdisk -a1 -n1:34:2047 -t1:EF02 -n2:1M:+512M -t2:EF00 -n3:513M:0 -t3:BF01 NEW_DISK\"";

/// Returns the steps of "Changing a failed bootable device" in the Proxmox VE manual.
fn manual_steps(pool: &Pool, old: &Device, first_steps: &str, must_boot: bool, has_tool: bool) -> String {
    let loader = match (must_boot, has_tool) {
        (false, _) => "",
        (true, false) => ", and \"grub-install NEW_DISK\"",
        (true, true) => {
            ", \"proxmox-boot-tool format NEW_EFI_PARTITION\", and \"proxmox-boot-tool init NEW_EFI_PARTITION\", followed by the \
             word grub if the node boots with GRUB"
        }
    };
    format!(
        "replace the disk as in \"Changing a failed bootable device\" in the Proxmox VE manual: run {first_steps}, \
         \"zpool replace -f {} {} NEW_ZFS_PARTITION\"{loader}",
        pool.name, old.id
    )
}
