//! High availability: its files below /etc/pve/ha, and what changes them. `crm` decides what becomes of each resource, `lrm` does it on its
//! node, `daemon` has both at work, and `status` reports them.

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
/// The lock under which the configuration and the commands are written.
const LOCK: &str = "domain-ha";

/// What the manager writes down each time.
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

/// High availability that was disarmed.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Disarm {
    /// `freeze` or `ignore`.
    pub mode: String,
    /// `disarming` or `disarmed`.
    pub state: String,
}

/// A resource as the manager knows it.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq)]
#[serde(default)]
pub struct Service {
    pub state: String,
    pub node: String,
    /// Another word with each state: so an answer belongs to one order.
    pub uid: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub running: Option<u8>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maintenance_node: Option<String>,
    /// Where it did not start.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub failed_nodes: Vec<String>,
    /// What somebody asked for: `migrate` or `relocate`, and where to.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cmd: Vec<String>,
}

/// What the manager of a node writes down each time.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct LrmStatus {
    pub mode: String,
    pub state: String,
    /// What came of each order, by its `uid`.
    pub results: BTreeMap<String, Outcome>,
    pub timestamp: u64,
}

/// What came of an order.
#[derive(Clone, Debug, Default, Deserialize, Serialize)]
pub struct Outcome {
    pub sid: String,
    pub state: String,
    pub exit_code: u8,
}

/// Whether high availability decides on a guest.
pub fn is_managed(host: &Host, sid: &str) -> bool {
    let is_ignored = manager(host).disarm.is_some_and(|disarm| disarm.mode == "ignore");
    let is_it = |section: &config::Section| section.sid() == sid && section.value("state") != Some("ignored");
    !is_ignored && config::resources(host).iter().any(is_it)
}

/// PVE asks before it makes its folder.
fn ready(host: &Host) -> Result<(), ApiError> {
    if !corosync::has_quorum(host) {
        return Err(ApiError::die("cluster not ready - no quorum?\n"));
    }
    Ok(host.create_dir("/etc/pve/ha", 0o755)?)
}

/// A file, or nothing where there is none. One that another node replaces between the look-up and the opening is only seemingly gone.
fn text(host: &Host, path: &str) -> String {
    for _ in 0..10 {
        match host.read_text(path) {
            Ok(text) => return text,
            Err(_) if host.exists(path) => {}
            Err(_) => break,
        }
    }
    String::new()
}

fn write(host: &Host, path: &str, text: &str) -> Result<(), ApiError> {
    host.create_dir("/etc/pve/ha", 0o755)?;
    Ok(host.write(path, text.as_bytes(), 0o640)?)
}

/// Changes something under the lock; an error says what failed.
fn locked<T>(host: &Host, what: &str, work: impl FnOnce() -> Result<T, ApiError>) -> Result<T, ApiError> {
    with_cluster_lock(host, LOCK, work).map_err(|error| {
        let status = error.status.map_or(String::new(), |status| format!("{status} "));
        ApiError { status: None, message: format!("{what}: {status}{}", error.message), ..error }
    })
}

/// A command for the manager, which takes it up when it looks the next time.
pub fn command(host: &Host, line: &str) -> Result<(), ApiError> {
    with_cluster_lock(host, LOCK, || {
        let there = text(host, COMMANDS);
        write(host, COMMANDS, &format!("{there}{line}\n"))
    })
}

/// What the manager wrote down last.
pub fn manager(host: &Host) -> ManagerStatus {
    serde_json::from_str(&text(host, MANAGER)).unwrap_or_default()
}

/// What the manager of a node wrote down last.
pub fn lrm_status(host: &Host, node: &str) -> LrmStatus {
    serde_json::from_str(&text(host, &format!("/etc/pve/nodes/{node}/lrm_status"))).unwrap_or_default()
}

/// Anything of these as the API reports it.
fn to_json(value: impl Serialize) -> Value {
    serde_json::to_value(value).unwrap_or_default()
}
