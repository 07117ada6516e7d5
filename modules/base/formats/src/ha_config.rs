//! The HA configuration in /etc/pve/ha: resources, rules and groups, and their desired state.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use anyhow::{Context, ensure};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::section_file::{self, Dialect, SectionFile};
use crate::{encoding, list};

/// The boolean settings of resources, rules and groups.
const FLAGS: [&str; 6] = ["auto-rebalance", "disable", "failback", "nofailback", "restricted", "strict"];

/// An HA resource, rule or group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Section {
    /// `vm`, `ct`, `node-affinity` or `resource-affinity`.
    pub kind: String,
    /// The guest ID or the rule name.
    pub id: String,
    /// The settings. Booleans are `1` or `0`, and comments are decoded to the text that the user entered.
    pub values: BTreeMap<String, String>,
}

impl Section {
    /// Returns the resource ID as Proxmox VE writes it, such as `vm:100`.
    pub fn sid(&self) -> String {
        format!("{}:{}", self.kind, self.id)
    }

    /// Returns the value of a setting.
    pub fn value(&self, key: &str) -> Option<&str> {
        self.values.get(key).map(String::as_str)
    }

    /// Returns the value of a boolean setting.
    pub fn flag(&self, key: &str) -> Option<bool> {
        crate::boolean::parse(self.value(key)?)
    }

    /// Returns the requested state of a resource. `enabled` is a legacy alias for `started`.
    pub fn state(&self) -> &str {
        self.value("state").filter(|state| *state != "enabled").unwrap_or("started")
    }

    /// Returns whether the HA manager recovers the resource on another node if its node fails.
    pub fn is_recoverable(&self) -> bool {
        ["started", "stopped"].contains(&self.state())
    }

    /// Returns whether the rule is enabled.
    pub fn is_enabled(&self) -> bool {
        self.flag("disable") != Some(true)
    }

    /// Returns whether a node affinity rule restricts its resources to the nodes that it selects.
    pub fn is_strict(&self) -> bool {
        self.flag("strict") == Some(true)
    }

    /// Returns whether the rule is negative: its resources avoid either the listed nodes or each other.
    pub fn is_negative(&self) -> bool {
        self.value("affinity") == Some("negative")
    }

    /// Returns the priority that a node affinity rule gives to `node`, or `None` if the rule does not select that node.
    pub fn priority(&self, node: &str) -> Option<u32> {
        let listed = self.nodes().get(node).copied();
        if self.is_negative() { listed.is_none().then_some(0) } else { listed }
    }

    /// Describes the first unrecognised type or setting of an enabled rule, which may come from a later release.
    pub fn unrecognised(&self) -> Option<String> {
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

    /// Splits a list-valued setting, such as the `resources` of a rule, into its items.
    pub fn list(&self, key: &str) -> Vec<&str> {
        list::items(self.value(key).unwrap_or_default()).collect()
    }

    /// Returns the nodes of a rule with their priorities.
    pub fn nodes(&self) -> BTreeMap<&str, u32> {
        let with_priority = |item| parse_node(item).unwrap_or((item, 0));
        self.list("nodes").into_iter().map(with_priority).collect()
    }
}

/// Parses a node with a priority, such as `pve1:2`. A bare name has the lowest priority.
fn parse_node(item: &str) -> Option<(&str, u32)> {
    match item.split_once(':') {
        Some((name, priority)) => Some((name, priority.parse().ok()?)),
        None => Some((item, 0)),
    }
}

/// Parses `resources.cfg`.
pub fn resources(bytes: &[u8]) -> Vec<Section> {
    SectionFile::from_bytes(Dialect::HaResources, bytes).into_sections().map(interpret).collect()
}

/// Parses `rules.cfg` or `groups.cfg`.
pub fn rules(bytes: &[u8]) -> Vec<Section> {
    SectionFile::from_bytes(Dialect::HaRules, bytes).into_sections().map(interpret).collect()
}

fn interpret(section: section_file::Section) -> Section {
    let setting = |(key, value): (String, String)| {
        let value = match key.as_str() {
            flag if FLAGS.contains(&flag) => u8::from(section.flag(flag)?).to_string(),
            "comment" => {
                let comment = decode_comment(&encoding::encode(section.value(&key)?));
                if section.kind.ends_with("affinity") { percent_decode(&comment) } else { comment }
            }

            "affinity" | "group" | "max_relocate" | "max_restart" | "nodes" | "resources" | "state" => {
                section.value(&key)?.to_owned()
            }
            // A later release may add booleans, so an unknown key without a value is kept.
            _ => value,
        };
        Some((key, value))
    };
    let values = section.to_map().into_iter().filter_map(setting).collect();
    Section { kind: section.kind, id: section.id, values }
}

/// Decodes a comment to the text that was originally entered. Proxmox VE writes a comment in Latin-1 if all its characters
/// fit, and otherwise in UTF-8. The next time it rewrites the file, it misreads that UTF-8 as Latin-1 (PVE/File.pm,
/// `file_set_contents`).
fn decode_comment(stored: &[u8]) -> String {
    let from_latin1 = |bytes: &[u8]| bytes.iter().map(|byte| char::from(*byte)).collect::<String>();
    let mut text = String::from_utf8(stored.to_vec()).unwrap_or_else(|_| from_latin1(stored));
    while !text.is_ascii() {
        let bytes: Option<Vec<u8>> = text.chars().map(|character| u8::try_from(character).ok()).collect();
        let Some(inner) = bytes.and_then(|bytes| String::from_utf8(bytes).ok()) else { break };
        text = inner;
    }
    text
}

/// Decodes the URL escapes in a rule's comment (PVE/ParseUtils.pm, `decode_text`).
fn percent_decode(text: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = text;
    while let Some(character) = rest.chars().next() {
        let code = rest.strip_prefix('%').and_then(|code| u8::from_str_radix(code.get(..2)?, 16).ok());
        let length = if code.is_some() { 3 } else { character.len_utf8() };
        match code {
            Some(code) => bytes.push(code),
            None => bytes.extend(rest[..length].bytes()),
        }
        rest = &rest[length..];
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Formats sections for display, with the settings in the order that Proxmox VE uses.
pub fn render(sections: &[Section]) -> String {
    let mut text = String::new();
    for section in sections {
        let _ = writeln!(text, "{}: {}", section.kind, section.id);
        let rank = |key: &str| match key {
            "comment" => 0,
            "disable" => 1,
            "strict" => 3,
            _ => 2,
        };
        let mut values: Vec<_> = section.values.iter().collect();
        values.sort_by_key(|(key, _)| (rank(key), *key));
        for (key, value) in values {
            let _ = writeln!(text, "\t{key} {value}");
        }
        text.push('\n');
    }
    text
}

/// An index of rules by resource, for callers that look up many resources.
pub struct RuleIndex<'r>(BTreeMap<&'r str, Vec<&'r Section>>);

impl<'r> RuleIndex<'r> {
    /// Indexes the enabled rules.
    pub fn new(rules: &'r [Section]) -> Self {
        let mut by_resource: BTreeMap<&str, Vec<&Section>> = BTreeMap::new();
        for rule in rules.iter().filter(|rule| rule.is_enabled()) {
            rule.list("resources").into_iter().for_each(|sid| by_resource.entry(sid).or_default().push(rule));
        }
        Self(by_resource)
    }

    fn for_resource(&self, sid: &str) -> impl Iterator<Item = &'r Section> + use<'_, 'r> {
        self.0.get(sid).into_iter().flatten().copied()
    }

    /// Returns the resource and all resources that the rules keep on the same node, directly or transitively.
    pub fn colocated(&self, sid: &str) -> BTreeSet<String> {
        let is_colocating =
            |rule: &Section| rule.kind == "resource-affinity" && rule.value("affinity") == Some("positive");
        let (mut colocated, mut seen, mut queue) = (BTreeSet::new(), BTreeSet::new(), vec![sid]);
        while let Some(resource) = queue.pop() {
            colocated.insert(resource.to_owned());
            let colocating = self
                .for_resource(resource)
                .filter(|rule| is_colocating(rule) && seen.insert(std::ptr::from_ref(*rule)));
            queue.extend(colocating.flat_map(|rule| rule.list("resources")));
        }
        colocated
    }

    /// Returns the node affinity rules that apply to any of `resources`, without duplicates and in their original
    /// order.
    pub fn node_affinity_rules(&self, resources: &BTreeSet<String>) -> Vec<&'r Section> {
        let matching = resources
            .iter()
            .flat_map(|sid| self.for_resource(sid))
            .filter(|rule| rule.kind == "node-affinity");
        matching
            .map(|rule| (std::ptr::from_ref(rule), rule))
            .collect::<BTreeMap<_, _>>()
            .into_values()
            .collect()
    }

    /// Returns whether the strict rules allow the resource, and every resource colocated with it, to run on `node`.
    pub fn may_run(&self, sid: &str, node: &str) -> bool {
        self.strict_rules(sid).iter().all(|rule| rule.priority(node).is_some())
    }

    /// Returns the rules that restrict the resource, or a resource that is colocated with it, to their nodes.
    pub fn strict_rules(&self, sid: &str) -> Vec<&'r Section> {
        let mut rules = self.node_affinity_rules(&self.colocated(sid));
        rules.retain(|rule| rule.is_strict());
        rules
    }

    /// Returns the nodes on which the HA manager may place a resource: the online nodes with the highest priority
    /// (PVE/HA/Rules/NodeAffinity.pm, `get_node_affinity`). If the rule is not strict, nodes that it does not list have
    /// the lowest priority.
    pub fn candidate_nodes<'n>(&self, sid: &str, online: &[&'n str]) -> Vec<&'n str> {
        let rule = self.node_affinity_rules(&self.colocated(sid)).first().copied();
        let priority = |name: &str| rule?.priority(name);
        let allowed: Vec<&str> = online.iter().copied().filter(|name| self.may_run(sid, name)).collect();
        let highest = allowed.iter().map(|name| priority(name)).max().flatten();
        allowed.into_iter().filter(|name| priority(name) == highest).collect()
    }
}

/// Converts HA groups to rules, as Proxmox VE does once all nodes run version 9 (PVE/HA/Groups.pm).
pub fn groups_to_rules(groups: &[Section], resources: &[Section]) -> Vec<Section> {
    let rule = |group: &Section| {
        let members = resources.iter().filter(|resource| resource.value("group") == Some(&group.id));
        let members: Vec<String> = members.map(Section::sid).collect();
        let strict = if group.flag("restricted") == Some(true) { "1" } else { "0" };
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

fn resource_affinity_rules(rules: &[Section]) -> impl Iterator<Item = &Section> {
    rules.iter().filter(|rule| rule.kind == "resource-affinity" && rule.is_enabled())
}

/// Returns the resources that must not run on the same node as `sid`.
pub fn separated_from<'r>(rules: &'r [Section], sid: &str) -> BTreeSet<&'r str> {
    let negative = resource_affinity_rules(rules).filter(|rule| rule.is_negative());
    let lists = negative.map(|rule| rule.list("resources")).filter(|list| list.contains(&sid));
    lists.flatten().filter(|other| *other != sid).collect()
}

/// The desired state of an HA resource. Settings that are `None` remain unchanged.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default, deny_unknown_fields)]
pub struct DesiredResource {
    /// The resource ID, such as `vm:100` or `ct:101`.
    pub name: String,
    /// `started`, `stopped`, `disabled` or `ignored`, or `absent` if HA should not manage the guest.
    pub state: Option<String>,
    /// The number of times a failed start is retried on the same node.
    pub max_restart: Option<u32>,
    /// The number of other nodes to try after that.
    pub max_relocate: Option<u32>,
    /// Whether the resource moves back to a preferred node.
    pub failback: Option<bool>,
    /// A free-text comment.
    pub comment: Option<String>,
}

/// The valid states of a resource, including `absent`.
const STATES: [&str; 5] = ["started", "stopped", "disabled", "ignored", "absent"];

impl DesiredResource {
    /// Parses and validates the user's input, which is either a resource ID or a mapping.
    pub fn parse(input: &Value) -> anyhow::Result<Self> {
        let desired = match input.as_str() {
            Some(name) => Self { name: name.to_owned(), ..Self::default() },
            None => serde_json::from_value(input.clone())
                .with_context(|| format!("invalid HA resource: {input}"))?,
        };
        let name = &desired.name;
        let number = name.strip_prefix("vm:").or(name.strip_prefix("ct:")).unwrap_or_default();
        let is_number = number.len() > 1 && number.bytes().all(|byte| byte.is_ascii_digit());
        ensure!(
            is_number && !number.starts_with('0'),
            "{name:?} is not a resource ID: use the form vm:100 for a virtual machine or ct:101 for a container"
        );
        let state = desired.state.as_deref().unwrap_or("started");
        ensure!(STATES.contains(&state), "{name}: invalid state {state:?}: use one of {}", STATES.join(", "));
        check_comment(name, desired.comment.as_deref())?;
        Ok(desired)
    }

    /// Returns whether the resource should be removed from HA.
    pub fn is_absent(&self) -> bool {
        self.state.as_deref() == Some("absent")
    }
}

/// Validates a comment, which Proxmox VE stores on a single line.
fn check_comment(name: &str, comment: Option<&str>) -> anyhow::Result<()> {
    let comment = comment.unwrap_or_default();
    ensure!(!comment.contains(['\n', '\r']), "{name}: the comment must be a single line");
    ensure!(comment.chars().count() <= 4096, "{name}: the comment must not be longer than 4096 characters");
    Ok(())
}

/// The desired state of an HA rule.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct DesiredRule {
    /// The rule name.
    pub name: String,
    /// The resources that the rule applies to.
    pub resources: Vec<String>,
    /// The nodes on which the resources should run, such as `pve1:2`. The available node with the highest priority is
    /// preferred.
    pub nodes: Vec<String>,
    /// Whether the resources are restricted to the nodes that the rule selects.
    pub strict: bool,
    /// `positive` keeps the resources on the same node, and `negative` keeps them on separate nodes. Combined with
    /// `nodes`, `negative` means that those nodes are avoided.
    pub affinity: Option<String>,
    /// A free-text comment.
    pub comment: Option<String>,
    /// `present` or `absent`.
    pub state: String,
}

impl DesiredRule {
    /// Returns whether the rule should be removed.
    pub fn is_absent(&self) -> bool {
        self.state == "absent"
    }

    /// Returns whether the rule lists nodes to avoid.
    pub fn avoids_nodes(&self) -> bool {
        !self.nodes.is_empty() && self.affinity.as_deref() == Some("negative")
    }

    /// Validates the rule on its own, without regard to the cluster.
    pub fn validate(&self) -> anyhow::Result<()> {
        let name = &self.name;
        let is_allowed = |character: char| character.is_ascii_alphanumeric() || "-_".contains(character);
        // PVE/JSONSchema.pm, `pve_verify_configid`.
        ensure!(
            name.len() > 1
                && name.starts_with(|character: char| character.is_ascii_alphabetic())
                && name.chars().all(is_allowed),
            "{name:?} is not a valid rule name: use at least two characters (letters, digits, \"-\" or \"_\"), \
             starting with a letter"
        );
        if self.is_absent() {
            return Ok(());
        }
        ensure!(!self.resources.is_empty(), "rule {name} does not list any resources");
        for resource in &self.resources {
            DesiredResource::parse(&Value::from(resource.as_str()))
                .with_context(|| format!("rule {name}"))?;
        }
        ensure!(
            !self.nodes.is_empty() || self.affinity.is_some(),
            "rule {name} requires either the option \"nodes\", to specify where its resources run, or \"affinity\", \
             to keep them together or apart"
        );
        ensure!(
            !self.strict || !self.nodes.is_empty(),
            "rule {name}: the option \"strict\" can only be used together with \"nodes\""
        );
        for node in &self.nodes {
            ensure!(
                !(self.avoids_nodes() && node.contains(':')),
                "rule {name}: nodes to avoid cannot have a priority, but {node:?} has one"
            );
            ensure!(
                parse_node(node).is_some(),
                "rule {name}: {node:?} has an invalid priority: use the form node1:2"
            );
        }
        check_comment(&format!("rule {name}"), self.comment.as_deref())
    }

    /// Converts the rule to the section that Proxmox VE stores.
    pub fn to_section(&self) -> Section {
        let resources: BTreeSet<&str> = self.resources.iter().map(String::as_str).collect();
        let resources = resources.into_iter().collect::<Vec<_>>().join(",");
        let mut values = BTreeMap::from([("resources".to_owned(), resources)]);
        let kind = match &self.affinity {
            Some(affinity) if self.nodes.is_empty() => {
                values.insert("affinity".to_owned(), affinity.clone());
                "resource-affinity"
            }
            _ => {
                if self.avoids_nodes() {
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

    fn candidate_nodes<'n>(rules: &[Section], sid: &str, online: &[&'n str]) -> Vec<&'n str> {
        RuleIndex::new(rules).candidate_nodes(sid, online)
    }

    #[test]
    fn candidates_are_the_online_nodes_with_the_highest_priority() {
        let rule = "node-affinity: one\n\tnodes pve1:2,pve2:2,pve3\n\tresources vm:100\n";
        let (non_strict, strict) =
            (super::rules(rule.as_bytes()), super::rules(format!("{rule}\tstrict 1\n").as_bytes()));
        assert_eq!(
            candidate_nodes(&non_strict, "vm:100", &["pve1", "pve2", "pve3", "pve4"]),
            ["pve1", "pve2"]
        );
        assert_eq!(candidate_nodes(&non_strict, "vm:100", &["pve3", "pve4"]), ["pve3"]);
        assert_eq!(candidate_nodes(&non_strict, "vm:100", &["pve4", "pve5"]), ["pve4", "pve5"]);
        assert!(candidate_nodes(&strict, "vm:100", &["pve4"]).is_empty());
        assert_eq!(candidate_nodes(&strict, "vm:7", &["pve1", "pve4"]), ["pve1", "pve4"]);
    }

    #[test]
    fn negative_node_affinity_lists_the_nodes_to_avoid() {
        let rule = "node-affinity: one\n\taffinity negative\n\tnodes pve1\n\tresources vm:100,vm:101\n";
        let (non_strict, strict) =
            (super::rules(rule.as_bytes()), super::rules(format!("{rule}\tstrict 1\n").as_bytes()));
        assert_eq!(candidate_nodes(&non_strict, "vm:100", &["pve1", "pve2", "pve3"]), ["pve2", "pve3"]);
        assert_eq!(candidate_nodes(&non_strict, "vm:100", &["pve1"]), ["pve1"]);
        assert!(
            !RuleIndex::new(&strict).may_run("vm:100", "pve1")
                && RuleIndex::new(&strict).may_run("vm:100", "pve2")
        );
        assert!(separated_from(&non_strict, "vm:100").is_empty());
        assert_eq!(
            RuleIndex::new(&super::rules(rule.replace("negative", "positive").as_bytes()))
                .colocated("vm:100")
                .len(),
            1
        );
    }

    #[test]
    fn unrecognised_rule_types_and_settings_are_reported() {
        let unknown = |text: &str| super::rules(text.as_bytes())[0].unrecognised();
        assert_eq!(unknown("node-affinity: ra\n\taffinity negative\n\tnodes pve1\n\tstrict 1\n"), None);
        assert_eq!(unknown("rack-affinity: ra\n").unwrap(), "the type rack-affinity");
        assert_eq!(unknown("resource-affinity: ra\n\tstrict 0\n").unwrap(), "the setting strict 0");
        assert_eq!(unknown("rack-affinity: ra\n\tdisable\n"), None);
    }

    #[test]
    fn files_written_by_proxmox_ve_are_parsed() {
        // As written by pve-ha-manager 5.2.0.
        let text = "node-affinity: prefer-pve1\n\tcomment near%3A the %C3%BCbrige\n\tdisable\n\tnodes pve1:2,pve2:1\n\tresources ct:100\n\n";
        let rules = super::rules(text.as_bytes());
        assert_eq!(rules[0].value("comment"), Some("near: the übrige"));
        assert_eq!(rules[0].nodes(), BTreeMap::from([("pve1", 2), ("pve2", 1)]));
        assert!(!rules[0].is_enabled());
        let resources =
            resources(b"ct: 100\n\tcomment hello\n\tmax_restart 2\n\tstate enabled\n\nvm: 107\n\n");
        assert_eq!((resources[0].sid().as_str(), resources[0].state()), ("ct:100", "started"));
        assert_eq!(render(&resources[..1]), "ct: 100\n\tcomment hello\n\tmax_restart 2\n\tstate enabled\n\n");
        assert!(resources[1].is_recoverable() && resources[1].values.is_empty());
    }

    #[test]
    fn comment_is_restored_regardless_of_its_stored_encoding() {
        let comment = |bytes: &[u8]| {
            let text = [b"vm: 100\n\tcomment ", bytes, b"\n"].concat();
            resources(&text)[0].value("comment").unwrap().to_owned()
        };
        assert_eq!(comment(b"f\xfcr"), "für");
        assert_eq!(comment("für – uns".as_bytes()), "für – uns");
        // The file was rewritten while another comment required UTF-8, so this comment is encoded twice.
        assert_eq!(comment(b"f\xc3\x83\xc2\xbcr"), "für");
        assert_eq!(comment(b"100 % of a: b"), "100 % of a: b");
    }

    #[test]
    fn strict_rules_apply_to_all_colocated_resources() {
        let text = "node-affinity: ra\n\tnodes pve1,pve2:1\n\tresources vm:100\n\tstrict 1\n\n\
                    resource-affinity: rb\n\taffinity positive\n\tresources vm:100,vm:101\n\n\
                    node-affinity: rc\n\tdisable\n\tnodes pve3\n\tresources vm:102\n\tstrict 1\n\n\
                    node-affinity: rd\n\tnodes pve3\n\tresources vm:102\n\n";
        let rules = super::rules(text.as_bytes());
        assert!(
            RuleIndex::new(&rules).may_run("vm:100", "pve2")
                && !RuleIndex::new(&rules).may_run("vm:100", "pve3")
        );
        assert!(!RuleIndex::new(&rules).may_run("vm:101", "pve3"));
        assert!(RuleIndex::new(&rules).may_run("vm:102", "pve1"));
    }

    #[test]
    fn version_8_groups_are_applied_as_rules() {
        let groups =
            super::rules(b"group: san\n\tnodes pve1,pve2:1\n\trestricted 1\n\ngroup: any\n\tnodes pve1\n");
        let resources = resources(b"vm: 100\n\tgroup san\n\nvm: 101\n\tgroup any\n\nct: 102\n");
        let rules = groups_to_rules(&groups, &resources);
        assert!(
            RuleIndex::new(&rules).may_run("vm:100", "pve2")
                && !RuleIndex::new(&rules).may_run("vm:100", "pve3")
        );
        assert!(
            RuleIndex::new(&rules).may_run("vm:101", "pve3")
                && RuleIndex::new(&rules).may_run("ct:102", "pve3")
        );
    }

    #[test]
    fn resource_is_specified_as_an_id_or_a_mapping() {
        let parse_resource = |value: Value| DesiredResource::parse(&value);
        assert_eq!(parse_resource(json!("vm:100")).unwrap().name, "vm:100");
        let desired =
            parse_resource(json!({"name": "ct:101", "state": "stopped", "comment": "a\tb: c"})).unwrap();
        assert_eq!(
            (desired.state.as_deref(), desired.comment.as_deref()),
            (Some("stopped"), Some("a\tb: c"))
        );
        for invalid_value in [
            json!("100"),
            json!("vm:1x"),
            json!("xy:100"),
            json!(100),
            json!({"name": "vm:100", "state": "present"}),
            json!({"name": "vm:100", "max_restarts": 1}),
            json!({"name": "vm:100", "comment": "a\nb"}),
        ] {
            assert!(parse_resource(invalid_value.clone()).is_err(), "{invalid_value}");
        }
    }

    #[test]
    fn rule_is_either_node_affinity_or_resource_affinity() {
        let rule = |value: Value| serde_json::from_value::<DesiredRule>(value).unwrap();
        let node_affinity =
            rule(json!({"name": "near", "resources": ["vm:101", "vm:100"], "nodes": ["pve2:0", "pve1:2"]}));
        node_affinity.validate().unwrap();
        assert_eq!(
            render(&[node_affinity.to_section()]),
            "node-affinity: near\n\tnodes pve1:2,pve2\n\tresources vm:100,vm:101\n\n"
        );
        let separation = json!({"name": "apart", "resources": ["vm:100", "vm:101"], "affinity": "negative"});
        assert_eq!(rule(separation.clone()).to_section().kind, "resource-affinity");
        let avoidance =
            rule(json!({"name": "away", "resources": ["vm:100"], "nodes": ["pve1"], "affinity": "negative"}));
        avoidance.validate().unwrap();
        assert_eq!(
            render(&[avoidance.to_section()]),
            "node-affinity: away\n\taffinity negative\n\tnodes pve1\n\tresources vm:100\n\n"
        );
        for (key, invalid_value) in [
            ("name", json!("1st")),
            ("resources", json!([])),
            ("resources", json!(["100"])),
            ("nodes", json!(["pve1:2"])),
            ("affinity", json!(null)),
            ("strict", json!(true)),
        ] {
            let mut invalid = separation.clone();
            invalid[key] = invalid_value;
            assert!(rule(invalid.clone()).validate().is_err(), "{invalid}");
        }
        assert!(rule(json!({"name": "gone", "state": "absent"})).validate().is_ok());
    }
}
