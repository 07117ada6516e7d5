//! Keeps a new node in HA maintenance mode until it has the disks of the HA guests.
//!
//! The HA manager uses a node as soon as it is online, and does not check whether a guest can start there. A guest that it
//! recovers on a node without its disks ends in the state `error`. A marker in /etc/pve distinguishes this maintenance from
//! that of an administrator.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::Context;
use formats::capacity::NodeCapacity;
use formats::facts::{ClusterConfig, ClusterNode, NodeFacts};
use host::paths::{AWAITING_DISKS, MAINTENANCE};
use host::{Deadline, FileMode, Node, Progress};
use tools::lrm::ManagerStatus;
use tools::{ha_manager, zfs};

use crate::eligibility::NodeCapabilities;
use crate::forecast::recovery::{self, HaGuest};
use crate::forecast::waiting_nodes::must_wait;
pub use crate::forecast::waiting_nodes::{REMEDY, describe, nodes};
use crate::forecast::{Change, Cluster, HaChange};
use crate::{COMMAND_QUEUE_FILE, Config, rearm_unit, recoverable};

/// The content of a marker once the manager has accepted the request. It is not repeated, because the administrator may
/// have ended the maintenance on purpose.
const REQUESTED: &str = "requested\n";
/// The manager and the node each act every ten seconds, and a change of the mode takes three of their turns.
const TIMEOUT: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Keeps HA from using the node that has just joined, if it lacks disks. Returns what the user has to know.
pub fn after_join(node: &Node, name: &str) -> anyhow::Result<Option<String>> {
    let ha = Config::read(node)?;
    if ha.resources.is_empty() || !must_wait(&assess(node, &ha, name)?, name) {
        return Ok(None);
    }
    node.create_private_dir(AWAITING_DISKS)?;
    node.write(&marker(name), b"", FileMode::Private)?;
    if !ManagerStatus::read(node)?.is_disarmed() {
        request_maintenance(node, name)?;
    } else if !rearm_unit::is_rearm_pending(node) {
        anyhow::bail!("HA is disarmed, and then accepts no request for maintenance");
    }
    Ok(Some(format!("{}: {REMEDY}", describe(name))))
}

/// Requests the maintenance of the nodes that joined while HA was disarmed. Returns a warning for each failure.
pub(crate) fn after_arming(node: &Node) -> Vec<String> {
    let pending = match pending(node) {
        Ok(names) => names,
        Err(error) => return vec![format!("cannot tell whether a new node lacks disks: {error:#}")],
    };
    let mut warnings = Vec::new();
    for name in pending {
        if let Err(error) = request_if_still_needed(node, &name) {
            warnings.push(describe_failure(&name, &error));
        }
    }
    warnings
}

/// The node may have got disks and guests since it joined, which maintenance mode would move away.
fn request_if_still_needed(node: &Node, name: &str) -> anyhow::Result<()> {
    if must_wait(&assess(node, &Config::read(node)?, name)?, name) {
        request_maintenance(node, name)
    } else {
        node.remove(&marker(name)).map(drop)
    }
}

/// Describes a failure to keep HA from using a node, with the remedy.
pub fn describe_failure(name: &str, error: &anyhow::Error) -> String {
    format!(
        "HA may start guests on {name} before their disks are there, because {error:#}: run \"ha-manager crm-command \
         node-maintenance enable {name}\" while HA is armed"
    )
}

/// Returns those of [`nodes`] that are otherwise in service, and so are expected to run and to vote.
pub fn in_service(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let mut names = BTreeSet::new();
    for name in nodes(node, &ManagerStatus::read(node)?)? {
        if !node.pmxcfs().exists(&format!("{MAINTENANCE}/{name}.json"))? {
            names.insert(name);
        }
    }
    Ok(names)
}

/// Returns the waiting nodes that need no further disks once HA has been changed. A node that `maintenance` or `update` is
/// working on is left alone.
pub(crate) fn ready(
    node: &Node,
    facts: &NodeFacts,
    capacities: &BTreeMap<String, NodeCapacity>,
    change: HaChange,
) -> anyhow::Result<Vec<String>> {
    let waiting = in_service(node)?;
    if waiting.is_empty() {
        return Ok(Vec::new());
    }
    let change = Change { ha: Some(change), ..Change::default() };
    let cluster = Cluster::after(node, facts, capacities.clone(), &change)?;
    Ok(waiting.into_iter().filter(|name| cluster.has_disks(name)).collect())
}

/// Ends the maintenance of a node that has got its disks.
pub(crate) fn release(node: &Node, name: &str) -> anyhow::Result<()> {
    set_maintenance(node, name, false)?;
    node.remove(&marker(name)).map(drop)
}

/// Removes the markers of the nodes whose maintenance the administrator has ended, so that a later one is not taken for ours.
pub(crate) fn forget_ended(node: &Node) -> anyhow::Result<()> {
    let manager = ManagerStatus::read(node)?;
    for name in node.pmxcfs().list(AWAITING_DISKS)? {
        if !manager.is_maintenance_requested(&name) && !manager.is_disarmed() {
            node.remove(&marker(&name))?;
        }
    }
    Ok(())
}

fn marker(name: &str) -> String {
    format!("{AWAITING_DISKS}/{name}")
}

/// Returns the marked members whose maintenance has not been requested yet.
fn pending(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut names = Vec::new();
    for name in node.pmxcfs().list(AWAITING_DISKS)? {
        let is_member = observe::shared_conf(node)?.is_some_and(|conf| conf.node(&name).is_some());
        if is_member && node.pmxcfs().read(&marker(&name))?.as_deref() != Some(REQUESTED) {
            names.push(name);
        }
    }
    Ok(names)
}

/// Finds out what each guest lacks, from the configuration and the datasets of the new node `name`.
fn assess(node: &Node, ha: &Config, name: &str) -> anyhow::Result<Vec<HaGuest>> {
    let conf = observe::shared_conf(node)?.context("this node is not in a cluster")?;
    let members =
        conf.nodes().into_iter().map(|member| ClusterNode { name: member.name, ..Default::default() });
    let cluster = ClusterConfig { nodes: members.collect(), ..ClusterConfig::default() };
    let resources = recoverable::resources(node, &cluster, ha)?;
    let mut capabilities = NodeCapabilities::read(node, BTreeMap::new())?;
    // A reinstalled node is still the target of its jobs, but may have lost its pools.
    if capabilities.jobs.iter().any(|job| job.target == name) {
        let datasets = zfs::list(node, name, &capabilities.storages)?;
        capabilities
            .jobs
            .retain(|job| job.target != name || zfs::replicas_of(&datasets, job.vmid).next().is_some());
    }
    Ok(recovery::assess(&resources, &ha.placement(), capabilities, &[]))
}

fn request_maintenance(node: &Node, name: &str) -> anyhow::Result<()> {
    set_maintenance(node, name, true)?;
    node.write(&marker(name), REQUESTED.as_bytes(), FileMode::Private).map(drop)
}

/// Sends the command until it has taken effect. An older manager drops a request for a node that it has not seen online
/// yet (PVE/HA/Manager.pm, `update_crm_commands`).
fn set_maintenance(node: &Node, name: &str, is_enabled: bool) -> anyhow::Result<()> {
    let command = format!("{}-node-maintenance {name}", if is_enabled { "enable" } else { "disable" });
    let mut is_sent = false;
    let awaited = format!("HA to {} the maintenance of {name}", if is_enabled { "begin" } else { "end" });
    Deadline::after(node, TIMEOUT).wait(node, &awaited, POLL_INTERVAL, || {
        let queue = node.pmxcfs().read(COMMAND_QUEUE_FILE)?.unwrap_or_default();
        if queue.lines().any(|line| line == command) {
            return Ok(Progress::Pending("no HA manager has picked up the command".to_owned()));
        }
        if ManagerStatus::read(node)?.is_maintenance_requested(name) == is_enabled {
            return Ok(Progress::Done(()));
        }
        if is_enabled || !is_sent {
            ha_manager::set_maintenance(node, name, is_enabled, TIMEOUT)?;
            is_sent = true;
        }
        Ok(Progress::Pending("the mode has not changed".to_owned()))
    })
}

#[cfg(test)]
mod tests;
