//! Whether this node may join, on plain facts and on the material: everything that PVE would notice too late or
//! not at all. Nothing here changes anything.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use formats::corosync_conf::{self, CorosyncConf, LinkAddress};
use formats::facts::{Address, FORMER_NAME, NodeFacts};
use formats::network::{self, Network};
use host::{Deadline, Node, Progress};
use observe::membership_state::MembershipState;
use tools::api::{Peer, PeerCluster};

use crate::admission::{self, NewNode};
use crate::credential::seal::JoinData;

/// Every reason why this node can't join a cluster or be made into one; empty when it may.
/// `ignores_guests`: it is the first node of a cluster, or takes its guests along.
pub fn node_faults(facts: &NodeFacts, links: &[LinkAddress], ignores_guests: bool) -> Vec<String> {
    let mut faults = Vec::new();
    let name = &facts.node;
    if facts.version.is_none() {
        faults.push("Proxmox VE is not installed on this node".to_owned());
    }
    if !facts.pmxcfs.mounted {
        faults.push("/etc/pve is not mounted: see \"systemctl status pve-cluster\"".to_owned());
    }
    faults.extend(facts.ensure_known(&["guests"]).err().map(|error| error.to_string()));
    if !facts.guests.is_empty() && !ignores_guests {
        let ids: Vec<String> = facts.guests.iter().map(|guest| guest.vmid.to_string()).collect();
        faults.push(format!(
            "this node has guests ({}), whose configuration a join would replace by the cluster's: take them along \
             (with_guests), or move them away",
            ids.join(", ")
        ));
    }
    for remnant in facts.remnants.iter().filter(|remnant| remnant.id != "unfinished-operation") {
        let remedy = match remnant.id == FORMER_NAME {
            true => "move them first",
            false => "separate the node as pvecm's manual says",
        };
        faults.push(format!("{} is left of an earlier cluster: {}; {remedy}", remnant.path, remnant.detail));
    }
    if facts.quorum.is_some() && facts.cluster.is_none() {
        faults.push("corosync is running on this node though it is not in a cluster: stop it".to_owned());
    }
    faults.extend(link_faults(facts, links));
    let is_own =
        |address: &&String| facts.addresses.iter().any(|own| network::addresses_equal(&own.address, address));
    let usable = facts.name_addresses.iter().find(is_own);
    if usable.is_none() || facts.name_addresses.iter().any(|address| is_loopback(address)) {
        faults.push(format!(
            "the node's own name {name:?} resolves to [{}], not to an address of this node only: correct /etc/hosts \
             (no 127.0.1.1)",
            facts.name_addresses.join(", ")
        ));
    }
    faults
}

/// What is wrong with the links themselves: each address is on an interface of this node, each used once.
pub fn link_faults(facts: &NodeFacts, links: &[LinkAddress]) -> Vec<String> {
    let mut faults = Vec::new();
    if links.is_empty() {
        faults.push("no link is given: name at least link 0 with an address of this node".to_owned());
    }
    for (index, link) in links.iter().enumerate() {
        let number = link.number;
        if number > formats::corosync_conf::MAX_LINK {
            faults.push(format!(
                "link {number} does not exist: links are 0 to {}",
                formats::corosync_conf::MAX_LINK
            ));
        }
        if !facts.addresses.iter().any(|own| network::addresses_equal(&own.address, &link.address)) {
            faults.push(format!(
                "address {} of link {number} is on no interface of this node: its addresses are {}",
                link.address,
                facts.addresses.iter().map(|own| own.address.as_str()).collect::<Vec<_>>().join(", ")
            ));
        }
        let is_used = |other: &LinkAddress| network::addresses_equal(&other.address, &link.address);
        if links[..index].iter().any(|other| other.number == number) {
            faults.push(format!("link {number} is given twice"));
        } else if links[..index].iter().any(is_used) {
            faults.push(format!("address {} is given to two links", link.address));
        }
    }
    faults
}

/// What rules out the material for this node.
pub fn material_faults(material: &JoinData, cluster_name: &str, links: &[LinkAddress]) -> anyhow::Result<()> {
    let conf = CorosyncConf::parse(&material.corosync_conf).context("corosync.conf in the join material")?;
    ensure!(
        material.cluster_name == cluster_name && conf.cluster_name() == Some(cluster_name),
        "the join material is for cluster {:?}, not {cluster_name:?}: ask a member of the right cluster",
        material.cluster_name
    );
    let findings = conf.problems();
    ensure!(findings.is_empty(), "the cluster's corosync.conf is not in order: {}", findings.join("; "));
    let listed = conf.node(&material.node).with_context(|| {
        format!("the join material does not list node {:?}: ask pve_cluster_member again", material.node)
    })?;
    let wanted = corosync_conf::by_number(links);
    ensure!(
        listed.links == wanted,
        "the cluster lists this node with links {:?}, and {wanted:?} are given: remove it from the cluster with \
         pve_cluster_member state=absent, or correct the links",
        listed.links
    );
    Ok(())
}

/// How a node can get into a cluster that would take it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Opening {
    /// At once.
    Free,
    /// After these nodes, which are joining or did not finish.
    Behind(Vec<String>),
    /// Once the entry is removed that an earlier join of this node has left.
    ListedBefore,
}

/// The peer's cluster. One that is without quorum although nobody joins has a short while to get it back.
pub fn settled_cluster(node: &Node, peer: &Peer<'_>) -> anyhow::Result<Option<PeerCluster>> {
    let deadline = Deadline::after(node, admission::join_lock::STABILISATION_TIMEOUT);
    deadline.wait(node, "the peer's quorum", Duration::from_secs(1), || {
        let cluster = peer.cluster()?;
        let is_unsettled =
            cluster.as_ref().is_some_and(|cluster| !cluster.is_quorate && !cluster.has_pending_node);
        Ok(match is_unsettled && !deadline.is_expired(node) {
            true => Progress::Pending("there is none".to_owned()),
            false => Progress::Done(cluster),
        })
    })
}

/// How a node can get into the cluster that a peer's API shows; the error is what prevents it.
pub fn opening(
    peer: IpAddr,
    cluster: Option<&PeerCluster>,
    cluster_name: &str,
    newcomer: &NewNode,
) -> anyhow::Result<Opening> {
    let Some(cluster) = cluster else {
        bail!("peer {peer} is not in a cluster: create {cluster_name:?} there first, or name a member of it");
    };
    ensure!(
        cluster.name == cluster_name,
        "peer {peer} is in cluster {:?}, not {cluster_name:?}: name a member of the right one",
        cluster.name
    );
    ensure!(
        !cluster.is_ha_active,
        "high availability is active on peer {peer}, which could be fenced when it loses quorum during the join: \
         disarm it there first (pve_ha_disarm, or sddc.pve.site with -e pve_ha_disarm=true)"
    );
    let offline = cluster.nodes.iter().map(|node| &node.name).filter(|name| !cluster.online.contains(name));
    let standing = MembershipState {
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
    let name = &newcomer.name;
    let decide = |standing: &MembershipState| {
        admission::decide(standing, std::slice::from_ref(newcomer))
            .map_err(|faults| anyhow::anyhow!(faults.join("; ")))
    };
    if cluster.has_node(name) {
        ensure!(
            decide(&standing)?.online.is_empty(),
            "node {name:?} is a member already, and this node is not that one"
        );
        ensure_removable(peer, cluster, name)
            .with_context(|| format!("node {name:?} is listed in {cluster_name:?} already"))?;
    }
    let holders = cluster.join_locks.iter().filter(|turn| turn.blocks(name, cluster.now)).map(|turn| &turn.node);
    let mut ahead: Vec<String> = holders.cloned().collect();
    if ahead.is_empty() {
        ahead.extend(standing.pending.iter().filter(|pending| *pending != name).cloned());
    }
    decide(&standing.after_joining(&ahead))?;
    Ok(match (ahead.is_empty(), cluster.has_node(name)) {
        (false, _) => Opening::Behind(ahead),
        (true, true) => Opening::ListedBefore,
        (true, false) => Opening::Free,
    })
}

/// Whether the API may take a listed node off the list: as `withdrawal` decides it on a member, by what the API shows.
pub(super) fn ensure_removable(peer: IpAddr, cluster: &PeerCluster, name: &str) -> anyhow::Result<()> {
    let is_never_up = cluster.node_without_certificate.as_deref() == Some(name);
    let is_only_one_off =
        cluster.nodes.iter().all(|node| node.name == name || cluster.online.contains(&node.name));
    ensure!(
        cluster.is_quorate || !is_never_up || cluster.nodes.len() > 2,
        "the cluster has no quorum without this node, so its API can't remove it: on {peer} run \"pvecm expected 1\" and \
         \"pvecm delnode {name}\", then run this again"
    );
    // PVE has corosync kill the node's id.
    let ids = || cluster.nodes.iter().map(|node| (node.name == name, node.nodeid));
    let shares_id = ids().any(|(is_own, id)| is_own && ids().any(|other| other == (false, id)));
    ensure!(
        cluster.is_quorate && is_never_up && is_only_one_off && !shares_id,
        "only a member can check whether it may be removed: use sddc.pve.remove -e pve_remove={name}, or pve_cluster_member \
         state=absent on {peer}"
    );
    Ok(())
}

/// This node's links for a cluster in which a member has these: for each one, the only address of this node in the same network.
pub fn links_like(member: &BTreeMap<u8, String>, facts: &NodeFacts) -> Option<Vec<LinkAddress>> {
    let link = |(number, theirs): (&u8, &String)| {
        let is_near = |own: &&Address| {
            Network::containing(&own.address, own.prefix).is_some_and(|network| network.contains(theirs))
        };
        let near: Vec<&Address> = facts.addresses.iter().filter(is_near).collect();
        let [own] = near[..] else { return None };
        Some(LinkAddress { number: *number, address: own.address.clone(), priority: None })
    };
    member.iter().map(link).collect::<Option<Vec<_>>>().filter(|links| !links.is_empty())
}

fn is_loopback(address: &str) -> bool {
    address.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}
