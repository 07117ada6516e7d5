//! Devices and folders that each node has its own of, under one name for the cluster: `pci.cfg`, `usb.cfg` and `directory.cfg` below
//! /etc/pve/mapping (PVE/Mapping/PCI.pm). Pure.

/// The three files.
#[derive(Clone, Debug, Default)]
pub struct Mappings {
    /// `pci.cfg`.
    pub pci: String,
    /// `usb.cfg`.
    pub usb: String,
    /// `directory.cfg`.
    pub directory: String,
}

/// A device of a guest that has such a name.
#[derive(Clone, Copy, Debug)]
pub struct Mapped<'a> {
    file: &'a str,
    /// The name.
    pub id: &'a str,
}

impl Mappings {
    /// A line of a guest's configuration as one; `None` for a device of one node.
    pub fn of<'a>(&'a self, device: &'a str) -> Option<Mapped<'a>> {
        let (key, value) = device.split_once(": ")?;
        let option =
            |name: &str| value.split(',').find_map(|part| part.strip_prefix(name)?.strip_prefix('='));
        let (file, id) = match key.trim_end_matches(|letter: char| letter.is_ascii_digit()) {
            "hostpci" => (&self.pci, option("mapping")),
            "usb" => (&self.usb, option("mapping")),
            "virtiofs" => (&self.directory, option("dirid").or(value.split(',').next())),
            _ => return None,
        };
        Some(Mapped { file, id: id? })
    }
}

impl<'a> Mapped<'a> {
    /// The lines below its name, which stands alone in its own.
    fn lines(self) -> impl Iterator<Item = &'a str> {
        let mut is_its = false;
        self.file.lines().filter_map(move |line| {
            if !line.starts_with([' ', '\t']) {
                is_its = line.trim() == self.id;
                return None;
            }
            is_its.then(|| line.trim())
        })
    }

    /// Whether a node has one.
    pub fn is_on(self, node: &str) -> bool {
        self.lines()
            .filter_map(|line| line.strip_prefix("map "))
            .any(|map| map.split(',').any(|part| part.trim().strip_prefix("node=") == Some(node)))
    }

    /// Whether a guest that runs takes its state along.
    pub fn moves_live(self) -> bool {
        self.lines().any(|line| {
            let mut words = line.split_whitespace();
            words.next() == Some("live-migration-capable") && words.next() != Some("0")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_stands_for_a_device_of_each_node() {
        let pci = "gpu\n\tlive-migration-capable 1\n\tmap id=10de:2204,node=pve1,path=0000:01:00.0\n\tmap id=10de:2204,node=pve2,path=0\n\nnic\n\tmap \
                   id=8086:1,node=pve1,path=0000:03:00.0\n";
        let mappings = Mappings {
            pci: pci.into(),
            directory: "data\n\tmap node=pve2,path=/srv\n".into(),
            ..Mappings::default()
        };
        let gpu = mappings.of("hostpci0: mapping=gpu,pcie=1").unwrap();
        assert!(gpu.is_on("pve1") && gpu.is_on("pve2") && !gpu.is_on("pve3") && gpu.moves_live());
        let nic = mappings.of("hostpci1: mapping=nic").unwrap();
        assert!(nic.is_on("pve1") && !nic.is_on("pve2") && !nic.moves_live());
        assert!(mappings.of("virtiofs0: dirid=data").unwrap().is_on("pve2"));
        assert!(
            mappings.of("hostpci0: 0000:01:00.0").is_none() && mappings.of("dev0: /dev/ttyUSB0").is_none()
        );
    }
}
