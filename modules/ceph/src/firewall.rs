//! Proxmox VE's firewall lets other nodes reach the API, ssh and corosync by itself, and nothing of Ceph (PVE/Firewall.pm,
//! `enable_host_firewall`): without a rule the second monitor never gets an answer. The rules are for all nodes, one for each network.

use std::time::Duration;

use formats::network::Network;
use host::{Node, Progress};
use operation::Run;
use operation::cluster_lock::ClusterLock;
use tools::pve_firewall::{self, HOST_IN, LOAD_TIMEOUT};

/// The comment of our rules.
const MARK: &str = "# sddc.pve.ceph";
/// Proxmox VE's own name for Ceph's ports.
const MACRO: &str = "IN Ceph(ACCEPT)";

/// Networks from which Ceph is let in; `None` where the firewall filters nothing on this node.
pub(super) fn look(node: &Node) -> anyhow::Result<Option<Vec<String>>> {
    if !pve_firewall::is_enabled(node)? {
        return Ok(None);
    }
    Ok(Some(let_in(&node.pmxcfs().read(pve_firewall::PATH)?.unwrap_or_default())))
}

/// Sources of all rules that let Ceph in, the administrator's own too. One of ours that was switched off, with a "|" before it, counts: nobody
/// switches it on again unasked.
fn let_in(text: &str) -> Vec<String> {
    let rule = |line: &str| {
        let line = line.trim();
        let is_off = line.starts_with('|') && line.ends_with(MARK);
        line.trim_start_matches(if is_off { "|" } else { "" }).strip_prefix(MACRO).map(str::to_owned)
    };
    let mut found = Vec::new();
    for rule in text.lines().filter_map(rule) {
        let words: Vec<&str> = rule.split('#').next().unwrap_or_default().split_whitespace().collect();
        let value = |key: &str| words.iter().position(|word| *word == key).and_then(|at| words.get(at + 1));
        match value("-source") {
            Some(sources) => found.extend(sources.split(',').map(str::to_owned)),
            // One for a single interface or address is not for all of Ceph.
            None if words.iter().all(|word| !word.starts_with('-') || *word == "-log") => {
                found.extend(["0.0.0.0/0".to_owned(), "::/0".to_owned()]);
            }
            None => {}
        }
    }
    found
}

/// Networks from which Ceph is not let in yet.
pub(super) fn lacking(wanted: &[Network], let_in: &[String]) -> Vec<Network> {
    let open: Vec<Network> = let_in.iter().filter_map(|source| source.parse().ok()).collect();
    let is_closed = |network: &&Network| !open.iter().any(|open| open.covers(network));
    let mut lacking: Vec<Network> = Vec::new();
    for network in wanted.iter().filter(is_closed) {
        if !lacking.contains(network) {
            lacking.push(*network);
        }
    }
    lacking
}

/// Whether anything is to be done so that these networks reach Ceph on this node.
pub(super) fn is_due(node: &Node, networks: &[Network]) -> anyhow::Result<bool> {
    Ok(match look(node)? {
        None => false,
        Some(let_in) => !lacking(networks, &let_in).is_empty() || waits_for(node, networks)?.is_some(),
    })
}

/// Adds the rules that are missing, and returns when the firewall of this node has them.
pub(super) fn open(run: &Run<'_>, networks: &[Network]) -> anyhow::Result<()> {
    let deadline = run.deadline.within(run.node, LOAD_TIMEOUT);
    {
        let _lock = ClusterLock::acquire(run.node, pve_firewall::LOCK, deadline)?;
        pve_firewall::edit(run.node, |text| {
            let new = lacking(networks, &let_in(text));
            pve_firewall::with_rules_added(text, MARK, new.iter().map(rule).collect())
        })?;
    }
    let what = "pve-firewall to let Ceph in (\"pve-firewall compile\" says what keeps it from loading /etc/pve/firewall/cluster.fw)";
    deadline.wait(run.node, what, Duration::from_millis(500), || {
        Ok(match waits_for(run.node, networks)? {
            None => Progress::Done(()),
            Some(network) => Progress::Pending(format!("nothing lets {network} in")),
        })
    })
}

fn rule(network: &Network) -> String {
    format!("{MACRO} -source {network} {MARK}")
}

/// The first network for which there is a rule of ours that is not in force yet.
fn waits_for(node: &Node, networks: &[Network]) -> anyhow::Result<Option<Network>> {
    let text = node.pmxcfs().read(pve_firewall::PATH)?.unwrap_or_default();
    for network in networks.iter().filter(|network| text.lines().any(|line| line == rule(network))) {
        if !is_loaded(node, network)? {
            return Ok(Some(*network));
        }
    }
    Ok(None)
}

/// Whether the node filters by the rule. Where that can't be seen, there is nothing to wait for.
fn is_loaded(node: &Node, network: &Network) -> anyhow::Result<bool> {
    let Some(listed) = pve_firewall::loaded_rules(node, network.is_ipv6(), HOST_IN)? else { return Ok(true) };
    let lets_in = |line: &str| {
        let words: Vec<&str> = line.split(' ').collect();
        let value = |key: &str| words.iter().position(|word| *word == key).and_then(|at| words.get(at + 1));
        let source =
            value("-s").map_or(Some(true), |source| Some(source.parse::<Network>().ok()?.covers(network)));
        value("--dport") == Some(&"3300") && source == Some(true)
    };
    Ok(listed.lines().any(lets_in))
}

/// Takes the rules away, as there is no Ceph any more.
pub(super) fn close(run: &Run<'_>) -> anyhow::Result<()> {
    let text = run.node.pmxcfs().read(pve_firewall::PATH)?.unwrap_or_default();
    if pve_firewall::marked_rules(&text, MARK).is_empty() {
        return Ok(());
    }
    let _lock =
        ClusterLock::acquire(run.node, pve_firewall::LOCK, run.deadline.within(run.node, LOAD_TIMEOUT))?;
    pve_firewall::edit(run.node, |text| pve_firewall::with_rules_replaced(text, MARK, &[]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_lets_ceph_in_already_needs_no_rule() {
        let networks = Network::parse_list("10.98.0.0/24 10.99.0.0/24").unwrap();
        let lacks = |rules: &str| {
            let text = format!("[OPTIONS]\nenable: 1\n[RULES]\n{rules}\n");
            lacking(&networks, &let_in(&text)).iter().map(Network::to_string).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(lacks(""), "10.98.0.0/24 10.99.0.0/24");
        assert_eq!(lacks("IN Ceph(ACCEPT) -source 10.98.0.0/16 -log nolog # storage"), "10.99.0.0/24");
        assert_eq!(lacks("IN Ceph(ACCEPT) -source 10.98.0.11,10.99.0.7/24"), "10.98.0.0/24");
        assert_eq!(lacks("IN Ceph(ACCEPT) -log nolog"), "");
        assert_eq!(lacks("|IN Ceph(ACCEPT) -source 10.98.0.0/24 # sddc.pve.ceph"), "10.99.0.0/24");
        for other in ["|IN Ceph(ACCEPT)", "IN Ceph(DROP)", "IN Ceph(ACCEPT) -i vmbr1", "OUT Ceph(ACCEPT)"] {
            assert_eq!(lacks(other), "10.98.0.0/24 10.99.0.0/24", "{other}");
        }
    }
}
