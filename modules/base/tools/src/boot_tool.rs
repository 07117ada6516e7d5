//! `proxmox-boot-tool`: the EFI partitions to which it copies the kernels, and whether they can boot the node. The paths
//! on them are those of its hook `zz-proxmox-boot`.

use std::fmt;
use std::io::Read;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use host::paths::RUNTIME_DIR;
use host::{Access, Cmd, File, Node};
use serde::{Deserialize, Serialize};

use crate::block_devices::{self, BlockDevice, BlockDevices};
use crate::fat::Volume;
use crate::{mounts, reboot_required, zpool};

/// The file that lists the IDs of the registered partitions. It exists only if the tool manages how the node boots.
pub const LIST: &str = "/etc/kernel/proxmox-boot-uuids";
const FIRMWARE: &str = "/sys/firmware/efi";
const SECURE_BOOT: &str = "/sys/firmware/efi/efivars/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c";

/// The ways in which the tool sets a partition up.
#[derive(Clone, Copy, Debug, Deserialize, Serialize, PartialEq, Eq)]
#[serde(rename_all = "snake_case")]
pub enum Loader {
    /// GRUB, which the BIOS starts from the disk's first sector.
    BiosGrub,
    /// systemd-boot.
    SystemdBoot,
    /// GRUB as an EFI program, which Secure Boot requires.
    EfiGrub,
}

impl Loader {
    /// Returns the arguments of `proxmox-boot-tool` that install this loader on a partition.
    pub fn init_args(self, partition: &str) -> Vec<&str> {
        ["init", partition].into_iter().chain((self == Self::EfiGrub).then_some("grub")).collect()
    }
}

impl fmt::Display for Loader {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::BiosGrub => "GRUB with legacy BIOS",
            Self::SystemdBoot => "systemd-boot with UEFI",
            Self::EfiGrub => "GRUB with UEFI",
        })
    }
}

/// Returns the IDs of the registered partitions, or `None` if the node does not use the tool.
pub fn registered(node: &Node) -> anyhow::Result<Option<Vec<String>>> {
    Ok(node.read(LIST)?.map(|text| text.split_whitespace().map(str::to_owned).collect()))
}

/// Replaces the list of registered partitions.
pub fn set_registered(node: &Node, mut uuids: Vec<String>) -> anyhow::Result<()> {
    uuids.sort();
    uuids.dedup();
    node.rewrite(LIST, (uuids.join("\n") + "\n").as_bytes()).map(drop)
}

/// Returns whether the firmware has started the node through UEFI.
pub fn has_uefi(node: &Node) -> bool {
    node.exists(FIRMWARE)
}

/// Returns whether Secure Boot is enabled. The variable's value follows four bytes of attributes.
pub fn has_secure_boot(node: &Node) -> anyhow::Result<bool> {
    Ok(node.read_bytes(SECURE_BOOT)?.is_some_and(|bytes| bytes.get(4) == Some(&1)))
}

/// Returns the kernel that the partitions must have: the one that boots next or, without one of Proxmox, the running one.
pub fn wanted_kernel(node: &Node) -> anyhow::Result<String> {
    match reboot_required::next_kernel(node)? {
        Some(kernel) => Ok(kernel),
        None => reboot_required::running_kernel(node),
    }
}

/// Returns the loader of a partition, as the tool recognises it. The error says why there is none.
pub fn loader(node: &Node, partition: &BlockDevice) -> anyhow::Result<Loader> {
    loader_in(node, partition, &mut open(node, partition)?)
}

/// Fails unless a partition has a loader, an entry for the kernel, and complete copies of the kernel and its initramfs.
pub fn ensure_bootable(node: &Node, partition: &BlockDevice, kernel: &str) -> anyhow::Result<Loader> {
    let mut volume = open(node, partition)?;
    let loader = loader_in(node, partition, &mut volume)?;
    let (directory, menu) = match loader {
        Loader::SystemdBoot => {
            (format!("EFI/proxmox/{kernel}/"), format!("loader/entries/proxmox-{kernel}.conf"))
        }
        Loader::BiosGrub | Loader::EfiGrub => (String::new(), "grub/grub.cfg".to_owned()),
    };
    let image = format!("vmlinuz-{kernel}");
    for name in [&image, &format!("initrd.img-{kernel}")] {
        let original = format!("/boot/{name}");
        let size = node.files().metadata(&original).with_context(|| format!("cannot read {original}"))?.len;
        let copy = volume.size(&format!("{directory}{name}"))?.with_context(|| format!("it lacks {name}"))?;
        ensure!(copy == size, "its copy of {name} is incomplete or outdated");
    }
    let menu = volume.read(&menu)?.unwrap_or_default();
    ensure!(String::from_utf8_lossy(&menu).contains(&image), "its boot menu lacks kernel {kernel}");
    Ok(loader)
}

/// Fails if the node uses the tool, and none of the partitions has the kernel that is to boot.
pub fn ensure_a_disk_can_boot(node: &Node) -> anyhow::Result<()> {
    let Some(uuids) = registered(node)? else { return Ok(()) };
    let devices = BlockDevices::list(node).context("the EFI partitions cannot be checked")?;
    let (kernel, root) = (wanted_kernel(node)?, mounts::root_pool(node)?);
    let mut partitions: Vec<_> = uuids.iter().flat_map(|uuid| devices.with_uuid(uuid)).collect();
    if let Some(root) = &root {
        let pool = zpool::imported(node, root)?.unwrap_or_default();
        let unreliable = zpool::boot::partitions_of_failed_disks(node, &pool, &devices);
        partitions.retain(|partition| !unreliable.contains(&partition.path));
    } else {
        // GRUB can read the kernel from any other root file system, so the list may be only a leftover.
        partitions.retain(|partition| was_ever_filled(node, partition));
        if partitions.is_empty() {
            return Ok(());
        }
    }
    let mut problems = Vec::new();
    for partition in partitions {
        match ensure_bootable(node, partition, &kernel) {
            Ok(_) => return Ok(()),
            Err(error) => problems.push(format!("{}: {error:#}", partition.path)),
        }
    }
    if problems.is_empty() {
        problems.push("no working disk has a registered EFI partition".to_owned());
    }
    let more = if root.is_some() {
        "sddc.pve.check has the remedy for each disk"
    } else {
        "see \"Host Bootloader\" in the Proxmox VE manual"
    };
    bail!(
        "no disk can boot kernel {kernel} ({}): run \"proxmox-boot-tool refresh\". If that does not help, {more}",
        problems.join("; ")
    )
}

/// Fails if a program that the tool needs for this loader is not installed.
pub fn ensure_installable(node: &Node, loader: Loader) -> anyhow::Result<()> {
    ensure!(
        loader != Loader::SystemdBoot
            || node.exists("/usr/bin/bootctl") && node.exists("/usr/lib/systemd/boot/efi"),
        "proxmox-boot-tool cannot install systemd-boot: install the packages systemd-boot-efi and systemd-boot-tools or, on \
         Proxmox VE 8, systemd-boot"
    );
    Ok(())
}

/// Formats a partition and installs the loader and the kernels on it, without registering it.
///
/// `init` ends by rewriting the kernels on all registered partitions, so a power failure could leave none that boots. It
/// therefore runs with a private copy of `/etc/kernel`, in which no other partition is registered.
pub fn install(node: &Node, partition: &str, loader: Loader, timeout: Duration) -> anyhow::Result<()> {
    const SCRIPT: &str = r#"mount -t tmpfs tmpfs "$1"; cp -a /etc/kernel/. "$1"; rm "$1/proxmox-boot-uuids"
mount --bind "$1" /etc/kernel; shift; exec proxmox-boot-tool "$@""#;
    node.run_ok(&Cmd::new("proxmox-boot-tool", ["format", partition, "--force"], timeout))?;
    block_devices::rescan(node, partition, timeout)?;
    let copy = format!("{RUNTIME_DIR}/kernel");
    node.create_private_dir(&copy)?;
    let args = ["--mount", "--propagation", "private", "sh", "-ec", SCRIPT, "sh", &copy];
    let output =
        node.run(&Cmd::new("unshare", args.into_iter().chain(loader.init_args(partition)), timeout))?;
    let cause = output.stderr.lines().last().unwrap_or_default().trim_end_matches('.');
    ensure!(output.is_success(), "proxmox-boot-tool cannot initialise {partition}: {cause}");
    Ok(())
}

fn was_ever_filled(node: &Node, partition: &BlockDevice) -> bool {
    let menus = ["grub/grub.cfg", "loader/loader.conf"];
    // A partition that cannot be read counts, so that its problem is reported.
    !open(node, partition)
        .is_ok_and(|mut volume| menus.iter().all(|menu| matches!(volume.size(menu), Ok(None))))
}

fn open(node: &Node, partition: &BlockDevice) -> anyhow::Result<Volume<Box<dyn File>>> {
    // An exclusive open would keep the tool from mounting the partition.
    Volume::open(node.files().open(&partition.path, Access::Read).context("it cannot be opened")?)
}

fn loader_in(
    node: &Node,
    partition: &BlockDevice,
    volume: &mut Volume<Box<dyn File>>,
) -> anyhow::Result<Loader> {
    let mut has = |path: &str| volume.size(path).map(|size| size.is_some());
    if !has_uefi(node) {
        ensure!(has("grub/i386-pc/core.img")?, "it has no boot loader for legacy BIOS");
        let (mut first_sector, disk) = ([0; 512], partition.disk());
        let result =
            node.files().open(disk, Access::Read).and_then(|mut disk| disk.read_exact(&mut first_sector));
        result.with_context(|| format!("{disk} cannot be read"))?;
        ensure!(
            first_sector.windows(4).any(|bytes| bytes == b"GRUB"),
            "the first sector of its disk lacks GRUB"
        );
        Ok(Loader::BiosGrub)
    } else if has("EFI/proxmox/grubx64.efi")? {
        Ok(Loader::EfiGrub)
    } else if has("loader/loader.conf")?
        && (has("EFI/systemd/systemd-bootx64.efi")? || has("EFI/BOOT/BOOTX64.EFI")?)
    {
        Ok(Loader::SystemdBoot)
    } else {
        bail!("it has no boot loader for UEFI")
    }
}

#[cfg(test)]
mod tests {
    use fake::boot_disks::{self, KERNEL, Mode};

    use super::*;

    fn problem(fake: &fake::Fake) -> Option<String> {
        ensure_a_disk_can_boot(&fake.node()).err().map(|error| error.to_string())
    }

    #[test]
    fn a_node_boots_as_long_as_one_disk_has_the_next_kernel() {
        for mode in [Mode::Bios, Mode::SystemdBoot, Mode::EfiGrub] {
            let (fake, server) = boot_disks::installed(mode);
            server.lock().unwrap().unplug(&fake.machine(), "sda");
            assert_eq!(problem(&fake), None);
            fake.write(&format!("/boot/initrd.img-{KERNEL}"), "a larger initramfs");
            assert!(problem(&fake).unwrap().contains("(/dev/sdb2: its copy of initrd.img-"));
            fake.write("/boot/vmlinuz-7.0.1-1-pve", "kernel");
            assert!(
                problem(&fake)
                    .unwrap()
                    .starts_with("no disk can boot kernel 7.0.1-1-pve (/dev/sdb2: it lacks vmlinuz-7")
            );
            fake.write("/etc/kernel/proxmox-boot-pin", KERNEL);
            fake.write(&format!("/boot/initrd.img-{KERNEL}"), "initramfs");
            assert_eq!(problem(&fake), None);
        }
    }

    #[test]
    fn a_disk_for_legacy_bios_needs_grub_in_its_first_sector() {
        let (fake, _) = boot_disks::installed(Mode::Bios);
        fake.write("/dev/sda", [0; 512]);
        fake.write("/dev/sdb", [0; 512]);
        assert!(problem(&fake).unwrap().contains("first sector of its disk lacks GRUB"));
    }

    #[test]
    fn a_list_without_an_existing_partition_matters_only_if_the_root_is_on_zfs() {
        let (fake, _) = boot_disks::installed(Mode::SystemdBoot);
        fake.write(LIST, "DEAD-BEEF\n");
        assert!(problem(&fake).unwrap().contains("no working disk has a registered"));
        fake.write("/proc/mounts", "/dev/mapper/pve-root / ext4 rw 0 0\n");
        assert_eq!(problem(&fake), None);
    }

    #[test]
    fn the_partition_of_a_node_on_ext4_matters_only_if_the_tool_fills_it() {
        let (fake, _) = boot_disks::installed(Mode::EfiGrub);
        fake.write("/proc/mounts", "/dev/mapper/pve-root / ext4 rw 0 0\n");
        fake.write("/boot/vmlinuz-7.0.1-1-pve", "kernel");
        assert!(problem(&fake).unwrap().ends_with("in the Proxmox VE manual"));
        for partition in ["/dev/sda2", "/dev/sdb2"] {
            fake.write(
                partition,
                boot_disks::fat_image(false, &[("EFI/proxmox/grubx64.efi".to_owned(), String::new())]),
            );
        }
        assert_eq!(problem(&fake), None);
    }

    #[test]
    fn the_partition_of_a_failed_disk_does_not_count() {
        let (fake, server) = boot_disks::installed(Mode::EfiGrub);
        fake.write("/dev/sdb2", "");
        assert_eq!(problem(&fake), None);
        server.lock().unwrap().places[0].disk.state = "FAULTED";
        assert!(!problem(&fake).unwrap().contains("sda2"));
    }

    #[test]
    fn a_node_without_the_tool_runs_no_program() {
        let fake = fake::Fake::standalone("pve1", "10.88.0.11");
        assert_eq!((problem(&fake), fake.calls().len()), (None, 0));
    }
}
