//! Identifies a pool's disk by what is printed on it, so that the administrator pulls the right one.

use host::{Cmd, Node};

use super::{Device, Pool, TIMEOUT};
use crate::block_devices::{BlockDevice, BlockDevices};

const BY_ID: &str = "/dev/disk/by-id/";

impl Device {
    /// Returns the disk that holds this device, if it is known to be connected. A name such as `/dev/sdb1` proves nothing
    /// about a failed device, because another disk may have taken that name.
    pub fn connected_disk<'d>(&self, node: &Node, devices: &'d BlockDevices) -> Option<&'d BlockDevice> {
        (self.is_working() || self.path().starts_with(BY_ID)).then(|| devices.disk_of(node, self.path()))?
    }
}

/// Describes a disk by its model and serial number, or says that they are not known.
pub fn describe(node: &Node, pool: &Pool, disk: &Device, devices: &BlockDevices) -> String {
    let connected = disk.connected_disk(node, devices);
    let from_udev = connected.and_then(|disk| Some(text(disk.model.as_deref(), disk.serial.as_deref()?)));
    from_udev
        .or_else(|| from_name(disk.path().strip_prefix(BY_ID)?))
        .or_else(|| from_name(&stored_name(node, pool, disk)?))
        .unwrap_or_else(|| "its model and serial number are no longer known".to_owned())
}

/// Returns the name in `/dev/disk/by-id` that ZFS has noted for a disk. ZFS before 2.2 cannot tell.
fn stored_name(node: &Node, pool: &Pool, disk: &Device) -> Option<String> {
    let args = ["get", "-H", "-o", "value", "devid", &pool.name, &disk.name];
    Some(node.run_ok(&Cmd::new("zpool", args, TIMEOUT)).ok()?.stdout.trim().to_owned())
}

/// Reads the model and the serial number from a name that udev has given (`60-persistent-storage.rules`).
fn from_name(name: &str) -> Option<String> {
    let (bus, rest) = without_partition(name).split_once('-')?;
    let rest = match bus {
        "virtio" => return Some(text(None, rest)),
        "ata" => rest,
        // The name may end with the number of the namespace.
        "nvme" => {
            rest.rsplit_once('_').filter(|(_, number)| number.len() <= 2).map_or(rest, |(rest, _)| rest)
        }
        // Other names of SCSI disks hold a number that is not the serial number.
        "scsi" => rest.strip_prefix('S')?,
        "usb" => rest.rsplit_once('-')?.0,
        _ => return None,
    };
    let (model, serial) = rest.rsplit_once('_')?;
    Some(text(Some(&model.replace('_', " ")), serial))
}

/// Returns the name of a disk, given the name of the disk or of one of its partitions (OpenZFS `zfs_strip_partition`).
pub fn without_partition(name: &str) -> &str {
    let stem = name.trim_end_matches(|character: char| character.is_ascii_digit());
    let is_numbered = |disk: &&str| {
        disk.starts_with("/dev/nvme") && disk.ends_with(|character: char| character.is_ascii_digit())
    };
    let has_letters = ["/dev/sd", "/dev/vd", "/dev/xvd"].iter().any(|prefix| name.starts_with(prefix));
    let disk = stem
        .strip_suffix("-part")
        .or(stem.strip_suffix('p').filter(is_numbered))
        .or(has_letters.then_some(stem));
    disk.unwrap_or(name)
}

fn text(model: Option<&str>, serial: &str) -> String {
    let model = model.map(|model| format!("model {}, ", model.trim())).unwrap_or_default();
    format!("{model}serial number {}", serial.trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_partition_is_removed_from_every_kind_of_name() {
        let names =
            ["/dev/sdp1", "/dev/sdb", "/dev/nvme0n1p3", "/dev/nvme0n1", "ata-Disk_S1-part3", "ata-Disk_S1"];
        let disks = ["/dev/sdp", "/dev/sdb", "/dev/nvme0n1", "/dev/nvme0n1", "ata-Disk_S1", "ata-Disk_S1"];
        assert_eq!(names.map(without_partition), disks);
    }

    #[test]
    fn only_names_that_contain_a_serial_number_identify_a_disk() {
        for (name, expected) in [
            (
                "ata-WDC_WD40EFRX-68N32N0_WD-WCC7K1-part1",
                Some("model WDC WD40EFRX-68N32N0, serial number WD-WCC7K1"),
            ),
            (
                "nvme-Samsung_SSD_980_1TB_S64ANS0_1-part3",
                Some("model Samsung SSD 980 1TB, serial number S64ANS0"),
            ),
            ("nvme-Samsung_SSD_980_1TB_S64ANS0", Some("model Samsung SSD 980 1TB, serial number S64ANS0")),
            ("scsi-SSEAGATE_ST600MM0006_S0M1", Some("model SEAGATE ST600MM0006, serial number S0M1")),
            ("usb-Maker_Disk_0123-0:0-part1", Some("model Maker Disk, serial number 0123")),
            ("virtio-disk1-part1", Some("serial number disk1")),
            ("nvme-eui.002538b111b2c3d4-part3", None),
            ("scsi-35000c500a1b2c3d4-part1", None),
            ("wwn-0x5000c500a1b2c3d4", None),
            ("-", None),
        ] {
            assert_eq!(from_name(name).as_deref(), expected, "{name}");
        }
    }
}
