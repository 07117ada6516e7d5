//! Diagnoses nodes that have the same node ID, which prevents corosync from starting.

use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, ClusterNode, NodeFacts};

use super::cluster::Cluster;
use super::{Action, DUPLICATE_NODEID, Diagnosis};

/// Reports nodes that use the node ID of an earlier member.
pub(super) fn check(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    let (conf, all_facts) = (cluster.conf, cluster.all_facts);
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
    let is_quorate = cluster.has_quorum();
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
            let remedy = "start corosync without that entry";
            diagnosis.add(Action::SyncConfig, DUPLICATE_NODEID, &member.name, finding, remedy);
        }
    }
    for (name, owner) in conflicts {
        let hint = match (is_quorate, &repaired) {
            // On the quorate members, corosync is still running with the previous node list.
            (true, _) => format!("let it leave and join again (pvecm delnode would stop {owner})"),
            (false, Some(_)) => "restore quorum first".to_owned(),
            (false, None) => format!(
                "on every other node, delete the entry for {name} from /etc/corosync/corosync.conf, increase \
                 config_version by one and restart corosync"
            ),
        };
        let finding =
            format!("the node has the same node ID as {owner}, so corosync cannot start on either of them");
        let problem = diagnosis.add(Action::Manual, DUPLICATE_NODEID, name, finding, hint);
        if is_quorate {
            problem.run_playbook(format!("sddc.pve.rejoin -e pve_rejoin={name}"));
        }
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
