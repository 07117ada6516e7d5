//! Reads and writes each link of a corosync.conf as a unit, which consists of an `interface` section and an address in
//! every node entry.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ConfLink, CorosyncConf, Entry, Section, link_number};

const PRIORITY_KEY: &str = "knet_link_priority";
/// The keys that can hold the link number in an `interface` section.
const NUMBER_KEYS: [&str; 2] = ["linknumber", "ringnumber"];

/// All links of a cluster, by link number.
pub type Links = BTreeMap<u8, ClusterLink>;

/// A link with its settings and the addresses of all nodes.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct ClusterLink {
    /// The address of each node, by node name.
    pub addresses: BTreeMap<String, String>,
    /// The settings in the link's `interface` section, excluding the link number.
    pub settings: BTreeMap<String, String>,
}

impl ClusterLink {
    /// Returns the link priority. The available link with the highest priority carries the traffic.
    pub fn priority(&self) -> Option<u32> {
        self.settings.get(PRIORITY_KEY)?.parse().ok()
    }

    /// Sets the link priority. As with `pvecm create`, 0 means no priority.
    pub fn set_priority(&mut self, priority: u32) {
        self.settings.retain(|key, _| key != PRIORITY_KEY);
        self.settings.extend((priority > 0).then(|| (PRIORITY_KEY.to_owned(), priority.to_string())));
    }
}

impl CorosyncConf {
    /// Returns the links on which the nodes have addresses.
    pub fn cluster_links(&self) -> Links {
        let mut links = Links::new();
        for node in self.nodes() {
            for (number, address) in node.links {
                links.entry(number).or_default().addresses.insert(node.name.clone(), address);
            }
        }
        for interface in self.totem().map(|totem| totem.sections("interface")).unwrap_or_default() {
            let Some(link) =
                ConfLink::from_section(interface).and_then(|conf_link| links.get_mut(&conf_link.number))
            else {
                continue;
            };
            for (key, entry) in
                interface.entries.iter().filter(|(key, _)| !NUMBER_KEYS.contains(&key.as_str()))
            {
                if let Entry::Value(value) = entry {
                    link.settings.insert(key.clone(), value.clone());
                }
            }
        }
        links
    }

    /// Replaces all links of the cluster with `links`.
    pub fn set_links(&mut self, links: &Links) {
        let interface = |(number, link): (&u8, &ClusterLink)| {
            let mut section = Section::default();
            section.set(NUMBER_KEYS[0], number);
            link.settings.iter().for_each(|(key, value)| section.set(key, value));
            section
        };
        *self.root.section_mut("totem").sections_mut("interface") = links.iter().map(interface).collect();
        for section in self.root.section_mut("nodelist").sections_mut("node") {
            let name = section.sort_key().to_owned();
            section.remove_keys(&|key| link_number(key).is_some());
            // An old file identifies a node only by its link 0 address, so the name must be set explicitly.
            section.set("name", &name);
            for (number, link) in links {
                if let Some(address) = link.addresses.get(&name) {
                    section.set(&format!("ring{number}_addr"), address);
                }
            }
        }
    }
}
