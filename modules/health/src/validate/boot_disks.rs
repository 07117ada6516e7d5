//! Checks that a node whose root is on ZFS would boot from each disk of that pool.

use formats::finding::Finding;
use host::Node;
use tools::block_devices::{BlockDevice, BlockDevices};
use tools::boot_tool::{self, Loader};
use tools::mounts;
use tools::zpool::boot::{boot_disks, efi_partitions, partitions_of_failed_disks};
use tools::zpool::{Device, Pool};

use super::zfs::Subject;

/// A problem and its remedy.
type Problem = (String, String);

pub(super) fn check(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    let (node, location) = (subject.node, &subject.location);
    let root = mounts::root_pool(node)?;
    let Some(pool) = subject.pools.iter().find(|pool| root.as_ref() == Some(&pool.name)) else {
        return Finding::skipped("the root file system is not on ZFS");
    };
    let Some(registered) = boot_tool::registered(node)? else {
        return Finding::warned(
            format!(
                "{location}proxmox-boot-tool does not manage the disks of pool {}, so it is unknown which of them boot",
                pool.name
            ),
            "see \"Host Bootloader\" in the Proxmox VE manual, or add zfs-boot to pve_ignore_checks",
        );
    };
    let devices = BlockDevices::list(node)?;
    let (working, failed): (Vec<_>, Vec<_>) =
        boot_disks(node, pool, &devices).into_iter().partition(|disk| disk.is_working());
    let kernel = boot_tool::wanted_kernel(node)?;
    let of_failed = partitions_of_failed_disks(node, pool, &devices);
    let mut partitions: Vec<_> = registered.iter().flat_map(|uuid| devices.with_uuid(uuid)).collect();
    partitions.retain(|partition| !of_failed.contains(&partition.path));
    let loaders: Vec<Loader> =
        partitions.iter().filter_map(|partition| boot_tool::loader(node, partition).ok()).collect();
    let (has_efi_grub, has_secure_boot) =
        (loaders.contains(&Loader::EfiGrub), boot_tool::has_secure_boot(node)?);
    let mut survey = Survey {
        node,
        devices: &devices,
        registered: &registered,
        kernel: &kernel,
        uses_efi_grub: has_efi_grub || has_secure_boot && loaders.is_empty(),
        has_secure_boot,
        problems: Vec::new(),
    };
    let bootable = partitions.into_iter().filter(|partition| survey.can_boot(partition)).count();
    working.iter().for_each(|disk| survey.find_unregistered(subject, pool, disk));
    // A missing disk explains one missing partition, and `zfs-pools` reports it.
    let missing: Vec<&str> =
        registered.iter().map(String::as_str).filter(|uuid| devices.with_uuid(uuid).is_empty()).collect();
    if missing.len() > failed.len().saturating_sub(of_failed.len()) {
        let problem = format!("the registered EFI partition {} no longer exists", missing.join(" and "));
        survey.problems.push((problem, "run \"proxmox-boot-tool clean\"".to_owned()));
    }
    let (problems, mut remedies): (Vec<_>, Vec<_>) = survey.problems.into_iter().unzip();
    remedies.dedup();
    let (problems, remedies) = (problems.join("; "), remedies.join("; "));
    match (problems.is_empty(), bootable) {
        (true, _) => Finding::passed(format!("{bootable} EFI partitions have kernel {kernel}")),
        (false, 0) => Finding::failed(
            format!("{location}no disk can boot the node, so do not reboot it: {problems}"),
            remedies,
        ),
        (false, _) => Finding::warned(format!("{location}{problems}"), remedies),
    }
}

struct Survey<'a> {
    node: &'a Node,
    devices: &'a BlockDevices,
    registered: &'a [String],
    kernel: &'a str,
    /// Whether a partition is to be initialised with GRUB for UEFI.
    uses_efi_grub: bool,
    has_secure_boot: bool,
    problems: Vec<Problem>,
}

impl Survey<'_> {
    fn can_boot(&mut self, partition: &BlockDevice) -> bool {
        let (cause, remedy) = match boot_tool::loader(self.node, partition) {
            Err(error) => (format!("{error:#}"), self.initialisation(partition)),
            Ok(Loader::SystemdBoot) if self.has_secure_boot && self.uses_efi_grub => {
                ("Secure Boot does not start systemd-boot".to_owned(), self.initialisation(partition))
            }
            Ok(_) => match boot_tool::ensure_bootable(self.node, partition, self.kernel) {
                Ok(_) => return true,
                Err(error) => (
                    format!("{error:#}"),
                    "run \"proxmox-boot-tool refresh\", and read its messages".to_owned(),
                ),
            },
        };
        self.problems
            .push((format!("the EFI partition {} cannot boot, because {cause}", partition.path), remedy));
        false
    }

    fn find_unregistered(&mut self, subject: &Subject<'_>, pool: &Pool, disk: &Device) {
        let partitions = efi_partitions(self.node, disk, self.devices);
        if partitions
            .iter()
            .filter_map(|partition| partition.uuid.as_ref())
            .any(|uuid| self.registered.contains(uuid))
        {
            return;
        }
        let (name, pool_name) = (disk.short_name(), &pool.name);
        self.problems.push(match partitions.first() {
            Some(partition) => (
                format!("{name} in pool {pool_name} has no registered EFI partition"),
                self.initialisation(partition),
            ),
            None => {
                (format!("{name} in pool {pool_name} has no EFI partition"), subject.replacement(pool, disk))
            }
        });
    }

    fn initialisation(&self, partition: &BlockDevice) -> String {
        let path = &partition.path;
        let mode = if self.uses_efi_grub { " grub" } else { "" };
        match partition.content.as_deref() {
            Some("vfat") => format!("run \"proxmox-boot-tool init {path}{mode}\""),
            // init takes the file system from udev, which may not have seen it yet.
            _ => format!(
                "run \"proxmox-boot-tool format {path} && udevadm trigger --settle {path} && proxmox-boot-tool init {path}{mode}\""
            ),
        }
    }
}
