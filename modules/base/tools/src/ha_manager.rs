//! `ha-manager`: what high availability does with nodes and guests, and its maintenance mode. Its commands are wishes, which the
//! manager takes up seconds later; what came of them is in its status.

use std::collections::BTreeMap;
use std::time::Duration;

use host::{Cmd, Node};

/// What `ha-manager status` says.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// Whether it has quorum.
    pub is_quorate: bool,
    /// Whether all watchdogs are released and nothing is moved (`crm-command disarm-ha`).
    pub is_disarmed: bool,
    /// What each local resource manager (LRM) does, as in `active` or `maintenance mode`.
    pub nodes: BTreeMap<String, String>,
    /// Each resource with its node and state, as in `ct:100`, `pve1`, `started`.
    pub services: BTreeMap<String, (String, String)>,
}

/// States in which the manager is about to change where a resource is, or whether it runs.
const MOVING: [&str; 9] = [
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
    /// Whether the node is in maintenance mode. That says nothing of its guests.
    pub fn is_in_maintenance(&self, node: &str) -> bool {
        self.nodes.get(node).is_some_and(|state| state.starts_with("maintenance"))
    }

    /// Resources that are on a node and not off, or on their way from it. One that was given up moves nowhere.
    pub fn busy_on(&self, node: &str) -> Vec<String> {
        let off = ["stopped", "disabled", "ignored", "error"];
        let there =
            self.services.iter().filter(|(_, (at, state))| at == node && !off.contains(&state.as_str()));
        there.map(|(sid, (_, state))| format!("{sid} ({state})")).collect()
    }

    /// Whether it starts, stops and moves this resource.
    pub fn manages(&self, sid: &str) -> bool {
        self.services.get(sid).is_some_and(|(_, state)| state != "ignored")
    }

    /// Resources that it gave up.
    pub fn failed(&self) -> Vec<String> {
        let failed = self.services.iter().filter(|(_, (_, state))| state == "error");
        failed.map(|(sid, (at, _))| format!("{sid} on {at}")).collect()
    }

    /// Resources that the manager has not done with.
    pub fn moving(&self) -> Vec<String> {
        self.moving_at(|_| true)
    }

    /// Those of them that are on a node.
    pub fn moving_on(&self, node: &str) -> Vec<String> {
        self.moving_at(|at| at == node)
    }

    fn moving_at(&self, is_there: impl Fn(&str) -> bool) -> Vec<String> {
        let moving =
            self.services.iter().filter(|(_, (at, state))| is_there(at) && MOVING.contains(&state.as_str()));
        moving.map(|(sid, (at, state))| format!("{sid} ({at}, {state})")).collect()
    }
}

/// Asks for the status.
pub fn status(node: &Node, timeout: Duration) -> anyhow::Result<Status> {
    Ok(parse(&node.run_ok(&Cmd::new("ha-manager", ["status"], timeout))?.stdout))
}

/// Has the manager take the guests of a node away, or ends that.
pub fn set_maintenance(node: &Node, name: &str, is_on: bool, timeout: Duration) -> anyhow::Result<()> {
    let verb = if is_on { "enable" } else { "disable" };
    node.run_ok(&Cmd::new("ha-manager", ["crm-command", "node-maintenance", verb, name], timeout))?;
    Ok(())
}

/// Changes a resource's configuration, as in `["--state", "stopped"]`.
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
                let place = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
                status.services.insert(name.to_owned(), place);
            }
            _ => {}
        }
    }
    status
}

#[cfg(test)]
mod tests {
    use fake::golden;

    use super::*;

    fn of(case: &str) -> Status {
        parse(&golden::stdout(&format!("61-ha/{case}")))
    }

    #[test]
    fn maintenance_and_where_the_guests_are_are_two_things() {
        let in_maintenance = of("06-maintenance/status");
        assert!(in_maintenance.is_quorate && in_maintenance.is_in_maintenance("pve3"));
        assert!(!in_maintenance.is_in_maintenance("pve1"));
        assert_eq!(in_maintenance.busy_on("pve1"), ["ct:100 (started)"]);
        assert!(in_maintenance.busy_on("pve3").is_empty() && in_maintenance.moving().is_empty());

        let ended = of("06-maintenance/disable");
        assert!(!ended.is_in_maintenance("pve3"));
        assert_eq!(ended.moving(), ["ct:100 (pve1, relocate)"]);
    }

    #[test]
    fn every_state_of_the_manager() {
        assert!(of("09-disarm/status-12s").is_disarmed && !of("03-resources/status").is_disarmed);
        assert!(!of("08-no-quorum/status").is_quorate);
        assert_eq!(of("07-one-node-down/status").nodes["pve3"], "old timestamp - dead?");
        assert_eq!(of("02-cluster/status-empty"), Status { is_quorate: true, ..Status::default() });
    }
}
