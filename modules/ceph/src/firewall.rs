//! Opens the Proxmox VE firewall for Ceph.
//!
//! The firewall automatically allows API, SSH and corosync traffic between nodes, but no Ceph traffic (PVE/Firewall.pm,
//! `enable_host_firewall`). Without a rule, the second monitor never gets a response. The rules apply to the whole
//! cluster, with one rule per network.

use std::time::Duration;

use formats::firewall_file::{self, FirewallFile, Scope};
use formats::network::Network;
use host::{Node, Progress};
use operation::Run;
use operation::cluster_lock::ClusterLock;
use tools::pve_firewall::{self, HOST_IN, LOAD_TIMEOUT};

/// The comment that identifies the rules added by this collection.
const RULE_MARKER: &str = "# sddc.pve.ceph";
/// The action that uses the Proxmox VE macro for the Ceph ports.
const MACRO: &str = "Ceph(ACCEPT)";

/// Returns the sources from which Ceph traffic is allowed, or `None` if the firewall is disabled on this node.
pub(super) fn allowed_sources(node: &Node) -> anyhow::Result<Option<Vec<String>>> {
    if !pve_firewall::is_enabled(node)? {
        return Ok(None);
    }
    Ok(Some(parse_sources(&node.pmxcfs().read(pve_firewall::PATH)?.unwrap_or_default())))
}

/// Returns the sources of all rules that allow Ceph traffic, including the administrator's own rules.
///
/// A rule added by this collection still counts if it has been disabled with a leading "|", so that it is never
/// re-enabled automatically.
fn parse_sources(text: &str) -> Vec<String> {
    let mut allowed = Vec::new();
    for rule in FirewallFile::parse(Scope::Cluster, text).rules() {
        if !rule.is_incoming(MACRO) || !rule.is_enabled && !rule.line.trim_end().ends_with(RULE_MARKER) {
            continue;
        }
        match rule.options.get("source") {
            Some(sources) => allowed.extend(sources.split(',').map(str::to_owned)),
            // A rule that is limited to one interface or address does not cover all Ceph traffic.
            None if rule.options.keys().all(|name| *name == "log") => {
                allowed.extend(["0.0.0.0/0".to_owned(), "::/0".to_owned()]);
            }
            None => {}
        }
    }
    allowed
}

/// Returns the networks that no allowed source covers, without duplicates.
pub(super) fn blocked_networks(networks: &[Network], allowed: &[String]) -> Vec<Network> {
    let allowed_networks: Vec<Network> = allowed.iter().filter_map(|source| source.parse().ok()).collect();
    let is_blocked =
        |network: &&Network| !allowed_networks.iter().any(|allowed_network| allowed_network.covers(network));
    let mut blocked: Vec<Network> = Vec::new();
    for network in networks.iter().filter(is_blocked) {
        if !blocked.contains(network) {
            blocked.push(*network);
        }
    }
    blocked
}

/// Returns whether a rule for one of these networks is missing or not yet loaded on this node.
pub(super) fn needs_update(node: &Node, networks: &[Network]) -> anyhow::Result<bool> {
    Ok(match allowed_sources(node)? {
        None => false,
        Some(allowed) => {
            !blocked_networks(networks, &allowed).is_empty() || first_unloaded(node, networks)?.is_some()
        }
    })
}

/// Adds the missing rules and waits until the firewall on this node has loaded them.
pub(super) fn open(run: &Run<'_>, networks: &[Network]) -> anyhow::Result<()> {
    let deadline = run.deadline.within(run.node, LOAD_TIMEOUT);
    {
        let _lock = ClusterLock::acquire(run.node, pve_firewall::LOCK, deadline)?;
        pve_firewall::edit(run.node, |text| {
            let missing = blocked_networks(networks, &parse_sources(text));
            firewall_file::with_rules_added(text, missing.iter().map(rule).collect())
        })?;
    }
    let description = "the firewall to allow Ceph traffic (\"pve-firewall compile\" shows why /etc/pve/firewall/cluster.fw is not \
         loaded)";
    deadline.wait(run.node, description, Duration::from_millis(500), || {
        Ok(match first_unloaded(run.node, networks)? {
            None => Progress::Done(()),
            Some(network) => Progress::Pending(format!("no loaded rule allows {network}")),
        })
    })
}

fn rule(network: &Network) -> String {
    format!("IN {MACRO} -source {network} {RULE_MARKER}")
}

/// Returns the first network whose rule has been added by this collection but is not loaded yet.
fn first_unloaded(node: &Node, networks: &[Network]) -> anyhow::Result<Option<Network>> {
    let text = node.pmxcfs().read(pve_firewall::PATH)?.unwrap_or_default();
    for network in networks.iter().filter(|network| text.lines().any(|line| line == rule(network))) {
        if !is_loaded(node, network)? {
            return Ok(Some(*network));
        }
    }
    Ok(None)
}

/// Returns whether the node has loaded a Ceph rule for this network. Returns `true` if the loaded rules cannot be
/// listed, as there is then nothing to wait for.
fn is_loaded(node: &Node, network: &Network) -> anyhow::Result<bool> {
    let Some(loaded) = pve_firewall::loaded_rules(node, network.is_ipv6(), HOST_IN)? else { return Ok(true) };
    let allows_ceph = |line: &str| {
        let tokens: Vec<&str> = line.split(' ').collect();
        let option_value =
            |key: &str| tokens.iter().position(|token| *token == key).and_then(|index| tokens.get(index + 1));
        let covers_network = option_value("-s")
            .map_or(Some(true), |source| Some(source.parse::<Network>().ok()?.covers(network)));
        option_value("--dport") == Some(&"3300") && covers_network == Some(true)
    };
    Ok(loaded.lines().any(allows_ceph))
}

/// Removes the rules added by this collection after Ceph has been destroyed.
pub(super) fn close(run: &Run<'_>) -> anyhow::Result<()> {
    let text = run.node.pmxcfs().read(pve_firewall::PATH)?.unwrap_or_default();
    if firewall_file::marked_rules(&text, RULE_MARKER).is_empty() {
        return Ok(());
    }
    let _lock =
        ClusterLock::acquire(run.node, pve_firewall::LOCK, run.deadline.within(run.node, LOAD_TIMEOUT))?;
    pve_firewall::edit(run.node, |text| firewall_file::with_rules_replaced(text, RULE_MARKER, &[]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn existing_rule_that_allows_ceph_makes_a_new_one_unnecessary() {
        let networks = Network::parse_list("10.98.0.0/24 10.99.0.0/24").unwrap();
        let blocked_with = |rules: &str| {
            let text = format!("[OPTIONS]\nenable: 1\n[RULES]\n{rules}\n");
            blocked_networks(&networks, &parse_sources(&text))
                .iter()
                .map(Network::to_string)
                .collect::<Vec<_>>()
                .join(" ")
        };
        assert_eq!(blocked_with(""), "10.98.0.0/24 10.99.0.0/24");
        assert_eq!(blocked_with("IN Ceph(ACCEPT) -source 10.98.0.0/16 -log nolog # storage"), "10.99.0.0/24");
        assert_eq!(blocked_with("IN Ceph(ACCEPT) -source 10.98.0.11,10.99.0.7/24"), "10.98.0.0/24");
        assert_eq!(blocked_with("IN Ceph(ACCEPT) -log nolog"), "");
        assert_eq!(blocked_with("|IN Ceph(ACCEPT) -source 10.98.0.0/24 # sddc.pve.ceph"), "10.99.0.0/24");
        for unrelated_rule in
            ["|IN Ceph(ACCEPT)", "IN Ceph(DROP)", "IN Ceph(ACCEPT) -i vmbr1", "OUT Ceph(ACCEPT)"]
        {
            assert_eq!(blocked_with(unrelated_rule), "10.98.0.0/24 10.99.0.0/24", "{unrelated_rule}");
        }
    }
}
