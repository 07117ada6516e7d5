//! Parses `ceph.conf` (Ceph's `common/ConfUtils.cc`). Like Proxmox VE, it also reads a file that Ceph rejects for an
//! indented heading or a missing final line end (PVE/CephConfig.pm, `parse_ceph_config`).

use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::ceph::GlobalConf;
use crate::list;
use crate::network::Network;
use crate::storages::monitor_address;

/// The daemon types, in the order in which they are removed from a node.
pub const DAEMON_TYPES: [&str; 4] = ["osd", "mds", "mgr", "mon"];
const GLOBAL: &str = "global";

/// The settings of each section. A key has underscores in place of its spaces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CephConf(BTreeMap<String, BTreeMap<String, String>>);

impl CephConf {
    /// Parses the file. Sections with the same name are merged, and the last value of a key wins.
    pub fn parse(text: &str) -> Self {
        let mut conf = Self::default();
        let mut section = GLOBAL;
        for line in logical_lines(text).lines().map(str::trim) {
            if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
                section = name;
                conf.0.entry(name.to_owned()).or_default();
            } else if let Some((key, value)) = line.split_once('=') {
                let key = key.split_whitespace().collect::<Vec<_>>().join("_");
                let value = value.trim();
                let unquoted =
                    ['"', '\''].iter().find_map(|quote| value.strip_prefix(*quote)?.strip_suffix(*quote));
                conf.0
                    .entry(section.to_owned())
                    .or_default()
                    .insert(key, unquoted.unwrap_or(value).trim().to_owned());
            }
        }
        conf
    }

    /// Returns a setting of one section.
    pub fn value(&self, section: &str, key: &str) -> Option<&str> {
        self.0.get(section)?.get(key).map(String::as_str)
    }

    /// Returns the `[global]` section, or `None` if it has neither an fsid nor monitors. A hand-written file might list
    /// only the monitors.
    pub fn global(&self) -> Option<GlobalConf> {
        let [fsid, public_network, cluster_network] = ["fsid", "public_network", "cluster_network"]
            .map(|key| self.value(GLOBAL, key).unwrap_or_default().to_owned());
        let monitors = self.monitors();
        (!fsid.is_empty() || !monitors.is_empty()).then_some(GlobalConf {
            fsid,
            public_network,
            cluster_network,
            monitors,
        })
    }

    /// Returns the entries of `mon_host`.
    pub fn monitors(&self) -> Vec<String> {
        list::items(self.value(GLOBAL, "mon_host").unwrap_or_default()).map(str::to_owned).collect()
    }

    /// Returns whether any section names a monitor.
    pub fn has_monitors(&self) -> bool {
        self.0.keys().any(|section| section.starts_with("mon.")) || self.items(&["mon_host"]).next().is_some()
    }

    /// Returns the default number of replicas for a new pool. `pveceph init` writes this setting.
    pub fn default_pool_size(&self) -> Option<usize> {
        self.value(GLOBAL, "osd_pool_default_size")?.parse().ok()
    }

    /// Returns the public and cluster networks of all sections.
    pub fn networks(&self) -> Vec<Network> {
        self.items(&["public_network", "cluster_network"]).filter_map(|item| item.parse().ok()).collect()
    }

    /// Returns the addresses at which clients reach the monitors, and any other daemon with a fixed address.
    pub fn public_addresses(&self) -> Vec<IpAddr> {
        self.addresses(&["mon_host", "mon_addr", "public_addr", "public_addrv"])
    }

    /// Returns whether a daemon may bind to this address of a node's name. Daemons use it unless the file gives them a
    /// network or an address.
    pub fn may_bind(&self, address: IpAddr) -> bool {
        let networks = self.networks();
        let fixed = self.addresses(&["mon_addr", "public_addr", "public_addrv", "cluster_addr"]);
        networks.is_empty() && fixed.is_empty()
            || fixed.contains(&address)
            || networks.iter().any(|network| network.contains(&address.to_string()))
    }

    /// Lists the daemon sections that belong to a node: `[mon.pve1]`, or any with `host = pve1`.
    pub fn daemons_on(&self, node: &str) -> Vec<String> {
        let belongs_to_node = |section: &&String| {
            let (kind, id) = section.split_once('.').unwrap_or((section, ""));
            DAEMON_TYPES.contains(&kind) && (id == node || self.value(section, "host") == Some(node))
        };
        self.0.keys().filter(belongs_to_node).cloned().collect()
    }

    fn addresses(&self, keys: &[&str]) -> Vec<IpAddr> {
        self.items(keys).filter_map(|item| monitor_address(item)?.parse().ok()).collect()
    }

    /// Returns the list items of these settings, from all sections.
    fn items(&self, keys: &[&str]) -> impl Iterator<Item = &str> {
        keys.iter()
            .flat_map(|key| self.0.values().filter_map(|section| section.get(*key)))
            .flat_map(|value| list::items(value))
    }
}

/// Removes the comments, joins the lines that end with a backslash, and resolves all other backslashes.
fn logical_lines(text: &str) -> String {
    let mut result = String::new();
    for line in text.lines() {
        let mut characters = line.chars();
        loop {
            match characters.next() {
                None | Some('#' | ';') => break result.push('\n'),
                Some('\\') => match characters.next() {
                    Some(escaped) => result.push(escaped),
                    None => break,
                },
                Some(character) => result.push(character),
            }
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn global_section_needs_an_fsid_or_monitors() {
        // As written by pve-manager 9.1.10.
        let text = "[global]\n\tauth_client_required = cephx\n\tcluster_network = 10.89.0.0/24\n\tfsid = 4d2b8ef2\n\tmon_host = \
                    10.88.0.11 10.88.0.12\n\tpublic_network = 10.88.0.0/24\n\n[client]\n\tkeyring = /x\n\tfsid = of no account\n";
        let conf = CephConf::parse(text).global().unwrap();
        assert_eq!((conf.fsid.as_str(), conf.public_network.as_str()), ("4d2b8ef2", "10.88.0.0/24"));
        assert_eq!(conf.monitors, ["10.88.0.11", "10.88.0.12"]);
        assert_eq!(CephConf::parse("[client]\n\tfsid = 1\n").global(), None);
        assert_eq!(
            CephConf::parse(" [global]\nmon host = 10.0.0.1").global().unwrap().monitors,
            ["10.0.0.1"]
        );
    }

    #[test]
    fn address_of_a_monitor_is_found_in_every_notation() {
        for (setting, address) in [
            ("public addr = 10.0.0.1 # first", "10.0.0.1"),
            ("public_addr = \"10.0.0.1:6789\"", "10.0.0.1"),
            ("mon addr = [fd00::1]:6789", "fd00::1"),
            ("public_addrv = [v2:10.0.0.1:3300]", "10.0.0.1"),
            ("mon_host = [v2:[fd00::1]:3300/0]", "fd00::1"),
        ] {
            let conf = CephConf::parse(&format!("[mon.pve1]\n{setting}\n"));
            assert_eq!(conf.public_addresses(), [address.parse::<IpAddr>().unwrap()], "{setting}");
        }
    }

    #[test]
    fn daemons_on_a_separate_network_do_not_bind_to_the_address() {
        let may_bind = |text: &str| CephConf::parse(text).may_bind("10.0.0.11".parse().unwrap());
        let separate =
            "[global]\n\tpublic_network = 10.5.0.11/24 # was 10.0.0.0/24\n\tcluster_network = 10.6.0.11/24\n";
        assert!(!may_bind(separate));
        for text in [
            "[global]\n",
            "[global]\npublic network = 10.5.0.0/24, 10.0.0.12/24\n",
            &format!("{separate}[mon.pve1]\npublic_addr = 10.0.0.11\n"),
        ] {
            assert!(may_bind(text), "{text}");
        }
    }
}
