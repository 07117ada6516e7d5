//! What keeps a guest that runs from another node: all that Proxmox VE looks at before it moves one (PVE/QemuMigrate.pm,
//! PVE/LXC/Migrate.pm), and what it finds missing when it starts it there. Pure.

use std::collections::BTreeMap;

use formats::guest_config::{IdMap, Part, Volume};
use formats::{replication, storages};
use tools::guests::Kind;

use super::facts::{Facts, Guest};

/// QEMU's machine whose clipboard moves along.
const CLIPBOARD: (u32, u32) = (10, 1);

/// A guest, as it is asked about.
pub(super) struct Case<'a> {
    facts: &'a Facts,
    guest: &'a Guest,
    /// Storages of this node, and whether each is shared.
    storages: BTreeMap<String, bool>,
}

impl<'a> Case<'a> {
    pub(super) fn new(facts: &'a Facts, guest: &'a Guest) -> Self {
        let storages = storages::of_node(&facts.storages, &facts.own).into_iter().collect();
        Self { facts, guest, storages }
    }

    fn is_local(&self, storage: &str) -> bool {
        self.storages.get(storage) == Some(&false)
    }

    /// Every storage that it has anything on.
    fn used(&self) -> Vec<&'a str> {
        let config = &self.guest.config;
        let others = config.others.iter().map(|one| &one.storage);
        let mut used: Vec<&str> =
            config.storages.iter().chain(&config.images).chain(others).map(String::as_str).collect();
        used.sort_unstable();
        used.dedup();
        used
    }

    fn is_machine(&self) -> bool {
        self.guest.kind == Kind::Qemu
    }

    /// Whether it has a replication job, also one that is disabled, as `check_for_existing_jobs` asks.
    fn is_replicated(&self) -> bool {
        replication::has_jobs(&self.facts.replication, &self.guest.vmid.to_string())
    }

    fn has_replica(&self, node: &str) -> bool {
        replication::replicates(&self.facts.replication, &self.guest.vmid.to_string(), node)
    }

    /// What keeps it here, whichever node it is to go to.
    pub(super) fn anywhere(&self) -> Vec<String> {
        let config = &self.guest.config;
        let bound = config.devices.iter().filter(|device| self.is_bound(device)).chain(&config.bonds);
        let mut why: Vec<String> = bound.map(|device| format!("it uses {device} of this node")).collect();
        if !self.is_machine() && self.facts.is_controller(self.guest) {
            why.push(
                "this playbook runs in it, or reaches the nodes through it, and it stops while it moves: run the playbook from another host"
                    .to_owned(),
            );
        }
        // Proxmox VE asks that of the node that has the guest, too (PVE/Storage.pm, `storage_check_enabled`).
        let closed = self.used().into_iter().filter(|id| !self.storages.contains_key(*id));
        why.extend(closed.map(|id| match storages::has(&self.facts.storages, id) {
            true => format!("storage {id}, which it uses, is disabled or not for this node: enable it (pvesm set {id} --disable 0)"),
            false => format!("storage {id}, which it uses, does not exist: remove that disk or image from its hardware"),
        }));
        why.extend(
            config
                .images
                .iter()
                .filter(|id| self.is_local(id))
                .map(|id| format!("a CD image on {id} is inserted, which is local: eject it")),
        );
        why.extend(
            config.lock.iter().map(|lock| {
                format!(
                    "it is locked ({lock}): wait until that has finished. If nothing works on it any more, \"{} unlock {}\" removes the lock",
                    self.guest.kind.program(),
                    self.guest.vmid
                )
            }),
        );
        why.extend(self.clipboard());
        let content = if self.is_machine() { "images" } else { "rootdir" };
        let is_refused = |id: &&String| !storages::takes(&self.facts.storages, id, content);
        why.extend(config.storages.iter().filter(is_refused).map(|id| {
            format!("its disks are on {id}, which no longer allows that content type: add {content} to the content of that storage")
        }));
        let mut others =
            config.others.iter().filter(|one| one.part != Part::Unused && self.is_local(&one.storage));
        // `scan_local_volumes`; a container has none.
        why.extend(others.clone().find(|one| one.is_image).map(|one| {
            let (whose, remedy) = match one.part {
                Part::Snapshot => ("a snapshot of it", "remove that snapshot"),
                _ => ("a pending change", "revert that change"),
            };
            format!("{whose} has a CD image on {}, which is local: {remedy}", one.storage)
        }));
        why.extend(config.other_paths.first().map(|(part, path)| match part {
            Part::Snapshot => format!("a snapshot of it has {path} of this node: remove that snapshot"),
            _ => {
                format!("a pending change has {path} of this node: revert that change")
            }
        }));
        let clone = config
            .volumes
            .iter()
            .chain(&config.others)
            .find(|one| one.is_clone && self.is_local(&one.storage));
        why.extend(clone.map(|one| {
            format!(
                "its disk {} is a linked clone on {}, which is local: move that disk to another storage, which makes it a full clone",
                one.key, one.storage
            )
        }));
        let foreign = config.volumes.iter().chain(&config.others).find(|one| self.is_foreign(one));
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
                self.guest.kind.word()
            )
        }));
        why
    }

    /// Whether a device is one that it can't take along, nor find on any other node.
    fn is_bound(&self, device: &str) -> bool {
        if let Some(path) = path_of(device) {
            return !storages::has_path(&self.facts.storages, &self.facts.own, path);
        }
        !self
            .facts
            .mappings
            .of(device)
            .is_some_and(|mapped| device.starts_with("hostpci") && mapped.moves_live())
    }

    /// Whether a local disk is named after another guest, as where somebody has changed a guest's number by hand.
    fn is_foreign(&self, disk: &Volume) -> bool {
        let is_copied = !disk.is_image && !disk.is_renewed && self.is_local(&disk.storage);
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
            self.guest.config.has_clipboard && machine.and_then(version).is_none_or(|it| it < CLIPBOARD);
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
                !(self.is_replicated() && disk.is_replicated) && disk.key != "vmstate" && !disk.is_renewed
            }
            false => !storages::moves_snapshots(&self.facts.storages, &disk.storage),
        }
    }

    /// What a node lacks for it. What nobody reports for any node is not asked.
    pub(super) fn lacks(&self, node: &str) -> Vec<String> {
        let config = &self.guest.config;
        let there: Vec<String> =
            storages::of_node(&self.facts.storages, node).into_iter().map(|(id, _)| id).collect();
        let is_missing =
            |id: &&str| self.storages.contains_key(*id) && !there.iter().any(|other| other == id);
        let mut lacks: Vec<String> =
            self.used().into_iter().filter(is_missing).map(|id| format!("storage {id}")).collect();
        if !self.facts.interfaces.is_empty() {
            let has = |bridge: &String| {
                self.facts.interfaces.get(node).is_some_and(|interfaces| interfaces.contains(bridge))
            };
            lacks.extend(config.bridges.iter().filter(|bridge| !has(bridge)).cloned());
        }
        lacks.extend(
            config.hook_script.iter().filter(|script| !self.has_script(node, &there, script)).cloned(),
        );
        let elsewhere = config.devices.iter().filter(|device| match self.facts.mappings.of(device) {
            Some(mapped) => !mapped.is_on(node),
            None => path_of(device).is_some_and(|path| {
                let has_path = |name: &str| storages::has_path(&self.facts.storages, name, path);
                has_path(&self.facts.own) && !has_path(node)
            }),
        });
        lacks.extend(elsewhere.cloned());
        lacks.extend(self.lacks_processor(node));
        // `config_to_command` of PVE/QemuServer.pm refuses more.
        let cpus = self.facts.cpus.get(node).filter(|cpus| self.is_machine() && **cpus < config.cpus);
        lacks.extend(cpus.map(|cpus| format!("{} CPUs (it has {cpus})", config.cpus)));
        lacks.extend(self.lacks_ids(node));
        lacks
    }

    /// A machine that sees its node's processor may crash on another one, which QEMU does not check (PVE/QemuServer/CPUConfig.pm, `enforce`).
    fn lacks_processor(&self, node: &str) -> Option<String> {
        let processors = &self.facts.processors;
        let (own, other) = (processors.get(&self.facts.own)?, processors.get(node)?);
        let missing: Vec<&str> =
            own.iter().filter(|word| !other.contains(word)).map(String::as_str).collect();
        let is_asked = self.guest.config.has_host_processor && !missing.is_empty();
        is_asked.then(|| match own.first() != other.first() {
            true => format!("a processor of {} (cpu: host)", missing[0]),
            false => format!("the processor's {} (cpu: host)", missing.join(" ")),
        })
    }

    /// Without them a container does not start (newuidmap(1)), and is off there.
    fn lacks_ids(&self, node: &str) -> Option<String> {
        let ranges = &self.facts.id_ranges;
        let (own, other) = (ranges.get(&self.facts.own)?, ranges.get(node)?);
        let missing =
            self.guest.config.id_maps.iter().find(|map| is_within(map, own) && !is_within(map, other))?;
        let file = if missing.kind == 'g' { "/etc/subgid" } else { "/etc/subuid" };
        Some(format!("root:{}:{} in {file}", missing.first, missing.count))
    }

    fn has_script(&self, node: &str, there: &[String], script: &str) -> bool {
        let storage = script.split(':').next().unwrap_or_default();
        if !self.is_local(storage) || self.facts.hook_scripts.is_empty() {
            return there.iter().any(|id| id == storage);
        }
        self.facts.hook_scripts.get(node).is_some_and(|scripts| scripts.iter().any(|one| one == script))
    }

    /// Local storages whose disks would be copied as a whole to a node.
    pub(super) fn copied(&self, node: &str) -> Vec<&'a str> {
        let config = &self.guest.config;
        let has_replica = self.has_replica(node);
        let others = config.others.iter().filter(|one| one.part != Part::Snapshot);
        // The drive of cloud-init is made again.
        let is_copied = |volume: &&Volume| {
            // That of a TPM has 4 MiB, and travels beside the machine (`scan_local_volumes`).
            let is_small = volume.is_renewed || volume.key.starts_with("tpmstate");
            let stays = volume.is_image || is_small || (has_replica && volume.is_replicated);
            !stays && self.is_local(&volume.storage)
        };
        let copied = config.volumes.iter().chain(others).filter(is_copied);
        let mut ids: Vec<&str> = copied.map(|volume| volume.storage.as_str()).collect();
        ids.sort_unstable();
        ids.dedup();
        ids
    }

    /// Whether Proxmox VE takes it there as it runs: a machine with replicas goes nowhere else, unless it is forced to.
    pub(super) fn is_let(&self, node: &str) -> bool {
        !self.is_machine() || !self.is_replicated() || self.has_replica(node)
    }
}

/// The file of the node that a line names.
fn path_of(device: &str) -> Option<&str> {
    let path = device.strip_prefix("lxc.mount.entry: ").or_else(|| device.strip_prefix("args: "))?;
    path.starts_with('/').then_some(path)
}

/// Whether ranges such as `u:100000:65536`, one after the other, have all ids.
fn is_within(map: &IdMap, ranges: &[String]) -> bool {
    let ranges = || {
        ranges.iter().filter_map(|range| {
            let (first, count) = range.strip_prefix(map.kind)?.strip_prefix(':')?.split_once(':')?;
            let first: u64 = first.parse().ok()?;
            Some(first..first.saturating_add(count.parse().ok()?))
        })
    };
    let (mut next, end) = (map.first, map.first.saturating_add(map.count));
    while next < end {
        let Some(range) = ranges().find(|range| range.contains(&next)) else { return false };
        next = range.end;
    }
    true
}
