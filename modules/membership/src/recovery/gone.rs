//! Quorum for the survivors, where so many members are gone for good that the others have none.
//!
//! Each survivor starts corosync with a list without them, and whoever then has quorum writes that list to /etc/pve. Expected votes are
//! never lowered by hand: corosync counts again at each change of the ring, and would take quorum away between two removals. Every
//! survivor makes the same list of the same facts, so one that was cut off is taken up by the next run.

use std::time::Duration;

use formats::corosync_conf::{CorosyncConf, LOCAL_CONF};
use formats::facts::NodeFacts;
use formats::inventory::DesiredNode;
use host::{Deadline, Node, Progress};
use tools::{quorumtool, services};

use super::apply::{adopt, is_quorate, share};
use crate::leave::removal;
use crate::{qdevice, reload};

const TOOL_TIMEOUT: Duration = Duration::from_secs(30);
/// corosync's token and consensus timeouts together are 50 seconds with 32 nodes (corosync.conf(5)).
const NEW_RING: Duration = Duration::from_secs(60);

/// The cluster without those that are gone.
#[derive(Debug)]
pub struct Plan {
    /// As the survivors know it.
    pub before: CorosyncConf,
    /// As it is to be; the same where none of them is listed any more.
    pub after: CorosyncConf,
}

/// This node's facts, once its corosync has had the time to miss members that were lost a moment ago.
pub fn settled(node: &Node, gone: &[String]) -> anyhow::Result<NodeFacts> {
    let deadline = Deadline::after(node, NEW_RING);
    deadline.wait(node, "corosync to miss them", Duration::from_secs(1), || {
        let own = observe::gather::gather(node, TOOL_TIMEOUT);
        let is_over = gone.contains(&own.node) || seen(&own, gone).next().is_none() || deadline.is_expired(node);
        Ok(if is_over { Progress::Done(own) } else { Progress::Pending(String::new()) })
    })
}

fn seen<'a>(own: &'a NodeFacts, gone: &'a [String]) -> impl Iterator<Item = &'a String> {
    let members = own.cluster.iter().flat_map(|cluster| &cluster.nodes);
    members
        .filter(|member| member.online == Some(true))
        .map(|member| &member.name)
        .filter(|name| gone.contains(name))
}

/// Decides; the error is every reason against it. Each survivor judges by what its `own` corosync sees.
pub fn plan(
    cluster: &str,
    own: &NodeFacts,
    nodes: &[DesiredNode],
    gone: &[String],
) -> Result<Plan, Vec<String>> {
    let known = || nodes.iter().filter_map(DesiredNode::facts);
    let survivors: Vec<(&NodeFacts, CorosyncConf)> = known()
        .filter(|facts| !gone.contains(&facts.node))
        .filter_map(|facts| Some((facts, CorosyncConf::parse(&facts.cluster.as_ref()?.text).ok()?)))
        .filter(|(_, conf)| conf.cluster_name() == Some(cluster))
        .collect();
    let newest = survivors.iter().map(|(_, conf)| conf).max_by_key(|conf| conf.config_version());
    let Some(before) = newest.cloned() else {
        return Err(vec![format!(
            "no member of {cluster:?} is left: sddc.pve.restore rebuilds it from an archive"
        )]);
    };
    let listed = Vec::from_iter(gone.iter().filter(|name| before.node(name).is_some()).cloned());
    if listed.is_empty() {
        return Ok(Plan { after: before.clone(), before });
    }
    let mut faults = Vec::new();
    for facts in known().filter(|facts| listed.contains(&facts.node)) {
        faults
            .push(format!("{} answers, so it is not gone: sddc.pve.recover says what it needs", facts.node));
    }
    for member in before.nodes().iter().filter(|member| !gone.contains(&member.name)) {
        if !survivors.iter().any(|(facts, _)| facts.node == member.name) {
            faults.push(format!(
                "{} is not named as gone, and does not answer as a member: bring it up",
                member.name
            ));
        }
    }
    faults.extend(seen(own, &listed).map(|name| format!("corosync of {} sees {name} online", own.node)));
    // With fewer expected votes, an earlier run has come so far.
    let has_quorum = own
        .quorum
        .as_ref()
        .is_some_and(|votes| votes.quorate && votes.expected_votes >= before.expected_votes());
    if faults.is_empty() && has_quorum {
        faults
            .push(format!("the cluster has quorum: run sddc.pve.remove -e pve_remove={}", listed.join(",")));
    }
    let mut after = before.clone();
    leave_out(&mut after, &listed);
    if after.expected_votes() == 0 {
        faults.push("no survivor has a vote".to_owned());
    }
    let known = before.problems();
    faults.extend(after.problems().into_iter().filter(|found| !known.contains(found)));
    if faults.is_empty() { Ok(Plan { before, after }) } else { Err(faults) }
}

/// Makes the next configuration: without these nodes, and without what counts on their votes.
pub fn leave_out(conf: &mut CorosyncConf, gone: &[String]) {
    for name in gone {
        conf.remove_node(name);
    }
    if !gone.is_empty() {
        conf.remove_quorum_options(&["expected_votes", "two_node"]);
    }
    conf.remove_qdevice();
    conf.increase_version();
}

impl Plan {
    /// Where a machine answers this node that is said to be gone.
    pub fn answers(&self, node: &Node, nodes: &[DesiredNode]) -> Vec<String> {
        let mut found = Vec::new();
        for member in self.before.nodes().into_iter().filter(|member| self.after.node(&member.name).is_none())
        {
            let named = nodes.iter().filter(|one| one.name == member.name).map(|one| one.address.clone());
            let addresses = std::collections::BTreeSet::from_iter(member.links.into_values().chain(named));
            let places = removal::responding_addresses(node, &Vec::from_iter(addresses));
            found.extend(
                places.first().map(|place| format!("{} answers at {place}: switch it off", member.name)),
            );
        }
        found
    }

    /// Whether this node has anything to do.
    pub fn is_due(&self, node: &Node) -> anyhow::Result<bool> {
        let shared = observe::shared_conf_if_mounted(node)?.and_then(|conf| conf.config_version());
        Ok(shared < self.after.config_version() || !self.is_running(node)?)
    }

    fn is_running(&self, node: &Node) -> anyhow::Result<bool> {
        let local = node.read(LOCAL_CONF)?.and_then(|text| CorosyncConf::parse(&text).ok());
        Ok(local.and_then(|conf| conf.config_version()) == self.after.config_version()
            && quorumtool::query(node, TOOL_TIMEOUT)?.is_some())
    }

    /// Does this node's part; returns whether it has quorum, which may need the part of others.
    pub fn apply(&self, node: &Node, deadline: Deadline) -> anyhow::Result<bool> {
        let text = self.after.render();
        let has_daemon = || {
            anyhow::Ok(services::query(node, &[qdevice::UNIT], TOOL_TIMEOUT)?[qdevice::UNIT].is_installed())
        };
        if self.before.has_qdevice() && !self.after.has_qdevice() && has_daemon()? {
            services::systemctl(node, &["disable", "--now", qdevice::UNIT], TOOL_TIMEOUT)?;
        }
        // A survivor that was faster may bring this one its quorum at any moment.
        if !self.is_running(node)?
            && let Err(error) = adopt(node, &text, deadline)
            && !is_quorate(node)?
        {
            return Err(error);
        }
        if !is_quorate(node)? {
            return Ok(false);
        }
        share(node, &text, deadline)?;
        reload::wait_until_loaded(node, deadline).map(|_| true)
    }
}
