//! What is defined once for a whole cluster, and that a guest refers to by name. It does not come along: the cluster must have it.

use std::collections::BTreeSet;

use formats::guest_config::GuestConfig;
use formats::mappings::Mappings;
use formats::section_config::sections;
use host::Node;
use tools::pve_firewall;

const OF_FIREWALL: [&str; 3] = ["the security group", "the IP set", "the alias"];

/// All that a node or its cluster defines, in a sentence's words.
pub(super) fn defined(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let read = |path: &str| node.pmxcfs().read(path).map(Option::unwrap_or_default);
    let firewall = read(pve_firewall::PATH)?;
    let mut names = BTreeSet::from([firewall_switched(is_enabled(&firewall))]);
    let mut is_alias = false;
    for line in plain(&firewall).lines().map(str::trim) {
        let mut words = line.split(['[', ']', ' ', '\t']).filter(|word| !word.is_empty());
        let (kind, name) = match (line.starts_with('['), words.next(), words.next()) {
            (true, Some("group"), Some(name)) => (OF_FIREWALL[0], name),
            (true, Some("ipset"), Some(name)) => (OF_FIREWALL[1], name),
            (false, Some(name), _) if is_alias => (OF_FIREWALL[2], name),
            _ => ("", ""),
        };
        is_alias = line == "[aliases]" || is_alias && !line.starts_with('[');
        names.extend((!kind.is_empty()).then(|| format!("{kind} {name}")));
    }
    let Mappings { pci, usb, directory } = observe::mappings(node)?;
    let headings = [&pci, &usb, &directory].into_iter().flat_map(|file| file.lines());
    let ids = headings.filter(|line| line.starts_with(char::is_alphanumeric));
    names.extend(ids.map(|id| format!("the mapping {}", id.trim())));
    names.extend(sections(&read("/etc/pve/sdn/vnets.cfg")?).map(|vnet| format!("the VNet {}", vnet.id)));
    let models = read("/etc/pve/virtual-guest/cpu-models.conf")?;
    names.extend(sections(&models).map(|model| format!("the CPU model custom-{}", model.id)));
    Ok(names)
}

/// Those of `defined` that a guest with this configuration and these rules refers to.
pub(super) fn needed(defined: &BTreeSet<String>, config: &GuestConfig, rules: &str) -> BTreeSet<String> {
    let mut names = BTreeSet::from([format!("the CPU model {}", config.processor)]);
    names.extend(config.bridges.iter().map(|bridge| format!("the VNet {bridge}")));
    let mappings = Mappings::default();
    names.extend(
        config.devices.iter().filter_map(|device| Some(format!("the mapping {}", mappings.of(device)?.id))),
    );
    // Else it would be open to everybody, or cut off, from the moment of the join.
    if is_enabled(rules) {
        names.extend([true, false].map(firewall_switched));
    }
    for word in plain(rules).split(|letter: char| !letter.is_alphanumeric() && !"-_".contains(letter)) {
        names.extend(OF_FIREWALL.map(|kind| format!("{kind} {word}")));
    }
    names.retain(|name| defined.contains(name));
    names
}

fn firewall_switched(is_on: bool) -> String {
    format!("the datacenter's firewall switched {}", if is_on { "on" } else { "off" })
}

fn is_enabled(file: &str) -> bool {
    pve_firewall::option(file, "enable").is_some_and(|value| value != "0")
}

/// Without comments and case, as PVE/Firewall.pm reads names.
fn plain(file: &str) -> String {
    Vec::from_iter(file.lines().filter_map(|line| line.split('#').next())).join("\n").to_lowercase()
}
