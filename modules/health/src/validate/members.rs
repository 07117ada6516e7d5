//! Checks the cluster membership and the links between the members.

use std::collections::BTreeSet;
use std::net::IpAddr;

use formats::facts::{ClusterConfig, NodeFacts};
use formats::finding::Finding;
use formats::plural;

use super::{Expected, RECOVER, Subject};

/// Explains why the node is not a member of the expected cluster.
pub(super) fn not_in_cluster(facts: &NodeFacts, expected: &str) -> anyhow::Result<Finding> {
    match &facts.cluster {
        Some(other) => Finding::failed(
            format!("the node is in cluster {:?}, not in {expected:?}", other.name),
            "correct the option \"cluster_name\" or the inventory",
        ),
        None if !facts.problems.is_empty() => Finding::failed(
            format!("cannot determine the node's cluster: {}", facts.problems.join("; ")),
            "repair the unreadable files; /etc/corosync holds the copy of corosync.conf that corosync last loaded",
        ),
        None if facts.quorum.is_some() => Finding::failed(
            "the node runs corosync and votes, but has its own /etc/pve, which it does not share with the cluster",
            RECOVER,
        ),
        None if expected.is_empty() => {
            Finding::failed("the node is not in a cluster", "form a cluster with sddc.pve.site")
        }
        None if !facts.leftovers.is_empty() => Finding::failed(
            format!("the node is not in {expected:?}, but has leftovers from a cluster"),
            RECOVER,
        ),
        None if !facts.guests.is_empty() => Finding::failed(
            format!("the node has guests and is not in a cluster, but should be in {expected:?}"),
            format!("run sddc.pve.site -e pve_join_with_guests={}", facts.node),
        ),
        None => Finding::failed(
            format!("the node is not in a cluster, but should be in {expected:?}"),
            "join a new node with sddc.pve.site, or bring a reinstalled member back with sddc.pve.reinstate",
        ),
    }
}

/// Returns whether a member is offline and was declared absent.
pub(super) fn is_known_offline(subject: &Subject<'_>, name: &str) -> bool {
    let is_offline = |node: &formats::facts::ClusterNode| node.name == name && node.online != Some(true);
    subject.expected.known_offline.iter().any(|absent| absent == name)
        && subject.cluster.nodes.iter().any(is_offline)
}

/// Checks that exactly the expected nodes are configured and online.
pub(super) fn complete(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["quorum"])?;
    let configured_names: BTreeSet<&str> =
        subject.cluster.nodes.iter().map(|node| node.name.as_str()).collect();
    let mut problems = Vec::new();
    let mut affected_nodes = Vec::new();
    // The remedy for the first problem is the next step.
    let mut next_step = None;
    let mut report = |label: &str, names: Vec<&str>, remedy: &'static str| {
        if !names.is_empty() {
            next_step.get_or_insert(remedy);
            affected_nodes.extend(names.iter().map(|name| (*name).to_owned()));
            problems.push(format!("{label}: {}", names.join(", ")));
        }
    };
    let nodes = || subject.cluster.nodes.iter();
    let is_online_in_pmxcfs = |name: &str| subject.facts.pmxcfs.online.iter().any(|online| online == name);
    let missing_in_pmxcfs =
        nodes().filter(|node| node.online == Some(true) && !is_online_in_pmxcfs(&node.name));
    let missing_in_pmxcfs = missing_in_pmxcfs.map(|node| node.name.as_str()).collect();
    report("voting in corosync without sharing /etc/pve", missing_in_pmxcfs, RECOVER);
    let offline = || nodes().filter(|node| node.online != Some(true)).map(|node| node.name.as_str());
    let unexpectedly_offline = offline().filter(|name| !is_known_offline(subject, name)).collect();
    report("offline", unexpectedly_offline, "power the nodes on; if they are running, run sddc.pve.recover");
    if let Some(names) = &subject.expected.nodes {
        let expected: BTreeSet<&str> = names.iter().map(String::as_str).collect();
        let missing: Vec<&str> = expected.difference(&configured_names).copied().collect();
        let unexpected: Vec<&str> = configured_names.difference(&expected).copied().collect();
        let remedy = if missing.len() == unexpected.len() {
            "if these are the same nodes under other names, use the cluster's names or the nodes' addresses"
        } else if missing.iter().any(|name| subject.expected.not_joining.iter().any(|other| other == name)) {
            "correct the failure of these hosts earlier in the play, and run it again"
        } else {
            "join them with sddc.pve.site"
        };
        report("missing from the node list", missing, remedy);
        report("in the node list but not expected", unexpected, "add them to the inventory");
    }
    if let Some(count) = subject.expected.node_count.filter(|count| *count != configured_names.len()) {
        problems.push(format!(
            "the cluster has {} nodes instead of the expected {count}",
            configured_names.len()
        ));
    }
    let offline_names: Vec<&str> = offline().collect();
    match (problems.is_empty(), offline_names.is_empty()) {
        (true, true) => {
            return Finding::passed(format!("{}, all online", plural::count(configured_names.len(), "node")));
        }
        (true, false) => {
            return Finding::warned(
                format!("offline as expected: {}", offline_names.join(", ")),
                "once the node is back online, run sddc.pve.site to update its corosync.conf",
            );
        }
        _ => {}
    }
    affected_nodes.sort();
    affected_nodes.dedup();
    // Several problems have a single cause only if they all concern the same node.
    let affected_nodes =
        if problems.len() == 1 || affected_nodes.len() == 1 { affected_nodes } else { Vec::new() };
    let next_step = next_step.unwrap_or("join the missing nodes, or correct the expected number");
    Finding::failed_due_to(problems.join("; "), next_step, affected_nodes)
}

/// Returns whether all members are online, and no join will give the cluster the expected nodes: a missing node has
/// dropped out of the play, or the cluster has as many nodes as expected, but under other names.
pub(super) fn stays_incomplete(cluster: &ClusterConfig, expected: &Expected) -> bool {
    let Some(names) = &expected.nodes else { return false };
    let missing: Vec<&String> =
        names.iter().filter(|name| cluster.nodes.iter().all(|node| node.name != **name)).collect();
    let has_other_names = !missing.is_empty() && names.len() == cluster.nodes.len();
    cluster.nodes.iter().all(|node| node.online == Some(true))
        && (has_other_names || missing.iter().any(|name| expected.not_joining.contains(name)))
}

/// Checks that each link uses a local address and is connected to every other node.
pub(super) fn links_connected(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["addresses", "links"])?;
    let others: Vec<_> = subject
        .cluster
        .nodes
        .iter()
        .filter(|node| node.name != subject.facts.node && !is_known_offline(subject, &node.name))
        .collect();
    let configured: BTreeSet<u8> =
        subject.cluster.nodes.iter().flat_map(|node| node.links.keys().copied()).collect();
    let expected: BTreeSet<u8> = match &subject.expected.links {
        Some(links) => links.iter().copied().collect(),
        None => configured.clone(),
    };
    let mut problems: Vec<String> =
        expected.difference(&configured).map(|number| format!("link {number} is not configured")).collect();
    let own_entry = subject.cluster.nodes.iter().find(|node| node.name == subject.facts.node);
    let mut has_foreign_address = false;
    for (number, address) in own_entry.iter().flat_map(|node| &node.links) {
        // `pvecm create` accepts an address that the node does not have, and corosync still starts.
        if !subject.facts.has_address(address) && address.parse::<IpAddr>().is_ok() {
            has_foreign_address = true;
            problems.push(format!("link {number} uses {address}, which is not an address of this node"));
        }
    }
    let has_local_problem = !problems.is_empty();
    let mut affected_nodes = BTreeSet::new();
    for number in expected.intersection(&configured) {
        let link = subject.facts.links.iter().find(|link| link.number == *number);
        for other in &others {
            let peer = link.and_then(|link| link.peers.iter().find(|peer| peer.nodeid == other.nodeid));
            if !peer.is_some_and(|peer| peer.connected) {
                let status = peer.map_or("not reported by corosync", |peer| peer.status.as_str());
                problems.push(format!("link {number} to {} is {status}", other.name));
                affected_nodes.extend((!has_local_problem).then(|| other.name.clone()));
            }
        }
    }
    if problems.is_empty() {
        return Finding::passed(format!(
            "{} to {}",
            plural::count(expected.len(), "link"),
            plural::count(others.len(), "node")
        ));
    }
    if has_foreign_address {
        return Finding::failed(problems.join("; "), RECOVER);
    }
    Finding::failed_due_to(
        problems.join("; "),
        "bring the node or its link up, and open UDP port 5405 plus the link number on both sides; pve_link_probe \
         shows which direction is blocked",
        affected_nodes.into_iter().collect(),
    )
}

/// Checks the address that pmxcfs announces. pmxcfs resolves the node's name at startup and keeps announcing that
/// address for as long as it runs.
pub(super) fn announced_address(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["addresses"])?;
    let is_address = |announced: &&String| announced.parse::<IpAddr>().is_ok();
    let Some(announced) = subject.facts.pmxcfs.address.as_ref().filter(is_address) else {
        return Finding::skipped("pmxcfs does not announce an address");
    };
    if subject.facts.has_address(announced) {
        return Finding::passed(announced.clone());
    }
    let local_addresses: Vec<&str> =
        subject.facts.addresses.iter().map(|local| local.address.as_str()).collect();
    Finding::failed(
        format!(
            "pmxcfs announces {announced} for this node, but that is not one of the node's addresses ({})",
            local_addresses.join(", ")
        ),
        "run sddc.pve.recover -e pve_recover=apply",
    )
}
