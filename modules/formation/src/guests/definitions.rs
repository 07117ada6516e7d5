//! Cluster-wide objects that guests refer to by name: resource mappings, CPU models, firewall objects and SDN objects.
//! They are not imported, so the cluster must define each one in the same way as the joining node.

use std::collections::{BTreeMap, BTreeSet};

use formats::firewall_file::{self, FirewallFile};
use formats::section_file::{Dialect, Section, SectionFile};
use formats::{guest_file, list, property_string};
use host::Node;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::pve_firewall;

use super::properties::{self, Difference, Properties};
use super::secrets::Scope;
use super::{firewall, read};

/// For each kind of mapping: its key in a guest's configuration, its name in messages, and its file.
const MAPPINGS: [(&str, &str, &str); 3] = [
    ("hostpci", "the PCI mapping", "/etc/pve/mapping/pci.cfg"),
    ("usb", "the USB mapping", "/etc/pve/mapping/usb.cfg"),
    ("virtiofs", "the directory mapping", "/etc/pve/mapping/directory.cfg"),
];
/// For each kind of SDN object: its file, its name in messages, and the properties through which other objects refer to
/// it. A subnet is treated as part of its VNet.
const SDN: [(&str, &str, &[&str]); 7] = [
    ("vnets", "the VNet", &[]),
    ("subnets", "the VNet", &[]),
    ("zones", "the SDN zone", &["zone"]),
    ("controllers", "the SDN controller", &["controller"]),
    ("fabrics", "the SDN fabric", &["fabric"]),
    ("ipams", "the IPAM", &["ipam"]),
    ("dns", "the DNS plugin", &["dns", "reversedns"]),
];
/// Suffix of the properties that come from SDN's running configuration.
const APPLIED: &str = " (applied)";
/// Purely descriptive properties, which are not compared.
const DESCRIPTIONS: [&str; 4] = ["alias", "comment", "description", "digest"];
/// Properties that Proxmox VE assigns by itself and that no guest refers to, which are not compared either.
const ASSIGNED: [&str; 1] = ["ct-zone"];
/// The default values of properties. A property that is set to its default is treated as unset.
const DEFAULTS: [(&str, &str); 14] = [
    ("advertise-subnets", "0"),
    ("bridge-disable-mac-learning", "0"),
    ("dedicated-vrf", "0"),
    ("disable-arp-nd-suppression", "0"),
    ("exitnodes-local-routing", "0"),
    ("hidden", "0"),
    ("isolate-ports", "0"),
    ("live-migration-capable", "0"),
    ("mdev", "0"),
    ("reported-model", "kvm64"),
    ("snat", "0"),
    ("vlan-protocol", "802.1q"),
    ("vlanaware", "0"),
    ("vxlan-port", "4789"),
];

/// Object definitions, keyed by the name used in messages, such as `the VNet lan`.
pub(super) type Definitions = BTreeMap<String, Definition>;

#[derive(Default)]
pub(super) struct Definition {
    pub properties: Properties,
    /// The names of the objects that this object refers to.
    pub references: BTreeSet<String>,
}

/// An object that a guest refers to, directly or through another object.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub(super) struct Dependency {
    /// A description of what refers to the object, such as `its guest 100`.
    #[serde(rename = "user")]
    pub referrer: String,
    /// The object's definition on the joining node. A name that has no definition there, such as that of a plain
    /// bridge, must be undefined in the cluster too.
    pub definition: Option<Properties>,
    /// Whether a difference causes only a warning rather than a conflict.
    pub is_advisory: bool,
}

/// Reads all objects that are defined on this node or in its cluster.
pub(super) fn read_all(node: &Node, scope: Scope<'_>) -> anyhow::Result<Definitions> {
    let mut definitions = firewall::definitions(&read(node, pve_firewall::PATH)?);
    for (_, kind, path) in MAPPINGS {
        add_mappings(&mut definitions, kind, &sections(node, path)?);
    }
    for model in sections(node, "/etc/pve/virtual-guest/cpu-models.conf")? {
        let definition = definitions.entry(format!("the CPU model custom-{}", model.id)).or_default();
        definition.properties = canonical(settings(&model), scope);
    }
    add_sdn(&mut definitions, node, scope)?;
    Ok(definitions)
}

/// Returns the names of the objects that one section of a guest's configuration refers to.
pub(super) fn references<'c>(settings: impl Iterator<Item = (&'c str, &'c str)>) -> BTreeSet<String> {
    let referenced_name = |(key, value): (&str, &str)| {
        let option = |name: &str| property_string::get(value, name);
        let key = guest_file::without_number(key);
        let mapping = || Some(MAPPINGS.iter().find(|(mapping_key, ..)| *mapping_key == key)?.1);
        let (kind, id) = match key {
            "net" => ("the VNet", option("bridge")?),
            raw if raw.starts_with("lxc.net.") && raw.ends_with(".link") => ("the VNet", value),
            "cpu" => (
                "the CPU model",
                property_string::get_default(value, "cputype").filter(|id| id.starts_with("custom-"))?,
            ),
            "virtiofs" => (mapping()?, property_string::get_default(value, "dirid")?),
            _ => (mapping()?, option("mapping")?),
        };
        Some(format!("{kind} {id}"))
    };
    settings.filter_map(referenced_name).collect()
}

/// Describes why the cluster's object `name` cannot replace the one that the guest used on `node`. Returns `None` if
/// the two are equivalent.
pub(super) fn mismatch(
    name: &str,
    dependency: &Dependency,
    cluster: Option<&Properties>,
    node: &str,
) -> Option<String> {
    let problem = match (&dependency.definition, cluster) {
        (None, None) => return None,
        (Some(_), None) => "which the cluster does not have: define it there as on this node".to_owned(),
        (None, Some(_)) => "which only the cluster defines: remove or rename it there".to_owned(),
        (Some(own_definition), Some(cluster)) => difference(name, own_definition, cluster, node)?,
    };
    Some(format!("{} depends on {name}, {problem}, or change the guest", dependency.referrer))
}

/// Returns whether the cluster has an object that matches a name in the format stored by release 1.1.0.
pub(super) fn has_legacy_name(cluster: &BTreeMap<String, Properties>, name: &str) -> bool {
    if let Some(id) = name.strip_prefix("the mapping ") {
        return MAPPINGS.iter().any(|(_, kind, _)| cluster.contains_key(&format!("{kind} {id}")));
    }
    if let Some(state) = name.strip_prefix("the datacenter's firewall switched ") {
        let enable = cluster.get(firewall::DATACENTER).and_then(|options| options.get("enable"));
        return enable.is_some_and(|enable| enable == properties::boolean(state));
    }
    cluster.contains_key(name)
}

fn difference(name: &str, own_definition: &Properties, cluster: &Properties, node: &str) -> Option<String> {
    let own_map_key = format!("map {node}");
    if let (Some(entries), None) = (own_definition.get(&own_map_key), cluster.get(&own_map_key))
        && let Some((.., path)) = MAPPINGS.iter().find(|(_, kind, _)| name.starts_with(kind))
    {
        let lines = entries.lines().map(|entry| format!("\"map {entry}\"")).collect::<Vec<_>>().join(" and ");
        return Some(format!(
            "which has no entry for {node} in the cluster: add {lines}, indented, below the mapping's name in the \
             cluster's {path}"
        ));
    }
    let is_node_list = |key: &str| key.trim_end_matches(APPLIED) == "nodes";
    let mut differences = properties::differences(own_definition, cluster);
    differences.retain(|difference| {
        !is_node_list(difference.key)
            && (!difference.key.starts_with("map ") || difference.key == own_map_key)
    });
    if !differences.is_empty() {
        let describe = |difference: &Difference<'_>| {
            if is_secret(difference.key) { difference.describe_key() } else { difference.describe() }
        };
        let summary =
            properties::summary(&differences.iter().map(describe).collect::<Vec<_>>()).replace('\n', " ");
        let is_applied = differences.iter().any(|difference| difference.key.ends_with(APPLIED));
        let apply_hint = if is_applied { " and apply the SDN configuration" } else { "" };
        return Some(format!(
            "which is defined differently in the cluster ({summary}): make the two definitions match{apply_hint}"
        ));
    }
    // A guest does not start in a zone that excludes its node (PVE/Network/SDN/Zones.pm, `tap_plug`).
    let mut node_lists = cluster.iter().filter(|(key, _)| is_node_list(key));
    node_lists.any(|(_, nodes)| !list::items(nodes).any(|name| name == node)).then(|| {
        format!(
            "which the cluster restricts to other nodes: add {node} to the zone's nodes in the cluster's \
             /etc/pve/sdn/zones.cfg and apply the SDN configuration"
        )
    })
}

fn sections(node: &Node, path: &str) -> anyhow::Result<Vec<Section>> {
    Ok(SectionFile::parse(Dialect::of(path), &read(node, path)?).into_sections().collect())
}

fn settings(section: &Section) -> Properties {
    properties::of(section, |key| DEFAULTS.contains(&(key, "0")))
}

/// Adds the mappings defined in one file. Each node's entries become the property `map NODE`.
fn add_mappings(definitions: &mut Definitions, kind: &str, mappings: &[Section]) {
    for mapping in mappings {
        let mut compared = settings(mapping);
        compared.retain(|key, value| key != "map" && is_compared(key, value));
        for entry in mapping.values("map") {
            let Some(node) = property_string::get(entry, "node") else { continue };
            let parts = property_string::parts(entry).filter(|(key, _)| !["", "description"].contains(key));
            let parts: BTreeSet<_> = parts.map(|(key, value)| format!("{key}={value}")).collect();
            properties::append(&mut compared, &format!("map {node}"), &Vec::from_iter(parts).join(","));
        }
        definitions.entry(format!("{kind} {}", mapping.id)).or_default().properties = compared;
    }
}

/// Adds the SDN objects. Guests use the running configuration now and the pending one after the next apply, so both are
/// compared.
fn add_sdn(definitions: &mut Definitions, node: &Node, scope: Scope<'_>) -> anyhow::Result<()> {
    let running: Value =
        serde_json::from_str(&read(node, "/etc/pve/sdn/.running-config")?).unwrap_or_default();
    let own_name = tools::names::own_name(node)?;
    for (file, kind, _) in SDN {
        let pending = sections(node, &format!("/etc/pve/sdn/{file}.cfg"))?;
        let pending = pending.iter().map(|section| {
            let mut settings = settings(section);
            settings.insert("type".to_owned(), section.kind.clone());
            (section.id.as_str(), settings, "")
        });
        let applied = running[file]["ids"].as_object().into_iter().flatten().map(|(id, settings)| {
            let settings = settings.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null());
            (
                id.as_str(),
                settings.map(|(key, value)| (key.clone(), value_to_text(key, value))).collect(),
                APPLIED,
            )
        });
        for (id, settings, suffix) in pending.chain(applied) {
            let (id, prefix) = match settings.get("vnet").filter(|_| file == "subnets") {
                Some(vnet) => (vnet.clone(), format!("subnet {id} ")),
                None => (id.to_owned(), String::new()),
            };
            let definition = definitions.entry(format!("{kind} {id}")).or_default();
            for (key, value) in canonical(settings, scope) {
                if let Some((_, kind, _)) = SDN.iter().find(|(.., keys)| keys.contains(&key.as_str())) {
                    definition.references.insert(format!("{kind} {value}"));
                    definition
                        .references
                        .extend((key == "fabric").then(|| format!("{kind} {value}_{own_name}")));
                }
                definition.properties.insert(format!("{prefix}{key}{suffix}"), value);
            }
        }
    }
    // The built-in IPAM exists even if it is missing from the file (PVE/Network/SDN/Ipams.pm, `config`).
    definitions.entry("the IPAM pve".to_owned()).or_default().properties =
        Properties::from([("type".to_owned(), "pve".to_owned())]);
    for file in node.pmxcfs().list("/etc/pve/sdn/firewall")? {
        let vnet = file.strip_suffix(".fw").and_then(|id| definitions.get_mut(&format!("the VNet {id}")));
        let Some(vnet) = vnet else { continue };
        let rules = read(node, &format!("/etc/pve/sdn/firewall/{file}"))?;
        let rules = FirewallFile::parse(firewall_file::Scope::Vnet, &rules);
        let settings = firewall::properties(&rules).into_iter();
        vnet.properties.extend(settings.map(|(key, value)| (format!("firewall {key}"), value)));
        vnet.references.extend(firewall::references(&rules));
        vnet.references.extend(rules.is_enabled().then(|| firewall::DATACENTER.to_owned()));
    }
    Ok(())
}

/// Converts a value from the running configuration to text. Node lists are stored there as JSON objects.
fn value_to_text(key: &str, value: &Value) -> String {
    let parts: Vec<String> = match value {
        Value::String(text) => return text.clone(),
        Value::Array(items) => items.iter().map(|item| value_to_text(key, item)).collect(),
        Value::Object(nodes) if key.ends_with("nodes") => nodes.keys().cloned().collect(),
        Value::Object(parts) => {
            parts.iter().map(|(key, part)| format!("{key}={}", value_to_text(key, part))).collect()
        }
        other => return other.to_string(),
    };
    parts.join(",")
}

/// Normalises properties for comparison: removes descriptions and defaults, sorts lists, and replaces secrets with
/// digests.
fn canonical(mut settings: Properties, scope: Scope<'_>) -> Properties {
    settings.retain(|key, value| is_compared(key, value));
    for (key, value) in &mut settings {
        *value = if is_secret(key) {
            scope.digest(value.as_bytes())
        } else {
            value.lines().map(properties::sorted).collect::<Vec<_>>().join("\n")
        };
    }
    settings
}

fn is_compared(key: &str, value: &str) -> bool {
    !DESCRIPTIONS.contains(&key)
        && !ASSIGNED.contains(&key)
        && !DEFAULTS.contains(&(key, properties::boolean(value)))
}

/// Returns whether a property may hold a secret. IPAM and DNS plugins store their API credentials among their
/// properties.
fn is_secret(key: &str) -> bool {
    ["key", "token", "pass", "secret"].iter().any(|keyword| key.contains(keyword))
}
