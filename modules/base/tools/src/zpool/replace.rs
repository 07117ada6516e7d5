//! `zpool replace`: what a pool demands of a new disk, and the commands that exchange a disk. The caller decides which.

use std::time::Duration;

use anyhow::{Context, bail};
use host::{Cmd, Node};

use super::{Device, Pool, TIMEOUT, imported, status};

/// The space for the four labels and the boot area of a device, and the unit to which ZFS rounds a device's size down
/// (OpenZFS `vdev_impl.h`).
const LABELS: u64 = 4608 << 10;
const LABEL_SIZE: u64 = 256 << 10;

/// What a mirror or a RAID-Z demands of each of its devices.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Geometry {
    /// The ID of the pool.
    pub pool_id: u64,
    /// The size of the group's smallest write, as a power of two.
    pub ashift: u32,
    /// The least size of a partition, in bytes.
    pub min_size: u64,
}

/// Returns an imported pool with the [IDs](Device::id) of its devices.
pub fn with_ids(node: &Node, name: &str) -> anyhow::Result<Pool> {
    let read = || imported(node, name)?.with_context(|| format!("ZFS pool {name} is not imported"));
    let mut pool = read()?;
    // The pool changes between two commands if a resilver ends at that moment.
    for _ in 0..3 {
        let ids = node.run_ok(&Cmd::new("zpool", ["status", "-g", name], TIMEOUT))?.stdout;
        let ids = status::parse(&ids)?.pop().unwrap_or_default().devices;
        let names = |pool: &Pool| pool.devices.iter().map(|row| row.name.clone()).collect::<Vec<_>>();
        let before = names(&std::mem::replace(&mut pool, read()?));
        if before == names(&pool) && ids.len() == before.len() {
            pool.devices.iter_mut().zip(ids).for_each(|(row, id)| row.id = id.name);
            return Ok(pool);
        }
    }
    bail!("the devices of ZFS pool {name} keep changing: see \"zpool status\", and try again")
}

/// Reads the geometry of a group from the label of one of its working disks.
pub fn geometry(node: &Node, pool: &Pool, disk: &Device) -> anyhow::Result<Geometry> {
    let label = node.run(&Cmd::new("zdb", ["-l", disk.path()], TIMEOUT))?.stdout;
    let is_raidz = disk.group().is_some_and(|group| group.starts_with("raidz"));
    let width = if is_raidz { pool.width_of_group(disk) } else { 1 };
    parse_geometry(&label, width as u64)
        .with_context(|| format!("cannot read the ZFS label of {}", disk.path()))
}

/// Starts to copy a disk's data to a new device. The old disk stays in the pool until the copy is complete.
pub fn start(
    node: &Node,
    pool: &str,
    old_id: &str,
    new: &str,
    ashift: u32,
    timeout: Duration,
) -> anyhow::Result<()> {
    // Without this option, ZFS refuses a disk whose physical sectors are larger than those of the group.
    let ashift = format!("ashift={ashift}");
    node.run_ok(&Cmd::new("zpool", ["replace", "-o", &ashift, pool, old_id, new], timeout)).map(drop)
}

/// Returns a spare that has stood in for a disk to the pool's list of spares.
pub fn release_spare(node: &Node, pool: &str, id: &str, timeout: Duration) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new("zpool", ["detach", pool, id], timeout)).map(drop)
}

/// A group uses only whole metaslabs, so a new disk may be slightly smaller (OpenZFS `vdev.c`, `vdev_get_min_asize`).
fn parse_geometry(label: &str, width: u64) -> Option<Geometry> {
    let value = |key: &str| label.lines().find_map(|line| line.trim().strip_prefix(key)?.strip_prefix(": "));
    let (size, shift) = (value("asize")?.parse::<u64>().ok()?, value("metaslab_shift")?.parse().ok()?);
    let share = (size.checked_shr(shift)? << shift).div_ceil(width.max(1));
    let ashift = value("ashift")?.parse().ok().filter(|ashift| (9..=16).contains(ashift))?;
    Some(Geometry {
        pool_id: value("pool_guid")?.parse().ok()?,
        ashift,
        min_size: (share + LABELS).next_multiple_of(LABEL_SIZE),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_must_hold_its_share_of_the_whole_metaslabs() {
        let label = fake::zfs::output("exported", "zdb");
        let mebibytes =
            |width| parse_geometry(&label, width).map(|found| (found.ashift, found.min_size >> 20));
        assert_eq!((mebibytes(1), mebibytes(3)), (Some((12, 7684)), Some((12, 2564))));
        assert_eq!(parse_geometry("failed to unpack label 0\n", 1), None);
    }
}
