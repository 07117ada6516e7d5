//! The one answer to "can this guest run there?", for a guest that migrates and for one that high availability starts after its node has
//! failed. What a node has not reported is not asked.

use std::collections::BTreeMap;

use formats::guest_config::{GuestConfig, IdMap, Volume};
use formats::inventory::DesiredNode;
use formats::mappings::Mappings;
use formats::replication::{self, Job};
use formats::capacity::NodeCapacity;
use formats::{processor, storages};
use host::Node;
use tools::guests::Kind;

/// What each node has, as the cluster's configuration and the node itself say.
#[derive(Clone, Debug, Default)]
pub struct Supplies {
    /// `storage.cfg`.
    pub storages: String,
    /// Replication jobs.
    pub jobs: Vec<Job>,
    /// Devices and folders that guests know by one name on all nodes.
    pub mappings: Mappings,
    /// What the nodes have reported.
    pub rooms: BTreeMap<String, NodeCapacity>,
}

/// A guest on its node.
#[derive(Clone, Copy, Debug)]
pub struct Resident<'a> {
    /// Its number.
    pub vmid: u32,
    /// What it is.
    pub kind: Kind,
    /// Its configuration.
    pub config: &'a GuestConfig,
    /// Its node.
    pub home: &'a str,
}

/// What the nodes of a module's arguments have reported.
pub fn rooms(nodes: &[DesiredNode]) -> BTreeMap<String, NodeCapacity> {
    nodes.iter().filter_map(|node| Some((node.name.clone(), NodeCapacity::from(node.facts()?)))).collect()
}

impl Supplies {
    /// Reads the cluster's configuration.
    pub fn read(node: &Node, rooms: BTreeMap<String, NodeCapacity>) -> anyhow::Result<Self> {
        Ok(Self {
            storages: observe::storage_list(node)?,
            jobs: observe::replicas::jobs(node)?,
            mappings: observe::mappings(node)?,
            rooms,
        })
    }

    /// What a node lacks to take a guest that migrates, and brings its local disks along.
    pub fn lacks_to_move(&self, guest: Resident<'_>, node: &str) -> Vec<String> {
        let config = guest.config;
        // What its own node lacks as well keeps it from all nodes.
        let used = config.used_storages().into_iter().filter(|id| self.is_shared(id, guest.home).is_some());
        let mut lacks: Vec<String> = used.filter_map(|id| self.lacks_storage(id, node)).collect();
        let devices = config.devices.iter().filter(|device| {
            (self.mappings.for_device(device).is_some() || self.has_device(device, guest.home))
                && !self.has_device(device, node)
        });
        lacks.extend(devices.cloned());
        lacks.extend(self.lacks_of_processor(guest, guest.home, node));
        lacks.extend(self.lacks_either_way(guest, node));
        lacks
    }

    /// What a node lacks to start a guest whose own node is gone, each by its key in the configuration.
    pub fn lacks_to_start(&self, guest: Resident<'_>, node: &str) -> Vec<String> {
        let config = guest.config;
        let mut lacks: Vec<String> =
            config.volumes.iter().filter_map(|volume| self.lacks_volume(guest, volume, node)).collect();
        let devices = config.devices.iter().filter(|device| !self.has_device(device, node));
        lacks.extend(devices.map(|device| format!("{device} of {}", guest.home)));
        lacks.extend(self.lacks_snippets(guest, node));
        lacks.extend(self.lacks_either_way(guest, node));
        lacks
    }

    /// Files of cloud-init without which a machine migrates to a node, and does not start there again (PVE/QemuServer.pm,
    /// `vm_start_nolock`).
    pub fn lacks_snippets(&self, guest: Resident<'_>, node: &str) -> Vec<String> {
        let has_drive = guest.config.volumes.iter().any(|volume| volume.is_regenerated);
        let snippets = guest.config.snippets.iter().filter(|file| has_drive && !self.has_snippet(file, node));
        snippets.cloned().collect()
    }

    /// What a machine that sees its processor as it is would miss, going from one node to another.
    pub fn lacks_of_processor(&self, guest: Resident<'_>, from: &str, to: &str) -> Option<String> {
        let model = Some(&guest.config.cpu_type).filter(|model| processor::is_passed_through(model))?;
        let of = |node: &str| self.rooms.get(node)?.processor.as_deref();
        processor::missing_for_migration(model, of(from)?, of(to)?)
    }

    /// Whether a job copies the disks of a guest to a node.
    pub fn has_replica(&self, guest: Resident<'_>, node: &str) -> bool {
        replication::job_to(&self.jobs, guest.vmid, node).is_some()
    }

    /// What is wrong with that job.
    pub fn fault_of_replica(&self, guest: Resident<'_>, node: &str) -> Option<String> {
        let job = replication::job_to(&self.jobs, guest.vmid, node)?;
        let fault = self.rooms.get(guest.home)?.stale_replicas.get(&job.id)?;
        Some(format!("replication job {} {fault}", job.id))
    }

    /// Whether a storage is shared; `None` where it is not for this node.
    pub fn is_shared(&self, id: &str, node: &str) -> Option<bool> {
        storages::used_by(&self.storages, node).into_iter().find(|(own, _)| own == id).map(|(_, is)| is)
    }

    /// Whether a node has a device by the same name or path.
    pub fn has_device(&self, device: &str, node: &str) -> bool {
        let path = device.strip_prefix("lxc.mount.entry: ").or_else(|| device.strip_prefix("args: "));
        match self.mappings.for_device(device) {
            Some(mapped) => mapped.is_available_on(node),
            None => path.is_some_and(|path| storages::is_shared_path(&self.storages, node, path)),
        }
    }

    fn lacks_either_way(&self, guest: Resident<'_>, node: &str) -> Vec<String> {
        let (config, unreported) = (guest.config, NodeCapacity::default());
        let room = self.rooms.get(node).unwrap_or(&unreported);
        let has = |bridge: &&String| room.interfaces.as_ref().is_none_or(|names| names.contains(bridge));
        let mut lacks: Vec<String> = config.bridges.iter().filter(|bridge| !has(bridge)).cloned().collect();
        lacks.extend(config.hook_script.iter().filter(|script| !self.has_snippet(script, node)).cloned());
        lacks.extend(
            room.processor.as_ref().and_then(|own| processor::missing_for_cpu_type(&config.cpu_type, own)),
        );
        // `config_to_command` of PVE/QemuServer.pm refuses more.
        let cpus = room.cpus.filter(|cpus| guest.kind == Kind::Qemu && *cpus < config.cpus);
        lacks.extend(cpus.map(|cpus| format!("{} CPUs (it has {cpus})", config.cpus)));
        lacks.extend(self.lacks_ids(guest, room));
        lacks
    }

    fn lacks_storage(&self, id: &str, node: &str) -> Option<String> {
        if self.is_shared(id, node).is_none() {
            return Some(format!("storage {id}"));
        }
        let active = self.rooms.get(node)?.storages.as_ref()?;
        (!active.contains_key(id)).then(|| format!("storage {id} (it is not active there)"))
    }

    fn lacks_volume(&self, guest: Resident<'_>, volume: &Volume, node: &str) -> Option<String> {
        let name = format!("{} on {}", volume.key, volume.storage);
        let Some(is_shared) = self.is_shared(&volume.storage, node) else { return Some(name) };
        if self.lacks_storage(&volume.storage, node).is_some() {
            return Some(format!("{name} (that storage is not active there)"));
        }
        match (is_shared || volume.is_regenerated, volume.is_replicated && self.has_replica(guest, node)) {
            (true, _) => None,
            (false, true) => self.fault_of_replica(guest, node).map(|fault| format!("{name} ({fault})")),
            (false, false) => Some(name),
        }
    }

    fn has_snippet(&self, volume: &str, node: &str) -> bool {
        let storage = volume.split(':').next().unwrap_or_default();
        let own = self.rooms.get(node).and_then(|room| room.snippets.as_ref());
        self.lacks_storage(storage, node).is_none()
            && (self.is_shared(storage, node) == Some(true)
                || own.is_none_or(|files| files.iter().any(|file| file == volume)))
    }

    /// Without them a container does not start (newuidmap(1)).
    fn lacks_ids(&self, guest: Resident<'_>, room: &NodeCapacity) -> Option<String> {
        let (own, other) = (self.rooms.get(guest.home)?.id_ranges.as_ref()?, room.id_ranges.as_ref()?);
        let missing =
            guest.config.id_maps.iter().find(|map| is_within(map, own) && !is_within(map, other))?;
        let file = if missing.kind == 'g' { "/etc/subgid" } else { "/etc/subuid" };
        Some(format!("root:{}:{} in {file}", missing.first, missing.count))
    }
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

#[cfg(test)]
mod tests {
    use formats::guest_config::parse;
    use formats::capacity::StorageSpace;

    use super::*;

    /// pve2 has all storages but `near`, and a replica of guest 100.
    fn supplies() -> Supplies {
        let storages = "dir: local\n\tpath /a\n\nzfspool: tank\n\tpool tank\n\nnfs: nas\n\tserver x\n\nnfs: near\n\tserver x\n\tnodes \
                        pve1\n";
        let mappings = Mappings {
            pci: "gpu\n\tmap id=10de:2204,node=pve1,path=0000:01:00.0\n\tmap id=10de:2204,node=pve2,path=0000:02:00.0\n\nnic\n\tmap \
             id=8086:1,node=pve1,path=0000:03:00.0\n"
                .into(),
            directory: "data\n\tmap node=pve2,path=/srv\n".into(),
            ..Mappings::default()
        };
        let jobs =
            replication::jobs(b"local: 100-0\n\ttarget pve2\n\nlocal: 101-0\n\tdisable\n\ttarget pve2\n");
        Supplies { storages: storages.to_owned(), jobs, mappings, rooms: BTreeMap::new() }
    }

    fn missing(supplies: &Supplies, vmid: u32, config: &str) -> Vec<String> {
        supplies
            .lacks_to_start(Resident { vmid, kind: Kind::Qemu, config: &parse(config), home: "pve1" }, "pve2")
    }

    #[test]
    fn what_only_its_own_node_has_is_missing() {
        let everywhere = "scsi0: nas:100/a.qcow2\nscsi1: tank:vm-100-disk-1\nide2: nas:iso/a.iso,media=cdrom\nide3: \
                          local:100/vm-100-cloudinit\nhostpci0: mapping=gpu,pcie=1\nvirtiofs0: dirid=data\n";
        assert_eq!(missing(&supplies(), 100, everywhere), [""; 0]);
        let own = "scsi0: near:100/a.qcow2\nhostpci0: 0000:01:00.0\nhostpci1: mapping=nic\nusb0: host=1-2\n";
        assert_eq!(
            missing(&supplies(), 100, own),
            [
                "scsi0 on near",
                "hostpci0: 0000:01:00.0 of pve1",
                "hostpci1: mapping=nic of pve1",
                "usb0: host=1-2 of pve1"
            ]
        );
    }

    #[test]
    fn replication_copies_no_images() {
        let config = "scsi0: tank:a\nscsi1: tank:b,replicate=0\nide2: local:iso/a.iso,media=cdrom\n";
        assert_eq!(missing(&supplies(), 100, config), ["scsi1 on tank", "ide2 on local"]);
    }

    #[test]
    fn a_copy_that_is_not_made_is_none() {
        let mut supplies = supplies();
        assert_eq!(missing(&supplies, 101, "rootfs: tank:subvol-101-disk-0\n"), ["rootfs on tank"]);
        let stale_replicas = [("100-0".to_owned(), "has made no replica yet".to_owned())].into();
        supplies.rooms.insert("pve1".to_owned(), NodeCapacity { stale_replicas, ..NodeCapacity::default() });
        assert_eq!(
            missing(&supplies, 100, "scsi0: tank:a\n"),
            ["scsi0 on tank (replication job 100-0 has made no replica yet)"]
        );
    }

    #[test]
    fn a_start_needs_snippets_bridges_a_processor_and_storages_that_are_active() {
        let mut supplies = supplies();
        let room = NodeCapacity {
            interfaces: Some(vec!["vmbr0".to_owned()]),
            snippets: Some(vec!["local:snippets/there.yml".to_owned()]),
            processor: Some(vec!["GenuineIntel".to_owned()]),
            storages: Some(["local", "nas"].map(|id| (id.to_owned(), StorageSpace::default())).into()),
            ..NodeCapacity::default()
        };
        supplies.rooms.insert("pve2".to_owned(), room);
        let drive =
            "ide2: nas:1/vm-1-cloudinit.qcow2,media=cdrom\ncicustom: vendor=local:snippets/there.yml,user=";
        for (config, lacks) in [
            (&*format!("{drive}local:snippets/user.yml"), "local:snippets/user.yml"),
            (&format!("{drive}nas:snippets/user.yml"), ""),
            ("hookscript: local:snippets/hook.sh", "local:snippets/hook.sh"),
            ("net0: virtio=1,bridge=vmbr7", "vmbr7"),
            ("ide2: local:iso/cloudinit-seed.iso,media=cdrom", "ide2 on local"),
            ("cpu: EPYC", "a processor of AuthenticAMD (cpu: EPYC)"),
            ("scsi0: tank:a", "scsi0 on tank (that storage is not active there)"),
        ] {
            assert_eq!(missing(&supplies, 100, config).concat(), lacks);
        }
    }
}
