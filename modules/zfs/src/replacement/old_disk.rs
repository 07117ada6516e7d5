//! Finds the disk that is to be replaced, decides whether that is safe now, and determines what the new disk must offer.

use anyhow::{Context, bail, ensure};
use formats::disk::{Disk, format_size};
use host::Node;
use tools::block_devices::BlockDevices;
use tools::zpool::replace::{self, Geometry};
use tools::zpool::{self, Device, Pool, identity};

use super::boot_layout::{self, Template};
use super::new_disk::NewDisk;
use super::{Replacement, names_of};

/// A disk that can be replaced.
pub(crate) struct OldDisk<'a> {
    pub(crate) pool: &'a Pool,
    pub(crate) disk: &'a Device,
    devices: BlockDevices,
    geometry: Geometry,
    template: Option<Template>,
}

/// Returns the imported pools with the IDs of their devices. A suspended pool cannot be asked, and is left out.
pub(crate) fn pools(node: &Node) -> anyhow::Result<Vec<Pool>> {
    let pools = zpool::health_in_use(node)?;
    pools.iter().filter(|pool| !pool.is_suspended()).map(|pool| replace::with_ids(node, &pool.name)).collect()
}

/// Returns the disks that have this name. A spare that is in use is returned only once.
pub(crate) fn named<'p>(pools: &'p [Pool], name: &str) -> Vec<(&'p Pool, &'p Device)> {
    let disks = pools.iter().flat_map(|pool| pool.disks().map(move |disk| (pool, disk)));
    let mut found: Vec<_> =
        disks.filter(|(_, disk)| names_of(disk).iter().any(|known| known == name)).collect();
    found.dedup_by_key(|(_, disk)| &disk.id);
    found
}

/// Fails unless a disk may be replaced now. ZFS keeps the old disk in the pool until the new one has all data, so a
/// replacement never lowers the redundancy.
pub(super) fn ensure_replaceable(pool: &Pool, disk: &Device) -> anyhow::Result<()> {
    let (name, old) = (&pool.name, disk.short_name());
    ensure!(
        !pool.is_spare(disk),
        "{old} is a spare of pool {name}: name the disk that it stands in for, or see \"Hot Spares\" in zpoolconcepts(7)"
    );
    ensure!(
        disk.group().is_some(),
        "{old} is not part of a mirror or a RAID-Z in pool {name}: follow \"Changing a failed device\" in the Proxmox VE manual"
    );
    if let Some(other) = pool.group_of(disk).filter(|other| other.is_in_replacement()).last() {
        bail!(
            "{} is replacing a disk of the same group already: wait until it has finished, or cancel that with \
             \"zpool detach {name} {}\"",
            other.short_name(),
            other.id
        );
    }
    // ZFS would put the new disk off until then, or start again from the beginning.
    if let Some(resilver) = pool.resilver() {
        bail!("{resilver}: wait until it has finished");
    }
    let has_failed = |other: &&Device| !other.is_working() && !pool.stand_ins(other).any(Device::is_working);
    if let Some(failed) = pool.group_of(disk).find(has_failed).filter(|_| disk.is_working()) {
        bail!(
            "{old} still works, and its group has no other copy of a disk that has failed ({}): replace {} first",
            failed.describe_state(),
            failed.short_name()
        );
    }
    Ok(())
}

impl<'a> OldDisk<'a> {
    /// Finds a disk by its name, and fails with the reason if it cannot be replaced.
    pub(crate) fn find(node: &Node, pools: &'a [Pool], name: &str) -> anyhow::Result<Self> {
        let (pool, disk) = match named(pools, name)[..] {
            [found] => found,
            [] => {
                zpool::ensure_not_suspended(node, zpool::suspended(node)?.iter().map(String::as_str))?;
                bail!("no imported pool has a disk {name}: give its name as \"zpool status\" prints it")
            }
            ref several => {
                let ids = several.iter().map(|(pool, disk)| format!("{} in pool {}", disk.id, pool.name));
                bail!(
                    "{name} is the name of several devices: give one of the IDs {}, which \"zpool status -g\" shows",
                    ids.collect::<Vec<_>>().join(", ")
                )
            }
        };
        ensure_replaceable(pool, disk)?;
        let devices = BlockDevices::list(node)?;
        let template = boot_layout::template(node, pool, disk, &devices)?;
        let mut others: Vec<_> = pool.group_of(disk).filter(|other| other.is_working()).collect();
        // The old disk may be slow to read.
        others.sort_by_key(|other| other.id == disk.id);
        let sound = others.first().context("no disk of the group works: see \"zpool status\"")?;
        Ok(Self { pool, disk, geometry: replace::geometry(node, pool, sound)?, devices, template })
    }

    /// Describes the disk by its name, its state, its model and its serial number.
    pub(crate) fn describe(&self, node: &Node) -> String {
        let identity = identity::describe(node, self.pool, self.disk, &self.devices);
        format!("in pool {}, {} ({identity})", self.pool.name, self.disk.describe_state())
    }

    /// Returns the reason why an empty disk cannot take the place of this one.
    pub(crate) fn misfit(&self, node: &Node, disk: &Disk) -> Option<String> {
        let Some(device) = self.devices.find(node, &disk.device) else {
            return Some("lsblk does not list it".to_owned());
        };
        let (sector, smallest_write) = (device.logical_sector, 1 << self.geometry.ashift);
        let needed = boot_layout::min_disk_size(self.template.as_ref(), self.geometry.min_size, sector);
        if device.size < needed {
            return Some(format!(
                "it has {} bytes, but needs at least {needed} ({})",
                device.size,
                format_size(needed)
            ));
        }
        if sector > smallest_write {
            return Some(format!(
                "its sectors have {sector} bytes, but the pool writes blocks of {smallest_write}"
            ));
        }
        let boot_sector =
            self.template.as_ref().map(|template| template.sector).filter(|size| *size != sector)?;
        Some(format!("its sectors have {sector} bytes, but those of the other boot disks have {boot_sector}"))
    }

    /// Plans the replacement with an empty disk, which the user calls `name`. Reservations that do not prevent it are added to `notes`.
    pub(crate) fn plan(
        &self,
        node: &Node,
        disk: &Disk,
        name: &str,
        notes: &mut Vec<String>,
    ) -> anyhow::Result<Replacement> {
        if let Some(misfit) = self.misfit(node, disk) {
            bail!(
                "{} cannot replace {}, because {misfit}: choose another disk",
                disk.path,
                self.disk.short_name()
            );
        }
        let device = self.devices.find(node, &disk.device).context("the new disk has disappeared")?;
        let smallest_write = 1 << self.geometry.ashift;
        if device.physical_sector > smallest_write {
            notes.push(format!(
                "{} has physical sectors of {} bytes, so the pool's blocks of {smallest_write} bytes will be slow to write",
                disk.path, device.physical_sector
            ));
        }
        notes.extend(self.template.as_ref().map(|template| template.untested(node)).transpose()?.flatten());
        let connected = self.disk.connected_disk(node, &self.devices).filter(|old| old.path != device.path);
        let mut old_names = names_of(self.disk);
        if let Some(connected) = connected {
            old_names.extend(tools::disks::persistent_names(node, &connected.path)?);
        }
        Ok(Replacement {
            pool: self.pool.name.clone(),
            pool_id: self.geometry.pool_id,
            old_id: self.disk.id.clone(),
            old_name: identity::without_partition(self.disk.path())
                .trim_start_matches("/dev/disk/by-id/")
                .to_owned(),
            old_names,
            old_identity: connected.map(|_| identity::describe(node, self.pool, self.disk, &self.devices)),
            new: NewDisk::new(name, device),
            ashift: self.geometry.ashift,
            boot: self.template.as_ref().map(|template| template.fit(device.size, self.geometry.min_size)),
        })
    }
}
