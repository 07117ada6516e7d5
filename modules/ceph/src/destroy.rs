//! Takes all of Ceph away, with its data: storages, file systems and pools, then everything of it on this node. Run on one node
//! after the other, until the last one has forgotten it.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::ensure;
use formats::ceph::Disk;
use formats::guest_config;
use formats::storages::LocalCeph;
use host::{Cmd, Node};
use operation::Run;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::guests::Kind;
use tools::{ceph, disks, mounts};

use super::did::Did;
use super::look::{conf, status};
use super::place::REALLY;
use super::{Service, ceph_json, firewall, keys, last_lines, leave, osds, pveceph, run_ceph};

const LISTS: Duration = Duration::from_secs(60);
const STORAGES: &str = "/etc/pve/storage.cfg";
/// By it a node makes OSDs; `pveceph` fetches it only where there is none, so the next Ceph's would not be taken.
const BOOTSTRAP: &str = "/var/lib/ceph/bootstrap-osd/ceph.keyring";
/// What `pveceph purge` may leave of the cluster's Ceph. Since pve-manager 9.1.12 it keeps its files, and ends with 0, where `mon_host`
/// spells the last monitor otherwise than its section does, as for IPv6 (PVE/Ceph/Tools.pm, `purge_all_ceph_files`). It does not know
/// the journal of the keys, with which the next Ceph could replace none.
const OF_CLUSTER: [&str; 7] = [
    keys::JOURNAL,
    BOOTSTRAP,
    "/etc/ceph/ceph.conf",
    "/etc/pve/ceph/ceph.client.crash.keyring",
    "/etc/pve/priv/ceph.mon.keyring",
    "/etc/pve/priv/ceph.client.admin.keyring",
    ceph::CONF,
];
/// The manager's own pool, which it makes again while it runs.
const OF_MANAGER: &str = ".mgr";

/// What is wanted.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// This node's name.
    pub own: String,
    /// Id of the Ceph that goes.
    pub fsid: String,
    /// Disks of its OSDs, which are empty afterwards.
    pub disks: Vec<String>,
    /// Whether the node only lets go of what is on it, as all do before the first one loses anything.
    pub only_lets_go: bool,
}

/// Whether there is anything of Ceph on this node.
pub fn is_there(node: &Node) -> anyhow::Result<bool> {
    Ok(conf(node)?.is_some() || !ceph::local_daemons(node)?.is_empty())
}

/// What prevents it.
pub fn faults(node: &Node, request: &Request) -> anyhow::Result<Vec<String>> {
    let mut faults = Vec::new();
    if let Some(conf) = conf(node)?.filter(|conf| conf.fsid != request.fsid) {
        faults.push(format!("[ceph-fsid] the Ceph of this cluster is {}, not {}", conf.fsid, request.fsid));
    }
    let (own, nodes) = (storages(node)?, node.pmxcfs().list("/etc/pve/nodes")?);
    // Pools of a Ceph that others have too are not this cluster's to destroy.
    let others = elsewhere(node, &nodes)?;
    if !others.is_empty() {
        faults.push(format!(
            "[ceph-nodes] this Ceph is also on {}, which are not in this cluster, and others may have their data there. \
             Remove lost nodes with pve_ceph_drain",
            others.join(", ")
        ));
    }
    let mut users = Vec::new();
    for host in nodes {
        for kind in [Kind::Qemu, Kind::Lxc] {
            let folder = format!("/etc/pve/nodes/{host}/{}", kind.directory());
            for file in node.pmxcfs().list(&folder)? {
                let config = node.pmxcfs().read(&format!("{folder}/{file}"))?.unwrap_or_default();
                if own.iter().any(|id| guest_config::uses_storage(&config, id)) {
                    users.push(file.trim_end_matches(".conf").to_owned());
                }
            }
        }
    }
    if !users.is_empty() {
        faults.push(format!(
            "[ceph-guests] guests have disks or images on {}, unused ones and those of snapshots included: {}. Move or delete them, or \
             remove the guests, first",
            own.join(", "),
            users.join(", ")
        ));
    }
    Ok(faults)
}

/// Hosts with monitors or OSDs that are no nodes of the cluster.
fn elsewhere(node: &Node, nodes: &[String]) -> anyhow::Result<Vec<String>> {
    if !ceph::is_used(node)? {
        return Ok(Vec::new());
    }
    // Where it does not answer, nothing of it can be destroyed either.
    let Ok(status) = status(node) else { return Ok(Vec::new()) };
    let hosts: BTreeSet<String> = status.monitors.into_iter().chain(status.osds.into_keys()).collect();
    Ok(hosts.into_iter().filter(|host| !nodes.contains(host)).collect())
}

/// Ids of the storages on this Ceph.
fn storages(node: &Node) -> anyhow::Result<Vec<String>> {
    let own = LocalCeph { monitors: &ceph::monitors(node)? };
    Ok(own.storages(&node.pmxcfs().read(STORAGES)?.unwrap_or_default()))
}

/// Disks of this node with OSDs.
pub fn disks_of(node: &Node, own: &str) -> anyhow::Result<Vec<String>> {
    let all = disks::list(node, own, LISTS)?;
    disks::ensure_unique_osd_ids(&all)?;
    // Those of databases are empty, too, when their OSDs are gone.
    let is_used = |disk: &Disk| !disk.osds.is_empty() || disk.databases > 0;
    Ok(all.into_iter().filter(is_used).map(|disk| disk.path).collect())
}

/// Does it.
pub(super) fn phases(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    let mut did = Did::default();
    for id in storages(run.node)? {
        did.step(run, format!("remove storage {id}"), |run| remove_storage(run, &id))?;
    }
    let mounted = mounts::ceph_mounts(run.node, &request.fsid, &ceph::monitors(run.node)?)?;
    if !mounted.is_empty() {
        did.step(run, format!("unmount {}", mounted.join(", ")), |run| {
            let held = mounts::unmount(run.node, mounted.iter().map(String::as_str)).join(", ");
            Ok(if held.is_empty() { held } else { format!("in use, and removed all the same: {held}") })
        })?;
    }
    if request.only_lets_go {
        return Ok(did.into_result());
    }
    let has_monitors = conf(run.node)?.is_some_and(|conf| !conf.monitors.is_empty());
    if has_monitors {
        for filesystem in named(&ceph_json(run.node, &["fs", "ls"])?, "name") {
            did.step(run, format!("remove CephFS {filesystem}"), |run| {
                remove_filesystem(run.node, &filesystem).map(|()| String::new())
            })?;
        }
        for pool in named(&ceph_json(run.node, &["osd", "pool", "ls", "detail"])?, "pool_name") {
            if pool != OF_MANAGER {
                did.step(run, format!("destroy pool {pool}"), |run| destroy_pool(run.node, &pool))?;
            }
        }
    }
    let here = ceph::local_daemons(run.node)?;
    for id in here.iter().filter_map(|daemon| daemon.strip_prefix("osd.")?.parse::<u32>().ok()) {
        did.step(run, format!("destroy osd.{id}"), |run| destroy_osd(run, &request.own, id))?;
    }
    // One whose disk has died has nothing here, and `pveceph purge` refuses as long as Ceph knows it.
    let left = if has_monitors { osds::list(run.node)? } else { Vec::new() };
    for osd in left.iter().filter(|osd| osd.host == request.own) {
        did.step(run, format!("forget osd.{}", osd.id), |run| {
            run_ceph(run.node, &["osd", "purge", &osd.id.to_string(), REALLY]).map(|()| String::new())
        })?;
    }
    let as_leaving = leave::Request { own: request.own.clone(), ..leave::Request::default() };
    for path in &request.disks {
        did.step(run, format!("empty {path}"), |run| leave::clear(run.node, &as_leaving, path))?;
    }
    for kind in [Service::Mds, Service::Mgr] {
        if let Some(id) = ceph::daemon_id(&here, kind.word(), &request.own) {
            did.step(run, format!("remove the {}", kind.title()), |run| destroy_daemon(run, kind, id))?;
        }
    }
    // Without a configuration, as where `pveceph purge` was cut off, there is only a folder.
    let monitor = ceph::daemon_id(&here, Service::Mon.word(), &request.own).filter(|_| has_monitors);
    // `mon_host` may have several addresses of one.
    let is_last = match monitor {
        Some(_) => named(&ceph_json(run.node, &["mon", "dump"])?["mons"], "name").len() == 1,
        None => false,
    };
    if is_last {
        let pools = named(&ceph_json(run.node, &["osd", "pool", "ls", "detail"])?, "pool_name");
        for pool in pools {
            did.step(run, format!("destroy pool {pool}"), |run| destroy_pool(run.node, &pool))?;
        }
    } else if let Some(id) = monitor {
        did.step(run, "remove the monitor".to_owned(), |run| destroy_daemon(run, Service::Mon, id))?;
    }
    let is_left = monitor.is_none() || ceph::local_daemons(run.node)?.is_empty();
    if is_left && ceph::is_used(run.node)? {
        // `pveceph purge` refuses as long as there is any pool, and the manager's own is there until the last monitor goes.
        did.step(run, "forget the keys of this node".to_owned(), |run| {
            run.node.remove(BOOTSTRAP)?;
            Ok(String::new())
        })?;
    } else {
        did.step(run, "forget Ceph".to_owned(), |run| purge(run, is_last))?;
    }
    Ok(did.into_result())
}

fn named(list: &Value, key: &str) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(|one| one[key].as_str().map(str::to_owned)).collect()
}

/// While a metadata server complains, as of its cache, Ceph asks back.
fn remove_filesystem(node: &Node, name: &str) -> anyhow::Result<()> {
    match run_ceph(node, &["fs", "fail", name]) {
        Err(error) if error.to_string().contains(REALLY) => run_ceph(node, &["fs", "fail", name, REALLY])?,
        done => done?,
    }
    run_ceph(node, &["fs", "rm", name, REALLY])
}

fn remove_storage(run: &Run<'_>, id: &str) -> anyhow::Result<String> {
    let output = run.node.run(&Cmd::new("pvesm", ["remove", id], LISTS))?;
    ensure!(!storages(run.node)?.iter().any(|left| left == id), "it is still there: {}", last_lines(&output));
    Ok(String::new())
}

fn destroy_pool(node: &Node, pool: &str) -> anyhow::Result<String> {
    run_ceph(node, &["osd", "pool", "rm", pool, pool, "--yes-i-really-really-mean-it"])?;
    Ok(String::new())
}

fn destroy_osd(run: &Run<'_>, own: &str, id: u32) -> anyhow::Result<String> {
    let number = id.to_string();
    // `pveceph` destroys only what the CRUSH map has below the node itself (PVE/API2/Ceph/OSD.pm, `osd_belongs_to_node`). No data moves any more.
    if osds::list(run.node)?.iter().any(|osd| osd.id == id && osd.host != own) {
        run_ceph(run.node, &["osd", "crush", "move", &format!("osd.{id}"), &format!("host={own}")])?;
    }
    run_ceph(run.node, &["osd", "out", &number])?;
    leave::stop(run, id)?;
    let output = pveceph(run, &["osd", "destroy", &number, "--cleanup", "1"])?;
    let left = ceph::local_daemons(run.node)?.contains(&format!("osd.{id}"));
    ensure!(!left, "it is still there: {}", last_lines(&output));
    Ok(String::new())
}

fn destroy_daemon(run: &Run<'_>, service: Service, id: &str) -> anyhow::Result<String> {
    let output = pveceph(run, &[service.word(), "destroy", id])?;
    let left = ceph::local_daemons(run.node)?.contains(&format!("{}.{id}", service.word()));
    ensure!(!left, "it is still there: {}", last_lines(&output));
    Ok(String::new())
}

fn purge(run: &mut Run<'_>, had_last_monitor: bool) -> anyhow::Result<String> {
    let output = pveceph(run, &["purge"])?;
    let left = ceph::local_daemons(run.node)?;
    ensure!(
        left.is_empty() && output.is_success(),
        "{} are still there: {}",
        left.join(", "),
        last_lines(&output)
    );
    if had_last_monitor {
        OF_CLUSTER.iter().try_for_each(|path| run.node.remove(path).map(drop))?;
    }
    firewall::close(run)?;
    Ok(String::new())
}
