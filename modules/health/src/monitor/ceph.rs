//! Ceph reports on itself: its managers have an exporter, a module that is off at first (Ceph's manual, "Prometheus Module"). It can't
//! choose who may ask. So it answers to its own host only, on whichever node a manager is now or later, and a gate at the node's address
//! lets the monitoring hosts in.

use std::time::Duration;

use anyhow::{Context, bail};
use host::{Node, Output};
use ipnet::IpNet;
use serde_json::Value;
use tools::{ceph, names};

use super::gate::{self, Gate};

const LIMIT: Duration = Duration::from_secs(60);
const MODULE: &str = "prometheus";
/// Its port on each manager's node.
pub const PORT: u16 = 9283;
/// Says in Ceph's own store that we switched it on.
const MARK: &str = "sddc_pve/monitoring";
/// Where it listens. A manager's own setting goes before that of all of them.
const ADDRESS: &str = "mgr/prometheus/server_addr";
/// On by default since Reef. The alert CephPGImbalance reads counters.
const WITHOUT_COUNTERS: &str = "mgr/prometheus/exclude_perf_counters";
const LOOPBACK: &str = "127.0.0.1";

/// Whether this node has a manager of Ceph.
pub fn has_manager(node: &Node) -> anyhow::Result<bool> {
    Ok(ceph::local_daemons(node)?.iter().any(|daemon| daemon.starts_with("mgr.")))
}

/// Whether the exporter answers these clients, or everybody if there are none, and nobody else. One that somebody else had on before
/// is right as it is.
pub fn is_right(node: &Node, clients: &[IpNet]) -> anyhow::Result<bool> {
    if !has_manager(node)? {
        return Ok(!gate::is_there(node));
    }
    if !is_on(node)? {
        return Ok(false);
    }
    if !is_ours(node)? {
        return Ok(true);
    }
    let settings = settings(node)?;
    Ok(settings.is_limited() && !settings.lacks_counters(node)? && gate(node, clients)?.is_open(node)?)
}

/// Switches it on, for all managers at once, and opens the gate of this node.
pub fn switch_on(node: &Node, clients: &[IpNet]) -> anyhow::Result<()> {
    if !has_manager(node)? {
        return gate::remove(node);
    }
    let settings = settings(node)?;
    if !is_on(node)? || !settings.is_limited() {
        run_ceph(node, &["config-key", "set", MARK, MODULE])?;
        run_ceph(node, &["config", "set", "mgr", ADDRESS, LOOPBACK])?;
        settings.forget_managers(node)?;
        if is_on(node)? {
            // It takes another address only when it starts.
            run_ceph(node, &["mgr", "module", "disable", MODULE])?;
        }
        run_ceph(node, &["mgr", "module", "enable", MODULE])?;
    }
    if settings.lacks_counters(node)? {
        run_ceph(node, &["config", "set", "mgr", WITHOUT_COUNTERS, "false"])?;
    }
    gate(node, clients)?.open(node)
}

/// Whether nothing of it is left that is ours.
pub fn is_off(node: &Node) -> anyhow::Result<bool> {
    Ok(!(gate::is_there(node) || has_manager(node)? && is_ours(node)?))
}

/// Closes the gate, and switches the exporter off unless somebody else had it on before.
pub fn switch_off(node: &Node) -> anyhow::Result<()> {
    if gate::is_there(node) {
        gate::remove(node)?;
    }
    if !has_manager(node)? || !is_ours(node)? {
        return Ok(());
    }
    run_ceph(node, &["mgr", "module", "disable", MODULE])?;
    let settings = settings(node)?;
    settings.forget_managers(node)?;
    if settings.without_counters.as_deref() == Some("false") {
        run_ceph(node, &["config", "rm", "mgr", WITHOUT_COUNTERS])?;
    }
    run_ceph(node, &["config", "rm", "mgr", ADDRESS])?;
    run_ceph(node, &["config-key", "rm", MARK])
}

fn gate<'a>(node: &Node, clients: &'a [IpNet]) -> anyhow::Result<Gate<'a>> {
    let address = names::own_address(node)?;
    Ok(Gate { address, port: PORT, clients })
}

/// What Ceph's store says of the exporter: where it listens, and whether it leaves out the daemons' counters.
struct Settings {
    of_all: Option<String>,
    /// Names of settings that single managers have.
    of_managers: Vec<String>,
    without_counters: Option<String>,
}

impl Settings {
    fn is_limited(&self) -> bool {
        self.of_all.as_deref() == Some(LOOPBACK) && self.of_managers.is_empty()
    }

    /// What somebody has set stays, and a release without the setting fails to tell it.
    fn lacks_counters(&self, node: &Node) -> anyhow::Result<bool> {
        let ask = ceph::command(&["config", "get", "mgr", WITHOUT_COUNTERS], LIMIT);
        Ok(self.without_counters.is_none() && node.run(&ask)?.stdout.trim() == "true")
    }

    fn forget_managers(&self, node: &Node) -> anyhow::Result<()> {
        self.of_managers.iter().try_for_each(|name| run_ceph(node, &["config", "rm", "mgr", name]))
    }
}

fn settings(node: &Node) -> anyhow::Result<Settings> {
    let output = ceph_output(node, &["config", "dump", "--format", "json"])?;
    let all: Value = serde_json::from_str(output.stdout.trim()).context("ceph config dump prints no JSON")?;
    let mut settings = Settings { of_all: None, of_managers: Vec::new(), without_counters: None };
    for entry in all.as_array().into_iter().flatten().filter(|entry| entry["section"] == "mgr") {
        match entry["name"].as_str() {
            Some(ADDRESS) => settings.of_all = entry["value"].as_str().map(str::to_owned),
            Some(WITHOUT_COUNTERS) => settings.without_counters = entry["value"].as_str().map(str::to_owned),
            Some(name) if name.starts_with("mgr/prometheus/") && name.ends_with("/server_addr") => {
                settings.of_managers.push(name.to_owned());
            }
            _ => {}
        }
    }
    Ok(settings)
}

fn is_on(node: &Node) -> anyhow::Result<bool> {
    let output = ceph_output(node, &["mgr", "module", "ls", "--format", "json"])?;
    let modules: Value =
        serde_json::from_str(output.stdout.trim()).context("ceph mgr module ls prints no JSON")?;
    Ok(modules["enabled_modules"].as_array().into_iter().flatten().any(|name| name == MODULE))
}

fn is_ours(node: &Node) -> anyhow::Result<bool> {
    Ok(node.run(&ceph::command(&["config-key", "exists", MARK], LIMIT))?.is_success())
}

fn run_ceph(node: &Node, args: &[&str]) -> anyhow::Result<()> {
    ceph_output(node, args).map(drop)
}

fn ceph_output(node: &Node, args: &[&str]) -> anyhow::Result<Output> {
    let output = node.run(&ceph::command(args, LIMIT))?;
    if !output.is_success() {
        bail!("ceph {} fails: {}", args.join(" "), output.tail().replace('\n', " | "));
    }
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_are_missing_only_where_nobody_has_chosen_that() {
        let (fake, answers) = fake::ceph::member(20);
        let lacks = || settings(&fake.node()).unwrap().lacks_counters(&fake.node()).unwrap();
        answers.lock().unwrap()[format!("config get mgr {WITHOUT_COUNTERS}")] = true.into();
        assert!(lacks());
        let chosen = serde_json::json!([{"section": "mgr", "name": WITHOUT_COUNTERS, "value": "true"}]);
        answers.lock().unwrap()["config dump"] = chosen;
        assert!(!lacks());
    }

    #[test]
    fn both_releases_say_whether_their_exporter_is_on() {
        for release in fake::ceph::RELEASES {
            let (fake, answers) = fake::ceph::member(release);
            assert!(!is_on(&fake.node()).unwrap() && !settings(&fake.node()).unwrap().is_limited());
            answers.lock().unwrap()["mgr module ls"]["enabled_modules"]
                .as_array_mut()
                .unwrap()
                .push(MODULE.into());
            assert!(is_on(&fake.node()).unwrap());
        }
    }
}
