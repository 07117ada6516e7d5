//! High availability (HA): its files in /etc/pve/ha and the code that changes them. `crm` decides the state of each
//! resource, `lrm` applies it on the resource's node, `daemon` runs both, and `status` reports their state.

pub mod config;
mod crm;
pub mod daemon;
mod lrm;
pub mod rules;
pub mod status;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::api::{ApiError, with_cluster_lock};
use crate::corosync;
use crate::host::Host;

pub const RESOURCES: &str = "/etc/pve/ha/resources.cfg";
pub const RULES: &str = "/etc/pve/ha/rules.cfg";
const COMMANDS: &str = "/etc/pve/ha/crm_commands";
const MANAGER: &str = "/etc/pve/ha/manager_status";
/// The cluster lock that protects the configuration and the command queue.
const LOCK: &str = "domain-ha";

/// The status that the manager writes in every round.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct ManagerStatus {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub master_node: Option<String>,
    pub node_status: BTreeMap<String, String>,
    pub service_status: BTreeMap<String, Service>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timestamp: Option<u64>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub node_request: BTreeMap<String, BTreeMap<String, u8>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disarm: Option<Disarm>,
}

/// The state of HA while it is disarming or disarmed.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Disarm {
    /// `freeze` or `ignore`.
    pub mode: String,
    /// `disarming` or `disarmed`.
    pub state: String,
}

/// The state of one resource, as tracked by the manager.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct Service {
    pub state: String,
    pub node: String,
    /// An ID that changes with every state change, so that each result can be matched to its request.
    pub uid: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_node: Option<String>,
    /// The nodes on which the resource failed to start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_nodes: Vec<String>,
    /// A pending request: `migrate` or `relocate`, followed by the target node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cmd: Vec<String>,
}

/// The status that a node's LRM writes in every round.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct LrmStatus {
    pub mode: String,
    pub state: String,
    /// The result of each request, keyed by its `uid`.
    pub results: BTreeMap<String, Outcome>,
    pub timestamp: u64,
}

/// The result of one request to the LRM.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Outcome {
    pub sid: String,
    pub state: String,
    pub exit_code: u8,
}

/// Whether a guest is managed by HA.
pub fn is_managed(host: &Host, sid: &str) -> bool {
    let is_ignored = manager_status(host).disarm.is_some_and(|disarm| disarm.mode == "ignore");
    let is_match =
        |section: &config::Section| section.sid() == sid && section.value("state") != Some("ignored");
    !is_ignored && config::resources(host).iter().any(is_match)
}

/// Checks for quorum and then creates the HA directory, in the same order as PVE.
fn ensure_ready(host: &Host) -> Result<(), ApiError> {
    if !corosync::has_quorum(host) {
        return Err(ApiError::die("cluster not ready - no quorum?\n"));
    }
    Ok(host.create_dir("/etc/pve/ha", 0o755)?)
}

/// Reads a file, or returns an empty string if it does not exist.
fn read_or_empty(host: &Host, path: &str) -> String {
    host.read_text(path).unwrap_or_default()
}

fn write(host: &Host, path: &str, text: &str) -> Result<(), ApiError> {
    host.create_dir("/etc/pve/ha", 0o755)?;
    Ok(host.write(path, text.as_bytes(), 0o640)?)
}

/// Runs `work` under the HA lock. Errors are prefixed with `context`.
fn with_ha_lock<T>(
    host: &Host,
    context: &str,
    work: impl FnOnce() -> Result<T, ApiError>,
) -> Result<T, ApiError> {
    with_cluster_lock(host, LOCK, work).map_err(|error| {
        let status = error.status.map_or(String::new(), |status| format!("{status} "));
        ApiError { status: None, message: format!("{context}: {status}{}", error.message), ..error }
    })
}

/// Queues a command, which the manager processes in its next round.
pub fn queue_command(host: &Host, line: &str) -> Result<(), ApiError> {
    with_cluster_lock(host, LOCK, || {
        let queued = read_or_empty(host, COMMANDS);
        write(host, COMMANDS, &format!("{queued}{line}\n"))
    })
}

/// Returns the latest status written by the manager.
pub fn manager_status(host: &Host) -> ManagerStatus {
    serde_json::from_str(&read_or_empty(host, MANAGER)).unwrap_or_default()
}

/// Returns the latest status written by a node's LRM.
pub fn lrm_status(host: &Host, node: &str) -> LrmStatus {
    serde_json::from_str(&read_or_empty(host, &format!("/etc/pve/nodes/{node}/lrm_status")))
        .unwrap_or_default()
}

/// Converts one of the status types to the JSON that the API reports.
fn to_json(value: impl Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}
