//! Finds the copies of GRUB that the UEFI firmware may boot. The GRUB package updates only the copy in /boot/efi, and
//! reports success even if that fails (`run_grub_install` in its postinst). An outdated copy cannot boot with the new
//! modules in /boot.

use std::time::Duration;

use anyhow::Context;
use host::paths::RUNTIME_DIR;
use host::{Cmd, Node};
use serde::Deserialize;

use crate::{block_devices, boot_tool};

/// The remedy for the problems that [`unmaintained_loaders`] reports.
pub const REMEDY: &str = "mirror the EFI partitions, or remove the boot loaders that the host does not need";

const PRIMARY_MOUNT: &str = "/boot/efi";
/// The image that grub-install copies, unless it uses a signed one.
pub const IMAGE: &str = "/boot/grub/x86_64-efi/core.efi";
const SIGNED_IMAGES_DIR: &str = "/usr/lib/grub/x86_64-efi-signed";
/// The partition type of an EFI system partition, in a GPT and in an MBR.
const PARTITION_TYPES: [&str; 2] = [block_devices::EFI_PARTITION, "0xef"];
/// The device prefixes of disks that the firmware can see. This excludes guest volumes, which may also have EFI
/// partitions.
const DISK_PREFIXES: [&str; 5] = ["/dev/sd", "/dev/nvme", "/dev/vd", "/dev/xvd", "/dev/mmcblk"];
/// A symbol that is in every GRUB image, but not in shim or systemd-boot.
const GRUB_SYMBOL: &[u8] = b"grub_mod_init";
const TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a message for each copy of GRUB that the package does not update, because it is on another partition or is
/// already outdated.
pub fn unmaintained_loaders(node: &Node) -> anyhow::Result<Vec<String>> {
    let loaders = loaders(node)?.into_iter().filter(|loader| !loader.is_on_primary || !loader.is_current);
    Ok(loaders
        .map(|loader| format!("package updates do not refresh the copy of GRUB in {}", loader.location))
        .collect())
}

/// Returns the location of each copy of GRUB that differs from the installed one.
pub fn outdated_loaders(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(loaders(node)?.into_iter().filter(|loader| !loader.is_current).map(|loader| loader.location).collect())
}

struct Loader {
    location: String,
    is_on_primary: bool,
    is_current: bool,
}

#[derive(Deserialize)]
struct LsblkOutput {
    blockdevices: Vec<Device>,
}

#[derive(Deserialize)]
struct Device {
    path: String,
    parttype: Option<String>,
    fstype: Option<String>,
    mountpoints: Vec<Option<String>>,
}

/// Finds all copies of GRUB. The list is empty without UEFI or GRUB, or if proxmox-boot-tool manages the partitions.
fn loaders(node: &Node) -> anyhow::Result<Vec<Loader>> {
    if !boot_tool::has_uefi(node) || node.exists(boot_tool::LIST) {
        return Ok(Vec::new());
    }
    let Some(image) = node.read_bytes(IMAGE)? else { return Ok(Vec::new()) };
    let mut current_images = vec![image];
    for name in node.list(SIGNED_IMAGES_DIR)? {
        current_images.extend(node.read_bytes(&format!("{SIGNED_IMAGES_DIR}/{name}"))?);
    }
    let mut grub_copies = loaders_in(node, PRIMARY_MOUNT, &current_images)?;
    let mount_point = format!("{RUNTIME_DIR}/efi");
    for device in other_partitions(node)? {
        match device.mountpoints.iter().flatten().next() {
            // A run that was killed has left the partition mounted.
            Some(mounted) if *mounted == mount_point => {}
            Some(mounted) => {
                grub_copies.extend(loaders_in(node, mounted, &current_images)?);
                continue;
            }
            None => {
                node.create_private_dir(&mount_point)?;
                let options = ["-t", "vfat", "-o", "ro,nosuid,nodev,noexec", &device.path, &mount_point];
                node.run_ok(&Cmd::new("mount", options, TIMEOUT))?;
            }
        }
        let result = loaders_in(node, &mount_point, &current_images);
        node.run_ok(&Cmd::new("umount", [&mount_point], TIMEOUT))?;
        for loader in result? {
            let location = format!("{} on {}", &loader.location[mount_point.len() + 1..], device.path);
            grub_copies.push(Loader { location, ..loader });
        }
    }
    Ok(grub_copies)
}

/// Lists the EFI partitions other than /boot/efi. Members of a RAID mirror are excluded, because their file system type
/// is `linux_raid_member`.
fn other_partitions(node: &Node) -> anyhow::Result<Vec<Device>> {
    let cmd =
        Cmd::new("lsblk", ["--json", "--list", "--output", "PATH,PARTTYPE,FSTYPE,MOUNTPOINTS"], TIMEOUT);
    let lsblk_output: LsblkOutput = serde_json::from_str(&node.run_ok(&cmd)?.stdout)
        .with_context(|| format!("cannot parse the output of {:?}", cmd.line()))?;
    let is_other_efi_partition = |device: &Device| {
        DISK_PREFIXES.iter().any(|prefix| device.path.starts_with(prefix))
            && device.parttype.as_deref().is_some_and(|kind| PARTITION_TYPES.contains(&kind))
            && device.fstype.as_deref() == Some("vfat")
            && !device.mountpoints.iter().flatten().any(|mount_point| mount_point == PRIMARY_MOUNT)
    };
    Ok(lsblk_output.blockdevices.into_iter().filter(is_other_efi_partition).collect())
}

/// Finds the copies of GRUB on the partition at `mount_point`.
fn loaders_in(node: &Node, mount_point: &str, current_images: &[Vec<u8>]) -> anyhow::Result<Vec<Loader>> {
    let mut grub_copies = Vec::new();
    let directories =
        node.list(&format!("{mount_point}/EFI"))?.into_iter().map(|name| format!("{mount_point}/EFI/{name}"));
    for directory in directories.filter(|directory| node.files().is_dir(directory)) {
        let is_boot_file = |name: &String| ["grubx64.efi", "bootx64.efi"].contains(&&*name.to_lowercase());
        for name in node.list(&directory)?.into_iter().filter(is_boot_file) {
            let location = format!("{directory}/{name}");
            let image = node.read_bytes(&location)?.unwrap_or_default();
            if image.windows(GRUB_SYMBOL.len()).any(|bytes| bytes == GRUB_SYMBOL) {
                grub_copies.push(Loader {
                    location,
                    is_on_primary: mount_point == PRIMARY_MOUNT,
                    is_current: current_images.contains(&image),
                });
            }
        }
    }
    Ok(grub_copies)
}
