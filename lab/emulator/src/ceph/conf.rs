//! /etc/pve/ceph.conf as PVE writes it: sections in PVE's order, and keys sorted by name and indented with a tab. Only
//! `load` and `save` perform I/O.

use std::collections::BTreeMap;

use crate::host::Host;

pub const PATH: &str = "/etc/pve/ceph.conf";

/// The sections of ceph.conf with their settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CephConf {
    sections: BTreeMap<String, BTreeMap<String, String>>,
}

impl CephConf {
    /// Loads the cluster's configuration, or returns an empty one if the file does not exist.
    pub fn load(host: &Host) -> CephConf {
        CephConf::parse(&host.read_text(PATH).unwrap_or_default())
    }

    pub fn save(&self, host: &Host) -> std::io::Result<()> {
        host.write(PATH, self.to_string().as_bytes(), 0o640)
    }

    pub fn parse(text: &str) -> CephConf {
        let mut conf = CephConf::default();
        let mut section = String::new();
        for line in text.lines().map(str::trim) {
            if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.split(']').next()) {
                section = name.to_owned();
                conf.sections.entry(section.clone()).or_default();
            } else if line.starts_with(['#', ';']) {
            } else if let Some((key, value)) = line.split_once('=') {
                conf.set(&section, &key.trim().replace([' ', '-'], "_"), value.trim());
            }
        }
        conf
    }

    pub fn get(&self, section: &str, key: &str) -> Option<&str> {
        self.sections.get(section)?.get(key).map(String::as_str)
    }

    pub fn set(&mut self, section: &str, key: &str, value: &str) {
        self.sections.entry(section.to_owned()).or_default().insert(key.to_owned(), value.to_owned());
    }

    pub fn has_section(&self, section: &str) -> bool {
        self.sections.contains_key(section)
    }

    pub fn remove(&mut self, section: &str) {
        self.sections.remove(section);
    }

    /// Removes a single setting from a section.
    pub fn unset(&mut self, section: &str, key: &str) {
        if let Some(settings) = self.sections.get_mut(section) {
            settings.remove(key);
        }
    }

    /// Returns the IDs of the daemons of one kind, taken from the sections named `kind.ID`.
    pub fn daemons(&self, kind: &str) -> Vec<&str> {
        self.sections.keys().filter_map(|name| name.strip_prefix(kind)?.strip_prefix('.')).collect()
    }

    /// Returns the addresses at which clients look for monitors.
    pub fn mon_hosts(&self) -> Vec<&str> {
        let hosts = self.get("global", "mon_host").unwrap_or_default();
        hosts.split([' ', ',', ';']).filter(|host| !host.is_empty()).collect()
    }

    pub fn set_mon_hosts(&mut self, hosts: &[&str]) {
        match hosts {
            [] => self.unset("global", "mon_host"),
            hosts => self.set("global", "mon_host", &hosts.join(" ")),
        }
    }
}

/// Returns the position of a section in PVE's sort order.
fn rank(name: &str) -> usize {
    let order = ["global", "client", "client.", "mds", "mds.", "mon", "mon.", "osd", "osd.", "mgr", "mgr."];
    let kind = name.find('.').map_or(name, |dot| &name[..=dot]);
    order.iter().position(|candidate| *candidate == kind).unwrap_or(order.len())
}

impl std::fmt::Display for CephConf {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut sections: Vec<_> = self.sections.iter().collect();
        sections.sort_by_key(|(name, _)| (rank(name), *name));
        for (name, settings) in sections {
            writeln!(f, "[{name}]")?;
            for (key, value) in settings {
                writeln!(f, "\t{key} = {value}")?;
            }
            writeln!(f)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_written_by_pve_round_trips_unchanged() {
        let text = "[global]\n\tfsid = 4d2b\n\tmon_host = 10.88.0.11 10.88.0.12\n\n[client]\n\tkeyring = /k\n\n\
                    [client.crash]\n\tkeyring = /c\n\n[mon.pve1]\n\tpublic_addr = 10.88.0.11\n\n";
        let conf = CephConf::parse(text);
        assert_eq!(conf.to_string(), text);
        assert_eq!(conf.mon_hosts(), ["10.88.0.11", "10.88.0.12"]);
        assert_eq!(conf.daemons("mon"), ["pve1"]);
    }

    #[test]
    fn comments_and_spaces_in_keys_are_parsed_as_ceph_parses_them() {
        let conf = CephConf::parse("# auth = none\n[global]\nauth client required = cephx\n");
        assert_eq!(conf.to_string(), "[global]\n\tauth_client_required = cephx\n\n");
    }
}
