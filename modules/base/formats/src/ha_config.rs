//! The configuration of high availability below /etc/pve/ha: resources and rules as sections (PVE/SectionConfig.pm), and what is
//! wanted of them. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// A resource or a rule.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Section {
    /// `vm`, `ct`, `node-affinity` or `resource-affinity`.
    pub kind: String,
    /// Number of the guest, or name of the rule.
    pub id: String,
    /// Its settings. A comment is the text that a person wrote.
    pub values: BTreeMap<String, String>,
}

impl Section {
    /// A resource as PVE names it, such as `vm:100`.
    pub fn sid(&self) -> String {
        format!("{}:{}", self.kind, self.id)
    }

    /// A setting.
    pub fn value(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// What the manager is to do with a resource: `enabled` is the old word for `started`.
    pub fn state(&self) -> &str {
        self.value("state").filter(|state| *state != "enabled").unwrap_or("started")
    }

    /// Whether the manager takes a resource to another node when its own is lost.
    pub fn is_recovered(&self) -> bool {
        ["started", "stopped"].contains(&self.state())
    }

    /// Whether a rule is in force.
    pub fn is_enabled(&self) -> bool {
        self.value("disable").is_none_or(|word| word == "0")
    }

    /// Whether the resources of a rule about nodes may run nowhere else.
    pub fn is_strict(&self) -> bool {
        self.value("strict") == Some("1")
    }

    /// Whether a rule is about nodes that its resources avoid, or about resources that avoid each other.
    pub fn is_negative(&self) -> bool {
        self.value("affinity") == Some("negative")
    }

    /// The priority that a rule about nodes gives a node; `None` for one that it does not want.
    pub fn priority(&self, node: &str) -> Option<u32> {
        let named = self.nodes().get(node).copied();
        if self.is_negative() { named.is_none().then_some(0) } else { named }
    }

    /// What a rule in force has that this program does not know, as of a later release.
    pub fn unknown(&self) -> Option<String> {
        let keys: &[&str] = match self.kind.as_str() {
            _ if !self.is_enabled() => return None,
            "node-affinity" => &["nodes", "strict"],
            "resource-affinity" => &[],
            kind => return Some(format!("the type {kind}")),
        };
        let is_known = |key: &str, value: &str| match key {
            "affinity" => ["positive", "negative"].contains(&value),
            _ => keys.contains(&key) || ["comment", "disable", "resources"].contains(&key),
        };
        let (key, value) = self.values.iter().find(|(key, value)| !is_known(key, value))?;
        Some(format!("the setting {key} {value}"))
    }

    /// The words of a list, such as `resources` of a rule.
    pub fn list(&self, key: &str) -> Vec<&str> {
        let words = self.value(key).unwrap_or_default().split([',', ';', ' ']);
        words.map(str::trim).filter(|word| !word.is_empty()).collect()
    }

    /// Nodes of a rule, each with its priority.
    pub fn nodes(&self) -> BTreeMap<&str, u32> {
        let pair = |word| parse_node(word).unwrap_or((word, 0));
        self.list("nodes").into_iter().map(pair).collect()
    }
}

/// `pve1:2`, or `pve1` with the lowest priority.
fn parse_node(word: &str) -> Option<(&str, u32)> {
    match word.split_once(':') {
        Some((name, priority)) => Some((name, priority.parse().ok()?)),
        None => Some((word, 0)),
    }
}

/// Reads `resources.cfg` or `rules.cfg`, or another file of sections, such as `jobs.cfg`.
pub fn parse(bytes: &[u8]) -> Vec<Section> {
    sections(bytes, false)
}

/// Reads a file in which a list is a key that is repeated, such as `notifications.cfg`: its value has a line for each.
pub fn parse_with_lists(bytes: &[u8]) -> Vec<Section> {
    sections(bytes, true)
}

fn sections(bytes: &[u8], has_lists: bool) -> Vec<Section> {
    let mut sections: Vec<Section> = Vec::new();
    for line in bytes.split(|byte| *byte == b'\n') {
        let text = written(line);
        if text.trim().is_empty() || text.trim_start().starts_with('#') {
            continue;
        }
        if !text.starts_with([' ', '\t']) {
            if let Some((kind, id)) = text.split_once(':') {
                let (kind, id) = (kind.to_lowercase(), id.trim().to_owned());
                sections.push(Section { kind, id, values: BTreeMap::new() });
            }
            continue;
        }
        let Some(section) = sections.last_mut() else { continue };
        let (key, value) = text.trim().split_once([' ', '\t']).unwrap_or((text.trim(), "1"));
        let is_escaped = key == "comment" && section.kind.ends_with("affinity");
        let value = if is_escaped { unescaped(value.trim()) } else { value.trim().to_owned() };
        let earlier = section.value(key).filter(|_| has_lists).map(|earlier| format!("{earlier}\n"));
        section.values.insert(key.to_owned(), earlier.unwrap_or_default() + &value);
    }
    sections
}

/// A line as it was meant: PVE writes a comment in Latin-1 where that has all its letters, and reads what it wrote in UTF-8 as Latin-1
/// when it writes the file the next time (PVE/File.pm, `file_set_contents`).
fn written(line: &[u8]) -> String {
    let latin = |bytes: &[u8]| bytes.iter().map(|byte| char::from(*byte)).collect::<String>();
    let mut text = String::from_utf8(line.to_vec()).unwrap_or_else(|_| latin(line));
    while !text.is_ascii() {
        let bytes: Option<Vec<u8>> = text.chars().map(|letter| u8::try_from(letter).ok()).collect();
        let Some(inner) = bytes.and_then(|bytes| String::from_utf8(bytes).ok()) else { break };
        text = inner;
    }
    text
}

/// PVE/ParseUtils.pm, `decode_text`: comments of rules are URL-escaped.
fn unescaped(text: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        let code = rest.strip_prefix('%').and_then(|code| u8::from_str_radix(code.get(..2)?, 16).ok());
        let length = if code.is_some() { 3 } else { letter.len_utf8() };
        match code {
            Some(code) => bytes.push(code),
            None => bytes.extend(rest[..length].bytes()),
        }
        rest = &rest[length..];
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Sections as a person reads them, in PVE's order of settings.
pub fn render(sections: &[Section]) -> String {
    let mut text = String::new();
    for section in sections {
        let _ = writeln!(text, "{}: {}", section.kind, section.id);
        let place = |key: &str| match key {
            "comment" => 0,
            "disable" => 1,
            "strict" => 3,
            _ => 2,
        };
        let mut values: Vec<_> = section.values.iter().collect();
        values.sort_by_key(|(key, _)| (place(key), *key));
        for (key, value) in values {
            let _ = writeln!(text, "\t{key} {value}");
        }
        text.push('\n');
    }
    text
}

/// Rules by the resources that they name, for whoever asks about many.
pub struct Rules<'r>(BTreeMap<&'r str, Vec<&'r Section>>);

impl<'r> Rules<'r> {
    /// Of those that are enabled.
    pub fn of(rules: &'r [Section]) -> Self {
        let mut naming: BTreeMap<&str, Vec<&Section>> = BTreeMap::new();
        for rule in rules.iter().filter(|rule| rule.is_enabled()) {
            rule.list("resources").into_iter().for_each(|sid| naming.entry(sid).or_default().push(rule));
        }
        Self(naming)
    }

    fn naming(&self, sid: &str) -> impl Iterator<Item = &'r Section> + use<'_, 'r> {
        self.0.get(sid).into_iter().flatten().copied()
    }

    /// The resource and all that rules keep on its node, also through others.
    pub fn together(&self, sid: &str) -> BTreeSet<String> {
        let is_joining =
            |rule: &Section| rule.kind == "resource-affinity" && rule.value("affinity") == Some("positive");
        let (mut found, mut seen, mut next) = (BTreeSet::new(), BTreeSet::new(), vec![sid]);
        while let Some(one) = next.pop() {
            found.insert(one.to_owned());
            let joining =
                self.naming(one).filter(|rule| is_joining(rule) && seen.insert(std::ptr::from_ref(*rule)));
            next.extend(joining.flat_map(|rule| rule.list("resources")));
        }
        found
    }

    /// The rules about nodes that name one of these resources, each once and in their order.
    pub fn about_nodes(&self, resources: &BTreeSet<String>) -> Vec<&'r Section> {
        let all =
            resources.iter().flat_map(|sid| self.naming(sid)).filter(|rule| rule.kind == "node-affinity");
        BTreeMap::from_iter(all.map(|rule| (std::ptr::from_ref(rule), rule))).into_values().collect()
    }

    /// Whether no strict rule keeps a resource, or one that stays with it, from a node.
    pub fn may_run(&self, sid: &str, node: &str) -> bool {
        self.about_nodes(&self.together(sid))
            .iter()
            .all(|rule| !rule.is_strict() || rule.priority(node).is_some())
    }
}

/// The nodes among which the manager chooses for a resource (PVE/HA/Rules/NodeAffinity.pm, `get_node_affinity`): those of the highest
/// priority that are up. One that no rule names has the lowest, where the rule is not strict.
pub fn choice<'n>(rules: &[Section], sid: &str, up: &[&'n str]) -> Vec<&'n str> {
    let rules = Rules::of(rules);
    let rule = rules.about_nodes(&rules.together(sid)).first().copied();
    let priority = |name: &str| rule?.priority(name);
    let allowed: Vec<&str> = up.iter().copied().filter(|name| rules.may_run(sid, name)).collect();
    let highest = allowed.iter().map(|name| priority(name)).max().flatten();
    allowed.into_iter().filter(|name| priority(name) == highest).collect()
}

/// Groups of nodes as rules: what Proxmox VE makes of them as soon as all nodes have version 9 (PVE/HA/Groups.pm).
pub fn rules_of_groups(groups: &[Section], resources: &[Section]) -> Vec<Section> {
    let rule = |group: &Section| {
        let members = resources.iter().filter(|resource| resource.value("group") == Some(&group.id));
        let members: Vec<String> = members.map(Section::sid).collect();
        let strict = if group.value("restricted").is_some_and(|word| word != "0") { "1" } else { "0" };
        let values = [
            ("nodes", group.value("nodes").unwrap_or_default().to_owned()),
            ("resources", members.join(",")),
            ("strict", strict.to_owned()),
        ];
        Section {
            kind: "node-affinity".to_owned(),
            id: group.id.clone(),
            values: values.into_iter().map(|(key, value)| (key.to_owned(), value)).collect(),
        }
    };
    groups.iter().map(rule).collect()
}

fn about_resources(rules: &[Section]) -> impl Iterator<Item = &Section> {
    rules.iter().filter(|rule| rule.kind == "resource-affinity" && rule.is_enabled())
}

/// Resources that must not be on one node with a resource.
pub fn apart<'r>(rules: &'r [Section], sid: &str) -> BTreeSet<&'r str> {
    let negative = about_resources(rules).filter(|rule| rule.is_negative());
    let named = negative.map(|rule| rule.list("resources")).filter(|list| list.contains(&sid));
    named.flatten().filter(|other| *other != sid).collect()
}

/// A resource that somebody wants. What is `None` stays as it is.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct WantedResource {
    /// Such as `vm:100` or `ct:101`.
    pub name: String,
    /// `started`, `stopped`, `disabled`, `ignored`, or `absent`: high availability does not know it.
    pub state: Option<String>,
    /// Starts that may fail on a node.
    pub max_restart: Option<u32>,
    /// Nodes that are tried then.
    pub max_relocate: Option<u32>,
    /// Whether it goes back to a node that it prefers.
    pub failback: Option<bool>,
    /// A text of the user's.
    pub comment: Option<String>,
}

/// States of a resource, and of one that is not to be.
const STATES: [&str; 5] = ["started", "stopped", "disabled", "ignored", "absent"];

impl WantedResource {
    /// As a person writes it: its name, or a mapping.
    pub fn read(written: &Value) -> anyhow::Result<Self> {
        let wanted = match written.as_str() {
            Some(name) => Self { name: name.to_owned(), ..Self::default() },
            None => serde_json::from_value(written.clone())
                .with_context(|| format!("no resource of high availability: {written}"))?,
        };
        let name = &wanted.name;
        let number = name.strip_prefix("vm:").or(name.strip_prefix("ct:")).unwrap_or_default();
        let is_number = number.len() > 1 && number.bytes().all(|byte| byte.is_ascii_digit());
        ensure!(
            is_number && !number.starts_with('0'),
            "{name:?} is not a resource: write vm:100 for a virtual machine, ct:101 for a container"
        );
        let state = wanted.state.as_deref().unwrap_or("started");
        ensure!(
            STATES.contains(&state),
            "{name}: there is no state {state:?}: it is one of {}",
            STATES.join(", ")
        );
        check_comment(name, wanted.comment.as_deref())?;
        Ok(wanted)
    }

    /// Whether high availability is not to know it.
    pub fn is_absent(&self) -> bool {
        self.state.as_deref() == Some("absent")
    }
}

/// PVE keeps a comment on one line.
fn check_comment(name: &str, comment: Option<&str>) -> anyhow::Result<()> {
    let comment = comment.unwrap_or_default();
    ensure!(!comment.contains(['\n', '\r']), "{name}: a comment has one line");
    ensure!(comment.chars().count() <= 4096, "{name}: a comment has 4096 characters at most");
    Ok(())
}

/// A rule that somebody wants.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct WantedRule {
    /// Its name.
    pub name: String,
    /// Resources that it is about.
    pub resources: Vec<String>,
    /// Nodes on which they are to run, as in `pve1:2`: the highest priority that is there is taken.
    pub nodes: Vec<String>,
    /// Whether they may run nowhere else.
    pub strict: bool,
    /// `positive`: on one node; `negative`: each on its own. With nodes, `negative` makes them those to avoid.
    pub affinity: Option<String>,
    /// A text of the user's.
    pub comment: Option<String>,
    /// `present` or `absent`.
    pub state: String,
}

impl WantedRule {
    /// Whether it is not to be.
    pub fn is_absent(&self) -> bool {
        self.state == "absent"
    }

    /// Whether it names nodes to avoid.
    pub fn is_avoiding(&self) -> bool {
        !self.nodes.is_empty() && self.affinity.as_deref() == Some("negative")
    }

    /// What is wrong with it as it is written.
    pub fn check(&self) -> anyhow::Result<()> {
        let name = &self.name;
        let is_word = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
        // PVE/JSONSchema.pm, `pve_verify_configid`.
        ensure!(
            name.len() > 1
                && name.starts_with(|letter: char| letter.is_ascii_alphabetic())
                && name.chars().all(is_word),
            "{name:?} is not a valid rule name: a name begins with a letter and has letters, digits, - and _ only"
        );
        if self.is_absent() {
            return Ok(());
        }
        ensure!(!self.resources.is_empty(), "rule {name} names no resources");
        for resource in &self.resources {
            WantedResource::read(&Value::from(resource.as_str())).with_context(|| format!("rule {name}"))?;
        }
        ensure!(
            !self.nodes.is_empty() || self.affinity.is_some(),
            "rule {name} needs either nodes, on which its resources should run, or affinity, which keeps them together or apart"
        );
        ensure!(!self.strict || !self.nodes.is_empty(), "rule {name}: only a rule about nodes can be strict");
        for node in &self.nodes {
            ensure!(
                !(self.is_avoiding() && node.contains(':')),
                "rule {name}: nodes to avoid have no priorities, but it has {node:?}"
            );
            ensure!(
                parse_node(node).is_some(),
                "rule {name}: {node:?} is not a node with a priority: write it as node1:2"
            );
        }
        check_comment(&format!("rule {name}"), self.comment.as_deref())
    }

    /// As PVE keeps it.
    pub fn section(&self) -> Section {
        let resources: BTreeSet<&str> = self.resources.iter().map(String::as_str).collect();
        let resources = resources.into_iter().collect::<Vec<_>>().join(",");
        let mut values = BTreeMap::from([("resources".to_owned(), resources)]);
        let kind = match &self.affinity {
            Some(affinity) if self.nodes.is_empty() => {
                values.insert("affinity".to_owned(), affinity.clone());
                "resource-affinity"
            }
            _ => {
                if self.is_avoiding() {
                    values.insert("affinity".to_owned(), "negative".to_owned());
                }
                let nodes: BTreeMap<&str, u32> =
                    self.nodes.iter().filter_map(|node| parse_node(node)).collect();
                let nodes = nodes.into_iter().map(|(name, priority)| match priority {
                    0 => name.to_owned(),
                    _ => format!("{name}:{priority}"),
                });
                values.insert("nodes".to_owned(), nodes.collect::<Vec<_>>().join(","));
                if self.strict {
                    values.insert("strict".to_owned(), "1".to_owned());
                }
                "node-affinity"
            }
        };
        Section { kind: kind.to_owned(), id: self.name.clone(), values }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_manager_chooses_among_the_nodes_of_the_highest_priority() {
        let rule = "node-affinity: one\n\tnodes pve1:2,pve2:2,pve3\n\tresources vm:100\n";
        let (loose, strict) = (parse(rule.as_bytes()), parse(format!("{rule}\tstrict 1\n").as_bytes()));
        assert_eq!(choice(&loose, "vm:100", &["pve1", "pve2", "pve3", "pve4"]), ["pve1", "pve2"]);
        assert_eq!(choice(&loose, "vm:100", &["pve3", "pve4"]), ["pve3"]);
        assert_eq!(choice(&loose, "vm:100", &["pve4", "pve5"]), ["pve4", "pve5"]);
        assert!(choice(&strict, "vm:100", &["pve4"]).is_empty());
        assert_eq!(choice(&strict, "vm:7", &["pve1", "pve4"]), ["pve1", "pve4"]);
    }

    #[test]
    fn a_negative_rule_about_nodes_names_those_to_avoid() {
        let rule = "node-affinity: one\n\taffinity negative\n\tnodes pve1\n\tresources vm:100,vm:101\n";
        let (loose, strict) = (parse(rule.as_bytes()), parse(format!("{rule}\tstrict 1\n").as_bytes()));
        assert_eq!(choice(&loose, "vm:100", &["pve1", "pve2", "pve3"]), ["pve2", "pve3"]);
        assert_eq!(choice(&loose, "vm:100", &["pve1"]), ["pve1"]);
        assert!(
            !Rules::of(&strict).may_run("vm:100", "pve1") && Rules::of(&strict).may_run("vm:100", "pve2")
        );
        assert!(apart(&loose, "vm:100").is_empty());
        assert_eq!(
            Rules::of(&parse(rule.replace("negative", "positive").as_bytes())).together("vm:100").len(),
            1
        );
    }

    #[test]
    fn a_rule_of_a_later_release_is_not_guessed_at() {
        let unknown = |text: &str| parse(text.as_bytes())[0].unknown();
        assert_eq!(unknown("node-affinity: a\n\taffinity negative\n\tnodes pve1\n\tstrict 1\n"), None);
        assert_eq!(unknown("rack-affinity: a\n").unwrap(), "the type rack-affinity");
        assert_eq!(unknown("resource-affinity: a\n\tstrict 0\n").unwrap(), "the setting strict 0");
        assert_eq!(unknown("rack-affinity: a\n\tdisable\n"), None);
    }

    #[test]
    fn what_pve_writes_is_read() {
        // pve-ha-manager 5.2.0
        let text = "node-affinity: prefer-pve1\n\tcomment near%3A the %C3%BCbrige\n\tdisable\n\tnodes pve1:2,pve2:1\n\tresources ct:100\n\n";
        let rules = parse(text.as_bytes());
        assert_eq!(rules[0].value("comment"), Some("near: the übrige"));
        assert_eq!(rules[0].nodes(), BTreeMap::from([("pve1", 2), ("pve2", 1)]));
        assert!(!rules[0].is_enabled());
        let resources = parse(b"ct: 100\n\tcomment hello\n\tmax_restart 2\n\tstate enabled\n\nvm: 7\n\n");
        assert_eq!((resources[0].sid().as_str(), resources[0].state()), ("ct:100", "started"));
        assert_eq!(render(&resources[..1]), "ct: 100\n\tcomment hello\n\tmax_restart 2\n\tstate enabled\n\n");
        assert!(resources[1].is_recovered() && resources[1].values.is_empty());
    }

    #[test]
    fn a_comment_is_what_its_author_wrote_however_pve_kept_it() {
        let comment = |bytes: &[u8]| {
            let text = [b"vm: 100\n\tcomment ", bytes, b"\n"].concat();
            parse(&text)[0].value("comment").unwrap().to_owned()
        };
        assert_eq!(comment(b"f\xfcr"), "für");
        assert_eq!(comment("für – uns".as_bytes()), "für – uns");
        // Written once more, beside another comment that needs UTF-8.
        assert_eq!(comment(b"f\xc3\x83\xc2\xbcr"), "für");
        assert_eq!(comment(b"100 % of a: b"), "100 % of a: b");
    }

    #[test]
    fn strict_rules_hold_for_all_that_stay_together() {
        let text = "node-affinity: a\n\tnodes pve1,pve2:1\n\tresources vm:100\n\tstrict 1\n\n\
                    resource-affinity: b\n\taffinity positive\n\tresources vm:100,vm:101\n\n\
                    node-affinity: c\n\tdisable\n\tnodes pve3\n\tresources vm:102\n\tstrict 1\n\n\
                    node-affinity: d\n\tnodes pve3\n\tresources vm:102\n\n";
        let rules = parse(text.as_bytes());
        assert!(Rules::of(&rules).may_run("vm:100", "pve2") && !Rules::of(&rules).may_run("vm:100", "pve3"));
        assert!(!Rules::of(&rules).may_run("vm:101", "pve3"));
        assert!(Rules::of(&rules).may_run("vm:102", "pve1"));
    }

    #[test]
    fn a_group_of_version_8_holds_as_a_rule() {
        let groups = parse(b"group: san\n\tnodes pve1,pve2:1\n\trestricted 1\n\ngroup: any\n\tnodes pve1\n");
        let resources = parse(b"vm: 100\n\tgroup san\n\nvm: 101\n\tgroup any\n\nct: 102\n");
        let rules = rules_of_groups(&groups, &resources);
        assert!(Rules::of(&rules).may_run("vm:100", "pve2") && !Rules::of(&rules).may_run("vm:100", "pve3"));
        assert!(Rules::of(&rules).may_run("vm:101", "pve3") && Rules::of(&rules).may_run("ct:102", "pve3"));
    }

    #[test]
    fn a_resource_is_a_name_or_a_mapping() {
        let read = |value: Value| WantedResource::read(&value);
        assert_eq!(read(json!("vm:100")).unwrap().name, "vm:100");
        let wanted = read(json!({"name": "ct:101", "state": "stopped", "comment": "a\tb: c"})).unwrap();
        assert_eq!((wanted.state.as_deref(), wanted.comment.as_deref()), (Some("stopped"), Some("a\tb: c")));
        for wrong in [
            json!("100"),
            json!("vm:1x"),
            json!("xy:100"),
            json!(100),
            json!({"name": "vm:100", "state": "present"}),
            json!({"name": "vm:100", "max_restarts": 1}),
            json!({"name": "vm:100", "comment": "a\nb"}),
        ] {
            assert!(read(wrong.clone()).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_rule_is_about_nodes_or_about_resources() {
        let rule = |value: Value| serde_json::from_value::<WantedRule>(value).unwrap();
        let near =
            rule(json!({"name": "near", "resources": ["vm:101", "vm:100"], "nodes": ["pve2:0", "pve1:2"]}));
        near.check().unwrap();
        assert_eq!(
            render(&[near.section()]),
            "node-affinity: near\n\tnodes pve1:2,pve2\n\tresources vm:100,vm:101\n\n"
        );
        let apart = json!({"name": "apart", "resources": ["vm:100", "vm:101"], "affinity": "negative"});
        assert_eq!(rule(apart.clone()).section().kind, "resource-affinity");
        let away =
            rule(json!({"name": "away", "resources": ["vm:100"], "nodes": ["pve1"], "affinity": "negative"}));
        away.check().unwrap();
        assert_eq!(
            render(&[away.section()]),
            "node-affinity: away\n\taffinity negative\n\tnodes pve1\n\tresources vm:100\n\n"
        );
        for (key, wrong) in [
            ("name", json!("1st")),
            ("resources", json!([])),
            ("resources", json!(["100"])),
            ("nodes", json!(["pve1:2"])),
            ("affinity", json!(null)),
            ("strict", json!(true)),
        ] {
            let mut spoilt = apart.clone();
            spoilt[key] = wrong;
            assert!(rule(spoilt.clone()).check().is_err(), "{spoilt}");
        }
        assert!(rule(json!({"name": "gone", "state": "absent"})).check().is_ok());
    }
}
