//! Creates and edits a corosync.conf: its nodes, quorum settings and config version.

use std::collections::BTreeMap;

use result_docs::Documented;
use serde::{Deserialize, Serialize};

use super::{ConfNode, CorosyncConf, Section, link_number};

/// The parameters of `pvecm create`. Their defaults are those of `PVE::API2::ClusterConfig`.
#[derive(Clone, Debug)]
pub struct NewCluster {
    /// The cluster name.
    pub cluster_name: String,
    /// The name of the first node.
    pub node: String,
    /// The node ID of the first node.
    pub nodeid: u32,
    /// The number of votes that the first node has.
    pub votes: u32,
    /// The links of the first node.
    pub links: Vec<LinkAddress>,
    /// The milliseconds added to the token timeout for each node beyond the second.
    pub token_coefficient: Option<u32>,
}

/// A node's address on a link, as used in arguments and requests.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq, Documented)]
pub struct LinkAddress {
    /// The link number, from 0 to 7.
    pub number: u8,
    /// The node's address on the link.
    pub address: String,
    /// The knet link priority, which is set once for the whole cluster. The highest value wins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[result(returned = "if it is set")]
    pub priority: Option<u32>,
}

impl LinkAddress {
    /// Parses a link in the notation of `pvecm`, `ADDRESS[,priority=N]`. Returns `None` if the text has another form.
    pub fn parse(number: u8, text: &str) -> Option<Self> {
        let (address, priority) = match text.split_once(',') {
            Some((address, option)) => {
                (address, Some(option.strip_prefix("priority=")?.trim().parse::<u8>().ok()?.into()))
            }
            None => (text, None),
        };
        Some(Self { number, address: address.to_owned(), priority })
    }

    /// Returns the link in the notation of `pvecm`.
    pub fn to_option_value(&self) -> String {
        match self.priority {
            Some(priority) => format!("{},priority={priority}", self.address),
            None => self.address.clone(),
        }
    }
}

/// Returns the link addresses keyed by link number.
pub fn by_number(links: &[LinkAddress]) -> BTreeMap<u8, String> {
    let mut addresses = BTreeMap::new();
    for link in links {
        addresses.insert(link.number, link.address.clone());
    }
    addresses
}

impl Section {
    pub(super) fn remove_keys(&mut self, should_remove: &dyn Fn(&str) -> bool) {
        self.entries.retain(|key, _| !should_remove(key));
    }
}

impl CorosyncConf {
    /// Creates the configuration that `pvecm create` writes, with config version 1.
    pub fn create(params: &NewCluster) -> Self {
        let mut conf = Self::default();
        let logging = conf.root.section_mut("logging");
        logging.set("debug", "off");
        logging.set("to_syslog", "yes");
        conf.root.section_mut("quorum").set("provider", "corosync_votequorum");
        let totem = conf.root.section_mut("totem");
        let presets =
            [("ip_version", "ipv4-6"), ("link_mode", "passive"), ("secauth", "on"), ("version", "2")];
        for (key, value) in presets {
            totem.set(key, value);
        }
        totem.set("cluster_name", &params.cluster_name);
        totem.set("config_version", 1);
        if let Some(coefficient) = params.token_coefficient {
            totem.set("token_coefficient", coefficient);
        }
        for link in &params.links {
            let mut interface = Section::default();
            interface.set("linknumber", link.number);
            if let Some(priority @ 1..) = link.priority {
                interface.set("knet_link_priority", priority);
            }
            totem.sections_mut("interface").push(interface);
        }
        conf.upsert_node(&ConfNode {
            name: params.node.clone(),
            nodeid: params.nodeid,
            votes: params.votes,
            links: params.links.iter().map(|link| (link.number, link.address.clone())).collect(),
        });
        conf
    }

    /// Adds a node or updates the node of the same name, preserving any unknown keys.
    pub fn upsert_node(&mut self, node: &ConfNode) {
        let nodes = self.root.section_mut("nodelist").sections_mut("node");
        let index = match nodes.iter().position(|section| section.sort_key() == node.name) {
            Some(index) => index,
            None => {
                nodes.push(Section::default());
                nodes.len() - 1
            }
        };
        let section = &mut nodes[index];
        section.remove_keys(&|key| link_number(key).is_some());
        section.set("name", &node.name);
        section.set("nodeid", node.nodeid);
        section.set("quorum_votes", node.votes);
        for (number, address) in &node.links {
            section.set(&format!("ring{number}_addr"), address);
        }
    }

    /// Removes a node and returns whether it was in the node list.
    pub fn remove_node(&mut self, name: &str) -> bool {
        let nodes = self.root.section_mut("nodelist").sections_mut("node");
        let previous_count = nodes.len();
        nodes.retain(|section| section.sort_key() != name);
        nodes.len() < previous_count
    }

    /// Removes the options from `quorum { }` that are incompatible with the current nodes and quorum device, and
    /// returns the removed lines.
    pub fn remove_incompatible_options(&mut self) -> Vec<String> {
        let keys = self.quorum_options().incompatible_options(&self.nodes());
        self.remove_quorum_options(&keys)
    }

    /// Removes the given options from `quorum { }` and returns the removed lines.
    pub fn remove_quorum_options(&mut self, keys: &[&str]) -> Vec<String> {
        let quorum = self.root.section_mut("quorum");
        let line = |key: &&str| quorum.value(key).map(|value| format!("{key}: {value}"));
        let lines = keys.iter().filter_map(line).collect();
        quorum.remove_keys(&|key| keys.contains(&key));
        lines
    }

    /// Restores lines that were removed from `quorum { }`.
    pub fn restore_quorum_options(&mut self, lines: &[String]) {
        for (key, value) in lines.iter().filter_map(|line| line.split_once(": ")) {
            self.root.section_mut("quorum").set(key, value);
        }
    }

    /// Adds the quorum device that `pvecm qdevice setup` writes for an even number of nodes.
    pub fn set_qdevice(&mut self, host: &str) {
        let device = self.root.section_mut("quorum").section_mut("device");
        device.set("model", "net");
        device.set("votes", 1);
        let net = device.section_mut("net");
        for (key, value) in [("algorithm", "ffsplit"), ("host", host), ("tls", "on")] {
            net.set(key, value);
        }
    }

    /// Removes the quorum device and returns whether there was one.
    pub fn remove_qdevice(&mut self) -> bool {
        // An empty list renders as nothing, so clearing it is enough. Removing the key instead would add kilobytes to
        // the binary, because no other code removes keys from this map.
        let devices = self.root.section_mut("quorum").sections_mut("device");
        let existed = !devices.is_empty();
        devices.clear();
        existed
    }

    /// Returns whether another node has the same node ID as `name`. A duplicate ID prevents corosync from starting on
    /// every node.
    pub fn has_duplicate_id(&self, name: &str) -> bool {
        let nodes = self.nodes();
        let nodeid = nodes.iter().find(|node| node.name == name).map(|node| node.nodeid);
        nodeid.is_some_and(|nodeid| nodes.iter().any(|node| node.name != name && node.nodeid == nodeid))
    }

    /// Increments the config version and returns the new value. corosync and pmxcfs only accept a change that has a
    /// higher version.
    pub fn increment_version(&mut self) -> u64 {
        let next = self.config_version().unwrap_or(0) + 1;
        self.root.section_mut("totem").set("config_version", next);
        next
    }

    /// Returns the lowest unused node ID above 0, which is the one that Proxmox VE would choose.
    pub fn free_nodeid(&self) -> u32 {
        let used_ids: Vec<u32> = self.nodes().iter().map(|node| node.nodeid).collect();
        (1..).find(|id| !used_ids.contains(id)).unwrap_or(u32::MAX)
    }

    /// Returns the total votes of all nodes.
    pub fn expected_votes(&self) -> u32 {
        self.nodes().iter().map(|node| node.votes).sum()
    }

    /// Returns a map from each address to the name of its node and its link number.
    pub fn addresses(&self) -> BTreeMap<String, (String, u8)> {
        let mut addresses = BTreeMap::new();
        for node in self.nodes() {
            for (number, address) in node.links {
                addresses.insert(address, (node.name.clone(), number));
            }
        }
        addresses
    }
}
