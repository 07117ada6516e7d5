//! Resource mappings, which give a cluster-wide name to a device or directory that exists separately on each node. They
//! are stored in `pci.cfg`, `usb.cfg` and `directory.cfg` in /etc/pve/mapping (PVE/Mapping/PCI.pm).

use crate::section_file::{Dialect, Section, SectionFile};
use crate::{guest_file, property_string};

/// The mappings of the three files.
#[derive(Clone, Debug, Default)]
pub struct Mappings {
    pci: SectionFile,
    usb: SectionFile,
    directory: SectionFile,
}

/// A guest device that refers to a resource mapping.
#[derive(Clone, Copy, Debug)]
pub struct MappedDevice<'a> {
    /// The mapping, unless it is undefined.
    mapping: Option<&'a Section>,
    /// The name of the mapping.
    pub id: &'a str,
}

impl Mappings {
    /// Parses `pci.cfg`, `usb.cfg` and `directory.cfg`.
    pub fn parse(pci: &str, usb: &str, directory: &str) -> Self {
        let [pci, usb, directory] =
            [pci, usb, directory].map(|text| SectionFile::parse(Dialect::Mapping, text));
        Self { pci, usb, directory }
    }

    /// Returns the mapping that a line of a guest configuration refers to, or `None` if the device is specific to one
    /// node.
    pub fn for_device<'a>(&'a self, device: &'a str) -> Option<MappedDevice<'a>> {
        let (key, value) = device.split_once(": ")?;
        let (file, id) = match guest_file::without_number(key) {
            "hostpci" => (&self.pci, property_string::get(value, "mapping")?),
            "usb" => (&self.usb, property_string::get(value, "mapping")?),
            "virtiofs" => (&self.directory, property_string::get_default(value, "dirid")?),
            _ => return None,
        };
        Some(MappedDevice { mapping: file.get(id), id })
    }
}

impl MappedDevice<'_> {
    /// Returns whether the mapping has an entry for `node`.
    pub fn is_available_on(self, node: &str) -> bool {
        let mut entries = self.mapping.into_iter().flat_map(|mapping| mapping.values("map"));
        entries.any(|entry| property_string::get(entry, "node") == Some(node))
    }

    /// Returns whether the device's state can be migrated with a running guest.
    pub fn supports_live_migration(self) -> bool {
        self.mapping.is_some_and(|mapping| mapping.is_on("live-migration-capable"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mapping_resolves_to_a_device_on_each_listed_node() {
        let pci = "gpu\n\tlive-migration-capable 1\n\tmap id=10de:2204,node=pve1,path=0000:01:00.0\n\tmap id=10de:2204,node=pve2,path=0\n\nnic\n\tmap \
                   id=8086:1,node=pve1,path=0000:03:00.0\n";
        let mappings = Mappings::parse(pci, "", "data\n\tmap node=pve2,path=/srv\n");
        let gpu = mappings.for_device("hostpci0: mapping=gpu,pcie=1").unwrap();
        assert!(
            gpu.is_available_on("pve1")
                && gpu.is_available_on("pve2")
                && !gpu.is_available_on("pve3")
                && gpu.supports_live_migration()
        );
        let nic = mappings.for_device("hostpci1: mapping=nic").unwrap();
        assert!(
            nic.is_available_on("pve1") && !nic.is_available_on("pve2") && !nic.supports_live_migration()
        );
        assert!(mappings.for_device("virtiofs0: dirid=data").unwrap().is_available_on("pve2"));
        assert!(
            mappings.for_device("hostpci0: 0000:01:00.0").is_none()
                && mappings.for_device("dev0: /dev/ttyUSB0").is_none()
        );
    }
}
