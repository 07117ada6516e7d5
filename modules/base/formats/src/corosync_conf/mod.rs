//! A model of corosync.conf that preserves unknown settings and provides typed views of nodes and links.
//!
//! It renders exactly the text that Proxmox VE writes (`PVE/Corosync.pm`): keys sorted, nodes ordered by name, and an
//! empty line after each top-level section. This module only handles text; it does not decide when the file may be
//! replaced.

mod check;
mod edit;
mod links;
mod parse;
mod render;

use std::collections::BTreeMap;

pub use edit::{LinkAddress, NewCluster, by_number};
pub use links::{ClusterLink, Links};
pub use parse::ConfError;

/// The path of the cluster-wide configuration in pmxcfs.
pub const SHARED_CONF: &str = "/etc/pve/corosync.conf";
/// The path from which corosync reads its configuration. pmxcfs copies the file there.
pub const LOCAL_CONF: &str = "/etc/corosync/corosync.conf";
/// The path of the corosync authentication key.
pub const AUTHKEY: &str = "/etc/corosync/authkey";
/// The key sizes in bytes that corosync accepts (totemconfig.c: 1024 bits to 4096 bytes).
pub const AUTHKEY_SIZES: std::ops::RangeInclusive<usize> = 128..=4096;
/// The highest link number. corosync supports links 0 to 7.
pub const MAX_LINK: u8 = 7;

/// A parsed corosync.conf.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CorosyncConf {
    root: Section,
    /// One message for each line that corosync accepts but Proxmox VE cannot parse.
    pve_syntax_errors: Vec<String>,
    /// The original text if Proxmox VE cannot parse it, otherwise empty.
    source: String,
}

/// A section, with its keys in the order in which Proxmox VE writes them. Each key holds either a value or the
/// subsections of that name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Section {
    entries: BTreeMap<String, Entry>,
}

/// The content stored under a key.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Entry {
    Value(String),
    Sections(Vec<Section>),
}

/// A node entry in the node list.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ConfNode {
    /// The node name. If an old file has none, the address of link 0 is used, as in Proxmox VE.
    pub name: String,
    /// The corosync node ID.
    pub nodeid: u32,
    /// The node's votes, which default to 1 (votequorum(5)).
    pub votes: u32,
    /// The node's address on each link.
    pub links: BTreeMap<u8, String>,
}

/// A link as defined in the totem section.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConfLink {
    /// The link number.
    pub number: u8,
    /// The `knet_link_priority`. With `link_mode: passive`, the available link with the highest priority carries the
    /// traffic.
    pub priority: Option<u32>,
}

impl CorosyncConf {
    /// Parses the text of a corosync.conf.
    pub fn parse(text: &str) -> Result<Self, ConfError> {
        let (root, pve_syntax_errors) = parse::document(text)?;
        let source = if pve_syntax_errors.is_empty() { String::new() } else { text.to_owned() };
        Ok(Self { root, pve_syntax_errors, source })
    }

    /// Returns the original text if Proxmox VE cannot parse it, and otherwise the equivalent text as Proxmox VE would
    /// write it.
    pub fn render_or_original(&self) -> String {
        if self.source.is_empty() { self.render() } else { self.source.clone() }
    }

    /// Renders the configuration the way Proxmox VE writes it.
    pub fn render(&self) -> String {
        render::document(&self.root)
    }

    /// Returns `totem.cluster_name`.
    pub fn cluster_name(&self) -> Option<&str> {
        self.totem()?.value("cluster_name")
    }

    /// Returns `totem.config_version`.
    pub fn config_version(&self) -> Option<u64> {
        self.totem()?.value("config_version")?.parse().ok()
    }

    /// Returns `totem.token_coefficient` in milliseconds.
    pub fn token_coefficient(&self) -> Option<u32> {
        self.totem()?.value("token_coefficient")?.parse().ok()
    }

    /// Returns the `totem` section.
    pub fn totem(&self) -> Option<&Section> {
        self.root.section("totem")
    }

    /// Whether corosync reads [`AUTHKEY`]. It does not if its traffic is unprotected, or if it is given another key.
    pub fn needs_authkey(&self) -> bool {
        let value = |key: &str| self.totem().and_then(|totem| totem.value(key));
        let is_enabled =
            |key| value(key).map_or(value("secauth") == Some("on"), |algorithm| algorithm != "none");
        (is_enabled("crypto_cipher") || is_enabled("crypto_hash"))
            && value("keyfile").or(value("key")).is_none()
    }

    /// Returns the `quorum` section.
    pub(crate) fn quorum(&self) -> Option<&Section> {
        self.root.section("quorum")
    }

    /// Returns whether a quorum device is configured (`quorum.device`).
    pub fn has_qdevice(&self) -> bool {
        self.quorum().is_some_and(|quorum| quorum.section("device").is_some())
    }

    /// Returns the host that a quorum device of the `net` model connects to.
    pub fn qdevice_host(&self) -> Option<&str> {
        self.root.section("quorum")?.section("device")?.section("net")?.value("host")
    }

    /// Returns the nodes, sorted by node ID.
    pub fn nodes(&self) -> Vec<ConfNode> {
        let mut nodes: Vec<ConfNode> = self.node_sections().map(ConfNode::from_section).collect();
        nodes.sort_by_key(|node| node.nodeid);
        nodes
    }

    /// Returns the node with the given name.
    pub fn node(&self, name: &str) -> Option<ConfNode> {
        self.node_sections().map(ConfNode::from_section).find(|node| node.name == name)
    }

    /// Returns the links defined in the totem section or, if there are none, the links on which the nodes have
    /// addresses.
    pub fn links(&self) -> Vec<ConfLink> {
        let interfaces = self.totem().map(|totem| totem.sections("interface")).unwrap_or_default();
        let mut links: Vec<ConfLink> = interfaces.iter().filter_map(ConfLink::from_section).collect();
        if links.is_empty() {
            let numbers: std::collections::BTreeSet<u8> =
                self.nodes().iter().flat_map(|node| node.links.keys().copied().collect::<Vec<_>>()).collect();
            links = numbers.into_iter().map(|number| ConfLink { number, priority: None }).collect();
        }
        links.sort_by_key(|link| link.number);
        links
    }

    fn node_sections(&self) -> impl Iterator<Item = &Section> {
        self.root.section("nodelist").map(|list| list.sections("node")).unwrap_or_default().iter()
    }
}

impl Section {
    /// Returns the value of a key.
    pub fn value(&self, key: &str) -> Option<&str> {
        match self.entries.get(key) {
            Some(Entry::Value(value)) => Some(value),
            _ => None,
        }
    }

    /// Returns the first subsection with the given name.
    pub fn section(&self, name: &str) -> Option<&Section> {
        self.sections(name).first()
    }

    /// Returns all subsections with the given name.
    pub fn sections(&self, name: &str) -> &[Section] {
        match self.entries.get(name) {
            Some(Entry::Sections(sections)) => sections,
            _ => &[],
        }
    }

    /// Sets the value of a key.
    pub fn set(&mut self, key: &str, value: impl ToString) {
        self.entries.insert(key.to_owned(), Entry::Value(value.to_string()));
    }

    fn section_mut(&mut self, name: &str) -> &mut Section {
        let sections = self.sections_mut(name);
        if sections.is_empty() {
            sections.push(Section::default());
        }
        &mut sections[0]
    }

    fn sections_mut(&mut self, name: &str) -> &mut Vec<Section> {
        let entry = self.entries.entry(name.to_owned()).or_insert_with(|| Entry::Sections(Vec::new()));
        if matches!(entry, Entry::Value(_)) {
            *entry = Entry::Sections(Vec::new());
        }
        match entry {
            Entry::Sections(sections) => sections,
            Entry::Value(_) => unreachable!("a value entry was replaced with sections above"),
        }
    }

    /// Returns the key by which Proxmox VE sorts sections with the same name: a node's name or an interface's number.
    fn sort_key(&self) -> &str {
        ["name", "ring0_addr", "linknumber", "ringnumber"]
            .iter()
            .find_map(|key| self.value(key))
            .unwrap_or_default()
    }
}

impl ConfNode {
    fn from_section(section: &Section) -> Self {
        let number = |key: &str| section.value(key).and_then(|value| value.parse().ok());
        let links = section.entries.iter().filter_map(|(key, entry)| match entry {
            Entry::Value(address) => Some((link_number(key)?, address.clone())),
            Entry::Sections(_) => None,
        });
        Self {
            name: section.sort_key().to_owned(),
            nodeid: number("nodeid").unwrap_or(0),
            votes: number("quorum_votes").unwrap_or(1),
            links: links.collect(),
        }
    }
}

impl ConfLink {
    fn from_section(section: &Section) -> Option<Self> {
        let number = section.value("linknumber").or_else(|| section.value("ringnumber"))?.parse().ok()?;
        let priority = section.value("knet_link_priority").and_then(|value| value.parse().ok());
        Some(Self { number, priority })
    }
}

/// Returns the link number in a `ringN_addr` key. Proxmox VE treats `linkN_addr` as equivalent.
fn link_number(key: &str) -> Option<u8> {
    let rest = key.strip_prefix("ring").or_else(|| key.strip_prefix("link"))?;
    rest.strip_suffix("_addr")?.parse().ok()
}

#[cfg(test)]
mod tests;
