//! Restores quorum for the surviving members after so many members are permanently lost that the rest have no quorum.
//!
//! Each survivor starts corosync with a node list that omits the lost members. A survivor that then has quorum writes
//! that list to /etc/pve. Expected votes are never lowered manually, because corosync recounts them on every ring
//! change and would lose quorum between two removals. All survivors derive the same list from the same facts, so the
//! next run completes an interrupted one.

use std::time::Duration;

use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, NodeFacts};
use formats::inventory::DesiredNode;
use host::{Deadline, Node, Progress};
use observe::presence::KnownAddresses;
use tools::{lrm, services};

use super::{install_conf, is_loaded};
use crate::qdevice;

const TOOL_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for corosync to form a new ring. With 32 nodes, the token and consensus timeouts add up to 50 seconds
/// (corosync.conf(5)).
const NEW_RING_TIMEOUT: Duration = Duration::from_secs(60);

/// The change to corosync.conf that removes the lost members.
#[derive(Debug)]
pub struct Plan {
    /// The newest configuration among the survivors.
    pub before: CorosyncConf,
    /// The desired configuration. It equals `before` if the lost members have already been removed.
    pub after: CorosyncConf,
}

/// Returns whether the online members have no majority without the quorum device. `remove` cannot be used then,
/// because it must remove the device first.
pub(super) fn depends_on_device(cluster: &ClusterConfig) -> bool {
    let online = cluster.nodes.iter().filter(|member| member.online == Some(true));
    cluster.qdevice
        && 2 * online.map(|member| member.votes).sum::<u32>()
            <= cluster.nodes.iter().map(|member| member.votes).sum()
}

/// Gathers this node's facts after giving corosync time to notice members that were lost only a moment ago.
pub fn gather_stable_facts(node: &Node, lost_names: &[String]) -> anyhow::Result<NodeFacts> {
    let deadline = Deadline::after(node, NEW_RING_TIMEOUT);
    deadline.wait(
        node,
        "corosync to notice that the lost members are offline",
        Duration::from_secs(1),
        || {
            let own_facts = observe::gather::gather(node, TOOL_TIMEOUT);
            let is_done = lost_names.contains(&own_facts.node)
                || still_online(&own_facts, lost_names).next().is_none()
                || deadline.is_expired(node);
            Ok(if is_done { Progress::Done(own_facts) } else { Progress::Pending(String::new()) })
        },
    )
}

fn still_online<'a>(own_facts: &'a NodeFacts, lost_names: &'a [String]) -> impl Iterator<Item = &'a String> {
    let members = own_facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    members
        .filter(|member| member.online == Some(true))
        .map(|member| &member.name)
        .filter(|name| lost_names.contains(name))
}

/// Plans the removal of the lost members, or returns every reason for refusing it. Each survivor decides based on its
/// own view of corosync, which is in `own_facts`.
pub fn plan(
    cluster: &str,
    own_facts: &NodeFacts,
    nodes: &[DesiredNode],
    lost_names: &[String],
) -> Result<Plan, Vec<String>> {
    let reachable_facts = || nodes.iter().filter_map(DesiredNode::facts);
    let survivors: Vec<(&NodeFacts, CorosyncConf)> = reachable_facts()
        .filter(|facts| !lost_names.contains(&facts.node))
        .filter_map(|facts| Some((facts, CorosyncConf::parse(&facts.cluster.as_ref()?.text).ok()?)))
        .filter(|(_, conf)| conf.cluster_name() == Some(cluster))
        .collect();
    let newest = survivors.iter().map(|(_, conf)| conf).max_by_key(|conf| conf.config_version());
    let Some(before) = newest.cloned() else {
        return Err(vec![format!(
            "no member of {cluster:?} is left: run sddc.pve.restore to rebuild the cluster from an archive"
        )]);
    };
    let to_remove: Vec<_> = lost_names.iter().filter(|name| before.node(name).is_some()).cloned().collect();
    if to_remove.is_empty() {
        return Ok(Plan { after: before.clone(), before });
    }
    let mut problems = Vec::new();
    for facts in reachable_facts().filter(|facts| to_remove.contains(&facts.node)) {
        problems.push(format!(
            "{} is reachable, so it is not lost: run sddc.pve.recover to diagnose it",
            facts.node
        ));
    }
    for member in before.nodes().iter().filter(|member| !lost_names.contains(&member.name)) {
        if !survivors.iter().any(|(facts, _)| facts.node == member.name) {
            problems.push(format!(
                "{} is not specified as lost, but does not respond as a cluster member: bring it online",
                member.name
            ));
        }
    }
    problems.extend(
        still_online(own_facts, &to_remove)
            .map(|name| format!("corosync on {} reports {name} as online", own_facts.node)),
    );
    // If fewer votes are expected than configured, quorum was forced, or is the result of an earlier, interrupted run.
    let has_quorum = own_facts
        .quorum
        .as_ref()
        .is_some_and(|quorum| quorum.quorate && quorum.expected_votes >= before.expected_votes());
    if has_quorum && own_facts.cluster.as_ref().is_some_and(depends_on_device) {
        if survivors.iter().any(|(facts, _)| facts.ha.active) {
            problems.push(format!(
                "HA is active, and quorum is interrupted while the quorum device is removed: {}",
                lrm::DISARM_HINT
            ));
        }
    } else if problems.is_empty() && has_quorum {
        problems.push(format!(
            "the cluster has quorum: run sddc.pve.remove -e pve_remove={} instead",
            to_remove.join(",")
        ));
    }
    let mut after = before.clone();
    remove_members(&mut after, &to_remove);
    if after.expected_votes() == 0 {
        problems.push("none of the surviving members has a vote".to_owned());
    }
    let existing_problems = before.problems();
    problems.extend(after.problems().into_iter().filter(|problem| !existing_problems.contains(problem)));
    if problems.is_empty() { Ok(Plan { before, after }) } else { Err(problems) }
}

/// Removes these nodes from `conf`, along with the quorum device and the options that depend on their votes, and
/// increases the config version.
pub fn remove_members(conf: &mut CorosyncConf, lost_names: &[String]) {
    for name in lost_names {
        conf.remove_node(name);
    }
    if !lost_names.is_empty() {
        conf.remove_quorum_options(&["expected_votes", "two_node"]);
    }
    conf.remove_qdevice();
    conf.increment_version();
}

impl Plan {
    /// Returns a message for each supposedly lost member that this node can still reach, or cannot probe.
    pub fn still_reachable(&self, node: &Node, nodes: &[DesiredNode]) -> anyhow::Result<Vec<String>> {
        let mut messages = Vec::new();
        for member in self.before.nodes().into_iter().filter(|member| self.after.node(&member.name).is_none())
        {
            let name = &member.name;
            let inventory_addresses: Vec<String> =
                nodes.iter().filter(|entry| entry.name == *name).map(|entry| entry.address.clone()).collect();
            let known = KnownAddresses::collect(node, &self.before, name, &inventory_addresses)?;
            messages.extend(match known.responding(node).first() {
                Some(endpoint) => Some(format!("{name} still responds at {endpoint}: power it off")),
                None => known.gap.map(|gap| format!("it is unknown whether {name} is off, because {gap}")),
            });
        }
        Ok(messages)
    }

    /// Returns whether this node has changes to apply.
    pub fn has_changes(&self, node: &Node) -> anyhow::Result<bool> {
        let shared_version = observe::shared_conf_if_mounted(node)?.and_then(|conf| conf.config_version());
        Ok(shared_version < self.after.config_version() || !is_loaded(node, &self.after)?)
    }

    /// Applies the plan on this node. Returns whether the node has quorum, which may require other survivors to apply
    /// it too.
    pub fn apply(&self, node: &Node, deadline: Deadline) -> anyhow::Result<bool> {
        let has_daemon = || {
            anyhow::Ok(services::query(node, &[qdevice::UNIT], TOOL_TIMEOUT)?[qdevice::UNIT].is_installed())
        };
        if self.before.has_qdevice() && !self.after.has_qdevice() && has_daemon()? {
            services::systemctl(node, &["disable", "--now", qdevice::UNIT], TOOL_TIMEOUT)?;
        }
        install_conf(node, &self.after, deadline)
    }
}
