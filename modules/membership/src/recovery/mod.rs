//! Diagnoses a cluster from the facts of all reachable nodes, and chooses a remedy for each problem. Performs no I/O:
//! `apply` carries out the remedies.
//!
//! The configuration of a quorate member is authoritative. If no member is quorate, a remedy is only safe if every node
//! in corosync.conf has responded. Otherwise the unreachable nodes may be the working cluster, and the reachable ones
//! an isolated partition.

mod apply;
mod diagnoses;
pub mod lost_members;
mod members;

use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, ClusterNode, ClusterState, FORMER_NAME, NodeFacts};
use formats::finding::{Action, Finding};
use formats::inventory::DesiredNode;
use formats::network::addresses_equal;
use observe::membership_state::MembershipState;

use crate::pmxcfs_down;
pub use apply::apply;
pub use diagnoses::DIAGNOSES;
use members::{check_authkey, check_configured_node, check_duplicate_ids, report_no_quorum};

/// The ID of the diagnosis for two nodes with the same node ID.
const DUPLICATE_NODEID: &str = "duplicate-nodeid";

/// The result of diagnosing a cluster.
#[derive(Debug, Default)]
pub struct Diagnosis {
    /// The problems found, each with its remedy.
    pub diagnoses: Vec<Finding>,
    /// The corosync.conf that all nodes should have, if it can be determined with certainty.
    pub newest_conf: Option<String>,
    /// The name of a quorate member or, if there is none, of the best candidate.
    pub member: Option<String>,
}

impl Diagnosis {
    fn add(
        &mut self,
        action: Action,
        id: &'static str,
        node: &str,
        finding: impl Into<String>,
        remedy: impl Into<String>,
    ) {
        let (node, hint) = (node.to_owned(), remedy.into());
        self.diagnoses.push(Finding { node, hint, action, ..Finding::error(id, finding) });
    }

    /// Returns the nodes whose remedy is `action`.
    pub fn nodes(&self, action: Action) -> Vec<&str> {
        self.diagnoses
            .iter()
            .filter(|finding| finding.action == action)
            .map(|finding| finding.node.as_str())
            .collect()
    }
}

/// Diagnoses a cluster. Each remedy is listed before those that depend on it: quorum comes first overall, and pmxcfs
/// first on each node.
pub fn diagnose(cluster: &str, nodes: &[DesiredNode]) -> Diagnosis {
    let mut diagnosis = find_problems(cluster, nodes);
    for facts in nodes.iter().filter_map(DesiredNode::facts) {
        report_pmxcfs_first(&mut diagnosis, facts);
    }
    diagnosis.diagnoses.sort_by_key(|finding| finding.id != "no-quorum");
    diagnosis
}

/// Reports a stopped pmxcfs before the node's manual remedies, which would be refused without it.
fn report_pmxcfs_first(diagnosis: &mut Diagnosis, facts: &NodeFacts) {
    let is_down =
        facts.services.get("pve-cluster").is_some_and(|unit| unit.is_installed() && !unit.is_active());
    let is_reported =
        diagnosis.diagnoses.iter().any(|finding| finding.node == facts.node && finding.id == "service-down");
    if !is_down || is_reported || facts.operation.is_some() {
        return;
    }
    let is_manual = |finding: &Finding| finding.node == facts.node && finding.action == Action::Manual;
    if let Some(first_manual) = diagnosis.diagnoses.iter().position(is_manual) {
        diagnosis.add(
            Action::Manual,
            "service-down",
            &facts.node,
            "pve-cluster is not running",
            pmxcfs_down::remedy(facts),
        );
        diagnosis.diagnoses[first_manual..].rotate_right(1);
    }
}

fn find_problems(cluster: &str, nodes: &[DesiredNode]) -> Diagnosis {
    let mut diagnosis = Diagnosis::default();
    let all_facts: Vec<&NodeFacts> = nodes.iter().filter_map(DesiredNode::facts).collect();
    // sddc.pve.remove needs a quorate member.
    let is_in_cluster = |facts: &&&NodeFacts| facts.cluster.as_ref().is_some_and(|conf| conf.name == cluster);
    let states = Vec::from_iter(all_facts.iter().filter(is_in_cluster).map(|facts| facts.state));
    let lost_node_remedy = |name: &str| match states.contains(&ClusterState::Member) {
        true => format!("if the node is permanently lost, run sddc.pve.remove -e pve_remove={name}"),
        false if states.is_empty() => "if all members are lost, run sddc.pve.restore".to_owned(),
        false => "if the node is permanently lost, restore quorum first".to_owned(),
    };
    for node in nodes.iter().filter(|node| node.facts().is_none()) {
        diagnosis.add(
            Action::Manual,
            "unreachable",
            &node.name,
            "the node is unreachable, so its state is unknown",
            format!(
                "bring the node online; if it is running and only SSH access is lost, as after a stuck join, use its \
                 console to add your public key to /root/.ssh/authorized_keys2; {}",
                lost_node_remedy(&node.name)
            ),
        );
    }
    // No conclusions can be drawn from incomplete facts.
    let (incomplete, all_facts): (Vec<&NodeFacts>, Vec<&NodeFacts>) =
        all_facts.into_iter().partition(|facts| !facts.unknown.is_empty());
    for facts in &incomplete {
        let reasons: Vec<&str> = facts.unknown.values().map(String::as_str).collect();
        diagnosis.add(
            Action::Manual,
            "not-known",
            &facts.node,
            format!("some facts are missing: {}", reasons.join("; ")),
            "run this again when the node is less busy",
        );
    }
    for facts in &all_facts {
        check_node(&mut diagnosis, cluster, facts, &all_facts);
    }
    let members: Vec<(&NodeFacts, &ClusterConfig)> = all_facts
        .iter()
        .filter_map(|facts| Some((*facts, facts.cluster.as_ref()?)))
        .filter(|entry| entry.1.name == cluster)
        .collect();
    let is_quorate = |facts: &NodeFacts| facts.state == ClusterState::Member;
    // Prefer a quorate member, then the newest configuration, then a member that has completed its join, and finally
    // one whose corosync is running.
    let rank = |(facts, conf): &&(&NodeFacts, &ClusterConfig)| {
        (is_quorate(facts), conf.config_version, facts.fingerprint.is_some(), facts.quorum.is_some())
    };
    let reference = members.iter().max_by_key(rank);
    let Some((reference, conf)) = reference.copied() else { return diagnosis };
    // A member that is running corosync with a key is taken to have the cluster's key.
    let has_key = |facts: &&NodeFacts| facts.quorum.is_some() && facts.authkey_bytes.is_some();
    let key_source = std::iter::once(reference).chain(members.iter().map(|(facts, _)| *facts)).find(has_key);
    let has_quorum = is_quorate(reference);
    let has_responded = |conf_node: &ClusterNode| all_facts.iter().any(|facts| facts.node == conf_node.name);
    let is_certain = has_quorum || conf.nodes.iter().all(has_responded);
    diagnosis.member = Some(reference.node.clone());
    diagnosis.newest_conf = is_certain.then(|| conf.text.clone());

    let reference_online = online_ids(reference);
    if has_quorum {
        // Facts gathered at different moments may disagree about a member, but two partitions have no member in common.
        let is_disjoint =
            |facts: &NodeFacts| !online_ids(facts).iter().any(|id| reference_online.contains(id));
        let other = members.iter().find(|(facts, _)| is_quorate(facts) && is_disjoint(facts));
        if let Some((other, _)) = other {
            diagnosis.add(
                Action::Manual,
                "two-quorate-parts",
                "",
                format!("{} and {} both have quorum but are not connected to each other", reference.node, other.node),
                "repair the network between them; if the partitions do not merge, choose the one to keep, and rejoin \
                 the nodes of the other one with sddc.pve.rejoin -e pve_rejoin=NAME,…",
            );
        }
    } else {
        report_no_quorum(&mut diagnosis, &members, conf, reference);
    }
    check_duplicate_ids(&mut diagnosis, conf, &all_facts, reference);
    let is_unknown = |conf_node: &&ClusterNode| {
        !reference_online.contains(&conf_node.nodeid) && !nodes.iter().any(|node| node.name == conf_node.name)
    };
    for conf_node in conf.nodes.iter().filter(is_unknown) {
        diagnosis.add(
            Action::Manual,
            "unknown-node",
            &conf_node.name,
            "the node is in corosync.conf, but is offline and not in the inventory",
            format!(
                "bring the node online and add it to the inventory; {}",
                lost_node_remedy(&conf_node.name)
            ),
        );
    }
    for (conf_node, loaded) in conf.outdated_nodes() {
        diagnosis.add(
            Action::Reload,
            "not-reloaded",
            &conf_node.name,
            format!(
                "corosync is running with config version {loaded}, but corosync.conf has version {}",
                conf.config_version
            ),
            "run \"corosync-cfgtool -R\" on any member",
        );
    }
    for facts in &all_facts {
        match conf.nodes.iter().find(|conf_node| conf_node.name == facts.node) {
            Some(_) if check_authkey(&mut diagnosis, facts, conf, key_source) => {}
            Some(conf_node) => {
                check_configured_node(
                    &mut diagnosis,
                    facts,
                    conf,
                    reference_online.contains(&conf_node.nodeid),
                    is_certain,
                );
                check_announced_address(&mut diagnosis, facts);
            }
            None if facts.entry_under_former_name().is_some() => report_renamed(&mut diagnosis, facts),
            None if members.iter().any(|(member, _)| member.node == facts.node) => diagnosis.add(
                Action::Manual,
                "removed",
                &facts.node,
                "the node has been removed from the cluster but still has the cluster's old configuration",
                format!(
                    "clean the node up with sddc.pve.remove -e pve_remove={name}, or add it again with \
                     sddc.pve.rejoin -e pve_rejoin={name}",
                    name = facts.node
                ),
            ),
            None => {}
        }
    }
    diagnosis
}

/// Reports a member that was renamed after it joined. Its guests are still stored under its previous name.
fn report_renamed(diagnosis: &mut Diagnosis, facts: &NodeFacts) {
    let (name, former) =
        (&facts.node, facts.entry_under_former_name().map_or("", |conf_node| conf_node.name.as_str()));
    diagnosis.add(
        Action::Manual,
        "renamed",
        name,
        format!("the node was renamed, but the cluster knows it as {former} and stores its guests under that name"),
        format!(
            "restore the previous name: replace {name} with {former} in the node's /etc/hostname and /etc/hosts, run \
             \"hostnamectl hostname {former}\" and \"systemctl restart pve-cluster pveproxy pvedaemon pvestatd\", and \
             use that name in the inventory"
        ),
    );
}

/// Reports a node for which pmxcfs announces an address that the node no longer has.
fn check_announced_address(diagnosis: &mut Diagnosis, facts: &NodeFacts) {
    let is_own =
        |address: &String| facts.addresses.iter().any(|local| addresses_equal(&local.address, address));
    // Skip this if the node has already been reported for a link address that it does not have.
    let is_reported = diagnosis
        .diagnoses
        .iter()
        .any(|existing| existing.node == facts.node && existing.id == "address-not-local");
    let announced = facts.pmxcfs.address.as_ref().filter(|announced| !is_reported && !is_own(announced));
    let Some(announced) = announced else { return };
    let (action, remedy) = match facts.name_addresses.first().is_some_and(is_own) {
        true => {
            (Action::Restart, "run \"systemctl restart pve-cluster\", which resolves the node's name again")
        }
        false => (
            Action::Manual,
            "map the node's name to its current address in its /etc/hosts, then run \"systemctl restart \
             pve-cluster\"",
        ),
    };
    let finding = format!("pmxcfs announces the address {announced}, which is not configured on the node");
    diagnosis.add(action, "old-address", &facts.node, finding, remedy);
}

fn online_ids(facts: &NodeFacts) -> &[u32] {
    facts.quorum.as_ref().map_or(&[], |quorum| &quorum.members)
}

/// Joins the names of the nodes whose IDs are in `ids` or, if `is_included` is false, are not in `ids`.
fn join_names(conf: &ClusterConfig, ids: &[u32], is_included: bool, separator: &str) -> String {
    let selected = conf.nodes.iter().filter(|conf_node| ids.contains(&conf_node.nodeid) == is_included);
    selected.map(|conf_node| conf_node.name.as_str()).collect::<Vec<_>>().join(separator)
}

/// Returns whether rolling back this node's join would cost a member with active HA its quorum.
fn rollback_would_fence_member(all_facts: &[&NodeFacts], facts: &NodeFacts) -> bool {
    // All unfinished joins are recovered concurrently, so their votes are considered together.
    let joining: Vec<&str> =
        all_facts.iter().filter(|facts| facts.is_in_transition()).map(|facts| facts.node.as_str()).collect();
    let depends_on_joiners = |member: &&NodeFacts| {
        let Some(cluster) = member.cluster.as_ref().filter(|_| member.ha.active) else { return false };
        CorosyncConf::parse(&cluster.text)
            .is_ok_and(|conf| MembershipState::from_facts(&conf, cluster, true).quorum_depends_on(&joining))
    };
    facts.is_in_transition()
        && all_facts.iter().filter(|member| member.state == ClusterState::Member).any(depends_on_joiners)
}

/// Reports the problems that are visible in a single node's facts.
fn check_node(diagnosis: &mut Diagnosis, cluster: &str, facts: &NodeFacts, all_facts: &[&NodeFacts]) {
    let name = facts.node.as_str();
    if let Some(operation) = &facts.operation {
        let (action, remedy) = match rollback_would_fence_member(all_facts, facts) {
            true => (
                Action::Manual,
                "run sddc.pve.site -e pve_ha_disarm=true, because rolling the operation back would cost a member its \
                 quorum, and that member would fence itself while HA is armed",
            ),
            false => (
                Action::RecoverOperation,
                "if the operation's process is no longer running, resume it or roll it back from its journal",
            ),
        };
        diagnosis.add(
            action,
            "unfinished-operation",
            name,
            format!("operation {} for {} is unfinished ({})", operation.kind, operation.target, operation.id),
            remedy,
        );
    }
    if let Some(problem) = &facts.cluster_problem {
        diagnosis.add(
            Action::Manual,
            "broken-configuration",
            name,
            format!("corosync.conf cannot be read: {problem}"),
            "on a node with an intact local copy, run: perl -pe 's/(?<=config_version: )[0-9]+/$&+1/e' \
             /etc/corosync/corosync.conf >/etc/pve/corosync.conf.new && mv /etc/pve/corosync.conf.new \
             /etc/pve/corosync.conf; if /etc/pve is read-only, first repair all local copies and restart corosync",
        );
        // The node is still a member, even if it does not look like one without a readable configuration.
        return;
    }
    match &facts.cluster {
        Some(conf) if conf.name != cluster => diagnosis.add(
            Action::Manual,
            "other-cluster",
            name,
            format!("the node is in cluster \"{}\", not \"{cluster}\"", conf.name),
            "correct cluster_name, or remove the node from the inventory",
        ),
        Some(conf) => {
            let entry = conf.nodes.iter().find(|conf_node| conf_node.name == name);
            let is_not_local = |address: &&String| {
                !facts.addresses.is_empty()
                    && !facts.addresses.iter().any(|local| addresses_equal(&local.address, address))
            };
            let remedy = match conf.nodes.len() {
                1 => format!("run sddc.pve.reset -e pve_reset_confirm={cluster}, then sddc.pve.site"),
                _ => format!("run sddc.pve.rejoin -e pve_rejoin={name}"),
            };
            if let Some(address) = entry.and_then(|conf_node| conf_node.links.values().find(is_not_local)) {
                diagnosis.add(
                    Action::Manual,
                    "address-not-local",
                    name,
                    format!(
                        "a link uses the address {address}, which is not configured on the node, so the node is \
                         unreachable on that link"
                    ),
                    format!("{remedy}; alternatively, configure that address on the node"),
                );
            }
        }
        None if facts.state == ClusterState::Leftovers && facts.operation.is_none() => {
            let leftover = facts.leftovers.first().cloned().unwrap_or_default();
            // Guests are dealt with first, so that they are not deleted along with the leftovers.
            let (finding, remedy) = match leftover.id == FORMER_NAME {
                true => (
                    format!(
                        "the node is not in a cluster, but has leftovers in {}: {}",
                        leftover.path, leftover.detail
                    ),
                    format!("move the guests on {name} with the command shown, then run this again"),
                ),
                false => (
                    format!("the node is not in a cluster, but has leftovers from one: {}", leftover.path),
                    format!(
                        "clean the node up with sddc.pve.remove -e pve_remove={name}, or add it again with \
                         sddc.pve.rejoin -e pve_rejoin={name}; if no member is left, run sddc.pve.reset -e \
                         pve_reset_confirm={cluster}"
                    ),
                ),
            };
            diagnosis.add(Action::Manual, "remnants", name, finding, remedy);
        }
        None => {}
    }
}

#[cfg(test)]
mod tests;
