//! Gathers facts about a node that is to be removed, as seen from this member. Read-only.

use anyhow::{Context, ensure};
use formats::corosync_conf::ConfNode;
use host::Node;
use observe::membership_state::MembershipState;
use observe::presence::KnownAddresses;
use tools::{cfgtool, lrm, quorumtool};

use super::roles::{self, Roles};
use super::{Leftovers, Request, TOOL_TIMEOUT, ha_state, leftovers};

/// Facts about the node to remove, as seen from this member.
#[derive(Debug, Default)]
pub struct Facts {
    /// The node's entry in corosync.conf, if it has one.
    pub conf_entry: Option<ConfNode>,
    /// Whether the node was admitted but has never come online.
    pub is_pending: bool,
    /// The membership and quorum state of the cluster.
    pub membership: MembershipState,
    /// Whether quorum depends on lowered expected votes, even with the votes of the nodes that are verified to be stopped.
    pub is_quorum_forced: bool,
    /// All known addresses of the node.
    pub addresses: Vec<String>,
    /// The links on which the node's corosync responds.
    pub connected_links: Vec<u8>,
    /// The node's addresses at which a host responds, each with the port.
    pub responding_addresses: Vec<String>,
    /// Why the node could not be probed at all its addresses, with a remedy.
    pub address_gap: Option<String>,
    /// IDs of the node's guests.
    pub guests: Vec<u32>,
    /// The HA resources that the HA manager has placed on the node.
    pub ha_resources: Vec<String>,
    /// Whether any of these resources is frozen and will therefore not be recovered.
    pub is_ha_frozen: bool,
    /// Whether the HA manager is about to start all of these resources on other nodes.
    pub is_ha_recovering: bool,
    /// Whether the node's local resource manager may still hold the watchdog, or the HA manager is fencing the node.
    pub is_ha_armed: bool,
    /// Whether the status of the local resource manager has a timestamp, in which case `is_ha_armed` expires without
    /// intervention.
    pub ha_status_expires: bool,
    /// Whether the HA manager's status mentions the node, unless it rejoins.
    pub is_in_ha_state: bool,
    /// The Ceph daemons on the node. Filled in by the caller.
    pub ceph_daemons: Vec<String>,
    /// Whether the current run logged in with one of the keys that will be revoked. Filled in by the caller.
    pub revokes_login_key: bool,
    /// The jobs that replicate guests to the node.
    pub replication_jobs: Vec<String>,
    /// What HA and SDN expect of the node, unless it rejoins.
    pub roles: Roles,
    /// Other nodes that were admitted but have never come online.
    pub other_pending_nodes: Vec<String>,
    /// The node's leftovers. If the node is still in corosync.conf, they are removed together with it.
    pub leftovers: Leftovers,
}

impl Facts {
    /// Forgets guests that will have left the node before its removal, with their HA resources and replication jobs.
    pub fn forget_guests(&mut self, vmids: &[u32]) {
        for vmid in vmids {
            self.guests.retain(|guest| guest != vmid);
            self.ha_resources.retain(|sid| !sid.ends_with(&format!(":{vmid}")));
            self.replication_jobs.retain(|id| !id.starts_with(&format!("{vmid}-")));
        }
    }

    /// Returns whether the HA manager has placed this guest on the node.
    pub(super) fn is_ha_resource(&self, vmid: u32) -> bool {
        self.ha_resources.iter().any(|sid| sid.ends_with(&format!(":{vmid}")))
    }
}

/// Gathers the facts about the node to remove. Fails unless this node is in the requested cluster.
pub fn inspect(node: &Node, request: &Request) -> anyhow::Result<Facts> {
    let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
    let cluster = conf.cluster_name().unwrap_or_default();
    ensure!(
        cluster == request.cluster_name,
        "this node is in cluster {cluster:?}, not {:?}: nothing was removed",
        request.cluster_name
    );
    let name = &request.name;
    let membership = MembershipState::query(node, &conf)?;
    let conf_entry = conf.node(name);
    let has_been_online = |name: &str| node.exists(&format!("/etc/pve/nodes/{name}/pve-ssl.pem"));
    let is_online = membership.online.contains(name);
    let mut addresses = request.addresses.clone();
    addresses.extend(conf_entry.iter().flat_map(|conf_entry| conf_entry.links.values().cloned()));
    let other_addresses: Vec<&String> = membership
        .nodes
        .iter()
        .filter(|other| other.name != *name)
        .flat_map(|other| other.links.values())
        .collect();
    addresses.retain(|address| !other_addresses.contains(&address));
    addresses.sort();
    addresses.dedup();

    let running = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().quorum;
    let mut stopped = request.also_stopped.clone();
    stopped.extend(request.is_verified_stopped.then(|| name.clone()));
    let mut facts = Facts {
        is_quorum_forced: observe::membership_state::is_quorum_forced(&conf, &running, &stopped),
        is_pending: conf_entry.is_some() && !is_online && !has_been_online(name),
        guests: observe::guests(node, name)?,
        replication_jobs: observe::replicas::job_ids_to(node, name)?,
        is_in_ha_state: ha_state::mentions(node, request)?,
        leftovers: leftovers::find(node, request, &addresses)?,
        addresses,
        ..Facts::default()
    };
    if let Some(conf_entry) = &conf_entry {
        let links = cfgtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default().links;
        let is_connected = |link: &&formats::facts::Link| {
            link.peers.iter().any(|peer| peer.nodeid == conf_entry.nodeid && peer.connected)
        };
        facts.connected_links = links.iter().filter(is_connected).map(|link| link.number).collect();
        let others = membership.nodes.iter().map(|other| &other.name).filter(|other| {
            *other != name && !membership.online.contains(*other) && !request.also_stopped.contains(other)
        });
        facts.other_pending_nodes = others.filter(|other| !has_been_online(other)).cloned().collect();
        let manager = lrm::ManagerStatus::read(node)?;
        facts.ha_resources = manager.placed_on(name);
        // These resources must leave before the removal, and the status then still has the node.
        facts.is_in_ha_state |= !request.rejoins && !facts.ha_resources.is_empty();
        facts.is_ha_frozen = !is_online && !manager.frozen_on(name).is_empty();
        facts.is_ha_recovering = manager.will_recover(node, name);
        facts.ha_status_expires = lrm::has_heartbeat(node, name)?;
        // The state "unknown" in the HA manager's status does not mean that the node was fenced. It is set a minute
        // before fencing begins (PVE/HA/NodeStatus.pm).
        facts.is_ha_armed = lrm::is_armed(node, name, &manager)? || manager.is_fencing(name);
        if !request.rejoins {
            facts.roles = roles::find(node, name, membership.nodes.len() - 1)?;
        }
        if !request.is_verified_stopped {
            let known = KnownAddresses::collect(node, &conf, name, &request.addresses)?;
            facts.responding_addresses = known.responding(node);
            facts.address_gap = known.gap;
        }
    }
    facts.conf_entry = conf_entry;
    facts.membership = membership;
    Ok(facts)
}
