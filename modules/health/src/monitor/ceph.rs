//! Manages Ceph's own exporter, a manager module that is disabled by default (Ceph manual, "Prometheus Module").
//!
//! The exporter has no access control. It is therefore bound to the loopback address on every current and future
//! manager node, and a proxy on the node's address accepts connections from the monitoring hosts.

use std::time::Duration;

use anyhow::{Context, bail};
use host::{Node, Output};
use ipnet::IpNet;
use serde_json::Value;
use tools::{ceph, names};

use super::proxy::{self, Proxy};

const COMMAND_TIMEOUT: Duration = Duration::from_secs(60);
const MODULE: &str = "prometheus";
/// The exporter's port on each manager node.
pub const PORT: u16 = 9283;
/// The key in Ceph's config-key store which records that this collection enabled the exporter.
const OWNERSHIP_KEY: &str = "sddc_pve/monitoring";
/// The setting for the exporter's listen address. A per-manager setting takes precedence over this shared one.
const ADDRESS_SETTING: &str = "mgr/prometheus/server_addr";
/// The setting that omits performance counters, enabled by default since Reef. The CephPGImbalance alert needs the
/// counters.
const EXCLUDE_COUNTERS: &str = "mgr/prometheus/exclude_perf_counters";
const LOOPBACK: &str = "127.0.0.1";

/// Returns whether this node has a Ceph manager.
pub fn has_manager(node: &Node) -> anyhow::Result<bool> {
    Ok(ceph::local_daemons(node)?.iter().any(|daemon| daemon.starts_with("mgr.")))
}

/// Returns whether the exporter is reachable by exactly these clients, or by everyone if the list is empty. An exporter
/// that was enabled outside this collection is accepted as it is.
pub fn is_set_up(node: &Node, clients: &[IpNet]) -> anyhow::Result<bool> {
    if !has_manager(node)? {
        return Ok(!proxy::is_present(node));
    }
    if !is_enabled(node)? {
        return Ok(false);
    }
    if !is_managed(node)? {
        return Ok(true);
    }
    let settings = settings(node)?;
    Ok(settings.is_loopback_only()
        && !settings.lacks_counters(node)?
        && proxy_for(node, clients)?.is_set_up(node)?)
}

/// Returns the Ceph commands that enable the exporter on all managers, without the name of the program.
pub fn set_up_commands(node: &Node) -> anyhow::Result<Vec<Vec<String>>> {
    if !has_manager(node)? {
        return Ok(Vec::new());
    }
    let (settings, is_enabled) = (settings(node)?, is_enabled(node)?);
    let mut commands = Vec::new();
    if !is_enabled || !settings.is_loopback_only() {
        commands.push(command(&["config-key", "set", OWNERSHIP_KEY, MODULE]));
        commands.push(command(&["config", "set", "mgr", ADDRESS_SETTING, LOOPBACK]));
        commands.extend(settings.override_removals());
        if is_enabled {
            // The module reads its listen address only when it starts.
            commands.push(command(&["mgr", "module", "disable", MODULE]));
        }
        commands.push(command(&["mgr", "module", "enable", MODULE]));
    }
    if settings.lacks_counters(node)? {
        commands.push(command(&["config", "set", "mgr", EXCLUDE_COUNTERS, "false"]));
    }
    Ok(commands)
}

/// Runs the [`set_up_commands`] and starts the proxy on this node.
pub fn set_up(node: &Node, commands: &[Vec<String>], clients: &[IpNet]) -> anyhow::Result<()> {
    if !has_manager(node)? {
        return proxy::remove(node);
    }
    run_all(node, commands)?;
    proxy_for(node, clients)?.set_up(node)
}

/// Returns whether everything that this collection set up for the exporter has been removed.
pub fn is_removed(node: &Node) -> anyhow::Result<bool> {
    Ok(!(proxy::is_present(node) || has_manager(node)? && is_managed(node)?))
}

/// Returns the Ceph commands that disable the exporter, unless it was enabled outside this collection.
pub fn removal_commands(node: &Node) -> anyhow::Result<Vec<Vec<String>>> {
    if !has_manager(node)? || !is_managed(node)? {
        return Ok(Vec::new());
    }
    let settings = settings(node)?;
    let mut commands = vec![command(&["mgr", "module", "disable", MODULE])];
    commands.extend(settings.override_removals());
    if settings.exclude_counters.as_deref() == Some("false") {
        commands.push(command(&["config", "rm", "mgr", EXCLUDE_COUNTERS]));
    }
    commands.push(command(&["config", "rm", "mgr", ADDRESS_SETTING]));
    commands.push(command(&["config-key", "rm", OWNERSHIP_KEY]));
    Ok(commands)
}

/// Removes the proxy and runs the [`removal_commands`].
pub fn remove(node: &Node, commands: &[Vec<String>]) -> anyhow::Result<()> {
    if proxy::is_present(node) {
        proxy::remove(node)?;
    }
    run_all(node, commands)
}

/// Returns the paths of the proxy's unit files.
pub fn files() -> Vec<String> {
    proxy::files()
}

fn proxy_for<'a>(node: &Node, clients: &'a [IpNet]) -> anyhow::Result<Proxy<'a>> {
    let address = names::own_address(node)?;
    Ok(Proxy { address, port: PORT, clients })
}

/// The exporter's settings in Ceph's configuration database: its listen address, and whether it omits the daemons'
/// performance counters.
struct Settings {
    shared_address: Option<String>,
    /// The names of the per-manager address settings.
    manager_overrides: Vec<String>,
    exclude_counters: Option<String>,
}

impl Settings {
    fn is_loopback_only(&self) -> bool {
        self.shared_address.as_deref() == Some(LOOPBACK) && self.manager_overrides.is_empty()
    }

    /// Returns whether the counters are omitted by default. An explicit setting is respected. On a release without the
    /// setting the query fails, and the result is false.
    fn lacks_counters(&self, node: &Node) -> anyhow::Result<bool> {
        let query = ceph::command(&["config", "get", "mgr", EXCLUDE_COUNTERS], COMMAND_TIMEOUT);
        Ok(self.exclude_counters.is_none() && node.run(&query)?.stdout.trim() == "true")
    }

    fn override_removals(&self) -> Vec<Vec<String>> {
        self.manager_overrides.iter().map(|name| command(&["config", "rm", "mgr", name.as_str()])).collect()
    }
}

fn settings(node: &Node) -> anyhow::Result<Settings> {
    let output = ceph_output(node, &["config", "dump", "--format", "json"])?;
    let entries: Value =
        serde_json::from_str(output.stdout.trim()).context("ceph config dump did not print valid JSON")?;
    let mut settings =
        Settings { shared_address: None, manager_overrides: Vec::new(), exclude_counters: None };
    for entry in entries.as_array().into_iter().flatten().filter(|entry| entry["section"] == "mgr") {
        match entry["name"].as_str() {
            Some(ADDRESS_SETTING) => settings.shared_address = entry["value"].as_str().map(str::to_owned),
            Some(EXCLUDE_COUNTERS) => settings.exclude_counters = entry["value"].as_str().map(str::to_owned),
            Some(name) if name.starts_with("mgr/prometheus/") && name.ends_with("/server_addr") => {
                settings.manager_overrides.push(name.to_owned());
            }
            _ => {}
        }
    }
    Ok(settings)
}

fn is_enabled(node: &Node) -> anyhow::Result<bool> {
    let output = ceph_output(node, &["mgr", "module", "ls", "--format", "json"])?;
    let modules: Value =
        serde_json::from_str(output.stdout.trim()).context("ceph mgr module ls did not print valid JSON")?;
    Ok(modules["enabled_modules"].as_array().into_iter().flatten().any(|name| name == MODULE))
}

fn is_managed(node: &Node) -> anyhow::Result<bool> {
    Ok(node.run(&ceph::command(&["config-key", "exists", OWNERSHIP_KEY], COMMAND_TIMEOUT))?.is_success())
}

fn command(args: &[&str]) -> Vec<String> {
    args.iter().map(|arg| (*arg).to_owned()).collect()
}

fn run_all(node: &Node, commands: &[Vec<String>]) -> anyhow::Result<()> {
    for args in commands {
        ceph_output(node, &args.iter().map(String::as_str).collect::<Vec<_>>())?;
    }
    Ok(())
}

fn ceph_output(node: &Node, args: &[&str]) -> anyhow::Result<Output> {
    let output = node.run(&ceph::command(args, COMMAND_TIMEOUT))?;
    if !output.is_success() {
        bail!("ceph {} failed: {}", args.join(" "), output.tail().replace('\n', " | "));
    }
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counters_count_as_missing_only_without_an_explicit_setting() {
        let (fake, responses) = fake::ceph::member(20);
        let lacks_counters = || settings(&fake.node()).unwrap().lacks_counters(&fake.node()).unwrap();
        responses.lock().unwrap()[format!("config get mgr {EXCLUDE_COUNTERS}")] = true.into();
        assert!(lacks_counters());
        let explicit = serde_json::json!([{"section": "mgr", "name": EXCLUDE_COUNTERS, "value": "true"}]);
        responses.lock().unwrap()["config dump"] = explicit;
        assert!(!lacks_counters());
    }

    #[test]
    fn exporter_state_is_detected_on_every_ceph_release() {
        for release in fake::ceph::RELEASES {
            let (fake, responses) = fake::ceph::member(release);
            assert!(
                !is_enabled(&fake.node()).unwrap() && !settings(&fake.node()).unwrap().is_loopback_only()
            );
            responses.lock().unwrap()["mgr module ls"]["enabled_modules"]
                .as_array_mut()
                .unwrap()
                .push(MODULE.into());
            assert!(is_enabled(&fake.node()).unwrap());
        }
    }
}
