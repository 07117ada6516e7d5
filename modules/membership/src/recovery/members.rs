//! What is wrong with nodes that the cluster lists, as the facts of all that could be asked show it. Pure.

use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, ClusterNode, ClusterState, NodeFacts};
use tools::services::MEMBER_UNITS;

use super::{Action, DUPLICATE, Picture, names, online};
use crate::pmxcfs_down;

/// What stands in the way of services that are down, so that starting them is no remedy.
const BEFORE_SERVICES: [&str; 2] = ["address-not-local", DUPLICATE];

/// Nodes whose id another one had before them.
pub(super) fn duplicates(
    diagnosis: &mut Picture,
    conf: &ClusterConfig,
    known: &[&NodeFacts],
    truth: &NodeFacts,
) {
    // Its corosync runs; or its join has ended, as a certificate shows.
    let rank = |listed: &&ClusterNode| {
        let facts = known.iter().find(|facts| facts.node == listed.name);
        facts.map_or(0, |facts| 2 * u8::from(facts.quorum.is_some()) + u8::from(facts.fingerprint.is_some()))
    };
    let had_it = |id: u32| conf.nodes.iter().rev().filter(|listed| listed.nodeid == id).max_by_key(rank);
    let pairs: Vec<(&str, &str)> = conf
        .nodes
        .iter()
        .filter_map(|listed| Some((listed.name.as_str(), had_it(listed.nodeid)?.name.as_str())))
        .filter(|(name, first)| name != first)
        .collect();
    let is_quorate = truth.state == ClusterState::Member;
    let joiners: Vec<&str> = pairs.iter().map(|(name, _)| *name).collect();
    let repaired = if is_quorate || joiners.is_empty() { None } else { without(&joiners, conf, known) };
    if let Some(repaired) = &repaired {
        diagnosis.newest = Some(repaired.render());
        for member in repaired.nodes() {
            let finding = format!("its corosync.conf lists {} with another node's id", joiners.join(", "));
            let remedy = "sddc.pve.recover -e pve_recover=apply";
            diagnosis.add(Action::Adopt, DUPLICATE, &member.name, finding, remedy);
        }
    }
    for (name, first) in pairs {
        let rejoin = format!("sddc.pve.rejoin -e pve_rejoin={name}");
        let remedy = match (is_quorate, &repaired) {
            // Their corosyncs have kept the list before it.
            (true, _) => format!("{rejoin} (pvecm delnode would stop {first})"),
            (false, Some(_)) => format!("once the others have quorum: {rejoin}"),
            (false, None) => format!(
                "on every other node, delete the section of {name} from /etc/corosync/corosync.conf, raise config_version \
                 by one and restart corosync; with quorum, copy that file to /etc/pve/corosync.conf; then {rejoin}"
            ),
        };
        let finding = format!("its node id is that of {first} too: corosync starts on neither of them");
        diagnosis.add(Action::Person, DUPLICATE, name, finding, remedy);
    }
}

/// The next configuration without these nodes, where that is safe: every listed node was asked, these never became members,
/// and all others have the same file and would not be fenced when corosync restarts.
fn without(joiners: &[&str], conf: &ClusterConfig, known: &[&NodeFacts]) -> Option<CorosyncConf> {
    let mut repaired = CorosyncConf::parse(&conf.text).ok()?;
    for listed in &conf.nodes {
        let facts = known.iter().find(|facts| facts.node == listed.name)?;
        let is_safe = if joiners.contains(&listed.name.as_str()) {
            repaired.remove_node(&listed.name);
            facts.quorum.is_none() && facts.fingerprint.is_none() && facts.guests.is_empty()
        } else {
            facts.fingerprint.is_some() && facts.cluster.as_ref().is_some_and(|own| own.text == conf.text)
        };
        if !is_safe || facts.ha.active || facts.operation.is_some() {
            return None;
        }
    }
    repaired.increase_version();
    Some(repaired)
}

/// Who sees whom, where nobody is quorate.
pub(super) fn no_quorum(
    diagnosis: &mut Picture,
    members: &[(&NodeFacts, &ClusterConfig)],
    conf: &ClusterConfig,
    truth: &NodeFacts,
) {
    let mut parts: Vec<String> =
        members.iter().map(|(facts, _)| names(conf, online(facts), true, "+")).collect();
    parts.retain(|part| !part.is_empty());
    parts.dedup();
    // The largest part is the one to bring the others to; with equal ones, that of the configuration which counts.
    let truth = members
        .iter()
        .map(|(facts, _)| *facts)
        .fold(truth, |best, facts| if online(facts).len() > online(best).len() { facts } else { best });
    let sees = online(truth);
    if sees.is_empty() {
        let finding = "corosync is not running on any reachable member";
        diagnosis.add(Action::Person, "no-quorum", "", finding, "apply the remedies below to restore quorum");
        return;
    }
    let others = names(conf, sees, false, ", ");
    diagnosis.add(
        Action::Person,
        "no-quorum",
        "",
        format!("no member is quorate; those that see each other: {}", parts.join(" | ")),
        format!(
            "bring up {others}, or repair the network between the parts. Only if these are off for good, which looks the same \
             as a partition: sddc.pve.recover -e pve_recover=apply -e pve_gone={}",
            names(conf, sees, false, ",")
        ),
    );
}

/// Whether a node has no key, or one of another size than the members whose corosync runs: nothing else helps it.
pub(super) fn lost_key(
    diagnosis: &mut Picture,
    facts: &NodeFacts,
    conf: &ClusterConfig,
    holder: Option<&NodeFacts>,
) -> bool {
    let Some(holder) = holder.filter(|holder| holder.authkey_bytes != facts.authkey_bytes) else {
        return false;
    };
    let is_member = facts.cluster.as_ref().is_some_and(|own| own.name == conf.name);
    if !is_member || facts.operation.is_some() {
        return false;
    }
    let finding = match facts.authkey_bytes {
        None => "/etc/corosync/authkey is missing, without which corosync does not start".to_owned(),
        Some(own) => format!(
            "/etc/corosync/authkey has {own} bytes, on {} it has {}: corosync accepts only members with the same key",
            holder.node,
            holder.authkey_bytes.unwrap_or_default()
        ),
    };
    let listed = conf.nodes.iter().find(|listed| listed.name == facts.node);
    let address = listed.and_then(|listed| listed.links.values().next()).unwrap_or(&facts.node);
    let remedy = format!(
        "on {}: scp -p /etc/corosync/authkey root@{address}:/etc/corosync/authkey && ssh root@{address} 'systemctl \
         reset-failed corosync; systemctl restart corosync'",
        holder.node
    );
    diagnosis.add(Action::Person, "authkey-differs", &facts.node, finding, remedy);
    true
}

/// A node that the cluster lists and that could be asked.
pub(super) fn listed_node(
    diagnosis: &mut Picture,
    facts: &NodeFacts,
    conf: &ClusterConfig,
    is_online: bool,
    is_certain: bool,
) {
    let name = facts.node.as_str();
    let is_active = |unit: &str| facts.services.get(unit).is_some_and(|service| service.active == "active");
    let Some(own) = &facts.cluster else {
        if facts.operation.is_some() {
            // Whether it will have been a member is seen from how that ends.
            return;
        }
        let is_configured =
            facts.remnants.iter().any(|trace| ["corosync-conf", "authkey"].contains(&&*trace.id));
        let was_member = conf.nodes.iter().any(|listed| listed.name == name && listed.has_certificate);
        let (action, remedy) = match is_active("corosync") {
            false if is_configured => (
                Action::Person,
                format!(
                    "it has corosync's configuration, and a join may be under way: run this again, and then \
                     sddc.pve.rejoin -e pve_rejoin={name}"
                ),
            ),
            true => (Action::Person, "its corosync is running: stop it, and run this again".to_owned()),
            false if was_member && facts.remnants.is_empty() => {
                (Action::Person, format!("it was a member: sddc.pve.reinstate -e pve_reinstate={name}"))
            }
            false => (
                Action::Withdraw,
                format!(
                    "remove it from the cluster, if it never came up; if it was a member: sddc.pve.rejoin -e \
                     pve_rejoin={name}"
                ),
            ),
        };
        let finding =
            "the cluster lists it, and it is not in a cluster: an unfinished join, or a new installation";
        diagnosis.add(action, "half-member", name, finding, remedy);
        return;
    };
    if own.name != conf.name {
        return;
    }
    if !is_online && own.config_version < conf.config_version {
        let (has, newest) = (own.config_version, conf.config_version);
        let (action, remedy) = match (facts.ha.active, is_certain) {
            (true, _) => (
                Action::Person,
                format!(
                    "high availability is active on it: by hand, write the corosync.conf of config version {newest} to \
                     /etc/corosync/corosync.conf on it and restart corosync"
                ),
            ),
            (false, true) => (
                Action::Adopt,
                format!(
                    "write the corosync.conf of config version {newest} to /etc/corosync/corosync.conf on it and restart corosync"
                ),
            ),
            (false, false) => (
                Action::Person,
                format!(
                    "once a member is quorate, or every node can be asked, it gets the corosync.conf of config version {newest}"
                ),
            ),
        };
        let finding = format!(
            "its corosync.conf is out of date (version {has}, the cluster has {newest}), so corosync keeps \
                     it out"
        );
        diagnosis.add(action, "older-configuration", name, finding, remedy);
        return;
    }
    // corosync would not start, or not where anybody finds it, before that is repaired.
    if diagnosis
        .diagnoses
        .iter()
        .any(|found| found.node == name && BEFORE_SERVICES.contains(&found.id.as_str()))
    {
        return;
    }
    // With two of one id it starts nowhere.
    let can_start =
        |unit: &&str| *unit != "corosync" || !diagnosis.diagnoses.iter().any(|found| found.id == DUPLICATE);
    let stopped: Vec<&str> =
        MEMBER_UNITS.into_iter().filter(|unit| !is_active(unit)).filter(can_start).collect();
    let obstacle = pmxcfs_down::obstacle(facts)
        .filter(|_| stopped.contains(&"pve-cluster") && facts.operation.is_none());
    if let Some((finding, remedy)) = obstacle {
        let (finding, remedy) =
            (format!("pve-cluster not running, and {finding}"), format!("{remedy}, and run this again"));
        diagnosis.add(Action::Person, "service-down", name, finding, remedy);
    } else if !stopped.is_empty() && facts.operation.is_none() {
        let stopped = stopped.join(" ");
        let mut remedy = format!("systemctl start {stopped}");
        if facts.services.get("pve-cluster").is_some_and(|service| service.active == "failed") {
            remedy = format!("{remedy}; {}", pmxcfs_down::DATABASE);
        }
        diagnosis.add(Action::Start, "service-down", name, format!("{stopped} not running"), remedy);
    } else if !is_online && is_active("corosync") {
        let down = facts.links.iter().filter(|link| link.peers.iter().any(|peer| !peer.connected));
        let down: Vec<&str> = down.map(|link| link.address.as_str()).collect();
        diagnosis.add(
            Action::Person,
            "cut-off",
            name,
            format!("its corosync runs and sees no quorate member; links that are down: {}", down.join(", ")),
            "repair the network of these links: UDP 5405 + link number, both ways; different keys cause the same symptom: \
             compare what \"sha256sum /etc/corosync/authkey\" says here and on another member",
        );
    } else if is_online && facts.fingerprint.is_none() {
        diagnosis.add(
            Action::Repair,
            "incomplete-member",
            name,
            "it is a member and has no certificate, as after a join that failed late",
            "create its certificate and share its keys (pve_cluster_trust)",
        );
    }
}
