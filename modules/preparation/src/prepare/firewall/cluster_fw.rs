//! Manages our rules in the pve-firewall configuration.
//!
//! pve-firewall evaluates the rules in host.fw first, then those in cluster.fw in order, then its built-in rules for
//! `management` and corosync, and finally the default policy (`PVE/Firewall.pm`, `enable_host_firewall`). The built-in
//! rules allow UDP 5404 and 5405 from members only, which covers neither a joining node nor a second link. They allow
//! the other ports only from the network of the node's own address. The gaps differ from node to node, but all nodes
//! share the file, so our rules list every requested port.

use tools::pve_firewall;

use super::ActiveRules;
use super::rule::Rule;

/// The comment that marks our rules. A trailing comment survives an edit in the web interface, whereas a comment on its
/// own line does not.
const MARK: &str = "# sddc.pve.node_prepare";
/// The comment that marks a controller's rule. Nodes may see different controllers but share the file, so these rules
/// are never modified.
const CONTROLLER_MARK: &str = "# sddc.pve.node_prepare: controller";

/// Returns the file content with our rules replaced in place or, if there are none yet, appended after all other rules.
pub(super) fn with_rules(text: &str, rules: &[Rule]) -> String {
    let (controllers, group): (Vec<&Rule>, Vec<&Rule>) = rules.iter().partition(|rule| rule.is_controller);
    let text = pve_firewall::with_rules_replaced(text, MARK, &group.into_iter().map(line).collect::<Vec<_>>());
    pve_firewall::with_rules_added(&text, MARK, controllers.into_iter().map(line).collect())
}

/// Whether the file contains any of our rules.
pub(super) fn has_managed_rules(text: &str) -> bool {
    !pve_firewall::marked_rules(text, MARK).is_empty()
}

/// Formats a rule, with its parts in the order in which Proxmox VE writes them.
fn line(rule: &Rule) -> String {
    let Rule { sources, protocol, ports, .. } = rule;
    let mark = if rule.is_controller { CONTROLLER_MARK } else { MARK };
    format!("IN ACCEPT -source {} -p {protocol} -dport {ports} {mark}", sources.join(","))
}

/// Whether those of our rules that are in the file are active. Also true if pve-firewall has no chain: it is then
/// either not running or using nftables, whose rules iptables does not list.
pub(super) fn is_loaded(active: &ActiveRules, text: &str, rules: &[Rule]) -> bool {
    let is_configured = |rule: &&Rule| rule.is_ipv6 == active.is_ipv6 && text.lines().any(|known| known == line(rule));
    let mut desired = rules.iter().filter(is_configured).flat_map(|rule| rule.listing("PVEFW-HOST-IN", "RETURN"));
    !active.has("-N PVEFW-HOST-IN") || desired.all(|desired| active.has(&desired))
}
