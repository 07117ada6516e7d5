//! Diagnoses a member: a node that is in the cluster's corosync.conf and has a configuration of that cluster itself.

use std::net::IpAddr;

use formats::corosync_conf::{AUTHKEY, LOCAL_CONF};
use formats::facts::{ClusterConfig, NodeFacts};
use tools::services::required_units;

use super::cluster::{Cluster, is_active, is_masked, is_quorate};
use super::{Action, BROKEN_CONFIGURATION, DUPLICATE_NODEID, Diagnosis, Problem};
use crate::recovery::pmxcfs_down;

/// Reports the problems of a member. Each of the first three prevents the node from connecting, so that starting its
/// services would not help.
pub(super) fn check(
    diagnosis: &mut Diagnosis,
    cluster: &Cluster<'_>,
    facts: &NodeFacts,
    own_conf: &ClusterConfig,
) {
    let name = facts.node.as_str();
    // The other problems of a member that is given a corrected corosync.conf may be consequences.
    if diagnosis.has(BROKEN_CONFIGURATION, name) {
        return;
    }
    if check_authkey(diagnosis, cluster, facts) || check_version(diagnosis, cluster, facts, own_conf) {
        return;
    }
    let foreign_address = own_conf.node(name).and_then(|conf_node| {
        conf_node.links.iter().find(|(number, address)| !is_local(facts, own_conf, **number, address))
    });
    // pmxcfs is only restarted with quorum. `links` needs the announced address to query the node.
    if foreign_address.is_none() || is_quorate(facts) {
        check_announced_address(diagnosis, facts);
    }
    if let Some((number, address)) = foreign_address {
        if !diagnosis.has(BROKEN_CONFIGURATION, "") {
            report_foreign_address(diagnosis, own_conf, facts, *number, address);
        }
        return;
    }
    if diagnosis.has(DUPLICATE_NODEID, name) || check_services(diagnosis, facts) || !cluster.is_online(name) {
        return;
    }
    if cluster.conf.node(name).is_some_and(|conf_node| conf_node.lacks_pmxcfs) && facts.operation.is_none() {
        let finding = "pve-cluster is running, but is not connected to the other members";
        let problem =
            diagnosis.add(Action::Manual, "service-down", name, finding, "if this persists, restart it");
        problem.run_on(name, "systemctl restart pve-cluster");
    } else if cluster.has_outdated_pmxcfs(name) {
        let finding = format!(
            "pmxcfs has missed changes: corosync.conf has version {} on this node, but {} in the cluster",
            own_conf.config_version, cluster.conf.config_version
        );
        let hint = "pmxcfs stops accepting changes when it cannot write its database. Make sure that \
             /var/lib/pve-cluster has free space, then restart it";
        let problem = diagnosis.add(Action::Manual, "service-down", name, finding, hint);
        problem.run_on(name, "systemctl restart pve-cluster");
    } else if facts.fingerprint.is_none() {
        let finding =
            "the node is a member but has no certificate, which happens when a join fails at a late stage";
        diagnosis.add(
            Action::Repair,
            "incomplete-member",
            name,
            finding,
            "create its certificate and share its keys",
        );
    }
}

/// Returns whether a link's address may be local. For a link that is configured by name, only corosync can tell: it
/// reports the resolved address, or fails to start.
fn is_local(facts: &NodeFacts, conf: &ClusterConfig, number: u8, address: &str) -> bool {
    if address.parse::<IpAddr>().is_ok() {
        return facts.addresses.is_empty() || facts.has_address(address);
    }
    let resolved =
        facts.links.iter().find(|link| link.number == number && link.address.parse::<IpAddr>().is_ok());
    let has_failed = facts.services.get("corosync").is_some_and(|service| service.active == "failed");
    // A name that has worked between several nodes is not the likely cause of a failure.
    resolved.map_or(!has_failed || conf.nodes.len() > 1, |link| facts.has_address(&link.address))
}

fn report_foreign_address(
    diagnosis: &mut Diagnosis,
    conf: &ClusterConfig,
    facts: &NodeFacts,
    number: u8,
    address: &str,
) {
    let finding = format!("link {number} uses the address {address}, which is not configured on the node");
    let hint = format!(
        "configure that address on the node again. To use another address instead, set it as the node's \
         pve_link{number} in the inventory, and move the link"
    );
    let problem = diagnosis.add(Action::Manual, "address-not-local", &facts.node, finding, hint);
    if conf.nodes.len() == 1 && facts.guests.is_empty() {
        problem.hint =
            "dissolve the cluster, so that it can be created again with the right address".to_owned();
        problem.run_playbook(format!("sddc.pve.reset -e pve_reset_confirm={}", conf.name));
    } else {
        problem.run_playbook("sddc.pve.links");
    }
}

/// Makes the next step to copy one of corosync's files from the member `source`, and to restart corosync unless the node
/// is connected to that member.
fn advise_copying(problem: &mut Problem, cluster: &Cluster<'_>, source: &str, path: &str) {
    let node = cluster.inventory.iter().find(|node| node.name == problem.node && !node.address.is_empty());
    let address = node.map_or(problem.node.clone(), |node| node.address.clone());
    let host = if address.contains(':') { format!("[{address}]") } else { address.clone() };
    let command = if cluster.is_online(&problem.node) && cluster.is_online(source) {
        format!("scp -p {path} root@{host}:{path}")
    } else {
        format!(
            "scp -p {path} root@{host}:{path} && ssh root@{address} 'systemctl reset-failed corosync; systemctl restart corosync'"
        )
    };
    problem.run_on(source, command);
}

/// Returns the running members that are most likely to have the cluster's key. corosync keeps its key in memory, so the
/// file on any one of them may have been damaged or replaced. A member that is cut off from the others is never a source,
/// because a different key may be the reason.
fn authkey_sources<'a>(cluster: &Cluster<'a>) -> Vec<&'a NodeFacts> {
    let is_any_online = cluster.members.iter().any(|(facts, _)| cluster.is_online(&facts.node));
    let is_candidate = |facts: &&NodeFacts| {
        let has_key = facts.authkey_bytes.is_some() && facts.authkey_problem().is_none();
        has_key && facts.quorum.is_some() && (cluster.is_online(&facts.node) || !is_any_online)
    };
    let candidates: Vec<_> = cluster.members.iter().map(|(facts, _)| *facts).filter(is_candidate).collect();
    let rank = |facts: &NodeFacts| {
        let same_size = candidates.iter().filter(|other| other.authkey_bytes == facts.authkey_bytes);
        same_size.filter(|other| cluster.is_online(&other.node)).count()
    };
    let best = candidates.iter().map(|facts| rank(facts)).max();
    candidates.iter().copied().filter(|facts| Some(rank(facts)) == best).collect()
}

/// Reports a corosync key that is unusable or differs in size from the cluster's, and returns whether it did.
fn check_authkey(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>, facts: &NodeFacts) -> bool {
    let sources = authkey_sources(cluster);
    let source = sources.iter().rfind(|source| source.authkey_bytes != facts.authkey_bytes);
    let finding = match (facts.authkey_problem(), facts.authkey_bytes, source) {
        _ if facts.operation.is_some() => return false,
        // If no member is running, their services are started first.
        (Some(problem), ..) if source.is_some() || facts.quorum.is_some() => problem,
        (None, Some(size), Some(source)) => format!(
            "{AUTHKEY} has {size} bytes, but the key on {} has {}: corosync only accepts members with the same key",
            source.node,
            source.authkey_bytes.unwrap_or_default()
        ),
        _ => return false,
    };
    let source =
        source.filter(|source| sources.iter().all(|other| other.authkey_bytes == source.authkey_bytes));
    let hint = match source {
        Some(_) => "copy the cluster's key to the node",
        None => {
            "no member is known to have the cluster's key. Do not restart corosync. Take the key from a backup, or \
             from a member on which the file has not changed since corosync started"
        }
    };
    let problem = diagnosis.add(Action::Manual, "authkey-differs", &facts.node, finding, hint);
    if let Some(source) = source {
        advise_copying(problem, cluster, &source.node, AUTHKEY);
    }
    true
}

/// Reports a node that is offline with an outdated corosync.conf, and returns whether it did.
fn check_version(
    diagnosis: &mut Diagnosis,
    cluster: &Cluster<'_>,
    facts: &NodeFacts,
    own_conf: &ClusterConfig,
) -> bool {
    let (name, version, newest_version) =
        (facts.node.as_str(), own_conf.config_version, cluster.conf.config_version);
    // The node's /etc/pve stays outdated until it is connected again, even if corosync already has the current file.
    let is_loaded =
        own_conf.node(name).and_then(|conf_node| conf_node.config_version) >= Some(newest_version);
    if cluster.is_online(name) || version >= newest_version || is_loaded {
        return false;
    }
    let finding = format!(
        "the node's corosync.conf is outdated (version {version}, but the cluster has {newest_version}), so corosync does \
         not accept it as a member"
    );
    if !cluster.defects.is_empty() {
        let hint = "the cluster's corosync.conf is invalid, and must be corrected first";
        diagnosis.add(Action::Manual, "older-configuration", name, finding, hint);
        return true;
    }
    let hint =
        format!("copy corosync.conf with config version {newest_version} to the node, and restart corosync");
    let (action, hint) = match (cluster.is_certain(), facts.ha.active) {
        (false, _) => (Action::Manual, "restore quorum first, or make every node reachable".to_owned()),
        (true, true) => {
            (Action::Manual, format!("{hint}. This is not done automatically, because HA is active on it"))
        }
        (true, false) => (Action::SyncConfig, hint),
    };
    let problem = diagnosis.add(action, "older-configuration", name, finding, hint);
    if cluster.is_certain() && facts.ha.active {
        advise_copying(problem, cluster, &cluster.reference.node, LOCAL_CONF);
    }
    true
}

/// Reports the cluster services that are not running, and returns whether there are any.
fn check_services(diagnosis: &mut Diagnosis, facts: &NodeFacts) -> bool {
    let name = facts.node.as_str();
    // With a duplicate node ID, corosync does not start on any node.
    let has_duplicate = diagnosis.diagnoses.iter().any(|problem| problem.id == DUPLICATE_NODEID);
    let is_stopped = |unit: &&str| !is_active(facts, unit) && (*unit != "corosync" || !has_duplicate);
    let stopped: Vec<_> = required_units(&facts.services).into_iter().filter(is_stopped).collect();
    if stopped.is_empty() || facts.operation.is_some() {
        return false;
    }
    let finding = format!("services not running: {}", stopped.join(" "));
    let masked = stopped.iter().copied().filter(|unit| is_masked(facts, unit)).collect::<Vec<_>>().join(" ");
    if let Some((cause, remedy)) =
        pmxcfs_down::start_problem(facts).filter(|_| stopped.contains(&"pve-cluster"))
    {
        diagnosis.add(
            Action::Manual,
            "service-down",
            name,
            format!("pve-cluster is not running, and {cause}"),
            remedy,
        );
    } else if !masked.is_empty() {
        let problem = diagnosis.add(
            Action::Manual,
            "service-down",
            name,
            finding,
            "a masked service cannot start, so unmask it",
        );
        problem.run_on(name, format!("systemctl unmask {masked}"));
    } else if facts.services.get("pve-cluster").is_some_and(|service| service.active == "failed") {
        let hint = format!("{}. Otherwise just start them", pmxcfs_down::DATABASE_REMEDY);
        diagnosis.add(Action::Start, "service-down", name, finding, hint);
    } else {
        diagnosis.add(Action::Start, "service-down", name, finding, "start them");
    }
    true
}

/// Reports a node for which pmxcfs announces an address that the node no longer has.
fn check_announced_address(diagnosis: &mut Diagnosis, facts: &NodeFacts) {
    let Some(announced) = facts.pmxcfs.address.as_ref().filter(|announced| !facts.has_address(announced))
    else {
        return;
    };
    let (action, hint) = if facts.name_addresses.first().is_some_and(|address| facts.has_address(address)) {
        (Action::Restart, "restart pve-cluster, which resolves the node's name again")
    } else {
        (Action::Manual, "map the node's name to its current address in its /etc/hosts")
    };
    let finding = format!("pmxcfs announces the address {announced}, which is not configured on the node");
    diagnosis.add(action, "old-address", &facts.node, finding, hint);
}
