//! Manages our rules in the pve-firewall configuration.
//!
//! pve-firewall evaluates the rules in host.fw first, then those in cluster.fw in order, then its built-in rules for
//! `management` and corosync, and finally the default policy (`PVE/Firewall.pm`, `enable_host_firewall`). The built-in
//! rules allow UDP 5404 and 5405 from members only, which covers neither a joining node nor a second link. They allow
//! the other ports only from the network of the node's own address. The gaps differ from node to node, but all nodes
//! share the file, so our rules list every requested port.

use formats::firewall_file;

use super::ActiveRules;
use super::rule::Rule;

/// The comment that marks our rules. A trailing comment survives an edit in the web interface, whereas a comment on its
/// own line does not.
const MARKER: &str = "# sddc.pve.node_prepare";
/// The comment that marks a controller's rule. Nodes may see different controllers but share the file, so these rules
/// are never modified.
const CONTROLLER_MARKER: &str = "# sddc.pve.node_prepare: controller";

/// Returns the file content with our rules replaced in place or, if there are none yet, appended after all other rules.
pub(super) fn with_rules(text: &str, rules: &[Rule]) -> String {
    let (controller_rules, group_rules): (Vec<&Rule>, Vec<&Rule>) =
        rules.iter().partition(|rule| rule.is_controller);
    let text = firewall_file::with_rules_replaced(
        text,
        MARKER,
        &group_rules.into_iter().map(format_rule).collect::<Vec<_>>(),
    );
    firewall_file::with_rules_added(&text, controller_rules.into_iter().map(format_rule).collect())
}

/// Whether the file contains any of our rules.
pub(super) fn has_managed_rules(text: &str) -> bool {
    !firewall_file::marked_rules(text, MARKER).is_empty()
}

/// Formats a rule, with its parts in the order in which Proxmox VE writes them.
fn format_rule(rule: &Rule) -> String {
    let Rule { sources, protocol, ports, .. } = rule;
    let marker = if rule.is_controller { CONTROLLER_MARKER } else { MARKER };
    format!("IN ACCEPT -source {} -p {protocol} -dport {ports} {marker}", sources.join(","))
}

/// Whether all of our rules that appear in the file are active. Also true if pve-firewall has no chain, which means
/// that it is either not running or using nftables, whose rules iptables does not list.
pub(super) fn is_loaded(active: &ActiveRules, text: &str, rules: &[Rule]) -> bool {
    let is_configured = |rule: &&Rule| {
        rule.is_ipv6 == active.is_ipv6 && text.lines().any(|file_line| file_line == format_rule(rule))
    };
    let mut desired =
        rules.iter().filter(is_configured).flat_map(|rule| rule.listing("PVEFW-HOST-IN", "RETURN"));
    !active.contains("-N PVEFW-HOST-IN") || desired.all(|line| active.contains(&line))
}
