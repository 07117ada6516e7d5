//! `ha-manager`: the HA state of nodes and guests, and maintenance mode. Its commands only queue requests, which the HA
//! manager processes a few seconds later. The outcome shows in the status.

use std::collections::BTreeMap;
use std::time::Duration;

use host::{Cmd, Deadline, Node, Progress};

/// The parsed output of `ha-manager status`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Whether the node has quorum.
    pub is_quorate: bool,
    /// Whether HA is disarmed, so that all watchdogs are released and no resource is moved (`crm-command disarm-ha`).
    pub is_disarmed: bool,
    /// The state of each node's local resource manager (LRM), such as `active` or `maintenance mode`.
    pub nodes: BTreeMap<String, String>,
    /// The node and state of each resource, such as `pve1` and `started` for `ct:100`.
    pub services: BTreeMap<String, (String, String)>,
}

/// The states in which the HA manager is about to move, start or stop a resource.
const TRANSITIONAL_STATES: [&str; 9] = [
    "migrate",
    "relocate",
    "starting",
    "queued",
    "request_start",
    "request_start_balance",
    "request_stop",
    "recovery",
    "fence",
];

impl Status {
    /// Whether the node is in maintenance mode. Its guests may not have left yet.
    pub fn is_in_maintenance(&self, node: &str) -> bool {
        self.nodes.get(node).is_some_and(|state| state.starts_with("maintenance"))
    }

    /// Lists the resources that are running on a node or are being moved away from it. Resources in the error state are
    /// excluded, because they will not move.
    pub fn active_on(&self, node: &str) -> Vec<String> {
        let inactive = ["stopped", "disabled", "ignored", "error"];
        let active = self
            .services
            .iter()
            .filter(|(_, (location, state))| location == node && !inactive.contains(&state.as_str()));
        active.map(|(sid, (_, state))| format!("{sid} ({state})")).collect()
    }

    /// Whether the HA manager starts, stops and moves this resource.
    pub fn manages(&self, sid: &str) -> bool {
        self.services.get(sid).is_some_and(|(_, state)| state != "ignored")
    }

    /// Lists the resources in the error state, which the HA manager has given up on.
    pub fn failed(&self) -> Vec<String> {
        let failed = self.services.iter().filter(|(_, (_, state))| state == "error");
        failed.map(|(sid, (location, _))| format!("{sid} on {location}")).collect()
    }

    /// Lists the resources that are being moved, started or stopped.
    pub fn in_transition(&self) -> Vec<String> {
        self.in_transition_where(|_| true)
    }

    /// Like [`Self::in_transition`], but only for the resources on one node.
    pub fn in_transition_on(&self, node: &str) -> Vec<String> {
        self.in_transition_where(|location| location == node)
    }

    fn in_transition_where(&self, is_selected: impl Fn(&str) -> bool) -> Vec<String> {
        let moving = self.services.iter().filter(|(_, (location, state))| {
            is_selected(location) && TRANSITIONAL_STATES.contains(&state.as_str())
        });
        moving.map(|(sid, (location, state))| format!("{sid} ({location}, {state})")).collect()
    }
}

/// Runs `ha-manager status` and parses its output.
pub fn status(node: &Node, timeout: Duration) -> anyhow::Result<Status> {
    Ok(parse(&node.run_ok(&Cmd::new("ha-manager", ["status"], timeout))?.stdout))
}

/// Enables or disables maintenance mode, in which the HA manager moves the guests off a node.
///
/// Since pve-ha-manager 5.2.7, the command fails for a node that the manager has not yet seen online
/// (PVE/CLI/ha_manager.pm). Enabling then waits for the manager, and there is nothing to disable.
pub fn set_maintenance(node: &Node, name: &str, is_enabled: bool, timeout: Duration) -> anyhow::Result<()> {
    let verb = if is_enabled { "enable" } else { "disable" };
    let command = Cmd::new("ha-manager", ["crm-command", "node-maintenance", verb, name], timeout);
    let is_early = |error: &anyhow::Error| {
        ["not tracked by HA yet", "node is not online"]
            .iter()
            .any(|reason| error.to_string().contains(reason))
    };
    let awaited = format!("the HA manager to see {name} online");
    Deadline::after(node, timeout).wait(node, &awaited, Duration::from_secs(2), || {
        match node.run_ok(&command) {
            Err(error) if !is_early(&error) => Err(error),
            Err(error) if is_enabled => Ok(Progress::Pending(error.to_string())),
            _ => Ok(Progress::Done(())),
        }
    })
}

/// Requests that a resource moves to a node, in the way that the HA manager itself moves it.
pub fn move_to(node: &Node, sid: &str, target: &str, timeout: Duration) -> anyhow::Result<()> {
    let verb = if sid.starts_with("vm:") { "migrate" } else { "relocate" };
    node.run_ok(&Cmd::new("ha-manager", [verb, sid, target], timeout)).map(drop)
}

/// Returns the guest ID in a resource ID such as `vm:100`.
pub fn vmid_of(sid: &str) -> anyhow::Result<u32> {
    let vmid = sid.split_once(':').and_then(|(_, vmid)| vmid.parse().ok());
    vmid.ok_or_else(|| anyhow::anyhow!("{sid:?} is not the ID of an HA resource"))
}

/// Changes the configuration of a resource, with options such as `["--state", "stopped"]`.
pub fn set(node: &Node, sid: &str, options: &[&str], timeout: Duration) -> anyhow::Result<()> {
    node.run_ok(&Cmd::new("ha-manager", [&["set", sid], options].concat(), timeout)).map(drop)
}

fn parse(text: &str) -> Status {
    let mut status = Status::default();
    for line in text.lines() {
        let Some((kind, rest)) = line.split_once(' ') else { continue };
        let (name, detail) = rest.split_once(" (").unwrap_or((rest, ""));
        let detail = detail.split(')').next().unwrap_or_default();
        let mut parts = detail.split(", ").map(str::to_owned);
        match kind {
            "quorum" => status.is_quorate = rest == "OK",
            "fencing" => status.is_disarmed = rest.starts_with("disarm"),
            "lrm" => {
                status.nodes.insert(name.to_owned(), parts.next().unwrap_or_default());
            }
            "service" => {
                let node_and_state = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
                status.services.insert(name.to_owned(), node_and_state);
            }
            _ => {}
        }
    }
    status
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use fake::golden;

    use super::*;

    fn captured_status(case: &str) -> Status {
        parse(&golden::stdout(&format!("61-ha/{case}")))
    }

    #[test]
    fn maintenance_waits_only_for_a_manager_that_has_not_seen_the_node() {
        for (is_enabled, reason, failures, expected) in [
            (true, "not tracked by HA yet", 3, (true, 4)),
            (true, "node is not online", 3, (true, 4)),
            (true, "node is not online", 99, (false, 6)),
            (true, "HA stack is disarmed", 3, (false, 1)),
            (false, "not tracked by HA yet", 3, (true, 1)),
        ] {
            let (fake, calls) = (fake::Fake::standalone("pve3", "10.88.0.13"), Arc::new(AtomicU32::new(0)));
            let counter = calls.clone();
            fake.on(move |_, _| {
                let stderr = format!("cannot enable maintenance mode for node 'pve3' - {reason}\n");
                let output = host::Output { code: Some(255), stdout: String::new(), stderr };
                (counter.fetch_add(1, Ordering::Relaxed) < failures).then_some(Ok(output))
            });
            let result = set_maintenance(&fake.node(), "pve3", is_enabled, Duration::from_secs(10));
            assert_eq!((result.is_ok(), calls.load(Ordering::Relaxed)), expected, "{reason}: {result:?}");
        }
    }

    #[test]
    fn maintenance_mode_is_independent_of_resource_placement() {
        let in_maintenance = captured_status("06-maintenance/status");
        assert!(in_maintenance.is_quorate && in_maintenance.is_in_maintenance("pve3"));
        assert!(!in_maintenance.is_in_maintenance("pve1"));
        assert_eq!(in_maintenance.active_on("pve1"), ["ct:100 (started)"]);
        assert!(in_maintenance.active_on("pve3").is_empty() && in_maintenance.in_transition().is_empty());

        let after_maintenance = captured_status("06-maintenance/disable");
        assert!(!after_maintenance.is_in_maintenance("pve3"));
        assert_eq!(after_maintenance.in_transition(), ["ct:100 (pve1, relocate)"]);
    }

    #[test]
    fn parses_every_state_of_the_ha_manager() {
        assert!(
            captured_status("09-disarm/status-12s").is_disarmed
                && !captured_status("03-resources/status").is_disarmed
        );
        assert!(!captured_status("08-no-quorum/status").is_quorate);
        assert_eq!(captured_status("07-one-node-down/status").nodes["pve3"], "old timestamp - dead?");
        assert_eq!(
            captured_status("02-cluster/status-empty"),
            Status { is_quorate: true, ..Status::default() }
        );
    }
}
