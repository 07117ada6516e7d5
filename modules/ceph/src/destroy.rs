//! Destroys Ceph and its data: first the storages, file systems and pools, then every Ceph component on this node. The
//! operation runs on one node at a time, and the last node purges the cluster-wide configuration.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use formats::disk::Disk;
use formats::guest_config;
use formats::guest_file::GuestFile;
use formats::storages::{LocalCeph, monitor_address};
use host::{Cmd, Node};
use operation::Run;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tools::guests::Kind;
use tools::{ceph, disks, mounts, names};

use super::facts::{conf, status};
use super::reservation::CONFIRM_FLAG;
use super::step_log::StepLog;
use super::{Service, ceph_json, firewall, keys, last_lines, leave, osds, pveceph, run_ceph};

const LIST_TIMEOUT: Duration = Duration::from_secs(60);
/// The keyring that a node uses to create OSDs. `pveceph` fetches it only if it is missing, so a leftover keyring would
/// be used for the next Ceph cluster.
const BOOTSTRAP_KEYRING: &str = "/var/lib/ceph/bootstrap-osd/ceph.keyring";
/// The Ceph cluster files that `pveceph purge` may leave behind.
///
/// Since pve-manager 9.1.12, the command keeps these files, and still exits with 0, if the address of the last monitor
/// is written differently in `mon_host` and in the monitor's own section, as happens with IPv6 (PVE/Ceph/Tools.pm,
/// `purge_all_ceph_files`). The command never removes the key migration journal, which would prevent the next Ceph
/// cluster from replacing its keys.
const CLUSTER_FILES: [&str; 7] = [
    keys::JOURNAL,
    BOOTSTRAP_KEYRING,
    ceph::LOCAL_CONF,
    "/etc/pve/ceph/ceph.client.crash.keyring",
    "/etc/pve/priv/ceph.mon.keyring",
    "/etc/pve/priv/ceph.client.admin.keyring",
    ceph::CONF,
];
/// The manager's internal pool. A running manager recreates this pool if it is deleted.
const MANAGER_POOL: &str = ".mgr";

/// The parameters for destroying Ceph on a node.
#[derive(Clone, Debug, Default, Deserialize, Serialize, PartialEq, Eq)]
#[serde(default)]
pub struct Request {
    /// Cluster name.
    pub cluster_name: String,
    /// The name of this node.
    pub own: String,
    /// The ID of the Ceph cluster to destroy.
    pub fsid: String,
    /// The disks of this node's OSDs, which are wiped.
    pub disks: Vec<String>,
    /// Whether to stop after removing the storages and unmounting the file systems. All nodes do this before anything
    /// is destroyed on the first node.
    #[serde(rename = "only_lets_go")]
    pub detach_only: bool,
}

/// Returns whether this node has a Ceph configuration or any Ceph daemon.
pub fn is_set_up(node: &Node) -> anyhow::Result<bool> {
    Ok(conf(node)?.is_some() || !ceph::local_daemons(node)?.is_empty())
}

/// Returns the reasons why Ceph must not be destroyed, each prefixed with its check ID.
pub fn problems(node: &Node, request: &Request) -> anyhow::Result<Vec<String>> {
    let mut problems = Vec::new();
    if let Some(conf) = conf(node)?.filter(|conf| conf.fsid != request.fsid) {
        problems.push(format!(
            "[ceph-fsid] the fsid of this Ceph cluster is {}, not {}",
            conf.fsid, request.fsid
        ));
    }
    let (mut storage_ids, nodes) = (storages(node)?, node.pmxcfs().list("/etc/pve/nodes")?);
    let all_storages = observe::storage_list(node)?;
    let mount_points = all_storages.mounts(&storage_ids);
    let is_on_ceph = |path: String| mount_points.iter().any(|mount| Path::new(&path).starts_with(mount));
    let directories = all_storages.iter().filter(|storage| storage.kind == "dir");
    let directories = directories.filter(|storage| storage.path().is_some_and(is_on_ceph));
    storage_ids.extend(directories.map(|storage| storage.id.clone()));
    // If Ceph is shared with other hosts, this cluster must not destroy its pools.
    let external = external_hosts(node, &nodes)?;
    if !external.is_empty() {
        problems.push(format!(
            "[ceph-nodes] Ceph also runs on hosts outside this cluster ({}) and may store their data. If they are \
             lost nodes, remove them with pve_ceph_drain",
            external.join(", ")
        ));
    }
    let mut guests = Vec::new();
    for host in nodes {
        for kind in [Kind::Qemu, Kind::Lxc] {
            let directory = format!("/etc/pve/nodes/{host}/{}", kind.directory());
            for file in node.pmxcfs().list(&directory)? {
                let config = GuestFile::parse(
                    kind,
                    &node.pmxcfs().read(&format!("{directory}/{file}"))?.unwrap_or_default(),
                );
                if storage_ids.iter().any(|id| guest_config::uses_storage(&config, id))
                    || mount_points.iter().any(|mount| guest_config::uses_directory(&config, mount))
                {
                    guests.push(file.trim_end_matches(".conf").to_owned());
                }
            }
        }
    }
    if !guests.is_empty() {
        problems.push(format!(
            "[ceph-guests] these guests have disks, images or bind mounts on {}, including unused disks and snapshots: {}. Move \
             or delete those, or remove the guests first",
            storage_ids.join(", "),
            guests.join(", ")
        ));
    }
    for job in observe::backup_jobs(node)?.iter().filter(|job| job.is_enabled) {
        if let Some(storage) = job.storage.as_ref().filter(|id| storage_ids.contains(id)) {
            problems.push(format!(
                "[ceph-guests] the backup job {} writes to {storage}, whose backups would be destroyed. Copy those \
                 that you need, and disable the job or give it another storage",
                job.id
            ));
        }
    }
    Ok(problems)
}

/// Describes what destroying Ceph removes, for the preview.
pub fn describe(node: &Node, request: &Request) -> anyhow::Result<String> {
    let or_none = |items: &[String]| if items.is_empty() { "none".to_owned() } else { items.join(", ") };
    Ok(format!(
        "every pool and CephFS, with all data and backups on them\n\
         storages in /etc/pve/storage.cfg, with their keys in /etc/pve/priv/ceph and their permissions: {}\n\
         daemons, with their units and their directories in /var/lib/ceph: {}\n\
         disks that are wiped: {}\n\
         the collection's rules for Ceph in {}\n\
         {}\n\
         The Ceph packages, their package source and their logs are kept.\n",
        or_none(&storages(node)?),
        or_none(&ceph::local_daemons(node)?),
        or_none(&request.disks),
        tools::pve_firewall::PATH,
        CLUSTER_FILES.join(", ")
    ))
}

/// Returns the hosts that have monitors or OSDs but are not members of the cluster.
fn external_hosts(node: &Node, nodes: &[String]) -> anyhow::Result<Vec<String>> {
    if !ceph::is_used(node)? {
        return Ok(Vec::new());
    }
    // If Ceph does not respond, none of its data can be destroyed either.
    let Ok(status) = status(node) else { return Ok(Vec::new()) };
    let hosts: BTreeSet<String> = status.monitors.into_iter().chain(status.osds.into_keys()).collect();
    Ok(hosts.into_iter().filter(|host| !nodes.contains(host)).collect())
}

/// Returns the IDs of the storages backed by this Ceph cluster.
fn storages(node: &Node) -> anyhow::Result<Vec<String>> {
    let (storages, mut monitors) = (observe::storage_list(node)?, ceph::monitors(node)?);
    let addresses: Vec<_> = monitors.iter().filter_map(|entry| monitor_address(entry)).collect();
    // A storage may name the monitors instead of giving their addresses (PVE/Storage/RBDPlugin.pm, `monhost`).
    let hosts = storages.iter().flat_map(|storage| storage.list("monhost")).filter_map(monitor_address);
    for name in hosts.filter(|host| host.parse::<std::net::IpAddr>().is_err()) {
        if names::resolve(node, &name, LIST_TIMEOUT)?.iter().any(|address| addresses.contains(address)) {
            monitors.push(name);
        }
    }
    Ok(LocalCeph { monitors: &monitors }.storages(&storages))
}

/// Returns the mount points of this Ceph cluster, once its storages have been removed. A FUSE mount does not show its
/// cluster, so it is left out if a remaining storage uses it, or if fstab mounts it with another configuration file.
fn mount_points(node: &Node, fsid: &str) -> anyhow::Result<Vec<String>> {
    let (storages, fstab) = (observe::storage_list(node)?, node.read("/etc/fstab")?.unwrap_or_default());
    let external_lines = fstab.lines().filter(|line| line.contains("fuse.ceph") && line.contains("conf="));
    let mut external: Vec<_> = storages.iter().filter_map(|storage| storage.mount_point()).collect();
    external.extend(external_lines.filter_map(|line| line.split_whitespace().nth(1)).map(str::to_owned));
    let mut mounted = mounts::ceph_mounts(node, fsid, &ceph::monitors(node)?)?;
    mounted.retain(|path| !external.contains(path));
    Ok(mounted)
}

/// Returns the paths of this node's disks that hold OSDs or OSD databases.
pub fn osd_disks(node: &Node, own_name: &str) -> anyhow::Result<Vec<String>> {
    let all_disks = disks::list(node, own_name, LIST_TIMEOUT)?;
    disks::ensure_unique_osd_ids(&all_disks)?;
    // Database disks are also wiped once their OSDs are gone.
    let is_used = |disk: &Disk| !disk.osds.is_empty() || disk.databases > 0;
    Ok(all_disks.into_iter().filter(is_used).map(|disk| disk.path).collect())
}

/// Removes the storages, pools, OSDs and daemons, and purges Ceph from this node.
pub(super) fn execute(run: &mut Run<'_>, request: &Request) -> anyhow::Result<StepLog> {
    let mut log = StepLog::default();
    for id in storages(run.node)? {
        log.step(run, format!("remove storage {id}"), |run| remove_storage(run, &id))?;
    }
    let mounted = mount_points(run.node, &request.fsid)?;
    if !mounted.is_empty() {
        log.step(run, format!("unmount {}", mounted.join(", ")), |run| {
            let busy = mounts::unmount(run.node, mounted.iter().map(String::as_str)).join(", ");
            Ok(if busy.is_empty() { busy } else { format!("unmounted although still in use: {busy}") })
        })?;
    }
    if request.detach_only {
        return Ok(log);
    }
    let has_monitors = conf(run.node)?.is_some_and(|conf| !conf.monitors.is_empty());
    if has_monitors {
        for filesystem in field_values(&ceph_json(run.node, &["fs", "ls"])?, "name") {
            log.step(run, format!("remove CephFS {filesystem}"), |run| {
                remove_filesystem(run.node, &filesystem).map(|()| String::new())
            })?;
        }
        for pool in field_values(&ceph_json(run.node, &["osd", "pool", "ls", "detail"])?, "pool_name") {
            if pool != MANAGER_POOL {
                log.step(run, format!("destroy pool {pool}"), |run| destroy_pool(run.node, &pool))?;
            }
        }
    }
    let daemons = ceph::local_daemons(run.node)?;
    for id in daemons.iter().filter_map(|daemon| daemon.strip_prefix("osd.")?.parse::<u32>().ok()) {
        log.step(run, format!("destroy osd.{id}"), |run| destroy_osd(run, &request.own, id))?;
    }
    // An OSD whose disk has failed has no files on this node, but `pveceph purge` refuses to run while Ceph still lists
    // it.
    let remaining = if has_monitors { osds::list(run.node)? } else { Vec::new() };
    for osd in remaining.iter().filter(|osd| osd.host == request.own) {
        log.step(run, format!("forget osd.{}", osd.id), |run| {
            run_ceph(run.node, &["osd", "purge", &osd.id.to_string(), CONFIRM_FLAG]).map(|()| String::new())
        })?;
    }
    let leave_request = leave::Request { own: request.own.clone(), ..leave::Request::default() };
    for path in &request.disks {
        log.step(run, format!("empty {path}"), |run| leave::wipe_disk(run.node, &leave_request, path))?;
    }
    for kind in [Service::Mds, Service::Mgr] {
        if let Some(id) = ceph::daemon_id(&daemons, kind.short_name(), &request.own) {
            log.step(run, format!("remove the {}", kind.display_name()), |run| {
                destroy_daemon(run, kind, id)
            })?;
        }
    }
    // Without a configuration, for example after an interrupted `pveceph purge`, only the monitor's directory remains.
    let monitor = ceph::daemon_id(&daemons, Service::Mon.short_name(), &request.own).filter(|_| has_monitors);
    // Count the monitors in the monitor map, because `mon_host` may list several addresses for one monitor.
    let is_last_monitor = match monitor {
        Some(_) => field_values(&ceph_json(run.node, &["mon", "dump"])?["mons"], "name").len() == 1,
        None => false,
    };
    if is_last_monitor {
        let pools = field_values(&ceph_json(run.node, &["osd", "pool", "ls", "detail"])?, "pool_name");
        for pool in pools {
            log.step(run, format!("destroy pool {pool}"), |run| destroy_pool(run.node, &pool))?;
        }
    } else if let Some(id) = monitor {
        log.step(run, "remove the monitor".to_owned(), |run| destroy_daemon(run, Service::Mon, id))?;
    }
    let has_no_monitor = monitor.is_none() || ceph::local_daemons(run.node)?.is_empty();
    if has_no_monitor && ceph::is_used(run.node)? {
        // `pveceph purge` refuses to run while any pool exists, and the manager's pool remains until the last monitor
        // is removed.
        log.step(run, "forget the keys of this node".to_owned(), |run| {
            run.node.remove(BOOTSTRAP_KEYRING)?;
            Ok(String::new())
        })?;
    } else {
        log.step(run, "forget Ceph".to_owned(), |run| purge(run, is_last_monitor))?;
    }
    Ok(log)
}

fn field_values(list: &Value, key: &str) -> Vec<String> {
    list.as_array().into_iter().flatten().filter_map(|item| item[key].as_str().map(str::to_owned)).collect()
}

/// Removes a CephFS. Ceph requires a confirmation while a metadata server has a health warning, for example about its
/// cache.
fn remove_filesystem(node: &Node, name: &str) -> anyhow::Result<()> {
    match run_ceph(node, &["fs", "fail", name]) {
        Err(error) if error.to_string().contains(CONFIRM_FLAG) => {
            run_ceph(node, &["fs", "fail", name, CONFIRM_FLAG])?
        }
        result => result?,
    }
    run_ceph(node, &["fs", "rm", name, CONFIRM_FLAG])
}

fn remove_storage(run: &Run<'_>, id: &str) -> anyhow::Result<String> {
    let output = run.node.run(&Cmd::new("pvesm", ["remove", id], LIST_TIMEOUT))?;
    ensure!(
        !storages(run.node)?.iter().any(|remaining| remaining == id),
        "the storage still exists: {}",
        last_lines(&output)
    );
    Ok(String::new())
}

fn destroy_pool(node: &Node, pool: &str) -> anyhow::Result<String> {
    run_ceph(node, &["osd", "pool", "rm", pool, pool, "--yes-i-really-really-mean-it"])?;
    Ok(String::new())
}

fn destroy_osd(run: &Run<'_>, own_name: &str, id: u32) -> anyhow::Result<String> {
    let id_arg = id.to_string();
    // `pveceph` only destroys an OSD that is under the node itself in the CRUSH map (PVE/API2/Ceph/OSD.pm,
    // `osd_belongs_to_node`). Moving the OSD there causes no data movement at this point.
    if osds::list(run.node)?.iter().any(|osd| osd.id == id && osd.host != own_name) {
        run_ceph(run.node, &["osd", "crush", "move", &format!("osd.{id}"), &format!("host={own_name}")])?;
    }
    run_ceph(run.node, &["osd", "out", &id_arg])?;
    leave::stop_osd(run, id)?;
    let output = pveceph(run, &["osd", "destroy", &id_arg, "--cleanup", "1"])?;
    let still_exists = ceph::local_daemons(run.node)?.contains(&format!("osd.{id}"));
    ensure!(!still_exists, "the OSD still exists: {}", last_lines(&output));
    Ok(String::new())
}

fn destroy_daemon(run: &Run<'_>, service: Service, id: &str) -> anyhow::Result<String> {
    let output = pveceph(run, &[service.short_name(), "destroy", id])?;
    let still_exists = ceph::local_daemons(run.node)?.contains(&format!("{}.{id}", service.short_name()));
    ensure!(!still_exists, "the daemon still exists: {}", last_lines(&output));
    Ok(String::new())
}

fn purge(run: &mut Run<'_>, had_last_monitor: bool) -> anyhow::Result<String> {
    let output = pveceph(run, &["purge"])?;
    let remaining = ceph::local_daemons(run.node)?;
    ensure!(
        remaining.is_empty() && output.is_success(),
        "Ceph could not be purged (remaining daemons: {}): {}",
        remaining.join(", "),
        last_lines(&output)
    );
    if had_last_monitor {
        CLUSTER_FILES.iter().try_for_each(|path| run.node.remove(path).map(drop))?;
    }
    firewall::close(run)?;
    Ok(String::new())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuse_mounts_of_other_ceph_clusters_stay_mounted() {
        let (fake, _) = fake::ceph::member(20);
        fake.write("/etc/pve/storage.cfg", "cephfs: far\n\tmonhost 10.99.0.1\n\tfuse 1\n");
        fake.write("/etc/fstab", "none /srv/far fuse.ceph ceph.id=a,ceph.conf=/etc/ceph/far.conf 0 0\n");
        let mounts = ["/mnt/pve/own", "/mnt/pve/far", "/srv/far"]
            .map(|path| format!("ceph-fuse {path} fuse.ceph-fuse rw 0 0\n"));
        fake.write("/proc/mounts", mounts.concat());
        assert_eq!(mount_points(&fake.node(), "1").unwrap(), ["/mnt/pve/own"]);
    }
}
