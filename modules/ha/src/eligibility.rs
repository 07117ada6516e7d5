//! Determines whether a guest can run on a given node, both for a migration and for HA recovery after its node has
//! failed. A requirement is not checked if the node has not reported the relevant facts.

use std::collections::BTreeMap;

use formats::capacity::NodeCapacity;
use formats::guest_config::{GuestConfig, IdMap, Volume};
use formats::inventory::DesiredNode;
use formats::mappings::Mappings;
use formats::processor;
use formats::replication::{self, Job};
use formats::storages::{Storage, Storages};
use host::Node;
use serde::Serialize;
use tools::guests::Kind;

/// What each node can offer to guests, according to the cluster configuration and the node's own facts.
#[derive(Clone, Debug, Default)]
pub struct NodeCapabilities {
    /// The storages.
    pub storages: Storages,
    /// The replication jobs.
    pub jobs: Vec<Job>,
    /// The resource mappings, which give a device or directory the same name on all nodes.
    pub mappings: Mappings,
    /// The capacity that each node has reported, by node name.
    pub capacities: BTreeMap<String, NodeCapacity>,
}

/// A guest and the node on which it is located.
#[derive(Clone, Copy, Debug)]
pub struct HostedGuest<'a> {
    /// The guest ID.
    pub vmid: u32,
    /// Whether the guest is a VM or a container.
    pub kind: Kind,
    /// The guest's configuration.
    pub config: &'a GuestConfig,
    /// The node on which the guest is located.
    pub current_node: &'a str,
}

/// The kind of reason why a guest cannot restart on another node, beginning with the most fundamental.
#[derive(Clone, Copy, Debug, Serialize, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "lowercase")]
pub enum Cause {
    /// The remaining nodes have no quorum.
    Quorum,
    /// Ceph does not accept writes.
    Ceph,
    /// The HA manager does not recover the guest.
    Ha,
    /// The rules leave no node.
    Rules,
    /// A disk or image is not available.
    Storage,
    /// A replica is missing or unreliable.
    Replica,
    /// A bridge is missing.
    Bridge,
    /// A device or directory is missing.
    Device,
    /// A snippet, a hook script or a range of IDs is missing.
    File,
    /// The CPUs are unsuitable.
    Cpu,
    /// There is not enough memory.
    Memory,
    /// HA has frozen the guest, which it usually does only for a moment.
    Frozen,
    /// A strict rule allows only the guest's own node.
    Pinned,
}

/// Something that a guest needs and a node lacks.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Missing {
    /// The kind of requirement.
    pub cause: Cause,
    /// What is missing. Disks and devices are identified by their configuration keys.
    pub text: String,
    /// How to provide it.
    pub remedy: String,
    /// Whether it is a disk that no other node can get without a change to the guest.
    pub(crate) is_bound_disk: bool,
}

impl Missing {
    fn new(cause: Cause, text: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { cause, text: text.into(), remedy: remedy.into(), is_bound_disk: false }
    }

    fn snippet(volume: &str) -> Self {
        Self::new(Cause::File, volume, "move the snippet to shared storage, or copy it to each node")
    }
}

/// Extracts the capacity of each node from the facts in a module's arguments. Nodes without facts are omitted.
pub fn capacities(nodes: &[DesiredNode]) -> BTreeMap<String, NodeCapacity> {
    nodes.iter().filter_map(|node| Some((node.name.clone(), NodeCapacity::from(node.facts()?)))).collect()
}

impl NodeCapabilities {
    /// Reads the storages, replication jobs and mappings from the cluster configuration.
    pub fn read(node: &Node, capacities: BTreeMap<String, NodeCapacity>) -> anyhow::Result<Self> {
        Ok(Self {
            storages: observe::storage_list(node)?,
            jobs: observe::replicas::jobs(node)?,
            mappings: observe::mappings(node)?,
            capacities,
        })
    }

    /// Returns the requirements that `node` does not meet as the target of a migration that also copies local disks.
    pub fn missing_for_migration(&self, guest: HostedGuest<'_>, node: &str) -> Vec<String> {
        let config = guest.config;
        // A storage that is missing on the guest's current node as well prevents migration to any node, so it is not
        // reported here.
        let used_storages = config
            .used_storages()
            .into_iter()
            .filter(|id| self.storages.is_shared(id, guest.current_node).is_some());
        let mut missing: Vec<String> =
            used_storages.filter_map(|id| self.missing_storage(id, node)).collect();
        let devices = config.devices.iter().filter(|device| {
            (self.mappings.for_device(device).is_some() || self.has_device(device, guest.current_node))
                && !self.has_device(device, node)
        });
        missing.extend(devices.cloned());
        missing.extend(self.missing_cpu_features(guest, guest.current_node, node));
        missing.extend(self.missing_common_requirements(guest, node).into_iter().map(|missing| missing.text));
        missing
    }

    /// Names the requirements that `node` does not meet for starting the guest after the guest's own node has failed.
    pub fn missing_for_recovery(&self, guest: HostedGuest<'_>, node: &str) -> Vec<String> {
        self.obstacles_to_recovery(guest, node).into_iter().map(|missing| missing.text).collect()
    }

    /// Like [`Self::missing_for_recovery`], with the cause and the remedy of each.
    pub fn obstacles_to_recovery(&self, guest: HostedGuest<'_>, node: &str) -> Vec<Missing> {
        let config = guest.config;
        let mut missing: Vec<Missing> =
            config.volumes.iter().filter_map(|volume| self.missing_volume(guest, volume, node)).collect();
        let devices = config.devices.iter().filter(|device| !self.has_device(device, node));
        missing.extend(devices.map(|device| {
            let text = format!("{device} (local to {})", guest.current_node);
            Missing::new(
                Cause::Device,
                text,
                "use a resource mapping that covers each node, or remove the device",
            )
        }));
        missing.extend(self.missing_snippets(guest, node).iter().map(|file| Missing::snippet(file)));
        missing.extend(self.missing_common_requirements(guest, node));
        missing
    }

    /// Returns the cloud-init snippets that `node` lacks. A VM can migrate to such a node, but cannot be restarted
    /// there (PVE/QemuServer.pm, `vm_start_nolock`).
    pub fn missing_snippets(&self, guest: HostedGuest<'_>, node: &str) -> Vec<String> {
        let has_cloud_init = guest.config.volumes.iter().any(|volume| volume.is_regenerated);
        let snippets =
            guest.config.snippets.iter().filter(|file| has_cloud_init && !self.has_snippet(file, node));
        snippets.cloned().collect()
    }

    /// Returns the CPU features that a VM with a passed-through host CPU would lose by migrating between the two nodes.
    pub fn missing_cpu_features(&self, guest: HostedGuest<'_>, from: &str, to: &str) -> Option<String> {
        let model = Some(&guest.config.cpu_type).filter(|model| processor::is_passed_through(model))?;
        let cpu_of = |node: &str| self.capacities.get(node)?.processor.as_deref();
        processor::missing_for_migration(model, cpu_of(from)?, cpu_of(to)?)
    }

    /// Returns whether a job replicates the guest's disks to `node`.
    pub fn has_replica(&self, guest: HostedGuest<'_>, node: &str) -> bool {
        replication::job_to(&self.jobs, guest.vmid, node).is_some()
    }

    /// Describes the problem with the job that replicates the guest to `node`, if there is one.
    pub fn replication_problem(&self, guest: HostedGuest<'_>, node: &str) -> Option<String> {
        let job = replication::job_to(&self.jobs, guest.vmid, node)?;
        let problem = self.capacities.get(guest.current_node)?.stale_replicas.get(&job.id)?;
        Some(format!("replication job {} {problem}", job.id))
    }

    /// Returns whether `node` has the device under the same mapping name or path.
    pub fn has_device(&self, device: &str, node: &str) -> bool {
        let path = device.strip_prefix("lxc.mount.entry: ").or_else(|| device.strip_prefix("args: "));
        match self.mappings.for_device(device) {
            Some(mapped) => mapped.is_available_on(node),
            None => path.is_some_and(|path| self.storages.is_shared_path(node, path)),
        }
    }

    fn missing_common_requirements(&self, guest: HostedGuest<'_>, node: &str) -> Vec<Missing> {
        let config = guest.config;
        let unreported = NodeCapacity::default();
        let capacity = self.capacities.get(node).unwrap_or(&unreported);
        let has_bridge =
            |bridge: &&String| capacity.interfaces.as_ref().is_none_or(|names| names.contains(bridge));
        let bridges = config.bridges.iter().filter(|bridge| !has_bridge(bridge));
        let mut missing: Vec<Missing> = bridges
            .map(|bridge| Missing::new(Cause::Bridge, bridge, "create the bridge on each node"))
            .collect();
        let scripts = config.hook_script.iter().filter(|script| !self.has_snippet(script, node));
        missing.extend(scripts.map(|script| Missing::snippet(script)));
        let features = capacity
            .processor
            .as_ref()
            .and_then(|cpu| processor::missing_for_cpu_type(&config.cpu_type, cpu));
        missing.extend(
            features.map(|text| Missing::new(Cause::Cpu, text, "choose a CPU type that each node supports")),
        );
        // Proxmox VE does not start a VM with more CPUs than the node has (PVE/QemuServer.pm, `config_to_command`).
        let cpus = capacity.cpus.filter(|cpus| guest.kind == Kind::Qemu && *cpus < config.cpus);
        missing.extend(cpus.map(|cpus| {
            let text = format!("{} CPUs (the node has {cpus})", config.cpus);
            Missing::new(Cause::Cpu, text, "give the VM no more CPUs than the smallest node has")
        }));
        let range = self.missing_id_range(guest, capacity);
        missing.extend(
            range.map(|text| Missing::new(Cause::File, text, "add the range to that file on each node")),
        );
        missing
    }

    fn missing_storage(&self, id: &str, node: &str) -> Option<String> {
        if self.storages.is_shared(id, node).is_none() {
            return Some(format!("storage {id}"));
        }
        let active = self.capacities.get(node)?.storages.as_ref()?;
        (!active.contains_key(id)).then(|| format!("storage {id} (not active on that node)"))
    }

    fn missing_volume(&self, guest: HostedGuest<'_>, volume: &Volume, node: &str) -> Option<Missing> {
        let missing = |cause: Cause, detail: &str, remedy: &str| {
            let detail = if detail.is_empty() { String::new() } else { format!(" ({detail})") };
            Some(Missing::new(cause, format!("{} on {}{detail}", volume.key, volume.storage), remedy))
        };
        let bound = |cause: Cause, detail: &str, remedy: &str| {
            missing(cause, detail, remedy).map(|missing| Missing { is_bound_disk: true, ..missing })
        };
        let is_zfs = self.storages.get(&volume.storage).and_then(Storage::zfs_pool).is_some();
        let Some(is_shared) = self.storages.is_shared(&volume.storage, node) else {
            let remedy = if is_zfs {
                "add the node's disks to pve_zfs_disks, and run sddc.pve.zfs and then sddc.pve.ha"
            } else {
                "make the storage available on each node"
            };
            return missing(Cause::Storage, "", remedy);
        };
        if self.missing_storage(&volume.storage, node).is_some() {
            let remedy = "repair the storage on that node, where \"pvesm status\" shows the error";
            return missing(Cause::Storage, "the storage is not active on that node", remedy);
        }
        if is_shared || volume.is_regenerated {
            return None;
        }
        if volume.is_image {
            return bound(Cause::Storage, "", "eject the image, or move it to shared storage");
        }
        // A job copies only the ZFS volumes that its guest owns (PVE/QemuConfig.pm, `get_replicatable_volumes`).
        if !is_zfs {
            return bound(Cause::Storage, "", "move the disk to shared storage, or to ZFS and replicate it");
        }
        if !volume.is_replicated {
            return bound(
                Cause::Replica,
                "",
                "remove replicate=0 from the disk, or move it to shared storage",
            );
        }
        if let Some(owner) = volume.owner.filter(|owner| *owner != guest.vmid) {
            let remedy = "reassign the disk to this guest, or move it to shared storage";
            return bound(Cause::Replica, &format!("a disk of guest {owner}"), remedy);
        }
        if self.has_replica(guest, node) {
            let remedy =
                "wait for the job, or repair it: \"pvesr status\" on the guest's node shows its state";
            return missing(Cause::Replica, &self.replication_problem(guest, node)?, remedy);
        }
        match self.jobs.iter().find(|job| job.vmid == guest.vmid && job.target == node) {
            Some(Job { id, .. }) => missing(
                Cause::Replica,
                &format!("replication job {id} is disabled"),
                &format!("run \"pvesr enable {id}\""),
            ),
            None => missing(
                Cause::Replica,
                "no enabled replication job to that node",
                "run sddc.pve.ha with pve_ha_replicate=true",
            ),
        }
    }

    fn has_snippet(&self, volume: &str, node: &str) -> bool {
        let storage = volume.split(':').next().unwrap_or_default();
        let local_snippets = self.capacities.get(node).and_then(|capacity| capacity.snippets.as_ref());
        self.missing_storage(storage, node).is_none()
            && (self.storages.is_shared(storage, node) == Some(true)
                || local_snippets.is_none_or(|files| files.iter().any(|file| file == volume)))
    }

    /// Returns the first subordinate ID range that the guest needs and the node lacks. A container does not start
    /// without it (newuidmap(1)).
    fn missing_id_range(&self, guest: HostedGuest<'_>, capacity: &NodeCapacity) -> Option<String> {
        let (source_ranges, target_ranges) =
            (self.capacities.get(guest.current_node)?.id_ranges.as_ref()?, capacity.id_ranges.as_ref()?);
        let missing = guest
            .config
            .id_maps
            .iter()
            .find(|map| is_within(map, source_ranges) && !is_within(map, target_ranges))?;
        let file = if missing.kind == 'g' { "/etc/subgid" } else { "/etc/subuid" };
        Some(format!("root:{}:{} in {file}", missing.first_id, missing.count))
    }
}

/// Returns whether the ranges, such as `u:100000:65536`, together cover all IDs of the map.
fn is_within(map: &IdMap, ranges: &[String]) -> bool {
    let ranges = || {
        ranges.iter().filter_map(|range| {
            let (first, count) = range.strip_prefix(map.kind)?.strip_prefix(':')?.split_once(':')?;
            let first: u64 = first.parse().ok()?;
            Some(first..first.saturating_add(count.parse().ok()?))
        })
    };
    let (mut next_id, end) = (map.first_id, map.first_id.saturating_add(map.count));
    while next_id < end {
        let Some(range) = ranges().find(|range| range.contains(&next_id)) else { return false };
        next_id = range.end;
    }
    true
}

#[cfg(test)]
mod tests {
    use formats::capacity::StorageSpace;
    use formats::guest_config::parse;

    use super::*;

    /// Returns a cluster in which pve2 has all storages except `near`, and a replica of guest 100.
    fn capabilities() -> NodeCapabilities {
        let storages = "dir: local\n\tpath /a\n\nzfspool: tank\n\tpool tank\n\nnfs: nas\n\tserver x\n\nnfs: near\n\tserver x\n\tnodes \
                        pve1\n";
        let mappings = Mappings::parse(
            "gpu\n\tmap id=10de:2204,node=pve1,path=0000:01:00.0\n\tmap id=10de:2204,node=pve2,path=0000:02:00.0\n\nnic\n\tmap \
             id=8086:1,node=pve1,path=0000:03:00.0\n",
            "",
            "data\n\tmap node=pve2,path=/srv\n",
        );
        let jobs =
            replication::jobs(b"local: 100-0\n\ttarget pve2\n\nlocal: 101-0\n\tdisable\n\ttarget pve2\n");
        NodeCapabilities { storages: Storages::parse(storages), jobs, mappings, capacities: BTreeMap::new() }
    }

    fn missing(capabilities: &NodeCapabilities, vmid: u32, config: &str) -> Vec<String> {
        capabilities.missing_for_recovery(
            HostedGuest { vmid, kind: Kind::Qemu, config: &parse(Kind::Qemu, config), current_node: "pve1" },
            "pve2",
        )
    }

    #[test]
    fn storages_and_devices_local_to_the_guests_node_are_missing() {
        let portable_config = "scsi0: nas:100/a.qcow2\nscsi1: tank:vm-100-disk-1\nide2: nas:iso/a.iso,media=cdrom\nide3: \
                          local:100/vm-100-cloudinit\nhostpci0: mapping=gpu,pcie=1\nvirtiofs0: dirid=data\n";
        assert_eq!(missing(&capabilities(), 100, portable_config), [""; 0]);
        let node_bound_config =
            "scsi0: near:100/a.qcow2\nhostpci0: 0000:01:00.0\nhostpci1: mapping=nic\nusb0: host=1-2\n";
        assert_eq!(
            missing(&capabilities(), 100, node_bound_config),
            [
                "scsi0 on near",
                "hostpci0: 0000:01:00.0 (local to pve1)",
                "hostpci1: mapping=nic (local to pve1)",
                "usb0: host=1-2 (local to pve1)"
            ]
        );
    }

    #[test]
    fn replication_does_not_cover_images_or_excluded_disks() {
        let config = "scsi0: tank:a\nscsi1: tank:b,replicate=0\nide2: local:iso/a.iso,media=cdrom\n";
        assert_eq!(missing(&capabilities(), 100, config), ["scsi1 on tank", "ide2 on local"]);
        let config = "scsi0: local:100/a.raw\nscsi1: tank:vm-900-disk-0\n";
        assert_eq!(
            missing(&capabilities(), 100, config),
            ["scsi0 on local", "scsi1 on tank (a disk of guest 900)"]
        );
    }

    #[test]
    fn disabled_or_stale_replication_does_not_count() {
        let mut capabilities = capabilities();
        assert_eq!(
            missing(&capabilities, 101, "rootfs: tank:subvol-101-disk-0\n"),
            ["rootfs on tank (replication job 101-0 is disabled)"]
        );
        let stale_replicas =
            [("100-0".to_owned(), "has not finished a run on this node yet".to_owned())].into();
        capabilities
            .capacities
            .insert("pve1".to_owned(), NodeCapacity { stale_replicas, ..NodeCapacity::default() });
        assert_eq!(
            missing(&capabilities, 100, "scsi0: tank:a\n"),
            ["scsi0 on tank (replication job 100-0 has not finished a run on this node yet)"]
        );
    }

    #[test]
    fn start_requires_snippets_bridges_a_suitable_cpu_and_active_storages() {
        let mut capabilities = capabilities();
        let capacity = NodeCapacity {
            interfaces: Some(vec!["vmbr0".to_owned()]),
            snippets: Some(vec!["local:snippets/there.yml".to_owned()]),
            processor: Some(vec!["GenuineIntel".to_owned()]),
            storages: Some(["local", "nas"].map(|id| (id.to_owned(), StorageSpace::default())).into()),
            ..NodeCapacity::default()
        };
        capabilities.capacities.insert("pve2".to_owned(), capacity);
        let drive =
            "ide2: nas:1/vm-1-cloudinit.qcow2,media=cdrom\ncicustom: vendor=local:snippets/there.yml,user=";
        for (config, expected) in [
            (&*format!("{drive}local:snippets/user.yml"), "local:snippets/user.yml"),
            (&format!("{drive}nas:snippets/user.yml"), ""),
            ("hookscript: local:snippets/hook.sh", "local:snippets/hook.sh"),
            ("net0: virtio=1,bridge=vmbr7", "vmbr7"),
            ("ide2: local:iso/cloudinit-seed.iso,media=cdrom", "ide2 on local"),
            ("cpu: EPYC", "a CPU made by AuthenticAMD (cpu: EPYC)"),
            ("scsi0: tank:a", "scsi0 on tank (the storage is not active on that node)"),
        ] {
            assert_eq!(missing(&capabilities, 100, config).concat(), expected);
        }
    }
}
