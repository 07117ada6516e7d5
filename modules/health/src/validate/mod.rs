//! Validates a cluster from the point of view of one member, and compares the views of all members. Each inspection
//! produces a list of check results. The caller decides whether to wait until all checks pass.

mod agreement;
mod boot_disks;
mod ceph;
mod certificates;
mod corosync;
mod former_members;
mod ha;
mod link_networks;
mod members;
mod migration;
mod proxy;
mod reminders;
mod replication;
mod services;
mod storages;
mod system;
mod table;
mod view;
mod zfs;

use std::time::Duration;

use datacenter::overdue;
use formats::check::{Check, Selection, describe, is_ignored};
use formats::facts::{ClusterConfig, NodeFacts};
use formats::finding::{Finding, Severity, Status};
use host::{Deadline, Node, Progress};
use observe::gather::{self, gather};
use tools::{corosync_log, zpool};

use crate::ignoring;
pub(crate) use reminders::GUESTS_AVAILABLE;
pub use storages::StorageStates;
pub(crate) use system::UNFINISHED_RENAMING;
use table::{CHECKS, IN_CLUSTER};
pub use view::View;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The remedy for a problem whose cause is only apparent from the facts of all nodes.
const RECOVER: &str = "run sddc.pve.recover, which shows the next step";

/// The checks that connect to other members in the same way as Proxmox VE.
const PEER_CHECKS: &[Check] = &[proxy::CHECK, migration::CHECK];
/// The checks of what guests, scheduled jobs, migrations and proxied API requests need. The cluster can be formed,
/// repaired and started without these, so a failure is an error only in a report.
const USABILITY_CHECKS: &[&str] = &[
    "quorum-majority",
    "link-networks",
    "address-told",
    "guest-services",
    "sdn-loaded",
    "zfs-pools",
    "zfs-errors",
    "zfs-space",
    storages::CHECK.id,
    proxy::CHECK.id,
    migration::CHECK.id,
];

/// Returns all checks, including those that run only if Ceph, HA, backup jobs or replication are in use.
pub fn checks() -> Vec<Check> {
    [
        describe(CHECKS),
        PEER_CHECKS.to_vec(),
        describe(zfs::CHECKS),
        vec![storages::CHECK],
        describe(ceph::CHECKS),
        ha::checks(),
        vec![overdue::CHECK, replication::CHECK],
        describe(reminders::CHECKS),
    ]
    .concat()
}

/// Returns the IDs of the Ceph, HA, backup and replication checks.
pub fn workload_checks() -> impl Iterator<Item = &'static str> {
    checks().into_iter().map(|check| check.id).skip_while(|id| *id != storages::CHECK.id).skip(1)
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

/// The expected state of the cluster, and the checks to run.
#[derive(Clone, Debug, Default)]
pub struct Expected {
    /// The expected cluster name.
    pub cluster_name: String,
    /// The names of all nodes. Defaults to the node list in corosync.conf.
    pub nodes: Option<Vec<String>>,
    /// Nodes whose host has dropped out of the play, so that waiting for them to join is pointless.
    pub not_joining: Vec<String>,
    /// Members that are known to be powered off.
    pub known_offline: Vec<String>,
    /// The expected number of nodes.
    pub node_count: Option<usize>,
    /// The numbers of the required links. Defaults to the configured links.
    pub links: Option<Vec<u8>>,
    /// The other members' views. If this is `None`, no comparison is made.
    pub views: Option<Vec<View>>,
    /// IDs of the checks to skip.
    pub skip: Vec<String>,
    /// The checks whose failure is ignored, each as `ID` or `ID:NODE`.
    pub ignore: Vec<String>,
    /// The Ceph pools that may lack replicas.
    pub undersized_pools: Vec<String>,
    /// Whether all writes are forbidden, including taking a lock.
    pub is_read_only: bool,
    /// Whether the findings are only reported, so that an error does not stop a playbook. A node without a vote may
    /// then be offline.
    pub is_report: bool,
}

impl Expected {
    /// Returns the selection of skipped and ignored checks.
    pub fn selection(&self) -> Selection<'_> {
        Selection { only: None, skip: &self.skip, ignore: &self.ignore }
    }

    /// Returns the start of a finding about the node `name`. A report lists the nodes itself, and merges equal findings.
    fn location(&self, name: &str) -> String {
        if self.is_report { String::new() } else { format!("on {name}, ") }
    }
}

/// The input to a cluster check.
struct Subject<'a> {
    node: &'a Node,
    facts: &'a NodeFacts,
    cluster: &'a ClusterConfig,
    /// This member's view, or the error that occurred while reading it.
    view: &'a anyhow::Result<Option<View>>,
    expected: &'a Expected,
    /// Timeout for each command and connection.
    timeout: Duration,
}

/// The result of inspecting the cluster once.
#[derive(Clone, Debug)]
pub struct Inspection {
    /// The facts gathered from this node.
    pub facts: NodeFacts,
    /// This node's view, or `None` if it is not in a cluster with the expected name.
    pub view: Option<View>,
    /// The results of the checks.
    pub checks: Vec<Finding>,
}

impl Inspection {
    /// Applies the entries in `expected.ignore` that name a node. Call it again after adding checks.
    pub fn accept_findings(&mut self, expected: &Expected) {
        ignoring::apply(&mut self.checks, &self.facts, &expected.ignore, expected.is_report);
    }

    /// Returns whether no check has failed with an error.
    pub fn is_healthy(&self) -> bool {
        !self.checks.iter().any(Finding::is_fatal)
    }

    /// Turns the errors of [`USABILITY_CHECKS`] into warnings and records them in the view, unless the findings are
    /// only reported. As in a report, a finding is ignored if it is accepted for all the nodes that cause it.
    fn tolerate_unusable(&mut self, expected: &Expected) {
        let is_tolerated = |check: &&mut Finding| {
            !expected.is_report && check.is_fatal() && USABILITY_CHECKS.contains(&check.id.as_str())
        };
        for check in self.checks.iter_mut().filter(is_tolerated) {
            if is_ignored(&expected.ignore, &check.id, &check.caused_by) {
                check.status = Status::Ignored;
                continue;
            }
            check.severity = Severity::Warning;
            if let Some(view) = &mut self.view {
                view.unusable.push(check.id.clone());
            }
        }
    }

    /// Returns whether retrying is pointless: the node is in no cluster, or only views or nodes are missing that will not
    /// appear. The views were collected earlier and do not change.
    fn is_final(&self, expected: &Expected) -> bool {
        let Some(cluster) = &self.facts.cluster else { return self.facts.problems.is_empty() };
        let is_permanent = |check: &Finding| {
            check.id == "views-complete"
                || check.id == "members-complete" && members::stays_incomplete(cluster, expected)
        };
        !self.is_healthy() && self.checks.iter().filter(|check| check.is_fatal()).all(is_permanent)
    }
}

/// Inspects the cluster once.
pub fn inspect(node: &Node, expected: &Expected, timeout: Duration) -> Inspection {
    inspect_with_nonce(node, expected, timeout, None)
}

/// Inspects the cluster, reusing the nonce of an earlier inspection if one is given, which saves a write to /etc/pve.
fn inspect_with_nonce(
    node: &Node,
    expected: &Expected,
    timeout: Duration,
    earlier_nonce: Option<String>,
) -> Inspection {
    let facts = gather(node, timeout);
    // No nonce is written while views are compared, because the other members still have to read the nonce in this
    // node's earlier view.
    let nonce = match (&facts.cluster, expected.is_read_only || expected.views.is_some()) {
        (Some(cluster), false) if cluster.name == expected.cluster_name => {
            earlier_nonce.or_else(|| view::write_nonce(node, &facts.node, timeout))
        }
        _ => None,
    };
    let view = View::from_facts(node, &facts, &expected.cluster_name)
        .map(|view| view.map(|view| View { nonce, ..view }));
    let selection = expected.selection();
    let checks = match facts.cluster.as_ref().filter(|cluster| cluster.name == expected.cluster_name) {
        None => vec![not_a_member(&facts, expected)],
        Some(cluster) => {
            let subject = Subject { node, facts: &facts, cluster, view: &view, expected, timeout };
            let mut checks = selection.run(CHECKS, &subject);
            // An unmounted /etc/pve has already been reported by another check.
            if facts.pmxcfs.mounted && matches!(view, Ok(Some(_))) {
                checks.extend(ceph::run(node, expected, timeout));
                checks.extend(ha::run(node, &facts, cluster, expected, timeout));
            }
            checks
        }
    };
    // An error in reading the view is reported by `views-agree`.
    let mut inspection = Inspection { facts, view: view.ok().flatten(), checks };
    inspection.accept_findings(expected);
    inspection.tolerate_unusable(expected);
    inspection
}

/// Returns the only finding for a node that is not in the expected cluster.
pub fn not_a_member(facts: &NodeFacts, expected: &Expected) -> Finding {
    expected.selection().evaluate(&IN_CLUSTER, members::not_in_cluster(facts, &expected.cluster_name))
}

/// Adds the checks that API requests can be forwarded to the other members, and that guests can migrate to the next one.
/// They are not part of every inspection, because they put load on other members.
pub fn add_peers(node: &Node, expected: &Expected, inspection: &mut Inspection, deadline: Deadline) {
    let selection = expected.selection();
    let is_quorate = inspection.view.is_some() && inspection.facts.pmxcfs.quorate == Some(true);
    // A member that compares views already ran these checks when it produced its own view.
    if !is_quorate || expected.views.is_some() || inspection.facts.pmxcfs.online.len() < 2 {
        return;
    }
    if !selection.skips_all(&[proxy::CHECK]) {
        let result = proxy::run(node, &inspection.facts.node, deadline);
        inspection.checks.push(selection.evaluate(&proxy::CHECK, result));
    }
    if !selection.skips_all(&[migration::CHECK]) {
        let result = migration::run(node, &inspection.facts);
        inspection.checks.extend(result.map(|result| selection.evaluate(&migration::CHECK, result)));
    }
    inspection.accept_findings(expected);
    inspection.tolerate_unusable(expected);
}

/// Tests this node's storages for [`add_storages`]. This can take many seconds, but needs no inspection, so that it can
/// run at the same time. Returns `None` if the check is skipped or /etc/pve is not mounted.
pub fn test_storages(node: &Node, expected: &Expected) -> Option<anyhow::Result<StorageStates>> {
    let is_wanted = !expected.selection().skips_all(&[storages::CHECK]);
    (is_wanted && node.is_pmxcfs_mounted()).then(|| StorageStates::query(node, expected.is_report))
}

/// Adds the checks of this node's ZFS pools, if it has any, and the check that it can use its storages. A report has tested
/// all storages, and adds them to the facts.
pub fn add_storages(
    node: &Node,
    expected: &Expected,
    inspection: &mut Inspection,
    states: anyhow::Result<StorageStates>,
) {
    if inspection.view.is_none() {
        return;
    }
    let is_ceph_outage =
        |check: &Finding| ["ceph-monitors", "ceph-data"].contains(&&*check.id) && check.is_fatal();
    let is_ceph_down = inspection.checks.iter().any(is_ceph_outage);
    let selection = expected.selection();
    let location = expected.location(&inspection.facts.node);
    let pools =
        if selection.skips_all(zfs::CHECKS) { Ok(Vec::new()) } else { zfs::pools(node, &inspection.facts) };
    let is_zfs_down = pools.iter().flatten().any(zpool::Pool::is_suspended);
    inspection.checks.extend(match pools {
        Ok(pools) if pools.is_empty() => Vec::new(),
        Ok(pools) => selection.run(
            zfs::CHECKS,
            &zfs::Subject {
                node,
                own_name: &inspection.facts.node,
                pools: &pools,
                location: location.clone(),
            },
        ),
        Err(error) => vec![selection.evaluate(&zfs::CHECKS[0], zfs::unreadable(&location, &error))],
    });
    let result = states.and_then(|states| {
        let finding = states.evaluate(&location, is_ceph_down, is_zfs_down);
        inspection.facts.storages = expected.is_report.then_some(states.active);
        finding
    });
    inspection.checks.push(selection.evaluate(&storages::CHECK, result));
    inspection.accept_findings(expected);
    inspection.tolerate_unusable(expected);
}

/// Adds the check that this node's guests have recent backups. The check is not part of every inspection, because
/// querying the storages takes seconds and retrying would not help.
pub fn add_backups(node: &Node, expected: &Expected, inspection: &mut Inspection) {
    let selection = expected.selection();
    if inspection.view.is_some() && inspection.facts.pmxcfs.mounted && !selection.skips_all(&[overdue::CHECK])
    {
        inspection.checks.extend(
            overdue::check_guests(node, &inspection.facts)
                .map(|result| selection.evaluate(&overdue::CHECK, result)),
        );
    }
}

/// Adds the check of this node's replication jobs. The check is not part of every inspection, because a failed job is
/// not retried until minutes later.
pub fn add_replication(node: &Node, expected: &Expected, inspection: &mut Inspection) {
    let selection = expected.selection();
    let check = replication::CHECK;
    if inspection.view.is_some() && inspection.facts.pmxcfs.mounted && !selection.skips_all(&[check]) {
        inspection.checks.extend(
            replication::run(node, &inspection.facts.node, expected.is_report)
                .map(|result| selection.evaluate(&check, result)),
        );
    }
}

/// Adds the warnings about what an administrator may have forgotten. Without quorum, it is unknown which nodes are off.
pub fn add_reminders(node: &Node, expected: &Expected, inspection: &mut Inspection) {
    let is_quorate = inspection.view.is_some() && inspection.facts.pmxcfs.quorate == Some(true);
    if let Some(cluster) = inspection.facts.cluster.as_ref().filter(|_| is_quorate) {
        let subject = reminders::Subject { node, cluster, ignore: &expected.ignore };
        inspection.checks.extend(expected.selection().run(reminders::CHECKS, &subject));
    }
}

/// Adds this node's storages and replicas to its view. They are needed to determine where HA guests can start.
pub fn add_capacity(node: &Node, inspection: &mut Inspection, timeout: Duration) {
    if let Some(capacity) = inspection.view.as_mut().and_then(|view| view.capacity.as_mut()) {
        match inspection.facts.storages {
            Some(_) => gather::add_replicas(node, &mut inspection.facts),
            None => gather::add_storages(node, &mut inspection.facts, timeout),
        }
        *capacity = (&inspection.facts).into();
    }
}

/// The result of waiting for the cluster to become healthy.
#[derive(Debug)]
pub struct WaitResult {
    /// The last inspection.
    pub inspection: Inspection,
    /// The number of inspections.
    pub attempts: u32,
    /// Whether the cluster was healthy at the deadline, but had not yet been healthy for the required time.
    pub is_unverified: bool,
}

/// Polls until all checks pass and the members and links have been unchanged for `stable_for`, or until the deadline
/// passes. Returns the last inspection in either case. Time before the first inspection counts towards `stable_for` if
/// corosync's log covers that period.
pub fn wait_until_healthy(
    node: &Node,
    expected: &Expected,
    stable_for: Duration,
    deadline: Deadline,
) -> anyhow::Result<WaitResult> {
    // The inspection at the deadline is the one that is reported, so it must also allow enough time for commands on a
    // busy node.
    let min_timeout = Duration::from_secs(5);
    let max_timeout = Duration::from_secs(10);
    let mut last_inspection = None::<Inspection>;
    let mut attempts = 0;
    let mut healthy_since = None;
    let mut may_pause = true;
    let wait_result = deadline.wait(node, "the cluster to be healthy", POLL_INTERVAL, || {
        let timeout = deadline.remaining(node).clamp(min_timeout, max_timeout);
        // A nonce written while the cluster was unhealthy may not have reached the other members.
        let earlier_nonce = last_inspection
            .take()
            .filter(Inspection::is_healthy)
            .and_then(|inspection| inspection.view?.nonce);
        let current = inspect_with_nonce(node, expected, timeout, earlier_nonce);
        attempts += 1;
        let is_healthy = current.is_healthy();
        let healthy_start =
            if is_healthy { *healthy_since.get_or_insert(node.monotonic()) } else { node.monotonic() };
        if !is_healthy {
            healthy_since = None;
        }
        let members =
            current.facts.quorum.as_ref().map(|quorum| quorum.members.as_slice()).unwrap_or_default();
        let is_stable = || {
            node.monotonic().saturating_sub(healthy_start) >= stable_for
                || corosync_log::stays_unchanged(
                    node,
                    members,
                    stable_for,
                    POLL_INTERVAL.min(deadline.remaining(node)),
                    timeout,
                )
        };
        let is_done = current.is_final(expected) || (is_healthy && is_stable());
        // Inspections put load on a node that has just joined, and are not needed while corosync records every change.
        // They pause only once, so that the polling can still establish stability if the log does not.
        if is_healthy
            && !is_done
            && std::mem::take(&mut may_pause)
            && let Some(unchanged) = corosync_log::unchanged_for(node, members, timeout)
            && let Some(pause) = stable_for
                .saturating_sub(unchanged)
                .min(deadline.remaining(node))
                .checked_sub(2 * POLL_INTERVAL)
        {
            node.sleep(pause);
            healthy_since = None;
        }
        last_inspection = Some(current);
        Ok(if is_done { Progress::Done(()) } else { Progress::Pending(String::new()) })
    });
    match last_inspection {
        Some(inspection) => {
            let is_unverified = wait_result.is_err() && inspection.is_healthy();
            Ok(WaitResult { inspection, attempts, is_unverified })
        }
        // This happens only if the wait itself failed before the first inspection.
        None => wait_result
            .and_then(|()| anyhow::bail!("the cluster was never inspected: please report this as a bug")),
    }
}

#[cfg(test)]
pub(crate) mod tests;
