//! Reads and writes corosync.conf as PVE does (corosync.conf(5)). The layout follows the golden transcripts: sections
//! and keys are sorted, nodes by name and interfaces by link number. Nothing here depends on a running corosync.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

/// The value of a key, or all subsections with the same name.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Item {
    Text(String),
    Sections(Vec<Section>),
}

/// The contents of one pair of braces.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Section(BTreeMap<String, Item>);

impl Section {
    /// Returns the value of a key.
    pub fn get(&self, key: &str) -> Option<&str> {
        match self.0.get(key) {
            Some(Item::Text(text)) => Some(text),
            _ => None,
        }
    }

    /// Sets the value of a key.
    pub fn set(&mut self, key: &str, value: impl ToString) {
        self.0.insert(key.to_owned(), Item::Text(value.to_string()));
    }

    /// Returns the subsections with this name.
    pub fn sections(&self, name: &str) -> &[Section] {
        match self.0.get(name) {
            Some(Item::Sections(sections)) => sections,
            _ => &[],
        }
    }

    fn sections_mut(&mut self, name: &str) -> &mut Vec<Section> {
        let item = self.0.entry(name.to_owned()).or_insert_with(|| Item::Sections(Vec::new()));
        if !matches!(item, Item::Sections(_)) {
            *item = Item::Sections(Vec::new());
        }
        match item {
            Item::Sections(sections) => sections,
            Item::Text(_) => unreachable!("the item was just replaced with a section list"),
        }
    }

    /// Returns the keys and their values, without the subsections.
    pub fn texts(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().filter_map(|(key, item)| match item {
            Item::Text(text) => Some((key.as_str(), text.as_str())),
            Item::Sections(_) => None,
        })
    }

    fn write(&self, out: &mut String, depth: usize) {
        let indent = "  ".repeat(depth);
        for (key, item) in &self.0 {
            match item {
                Item::Text(text) => out.push_str(&format!("{indent}{key}: {text}\n")),
                Item::Sections(sections) => {
                    for section in sections {
                        out.push_str(&format!("{indent}{key} {{\n"));
                        section.write(out, depth + 1);
                        out.push_str(&format!("{indent}}}\n"));
                    }
                }
            }
        }
    }
}

/// Sections that PVE allows to occur more than once.
const REPEATABLE_SECTIONS: [&str; 2] = ["node", "interface"];
const UNMATCHED_BRACE: &str = "parse error - uncexpected '}'";

/// Closes the innermost open section.
fn close_section(open_sections: &mut Vec<(String, Section)>) -> Result<(), String> {
    let (name, section) = open_sections.pop().ok_or(UNMATCHED_BRACE)?;
    open_sections.last_mut().ok_or(UNMATCHED_BRACE)?.1.sections_mut(&name).push(section);
    Ok(())
}

/// Returns the name by which PVE identifies a node. Old files have no names, so the address is used instead.
pub fn node_name(node: &Section) -> &str {
    node.get("name").or_else(|| node.get("ring0_addr")).unwrap_or_default()
}

/// Returns the number by which PVE identifies an interface. Files from PVE 4 and 5 call it `ringnumber`.
fn interface_number(interface: &Section) -> &str {
    interface.get("linknumber").or_else(|| interface.get("ringnumber")).unwrap_or_default()
}

/// Returns the links for which a node has an address.
fn links_of(node: &Section) -> BTreeSet<u8> {
    let number = |key: &str| {
        let rest = key.strip_prefix("ring").or_else(|| key.strip_prefix("link"))?;
        rest.strip_suffix("_addr")?.parse().ok()
    };
    node.texts().filter_map(|(key, _)| number(key)).collect()
}

/// A complete corosync.conf.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CorosyncConf {
    root: Section,
}

impl CorosyncConf {
    /// Parses the text as PVE does: token by token, ignoring line breaks (`PVE::Corosync`, `parse_conf`). Errors use
    /// the wording of PVE's parser. corosync itself parses line by line and accepts some files that are rejected here.
    pub fn parse(text: &str) -> Result<CorosyncConf, String> {
        let lines = text.lines().map(|line| line.split('#').next().unwrap_or_default());
        let mut tokens = lines.flat_map(str::split_whitespace).peekable();
        let mut open_sections = vec![(String::new(), Section::default())];
        while let Some(token) = tokens.next() {
            if tokens.next_if_eq(&"{").is_some() {
                let (_, parent) = open_sections.last().ok_or(UNMATCHED_BRACE)?;
                if !REPEATABLE_SECTIONS.contains(&token) && parent.0.contains_key(token) {
                    return Err(format!("section '{token}' already exists and not marked as array!"));
                }
                open_sections.push((token.to_owned(), Section::default()));
            } else if token == "}" {
                close_section(&mut open_sections)?;
            } else {
                let key =
                    token.strip_suffix(':').ok_or_else(|| format!("missing ':' after key '{token}'"))?;
                let value = tokens.next().ok_or_else(|| format!("parse error - no value for '{key}'"))?;
                open_sections.last_mut().ok_or(UNMATCHED_BRACE)?.1.set(key, value);
            }
        }
        // Missing closing braces at the end of the file are tolerated.
        while open_sections.len() > 1 {
            close_section(&mut open_sections)?;
        }
        let (_, root) = open_sections.pop().ok_or(UNMATCHED_BRACE)?;
        Ok(CorosyncConf { root })
    }

    /// Builds the configuration of a single-node cluster, as `pvecm create` does.
    pub fn create(name: &str, node: Section, links: &BTreeMap<u8, Link>, token_coefficient: u64) -> Self {
        let mut conf = CorosyncConf::default();
        let logging = conf.section_mut("logging");
        logging.set("debug", "off");
        logging.set("to_syslog", "yes");
        conf.section_mut("quorum").set("provider", "corosync_votequorum");
        let totem = conf.section_mut("totem");
        for (key, value) in [
            ("cluster_name", name),
            ("config_version", "1"),
            ("ip_version", "ipv4-6"),
            ("link_mode", "passive"),
            ("secauth", "on"),
            ("version", "2"),
        ] {
            totem.set(key, value);
        }
        totem.set("token_coefficient", token_coefficient);
        for (number, link) in links {
            let mut interface = Section::default();
            interface.set("linknumber", number);
            if let Some(priority) = link.priority {
                interface.set("knet_link_priority", priority);
            }
            totem.sections_mut("interface").push(interface);
        }
        conf.nodes_mut().push(node);
        conf
    }

    fn section_mut(&mut self, name: &str) -> &mut Section {
        let sections = self.root.sections_mut(name);
        if sections.is_empty() {
            sections.push(Section::default());
        }
        &mut sections[0]
    }

    /// Returns the section `totem`.
    pub fn totem(&self) -> Option<&Section> {
        self.root.sections("totem").first()
    }

    /// Returns the section `totem`, creating it if necessary.
    pub fn totem_mut(&mut self) -> &mut Section {
        self.section_mut("totem")
    }

    /// Returns the entries of the node list.
    pub fn nodes(&self) -> &[Section] {
        self.root.sections("nodelist").first().map_or(&[], |list| list.sections("node"))
    }

    /// Returns the entries of the node list, creating the list if necessary.
    pub fn nodes_mut(&mut self) -> &mut Vec<Section> {
        self.section_mut("nodelist").sections_mut("node")
    }

    /// Returns the entry of the node with this name.
    pub fn node(&self, name: &str) -> Option<&Section> {
        self.nodes().iter().find(|node| node_name(node) == name)
    }

    /// Returns `config_version`.
    pub fn version(&self) -> Option<u64> {
        self.totem()?.get("config_version")?.parse().ok()
    }

    /// Returns the cluster's links. They are read from the first node, since all nodes have the same links.
    pub fn links(&self) -> BTreeSet<u8> {
        self.nodes().first().map(links_of).unwrap_or_default()
    }

    /// Returns the errors that PVE reports before it admits a node (`verify_conf`). If the file has `interface`
    /// sections, there must be one for every link of every node.
    pub fn errors(&self) -> Vec<String> {
        let interfaces = self.totem().map_or(&[][..], |totem| totem.sections("interface"));
        let declared: BTreeSet<u8> =
            interfaces.iter().filter_map(|interface| interface_number(interface).parse().ok()).collect();
        let all_links: BTreeSet<u8> = self.nodes().iter().flat_map(links_of).collect();
        let mut errors = Vec::new();
        for node in self.nodes() {
            let (name, node_links) = (node_name(node), links_of(node));
            if declared.is_empty() {
                errors.extend(all_links.difference(&node_links).map(|link| {
                    format!("node '{name}' is missing link {link}, which is configured on other nodes")
                }));
                continue;
            }
            errors.extend(node_links.difference(&declared).map(|link| {
                format!(
                    "node '{name}' has 'ring{link}_addr', but there is no interface number {link} configured"
                )
            }));
            errors.extend(
                declared
                    .difference(&node_links)
                    .map(|link| format!("node '{name}' is missing address forinterface number {link}")),
            );
        }
        errors
    }

    /// Increments `config_version`, as every change must.
    pub fn increment_version(&mut self) {
        let version = self.version().unwrap_or(0) + 1;
        self.totem_mut().set("config_version", version);
    }

    /// Returns the totem section in the API's format, with interfaces keyed by link number.
    pub fn totem_json(&self) -> Value {
        let Some(totem) = self.totem() else { return Value::Null };
        let mut map = text_map(totem);
        let interfaces = totem.sections("interface");
        if !interfaces.is_empty() {
            let by_link = interfaces
                .iter()
                .map(|interface| (interface_number(interface).to_owned(), Value::Object(text_map(interface))))
                .collect();
            map.insert("interface".to_owned(), Value::Object(by_link));
        }
        Value::Object(map)
    }
}

impl std::fmt::Display for CorosyncConf {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut sorted = self.root.clone();
        for list in sorted.sections_mut("nodelist") {
            list.sections_mut("node").sort_by(|a, b| node_name(a).cmp(node_name(b)));
        }
        for totem in sorted.sections_mut("totem") {
            totem.sections_mut("interface").sort_by(|a, b| interface_number(a).cmp(interface_number(b)));
        }
        for (name, item) in &sorted.0 {
            let Item::Sections(sections) = item else { continue };
            for section in sections {
                let mut body = String::new();
                section.write(&mut body, 1);
                write!(f, "{name} {{\n{body}}}\n\n")?;
            }
        }
        Ok(())
    }
}

/// Returns the keys and values of a section as a JSON object of strings.
pub fn text_map(section: &Section) -> Map<String, Value> {
    section.texts().map(|(key, text)| (key.to_owned(), Value::from(text))).collect()
}

/// One `--linkN` option: `[address=]<IP>[,priority=<0-255>]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The node's address on this link.
    pub address: String,
    /// The value of `knet_link_priority`.
    pub priority: Option<u8>,
}

/// Returns the `config_version` of a file, or 0 if it has none. This is how pmxcfs reads the file.
pub fn version_of(text: &[u8]) -> u64 {
    let text = String::from_utf8_lossy(text);
    text.lines()
        .filter_map(|line| line.trim().strip_prefix("config_version:"))
        .find_map(|version| version.trim().parse().ok())
        .unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const RECORDED_CONF: &str = "logging {\n  debug: off\n  to_syslog: yes\n}\n\nnodelist {\n  node {\n    name: pve1\n    nodeid: 1\n    quorum_votes: 1\n    ring0_addr: 10.88.0.11\n  }\n}\n\nquorum {\n  provider: corosync_votequorum\n}\n\ntotem {\n  cluster_name: oracle\n  config_version: 1\n  interface {\n    linknumber: 0\n  }\n  ip_version: ipv4-6\n  link_mode: passive\n  secauth: on\n  token_coefficient: 125\n  version: 2\n}\n\n";

    #[test]
    fn created_configuration_matches_pve() {
        let mut node = Section::default();
        for (key, value) in
            [("name", "pve1"), ("nodeid", "1"), ("quorum_votes", "1"), ("ring0_addr", "10.88.0.11")]
        {
            node.set(key, value);
        }
        let links = BTreeMap::from([(0, Link { address: "10.88.0.11".into(), priority: None })]);
        assert_eq!(CorosyncConf::create("oracle", node, &links, 125).to_string(), RECORDED_CONF);
    }

    #[test]
    fn parsing_and_writing_round_trips() {
        assert_eq!(CorosyncConf::parse(RECORDED_CONF).unwrap().to_string(), RECORDED_CONF);
        assert_eq!(version_of(RECORDED_CONF.as_bytes()), 1);
    }

    #[test]
    fn malformed_input_is_rejected_with_pve_wording() {
        let parse_error = |text: &str| CorosyncConf::parse(text).unwrap_err();
        assert_eq!(parse_error("garbage\n"), "missing ':' after key 'garbage'");
        assert_eq!(parse_error("}\n"), "parse error - uncexpected '}'");
        assert_eq!(parse_error("totem {\n  version:\n"), "parse error - no value for 'version'");
    }

    #[test]
    fn syntax_that_only_corosync_accepts_is_rejected() {
        let parse_error =
            |from: &str, to: &str| CorosyncConf::parse(&RECORDED_CONF.replace(from, to)).unwrap_err();
        assert_eq!(
            parse_error("ring0_addr: 10", "ring0_addr:10"),
            "missing ':' after key 'ring0_addr:10.88.0.11'"
        );
        assert_eq!(parse_error("node {", "node{"), "missing ':' after key 'node{'");
        assert_eq!(parse_error("oracle", "Home Lab"), "missing ':' after key 'Lab'");
        assert_eq!(
            parse_error("  debug: off\n", "  logger_subsys {\n  }\n  logger_subsys {\n  }\n"),
            "section 'logger_subsys' already exists and not marked as array!"
        );
    }

    #[test]
    fn legacy_files_are_parsed_as_on_pve() {
        let legacy = RECORDED_CONF
            .replace("    linknumber: 0\n", "    bindnetaddr: 10.88.0.0 # net\r\n    ringnumber: 0\r\n")
            .replace("    name: pve1\n", "");
        let conf = CorosyncConf::parse(&legacy).unwrap();
        assert_eq!((conf.links(), conf.errors()), ([0].into(), vec![]));
        assert_eq!(conf.node("10.88.0.11").and_then(|node| node.get("nodeid")), Some("1"));
        assert_eq!(conf.totem_json()["interface"]["0"]["bindnetaddr"], "10.88.0.0");
        let renumbered = CorosyncConf::parse(&legacy.replace("ringnumber: 0", "ringnumber: 1")).unwrap();
        assert_eq!(
            renumbered.errors(),
            [
                "node '10.88.0.11' has 'ring0_addr', but there is no interface number 0 configured",
                "node '10.88.0.11' is missing address forinterface number 1"
            ]
        );
    }
}
