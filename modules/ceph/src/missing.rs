//! Compares the current state of Ceph with the request and lists the steps that are still needed. This module changes
//! nothing. The steps are run by `apply`.

use std::time::Duration;

use anyhow::ensure;
use formats::ceph::{DesiredOsd, DesiredPool, Status};
use formats::disk::Disk;
use formats::network::Network;
use formats::storages::LocalCeph;
use host::Node;
use serde_json::{Value, json};
use tools::{ceph, disks};

use super::daemon_state::has_daemon;
use super::facts::{conf, installed, status};
use super::{Request, Service, ceph_json, ceph_output, firewall, plan};

pub(super) const LIST_TIMEOUT: Duration = Duration::from_secs(60);
/// The pool type of an erasure-coded pool (osd_types.h, `TYPE_ERASURE`).
const ERASURE_CODED: u64 = 3;

/// A step that creates or configures one Ceph component.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Adds Proxmox VE firewall rules for these networks.
    Firewall(Vec<Network>),
    /// Installs the Ceph packages.
    Install,
    /// Creates the cluster's ceph.conf.
    Init,
    /// Restores a daemon that the node had before it was reinstalled, such as `osd.2`.
    Restore(String),
    /// Creates or starts a daemon.
    Service(Service),
    /// Creates OSDs on a disk.
    Osd(DesiredOsd, Disk),
    /// Creates a pool.
    Pool(DesiredPool),
    /// Changes the settings of an existing pool.
    Settings(String, Vec<(&'static str, String)>),
    /// Adds the storage for a pool.
    Storage(String),
    /// Creates a CephFS.
    Filesystem(String),
    /// Adds the storage for a CephFS.
    FilesystemStorage(String),
}

impl Step {
    /// Returns the name of the step, as it appears in the journal and the result.
    pub fn name(&self) -> String {
        match self {
            Self::Firewall(networks) => {
                let names: Vec<String> = networks.iter().map(Network::to_string).collect();
                format!("let Ceph through Proxmox VE's firewall in {}", names.join(", "))
            }
            Self::Install => "install Ceph's packages".to_owned(),
            Self::Init => "write ceph.conf".to_owned(),
            Self::Restore(daemon) => format!("bring {daemon} back"),
            Self::Service(service) => format!("make a {}", service.display_name()),
            Self::Osd(osd, _) => format!("make an OSD of {}", osd.device),
            Self::Pool(pool) => format!("make pool {}", pool.name),
            Self::Settings(pool, changes) => {
                let names: Vec<String> =
                    changes.iter().map(|(key, value)| format!("{key} {value}")).collect();
                format!("set {} of pool {pool}", names.join(", "))
            }
            Self::Storage(pool) => format!("add storage {pool}"),
            Self::Filesystem(name) => format!("make CephFS {name}"),
            Self::FilesystemStorage(name) => format!("add storage {name} of CephFS"),
        }
    }
}

pub(super) type Stage = fn(&Node, &Request) -> anyhow::Result<Vec<Step>>;
/// The stages in the order in which they run. The steps of each stage depend on the outcome of the earlier stages.
pub(super) const STAGES: [Stage; 7] =
    [ports, packages, configuration, daemons_to_restore, daemons, osds, pools];

/// Returns all steps that are needed in the current state.
pub fn pending_steps(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    let mut steps = Vec::new();
    for stage in STAGES {
        steps.extend(stage(node, request)?);
    }
    Ok(steps)
}

fn ports(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    if request.services.is_empty() && request.osds.is_empty() {
        return Ok(Vec::new());
    }
    let network_lists = match conf(node)? {
        Some(conf) => [conf.public_network, conf.cluster_network],
        None => {
            [&request.network, &request.cluster_network].map(|network| network.clone().unwrap_or_default())
        }
    };
    let networks = Network::parse_list(&network_lists.join(","))?;
    Ok(if firewall::needs_update(node, &networks)? { vec![Step::Firewall(networks)] } else { Vec::new() })
}

fn packages(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    let is_needed = request.repository.is_some() && !installed(node)?.1.is_empty();
    Ok(if is_needed { vec![Step::Install] } else { Vec::new() })
}

fn configuration(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    // A second `pveceph init` would change the network while daemons are using it.
    let is_needed = request.network.is_some() && conf(node)?.is_none();
    Ok(if is_needed { vec![Step::Init] } else { Vec::new() })
}

fn daemons_to_restore(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    if !request.reinstalled {
        return Ok(Vec::new());
    }
    Ok(super::reinstall::missing_daemons(node, &request.own)?
        .daemons
        .into_iter()
        .map(Step::Restore)
        .collect())
}

fn daemons(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    if request.services.is_empty() {
        return Ok(Vec::new());
    }
    let local_daemons = ceph::local_daemons(node)?;
    // If Ceph does not respond, rely on the daemon directories alone.
    let status =
        if conf(node)?.is_some_and(|conf| !conf.monitors.is_empty()) { status(node).ok() } else { None };
    let is_up = |service: Service| {
        let is_present = ceph::daemon_id(&local_daemons, service.short_name(), &request.own).is_some();
        is_present && status.as_ref().is_none_or(|status| has_daemon(status, service, &request.own))
    };
    Ok(request
        .services
        .iter()
        .filter(|service| !is_up(**service))
        .map(|service| Step::Service(*service))
        .collect())
}

fn osds(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    if request.osds.is_empty() {
        return Ok(Vec::new());
    }
    let all_disks = disks::list(node, &request.own, LIST_TIMEOUT)?;
    let ceph_status = match conf(node)? {
        None => Some(Status::default()),
        // If Ceph does not respond, any OSD found on a disk may belong to this cluster.
        Some(_) => status(node).ok(),
    };
    let mut steps = Vec::new();
    for osd in &request.osds {
        let disk = plan::find(&all_disks, osd, ceph_status.as_ref(), &request.own, true)?;
        steps.extend(disk.map(|disk| Step::Osd(osd.clone(), disk.clone())));
    }
    Ok(steps)
}

pub(super) fn pools(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    if request.pools.is_empty() && request.filesystem.is_none() {
        return Ok(Vec::new());
    }
    // There are no pools or file systems to query until the first monitor exists.
    let has_monitors = conf(node)?.is_some_and(|conf| !conf.monitors.is_empty());
    let ceph_json = |args: &[&str]| if has_monitors { ceph_json(node, args) } else { Ok(json!([])) };
    let (pools, mut steps) = (ceph_json(&["osd", "pool", "ls", "detail"])?, Vec::new());
    let storage_config = observe::storage_list(node)?;
    let monitors = ceph::monitors(node)?;
    let local_ceph = LocalCeph { monitors: &monitors };
    let ensure_free = |name: &str, is_own: bool| {
        let remedy = "choose another name for the pool or file system";
        anyhow::ensure!(
            is_own || storage_config.get(name).is_none(),
            "another storage is already named {name}: {remedy}"
        );
        Ok(())
    };
    for requested in &request.pools {
        let existing =
            pools.as_array().into_iter().flatten().find(|pool| pool["pool_name"] == requested.name.as_str());
        if has_monitors && requested.size == Some(1) {
            ensure_single_replica_allowed(node, &requested.name, existing)?;
        }
        let Some(pool) = existing else {
            ensure_free(
                &requested.name,
                !requested.storage || local_ceph.has_pool(&storage_config, &requested.name),
            )?;
            steps.push(Step::Pool(requested.clone()));
            continue;
        };
        let changes = changed_settings(node, requested, pool)?;
        if !changes.is_empty() {
            steps.push(Step::Settings(requested.name.clone(), changes));
        }
        // An erasure-coded pool is accessed through another pool, and the storage is defined on that other pool (Ceph
        // manual, "Erasure code", `--data-pool`).
        let can_have_storage = pool["type"] != ERASURE_CODED;
        if requested.storage && can_have_storage && !local_ceph.has_pool(&storage_config, &requested.name) {
            steps.push(Step::Storage(requested.name.clone()));
        }
    }
    if let Some(name) = &request.filesystem {
        let existing = ceph_json(&["fs", "ls"])?;
        if !existing.as_array().into_iter().flatten().any(|filesystem| filesystem["name"] == name.as_str()) {
            ensure_free(name, local_ceph.has_filesystem(&storage_config, name))?;
            steps.push(Step::Filesystem(name.clone()));
        } else if !local_ceph.has_filesystem(&storage_config, name) {
            // Proxmox VE adds the storage last, and skips it if the metadata server is slow to start.
            steps.push(Step::FilesystemStorage(name.clone()));
        }
    }
    Ok(steps)
}

/// Fails if Ceph would refuse to reduce a pool to one replica. A new pool starts with the default size.
fn ensure_single_replica_allowed(node: &Node, name: &str, existing: Option<&Value>) -> anyhow::Result<()> {
    let has_single_replica = match existing {
        Some(pool) => pool["size"] == 1,
        None => ceph::conf(node)?.default_pool_size() == Some(1),
    };
    ensure!(
        has_single_replica
            || ceph_output(node, &["config", "get", "mon", "mon_allow_pool_size_one"])?.stdout.trim()
                == "true",
        "pool {name} would have a single replica, so one disk failure would destroy it: use a size of 2 or more. To \
         accept this risk, run \"ceph config set mon mon_allow_pool_size_one true\" on a node, then run this again"
    );
    Ok(())
}

/// Returns the settings of a pool that differ from the requested ones. The number of placement groups is only an
/// initial value and is not compared.
fn changed_settings(
    node: &Node,
    requested: &DesiredPool,
    pool: &Value,
) -> anyhow::Result<Vec<(&'static str, String)>> {
    let mut changes = Vec::new();
    for (key, value) in [("size", requested.size), ("min_size", requested.min_size)] {
        if let Some(value) = value.filter(|value| pool[key].as_u64() != Some(u64::from(*value))) {
            changes.push((key, value.to_string()));
        }
    }
    if let Some(mode) = requested.autoscale.as_ref().filter(|mode| pool["pg_autoscale_mode"] != mode.as_str())
    {
        changes.push(("pg_autoscale_mode", mode.clone()));
    }
    if let Some(ratio) = requested.target_ratio {
        let existing = pool["options"]["target_size_ratio"].as_f64().unwrap_or(0.0);
        // Ceph stores the ratio with 32-bit precision.
        if (existing - ratio).abs() > 1e-4 {
            changes.push(("target_size_ratio", ratio.to_string()));
        }
    }
    if let Some(rule) = &requested.rule {
        let id = ceph_json(node, &["osd", "crush", "rule", "dump", rule])?["rule_id"].clone();
        if pool["crush_rule"] != id {
            changes.push(("crush_rule", rule.clone()));
        }
    }
    Ok(changes)
}
