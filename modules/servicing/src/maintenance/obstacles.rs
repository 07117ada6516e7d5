//! Finds what prevents a running guest from being migrated, mirroring the checks that Proxmox VE makes before a
//! migration (PVE/QemuMigrate.pm, PVE/LXC/Migrate.pm). The requirements on the target node are evaluated by
//! `ha::places`. Performs no I/O.

use std::collections::BTreeMap;

use formats::guest_config::{ConfigSection, Volume};
use formats::storages;
use ha::eligibility::HostedGuest;
use tools::guests::Kind;

use super::budget::CopySizes;
use super::destination::zfs_refusal;
use super::facts::{Facts, Guest};

/// First QEMU machine version that can migrate a VM with the VNC clipboard.
const MIN_CLIPBOARD_MACHINE: (u32, u32) = (10, 1);

/// A guest that is being evaluated for migration.
pub(super) struct Candidate<'a> {
    pub(super) facts: &'a Facts,
    pub(super) guest: &'a Guest,
    /// The storages of this node, and whether each is shared.
    storages: BTreeMap<String, bool>,
}

impl<'a> Candidate<'a> {
    pub(super) fn new(facts: &'a Facts, guest: &'a Guest) -> Self {
        let storages = facts
            .capabilities
            .storages
            .used_by(&facts.own_name)
            .map(|storage| (storage.id.clone(), storage.is_shared()))
            .collect();
        Self { facts, guest, storages }
    }

    fn is_local(&self, storage: &str) -> bool {
        self.storages.get(storage) == Some(&false)
    }

    pub(super) fn hosted_guest(&self) -> HostedGuest<'a> {
        let guest = self.guest;
        HostedGuest {
            vmid: guest.vmid,
            kind: guest.kind,
            config: &guest.config,
            current_node: &self.facts.own_name,
        }
    }

    fn is_vm(&self) -> bool {
        self.guest.kind == Kind::Qemu
    }

    /// Returns whether the guest has a replication job. Disabled jobs count too, as they do in
    /// `check_for_existing_jobs`.
    fn is_replicated(&self) -> bool {
        self.facts.capabilities.jobs.iter().any(|job| job.vmid == self.guest.vmid)
    }

    fn has_replica(&self, node: &str) -> bool {
        self.facts.capabilities.has_replica(self.hosted_guest(), node)
    }

    /// Returns the reasons that prevent migration regardless of the target node.
    pub(super) fn obstacles(&self) -> Vec<String> {
        let config = &self.guest.config;
        let node_bound = config
            .devices
            .iter()
            .filter(|device| self.is_node_bound(device))
            .chain(&config.live_migration_blockers);
        let mut reasons: Vec<String> =
            node_bound.map(|device| format!("it uses {device} on this node")).collect();
        if !self.is_vm() && self.facts.controller.is_in(config) {
            reasons.push(
                "this playbook runs in it or reaches the nodes through it, and a container is stopped during \
                 migration: run the playbook from another host"
                    .to_owned(),
            );
        }
        // Proxmox VE requires the storage to be enabled on the source node too (PVE/Storage.pm,
        // `storage_check_enabled`).
        let unavailable = config.used_storages().into_iter().filter(|id| !self.storages.contains_key(*id));
        reasons.extend(unavailable.map(|id| {
            if self.facts.capabilities.storages.get(id).is_some() {
                format!(
                    "it uses storage {id}, which is disabled or restricted to other nodes: enable the storage (pvesm set \
                     {id} --disable 0)"
                )
            } else {
                format!("it uses storage {id}, which does not exist: remove that disk or image from the guest's hardware")
            }
        }));
        reasons.extend(
            config
                .image_storages
                .iter()
                .filter(|id| self.is_local(id))
                .map(|id| format!("it has a CD image from local storage {id} inserted: eject the image")),
        );
        // A lock that a running task holds is not an obstacle, because the module waits for the task.
        reasons.extend(
            config.lock.iter().filter(|_| !self.facts.tasks.iter().any(|task| task.may_hold_lock(self.guest.vmid))).map(|lock| {
                format!(
                    "it is locked ({lock}): wait for that operation to finish or, if it is no longer running, remove \
                     the lock with \"{} unlock {}\"",
                    self.guest.kind.program(),
                    self.guest.vmid
                )
            }),
        );
        reasons.extend(self.clipboard_obstacle());
        let content = if self.is_vm() { storages::VM_DISK } else { storages::CONTAINER_VOLUME };
        let rejects_content = |id: &&String| !self.facts.capabilities.storages.accepts_content(id, content);
        reasons.extend(config.storages.iter().filter(rejects_content).map(|id| {
            format!(
                "its disks are on {id}, which no longer allows that content type: add {} to the storage's \
                 content types",
                storages::generic_content(content)
            )
        }));
        let mut inactive_volumes = config
            .inactive_volumes
            .iter()
            .filter(|inactive| inactive.section != ConfigSection::Unused && self.is_local(&inactive.storage));
        // See `scan_local_volumes`. Containers have no CD images.
        reasons.extend(inactive_volumes.clone().find(|inactive| inactive.is_image).map(|inactive| {
            let (source, remedy) = match inactive.section {
                ConfigSection::Snapshot => ("one of its snapshots", "remove that snapshot"),
                _ => ("a pending change", "revert that change"),
            };
            format!("{source} has a CD image on local storage {}: {remedy}", inactive.storage)
        }));
        reasons.extend(config.inactive_paths.first().map(|(section, path)| match section {
            ConfigSection::Snapshot => {
                format!("one of its snapshots uses {path} on this node: remove that snapshot")
            }
            _ => {
                format!("a pending change uses {path} on this node: revert that change")
            }
        }));
        let linked_clone = config
            .volumes
            .iter()
            .chain(&config.inactive_volumes)
            .find(|volume| volume.is_linked_clone && self.is_local(&volume.storage));
        reasons.extend(linked_clone.map(|volume| {
            format!(
                "its disk {} is a linked clone on local storage {}: move the disk to another storage, which turns it \
                 into a full clone",
                volume.key, volume.storage
            )
        }));
        let misnamed = config
            .volumes
            .iter()
            .chain(&config.inactive_volumes)
            .find(|volume| self.belongs_to_other_guest(volume));
        reasons.extend(misnamed.map(|volume| {
            format!(
                "its disk {} on local storage {} is named after guest {}, and Proxmox VE does not copy another \
                 guest's disks: move the disk to another storage, which renames it",
                volume.key,
                volume.storage,
                volume.owner.unwrap_or_default()
            )
        }));
        let snapshot = inactive_volumes.find(|inactive| {
            inactive.section == ConfigSection::Snapshot
                && !inactive.is_image
                && self.snapshot_blocks_migration(inactive)
        });
        reasons.extend(snapshot.map(|inactive| {
            if self.guest.is_stopped {
                return format!("it has snapshots on local storage {}, which cannot be copied: remove them", inactive.storage);
            }
            format!(
                "it has snapshots of disks on local storage {}, which Proxmox VE cannot migrate with a running {}: \
                 remove the snapshots or shut the guest down",
                inactive.storage,
                self.guest.kind.label()
            )
        }));
        reasons
    }

    /// Returns whether a device ties the guest to this node, because it cannot be migrated and is not available on
    /// other nodes.
    fn is_node_bound(&self, device: &str) -> bool {
        match self.facts.capabilities.mappings.for_device(device) {
            Some(_) if self.guest.is_stopped => false,
            Some(mapped) => !(device.starts_with("hostpci") && mapped.supports_live_migration()),
            None => !self.facts.capabilities.has_device(device, &self.facts.own_name),
        }
    }

    /// Returns whether a local disk is named after another guest, which happens if a guest ID was changed by hand.
    fn belongs_to_other_guest(&self, disk: &Volume) -> bool {
        let is_copied = !disk.is_image && !disk.is_regenerated && self.is_local(&disk.storage);
        is_copied && disk.owner.is_some_and(|owner| owner != self.guest.vmid)
    }

    fn clipboard_obstacle(&self) -> Option<String> {
        let parse_version = |machine: &str| {
            let (_, version) = machine.rsplit_once('-')?;
            let mut numbers = version.split(['.', '+']).map_while(|number| number.parse::<u32>().ok());
            Some((numbers.next()?, numbers.next()?))
        };
        let machine = self.guest.machine_type.as_deref();
        let is_blocked = self.guest.config.has_vnc_clipboard
            && machine.and_then(parse_version).is_none_or(|version| version < MIN_CLIPBOARD_MACHINE);
        is_blocked.then(|| {
            format!(
                "it uses the VNC clipboard, which prevents migration before machine version 10.1, and its machine \
                 version is {}: restart it with a later version or without that clipboard",
                machine.unwrap_or("unknown")
            )
        })
    }

    /// Returns whether a local disk that is part of a snapshot cannot be migrated.
    fn snapshot_blocks_migration(&self, disk: &Volume) -> bool {
        let storages = &self.facts.capabilities.storages;
        if self.guest.is_stopped
            && self.is_vm()
            && (storages.migrates_snapshots(&disk.storage) || disk.name.ends_with(".qcow2"))
        {
            return false;
        }
        if self.is_vm() {
            // The saved VM state and the cloud-init drive are transferred separately from the VM.
            !(self.is_replicated() && disk.is_replicated) && disk.key != "vmstate" && !disk.is_regenerated
        } else {
            !self.facts.capabilities.storages.migrates_snapshots(&disk.storage)
        }
    }

    /// Returns the guest's requirements that a node does not meet. If other nodes reported facts and this one did not,
    /// it is assumed to lack the guest's bridges and hook script.
    pub(super) fn missing_on(&self, node: &str) -> Vec<String> {
        let (capabilities, config) = (&self.facts.capabilities, &self.guest.config);
        let mut missing = capabilities.missing_for_migration(self.hosted_guest(), node);
        if !capabilities.capacities.contains_key(node)
            && capabilities.capacities.values().any(|capacity| capacity.interfaces.is_some())
        {
            let requirements = config.bridges.iter().chain(&config.hook_script);
            missing.extend(
                requirements.map(|requirement| format!("{requirement} (Ansible has no facts for that node)")),
            );
        }
        missing
    }

    /// Returns, for each local storage, the size of the disks that would be copied to a node in full.
    pub(super) fn copy_sizes_for(&self, node: &str) -> CopySizes<'a> {
        let config = &self.guest.config;
        let has_replica = self.has_replica(node);
        let inactive_volumes =
            config.inactive_volumes.iter().filter(|inactive| inactive.section != ConfigSection::Snapshot);
        // The cloud-init drive is regenerated on the target.
        let is_copied = |volume: &&Volume| {
            // The TPM state disk is only 4 MiB and is transferred separately from the VM (`scan_local_volumes`).
            let is_small = volume.is_regenerated || volume.key.starts_with("tpmstate");
            let is_skipped = volume.is_image || is_small || (has_replica && volume.is_replicated);
            !is_skipped && self.is_local(&volume.storage)
        };
        let mut sizes = CopySizes::new();
        for volume in config.volumes.iter().chain(inactive_volumes).filter(is_copied) {
            *sizes.entry(&volume.storage).or_default() += volume.size;
        }
        sizes
    }

    /// Describes the problem, if any, of a ZFS pool that would hold the guest's disks on the node.
    pub(super) fn unhealthy_pool(&self, node: &str) -> Option<String> {
        let capabilities = &self.facts.capabilities;
        let problems = &capabilities.capacities.get(node)?.zfs_problems;
        let problem = self
            .guest
            .config
            .storages
            .iter()
            .find_map(|id| problems.get(capabilities.storages.get(id)?.zfs_pool()?.split('/').next()?))?;
        Some(zfs_refusal(node, problem))
    }

    /// Returns the reason, if any, why the VM's cloud-init drive cannot be copied to the node.
    pub(super) fn leftover_drive(&self, node: &str) -> Option<String> {
        self.facts.leftover_drives.get(&(self.guest.vmid, node.to_owned())).cloned()
    }

    /// Returns whether replication allows a live migration to the node. Unless it is forced, Proxmox VE migrates a
    /// replicated VM only to its replication targets.
    pub(super) fn replication_allows(&self, node: &str) -> bool {
        !self.is_vm() || !self.is_replicated() || self.has_replica(node)
    }
}
