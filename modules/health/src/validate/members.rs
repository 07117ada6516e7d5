//! Checks of who is in the cluster and connected.

use std::collections::BTreeSet;
use std::net::IpAddr;

use formats::facts::NodeFacts;
use formats::finding::Finding;
use formats::network::addresses_equal;

use super::Subject;

/// Why the node does not count as a member of the wanted cluster.
pub(super) fn not_in_cluster(facts: &NodeFacts, wanted: &str) -> anyhow::Result<Finding> {
    match &facts.cluster {
        Some(other) => Finding::failed(
            format!("the node is in cluster {:?}, not in {wanted:?}", other.name),
            "correct cluster_name or the inventory",
        ),
        None if !facts.problems.is_empty() => Finding::failed(
            format!("the node's cluster is not known: {}", facts.problems.join("; ")),
            "repair what can't be read; corosync.conf is also in /etc/corosync, as corosync last took it",
        ),
        None => Finding::failed(
            format!("the node is not in a cluster, expected {wanted:?}"),
            "join a new node with sddc.pve.site; bring a reinstalled member back with sddc.pve.reinstate",
        ),
    }
}

/// Whether a member is off and known to be.
pub(super) fn may_be_off(subject: &Subject<'_>, name: &str) -> bool {
    let is_off = |node: &formats::facts::ClusterNode| node.name == name && node.online != Some(true);
    subject.expected.absent.iter().any(|absent| absent == name) && subject.cluster.nodes.iter().any(is_off)
}

/// Who is listed and online is who is expected.
pub(super) fn complete(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["quorum"])?;
    let listed: BTreeSet<&str> = subject.cluster.nodes.iter().map(|node| node.name.as_str()).collect();
    let mut wrong = Vec::new();
    let mut about = Vec::new();
    let mut report = |what: &str, names: Vec<&str>| {
        if !names.is_empty() {
            about.extend(names.iter().map(|name| (*name).to_owned()));
            wrong.push(format!("{what}: {}", names.join(", ")));
        }
    };
    if let Some(names) = &subject.expected.nodes {
        let wanted: BTreeSet<&str> = names.iter().map(String::as_str).collect();
        report("not listed", wanted.difference(&listed).copied().collect());
        report("listed and not expected", listed.difference(&wanted).copied().collect());
    }
    let nodes = || subject.cluster.nodes.iter();
    let offline = || nodes().filter(|node| node.online != Some(true)).map(|node| node.name.as_str());
    report("offline", offline().filter(|name| !may_be_off(subject, name)).collect());
    let is_shown = |name: &str| subject.facts.pmxcfs.online.iter().any(|online| online == name);
    let hidden = nodes().filter(|node| node.online == Some(true) && !is_shown(&node.name));
    report("online for corosync and not for pmxcfs", hidden.map(|node| node.name.as_str()).collect());
    if let Some(count) = subject.expected.count.filter(|count| *count != listed.len()) {
        wrong.push(format!("{} nodes are listed, {count} are expected", listed.len()));
    }
    let off: Vec<&str> = offline().collect();
    match (wrong.is_empty(), off.is_empty()) {
        (true, true) => return Finding::passed(format!("{} nodes, all online", listed.len())),
        (true, false) => {
            return Finding::warned(
                format!("offline, and known to be: {}", off.join(", ")),
                "when it is back, sddc.pve.site gives it the corosync.conf that it missed",
            );
        }
        _ => {}
    }
    let about = if wrong.len() == 1 { about } else { Vec::new() };
    Finding::failed_by(
        wrong.join("; "),
        "bring the nodes up, let them join, or take them out of the cluster",
        about,
    )
}

/// Each link is local, and connected to every other node.
pub(super) fn links_connected(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["addresses", "links"])?;
    let others: Vec<_> = subject
        .cluster
        .nodes
        .iter()
        .filter(|node| node.name != subject.facts.node && !may_be_off(subject, &node.name))
        .collect();
    let configured: BTreeSet<u8> =
        subject.cluster.nodes.iter().flat_map(|node| node.links.keys().copied()).collect();
    let wanted: BTreeSet<u8> = match &subject.expected.links {
        Some(links) => links.iter().copied().collect(),
        None => configured.clone(),
    };
    let mut wrong: Vec<String> =
        wanted.difference(&configured).map(|number| format!("link {number} is not configured")).collect();
    let own = subject.cluster.nodes.iter().find(|node| node.name == subject.facts.node);
    for (number, address) in own.iter().flat_map(|node| &node.links) {
        // pvecm create takes an address that the node does not have, and corosync runs with it.
        let is_here = subject.facts.addresses.iter().any(|own| addresses_equal(&own.address, address));
        if !is_here && address.parse::<IpAddr>().is_ok() {
            wrong.push(format!("link {number} is on {address}, which is not an address of this node"));
        }
    }
    let is_own = !wrong.is_empty();
    let mut about = BTreeSet::new();
    for number in wanted.intersection(&configured) {
        let link = subject.facts.links.iter().find(|link| link.number == *number);
        for other in &others {
            let peer = link.and_then(|link| link.peers.iter().find(|peer| peer.nodeid == other.nodeid));
            if !peer.is_some_and(|peer| peer.connected) {
                let status = peer.map_or("not shown by corosync", |peer| peer.status.as_str());
                wrong.push(format!("link {number} to {} is {status}", other.name));
                about.extend((!is_own).then(|| other.name.clone()));
            }
        }
    }
    if wrong.is_empty() {
        return Finding::passed(format!("{} links to {} nodes", wanted.len(), others.len()));
    }
    Finding::failed_by(
        wrong.join("; "),
        "bring that node or its link up, and let UDP 5405 plus the link's number in on both sides: pve_link_probe \
         shows which direction is blocked",
        about.into_iter().collect(),
    )
}

/// pmxcfs looks up its own name when it starts, and gives the others that address for as long as it runs.
pub(super) fn announced_address(subject: &Subject<'_>) -> anyhow::Result<Finding> {
    subject.facts.ensure_known(&["addresses"])?;
    let is_address = |candidate: &&String| candidate.parse::<IpAddr>().is_ok();
    let Some(candidate) = subject.facts.pmxcfs.address.as_ref().filter(is_address) else {
        return Finding::skipped("pmxcfs announces no address");
    };
    if subject.facts.addresses.iter().any(|own| addresses_equal(&own.address, candidate)) {
        return Finding::passed(candidate.clone());
    }
    let own: Vec<&str> = subject.facts.addresses.iter().map(|own| own.address.as_str()).collect();
    Finding::failed(
        format!(
            "pmxcfs announces this node at {candidate}, which is not one of its addresses ({})",
            own.join(", ")
        ),
        "sddc.pve.recover repairs it; by hand: correct /etc/hosts on this node, then systemctl restart \
         pve-cluster",
    )
}
