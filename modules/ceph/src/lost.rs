//! Removes the OSDs and daemons of a permanently lost node from Ceph. The operation runs on another node.
//!
//! The disks of the lost node can no longer be read, so all data must be available without them. Ceph recreates the
//! missing replicas as soon as the OSDs are removed.

use std::time::Duration;

use anyhow::ensure;
use formats::ceph::Status;
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use operation::Run;
use serde::{Deserialize, Serialize};
use tools::ceph;

use super::facts::status;
use super::leave::is_data_available;
use super::osds::{self, Osd};
use super::reservation::CONFIRM_FLAG;
use super::step_log::StepLog;
use super::{ceph_json, config_keys, last_lines, pveceph, run_ceph};

/// Timeout for Ceph to detect that a node is offline. Peers report an OSD after 20 s without a response
/// (`osd_heartbeat_grace`), and other OSDs then take over its data.
const DETECTION_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The parameters for removing a lost node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// The node that performs the removal.
    pub own: String,
    /// The name of the lost node.
    pub lost: String,
}

/// The entries that Ceph still has for a lost node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Leftovers {
    osds: Vec<Osd>,
    monitors: Vec<String>,
    metadata_servers: Vec<String>,
    has_bucket: bool,
}

impl Leftovers {
    /// Queries Ceph for the entries that it has for the lost node.
    pub fn query(node: &Node, lost_node: &str) -> anyhow::Result<Self> {
        let monitor_map = ceph_json(node, &["mon", "dump"])?;
        let names = monitor_map["mons"]
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(|monitor| monitor["name"].as_str());
        let tree = ceph_json(node, &["osd", "tree"])?;
        let buckets = tree["nodes"].as_array().into_iter().flatten();
        let daemons = ceph::daemons_on(node, lost_node)?;
        let belongs_to_node = |name: &&str| *name == lost_node || daemons.contains(&format!("mon.{name}"));
        Ok(Self {
            osds: osds::list(node)?.into_iter().filter(|osd| osd.host == lost_node).collect(),
            monitors: names.filter(belongs_to_node).map(str::to_owned).collect(),
            metadata_servers: daemons
                .iter()
                .filter_map(|daemon| daemon.strip_prefix("mds."))
                .map(str::to_owned)
                .collect(),
            has_bucket: buckets
                .into_iter()
                .any(|bucket| bucket["type"] == "host" && bucket["name"] == lost_node),
        })
    }

    /// Returns whether Ceph has no entries left for the node.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Lists the entries for use in a message.
    pub fn names(&self) -> Vec<String> {
        let osds = self.osds.iter().map(|osd| format!("osd.{}", osd.id));
        let other_entries = [
            (!self.metadata_servers.is_empty(), "the metadata server"),
            (!self.monitors.is_empty(), "the monitor"),
            (self.has_bucket && self.osds.is_empty(), "the CRUSH bucket"),
        ];
        osds.chain(
            other_entries
                .iter()
                .filter(|(exists, _)| *exists)
                .map(|(_, description)| (*description).to_owned()),
        )
        .collect()
    }
}

/// Returns the reasons why the node cannot be removed, each prefixed with its check ID. Retries for a while, because
/// Ceph needs half a minute to detect that a node is offline.
pub fn problems(node: &Node, lost_node: &str) -> anyhow::Result<Vec<String>> {
    let mut problems = Vec::new();
    let outcome = Deadline::after(node, DETECTION_TIMEOUT).wait(
        node,
        "Ceph to detect that the node is offline",
        POLL_INTERVAL,
        || {
            problems = current_problems(node, lost_node, &Leftovers::query(node, lost_node)?)?;
            Ok(if problems.is_empty() { Progress::Done(()) } else { Progress::Pending(problems.join("; ")) })
        },
    );
    match outcome {
        Err(error) if error.downcast_ref::<Expired>().is_none() => Err(error),
        _ => Ok(problems),
    }
}

fn current_problems(node: &Node, lost_node: &str, leftovers: &Leftovers) -> anyhow::Result<Vec<String>> {
    let Status { quorum, .. } = status(node)?;
    let mut running: Vec<String> =
        leftovers.osds.iter().filter(|osd| osd.is_up).map(|osd| format!("osd.{}", osd.id)).collect();
    running.extend(quorum.iter().filter(|name| *name == lost_node).map(|name| format!("mon.{name}")));
    let mut problems = Vec::new();
    if !running.is_empty() {
        problems.push(format!(
            "[ceph-node] {lost_node} is not lost: it still runs {}. Add the node to the inventory so that its data is \
             moved before it is removed",
            running.join(", ")
        ));
    } else if !leftovers.osds.is_empty() && !is_data_available(&ceph_json(node, &["status"])?) {
        problems.push(format!(
            "[ceph-data] some data cannot be read without the disks of {lost_node}, which may hold the only replica: \
             bring the node online, or move its disks to another node. \"ceph health detail\" lists the affected data"
        ));
    }
    Ok(problems)
}

/// Removes the OSDs, the CRUSH bucket and the daemons of the lost node.
pub(super) fn execute(run: &mut Run<'_>, request: &Request) -> anyhow::Result<StepLog> {
    let lost_node = &request.lost;
    let leftovers = Leftovers::query(run.node, lost_node)?;
    let problems = current_problems(run.node, lost_node, &leftovers)?;
    ensure!(problems.is_empty(), "{}", problems.join("; "));
    let mut log = StepLog::default();
    for id in leftovers.osds.iter().map(|osd| osd.id.to_string()) {
        log.step(run, format!("forget osd.{id}"), |run| {
            run_ceph(run.node, &["osd", "purge", &id, CONFIRM_FLAG]).map(|()| String::new())
        })?;
    }
    if leftovers.has_bucket {
        log.step(run, format!("forget the place of {lost_node}"), |run| {
            run_ceph(run.node, &["osd", "crush", "rm", lost_node]).map(|()| String::new())
        })?;
    }
    for id in &leftovers.metadata_servers {
        log.step(run, format!("forget the metadata server of {lost_node}"), |run| {
            remove_daemon(run, "mds", id).map(|()| String::new())
        })?;
    }
    for id in &leftovers.monitors {
        log.step(run, format!("forget the monitor of {lost_node}"), |run| {
            remove_daemon(run, "mon", id).map(|()| String::new())
        })?;
    }
    // Always remove the manager's key, because Ceph no longer lists a manager that is down.
    run_ceph(run.node, &["auth", "rm", &format!("mgr.{lost_node}")])?;
    config_keys::mark_removed(run.node, lost_node)?;
    let remaining = Leftovers::query(run.node, lost_node)?;
    ensure!(remaining.is_empty(), "Ceph still has entries for {lost_node}: {}", remaining.names().join(", "));
    Ok(log)
}

/// Removes a daemon of the lost node with `pveceph`, which also updates ceph.conf. `pveceph` requires the daemon's
/// directory to exist (PVE/API2/Ceph/MON.pm, `destroymon`), so an empty one is created for it to delete.
fn remove_daemon(run: &Run<'_>, kind: &str, id: &str) -> anyhow::Result<()> {
    let directory = format!("/var/lib/ceph/{kind}/ceph-{id}");
    run.node.create_private_dir(&directory)?;
    let output = pveceph(run, &[kind, "destroy", id])?;
    let still_exists = run.node.exists(&directory);
    ensure!(!still_exists && output.is_success(), "pveceph {kind} destroy failed: {}", last_lines(&output));
    Ok(())
}
