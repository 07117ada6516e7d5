//! Diagnoses the nodes in corosync.conf from the facts of all reachable nodes. Performs no I/O.

use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, ClusterNode, ClusterState, NodeFacts};
use tools::services::MEMBER_UNITS;

use super::{Action, DUPLICATE_NODEID, Diagnosis, join_names, online_ids};
use crate::pmxcfs_down;

/// The IDs of the problems that must be fixed first, because starting the stopped services does not help until then.
const BLOCKS_SERVICE_START: [&str; 2] = ["address-not-local", DUPLICATE_NODEID];

/// Reports nodes that use the node ID of an earlier member.
pub(super) fn check_duplicate_ids(
    diagnosis: &mut Diagnosis,
    conf: &ClusterConfig,
    all_facts: &[&NodeFacts],
    reference: &NodeFacts,
) {
    // The original owner of an ID is the node whose corosync is running or, failing that, whose certificate shows a
    // completed join.
    let rank = |conf_node: &&ClusterNode| {
        let facts = all_facts.iter().find(|facts| facts.node == conf_node.name);
        facts.map_or(0, |facts| 2 * u8::from(facts.quorum.is_some()) + u8::from(facts.fingerprint.is_some()))
    };
    let owner_of =
        |id: u32| conf.nodes.iter().rev().filter(|conf_node| conf_node.nodeid == id).max_by_key(rank);
    let conflicts: Vec<(&str, &str)> = conf
        .nodes
        .iter()
        .filter_map(|conf_node| Some((conf_node.name.as_str(), owner_of(conf_node.nodeid)?.name.as_str())))
        .filter(|(name, owner)| name != owner)
        .collect();
    let is_quorate = reference.state == ClusterState::Member;
    let duplicate_nodes: Vec<&str> = conflicts.iter().map(|(name, _)| *name).collect();
    let repaired = if is_quorate || duplicate_nodes.is_empty() {
        None
    } else {
        conf_without(&duplicate_nodes, conf, all_facts)
    };
    if let Some(repaired) = &repaired {
        diagnosis.newest_conf = Some(repaired.render());
        for member in repaired.nodes() {
            let finding = format!(
                "corosync.conf lists {} with the node ID of another node",
                duplicate_nodes.join(", ")
            );
            let remedy = "run sddc.pve.recover -e pve_recover=apply";
            diagnosis.add(Action::SyncConfig, DUPLICATE_NODEID, &member.name, finding, remedy);
        }
    }
    for (name, owner) in conflicts {
        let rejoin = format!("run sddc.pve.rejoin -e pve_rejoin={name}");
        let remedy = match (is_quorate, &repaired) {
            // On the quorate members, corosync is still running with the previous node list.
            (true, _) => format!("{rejoin} (pvecm delnode would stop {owner})"),
            (false, Some(_)) => format!("once the other members have quorum, {rejoin}"),
            (false, None) => format!(
                "on every other node, delete the entry for {name} from /etc/corosync/corosync.conf, increase \
                 config_version by one and restart corosync; once the cluster has quorum, copy that file to \
                 /etc/pve/corosync.conf; then {rejoin}"
            ),
        };
        let finding =
            format!("the node has the same node ID as {owner}, so corosync cannot start on either of them");
        diagnosis.add(Action::Manual, DUPLICATE_NODEID, name, finding, remedy);
    }
}

/// Returns the next configuration without `duplicate_nodes`, if removing them is safe. That requires that every
/// configured node has responded, that the nodes to remove never became members, and that all other nodes have the same
/// file and would not be fenced when corosync restarts.
fn conf_without(
    duplicate_nodes: &[&str],
    conf: &ClusterConfig,
    all_facts: &[&NodeFacts],
) -> Option<CorosyncConf> {
    let mut repaired = CorosyncConf::parse(&conf.text).ok()?;
    for conf_node in &conf.nodes {
        let facts = all_facts.iter().find(|facts| facts.node == conf_node.name)?;
        let is_safe = if duplicate_nodes.contains(&conf_node.name.as_str()) {
            repaired.remove_node(&conf_node.name);
            facts.quorum.is_none() && facts.fingerprint.is_none() && facts.guests.is_empty()
        } else {
            facts.fingerprint.is_some()
                && facts.cluster.as_ref().is_some_and(|node_conf| node_conf.text == conf.text)
        };
        if !is_safe || facts.ha.active || facts.operation.is_some() {
            return None;
        }
    }
    repaired.increment_version();
    Some(repaired)
}

/// Reports that no member has quorum, and which partitions exist.
pub(super) fn report_no_quorum(
    diagnosis: &mut Diagnosis,
    members: &[(&NodeFacts, &ClusterConfig)],
    conf: &ClusterConfig,
    reference: &NodeFacts,
) {
    let mut partitions: Vec<String> =
        members.iter().map(|(facts, _)| join_names(conf, online_ids(facts), true, "+")).collect();
    partitions.retain(|partition| !partition.is_empty());
    partitions.dedup();
    // The other nodes should be reconnected to the largest partition. A tie goes to the partition with the
    // authoritative configuration.
    let reference = members.iter().map(|(facts, _)| *facts).fold(reference, |best, facts| {
        if online_ids(facts).len() > online_ids(best).len() { facts } else { best }
    });
    let reference_online = online_ids(reference);
    if reference_online.is_empty() {
        let finding = "corosync is not running on any reachable member";
        diagnosis.add(Action::Manual, "no-quorum", "", finding, "apply the remedies below to restore quorum");
        return;
    }
    let others = join_names(conf, reference_online, false, ", ");
    diagnosis.add(
        Action::Manual,
        "no-quorum",
        "",
        format!("no member has quorum; partitions: {}", partitions.join(" | ")),
        format!(
            "bring {others} online, or repair the network between the partitions. A network partition looks the same \
             as lost nodes, so be careful: if you are certain that the nodes are permanently lost, run \
             sddc.pve.recover -e pve_recover=apply -e pve_gone={}",
            join_names(conf, reference_online, false, ",")
        ),
    );
}

/// Reports a node whose corosync key is missing or differs in size from that of a running member. Returns whether a
/// problem was reported, in which case no other remedy can help the node.
pub(super) fn check_authkey(
    diagnosis: &mut Diagnosis,
    facts: &NodeFacts,
    conf: &ClusterConfig,
    key_source: Option<&NodeFacts>,
) -> bool {
    let Some(key_source) = key_source.filter(|key_source| key_source.authkey_bytes != facts.authkey_bytes)
    else {
        return false;
    };
    let is_member = facts.cluster.as_ref().is_some_and(|node_conf| node_conf.name == conf.name);
    if !is_member || facts.operation.is_some() {
        return false;
    }
    let finding = match facts.authkey_bytes {
        None => "/etc/corosync/authkey is missing, so corosync cannot start".to_owned(),
        Some(size) => format!(
            "/etc/corosync/authkey has {size} bytes, but the key on {} has {}: corosync only accepts members with the \
             same key",
            key_source.node,
            key_source.authkey_bytes.unwrap_or_default()
        ),
    };
    let conf_node = conf.nodes.iter().find(|conf_node| conf_node.name == facts.node);
    let address = conf_node.and_then(|conf_node| conf_node.links.values().next()).unwrap_or(&facts.node);
    let remedy = format!(
        "on {}, run: scp -p /etc/corosync/authkey root@{address}:/etc/corosync/authkey && ssh root@{address} \
         'systemctl reset-failed corosync; systemctl restart corosync'",
        key_source.node
    );
    diagnosis.add(Action::Manual, "authkey-differs", &facts.node, finding, remedy);
    true
}

/// Diagnoses a reachable node that is in the cluster's corosync.conf.
pub(super) fn check_configured_node(
    diagnosis: &mut Diagnosis,
    facts: &NodeFacts,
    conf: &ClusterConfig,
    is_online: bool,
    is_certain: bool,
) {
    let name = facts.node.as_str();
    let is_active = |unit: &str| facts.services.get(unit).is_some_and(|service| service.active == "active");
    let Some(own_conf) = &facts.cluster else {
        if facts.operation.is_some() {
            // Whether the node is a member depends on the outcome of its unfinished operation.
            return;
        }
        let is_configured =
            facts.leftovers.iter().any(|leftover| ["corosync-conf", "authkey"].contains(&&*leftover.id));
        let was_member =
            conf.nodes.iter().any(|conf_node| conf_node.name == name && conf_node.has_certificate);
        let (action, remedy) = match is_active("corosync") {
            false if is_configured => (
                Action::Manual,
                format!(
                    "the node has a corosync configuration, so a join may be in progress: run this again, and if the \
                     problem remains, run sddc.pve.rejoin -e pve_rejoin={name}"
                ),
            ),
            true => {
                (Action::Manual, "corosync is running on the node: stop it, then run this again".to_owned())
            }
            false if was_member && facts.leftovers.is_empty() => (
                Action::Manual,
                format!("the node was a member before: run sddc.pve.reinstate -e pve_reinstate={name}"),
            ),
            false => (
                Action::Withdraw,
                format!(
                    "if the node never came online, remove it from the cluster; if it was a member before, run \
                     sddc.pve.rejoin -e pve_rejoin={name}"
                ),
            ),
        };
        let finding = "the node is in the cluster's corosync.conf but is not a member, because of an unfinished join or a \
             reinstallation";
        diagnosis.add(action, "half-member", name, finding, remedy);
        return;
    };
    if own_conf.name != conf.name {
        return;
    }
    if !is_online && own_conf.config_version < conf.config_version {
        let (version, newest_version) = (own_conf.config_version, conf.config_version);
        let (action, remedy) = match (facts.ha.active, is_certain) {
            (true, _) => (
                Action::Manual,
                format!(
                    "HA is active on the node, so manually copy corosync.conf with config version {newest_version} to its \
                     /etc/corosync/corosync.conf and restart corosync"
                ),
            ),
            (false, true) => (
                Action::SyncConfig,
                format!(
                    "copy corosync.conf with config version {newest_version} to /etc/corosync/corosync.conf on the node and \
                     restart corosync"
                ),
            ),
            (false, false) => (
                Action::Manual,
                format!(
                    "the node can be given corosync.conf with config version {newest_version} once a member has quorum or \
                     every node is reachable"
                ),
            ),
        };
        let finding = format!(
            "the node's corosync.conf is outdated (version {version}, but the cluster has {newest_version}), so corosync does \
             not accept it as a member"
        );
        diagnosis.add(action, "older-configuration", name, finding, remedy);
        return;
    }
    // Until such a problem is fixed, corosync would either not start or be unreachable for the other members.
    if diagnosis
        .diagnoses
        .iter()
        .any(|existing| existing.node == name && BLOCKS_SERVICE_START.contains(&existing.id.as_str()))
    {
        return;
    }
    // With a duplicate node ID, corosync does not start on any node.
    let can_start = |unit: &&str| {
        *unit != "corosync" || !diagnosis.diagnoses.iter().any(|existing| existing.id == DUPLICATE_NODEID)
    };
    let stopped: Vec<&str> =
        MEMBER_UNITS.into_iter().filter(|unit| !is_active(unit)).filter(can_start).collect();
    let start_problem = pmxcfs_down::start_problem(facts)
        .filter(|_| stopped.contains(&"pve-cluster") && facts.operation.is_none());
    if let Some((finding, remedy)) = start_problem {
        let (finding, remedy) =
            (format!("pve-cluster is not running, and {finding}"), format!("{remedy}, then run this again"));
        diagnosis.add(Action::Manual, "service-down", name, finding, remedy);
    } else if !stopped.is_empty() && facts.operation.is_none() {
        let stopped = stopped.join(" ");
        let mut remedy = format!("run \"systemctl start {stopped}\"");
        if facts.services.get("pve-cluster").is_some_and(|service| service.active == "failed") {
            remedy = format!("{remedy}; {}", pmxcfs_down::DATABASE_REMEDY);
        }
        diagnosis.add(
            Action::Start,
            "service-down",
            name,
            format!("services not running: {stopped}"),
            remedy,
        );
    } else if !is_online && is_active("corosync") {
        let down_links = facts.links.iter().filter(|link| link.peers.iter().any(|peer| !peer.connected));
        let down_links: Vec<&str> = down_links.map(|link| link.address.as_str()).collect();
        diagnosis.add(
            Action::Manual,
            "cut-off",
            name,
            format!("corosync is running but is not connected to a quorate member; links that are down: {}", down_links.join(", ")),
            "repair the network for these links, and allow UDP port 5405 + link number in both directions; different \
             keys cause the same symptom, so also compare the output of \"sha256sum /etc/corosync/authkey\" on this \
             node and on another member",
        );
    } else if is_online && facts.fingerprint.is_none() {
        diagnosis.add(
            Action::Repair,
            "incomplete-member",
            name,
            "the node is a member but has no certificate, which happens when a join fails at a late stage",
            "create the node's certificate and share its keys with pve_cluster_trust",
        );
    }
}
