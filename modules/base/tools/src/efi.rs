//! The copies of GRUB that UEFI firmware may start. GRUB's package renews one, in /boot/efi, and ends well even where that fails
//! (`run_grub_install` in its postinst). An older copy does not start with the new modules in /boot.

use std::time::Duration;

use anyhow::Context;
use host::paths::RUNTIME_DIR;
use host::{Cmd, Node};
use serde::Deserialize;

/// What to do about [`unkept`] loaders.
pub const REMEDY: &str = "mirror the EFI partitions, or remove the loaders that the machine does not need";

const OWN: &str = "/boot/efi";
/// grub-install copies this image, or a signed one.
const IMAGE: &str = "/boot/grub/x86_64-efi/core.efi";
const SIGNED: &str = "/usr/lib/grub/x86_64-efi-signed";
/// The type of an EFI partition, in a GPT and in an MBR.
const TYPES: [&str; 2] = ["c12a7328-f81f-11d2-ba4b-00a0c93ec93b", "0xef"];
/// Disks that firmware sees. Volumes of guests have EFI partitions too.
const DISKS: [&str; 5] = ["/dev/sd", "/dev/nvme", "/dev/vd", "/dev/xvd", "/dev/mmcblk"];
/// A symbol that every GRUB has, and neither shim nor systemd-boot.
const SYMBOL: &[u8] = b"grub_mod_init";
const TIMEOUT: Duration = Duration::from_secs(60);

/// A line for each GRUB that its package does not renew: on another partition, or left behind already.
pub fn unkept(node: &Node) -> anyhow::Result<Vec<String>> {
    let loaders = loaders(node)?.into_iter().filter(|loader| !loader.is_own || !loader.is_current);
    Ok(loaders.map(|loader| format!("nothing updates the GRUB in {}", loader.place)).collect())
}

/// Where a GRUB lies that is not the installed one.
pub fn outdated(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(loaders(node)?.into_iter().filter(|loader| !loader.is_current).map(|loader| loader.place).collect())
}

struct Loader {
    place: String,
    is_own: bool,
    is_current: bool,
}

#[derive(Deserialize)]
struct Listed {
    blockdevices: Vec<Device>,
}

#[derive(Deserialize)]
struct Device {
    path: String,
    parttype: Option<String>,
    fstype: Option<String>,
    mountpoints: Vec<Option<String>>,
}

/// None without UEFI or GRUB, or where proxmox-boot-tool keeps the partitions.
fn loaders(node: &Node) -> anyhow::Result<Vec<Loader>> {
    if !node.exists("/sys/firmware/efi") || node.exists("/etc/kernel/proxmox-boot-uuids") {
        return Ok(Vec::new());
    }
    let Some(image) = node.read_bytes(IMAGE)? else { return Ok(Vec::new()) };
    let mut current = vec![image];
    for name in node.list(SIGNED)? {
        current.extend(node.read_bytes(&format!("{SIGNED}/{name}"))?);
    }
    let mut found = below(node, OWN, &current)?;
    let at = format!("{RUNTIME_DIR}/efi");
    for device in other_partitions(node)? {
        match device.mountpoints.iter().flatten().next() {
            // By a run that was killed.
            Some(mounted) if *mounted == at => {}
            Some(mounted) => {
                found.extend(below(node, mounted, &current)?);
                continue;
            }
            None => {
                node.create_private_dir(&at)?;
                let options = ["-t", "vfat", "-o", "ro,nosuid,nodev,noexec", &device.path, &at];
                node.run_ok(&Cmd::new("mount", options, TIMEOUT))?;
            }
        }
        let there = below(node, &at, &current);
        node.run_ok(&Cmd::new("umount", [&at], TIMEOUT))?;
        for loader in there? {
            let place = format!("{} on {}", &loader.place[at.len() + 1..], device.path);
            found.push(Loader { place, ..loader });
        }
    }
    Ok(found)
}

/// Half of a mirror is not among them: its file system is `linux_raid_member`.
fn other_partitions(node: &Node) -> anyhow::Result<Vec<Device>> {
    let cmd =
        Cmd::new("lsblk", ["--json", "--list", "--output", "PATH,PARTTYPE,FSTYPE,MOUNTPOINTS"], TIMEOUT);
    let listed: Listed = serde_json::from_str(&node.run_ok(&cmd)?.stdout)
        .with_context(|| format!("the output of {:?} is not as expected", cmd.line()))?;
    let is_other = |device: &Device| {
        DISKS.iter().any(|start| device.path.starts_with(start))
            && device.parttype.as_deref().is_some_and(|kind| TYPES.contains(&kind))
            && device.fstype.as_deref() == Some("vfat")
            && !device.mountpoints.iter().flatten().any(|at| at == OWN)
    };
    Ok(listed.blockdevices.into_iter().filter(is_other).collect())
}

/// The loaders of a partition that is mounted `at`.
fn below(node: &Node, at: &str, current: &[Vec<u8>]) -> anyhow::Result<Vec<Loader>> {
    let mut found = Vec::new();
    let folders = node.list(&format!("{at}/EFI"))?.into_iter().map(|name| format!("{at}/EFI/{name}"));
    for folder in folders.filter(|folder| node.path(folder).is_dir()) {
        let is_started = |name: &String| ["grubx64.efi", "bootx64.efi"].contains(&&*name.to_lowercase());
        for name in node.list(&folder)?.into_iter().filter(is_started) {
            let place = format!("{folder}/{name}");
            let image = node.read_bytes(&place)?.unwrap_or_default();
            if image.windows(SYMBOL.len()).any(|bytes| bytes == SYMBOL) {
                found.push(Loader { place, is_own: at == OWN, is_current: current.contains(&image) });
            }
        }
    }
    Ok(found)
}
