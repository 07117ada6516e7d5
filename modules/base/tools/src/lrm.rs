//! Determines whether a node's local resource manager (LRM) holds the watchdog, in which case the node resets itself
//! when it loses quorum. Also reads the HA manager's status.
//!
//! The watchdog state is read from the LRM's `lrm_status` file. An open connection to watchdog-mux proves nothing,
//! because watchdog-mux also serves the HA manager (CRM), which releases its watchdog when quorum is lost
//! (PVE/HA/CRM.pm).

use std::time::{Duration, UNIX_EPOCH};

use host::Node;
use serde_json::Value;

/// How long after its last heartbeat an LRM may still hold its watchdog. It writes a heartbeat every ten seconds, and
/// watchdog-mux resets the node after 60 s without one; the remainder allows for clock skew. The HA manager waits for
/// the same time before it considers a node fenced.
pub const HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(120);

/// Instructions for releasing the watchdogs of the whole cluster, including that of a node whose HA resources cannot
/// move anywhere.
pub const DISARM_HINT: &str = "run \"ha-manager crm-command disarm-ha freeze\", wait until \"ha-manager status\" shows \"disarmed\", and run \
     \"ha-manager crm-command arm-ha\" afterwards (before pve-ha-manager 5.1.3: \"ha-manager set SID --state \
     ignored\" for each HA resource, then \"systemctl restart pve-ha-lrm\")";

/// Instructions for recovering the frozen resources of a dead node. A resource leaves the `freeze` state only when its
/// node's LRM reports the mode `active`, and a frozen resource does not cause its node to be fenced. The HA manager
/// forgets an ignored resource, and starts it afresh when it is added again (PVE/HA/Manager.pm, `manage`). Deleting
/// `lrm_status` does not help, because the mode is then `unknown` (PVE/HA/Config.pm).
pub const UNFREEZE_HINT: &str = "for each frozen resource, run \"ha-manager set SID --state ignored\", wait 30 seconds, and restore its previous \
     state, for example with \"ha-manager set SID --state started\"";

/// The path of the HA manager's status file.
pub const MANAGER_STATUS: &str = "/etc/pve/ha/manager_status";

/// The HA manager's status file, which has the location and state of each resource and the state of each node.
pub struct ManagerStatus(Value);

impl ManagerStatus {
    /// Reads the status. It is empty if HA has never been used.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        read_json(node, MANAGER_STATUS).map(Self)
    }

    /// Returns the node whose HA manager wrote the status.
    pub fn master(&self) -> Option<&str> {
        self.0["master_node"].as_str()
    }

    /// Returns the content of the file without a former member. Returns `None` if the file does not mention that node, or
    /// if the manager still has to fence it or to recover a resource from it.
    pub fn without_node(&self, name: &str) -> Option<String> {
        if self.is_fencing(name) || !self.placed_on(name).is_empty() {
            return None;
        }
        let mut status = self.0.as_object()?.clone();
        status.retain(|key, value| key != "master_node" || *value != name);
        for key in ["node_status", "node_request"] {
            if let Some(Value::Object(nodes)) = status.get_mut(key) {
                nodes.retain(|other, _| other != name);
            }
        }
        let services = status.get_mut("service_status").and_then(Value::as_object_mut);
        for service in services.into_iter().flat_map(|all| all.values_mut()).filter_map(Value::as_object_mut)
        {
            service.retain(|key, value| key != "maintenance_node" || *value != name);
            if let Some(Value::Array(nodes)) = service.get_mut("failed_nodes") {
                nodes.retain(|other| *other != name);
            }
        }
        let status = Value::Object(status);
        (status != self.0).then(|| status.to_string())
    }

    /// Whether the HA manager on the given node is the master.
    pub fn is_master(&self, name: &str) -> bool {
        self.0["master_node"] == name
    }

    /// Whether HA is disarmed or being disarmed, so that the watchdogs are released and no resource is recovered
    /// (`crm-command disarm-ha`).
    pub fn is_disarmed(&self) -> bool {
        self.0["disarm"].is_object()
    }

    /// Whether HA is disarmed in freeze mode, in which its guests cannot be started or stopped.
    pub fn is_frozen(&self) -> bool {
        self.0["disarm"]["mode"] == "freeze"
    }

    /// Whether disarming is complete, meaning that every online node has released its watchdog.
    pub fn is_fully_disarmed(&self) -> bool {
        self.0["disarm"]["state"] == "disarmed"
    }

    /// Whether there is a master with a recent heartbeat.
    pub fn has_active_master(&self, node: &Node) -> bool {
        !self.0["timestamp"].is_null() && is_recent(node, &self.0)
    }

    /// Returns the state of a resource, or `None` if the HA manager does not know the resource.
    pub fn state_of(&self, sid: &str) -> Option<&str> {
        self.0["service_status"][sid]["state"].as_str()
    }

    /// Lists the resources that are placed on a node.
    pub fn placed_on(&self, name: &str) -> Vec<String> {
        let services = self.0["service_status"].as_object().into_iter().flatten();
        services.filter(|(_, service)| service["node"] == name).map(|(id, _)| id.clone()).collect()
    }

    /// Lists the resources on a node that are in the `freeze` state.
    pub fn frozen_on(&self, name: &str) -> Vec<String> {
        self.placed_on(name).into_iter().filter(|sid| self.state_of(sid) == Some("freeze")).collect()
    }

    /// Whether an active master will start all resources of a node elsewhere once that node is fenced. Frozen resources
    /// and those in the error state are not recovered.
    pub fn will_recover(&self, node: &Node, name: &str) -> bool {
        if !self.has_active_master(node) {
            return false;
        }
        let mut services = self.0["service_status"].as_object().into_iter().flatten();
        services.all(|(_, service)| {
            service["node"] != name || !matches!(service["state"].as_str(), None | Some("error" | "freeze"))
        })
    }

    /// Whether any node is in maintenance mode.
    pub fn has_node_in_maintenance(&self) -> bool {
        self.nodes_in_maintenance().next().is_some()
    }

    /// Returns the names of the nodes in maintenance mode.
    pub fn nodes_in_maintenance(&self) -> impl Iterator<Item = &str> {
        let nodes = self.0["node_status"].as_object().into_iter().flatten();
        nodes.filter(|(_, state)| *state == "maintenance").map(|(name, _)| name.as_str())
    }

    /// Whether the node is in maintenance mode, or will enter it as soon as its LRM has seen the request.
    pub fn is_maintenance_requested(&self, name: &str) -> bool {
        self.0["node_request"][name]["maintenance"] == 1 || self.0["node_status"][name] == "maintenance"
    }

    /// Returns the node in maintenance mode that a resource has left, and to which it will return.
    pub fn maintenance_node_of(&self, sid: &str) -> Option<&str> {
        self.0["service_status"][sid]["maintenance_node"].as_str()
    }

    /// Whether the node is currently being fenced.
    pub fn is_fencing(&self, name: &str) -> bool {
        self.0["node_status"][name] == "fence"
    }

    /// Whether an active resource is on the node or moving to it, which keeps the LRM from releasing its watchdog.
    fn has_active_resources(&self, name: &str) -> bool {
        let mut services = self.0["service_status"].as_object().into_iter().flatten();
        services.any(|(_, service)| {
            (service["node"] == name || service["target"] == name)
                && service["state"].as_str().is_some_and(is_active)
        })
    }
}

/// Whether a resource in this state of the HA manager counts as running (PVE/HA/Tools.pm, `count_active_services`).
pub fn is_active(state: &str) -> bool {
    !["stopped", "freeze", "error", "request_start"].contains(&state)
}

/// Whether a node's LRM holds the watchdog, according to the status that is visible on this node.
pub fn is_armed(node: &Node, name: &str, manager: &ManagerStatus) -> anyhow::Result<bool> {
    let status = status(node, name)?;
    let holds_watchdog = match status["state"].as_str() {
        // An LRM that has lost its lock is about to be fenced.
        Some("active" | "lost_agent_lock") => true,
        // The LRM releases the watchdog once the last resource has left, but its state does not change.
        Some("maintenance") => manager.has_active_resources(name),
        _ => false,
    };
    Ok(holds_watchdog && is_recent(node, &status))
}

/// Whether the LRM's status has a timestamp. Only then can the LRM of an offline node be recognised as dead.
pub fn has_heartbeat(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(!status(node, name)?["timestamp"].is_null())
}

/// Lists recent failed attempts to move a resource off a node, as pairs of attempt ID and resource ID (PVE/HA/LRM.pm,
/// `resource_command_finished`).
pub fn failed_moves(node: &Node, name: &str) -> anyhow::Result<Vec<(String, String)>> {
    let status = status(node, name)?;
    let results = status["results"].as_object().into_iter().flatten();
    let failed = results.filter(|(_, result)| {
        result["exit_code"] != 0 && ["migrate", "relocate"].iter().any(|state| result["state"] == *state)
    });
    Ok(failed
        .map(|(id, result)| (id.clone(), result["sid"].as_str().unwrap_or_default().to_owned()))
        .collect())
}

fn status(node: &Node, name: &str) -> anyhow::Result<Value> {
    read_json(node, &format!("/etc/pve/nodes/{name}/lrm_status"))
}

/// Whether the last heartbeat is within [`HEARTBEAT_TIMEOUT`]. A timestamp in the future comes from a clock that is
/// ahead, and counts as recent until it has expired.
fn is_recent(node: &Node, status: &Value) -> bool {
    let Some(timestamp) = status["timestamp"].as_u64() else { return true };
    let now = node.now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now < Duration::from_secs(timestamp).saturating_add(HEARTBEAT_TIMEOUT)
}

/// Reads a status file. A missing or empty file yields `Null`, as is normal if HA has never been used.
fn read_json(node: &Node, path: &str) -> anyhow::Result<Value> {
    let text = node.pmxcfs().read(path)?.unwrap_or_default();
    if text.trim().is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_str(&text).map_err(|error| {
        anyhow::anyhow!(
            "{path} is not valid JSON ({error}), so the HA state is unknown: see \"ha-manager status\", and remove \
             the file if it remains damaged"
        )
    })
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    /// The time at which the fake's clock starts.
    const NOW: u64 = 1_795_359_600;

    fn is_armed_with(lrm_status: &str, manager_status: &str) -> bool {
        let fake = Fake::standalone("pve3", "10.88.0.13");
        fake.write("/etc/pve/nodes/pve3/lrm_status", lrm_status);
        fake.write("/etc/pve/ha/manager_status", manager_status);
        let node = fake.node();
        is_armed(&node, "pve3", &ManagerStatus::read(&node).unwrap()).unwrap()
    }

    fn lrm(state: &str, timestamp: u64) -> String {
        format!(r#"{{"mode":"active","results":{{}},"state":"{state}","timestamp":{timestamp}}}"#)
    }

    #[test]
    fn watchdog_is_held_when_active_or_after_losing_the_lock() {
        for (state, is_held) in
            [("active", true), ("lost_agent_lock", true), ("wait_for_agent_lock", false), ("", false)]
        {
            assert_eq!(is_armed_with(&lrm(state, NOW - 10), ""), is_held, "{state}");
        }
        assert!(!is_armed_with("", ""));
    }

    #[test]
    fn watchdog_is_held_in_maintenance_while_resources_remain() {
        let manager_status = |node: &str, state: &str| {
            format!(r#"{{"service_status":{{"ct:100":{{"node":"{node}","state":"{state}"}}}}}}"#)
        };
        let lrm = lrm("maintenance", NOW - 5);
        assert!(is_armed_with(&lrm, &manager_status("pve3", "started")));
        assert!(!is_armed_with(&lrm, &manager_status("pve3", "freeze")));
        assert!(!is_armed_with(&lrm, &manager_status("pve1", "started")));
        assert!(!is_armed_with(&lrm, ""));
    }

    #[test]
    fn failed_migration_is_reported_with_its_attempt_id() {
        let fake = Fake::standalone("pve3", "10.88.0.13");
        let result = |id: &str, state: &str, code: u8| {
            format!(r#""{id}":{{"exit_code":{code},"sid":"ct:100","state":"{state}"}}"#)
        };
        let results =
            [result("a", "relocate", 1), result("b", "started", 1), result("c", "migrate", 0)].join(",");
        fake.write("/etc/pve/nodes/pve3/lrm_status", format!(r#"{{"results":{{{results}}}}}"#));
        assert_eq!(failed_moves(&fake.node(), "pve3").unwrap(), [("a".to_owned(), "ct:100".to_owned())]);
        assert!(failed_moves(&fake.node(), "pve1").unwrap().is_empty());
    }

    #[test]
    fn lrm_without_a_heartbeat_for_two_minutes_holds_no_watchdog() {
        assert!(is_armed_with(&lrm("active", NOW - 119), ""));
        assert!(!is_armed_with(&lrm("active", NOW - 120), ""));
        assert!(
            is_armed_with(&lrm("active", NOW + 3600), ""),
            "a timestamp in the future must count as recent"
        );
        assert!(is_armed_with(r#"{"state":"active"}"#, ""), "a missing timestamp must count as recent");
    }
}
