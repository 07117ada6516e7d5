//! Checks whether this node may join, based on its facts and the join data. The checks cover everything that PVE would
//! notice too late or not at all, and they change nothing.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::{self, CorosyncConf, LinkAddress};
use formats::facts::{FORMER_NAME, NodeFacts};
use formats::network;
use host::{Deadline, Node, Progress};
use observe::membership_state::MembershipState;
use tools::api::{Peer, PeerCluster};

use crate::admission::{self, NewNode};
use crate::credential::seal::JoinData;

/// Returns every reason why this node cannot join or create a cluster. The list is empty if it can.
///
/// Set `ignores_guests` if the node is the first of a cluster or imports its guests.
pub fn node_problems(facts: &NodeFacts, links: &[LinkAddress], ignores_guests: bool) -> Vec<String> {
    let mut problems = Vec::new();
    let name = &facts.node;
    if facts.version.is_none() {
        problems.push("Proxmox VE is not installed on this node".to_owned());
    }
    if !facts.pmxcfs.mounted {
        problems.push("/etc/pve is not mounted: see \"systemctl status pve-cluster\"".to_owned());
    }
    problems.extend(facts.ensure_known(&["guests"]).err().map(|error| error.to_string()));
    if !facts.guests.is_empty() && !ignores_guests {
        let ids: Vec<String> = facts.guests.iter().map(|guest| guest.vmid.to_string()).collect();
        problems.push(format!(
            "this node has guests ({}), and joining would replace their configuration with the cluster's: import \
             them with the option \"with_guests\", or move them to another node",
            ids.join(", ")
        ));
    }
    for leftover in facts.leftovers.iter().filter(|leftover| leftover.id != "unfinished-operation") {
        let remedy = if leftover.id == FORMER_NAME {
            "move them first"
        } else {
            "separate the node as described in pvecm(1)"
        };
        problems.push(format!(
            "{} is left over from an earlier cluster: {}; {remedy}",
            leftover.path, leftover.detail
        ));
    }
    if facts.quorum.is_some() && facts.cluster.is_none() {
        problems.push("corosync is running although this node is not in a cluster: stop corosync".to_owned());
    }
    problems.extend(link_problems(facts, links));
    let is_own_address = |address: &&String| {
        facts.addresses.iter().any(|own_address| network::addresses_equal(&own_address.address, address))
    };
    let usable_address = facts.name_addresses.iter().find(is_own_address);
    if usable_address.is_none() || facts.name_addresses.iter().any(|address| is_loopback(address)) {
        problems.push(format!(
            "the node name {name:?} resolves to [{}], but must resolve to a non-loopback address of this node: \
             correct /etc/hosts, and do not use 127.0.1.1",
            facts.name_addresses.join(", ")
        ));
    }
    problems
}

/// Returns the problems with the links themselves. Each address must be configured on an interface of this node and
/// used only once.
pub fn link_problems(facts: &NodeFacts, links: &[LinkAddress]) -> Vec<String> {
    let mut problems = Vec::new();
    if links.is_empty() {
        problems
            .push("no link is specified: specify at least link 0 with an address of this node".to_owned());
    }
    for (index, link) in links.iter().enumerate() {
        let number = link.number;
        if number > formats::corosync_conf::MAX_LINK {
            problems.push(format!(
                "link {number} is invalid: link numbers range from 0 to {}",
                formats::corosync_conf::MAX_LINK
            ));
        }
        if !facts
            .addresses
            .iter()
            .any(|own_address| network::addresses_equal(&own_address.address, &link.address))
        {
            problems.push(format!(
                "address {} of link {number} is not configured on any interface of this node, whose addresses are {}",
                link.address,
                facts.addresses.iter().map(|own_address| own_address.address.as_str()).collect::<Vec<_>>().join(", ")
            ));
        }
        let is_used = |other: &LinkAddress| network::addresses_equal(&other.address, &link.address);
        if links[..index].iter().any(|other| other.number == number) {
            problems.push(format!("link {number} is specified twice"));
        } else if links[..index].iter().any(is_used) {
            problems.push(format!("address {} is used for two links", link.address));
        }
    }
    problems
}

/// Fails unless the join data is for this cluster and lists this node with the given links.
pub fn validate_join_data(
    join_data: &JoinData,
    cluster_name: &str,
    links: &[LinkAddress],
) -> anyhow::Result<()> {
    let conf = CorosyncConf::parse(&join_data.corosync_conf)
        .context("cannot parse corosync.conf in the join data")?;
    ensure!(
        join_data.cluster_name == cluster_name && conf.cluster_name() == Some(cluster_name),
        "the join data is for cluster {:?}, not {cluster_name:?}: request it from a member of the correct cluster",
        join_data.cluster_name
    );
    let problems = conf.problems();
    ensure!(problems.is_empty(), "the cluster's corosync.conf is invalid: {}", problems.join("; "));
    let entry = conf.node(&join_data.node).with_context(|| {
        format!(
            "the join data does not list node {:?}: request new join data with pve_cluster_member",
            join_data.node
        )
    })?;
    let requested_links = corosync_conf::by_number(links);
    ensure!(
        entry.links == requested_links,
        "the cluster lists this node with links {:?}, but {requested_links:?} were specified: remove the node from the \
         cluster with pve_cluster_member state=absent, or correct the links",
        entry.links
    );
    Ok(())
}

/// Whether a node that the cluster would accept can join now, or what must happen first.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    /// The node can join immediately.
    Ready,
    /// The node must wait for these nodes, which are joining or have not finished their join.
    WaitingFor(Vec<String>),
    /// The node can join once the entry left by its own earlier join has been removed.
    StaleEntry,
}

/// Queries the peer's cluster. If the cluster has no quorum although no node is joining, it is given a short time to
/// regain quorum.
pub fn stable_cluster(node: &Node, peer: &Peer<'_>) -> anyhow::Result<Option<PeerCluster>> {
    let deadline = Deadline::after(node, admission::join_lock::STABILISATION_TIMEOUT);
    deadline.wait(node, "the peer's quorum", Duration::from_secs(1), || {
        let cluster = peer.cluster()?;
        let is_unstable =
            cluster.as_ref().is_some_and(|cluster| !cluster.is_quorate && !cluster.has_pending_node);
        Ok(if is_unstable && !deadline.is_expired(node) {
            Progress::Pending("the peer has no quorum".to_owned())
        } else {
            Progress::Done(cluster)
        })
    })
}

/// Determines when a node can join the cluster that a peer's API reports. Fails with the reason if it cannot join at
/// all.
pub fn readiness(
    peer: IpAddr,
    cluster: Option<&PeerCluster>,
    cluster_name: &str,
    new_node: &NewNode,
) -> anyhow::Result<Readiness> {
    let Some(cluster) = cluster else {
        bail!(
            "peer {peer} is not in a cluster: create {cluster_name:?} there first, or specify a member of that \
             cluster"
        );
    };
    ensure!(
        cluster.name == cluster_name,
        "peer {peer} is in cluster {:?}, not {cluster_name:?}: specify a member of the correct cluster",
        cluster.name
    );
    ensure!(
        !cluster.is_ha_active,
        "high availability is active on peer {peer}, which could be fenced if it loses quorum during the join: \
         disarm HA there first (pve_ha_disarm, or sddc.pve.site with -e pve_ha_disarm=true)"
    );
    let offline = cluster.nodes.iter().map(|node| &node.name).filter(|name| !cluster.online.contains(name));
    let membership = MembershipState {
        pending: match &cluster.node_without_certificate {
            Some(name) => [name.clone()].into(),
            None => offline.filter(|_| cluster.has_pending_node).cloned().collect(),
        },
        nodes: cluster.nodes.clone(),
        online: cluster.online.iter().cloned().collect(),
        is_quorate: cluster.is_quorate,
        has_qdevice: cluster.has_qdevice,
        ..MembershipState::default()
    };
    let name = &new_node.name;
    let decide = |membership: &MembershipState| {
        admission::decide(membership, std::slice::from_ref(new_node))
            .map_err(|problems| anyhow::anyhow!(problems.join("; ")))
    };
    if cluster.has_node(name) {
        ensure!(
            decide(&membership)?.online.is_empty(),
            "another host is already a member under the name {name:?}"
        );
        ensure_removable(peer, cluster, name)
            .with_context(|| format!("node {name:?} is already in the node list of {cluster_name:?}"))?;
    }
    let lock_holders =
        cluster.join_locks.iter().filter(|lock| lock.blocks(name, cluster.now)).map(|lock| &lock.node);
    let lock_holders: Vec<String> = lock_holders.cloned().collect();
    // A node that joins with a token or over SSH is pending without holding a lock, so both kinds can be ahead at once.
    let pending: Vec<_> = membership.pending.iter().filter(|pending| *pending != name).cloned().collect();
    decide(&membership.after_joining(&[&lock_holders[..], &pending].concat()))?;
    let blocking_nodes = if lock_holders.is_empty() { pending } else { lock_holders };
    Ok(match (blocking_nodes.is_empty(), cluster.has_node(name)) {
        (false, _) => Readiness::WaitingFor(blocking_nodes),
        (true, true) => Readiness::StaleEntry,
        (true, false) => Readiness::Ready,
    })
}

/// Fails unless a node may be removed from the node list through the API. The rules are the same as in `withdrawal`,
/// but are evaluated against the state that the API reports.
pub(super) fn ensure_removable(peer: IpAddr, cluster: &PeerCluster, name: &str) -> anyhow::Result<()> {
    let was_never_online = cluster.node_without_certificate.as_deref() == Some(name);
    let are_others_online =
        cluster.nodes.iter().all(|node| node.name == name || cluster.online.contains(&node.name));
    ensure!(
        cluster.is_quorate || !was_never_online || cluster.nodes.len() > 2,
        "the cluster has no quorum without this node, so the node cannot be removed through the API: on {peer} run \
         \"pvecm expected 1\" and \"pvecm delnode {name}\", then run the join again"
    );
    // PVE tells corosync to kill the node by its ID, which would also affect any other node with the same ID.
    let ids = || cluster.nodes.iter().map(|node| (node.name == name, node.nodeid));
    let shares_id = ids().any(|(is_this_node, id)| is_this_node && ids().any(|other| other == (false, id)));
    ensure!(
        cluster.is_quorate && was_never_online && are_others_online && !shares_id,
        "only a member can check whether the node may be removed: use sddc.pve.remove -e pve_remove={name}, or \
         pve_cluster_member state=absent on {peer}"
    );
    Ok(())
}

fn is_loopback(address: &str) -> bool {
    address.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use formats::corosync_conf::ConfNode;
    use formats::join_lock::JoinLock;

    use super::*;

    #[test]
    fn node_waits_if_one_node_holds_the_lock_while_another_is_pending() {
        let links = |id: u32| BTreeMap::from([(0, format!("10.88.0.1{id}"))]);
        let entry = |id| ConfNode { name: format!("pve{id}"), nodeid: id, votes: 1, links: links(id) };
        let cluster = PeerCluster {
            name: "prod".to_owned(),
            is_quorate: true,
            config_version: 3,
            nodes: [1, 2, 3].map(entry).into(),
            online: vec!["pve1".to_owned(), "pve2".to_owned()],
            has_pending_node: true,
            node_without_certificate: Some("pve3".to_owned()),
            has_qdevice: false,
            is_ha_active: false,
            join_locks: vec![JoinLock::after(&[], "pve4", 200)],
            now: 100,
        };
        let new_node = NewNode { name: "pve5".to_owned(), links: links(5), ..NewNode::default() };
        let readiness = readiness([10, 88, 0, 11].into(), Some(&cluster), "prod", &new_node);
        assert_eq!(readiness.unwrap(), Readiness::WaitingFor(vec!["pve4".to_owned()]));
    }
}
