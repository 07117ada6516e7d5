//! What keeps a guest that runs from migrating: all that Proxmox VE looks at before it moves one (PVE/QemuMigrate.pm,
//! PVE/LXC/Migrate.pm). What a node must have for it is asked of `ha::places`. Pure.

use std::collections::BTreeMap;

use formats::guest_config::{Part, Volume};
use formats::storages;
use ha::places::Resident;
use tools::guests::Kind;

use super::budget::Copies;
use super::facts::{Facts, Guest};

/// QEMU's machine whose clipboard moves along.
const CLIPBOARD: (u32, u32) = (10, 1);

/// A guest, as it is asked about.
pub(super) struct Case<'a> {
    pub(super) facts: &'a Facts,
    pub(super) guest: &'a Guest,
    /// Storages of this node, and whether each is shared.
    storages: BTreeMap<String, bool>,
}

impl<'a> Case<'a> {
    pub(super) fn new(facts: &'a Facts, guest: &'a Guest) -> Self {
        let storages = storages::used_by(&facts.supplies.storages, &facts.own).into_iter().collect();
        Self { facts, guest, storages }
    }

    fn is_local(&self, storage: &str) -> bool {
        self.storages.get(storage) == Some(&false)
    }

    pub(super) fn resident(&self) -> Resident<'a> {
        let guest = self.guest;
        Resident { vmid: guest.vmid, kind: guest.kind, config: &guest.config, home: &self.facts.own }
    }

    fn is_machine(&self) -> bool {
        self.guest.kind == Kind::Qemu
    }

    /// Whether it has a replication job, also one that is disabled, as `check_for_existing_jobs` asks.
    fn is_replicated(&self) -> bool {
        self.facts.supplies.jobs.iter().any(|job| job.vmid == self.guest.vmid)
    }

    fn has_replica(&self, node: &str) -> bool {
        self.facts.supplies.has_replica(self.resident(), node)
    }

    /// What keeps it here, whichever node it is to go to.
    pub(super) fn anywhere(&self) -> Vec<String> {
        let config = &self.guest.config;
        let bound = config.devices.iter().filter(|device| self.is_bound(device)).chain(&config.live_migration_blockers);
        let mut why: Vec<String> = bound.map(|device| format!("it uses {device} of this node")).collect();
        if !self.is_machine() && self.facts.is_controller(self.guest) {
            why.push(
                "this playbook runs in it, or reaches the nodes through it, and it stops while it moves: run the playbook from another host"
                    .to_owned(),
            );
        }
        // Proxmox VE asks that of the node that has the guest, too (PVE/Storage.pm, `storage_check_enabled`).
        let closed = config.used_storages().into_iter().filter(|id| !self.storages.contains_key(*id));
        why.extend(closed.map(|id| match storages::is_defined(&self.facts.supplies.storages, id) {
            true => format!("storage {id}, which it uses, is disabled or not for this node: enable it (pvesm set {id} --disable 0)"),
            false => format!("storage {id}, which it uses, does not exist: remove that disk or image from its hardware"),
        }));
        why.extend(
            config
                .image_storages
                .iter()
                .filter(|id| self.is_local(id))
                .map(|id| format!("a CD image on {id} is inserted, which is local: eject it")),
        );
        // That of a task is waited for.
        why.extend(
            config.lock.iter().filter(|_| !self.facts.tasks.iter().any(|task| task.may_hold_lock(self.guest.vmid))).map(|lock| {
                format!(
                    "it is locked ({lock}): wait until that has finished. If nothing works on it any more, \"{} unlock {}\" removes the lock",
                    self.guest.kind.program(),
                    self.guest.vmid
                )
            }),
        );
        why.extend(self.clipboard());
        let content = if self.is_machine() { "images" } else { "rootdir" };
        let is_refused = |id: &&String| !storages::accepts_content(&self.facts.supplies.storages, id, content);
        why.extend(config.storages.iter().filter(is_refused).map(|id| {
            format!("its disks are on {id}, which no longer allows that content type: add {content} to the content of that storage")
        }));
        let mut others =
            config.inactive_volumes.iter().filter(|one| one.part != Part::Unused && self.is_local(&one.storage));
        // `scan_local_volumes`; a container has none.
        why.extend(others.clone().find(|one| one.is_image).map(|one| {
            let (whose, remedy) = match one.part {
                Part::Snapshot => ("a snapshot of it", "remove that snapshot"),
                _ => ("a pending change", "revert that change"),
            };
            format!("{whose} has a CD image on {}, which is local: {remedy}", one.storage)
        }));
        why.extend(config.inactive_paths.first().map(|(part, path)| match part {
            Part::Snapshot => format!("a snapshot of it has {path} of this node: remove that snapshot"),
            _ => {
                format!("a pending change has {path} of this node: revert that change")
            }
        }));
        let clone = config
            .volumes
            .iter()
            .chain(&config.inactive_volumes)
            .find(|one| one.is_linked_clone && self.is_local(&one.storage));
        why.extend(clone.map(|one| {
            format!(
                "its disk {} is a linked clone on {}, which is local: move that disk to another storage, which makes it a full clone",
                one.key, one.storage
            )
        }));
        let foreign = config.volumes.iter().chain(&config.inactive_volumes).find(|one| self.is_foreign(one));
        why.extend(foreign.map(|one| {
            format!(
                "its disk {} on {}, which is local, has the name of a disk of guest {}, and Proxmox VE does not copy another \
                 guest's disks: move that disk to another storage, which gives it a name of its own",
                one.key,
                one.storage,
                one.owner.unwrap_or_default()
            )
        }));
        let snapshot = others.find(|one| one.part == Part::Snapshot && !one.is_image && self.is_stuck(one));
        why.extend(snapshot.map(|one| {
            format!(
                "it has snapshots of disks on {}, which is local, and Proxmox VE can't move them with a running {}: remove \
                 them, or shut it down",
                one.storage,
                self.guest.kind.label()
            )
        }));
        why
    }

    /// Whether a device is one that it can't take along, nor find on any other node.
    fn is_bound(&self, device: &str) -> bool {
        match self.facts.supplies.mappings.for_device(device) {
            Some(mapped) => !(device.starts_with("hostpci") && mapped.supports_live_migration()),
            None => !self.facts.supplies.has_device(device, &self.facts.own),
        }
    }

    /// Whether a local disk is named after another guest, as where somebody has changed a guest's number by hand.
    fn is_foreign(&self, disk: &Volume) -> bool {
        let is_copied = !disk.is_image && !disk.is_regenerated && self.is_local(&disk.storage);
        is_copied && disk.owner.is_some_and(|owner| owner != self.guest.vmid)
    }

    fn clipboard(&self) -> Option<String> {
        let version = |machine: &str| {
            let (_, version) = machine.rsplit_once('-')?;
            let mut numbers = version.split(['.', '+']).map_while(|word| word.parse::<u32>().ok());
            Some((numbers.next()?, numbers.next()?))
        };
        let machine = self.guest.machine.as_deref();
        let is_kept =
            self.guest.config.has_vnc_clipboard && machine.and_then(version).is_none_or(|it| it < CLIPBOARD);
        is_kept.then(|| {
            format!(
                "it uses the VNC clipboard, which prevents migration before machine version 10.1, and it runs as {}: restart \
                 it with a later one, or without that clipboard",
                machine.unwrap_or("an unknown one")
            )
        })
    }

    /// Whether a disk that a snapshot has stays where it is.
    fn is_stuck(&self, disk: &Volume) -> bool {
        match self.is_machine() {
            // Its state travels beside it, and so does the drive of cloud-init.
            true => {
                !(self.is_replicated() && disk.is_replicated) && disk.key != "vmstate" && !disk.is_regenerated
            }
            false => !storages::migrates_snapshots(&self.facts.supplies.storages, &disk.storage),
        }
    }

    /// What a node lacks for it. One that is silent where others report may lack anything.
    pub(super) fn lacks(&self, node: &str) -> Vec<String> {
        let (supplies, config) = (&self.facts.supplies, &self.guest.config);
        let mut lacks = supplies.lacks_to_move(self.resident(), node);
        if !supplies.rooms.contains_key(node) && supplies.rooms.values().any(|room| room.interfaces.is_some())
        {
            let needs = config.bridges.iter().chain(&config.hook_script);
            lacks.extend(needs.map(|need| format!("{need} (Ansible has no facts of it)")));
        }
        lacks
    }

    /// Local storages whose disks would be copied as a whole to a node.
    pub(super) fn copied(&self, node: &str) -> Copies<'a> {
        let config = &self.guest.config;
        let has_replica = self.has_replica(node);
        let others = config.inactive_volumes.iter().filter(|one| one.part != Part::Snapshot);
        // The drive of cloud-init is made again.
        let is_copied = |volume: &&Volume| {
            // That of a TPM has 4 MiB, and travels beside the machine (`scan_local_volumes`).
            let is_small = volume.is_regenerated || volume.key.starts_with("tpmstate");
            let stays = volume.is_image || is_small || (has_replica && volume.is_replicated);
            !stays && self.is_local(&volume.storage)
        };
        let mut copies = Copies::new();
        for volume in config.volumes.iter().chain(others).filter(is_copied) {
            *copies.entry(&volume.storage).or_default() += volume.size;
        }
        copies
    }

    /// Whether Proxmox VE takes it there as it runs: a machine with replicas goes nowhere else, unless it is forced to.
    pub(super) fn is_let(&self, node: &str) -> bool {
        !self.is_machine() || !self.is_replicated() || self.has_replica(node)
    }
}
