//! The links of a corosync.conf as wholes: a link is an `interface` section, and an address in each node.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{ConfLink, CorosyncConf, Entry, Section, link_number};

const PRIORITY: &str = "knet_link_priority";
/// The keys of an `interface` that say which link it is.
const NUMBERS: [&str; 2] = ["linknumber", "ringnumber"];

/// All links, by number.
pub type Links = BTreeMap<u8, WholeLink>;

/// One link of the cluster.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
pub struct WholeLink {
    /// The address of each node, by its name.
    pub addresses: BTreeMap<String, String>,
    /// What its `interface` says beside its number.
    pub settings: BTreeMap<String, String>,
}

impl WholeLink {
    /// The highest one that is up carries the traffic.
    pub fn priority(&self) -> Option<u32> {
        self.settings.get(PRIORITY)?.parse().ok()
    }

    /// 0 is none, as for `pvecm create`.
    pub fn set_priority(&mut self, priority: u32) {
        self.settings.retain(|key, _| key != PRIORITY);
        self.settings.extend((priority > 0).then(|| (PRIORITY.to_owned(), priority.to_string())));
    }
}

impl CorosyncConf {
    /// The links that the nodes have addresses on.
    pub fn whole_links(&self) -> Links {
        let mut links = Links::new();
        for node in self.nodes() {
            for (number, address) in node.links {
                links.entry(number).or_default().addresses.insert(node.name.clone(), address);
            }
        }
        for interface in self.totem().map(|totem| totem.sections("interface")).unwrap_or_default() {
            let Some(link) = ConfLink::of(interface).and_then(|own| links.get_mut(&own.number)) else {
                continue;
            };
            for (key, entry) in interface.entries.iter().filter(|(key, _)| !NUMBERS.contains(&key.as_str())) {
                if let Entry::Value(value) = entry {
                    link.settings.insert(key.clone(), value.clone());
                }
            }
        }
        links
    }

    /// Gives the cluster these links and no others.
    pub fn set_links(&mut self, links: &Links) {
        let interface = |(number, link): (&u8, &WholeLink)| {
            let mut section = Section::default();
            section.set(NUMBERS[0], number);
            link.settings.iter().for_each(|(key, value)| section.set(key, value));
            section
        };
        *self.root.section_mut("totem").sections_mut("interface") = links.iter().map(interface).collect();
        for section in self.root.section_mut("nodelist").sections_mut("node") {
            let name = section.order().to_owned();
            section.drop_keys(&|key| link_number(key).is_some());
            // An old file knows a node by its link 0 alone.
            section.set("name", &name);
            for (number, link) in links {
                if let Some(address) = link.addresses.get(&name) {
                    section.set(&format!("ring{number}_addr"), address);
                }
            }
        }
    }
}
