//! Our rules in pve-firewall's configuration.
//!
//! pve-firewall asks the rules of host.fw first, then those of cluster.fw in their order, then its own for `management` and
//! corosync, then the policy (`PVE/Firewall.pm`, `enable_host_firewall`). Its own let UDP 5404 and 5405 in from members
//! only, so neither from a node that is about to join nor for a second link, and the others from the network of the node's
//! own address only. What that leaves out differs from node to node, and the file is one for all: our rules name every
//! port that is asked for.

use tools::pve_firewall;

use super::Live;
use super::rule::Rule;

/// The comment of our rules. One at the end of a rule survives an edit in the web UI, a line of its own does not.
const MARK: &str = "# sddc.pve.node_prepare";
/// That of a controller's rule. Nodes see different ones, and the file is one for all: such a rule stays as it is.
const CONTROLLER: &str = "# sddc.pve.node_prepare: controller";

/// The file with these rules of ours: where they are, or else behind all others.
pub(super) fn with(text: &str, rules: &[Rule]) -> String {
    let (controllers, group): (Vec<&Rule>, Vec<&Rule>) = rules.iter().partition(|rule| rule.is_controller);
    let text = pve_firewall::with(text, MARK, &group.into_iter().map(line).collect::<Vec<_>>());
    pve_firewall::with_further(&text, MARK, controllers.into_iter().map(line).collect())
}

/// Whether the file has rules of ours.
pub(super) fn has_own(text: &str) -> bool {
    !pve_firewall::marked(text, MARK).is_empty()
}

/// In the order in which PVE writes the parts of a rule.
fn line(rule: &Rule) -> String {
    let Rule { sources, protocol, ports, .. } = rule;
    let mark = if rule.is_controller { CONTROLLER } else { MARK };
    format!("IN ACCEPT -source {} -p {protocol} -dport {ports} {mark}", sources.join(","))
}

/// Whether the rules that the file has are in force. Where pve-firewall has no chain, it does not run, or it filters by
/// nftables, of which iptables reports nothing.
pub(super) fn is_loaded(live: &Live, text: &str, rules: &[Rule]) -> bool {
    let is_on = |rule: &&Rule| rule.is_ipv6 == live.is_ipv6 && text.lines().any(|known| known == line(rule));
    let mut wanted = rules.iter().filter(is_on).flat_map(|rule| rule.listed("PVEFW-HOST-IN", "RETURN"));
    !live.has("-N PVEFW-HOST-IN") || wanted.all(|wanted| live.has(&wanted))
}
