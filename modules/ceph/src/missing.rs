//! What a node lacks of the Ceph that is wanted, as steps. Reads only; `apply` takes the steps.

use std::time::Duration;

use formats::ceph::{Disk, Status, DesiredOsd, DesiredPool};
use formats::network::Network;
use formats::storages::LocalCeph;
use host::Node;
use serde_json::{Value, json};
use tools::{ceph, disks};

use super::look::{conf, installed, status};
use super::{Request, Service, ceph_json, firewall, plan};

pub(super) const LISTS: Duration = Duration::from_secs(60);
/// The type of a pool (osd_types.h, `TYPE_ERASURE`).
const ERASURE_CODED: u64 = 3;

/// Something that is missing.
#[derive(Clone, Debug, PartialEq)]
pub enum Step {
    /// Rules of Proxmox VE's firewall.
    Firewall(Vec<Network>),
    /// Packages.
    Install,
    /// The configuration of the cluster.
    Init,
    /// A daemon that the node had before it was reinstalled, as in `osd.2`.
    Former(String),
    /// A daemon.
    Service(Service),
    /// OSDs on a disk.
    Osd(DesiredOsd, Disk),
    /// A pool.
    Pool(DesiredPool),
    /// Settings of a pool that is there.
    Settings(String, Vec<(&'static str, String)>),
    /// The storage of a pool.
    Storage(String),
    /// A CephFS.
    Filesystem(String),
    /// The storage of a CephFS.
    FilesStorage(String),
}

impl Step {
    /// In words.
    pub fn line(&self) -> String {
        match self {
            Self::Firewall(networks) => {
                let names: Vec<String> = networks.iter().map(Network::to_string).collect();
                format!("let Ceph through Proxmox VE's firewall in {}", names.join(", "))
            }
            Self::Install => "install Ceph's packages".to_owned(),
            Self::Init => "write ceph.conf".to_owned(),
            Self::Former(daemon) => format!("bring {daemon} back"),
            Self::Service(service) => format!("make a {}", service.title()),
            Self::Osd(osd, _) => format!("make an OSD of {}", osd.device),
            Self::Pool(pool) => format!("make pool {}", pool.name),
            Self::Settings(pool, changes) => {
                let names: Vec<String> =
                    changes.iter().map(|(key, value)| format!("{key} {value}")).collect();
                format!("set {} of pool {pool}", names.join(", "))
            }
            Self::Storage(pool) => format!("add storage {pool}"),
            Self::Filesystem(name) => format!("make CephFS {name}"),
            Self::FilesStorage(name) => format!("add storage {name} of CephFS"),
        }
    }
}

pub(super) type Stage = fn(&Node, &Request) -> anyhow::Result<Vec<Step>>;
/// What a later stage finds depends on the earlier ones.
pub(super) const STAGES: [Stage; 7] = [ports, packages, configuration, former, daemons, osds, pools];

/// Everything that is missing now.
pub fn due(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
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
    let texts = match conf(node)? {
        Some(conf) => [conf.public_network, conf.cluster_network],
        None => {
            [&request.network, &request.cluster_network].map(|network| network.clone().unwrap_or_default())
        }
    };
    let networks = Network::parse_list(&texts.join(","))?;
    Ok(if firewall::is_due(node, &networks)? { vec![Step::Firewall(networks)] } else { Vec::new() })
}

fn packages(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    let is_due = request.repository.is_some() && !installed(node)?.1.is_empty();
    Ok(if is_due { vec![Step::Install] } else { Vec::new() })
}

fn configuration(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    // A second `pveceph init` writes another network under the daemons that run.
    let is_due = request.network.is_some() && conf(node)?.is_none();
    Ok(if is_due { vec![Step::Init] } else { Vec::new() })
}

fn former(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    if !request.reinstalled {
        return Ok(Vec::new());
    }
    Ok(super::former::look(node, &request.own)?.daemons.into_iter().map(Step::Former).collect())
}

fn daemons(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    if request.services.is_empty() {
        return Ok(Vec::new());
    }
    let here = ceph::local_daemons(node)?;
    // Where Ceph does not answer, the directories count.
    let status =
        if conf(node)?.is_some_and(|conf| !conf.monitors.is_empty()) { status(node).ok() } else { None };
    let is_up = |service: Service| {
        let is_here = ceph::daemon_id(&here, service.word(), &request.own).is_some();
        is_here && status.as_ref().is_none_or(|status| has(status, service, &request.own))
    };
    Ok(request
        .services
        .iter()
        .filter(|service| !is_up(**service))
        .map(|service| Step::Service(*service))
        .collect())
}

pub(super) fn has(status: &Status, service: Service, own: &str) -> bool {
    let hosts = match service {
        Service::Mon => &status.quorum,
        Service::Mgr => &status.managers,
        Service::Mds => &status.metadata_servers,
    };
    hosts.iter().any(|host| host == own)
}

fn osds(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    if request.osds.is_empty() {
        return Ok(Vec::new());
    }
    let all = disks::list(node, &request.own, LISTS)?;
    let known = match conf(node)? {
        None => Some(Status::default()),
        // Where Ceph does not answer, it may know any.
        Some(_) => status(node).ok(),
    };
    let mut steps = Vec::new();
    for osd in &request.osds {
        let disk = plan::find(&all, osd, known.as_ref(), &request.own, true)?;
        steps.extend(disk.map(|disk| Step::Osd(osd.clone(), disk.clone())));
    }
    Ok(steps)
}

pub(super) fn pools(node: &Node, request: &Request) -> anyhow::Result<Vec<Step>> {
    if request.pools.is_empty() && request.filesystem.is_none() {
        return Ok(Vec::new());
    }
    // Before the first monitor there is none.
    let is_there = conf(node)?.is_some_and(|conf| !conf.monitors.is_empty());
    let ceph_json = |args: &[&str]| if is_there { ceph_json(node, args) } else { Ok(json!([])) };
    let (pools, mut steps) = (ceph_json(&["osd", "pool", "ls", "detail"])?, Vec::new());
    let storages = node.pmxcfs().read("/etc/pve/storage.cfg")?.unwrap_or_default();
    let monitors = ceph::monitors(node)?;
    let own = LocalCeph { monitors: &monitors };
    for wanted in &request.pools {
        let Some(pool) =
            pools.as_array().into_iter().flatten().find(|pool| pool["pool_name"] == wanted.name.as_str())
        else {
            steps.push(Step::Pool(wanted.clone()));
            continue;
        };
        let changes = differing(node, wanted, pool)?;
        if !changes.is_empty() {
            steps.push(Step::Settings(wanted.name.clone(), changes));
        }
        // One that is erasure-coded is used by way of another pool (Ceph's manual, "Erasure code", `--data-pool`), which has the storage.
        let can_have_storage = pool["type"] != ERASURE_CODED;
        if wanted.storage && can_have_storage && !own.has_pool(&storages, &wanted.name) {
            steps.push(Step::Storage(wanted.name.clone()));
        }
    }
    if let Some(name) = &request.filesystem {
        let there = ceph_json(&["fs", "ls"])?;
        if !there.as_array().into_iter().flatten().any(|one| one["name"] == name.as_str()) {
            steps.push(Step::Filesystem(name.clone()));
        } else if !own.has_filesystem(&storages, name) {
            // Proxmox VE adds it last, and not where the metadata server took its time.
            steps.push(Step::FilesStorage(name.clone()));
        }
    }
    Ok(steps)
}

/// Settings that a pool has not as it should. How many placement groups it began with is of no account later.
fn differing(node: &Node, wanted: &DesiredPool, pool: &Value) -> anyhow::Result<Vec<(&'static str, String)>> {
    let mut changes = Vec::new();
    for (key, value) in [("size", wanted.size), ("min_size", wanted.min_size)] {
        if let Some(value) = value.filter(|value| pool[key].as_u64() != Some(u64::from(*value))) {
            changes.push((key, value.to_string()));
        }
    }
    if let Some(mode) = wanted.autoscale.as_ref().filter(|mode| pool["pg_autoscale_mode"] != mode.as_str()) {
        changes.push(("pg_autoscale_mode", mode.clone()));
    }
    if let Some(ratio) = wanted.target_ratio {
        let there = pool["options"]["target_size_ratio"].as_f64().unwrap_or(0.0);
        // Ceph keeps it with 32 bits.
        if (there - ratio).abs() > 1e-4 {
            changes.push(("target_size_ratio", ratio.to_string()));
        }
    }
    if let Some(rule) = &wanted.rule {
        let id = ceph_json(node, &["osd", "crush", "rule", "dump", rule])?["rule_id"].clone();
        if pool["crush_rule"] != id {
            changes.push(("crush_rule", rule.clone()));
        }
    }
    Ok(changes)
}
