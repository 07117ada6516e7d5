//! Lets VRRP through Proxmox VE's firewall, which has no rule for it (PVE/Firewall.pm, `enable_host_firewall`): a node that does not hear
//! who has the address takes it too. The rules are in the file for all nodes, so each node must want the same ones.

use std::time::Duration;

use host::{Deadline, Node, Progress};
use operation::cluster_lock::ClusterLock;
use tools::keepalived::Instance;
use tools::pve_firewall::{self, HOST_IN, HOST_OUT, LOAD_TIMEOUT, PATH};

/// The comment of our rules.
const MARK: &str = "# sddc.pve.datacenter";
/// Addresses in one rule: the API takes no list of more than 512 characters back from its web UI.
const LIST: usize = 32;

/// One direction, as the file and as iptables name it and the other node in it.
struct Way {
    word: &'static str,
    other: &'static str,
    chain: &'static str,
    listed: &'static str,
}

const IN: Way = Way { word: "IN", other: "-source", chain: HOST_IN, listed: "-s" };
const OUT: Way = Way { word: "OUT", other: "-dest", chain: HOST_OUT, listed: "-d" };

/// The file as it must become, if anything is to be done so that this node and the others hear each other.
pub fn due(node: &Node, instance: &Instance) -> anyhow::Result<Option<String>> {
    if !pve_firewall::is_enabled(node)? {
        return Ok(None);
    }
    let before = read(node)?;
    let after = opened(&before, instance);
    Ok((before != after || waits_for(node, instance)?.is_some()).then_some(after))
}

/// Writes the rules, and returns when the firewall of this node has them.
pub fn open(node: &Node, instance: &Instance, deadline: Deadline) -> anyhow::Result<()> {
    edit(node, deadline, |text| opened(text, instance))?;
    let what = format!(
        "pve-firewall to let VRRP pass (\"pve-firewall compile\" says what keeps it from loading {PATH})"
    );
    deadline.within(node, LOAD_TIMEOUT).wait(node, &what, Duration::from_millis(500), || {
        Ok(waits_for(node, instance)?.map_or(Progress::Done(()), Progress::Pending))
    })
}

/// The file without our rules, if it has any; also while the firewall is off.
pub fn closed(node: &Node) -> anyhow::Result<Option<String>> {
    let before = read(node)?;
    Ok(Some(pve_firewall::with_rules_replaced(&before, MARK, &[])).filter(|after| *after != before))
}

/// Takes the rules away.
pub fn close(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    edit(node, deadline, |text| pve_firewall::with_rules_replaced(text, MARK, &[]))
}

fn read(node: &Node) -> anyhow::Result<String> {
    Ok(node.pmxcfs().read(PATH)?.unwrap_or_default())
}

fn edit(node: &Node, deadline: Deadline, change: impl Fn(&str) -> String) -> anyhow::Result<()> {
    // All nodes come at once, and only the first has anything to write.
    let text = read(node)?;
    if change(&text) == text {
        return Ok(());
    }
    let _lock = ClusterLock::acquire(node, pve_firewall::LOCK, deadline)?;
    pve_firewall::edit(node, change)
}

fn opened(text: &str, instance: &Instance) -> String {
    let lines: Vec<String> = rules(text, instance).into_iter().map(|(line, ..)| line).collect();
    pve_firewall::with_rules_replaced(text, MARK, &lines)
}

/// Each rule's line, with its direction and its addresses.
fn rules<'a>(text: &str, instance: &'a Instance) -> Vec<(String, &'static Way, Vec<&'a str>)> {
    let mut all: Vec<&str> = instance.peers.iter().chain([&instance.own_address]).map(String::as_str).collect();
    all.sort_unstable();
    let drops_out =
        pve_firewall::option(text, "policy_out").is_some_and(|it| !it.eq_ignore_ascii_case("ACCEPT"));
    let mut rules = Vec::new();
    for way in [&IN].into_iter().chain(drops_out.then_some(&OUT)) {
        for list in all.chunks(LIST) {
            let line = format!("{} ACCEPT {} {} -p 112 {MARK}", way.word, way.other, list.join(","));
            rules.push((line, way, list.to_vec()));
        }
    }
    rules
}

/// What is not in force yet. A rule that the administrator has switched off never will be.
fn waits_for(node: &Node, instance: &Instance) -> anyhow::Result<Option<String>> {
    let text = read(node)?;
    for (line, way, addresses) in rules(&text, instance) {
        if !text.lines().any(|known| known.trim() == line) {
            continue;
        }
        let Some(loaded) = pve_firewall::loaded_rules(node, false, way.chain)? else { continue };
        // Whether iptables lists the number or the name depends on its version.
        let has = |address: &str| {
            let rule =
                |protocol| format!("-A {} {} {address}/32 -p {protocol} -j RETURN", way.chain, way.listed);
            ["112", "vrrp"].map(rule).iter().any(|rule| loaded.lines().any(|known| known == rule))
        };
        if let Some(address) = addresses.into_iter().find(|address| !has(address)) {
            return Ok(Some(format!("{} has no rule for {address}", way.chain)));
        }
    }
    Ok(None)
}
