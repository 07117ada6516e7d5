//! What is wrong with a cluster, from the facts of all nodes that answer, and what is to be done about each. Pure; carrying
//! a remedy out on a node is `apply`'s.
//!
//! The truth is what a quorate member has. Where none is quorate, a remedy is safe only if every listed node was asked:
//! else the silent ones may be the cluster, and the others cut off.

mod apply;
mod diagnoses;
pub mod gone;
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
use members::{duplicates, listed_node, lost_key, no_quorum};

/// Id of the diagnosis that two nodes have the same node id.
const DUPLICATE: &str = "duplicate-nodeid";

/// What was found.
#[derive(Debug, Default)]
pub struct Picture {
    /// What is wrong.
    pub diagnoses: Vec<Finding>,
    /// The corosync.conf that all nodes should have, where that is certain.
    pub newest: Option<String>,
    /// A quorate member, else the only candidate for one.
    pub member: Option<String>,
}

impl Picture {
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

    /// Nodes whose remedy is of a kind.
    pub fn nodes(&self, action: Action) -> Vec<&str> {
        self.diagnoses
            .iter()
            .filter(|found| found.action == action)
            .map(|found| found.node.as_str())
            .collect()
    }
}

/// Diagnoses a cluster. A remedy comes before those that depend on it: quorum first, and pmxcfs first on each node.
pub fn diagnose(cluster: &str, nodes: &[DesiredNode]) -> Picture {
    let mut diagnosis = find_problems(cluster, nodes);
    for facts in nodes.iter().filter_map(DesiredNode::facts) {
        pmxcfs_first(&mut diagnosis, facts);
    }
    diagnosis.diagnoses.sort_by_key(|found| found.id != "no-quorum");
    diagnosis
}

/// Reports a stopped pmxcfs before the node's manual remedies, which would be refused without it.
fn pmxcfs_first(diagnosis: &mut Picture, facts: &NodeFacts) {
    let is_down =
        facts.services.get("pve-cluster").is_some_and(|unit| unit.is_installed() && !unit.is_active());
    let is_reported =
        diagnosis.diagnoses.iter().any(|found| found.node == facts.node && found.id == "service-down");
    if !is_down || is_reported || facts.operation.is_some() {
        return;
    }
    let is_manual = |found: &Finding| found.node == facts.node && found.action == Action::Person;
    if let Some(first) = diagnosis.diagnoses.iter().position(is_manual) {
        diagnosis.add(
            Action::Person,
            "service-down",
            &facts.node,
            "pve-cluster not running",
            pmxcfs_down::remedy(facts),
        );
        diagnosis.diagnoses[first..].rotate_right(1);
    }
}

fn find_problems(cluster: &str, nodes: &[DesiredNode]) -> Picture {
    let mut diagnosis = Picture::default();
    let known: Vec<&NodeFacts> = nodes.iter().filter_map(DesiredNode::facts).collect();
    // sddc.pve.remove needs a quorate member.
    let is_in_cluster = |facts: &&&NodeFacts| facts.cluster.as_ref().is_some_and(|conf| conf.name == cluster);
    let states = Vec::from_iter(known.iter().filter(is_in_cluster).map(|facts| facts.state));
    let if_gone = |name: &str| match states.contains(&ClusterState::Member) {
        true => format!("if it is gone for good: sddc.pve.remove -e pve_remove={name}"),
        false if states.is_empty() => "if all members are lost: sddc.pve.restore".to_owned(),
        false => "if it is gone for good, restore quorum first".to_owned(),
    };
    for node in nodes.iter().filter(|node| node.facts().is_none()) {
        diagnosis.add(
            Action::Person,
            "unreachable",
            &node.name,
            "it can't be reached, so nothing is known about it",
            format!(
                "bring it up; where it is up and only ssh is lost, as after a join that hangs: on its console, put your public \
                 key into /root/.ssh/authorized_keys2; {}",
                if_gone(&node.name)
            ),
        );
    }
    // From what a node did not report nothing follows.
    let (busy, known): (Vec<&NodeFacts>, Vec<&NodeFacts>) =
        known.into_iter().partition(|facts| !facts.unknown.is_empty());
    for facts in &busy {
        let why: Vec<&str> = facts.unknown.values().map(String::as_str).collect();
        diagnosis.add(
            Action::Person,
            "not-known",
            &facts.node,
            format!("some facts are missing: {}", why.join("; ")),
            "run this again when it is less busy",
        );
    }
    for facts in &known {
        alone(&mut diagnosis, cluster, facts, &known);
    }
    let members: Vec<(&NodeFacts, &ClusterConfig)> = known
        .iter()
        .filter_map(|facts| Some((*facts, facts.cluster.as_ref()?)))
        .filter(|of| of.1.name == cluster)
        .collect();
    let is_quorate = |facts: &NodeFacts| facts.state == ClusterState::Member;
    // A quorate member goes before one with a newer configuration, that before one whose join did not end, and at last one whose
    // corosync runs before one that sees nobody.
    let rank = |(facts, conf): &&(&NodeFacts, &ClusterConfig)| {
        (is_quorate(facts), conf.config_version, facts.fingerprint.is_some(), facts.quorum.is_some())
    };
    let truth = members.iter().max_by_key(rank);
    let Some((truth, conf)) = truth.copied() else { return diagnosis };
    // Whoever runs corosync with it has the cluster's key.
    let has_key = |facts: &&NodeFacts| facts.quorum.is_some() && facts.authkey_bytes.is_some();
    let key_holder = std::iter::once(truth).chain(members.iter().map(|(facts, _)| *facts)).find(has_key);
    let has_quorum = is_quorate(truth);
    let is_asked = |listed: &ClusterNode| known.iter().any(|facts| facts.node == listed.name);
    let is_certain = has_quorum || conf.nodes.iter().all(is_asked);
    diagnosis.member = Some(truth.node.clone());
    diagnosis.newest = is_certain.then(|| conf.text.clone());

    let sees = online(truth);
    if has_quorum {
        // Facts of different moments may differ in a member; two parts have none in common.
        let is_apart = |facts: &NodeFacts| !online(facts).iter().any(|id| sees.contains(id));
        let other = members.iter().find(|(facts, _)| is_quorate(facts) && is_apart(facts));
        if let Some((other, _)) = other {
            diagnosis.add(
                Action::Person,
                "two-quorate-parts",
                "",
                format!("{} and {} are both quorate and don't see each other", truth.node, other.node),
                "repair the network between them; where they don't merge, decide which is the cluster, and for the nodes of \
                 the other: sddc.pve.rejoin -e pve_rejoin=NAME,…",
            );
        }
    } else {
        no_quorum(&mut diagnosis, &members, conf, truth);
    }
    duplicates(&mut diagnosis, conf, &known, truth);
    let is_strange = |listed: &&ClusterNode| {
        !sees.contains(&listed.nodeid) && !nodes.iter().any(|node| node.name == listed.name)
    };
    for listed in conf.nodes.iter().filter(is_strange) {
        diagnosis.add(
            Action::Person,
            "unknown-node",
            &listed.name,
            "the cluster lists it, it is not online, and it is not in the inventory",
            format!("bring it up and put it into the inventory; {}", if_gone(&listed.name)),
        );
    }
    for (listed, has) in conf.outdated_nodes() {
        diagnosis.add(
            Action::Reload,
            "not-reloaded",
            &listed.name,
            format!("its corosync runs with config version {has}, the file has {}", conf.config_version),
            "corosync-cfgtool -R on any member",
        );
    }
    for facts in &known {
        match conf.nodes.iter().find(|listed| listed.name == facts.node) {
            Some(_) if lost_key(&mut diagnosis, facts, conf, key_holder) => {}
            Some(listed) => {
                listed_node(&mut diagnosis, facts, conf, sees.contains(&listed.nodeid), is_certain);
                old_address(&mut diagnosis, facts);
            }
            None if facts.entry_under_former_name().is_some() => renamed(&mut diagnosis, facts),
            None if members.iter().any(|(member, _)| member.node == facts.node) => diagnosis.add(
                Action::Person,
                "removed",
                &facts.node,
                "the cluster does not list it any more, and it still has the old configuration",
                format!(
                    "sddc.pve.remove -e pve_remove={name} cleans it, or sddc.pve.rejoin -e pve_rejoin={name}",
                    name = facts.node
                ),
            ),
            None => {}
        }
    }
    diagnosis
}

/// A member under a name that the cluster does not know. Its guests lie below the one that it knows.
fn renamed(diagnosis: &mut Picture, facts: &NodeFacts) {
    let (name, former) = (&facts.node, facts.entry_under_former_name().map_or("", |listed| listed.name.as_str()));
    diagnosis.add(
        Action::Person,
        "renamed",
        name,
        format!("it was renamed: the cluster has it as {former}, and its guests below that name"),
        format!(
            "give it its name back: {former} in place of {name} in its /etc/hostname and /etc/hosts, \"hostnamectl hostname \
             {former}\", \"systemctl restart pve-cluster pveproxy pvedaemon pvestatd\"; and use that name in the inventory"
        ),
    );
}

/// pmxcfs gives the others an address that the node has no more.
fn old_address(diagnosis: &mut Picture, facts: &NodeFacts) {
    let is_own = |address: &String| facts.addresses.iter().any(|own| addresses_equal(&own.address, address));
    // That its links are on it is reported already.
    let is_reported =
        diagnosis.diagnoses.iter().any(|found| found.node == facts.node && found.id == "address-not-local");
    let reported = facts.pmxcfs.address.as_ref().filter(|reported| !is_reported && !is_own(reported));
    let Some(reported) = reported else { return };
    let (action, remedy) = match facts.name_addresses.first().is_some_and(is_own) {
        true => {
            (Action::Restart, "systemctl restart pve-cluster, which looks up the address of the node's name")
        }
        false => (
            Action::Person,
            "give the node's name its present address in its /etc/hosts, then systemctl restart pve-cluster",
        ),
    };
    let finding = format!("pmxcfs announces it at {reported}, which is not one of its addresses");
    diagnosis.add(action, "old-address", &facts.node, finding, remedy);
}

fn online(facts: &NodeFacts) -> &[u32] {
    facts.quorum.as_ref().map_or(&[], |votes| &votes.members)
}

/// Names of listed nodes, those that are among the ids, or those that are not.
fn names(conf: &ClusterConfig, ids: &[u32], are_among: bool, between: &str) -> String {
    let chosen = conf.nodes.iter().filter(|listed| ids.contains(&listed.nodeid) == are_among);
    chosen.map(|listed| listed.name.as_str()).collect::<Vec<_>>().join(between)
}

/// Whether undoing a node's join takes quorum away from a member whose high availability is active.
fn has_others_fenced(known: &[&NodeFacts], facts: &NodeFacts) -> bool {
    // All of them are settled at once.
    let joining: Vec<&str> =
        known.iter().filter(|facts| facts.is_in_transition()).map(|facts| facts.node.as_str()).collect();
    let hangs_on_them = |member: &&NodeFacts| {
        let Some(cluster) = member.cluster.as_ref().filter(|_| member.ha.active) else { return false };
        CorosyncConf::parse(&cluster.text)
            .is_ok_and(|conf| MembershipState::from_facts(&conf, cluster, true).quorum_depends_on(&joining))
    };
    facts.is_in_transition()
        && known.iter().filter(|member| member.state == ClusterState::Member).any(hangs_on_them)
}

/// What a node's own facts show.
fn alone(diagnosis: &mut Picture, cluster: &str, facts: &NodeFacts, known: &[&NodeFacts]) {
    let name = facts.node.as_str();
    if let Some(operation) = &facts.operation {
        let (action, remedy) = match has_others_fenced(known, facts) {
            true => (
                Action::Person,
                "sddc.pve.site -e pve_ha_disarm=true: a member loses quorum when it is undone, and resets itself while high \
                 availability is armed",
            ),
            false => (Action::Settle, "finish or undo it by its journal, if its process is gone"),
        };
        diagnosis.add(
            action,
            "unfinished-operation",
            name,
            format!("{} of {} is unfinished ({})", operation.kind, operation.target, operation.id),
            remedy,
        );
    }
    if let Some(problem) = &facts.cluster_problem {
        diagnosis.add(
            Action::Person,
            "broken-configuration",
            name,
            format!("its corosync.conf can't be read: {problem}"),
            "on a node with a good local copy: perl -pe 's/(?<=config_version: )[0-9]+/$&+1/e' /etc/corosync/corosync.conf \
             >/etc/pve/corosync.conf.new && mv /etc/pve/corosync.conf.new /etc/pve/corosync.conf; where /etc/pve is \
             read-only, first repair all local copies and restart corosync",
        );
        // It is a member as before, whatever else it looks like without its configuration.
        return;
    }
    match &facts.cluster {
        Some(conf) if conf.name != cluster => diagnosis.add(
            Action::Person,
            "other-cluster",
            name,
            format!("it is in cluster \"{}\", not \"{cluster}\"", conf.name),
            "correct cluster_name, or take it out of the inventory",
        ),
        Some(conf) => {
            let own = conf.nodes.iter().find(|listed| listed.name == name);
            let is_strange = |address: &&String| {
                !facts.addresses.is_empty()
                    && !facts.addresses.iter().any(|own| addresses_equal(&own.address, address))
            };
            let remedy = match conf.nodes.len() {
                1 => format!("sddc.pve.reset -e pve_reset_confirm={cluster}, then sddc.pve.site"),
                _ => format!("sddc.pve.rejoin -e pve_rejoin={name}"),
            };
            if let Some(address) = own.and_then(|listed| listed.links.values().find(is_strange)) {
                diagnosis.add(
                    Action::Person,
                    "address-not-local",
                    name,
                    format!(
                        "a link of it is on {address}, which is not one of its addresses: nothing can reach it there"
                    ),
                    format!("{remedy}; or give it that address"),
                );
            }
        }
        None if facts.state == ClusterState::Remnants && facts.operation.is_none() => {
            let trace = facts.remnants.first().cloned().unwrap_or_default();
            // Guests come first: they are not to go with what is left.
            let (finding, remedy) = match trace.id == FORMER_NAME {
                true => (
                    format!("it is not in a cluster, and {} has {}", trace.path, trace.detail),
                    format!("run that mv on {name}, and run this again"),
                ),
                false => (
                    format!("it is not in a cluster, and something is left of one: {}", trace.path),
                    format!(
                        "sddc.pve.remove -e pve_remove={name} removes that, or sddc.pve.rejoin -e pve_rejoin={name}; where no \
                         member is left: sddc.pve.reset -e pve_reset_confirm={cluster}"
                    ),
                ),
            };
            diagnosis.add(Action::Person, "remnants", name, finding, remedy);
        }
        None => {}
    }
}

#[cfg(test)]
mod tests;
