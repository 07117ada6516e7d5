//! Resource mappings, which give a cluster-wide name to a device or directory that exists separately on each node. They
//! are stored in `pci.cfg`, `usb.cfg` and `directory.cfg` in /etc/pve/mapping (PVE/Mapping/PCI.pm).

/// The contents of the three mapping files.
#[derive(Clone, Debug, Default)]
pub struct Mappings {
    /// The content of `pci.cfg`.
    pub pci: String,
    /// The content of `usb.cfg`.
    pub usb: String,
    /// The content of `directory.cfg`.
    pub directory: String,
}

/// A guest device that refers to a resource mapping.
#[derive(Clone, Copy, Debug)]
pub struct MappedDevice<'a> {
    file: &'a str,
    /// The name of the mapping.
    pub id: &'a str,
}

impl Mappings {
    /// Returns the mapping that a line of a guest configuration refers to, or `None` if the device is specific to one
    /// node.
    pub fn for_device<'a>(&'a self, device: &'a str) -> Option<MappedDevice<'a>> {
        let (key, value) = device.split_once(": ")?;
        let option =
            |name: &str| value.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
        let (file, id) = match key.trim_end_matches(|character: char| character.is_ascii_digit()) {
            "hostpci" => (&self.pci, option("mapping")),
            "usb" => (&self.usb, option("mapping")),
            "virtiofs" => (&self.directory, option("dirid").or(value.split(',').next())),
            _ => return None,
        };
        Some(MappedDevice { file, id: id? })
    }
}

impl<'a> MappedDevice<'a> {
    /// Returns the settings of the mapping: the indented lines below the line with its name.
    fn lines(self) -> impl Iterator<Item = &'a str> {
        let mut is_in_section = false;
        self.file.lines().filter_map(move |line| {
            if !line.starts_with([' ', '\t']) {
                is_in_section = line.trim() == self.id;
                return None;
            }
            is_in_section.then(|| line.trim())
        })
    }

    /// Returns whether the mapping has an entry for `node`.
    pub fn is_available_on(self, node: &str) -> bool {
        self.lines()
            .filter_map(|line| line.strip_prefix("map "))
            .any(|map| map.split(',').any(|part| part.trim().strip_prefix("node=") == Some(node)))
    }

    /// Returns whether the device's state can be migrated with a running guest.
    pub fn supports_live_migration(self) -> bool {
        self.lines().any(|line| {
            let mut fields = line.split_whitespace();
            fields.next() == Some("live-migration-capable") && fields.next() != Some("0")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mapping_resolves_to_a_device_on_each_listed_node() {
        let pci = "gpu\n\tlive-migration-capable 1\n\tmap id=10de:2204,node=pve1,path=0000:01:00.0\n\tmap id=10de:2204,node=pve2,path=0\n\nnic\n\tmap \
                   id=8086:1,node=pve1,path=0000:03:00.0\n";
        let mappings = Mappings {
            pci: pci.into(),
            directory: "data\n\tmap node=pve2,path=/srv\n".into(),
            ..Mappings::default()
        };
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
