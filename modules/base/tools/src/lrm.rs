//! The local resource manager (LRM) of Proxmox VE's high availability: does it hold the watchdog, so that its node resets
//! itself without quorum? The answer is the LRM's own, in `lrm_status`. watchdog-mux also serves the HA manager (CRM), which
//! lets go of its watchdog when quorum is lost, so a client of watchdog-mux proves nothing (PVE/HA/CRM.pm).

use std::time::{Duration, UNIX_EPOCH};

use host::Node;
use serde_json::Value;

/// How long after its last sign an LRM may hold its watchdog. It gives one every ten seconds and watchdog-mux resets the node
/// after 60 s without; the rest is for clocks that differ. PVE's HA manager waits as long before it takes a node for fenced.
pub const SILENCE: Duration = Duration::from_secs(120);

/// What releases the watchdogs of the whole cluster, and of a node that has nowhere to move its HA resources.
pub const DISARM: &str = "run \"ha-manager crm-command disarm-ha freeze\", wait until \"ha-manager status\" says \"disarmed\", and \
                          run \"ha-manager crm-command arm-ha\" afterwards (before pve-ha-manager 5.1.3: \"ha-manager set SID \
                          --state ignored\" for each HA resource, then \"systemctl restart pve-ha-lrm\")";

/// How the frozen resources of a dead node are recovered. A resource leaves the state `freeze` only when its node's LRM reports the
/// mode `active`, and no node is fenced for a frozen one. An ignored resource is forgotten, and starts afresh when it is added again
/// (PVE/HA/Manager.pm, `manage`). Deleting `lrm_status` does not help: the mode is then `unknown` (PVE/HA/Config.pm).
pub const UNFREEZE: &str = "for each frozen resource run \"ha-manager set SID --state ignored\", wait 30 seconds, and set \
                            its former state again, as with \"ha-manager set SID --state started\"";

/// The HA manager's record: where each resource is, and what became of each node.
pub struct Manager(Value);

impl Manager {
    /// Reads it; empty where high availability was never used.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        read_json(node, "/etc/pve/ha/manager_status").map(Self)
    }

    /// Whether the HA manager of this node is the master.
    pub fn is_master(&self, name: &str) -> bool {
        self.0["master_node"] == name
    }

    /// Whether all watchdogs are released, or about to be, and nothing is started elsewhere (`crm-command disarm-ha`).
    pub fn is_disarmed(&self) -> bool {
        self.0["disarm"].is_object()
    }

    /// Whether it is disarmed and keeps its guests as they are, so that nobody can start or stop them.
    pub fn is_frozen(&self) -> bool {
        self.0["disarm"]["mode"] == "freeze"
    }

    /// Whether every node that is up has let go of its watchdog.
    pub fn is_settled(&self) -> bool {
        self.0["disarm"]["state"] == "disarmed"
    }

    /// Whether there is a master that gave a sign lately.
    pub fn is_at_work(&self, node: &Node) -> bool {
        !self.0["timestamp"].is_null() && is_recent(node, &self.0)
    }

    /// What it does with a resource; `None` where it does not know it.
    pub fn state_of(&self, sid: &str) -> Option<&str> {
        self.0["service_status"][sid]["state"].as_str()
    }

    /// Resources that it has placed on a node.
    pub fn placed_on(&self, name: &str) -> Vec<String> {
        let services = self.0["service_status"].as_object().into_iter().flatten();
        services.filter(|(_, service)| service["node"] == name).map(|(id, _)| id.clone()).collect()
    }

    /// The resources on a node that are in the state `freeze`.
    pub fn frozen_on(&self, name: &str) -> Vec<String> {
        self.placed_on(name).into_iter().filter(|sid| self.state_of(sid) == Some("freeze")).collect()
    }

    /// Whether a master is at work that starts all resources of a node elsewhere once that node is fenced: neither one in error
    /// nor a frozen one goes.
    pub fn is_recovering(&self, node: &Node, name: &str) -> bool {
        if !self.is_at_work(node) {
            return false;
        }
        let mut services = self.0["service_status"].as_object().into_iter().flatten();
        services.all(|(_, service)| {
            service["node"] != name || !matches!(service["state"].as_str(), None | Some("error" | "freeze"))
        })
    }

    /// Whether any node is in maintenance mode.
    pub fn has_maintenance(&self) -> bool {
        self.in_maintenance().next().is_some()
    }

    /// Names of the nodes in maintenance mode.
    pub fn in_maintenance(&self) -> impl Iterator<Item = &str> {
        let nodes = self.0["node_status"].as_object().into_iter().flatten();
        nodes.filter(|(_, state)| *state == "maintenance").map(|(name, _)| name.as_str())
    }

    /// Whether it is fencing the node at present.
    pub fn is_fencing(&self, name: &str) -> bool {
        self.0["node_status"][name] == "fence"
    }

    /// Whether it has a resource on a node, or on the way there, that keeps the LRM from letting go.
    fn is_busy(&self, name: &str) -> bool {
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

/// Whether a node's LRM holds the watchdog, as far as this node can tell.
pub fn is_armed(node: &Node, name: &str, manager: &Manager) -> anyhow::Result<bool> {
    let status = status(node, name)?;
    let holds = match status["state"].as_str() {
        // One that lost its lock is about to be fenced.
        Some("active" | "lost_agent_lock") => true,
        // It lets go when the last resource has left, and the state stays.
        Some("maintenance") => manager.is_busy(name),
        _ => false,
    };
    Ok(holds && is_recent(node, &status))
}

/// Whether the LRM of a node that is off will be taken for silent: it says when it gave its last sign.
pub fn has_sign(node: &Node, name: &str) -> anyhow::Result<bool> {
    Ok(!status(node, name)?["timestamp"].is_null())
}

/// Attempts to take a resource from a node that have failed lately, each with the resource (PVE/HA/LRM.pm, `resource_command_finished`).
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

/// A sign from the future comes from a clock that is ahead: it counts until its time has passed.
fn is_recent(node: &Node, status: &Value) -> bool {
    let Some(sign) = status["timestamp"].as_u64() else { return true };
    let now = node.now().duration_since(UNIX_EPOCH).unwrap_or_default();
    now < Duration::from_secs(sign).saturating_add(SILENCE)
}

/// A file that is absent or empty says nothing, as where high availability was never used.
fn read_json(node: &Node, path: &str) -> anyhow::Result<Value> {
    let text = node.pmxcfs().read(path)?.unwrap_or_default();
    if text.trim().is_empty() {
        return Ok(Value::Null);
    }
    serde_json::from_str(&text).map_err(|error| {
        anyhow::anyhow!(
            "{path} is not valid JSON ({error}), so the state of high availability is unknown: see \"ha-manager status\", and \
             remove the file if it stays damaged"
        )
    })
}

#[cfg(test)]
mod tests {
    use fake::Fake;

    use super::*;

    /// The fake's clock begins here.
    const NOW: u64 = 1_795_359_600;

    fn is_armed_as(lrm_status: &str, manager_status: &str) -> bool {
        let fake = Fake::standalone("pve3", "10.88.0.13");
        fake.write("/etc/pve/nodes/pve3/lrm_status", lrm_status);
        fake.write("/etc/pve/ha/manager_status", manager_status);
        let node = fake.node();
        is_armed(&node, "pve3", &Manager::read(&node).unwrap()).unwrap()
    }

    fn lrm(state: &str, timestamp: u64) -> String {
        format!(r#"{{"mode":"active","results":{{}},"state":"{state}","timestamp":{timestamp}}}"#)
    }

    #[test]
    fn the_watchdog_is_held_in_these_states() {
        for (state, is_held) in
            [("active", true), ("lost_agent_lock", true), ("wait_for_agent_lock", false), ("", false)]
        {
            assert_eq!(is_armed_as(&lrm(state, NOW - 10), ""), is_held, "{state}");
        }
        assert!(!is_armed_as("", ""));
    }

    #[test]
    fn in_maintenance_it_is_held_while_resources_are_there() {
        let with = |node: &str, state: &str| {
            format!(r#"{{"service_status":{{"ct:100":{{"node":"{node}","state":"{state}"}}}}}}"#)
        };
        let lrm = lrm("maintenance", NOW - 5);
        assert!(is_armed_as(&lrm, &with("pve3", "started")));
        assert!(!is_armed_as(&lrm, &with("pve3", "freeze")));
        assert!(!is_armed_as(&lrm, &with("pve1", "started")));
        assert!(!is_armed_as(&lrm, ""));
    }

    #[test]
    fn a_migration_that_failed_is_known_by_its_attempt() {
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
    fn an_lrm_that_gave_no_sign_for_two_minutes_holds_nothing() {
        assert!(is_armed_as(&lrm("active", NOW - 119), ""));
        assert!(!is_armed_as(&lrm("active", NOW - 120), ""));
        assert!(is_armed_as(&lrm("active", NOW + 3600), ""), "a clock that is ahead");
        assert!(is_armed_as(r#"{"state":"active"}"#, ""), "of unknown age");
    }
}
