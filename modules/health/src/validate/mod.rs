//! Whether a cluster is as it should be, as one member sees it, and whether all members see the same. Each look
//! is a list of checks; waiting until all pass is the caller's.

mod agreement;
mod ceph;
mod certificates;
mod corosync;
mod former;
mod ha;
mod members;
mod migration;
mod replication;
mod system;
mod table;
mod view;

use std::time::Duration;

use datacenter::overdue;
use formats::check::{Check, Selection, describe};
use formats::facts::{ClusterConfig, NodeFacts};
use formats::finding::{Finding, Severity};
use host::{Deadline, Node, Progress};
use observe::gather::{add_storages, gather};
use tools::corosync_log;

use table::{CHECKS, IN_CLUSTER};
pub use view::View;

const LOOK: Duration = Duration::from_millis(500);

/// All of them, with those that are made where Ceph, high availability, backup jobs or replication are in use.
pub fn checks() -> Vec<Check> {
    [
        describe(CHECKS),
        vec![migration::CHECK],
        describe(ceph::CHECKS),
        ha::checks(),
        vec![overdue::CHECK, replication::CHECK],
    ]
    .concat()
}

/// Ids of the checks of Ceph, high availability, backups and replication.
pub fn upper_checks() -> impl Iterator<Item = &'static str> {
    checks().into_iter().skip(CHECKS.len() + 1).map(|check| check.id)
}

/// Replaces the group names `ceph` and `ha` with the IDs of their checks, and keeps all other entries.
pub fn expand_groups(names: Vec<String>) -> Vec<String> {
    let mut ids = Vec::new();
    for name in names {
        match name.as_str() {
            "ceph" => ids.extend(ceph::CHECKS.iter().map(|check| check.id.to_owned())),
            "ha" => ids.extend(ha::checks().iter().map(|check| check.id.to_owned())),
            _ => ids.push(name),
        }
    }
    ids
}

/// What is expected of the cluster.
#[derive(Clone, Debug, Default)]
pub struct Expected {
    /// Cluster name.
    pub cluster_name: String,
    /// Names of all nodes; those listed when absent.
    pub nodes: Option<Vec<String>>,
    /// Members of which it is known that they are off.
    pub absent: Vec<String>,
    /// Number of nodes.
    pub count: Option<usize>,
    /// Links; those configured when absent.
    pub links: Option<Vec<u8>>,
    /// What other members saw; nothing to compare when absent.
    pub views: Option<Vec<View>>,
    /// Checks that are not made.
    pub skip: Vec<String>,
    /// Checks that may fail.
    pub ignore: Vec<String>,
    /// Nothing may be written, not even a lock.
    pub is_read_only: bool,
}

impl Expected {
    /// Which checks are skipped and ignored.
    pub fn selection(&self) -> Selection<'_> {
        Selection { only: None, skip: &self.skip, ignore: &self.ignore }
    }
}

/// What a check has to look at.
struct Subject<'a> {
    node: &'a Node,
    facts: &'a NodeFacts,
    cluster: &'a ClusterConfig,
    /// What this member sees, or why that could not be read.
    view: &'a anyhow::Result<Option<View>>,
    expected: &'a Expected,
    /// For each program and connection.
    timeout: Duration,
}

/// One look at the cluster.
#[derive(Clone, Debug)]
pub struct Look {
    /// Facts of the node.
    pub facts: NodeFacts,
    /// What it sees; `None` when it is in no cluster of that name.
    pub view: Option<View>,
    /// What was found.
    pub checks: Vec<Finding>,
}

impl Look {
    /// Whether no check fails the whole.
    pub fn is_good(&self) -> bool {
        !self.checks.iter().any(Finding::is_fatal)
    }

    /// Whether looking again can help: what other nodes saw earlier stays as it is.
    fn is_final(&self) -> bool {
        let fatal = || self.checks.iter().filter(|check| check.is_fatal());
        (self.facts.cluster.is_none() && self.facts.problems.is_empty())
            || (fatal().count() > 0 && fatal().all(|check| check.id == "views-complete"))
    }
}

/// Looks once.
pub fn look(node: &Node, expected: &Expected, timeout: Duration) -> Look {
    look_again(node, expected, timeout, None)
}

/// Looks once more; what an earlier look wrote for the others is kept, since of many looks they would keep the last few
/// only, and somebody else's not at all.
fn look_again(node: &Node, expected: &Expected, timeout: Duration, written: Option<String>) -> Look {
    let facts = gather(node, timeout);
    // Not when views are compared: what was written for them is still to be read by the others.
    let nonce = match (&facts.cluster, expected.is_read_only || expected.views.is_some()) {
        (Some(cluster), false) if cluster.name == expected.cluster_name => {
            written.or_else(|| view::write_nonce(node, &facts.node))
        }
        _ => None,
    };
    let view =
        View::of(node, &facts, &expected.cluster_name).map(|view| view.map(|view| View { nonce, ..view }));
    let selection = expected.selection();
    let checks = match facts.cluster.as_ref().filter(|cluster| cluster.name == expected.cluster_name) {
        None => vec![selection.evaluate(&IN_CLUSTER, members::not_in_cluster(&facts, &expected.cluster_name))],
        Some(cluster) => {
            let subject = Subject { node, facts: &facts, cluster, view: &view, expected, timeout };
            let mut checks = selection.run(CHECKS, &subject);
            // That /etc/pve is not mounted is a finding already.
            if facts.pmxcfs.mounted && matches!(view, Ok(Some(_))) {
                checks.extend(ceph::run(node, selection, timeout));
                checks.extend(ha::run(node, &facts, cluster, expected, timeout));
            }
            checks
        }
    };
    // Why a view could not be read is the finding of `views-agree`.
    Look { facts, view: view.ok().flatten(), checks }
}

/// Adds whether guests can move to the next member. Not part of each look: waiting would not help. A cluster that is not used for that
/// has been formed all the same, so it is an error only in a report.
pub fn add_migration(node: &Node, expected: &Expected, is_report: bool, look: &mut Look) {
    let (selection, mut check) = (expected.selection(), migration::CHECK);
    if !is_report {
        check.severity = Severity::Warning;
    }
    let is_quorate = look.view.is_some() && look.facts.pmxcfs.quorate == Some(true);
    // Who compares views has made this check with its own.
    if is_quorate && expected.views.is_none() && !selection.skips_all(&[check]) {
        look.checks.extend(migration::look(node, &look.facts).map(|found| selection.evaluate(&check, found)));
    }
}

/// Adds whether the guests of this node have their backups. Not part of each look: it asks storages, which takes seconds, and waiting
/// would not help.
pub fn add_backups(node: &Node, expected: &Expected, look: &mut Look) {
    let selection = expected.selection();
    if look.view.is_some() && look.facts.pmxcfs.mounted && !selection.skips_all(&[overdue::CHECK]) {
        look.checks
            .extend(overdue::check_guests(node, &look.facts).map(|found| selection.evaluate(&overdue::CHECK, found)));
    }
}

/// Adds how the replication of this node's guests fares. Not part of each look: a job that has failed is repeated minutes later.
pub fn add_replication(node: &Node, expected: &Expected, look: &mut Look) {
    let (selection, check) = (expected.selection(), replication::CHECK);
    if look.view.is_some() && look.facts.pmxcfs.mounted && !selection.skips_all(&[check]) {
        look.checks
            .extend(replication::look(node, &look.facts.node).map(|found| selection.evaluate(&check, found)));
    }
}

/// Adds this node's storages and replicas to its view, for whoever asks where guests of high availability can start.
pub fn add_room(node: &Node, look: &mut Look, timeout: Duration) {
    if let Some(room) = look.view.as_mut().and_then(|view| view.room.as_mut()) {
        add_storages(node, &mut look.facts, timeout);
        *room = (&look.facts).into();
    }
}

/// What waiting for a good cluster saw.
#[derive(Debug)]
pub struct Waited {
    /// The last look.
    pub look: Look,
    /// How many there were.
    pub looks: u32,
    /// The deadline passed while all was good, and had not been for as long as it should.
    pub is_unproven: bool,
}

/// Looks until all is good, and members and links have not changed for `stable_for`, or the deadline passes; the last look in
/// any case. Time before the first look counts where corosync's log reports it.
pub fn wait_until_good(
    node: &Node,
    expected: &Expected,
    stable_for: Duration,
    deadline: Deadline,
) -> anyhow::Result<Waited> {
    // The look at the deadline is the one that is reported, so it too leaves the programs of a busy node time to answer.
    let (shortest, longest) = (Duration::from_secs(5), Duration::from_secs(10));
    let (mut last, mut looks, mut good_since) = (None::<Look>, 0, None);
    let waited = deadline.wait(node, "the cluster to be healthy", LOOK, || {
        let limit = deadline.remaining(node).clamp(shortest, longest);
        // What was written in worse times may not have come to the others.
        let earlier = last.take().filter(Look::is_good).and_then(|look| look.view?.nonce);
        let observed = look_again(node, expected, limit, earlier);
        looks += 1;
        let is_good = observed.is_good();
        let since = if is_good { *good_since.get_or_insert(node.monotonic()) } else { node.monotonic() };
        if !is_good {
            good_since = None;
        }
        let is_stable = || {
            let members =
                observed.facts.quorum.as_ref().map(|quorum| quorum.members.as_slice()).unwrap_or_default();
            node.monotonic().saturating_sub(since) >= stable_for
                || corosync_log::stays_unchanged(
                    node,
                    members,
                    stable_for,
                    LOOK.min(deadline.remaining(node)),
                    limit,
                )
        };
        let is_over = observed.is_final() || (is_good && is_stable());
        last = Some(observed);
        Ok(if is_over { Progress::Done(()) } else { Progress::Pending(String::new()) })
    });
    match last {
        Some(look) => {
            let is_unproven = waited.is_err() && look.is_good();
            Ok(Waited { look, looks, is_unproven })
        }
        // Only when the wait itself failed before the first look.
        None => waited.and_then(|()| anyhow::bail!("the cluster was never looked at: please report it")),
    }
}

#[cfg(test)]
pub(crate) mod tests;
