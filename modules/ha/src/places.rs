//! Whether a guest finds on another node what it has on its own: disks, images and devices. Pure.

use std::collections::{BTreeMap, BTreeSet};

use formats::guest_config::GuestConfig;
use formats::mappings::Mappings;
use formats::{replication, storages};

/// What each node has, as the cluster's configuration says.
#[derive(Clone, Debug, Default)]
pub(super) struct Supplies {
    /// Storages of each node, and whether each is shared.
    storages: BTreeMap<String, Vec<(String, bool)>>,
    /// Guests that have a copy on another node, each with the node.
    copies: BTreeSet<(String, String)>,
    mappings: Mappings,
}

impl Supplies {
    /// From `storage.cfg`, `replication.cfg` and the mappings.
    pub(super) fn of(nodes: &[String], storages: &str, replication: &str, mappings: Mappings) -> Self {
        let of_node = |name: &String| (name.clone(), storages::of_node(storages, name));
        let copy = |(vmid, node): (&str, &str)| (vmid.to_owned(), node.to_owned());
        Self {
            storages: nodes.iter().map(of_node).collect(),
            copies: replication::copies(replication).into_iter().map(copy).collect(),
            mappings,
        }
    }
}

/// What keeps a guest of `home` from starting on `node`, each by its key in the configuration.
pub(super) fn missing(
    supplies: &Supplies,
    vmid: &str,
    config: &GuestConfig,
    home: &str,
    node: &str,
) -> Vec<String> {
    let there = supplies.storages.get(node).map_or(&[][..], Vec::as_slice);
    let is_replicated = supplies.copies.contains(&(vmid.to_owned(), node.to_owned()));
    let volumes = config.volumes.iter().filter(|volume| {
        let storage = there.iter().find(|(id, _)| *id == volume.storage);
        !storage.is_some_and(|(_, is_shared)| {
            *is_shared || (is_replicated && volume.is_replicated) || volume.is_renewed
        })
    });
    let mut missing: Vec<String> = volumes.map(|one| format!("{} on {}", one.key, one.storage)).collect();
    let is_mapped = |device: &str| supplies.mappings.of(device).is_some_and(|mapped| mapped.is_on(node));
    let devices = config.devices.iter().filter(|device| !is_mapped(device));
    missing.extend(devices.map(|device| format!("{device} of {home}")));
    missing
}

#[cfg(test)]
mod tests {
    use formats::guest_config::parse;

    use super::*;

    fn describe(config: &str) -> Vec<String> {
        let storages = "dir: local\n\tpath /a\n\nzfspool: tank\n\tpool tank\n\nnfs: nas\n\tserver x\n\nnfs: near\n\tserver x\n\tnodes \
                        pve1\n";
        let mappings = Mappings {
            pci: "gpu\n\tmap id=10de:2204,node=pve1,path=0000:01:00.0\n\tmap id=10de:2204,node=pve2,path=0000:02:00.0\n\nnic\n\tmap \
             id=8086:1,node=pve1,path=0000:03:00.0\n"
                .into(),
            directory: "data\n\tmap node=pve2,path=/srv\n".into(),
            ..Mappings::default()
        };
        let jobs = "local: 100-0\n\ttarget pve2\n\nlocal: 101-0\n\tdisable\n\ttarget pve2\n";
        let supplies = Supplies::of(&["pve2".to_owned()], storages, jobs, mappings);
        missing(&supplies, "100", &parse(config), "pve1", "pve2")
    }

    #[test]
    fn what_only_its_own_node_has_is_missing() {
        assert!(
            describe(
                "scsi0: nas:100/a.qcow2\nscsi1: tank:vm-100-disk-1\nide2: nas:iso/a.iso,media=cdrom\nide3: local:100/vm-100-cloudinit\n\
                 hostpci0: mapping=gpu,pcie=1\nvirtiofs0: dirid=data\n"
            )
            .is_empty()
        );
        assert_eq!(
            describe(
                "scsi0: near:100/a.qcow2\nhostpci0: 0000:01:00.0\nhostpci1: mapping=nic\nusb0: host=1-2\n"
            ),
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
        let storages = "zfspool: tank\n\tpool tank\n\ndir: local\n\tpath /a\n";
        let jobs = "local: 100-0\n\ttarget pve2\n";
        let supplies = Supplies::of(&["pve2".to_owned()], storages, jobs, Default::default());
        let config = parse("scsi0: tank:a\nscsi1: tank:b,replicate=0\nide2: local:iso/a.iso,media=cdrom\n");
        assert_eq!(missing(&supplies, "100", &config, "pve1", "pve2"), ["scsi1 on tank", "ide2 on local"]);
    }

    #[test]
    fn a_copy_that_is_not_made_is_none() {
        let jobs = "local: 101-0\n\tdisable\n\ttarget pve2\n";
        let storages = "zfspool: tank\n\tpool tank\n";
        let supplies = Supplies::of(&["pve2".to_owned()], storages, jobs, Default::default());
        let config = parse("rootfs: tank:subvol-101-disk-0\n");
        assert_eq!(missing(&supplies, "101", &config, "pve1", "pve2"), ["rootfs on tank"]);
    }
}
