//! Plans a new link for a cluster whose existing links no longer connect all members. Performs no I/O.
//!
//! /etc/pve cannot distribute the change, so every member is given the same new corosync.conf directly. All members
//! derive it from the same facts. Existing links are neither changed nor removed until the members are connected again.

use std::collections::BTreeSet;

use formats::corosync_conf::{CorosyncConf, Links};
use formats::facts::{ClusterConfig, ClusterState, NodeFacts};
use formats::inventory::DesiredNode;
use formats::network::Network;

use super::{ActiveLinks, Change, desired_links};

/// The change that reconnects the members.
pub struct Reconnection {
    /// The corosync.conf in /etc/pve.
    pub before: CorosyncConf,
    /// The new corosync.conf.
    pub after: CorosyncConf,
    /// The links that are added.
    pub changes: Vec<Change>,
    /// The changes that remain to be made once the members are connected.
    pub later_changes: Vec<Change>,
}

/// Plans the reconnection, or returns every reason for refusing it. Returns `None` if the members are connected.
pub fn plan(
    cluster_name: &str,
    nodes: &[DesiredNode],
    networks: &[(u8, Network)],
) -> Result<Option<Reconnection>, Vec<String>> {
    let members = nodes
        .iter()
        .filter_map(DesiredNode::facts)
        .filter_map(|facts| Some((facts, facts.cluster.as_ref()?)));
    let members: Vec<_> = members.filter(|(_, cluster)| cluster.name == cluster_name).collect();
    let sees_all =
        |cluster: &ClusterConfig| cluster.nodes.iter().all(|conf_node| conf_node.online == Some(true));
    let Some((_, newest)) = members.iter().max_by_key(|(_, cluster)| cluster.config_version) else {
        return Ok(None);
    };
    if members.iter().any(|(_, cluster)| sees_all(cluster)) {
        return Ok(None);
    }
    let mut problems = Vec::new();
    for conf_node in &newest.nodes {
        let member = members.iter().find(|(facts, _)| facts.node == conf_node.name);
        let problem = match member {
            None => Some("does not respond as a member, and would miss the change"),
            Some((facts, cluster)) => obstacle(facts, cluster, newest),
        };
        problems.extend(problem.map(|problem| format!("{} {problem}: run sddc.pve.recover", conf_node.name)));
    }
    let partitions =
        members.iter().filter_map(|(facts, _)| facts.quorum.as_ref()).filter(|quorum| quorum.quorate);
    if partitions.map(|quorum| &quorum.members).collect::<BTreeSet<_>>().len() > 1 {
        problems.push(
            "two partitions have quorum, and one would lose its changes to /etc/pve: run sddc.pve.recover"
                .to_owned(),
        );
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let before = CorosyncConf::parse(&newest.text)
        .map_err(|error| vec![format!("cannot parse corosync.conf: {error}")])?;
    if let Some(problem) = super::transport_problem(&before) {
        return Err(vec![problem]);
    }
    let mut running = ActiveLinks { links: running_links(&before, &members), working: BTreeSet::new() };
    let desired = desired_links(&before, &running.links, nodes, networks)?;
    let mut changes = Vec::new();
    while let Ok(Some(change @ Change::Add(..))) = running.next_change(&desired) {
        running = running.after(&change);
        changes.push(change);
    }
    if changes.is_empty() {
        return Err(vec![
            "the members are not connected, and the inventory has no new link that could connect them: run \
             sddc.pve.recover"
                .to_owned(),
        ]);
    }
    let later_changes = running.changes(&desired).map_err(|error| vec![format!("{error:#}")])?;
    let mut after = before.clone();
    after.set_links(&running.links);
    // An earlier attempt may have started corosync with a version that never reached /etc/pve.
    let loaded = members
        .iter()
        .flat_map(|(_, cluster)| &cluster.nodes)
        .filter_map(|conf_node| conf_node.config_version);
    let version = loaded.chain([newest.config_version]).max();
    while after.config_version() <= version {
        after.increment_version();
    }
    Ok(Some(Reconnection { before, after, changes, later_changes }))
}

/// Returns why a member cannot take part, if something other than the network keeps it from connecting.
fn obstacle(facts: &NodeFacts, cluster: &ClusterConfig, newest: &ClusterConfig) -> Option<&'static str> {
    let own_links = cluster.node(&facts.node).into_iter().flat_map(|conf_node| conf_node.links.values());
    let has_lost_address = own_links.into_iter().any(|address| !facts.has_address(address));
    [
        (!facts.unknown.is_empty(), "did not report all of its facts"),
        (facts.operation.is_some(), "has an unfinished operation"),
        (cluster.digest != newest.digest, "has a different corosync.conf"),
        (facts.quorum.is_none() && !has_lost_address, "is not running corosync"),
        (!facts.pmxcfs.mounted, "is not running pmxcfs"),
        // A member without quorum restarts corosync, which then accepts any address.
        (
            facts.state == ClusterState::Member && cluster.stale_address().is_some(),
            "is running corosync with outdated addresses",
        ),
    ]
    .into_iter()
    .find_map(|(applies, obstacle)| applies.then_some(obstacle))
}

/// Returns the links in corosync.conf, and those that an earlier attempt added on every member.
fn running_links(conf: &CorosyncConf, members: &[(&NodeFacts, &ClusterConfig)]) -> Links {
    let mut links = Links::new();
    for (facts, _) in members {
        for link in &facts.links {
            links.entry(link.number).or_default().addresses.insert(facts.node.clone(), link.address.clone());
        }
    }
    links.retain(|_, link| link.addresses.len() == conf.nodes().len());
    links.extend(conf.cluster_links());
    links
}
