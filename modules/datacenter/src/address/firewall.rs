//! Allows VRRP through the Proxmox VE firewall, which has no built-in rule for it (PVE/Firewall.pm,
//! `enable_host_firewall`). A node that does not receive the advertisements of the current holder would claim the
//! address as well. The rules are stored in the cluster-wide file, so every node must compute identical rules.

use std::time::Duration;

use formats::firewall_file::{self, FirewallFile, Scope};
use host::{Deadline, Node, Progress};
use operation::cluster_lock::ClusterLock;
use tools::keepalived::Instance;
use tools::pve_firewall::{self, HOST_IN, HOST_OUT, LOAD_TIMEOUT, PATH};

/// The comment that marks the managed rules.
const MARKER: &str = "# sddc.pve.datacenter";
/// The maximum number of addresses in one rule. The API rejects a list of more than 512 characters when the rule is
/// saved in the web UI.
const MAX_ADDRESSES_PER_RULE: usize = 32;

/// A traffic direction, with the keywords that select the direction and the peer's address, both in the firewall file
/// and in iptables.
struct Direction {
    keyword: &'static str,
    peer_option: &'static str,
    chain: &'static str,
    iptables_option: &'static str,
}

const IN: Direction =
    Direction { keyword: "IN", peer_option: "-source", chain: HOST_IN, iptables_option: "-s" };
const OUT: Direction =
    Direction { keyword: "OUT", peer_option: "-dest", chain: HOST_OUT, iptables_option: "-d" };

/// Returns the desired content of the firewall file if the rules for VRRP are missing or not yet loaded. Returns `None`
/// if there is nothing to do.
pub fn pending_content(node: &Node, instance: &Instance) -> anyhow::Result<Option<String>> {
    if !pve_firewall::is_enabled(node)? {
        return Ok(None);
    }
    let before = read(node)?;
    let after = content_with_rules(&before, instance);
    Ok((before != after || missing_rule(node, instance)?.is_some()).then_some(after))
}

/// Writes the rules and waits until the firewall of this node has loaded them.
pub fn open(node: &Node, instance: &Instance, deadline: Deadline) -> anyhow::Result<()> {
    edit(node, deadline, |text| content_with_rules(text, instance))?;
    let description = format!(
        "pve-firewall to allow VRRP (\"pve-firewall compile\" shows what prevents it from loading {PATH})"
    );
    deadline.within(node, LOAD_TIMEOUT).wait(node, &description, Duration::from_millis(500), || {
        Ok(missing_rule(node, instance)?.map_or(Progress::Done(()), Progress::Pending))
    })
}

/// Returns the content of the firewall file without the managed rules, or `None` if it has none. This also applies
/// while the firewall is disabled.
pub fn content_without_rules(node: &Node) -> anyhow::Result<Option<String>> {
    let before = read(node)?;
    Ok(Some(firewall_file::with_rules_replaced(&before, MARKER, &[])).filter(|after| *after != before))
}

/// Removes the managed rules.
pub fn close(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    edit(node, deadline, |text| firewall_file::with_rules_replaced(text, MARKER, &[]))
}

fn read(node: &Node) -> anyhow::Result<String> {
    Ok(node.pmxcfs().read(PATH)?.unwrap_or_default())
}

fn edit(node: &Node, deadline: Deadline, change: impl Fn(&str) -> String) -> anyhow::Result<()> {
    // All nodes run this concurrently and only the first has anything to write, so check before taking the lock.
    let text = read(node)?;
    if change(&text) == text {
        return Ok(());
    }
    let _lock = ClusterLock::acquire(node, pve_firewall::LOCK, deadline)?;
    pve_firewall::edit(node, change)
}

fn content_with_rules(text: &str, instance: &Instance) -> String {
    let lines: Vec<String> = rules(text, instance).into_iter().map(|(line, ..)| line).collect();
    firewall_file::with_rules_replaced(text, MARKER, &lines)
}

/// Returns the line of each rule, together with its direction and its addresses.
fn rules<'a>(text: &str, instance: &'a Instance) -> Vec<(String, &'static Direction, Vec<&'a str>)> {
    let mut addresses: Vec<&str> =
        instance.peers.iter().chain([&instance.own_address]).map(String::as_str).collect();
    addresses.sort_unstable();
    let blocks_outgoing =
        FirewallFile::parse(Scope::Cluster, text).policy("out").is_some_and(|policy| policy != "accept");
    let mut rules = Vec::new();
    for direction in [&IN].into_iter().chain(blocks_outgoing.then_some(&OUT)) {
        for chunk in addresses.chunks(MAX_ADDRESSES_PER_RULE) {
            let line = format!(
                "{} ACCEPT {} {} -p 112 {MARKER}",
                direction.keyword,
                direction.peer_option,
                chunk.join(",")
            );
            rules.push((line, direction, chunk.to_vec()));
        }
    }
    rules
}

/// Describes the first rule that is not loaded yet. Rules that the administrator has disabled are skipped, because they
/// are never loaded.
fn missing_rule(node: &Node, instance: &Instance) -> anyhow::Result<Option<String>> {
    let text = read(node)?;
    for (line, direction, addresses) in rules(&text, instance) {
        if !text.lines().any(|existing| existing.trim() == line) {
            continue;
        }
        let Some(loaded) = pve_firewall::loaded_rules(node, false, direction.chain)? else { continue };
        // Depending on its version, iptables lists the protocol by number or by name.
        let is_loaded = |address: &str| {
            let rule = |protocol| {
                format!(
                    "-A {} {} {address}/32 -p {protocol} -j RETURN",
                    direction.chain, direction.iptables_option
                )
            };
            ["112", "vrrp"].map(rule).iter().any(|rule| loaded.lines().any(|existing| existing == rule))
        };
        if let Some(address) = addresses.into_iter().find(|address| !is_loaded(address)) {
            return Ok(Some(format!("{} has no rule for {address}", direction.chain)));
        }
    }
    Ok(None)
}
