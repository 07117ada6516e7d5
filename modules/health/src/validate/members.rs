//! Checks the cluster membership and the links between the members.

use std::collections::BTreeSet;
use std::net::IpAddr;

use formats::facts::NodeFacts;
use formats::finding::Finding;
use formats::network::addresses_equal;

use super::Subject;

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
    let mut report = |label: &str, names: Vec<&str>| {
        if !names.is_empty() {
            affected_nodes.extend(names.iter().map(|name| (*name).to_owned()));
            problems.push(format!("{label}: {}", names.join(", ")));
        }
    };
    if let Some(names) = &subject.expected.nodes {
        let expected: BTreeSet<&str> = names.iter().map(String::as_str).collect();
        report("missing from the node list", expected.difference(&configured_names).copied().collect());
        report(
            "in the node list but not expected",
            configured_names.difference(&expected).copied().collect(),
        );
    }
    let nodes = || subject.cluster.nodes.iter();
    let offline = || nodes().filter(|node| node.online != Some(true)).map(|node| node.name.as_str());
    report("offline", offline().filter(|name| !is_known_offline(subject, name)).collect());
    let is_online_in_pmxcfs = |name: &str| subject.facts.pmxcfs.online.iter().any(|online| online == name);
    let missing_in_pmxcfs =
        nodes().filter(|node| node.online == Some(true) && !is_online_in_pmxcfs(&node.name));
    report(
        "online in corosync but not in pmxcfs",
        missing_in_pmxcfs.map(|node| node.name.as_str()).collect(),
    );
    if let Some(count) = subject.expected.node_count.filter(|count| *count != configured_names.len()) {
        problems.push(format!(
            "the cluster has {} nodes instead of the expected {count}",
            configured_names.len()
        ));
    }
    let offline_names: Vec<&str> = offline().collect();
    match (problems.is_empty(), offline_names.is_empty()) {
        (true, true) => return Finding::passed(format!("{} nodes, all online", configured_names.len())),
        (true, false) => {
            return Finding::warned(
                format!("offline as expected: {}", offline_names.join(", ")),
                "once the node is back online, run sddc.pve.site to update its corosync.conf",
            );
        }
        _ => {}
    }
    let affected_nodes = if problems.len() == 1 { affected_nodes } else { Vec::new() };
    Finding::failed_due_to(
        problems.join("; "),
        "bring the nodes online, join them, or remove them from the cluster",
        affected_nodes,
    )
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
    for (number, address) in own_entry.iter().flat_map(|node| &node.links) {
        // `pvecm create` accepts an address that the node does not have, and corosync still starts.
        let is_local = subject.facts.addresses.iter().any(|local| addresses_equal(&local.address, address));
        if !is_local && address.parse::<IpAddr>().is_ok() {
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
        return Finding::passed(format!("{} links to {} nodes", expected.len(), others.len()));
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
    if subject.facts.addresses.iter().any(|local| addresses_equal(&local.address, announced)) {
        return Finding::passed(announced.clone());
    }
    let local_addresses: Vec<&str> =
        subject.facts.addresses.iter().map(|local| local.address.as_str()).collect();
    Finding::failed(
        format!(
            "pmxcfs announces {announced} for this node, but that is not one of the node's addresses ({})",
            local_addresses.join(", ")
        ),
        "run sddc.pve.recover, or correct /etc/hosts on this node and then run systemctl restart pve-cluster",
    )
}
