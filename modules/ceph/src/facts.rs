//! Gathers facts about Ceph on this node and about the state of the Ceph cluster.

use std::collections::BTreeMap;
use std::time::Duration;

use formats::ceph::{CephFacts, GlobalConf, Status};
use formats::disk::Disk;
use formats::inventory::node_name;
use formats::package_version;
use host::Node;
use serde_json::{Value, json};
use tools::{ceph, disks, names, network, packages, time_sync};

use super::{LOCAL_CONF, ceph_json, config_keys, firewall, keys, osds};

/// The packages that a Ceph node needs (PVE/CLI/pveceph.pm, `install`). `ceph-common` is omitted because every Proxmox
/// VE node has it.
const PACKAGES: [&str; 5] = ["ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-volume"];

/// Gathers all Ceph facts. `timeout` applies to each command. Listing the disks involves reading from them.
pub fn gather(node: &Node, timeout: Duration) -> anyhow::Result<CephFacts> {
    let own_name = names::own_name(node)?;
    let (version, missing) = installed(node)?;
    let conf = conf(node)?;
    let status = conf.as_ref().filter(|conf| !conf.monitors.is_empty()).and_then(|_| status(node).ok());
    let disks = disks::list(node, &own_name, timeout)?;
    let unlisted = match &status {
        Some(status) => osds::unlisted(node, &stopped_without_disk(status, &own_name, &disks))?,
        None => Vec::new(),
    };
    let pools = if status.is_some() { osds::pools(node)? } else { Vec::new() };
    // The names of Ceph's internal pools start with a dot, as in `.mgr` and `.rgw.root`.
    let (internal_pools, pools): (Vec<_>, Vec<_>) =
        pools.into_iter().partition(|pool| pool.name.starts_with('.'));
    let replicas_across_nodes =
        |pool: osds::Pool| (pool.name, if pool.domain == "host" { pool.size } else { 0 });
    Ok(CephFacts {
        internal_replicas: internal_pools.into_iter().map(replicas_across_nodes).collect(),
        default_replicas: ceph::conf(node)?.default_pool_size(),
        has_foreign_conf: node.exists(LOCAL_CONF) && !node.files().is_symlink(LOCAL_CONF),
        staged_keys: keys::staged(node)?,
        pools: pools.iter().map(|pool| pool.name.clone()).collect(),
        replicas: pools
            .into_iter()
            .filter(|pool| pool.domain == "host")
            .map(|pool| (pool.name, pool.size))
            .collect(),
        version,
        missing_packages: missing,
        daemons: ceph::local_daemons(node)?,
        addresses: network::possible_addresses(node, timeout)?,
        clock_offset: time_sync::query(node, timeout)?
            .filter(|sync| sync.is_synchronised)
            .map(|sync| sync.offset.unwrap_or(0.0)),
        memory: memory(node)?,
        disks,
        unlisted_osds: unlisted,
        firewall_networks: firewall::allowed_sources(node)?,
        conf,
        status,
        node: own_name,
    })
}

/// Returns the OSDs of the node that are not running and are not on any disk that Proxmox VE lists.
fn stopped_without_disk(status: &Status, own_name: &str, disks: &[Disk]) -> Vec<u32> {
    let node_osds = status.osds.get(own_name).into_iter().flatten().copied();
    node_osds.filter(|id| !status.is_up(*id) && !disks.iter().any(|disk| disk.osds.contains(id))).collect()
}

/// Returns the installed version of the daemons and the names of the missing packages.
pub(super) fn installed(node: &Node) -> anyhow::Result<(Option<String>, Vec<String>)> {
    let versions = packages::versions(node, &PACKAGES)?;
    let missing = PACKAGES.iter().filter(|name| !versions.contains_key(**name));
    let version = versions.get("ceph-osd").map(|version| package_version::release(version).to_owned());
    Ok((version, missing.map(|name| (*name).to_owned()).collect()))
}

/// Reads the `[global]` section of the cluster's ceph.conf.
pub(super) fn conf(node: &Node) -> anyhow::Result<Option<GlobalConf>> {
    Ok(ceph::conf(node)?.global())
}

fn memory(node: &Node) -> anyhow::Result<u64> {
    let text = node.read("/proc/meminfo")?.unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib: Option<u64> = line.and_then(|rest| rest.split_whitespace().next()?.parse().ok());
    Ok(kib.unwrap_or(0) >> 10)
}

/// Queries which daemons each host runs and what state they are in.
pub fn status(node: &Node) -> anyhow::Result<Status> {
    let quorum = ceph_json(node, &["quorum_status"])?;
    let by_host = ceph_json(node, &["node", "ls"])?;
    let hosts = |kind: &str| -> Vec<String> {
        by_host[kind].as_object().into_iter().flatten().map(|(host, _)| node_name(host).to_owned()).collect()
    };
    let strings = |value: &Value| -> Vec<String> {
        value.as_array().into_iter().flatten().filter_map(|item| item.as_str().map(str::to_owned)).collect()
    };
    let osds_by_host: BTreeMap<String, Vec<u32>> = by_host["osd"]
        .as_object()
        .into_iter()
        .flatten()
        .map(|(host, ids)| {
            let ids = ids.as_array().into_iter().flatten();
            (node_name(host).to_owned(), ids.filter_map(|id| u32::try_from(id.as_u64()?).ok()).collect())
        })
        .collect();
    // A monitor keeps the name that it was created with, which may differ from the node name.
    let monitor_host = |name: String| {
        let mut monitors_by_host = by_host["mon"].as_object().into_iter().flatten();
        let host =
            monitors_by_host.find(|(_, ids)| ids.as_array().is_some_and(|ids| ids.contains(&json!(name))));
        host.map_or(name, |(host, _)| node_name(host).to_owned())
    };
    let records = config_keys::list(node)?;
    let all_osds = osds::list(node)?;
    let ids = |condition: fn(&osds::Osd) -> bool| {
        all_osds.iter().filter(|osd| condition(osd)).map(|osd| osd.id).collect()
    };
    let mut reserved_by_host = BTreeMap::<String, Vec<u32>>::new();
    for osd in all_osds.iter().filter(|osd| osd.is_destroyed) {
        reserved_by_host.entry(node_name(&osd.host).to_owned()).or_default().push(osd.id);
    }
    Ok(Status {
        destroyed_by_host: reserved_by_host,
        up_in: ids(|osd| osd.is_up && osd.is_in),
        destroyed: ids(|osd| osd.is_destroyed),
        up_out: ids(|osd| osd.is_up && !osd.is_in),
        replaced: records.replaced,
        removed: records.removed,
        encrypted: records.encrypted,
        // This value increases once every monitor runs the next release (MonMap.cc, `dump`).
        release: quorum["monmap"]["min_mon_release"].as_u64().and_then(|release| release.try_into().ok()),
        quorum: strings(&quorum["quorum_names"]).into_iter().map(monitor_host).collect(),
        monitors: hosts("mon"),
        managers: hosts("mgr"),
        metadata_servers: hosts("mds"),
        osds: osds_by_host,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn output_of_both_ceph_releases_is_parsed() {
        for release in fake::ceph::RELEASES {
            let (fake, _) = fake::ceph::member(release);
            let (status, map) = (status(&fake.node()).unwrap(), osds::Map::query(&fake.node()).unwrap());
            let all_nodes = ["pve1", "pve2", "pve3"].map(String::from).to_vec();
            assert_eq!(
                (status.release, &status.quorum, &status.managers),
                (Some(release), &all_nodes, &all_nodes)
            );
            assert_eq!((status.up_in.len(), status.metadata_servers.len()), (3, 2));
            assert!(map.osds.iter().all(|osd| status.osds[&osd.host] == [osd.id] && osd.weight > 0.0));
            let pools = map.pools.iter().filter(|pool| pool.size == 3 && pool.domain == "host");
            assert_eq!(
                (pools.count(), map.placement_problems(&[0]).len(), map.capacity_shortage(&[0])),
                (4, 4, None)
            );
            // The Proxmox VE API for Ceph returns different types since 9.1.18, so this code must not depend on it.
            assert!(fake.calls().iter().all(|line| line.starts_with("ceph ")));
        }
    }
}
