//! Describes the security groups, IP sets and aliases in firewall files, and the references to them (PVE/Firewall.pm).
//! Performs no I/O.

use std::collections::BTreeSet;

use formats::firewall_file::{FirewallFile, Rule, Scope};

use super::definitions::{Definition, Definitions};
use super::properties::Properties;

/// The name of the object that records whether the datacenter firewall is enabled. A guest's rules apply only if it is.
pub(super) const DATACENTER: &str = "the datacenter firewall";
/// Objects that apply to every guest with a firewall, even if its rules do not refer to them.
pub(super) const IMPLICIT: [&str; 2] = ["the IP set blacklist", FORWARDING];
const FORWARDING: &str = "the datacenter's filtering of forwarded traffic";
/// SDN generates IP sets with these suffixes for each VNet.
const VNET_SETS: [&str; 4] = ["-all", "-no-gateway", "-gateway", "-dhcp"];

/// Returns the objects that `cluster.fw` defines.
pub(super) fn definitions(text: &str) -> Definitions {
    let file = FirewallFile::parse(Scope::Cluster, text);
    let digit = |is_on: bool| u8::from(is_on).to_string();
    let mut forwarding = numbered(file.rules().iter().filter(|rule| rule.kind == "forward"));
    forwarding.insert("ebtables".to_owned(), digit(file.uses_ebtables()));
    forwarding.insert("policy_forward".to_owned(), file.policy("forward").unwrap_or("accept".to_owned()));
    let datacenter = Properties::from([("enable".to_owned(), digit(file.is_enabled()))]);
    let mut definitions = objects(&file);
    for (name, properties) in [(DATACENTER, datacenter), (FORWARDING, forwarding)] {
        definitions.insert(name.to_owned(), Definition { properties, ..Definition::default() });
    }
    definitions
}

/// Returns the datacenter-level objects that the firewall file of a guest, host or VNet refers to.
pub(crate) fn references(file: &FirewallFile<'_>) -> BTreeSet<String> {
    let own_objects = objects(file);
    let mut names: BTreeSet<_> =
        file.rules().iter().flat_map(|rule| rule_references(rule, &own_objects)).collect();
    names.extend(address_references(file.ip_sets().into_values().flatten(), &own_objects));
    names
}

/// Returns the options and rules in a VNet's firewall file.
pub(super) fn properties(file: &FirewallFile<'_>) -> Properties {
    let mut properties = numbered(file.rules().iter());
    properties.extend(file.enable().map(|value| ("enable".to_owned(), value.to_string())));
    properties.extend(file.policy("forward").map(|policy| ("policy_forward".to_owned(), policy)));
    properties
}

fn objects(file: &FirewallFile<'_>) -> Definitions {
    let mut definitions = Definitions::new();
    let none = Definitions::new();
    for (id, rules) in file.groups() {
        let enabled = rules.iter().filter(|rule| rule.is_enabled);
        let references = enabled.flat_map(|rule| rule_references(rule, &none)).collect();
        definitions.insert(
            format!("the security group {id}"),
            Definition { properties: numbered(rules.iter()), references },
        );
    }
    for (id, entries) in file.ip_sets() {
        let property = |entry: &&str| (format!("entry {}", normalise(entry)), "listed".to_owned());
        let properties = entries.iter().map(property).collect();
        let references = address_references(entries, &none).into_iter().collect();
        definitions.insert(format!("the IP set {id}"), Definition { properties, references });
    }
    for (id, address) in file.aliases() {
        let properties = Properties::from([("address".to_owned(), address.to_lowercase())]);
        definitions.insert(format!("the alias {id}"), Definition { properties, ..Definition::default() });
    }
    definitions
}

fn numbered<'r>(rules: impl Iterator<Item = &'r Rule<'r>>) -> Properties {
    let enabled = (1..).zip(rules.filter(|rule| rule.is_enabled));
    enabled.map(|(number, rule)| (format!("rule {number}"), canonical(rule))).collect()
}

/// Writes a rule with sorted options, and without the default log level. An interrupted join of an earlier release has
/// stored this form.
fn canonical(rule: &Rule<'_>) -> String {
    let options = rule.options.iter().filter(|option| *option != (&"log", &"nolog"));
    let options: String = options.map(|(name, value)| format!(" -{name} {value}")).collect();
    normalise(&format!("{} {}{options} {}", rule.kind, rule.action, rule.unparsed))
}

fn normalise(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase().replace("dc/", "")
}

fn rule_references(rule: &Rule<'_>, own_objects: &Definitions) -> Vec<String> {
    let lists = ["source", "dest"].into_iter().filter_map(|name| rule.options.get(name));
    let mut names = address_references(lists.flat_map(|list| list.split(',')), own_objects);
    names
        .extend((rule.kind == "group").then(|| format!("the security group {}", rule.action.to_lowercase())));
    names
}

/// Returns the objects that addresses refer to. An unscoped name resolves to the file's own object if there is one, and
/// is then omitted.
fn address_references<'a>(
    addresses: impl IntoIterator<Item = &'a str>,
    own_objects: &Definitions,
) -> Vec<String> {
    let mut names = Vec::new();
    for address in addresses {
        let address = &*address.trim_start_matches(['!', ' ']).to_lowercase();
        let (kind, scoped) =
            address.strip_prefix('+').map_or(("the alias", address), |set| ("the IP set", set));
        let (scope, id) = scoped.split_once('/').unwrap_or(("", scoped));
        let name = format!("{kind} {id}");
        let is_name = id.starts_with(char::is_alphabetic) && !id.contains([':', '.']);
        if !is_name || scope == "guest" || scope.is_empty() && own_objects.contains_key(&name) {
            continue;
        }
        let vnet = VNET_SETS.iter().find_map(|suffix| id.strip_suffix(suffix));
        names.extend(vnet.filter(|_| scope != "dc" && scoped != address).map(|id| format!("the VNet {id}")));
        names.extend((scope != "sdn").then_some(name));
    }
    names
}
