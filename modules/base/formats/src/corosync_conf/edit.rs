//! Changing a corosync.conf: a new cluster, a node more or less, the next config version.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ConfNode, CorosyncConf, Section, link_number};

/// What `pvecm create` is given; its defaults are those of `PVE::API2::ClusterConfig`.
#[derive(Clone, Debug)]
pub struct NewCluster {
    /// Cluster name.
    pub cluster_name: String,
    /// The first node.
    pub node: String,
    /// Its node id.
    pub nodeid: u32,
    /// Its votes.
    pub votes: u32,
    /// Its links.
    pub links: Vec<LinkAddress>,
    /// Milliseconds added to the token time-out for each node above two.
    pub token_coefficient: Option<u32>,
}

/// A link of a node, as arguments and requests have it.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct LinkAddress {
    /// Link number, 0 to 7.
    pub number: u8,
    /// Address of this node on it.
    pub address: String,
    /// knet's priority, set once for the cluster; the highest number wins.
    #[serde(default)]
    pub priority: Option<u32>,
}

/// Addresses of links by number.
pub fn by_number(links: &[LinkAddress]) -> BTreeMap<u8, String> {
    let mut addresses = BTreeMap::new();
    for link in links {
        addresses.insert(link.number, link.address.clone());
    }
    addresses
}

impl Section {
    pub(super) fn drop_keys(&mut self, is_out: &dyn Fn(&str) -> bool) {
        self.entries.retain(|key, _| !is_out(key));
    }
}

impl CorosyncConf {
    /// The configuration that `pvecm create` writes, config version 1.
    pub fn create(new: &NewCluster) -> Self {
        let mut conf = Self::default();
        let logging = conf.root.section_mut("logging");
        logging.set("debug", "off");
        logging.set("to_syslog", "yes");
        conf.root.section_mut("quorum").set("provider", "corosync_votequorum");
        let totem = conf.root.section_mut("totem");
        let fixed = [("ip_version", "ipv4-6"), ("link_mode", "passive"), ("secauth", "on"), ("version", "2")];
        for (key, value) in fixed {
            totem.set(key, value);
        }
        totem.set("cluster_name", &new.cluster_name);
        totem.set("config_version", 1);
        if let Some(coefficient) = new.token_coefficient {
            totem.set("token_coefficient", coefficient);
        }
        for link in &new.links {
            let mut interface = Section::default();
            interface.set("linknumber", link.number);
            if let Some(priority @ 1..) = link.priority {
                interface.set("knet_link_priority", priority);
            }
            totem.sections_mut("interface").push(interface);
        }
        conf.put_node(&ConfNode {
            name: new.node.clone(),
            nodeid: new.nodeid,
            votes: new.votes,
            links: new.links.iter().map(|link| (link.number, link.address.clone())).collect(),
        });
        conf
    }

    /// Adds a node or changes the one of that name; keys it does not know of are kept.
    pub fn put_node(&mut self, node: &ConfNode) {
        let nodes = self.root.section_mut("nodelist").sections_mut("node");
        let index = match nodes.iter().position(|section| section.order() == node.name) {
            Some(index) => index,
            None => {
                nodes.push(Section::default());
                nodes.len() - 1
            }
        };
        let section = &mut nodes[index];
        section.drop_keys(&|key| link_number(key).is_some());
        section.set("name", &node.name);
        section.set("nodeid", node.nodeid);
        section.set("quorum_votes", node.votes);
        for (number, address) in &node.links {
            section.set(&format!("ring{number}_addr"), address);
        }
    }

    /// Removes a node; returns whether it was listed.
    pub fn remove_node(&mut self, name: &str) -> bool {
        let nodes = self.root.section_mut("nodelist").sections_mut("node");
        let before = nodes.len();
        nodes.retain(|section| section.order() != name);
        nodes.len() < before
    }

    /// Takes out of `quorum { }` what must not be there with the nodes and the device as they are; the lines that went.
    pub fn drop_outgrown(&mut self) -> Vec<String> {
        let keys = self.quorum_options().outgrown(&self.nodes());
        self.drop_quorum_options(&keys)
    }

    /// Takes options out of `quorum { }`; the lines that went.
    pub fn drop_quorum_options(&mut self, keys: &[&str]) -> Vec<String> {
        let quorum = self.root.section_mut("quorum");
        let line = |key: &&str| quorum.value(key).map(|value| format!("{key}: {value}"));
        let lines = keys.iter().filter_map(line).collect();
        quorum.drop_keys(&|key| keys.contains(&key));
        lines
    }

    /// Puts lines back that were taken out.
    pub fn put_quorum_options(&mut self, lines: &[String]) {
        for (key, value) in lines.iter().filter_map(|line| line.split_once(": ")) {
            self.root.section_mut("quorum").set(key, value);
        }
    }

    /// Adds the quorum device that `pvecm qdevice setup` writes for an even number of nodes.
    pub fn put_qdevice(&mut self, host: &str) {
        let device = self.root.section_mut("quorum").section_mut("device");
        device.set("model", "net");
        device.set("votes", 1);
        let net = device.section_mut("net");
        for (key, value) in [("algorithm", "ffsplit"), ("host", host), ("tls", "on")] {
            net.set(key, value);
        }
    }

    /// Removes the quorum device; returns whether there was one.
    pub fn remove_qdevice(&mut self) -> bool {
        // An empty list is written as nothing. Taking a key out of the map would be the only place that does so, and costs
        // kilobytes of the binary.
        let devices = self.root.section_mut("quorum").sections_mut("device");
        let is_there = !devices.is_empty();
        devices.clear();
        is_there
    }

    /// Whether another node has the node id of this one: corosync starts with such a file on no node.
    pub fn shares_id(&self, name: &str) -> bool {
        let nodes = self.nodes();
        let own = nodes.iter().find(|node| node.name == name).map(|node| node.nodeid);
        own.is_some_and(|own| nodes.iter().any(|node| node.name != name && node.nodeid == own))
    }

    /// The next config version: corosync and pmxcfs take no change without a higher one.
    pub fn increase_version(&mut self) -> u64 {
        let next = self.config_version().unwrap_or(0) + 1;
        self.root.section_mut("totem").set("config_version", next);
        next
    }

    /// The lowest node id above 0 that nobody has, as PVE picks it.
    pub fn free_nodeid(&self) -> u32 {
        let taken: Vec<u32> = self.nodes().iter().map(|node| node.nodeid).collect();
        (1..).find(|id| !taken.contains(id)).unwrap_or(u32::MAX)
    }

    /// Votes of all nodes.
    pub fn expected_votes(&self) -> u32 {
        self.nodes().iter().map(|node| node.votes).sum()
    }

    /// Who has an address: address to node name and link.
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
