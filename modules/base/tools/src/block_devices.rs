//! `lsblk`: this node's disks and their partitions, as udev knows them. No disk is read, so a failing one does not block.

use std::time::Duration;

use anyhow::Context;
use host::{Cmd, Node};
use serde::Deserialize;

/// The type of an EFI system partition in a GPT.
pub const EFI_PARTITION: &str = "c12a7328-f81f-11d2-ba4b-00a0c93ec93b";
/// The unit in which the kernel counts sectors, whatever their real size.
pub const KERNEL_SECTOR: u64 = 512;

const COLUMNS: &str = "KNAME,PKNAME,TYPE,SIZE,START,LOG-SEC,PHY-SEC,MODEL,SERIAL,WWN,PARTTYPE,FSTYPE,UUID";
/// The major numbers of RAM disks and of ZFS volumes, of which a node may have thousands.
const EXCLUDED: &str = "1,230";
const TIMEOUT: Duration = Duration::from_secs(30);

/// A disk or a partition.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct BlockDevice {
    /// The kernel's name, such as `/dev/sda2`.
    #[serde(rename = "kname")]
    pub path: String,
    #[serde(rename = "pkname")]
    parent: Option<String>,
    #[serde(rename = "type")]
    kind: String,
    /// The size in bytes.
    pub size: u64,
    /// The first sector of a partition, in units of [`KERNEL_SECTOR`].
    pub start: Option<u64>,
    /// The size of the smallest write, in bytes.
    #[serde(rename = "log-sec")]
    pub logical_sector: u64,
    /// The size of the smallest write that needs no read, in bytes.
    #[serde(rename = "phy-sec")]
    pub physical_sector: u64,
    /// The model of a disk.
    pub model: Option<String>,
    /// The serial number of a disk.
    pub serial: Option<String>,
    /// The worldwide name of a disk, which tells the namespaces of an NVMe disk apart.
    pub wwn: Option<String>,
    /// The type of a partition, as a GUID.
    #[serde(rename = "parttype")]
    pub partition_type: Option<String>,
    /// The signature, such as `vfat` or `zfs_member`.
    #[serde(rename = "fstype")]
    pub content: Option<String>,
    /// The ID of the file system, or of the pool.
    pub uuid: Option<String>,
}

impl BlockDevice {
    /// Returns the number of a partition.
    pub fn number(&self) -> Option<u32> {
        self.path.strip_prefix(self.parent.as_deref()?)?.trim_start_matches('p').parse().ok()
    }

    /// Returns whether this is an EFI system partition.
    pub fn is_efi_partition(&self) -> bool {
        self.partition_type.as_deref() == Some(EFI_PARTITION)
    }

    /// Returns the kernel's name of the disk that this device is, or is a partition of.
    pub fn disk(&self) -> &str {
        self.parent.as_deref().filter(|_| self.kind == "part").unwrap_or(&self.path)
    }
}

/// All block devices of a node.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct BlockDevices {
    #[serde(rename = "blockdevices")]
    all: Vec<BlockDevice>,
}

impl BlockDevices {
    /// Lists the devices.
    pub fn list(node: &Node) -> anyhow::Result<Self> {
        let args = ["--json", "--list", "--bytes", "--paths", "--exclude", EXCLUDED, "--output", COLUMNS];
        let output = node.run_ok(&Cmd::new("lsblk", args, TIMEOUT))?;
        serde_json::from_str(&output.stdout)
            .context("cannot parse the list of block devices that lsblk printed")
    }

    /// Finds a device by any of its names.
    pub fn find(&self, node: &Node, name: &str) -> Option<&BlockDevice> {
        let path = node.canonicalize(name)?;
        self.all.iter().find(|device| device.path == path)
    }

    /// Finds the disk that has this name, or holds the partition or the encrypted volume of this name.
    pub fn disk_of(&self, node: &Node, name: &str) -> Option<&BlockDevice> {
        let parent = |device: &&BlockDevice| {
            let parent = device.parent.as_ref().filter(|_| device.kind != "mpath")?;
            self.all.iter().find(|other| other.path == *parent)
        };
        std::iter::successors(self.find(node, name), parent).last()
    }

    /// Returns whether a name is that of a disk or of its partition, with nothing in between, such as LUKS or multipath.
    pub fn is_plain(&self, node: &Node, name: &str) -> bool {
        let found = self.find(node, name).zip(self.disk_of(node, name));
        found.is_some_and(|(device, disk)| {
            device.disk() == disk.path && ["disk", "loop"].contains(&disk.kind.as_str())
        })
    }

    /// Returns the partitions of a disk, in the order of their numbers.
    pub fn partitions(&self, disk: &BlockDevice) -> Vec<&BlockDevice> {
        let is_on_disk = |device: &&BlockDevice| device.kind == "part" && device.disk() == disk.path;
        let mut partitions: Vec<_> = self.all.iter().filter(is_on_disk).collect();
        partitions.sort_by_key(|partition| partition.number());
        partitions
    }

    /// Returns the devices whose file system has this ID. There are several if a disk was cloned.
    pub fn with_uuid(&self, uuid: &str) -> Vec<&BlockDevice> {
        let mut devices: Vec<_> =
            self.all.iter().filter(|device| device.uuid.as_deref() == Some(uuid)).collect();
        // A device is listed once for each path that leads to it.
        devices.dedup_by_key(|device| &device.path);
        devices
    }
}

/// Makes udev examine a device again, and waits until it has. lsblk would otherwise report what was on it before.
pub fn rescan(node: &Node, device: &str, timeout: Duration) -> anyhow::Result<()> {
    let args = ["trigger", "--settle", "--action=change", &format!("--parent-match={device}")];
    node.run_ok(&Cmd::new("udevadm", args, timeout)).map(drop)
}
