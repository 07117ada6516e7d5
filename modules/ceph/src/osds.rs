//! Reads the OSDs and pools from Ceph, and checks whether every replica of the data can still be stored after some OSDs
//! are removed.

use std::collections::BTreeSet;

use formats::inventory::node_name;
use host::Node;
use serde_json::Value;

use super::ceph_json;

/// The fraction of the capacity that can be used before Ceph warns (`mon_osd_nearfull_ratio`).
const NEARFULL_RATIO: f64 = 0.85;
/// The kernel name prefixes of the devices that Proxmox VE lists.
const LISTED_DEVICE_PREFIXES: [&str; 6] = ["sd", "hd", "vd", "xvd", "nvme", "cciss"];

/// Returns all OSDs, without their usage figures.
pub(super) fn list(node: &Node) -> anyhow::Result<Vec<Osd>> {
    Ok(parse_osds(&ceph_json(node, &["osd", "tree"])?, &Value::Null))
}

/// Returns all pools.
pub(super) fn pools(node: &Node) -> anyhow::Result<Vec<Pool>> {
    let pools = ceph_json(node, &["osd", "pool", "ls", "detail"])?;
    Ok(parse_pools(&pools, &ceph_json(node, &["osd", "crush", "rule", "dump"])?))
}

/// Returns the database devices of each given OSD that has a separate database: the underlying disks and the volume
/// that the OSD uses.
pub(super) fn databases(node: &Node, osds: &[u32]) -> anyhow::Result<Vec<Vec<String>>> {
    let metadata = ceph_json(node, &["osd", "metadata"])?;
    let has_separate_database = |osd: &&Value| {
        let is_requested = osd["id"]
            .as_u64()
            .is_some_and(|id| osds.iter().any(|requested_id| u64::from(*requested_id) == id));
        is_requested && osd["bluefs_dedicated_db"] == "1"
    };
    let field = |osd: &Value, key: &str| osd[key].as_str().unwrap_or_default().to_owned();
    let devices = |osd: &Value| {
        let disks = field(osd, "bluefs_db_devices");
        let disks = disks.split(',').filter(|name| !name.is_empty()).map(|name| format!("/dev/{name}"));
        disks.chain([field(osd, "bluefs_db_dev_node")]).collect()
    };
    Ok(metadata.as_array().into_iter().flatten().filter(has_separate_database).map(devices).collect())
}

/// Returns the subset of the given OSDs whose disks Proxmox VE never lists, even if the disks are present
/// (PVE/Diskmanage.pm, `get_disks`).
///
/// These are OSDs on several devices (multipath or RAID), on iSCSI, or on another type of device. The information comes
/// from the metadata that each OSD reported to Ceph when it started.
pub(super) fn unlisted(node: &Node, osds: &[u32]) -> anyhow::Result<Vec<u32>> {
    if osds.is_empty() {
        return Ok(Vec::new());
    }
    let metadata = ceph_json(node, &["osd", "metadata"])?;
    let is_listed = |id: &u32| {
        let osd = metadata.as_array().into_iter().flatten().find(|osd| osd["id"] == *id);
        let field = |key: &str| osd.and_then(|osd| osd[key].as_str()).unwrap_or_default();
        let device = field("bluestore_bdev_devices");
        let has_listed_type =
            LISTED_DEVICE_PREFIXES.iter().any(|prefix| device.starts_with(prefix)) && !device.contains(',');
        has_listed_type
            && !field("device_paths")
                .split(',')
                .any(|path| path.starts_with(device) && path.contains("-iscsi-"))
    };
    Ok(osds.iter().copied().filter(|id| !is_listed(id)).collect())
}

/// All OSDs and pools.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Map {
    /// The OSDs, including destroyed ones whose IDs are still reserved.
    pub osds: Vec<Osd>,
    /// The pools, including Ceph's internal ones.
    pub pools: Vec<Pool>,
}

/// An OSD and its state in the CRUSH map.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Osd {
    /// The OSD ID.
    pub id: u32,
    /// The node that the OSD is under in the CRUSH map, or another bucket if it is not under a node.
    pub host: String,
    /// Device class.
    pub class: String,
    /// The weight in the CRUSH map.
    pub weight: f64,
    /// Whether the daemon is running.
    pub is_up: bool,
    /// Whether Ceph places data on the OSD.
    pub is_in: bool,
    /// Whether the OSD was destroyed and only its ID is reserved for a replacement disk.
    pub is_destroyed: bool,
    total_kib: u64,
    used_kib: u64,
}

/// A pool and its placement requirements.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pool {
    /// The pool name.
    pub name: String,
    /// The number of replicas or erasure-coded chunks of each object.
    pub size: usize,
    /// The failure domain, which no two replicas may share. Usually `host` or `osd`.
    pub domain: String,
    /// The device class that the pool is restricted to, if any.
    pub class: Option<String>,
}

impl Pool {
    fn can_use(&self, osd: &Osd) -> bool {
        self.class.as_ref().is_none_or(|class| *class == osd.class)
    }
}

impl Map {
    /// Queries Ceph for its OSDs, their usage and its pools.
    pub fn query(node: &Node) -> anyhow::Result<Self> {
        let tree = ceph_json(node, &["osd", "tree"])?;
        let usage = ceph_json(node, &["osd", "df"])?;
        Ok(Self { osds: parse_osds(&tree, &usage), pools: pools(node)? })
    }

    /// Returns the OSD with the given ID.
    pub fn osd(&self, id: u32) -> Option<&Osd> {
        self.osds.iter().find(|osd| osd.id == id)
    }

    fn remaining(&self, leaving: &[u32]) -> impl Iterator<Item = &Osd> {
        self.osds.iter().filter(move |osd| osd.is_up && osd.is_in && !leaving.contains(&osd.id))
    }

    /// Counts the failure domains that the OSDs provide for a pool, and returns the count together with the plural noun
    /// for messages. Returns `None` for other domain types such as racks. For those, Ceph itself reports later whether
    /// the data could be placed.
    fn failure_domains<'m>(
        pool: &Pool,
        osds: impl Iterator<Item = &'m Osd>,
    ) -> Option<(usize, &'static str)> {
        let usable = osds.filter(|osd| pool.can_use(osd));
        match pool.domain.as_str() {
            "osd" => Some((usable.count(), "OSDs")),
            "host" => Some((usable.map(|osd| osd.host.as_str()).collect::<BTreeSet<_>>().len(), "nodes")),
            _ => None,
        }
    }

    /// Returns the nodes on which a pool still has usable OSDs after the given ones are removed.
    fn hosts(&self, pool: &Pool, leaving: &[u32]) -> BTreeSet<&str> {
        self.remaining(leaving).filter(|osd| pool.can_use(osd)).map(|osd| osd.host.as_str()).collect()
    }

    /// Describes each pool that could not place all its replicas without the given OSDs. A pool that already has too
    /// few failure domains is reported only if it would lose another one.
    pub fn placement_problems(&self, leaving: &[u32]) -> Vec<String> {
        let mut problems = Vec::new();
        for pool in &self.pools {
            let Some((after, domain_noun)) = Self::failure_domains(pool, self.remaining(leaving)) else {
                continue;
            };
            let removed = self.osds.iter().filter(|osd| leaving.contains(&osd.id));
            let before = Self::failure_domains(pool, self.remaining(leaving).chain(removed))
                .map_or(0, |(before, _)| before);
            if after < pool.size && after < before {
                problems.push(format!(
                    "pool {} needs {} replicas on different {domain_noun}, but only {after} would remain",
                    pool.name, pool.size
                ));
            }
        }
        problems
    }

    /// Describes the shortage if the remaining OSDs lack the capacity for the data of the OSDs being removed. Checks
    /// the total of all OSDs that a pool can use and, if every node must hold a replica, the total on each affected
    /// node.
    pub fn capacity_shortage(&self, leaving: &[u32]) -> Option<String> {
        let describe = |used: u64, capacity: u64, scope: &str| {
            (used as f64 > capacity as f64 * NEARFULL_RATIO).then(|| {
                format!(
                    "{} GiB are in use, but the remaining OSDs{scope} have a total capacity of only {} GiB",
                    used >> 20,
                    capacity >> 20
                )
            })
        };
        for pool in &self.pools {
            let usable: Vec<&Osd> = self.osds.iter().filter(|osd| pool.can_use(osd)).collect();
            let used_and_capacity = |in_scope: &dyn Fn(&Osd) -> bool| {
                let used: u64 = usable.iter().filter(|osd| in_scope(osd)).map(|osd| osd.used_kib).sum();
                let remaining = self.remaining(leaving).filter(|osd| pool.can_use(osd) && in_scope(osd));
                (used, remaining.map(|osd| osd.total_kib).sum::<u64>())
            };
            let (used, capacity) = used_and_capacity(&|_| true);
            if let Some(text) = describe(used, capacity, "") {
                return Some(text);
            }
            let hosts = self.hosts(pool, leaving);
            if pool.domain != "host" || hosts.len() > pool.size {
                continue;
            }
            let is_affected =
                |host: &&&str| usable.iter().any(|osd| osd.host == ***host && leaving.contains(&osd.id));
            for host in hosts.iter().filter(is_affected) {
                let (used, capacity) = used_and_capacity(&|osd| osd.host == *host);
                if let Some(text) = describe(used, capacity, &format!(" on {host}")) {
                    return Some(text);
                }
            }
        }
        None
    }
}

fn parse_osds(tree: &Value, usage: &Value) -> Vec<Osd> {
    let nodes: Vec<&Value> = tree["nodes"].as_array().into_iter().flatten().collect();
    let parent = |id: &Value| {
        nodes.iter().find(|node| node["children"].as_array().is_some_and(|children| children.contains(id)))
    };
    let usage_field = |id: &Value, key: &str| {
        let mut rows = usage["nodes"].as_array().into_iter().flatten();
        rows.find(|row| row["id"] == *id).and_then(|row| row[key].as_u64()).unwrap_or(0)
    };
    let osd = |node: &&&Value| {
        let id = &node["id"];
        let mut ancestor = parent(id);
        while let Some(next) =
            ancestor.filter(|node| node["type"] != "host").and_then(|node| parent(&node["id"]))
        {
            ancestor = Some(next);
        }
        let host = ancestor.or_else(|| parent(id)).and_then(|node| node["name"].as_str()).unwrap_or_default();
        Some(Osd {
            id: u32::try_from(id.as_u64()?).ok()?,
            host: node_name(host).to_owned(),
            class: node["device_class"].as_str().unwrap_or_default().to_owned(),
            weight: node["crush_weight"].as_f64().unwrap_or(0.0),
            is_up: node["status"] == "up",
            is_in: node["reweight"].as_f64().is_some_and(|weight| weight > 0.0),
            is_destroyed: node["status"] == "destroyed",
            total_kib: usage_field(id, "kb"),
            used_kib: usage_field(id, "kb_used"),
        })
    };
    nodes.iter().filter(|node| node["type"] == "osd").filter_map(|node| osd(&node)).collect()
}

fn parse_pools(pools: &Value, rules: &Value) -> Vec<Pool> {
    let steps = |id: &Value| {
        let rule = rules.as_array().into_iter().flatten().find(|rule| rule["rule_id"] == *id);
        rule.and_then(|rule| rule["steps"].as_array()).into_iter().flatten()
    };
    // `default~ssd` is the part of the `default` bucket that has the class `ssd`.
    let class = |id: &Value| {
        let root = steps(id).find_map(|step| step["item_name"].as_str())?;
        root.split_once('~').map(|(_, class)| class.to_owned())
    };
    let domain = |id: &Value| {
        let steps = steps(id);
        let mut choose_steps =
            steps.filter(|step| step["op"].as_str().is_some_and(|op| op.starts_with("choose")));
        choose_steps.next_back().and_then(|step| step["type"].as_str()).unwrap_or_default().to_owned()
    };
    let pool = |pool: &Value| Pool {
        name: pool["pool_name"].as_str().unwrap_or_default().to_owned(),
        size: pool["size"].as_u64().and_then(|size| usize::try_from(size).ok()).unwrap_or(0),
        domain: domain(&pool["crush_rule"]),
        class: class(&pool["crush_rule"]),
    };
    pools.as_array().into_iter().flatten().map(pool).collect()
}

#[cfg(test)]
mod tests {
    use fake::Fake;
    use serde_json::json;

    use super::*;

    /// Builds a map with one node per entry of `counts`, each with that number of 8 GiB OSDs.
    fn map(counts: &[u32], size: u64, used: u64) -> Map {
        let (mut nodes, mut usage, mut id, mut hosts) = (Vec::new(), Vec::new(), 0u32, Vec::new());
        for (index, count) in counts.iter().enumerate() {
            let host_osds: Vec<u32> = (id..id + count).collect();
            let bucket = -2 - i64::try_from(index).unwrap();
            hosts.push(bucket);
            nodes.push(
                json!({"id": bucket, "name": format!("pve{}", index + 1), "type": "host", "children": host_osds}),
            );
            for osd in &host_osds {
                nodes.push(json!({"id": osd, "type": "osd", "status": "up", "reweight": 1, "crush_weight": 0.0078, "device_class": "hdd"}));
                usage.push(json!({"id": osd, "kb": 8 << 20, "kb_used": used}));
            }
            id += count;
        }
        nodes.insert(0, json!({"id": -1, "name": "default", "type": "root", "children": hosts}));
        let pools = json!([{"pool_name": "vm", "size": size, "crush_rule": 0}]);
        let rules = json!([{"rule_id": 0, "steps": [{"op": "take"}, {"op": "chooseleaf_firstn", "type": "host"}, {"op": "emit"}]}]);
        Map {
            osds: parse_osds(&json!({"nodes": nodes}), &json!({"nodes": usage})),
            pools: parse_pools(&pools, &rules),
        }
    }

    #[test]
    fn pool_needs_as_many_nodes_as_it_has_replicas() {
        let three_nodes = map(&[2, 1, 1], 3, 0);
        assert_eq!((three_nodes.osds[2].host.as_str(), three_nodes.osds[2].class.as_str()), ("pve2", "hdd"));
        assert!(
            three_nodes.placement_problems(&[0]).is_empty(),
            "the other OSD on the same node can store the replicas"
        );
        assert_eq!(
            three_nodes.placement_problems(&[2]),
            ["pool vm needs 3 replicas on different nodes, but only 2 would remain"]
        );
        assert!(map(&[1, 1, 1, 1], 3, 0).placement_problems(&[3]).is_empty());
        assert!(map(&[1, 1, 1], 2, 0).placement_problems(&[0]).is_empty());
        // With two nodes and three replicas, the third replica cannot be placed whichever OSD is removed.
        assert!(map(&[2, 1], 3, 0).placement_problems(&[0]).is_empty());
        assert_eq!(map(&[2, 1], 3, 0).placement_problems(&[2]).len(), 1);
    }

    #[test]
    fn disks_that_proxmox_ve_never_lists_are_recognised() {
        let fake = Fake::standalone("pve1", "10.88.0.11");
        let metadata = r#"[{"id":0,"bluestore_bdev_devices":"sdb","device_paths":"nvme0n1=/dev/disk/by-path/a,sdb=/dev/disk/by-path/pci-0-ata-2"},
            {"id":1,"bluestore_bdev_devices":"sdc,sdd"},{"id":2,"bluestore_bdev_devices":"md127"},
            {"id":3,"bluestore_bdev_devices":"sde","device_paths":"sde=/dev/disk/by-path/ip-10.0.0.1:3260-iscsi-iqn.x-lun-0"}]"#;
        fake.answer(
            "ceph --conf /etc/pve/ceph.conf --connect-timeout 55 osd metadata --format json",
            0,
            metadata,
        );
        assert_eq!(unlisted(&fake.node(), &[0, 1, 2, 3, 4]).unwrap(), [1, 2, 3, 4]);
        assert!(unlisted(&fake.node(), &[]).unwrap().is_empty());
    }

    #[test]
    fn remaining_osds_must_have_capacity_for_the_data() {
        assert_eq!(map(&[1, 1, 1, 1], 3, 5 << 20).capacity_shortage(&[3]), None);
        let message = map(&[1, 1, 1, 1], 3, 6 << 20).capacity_shortage(&[3]).unwrap();
        assert_eq!(message, "24 GiB are in use, but the remaining OSDs have a total capacity of only 24 GiB");
    }

    #[test]
    fn capacity_is_checked_per_node_if_every_node_holds_a_replica() {
        // Three nodes have two OSDs each, with 4.5 of 8 GiB used. The cluster as a whole can spare one OSD, but a
        // single node cannot.
        let full = map(&[2, 2, 2], 3, 9 << 19);
        let message = full.capacity_shortage(&[0]).unwrap();
        assert_eq!(
            message,
            "9 GiB are in use, but the remaining OSDs on pve1 have a total capacity of only 8 GiB"
        );
        assert_eq!(map(&[2, 2, 2, 2], 3, 9 << 19).capacity_shortage(&[0]), None);
        assert_eq!(map(&[2, 2, 2], 3, 3 << 20).capacity_shortage(&[0]), None);
    }

    #[test]
    fn pool_with_a_device_class_counts_only_osds_of_that_class() {
        let mut map = map(&[2, 2, 2, 1], 3, 0);
        for id in [0, 2, 4] {
            map.osds[id].class = "ssd".to_owned();
        }
        assert!(map.placement_problems(&[0]).is_empty());
        let rules = json!([{"rule_id": 1, "steps": [{"op": "take", "item_name": "default~ssd"}, {"op": "chooseleaf_firstn", "type": "host"}]}]);
        map.pools = parse_pools(&json!([{"pool_name": "fast", "size": 3, "crush_rule": 1}]), &rules);
        assert_eq!(
            map.placement_problems(&[0]),
            ["pool fast needs 3 replicas on different nodes, but only 2 would remain"]
        );
        assert!(map.placement_problems(&[1]).is_empty());
    }

    #[test]
    fn osd_in_a_nested_bucket_belongs_to_the_enclosing_host() {
        let tree = json!({"nodes": [
            {"id": -1, "type": "root", "name": "default", "children": [-2]}, {"id": -2, "type": "host", "name": "pve1", "children": [-3]},
            {"id": -3, "type": "chassis", "name": "shelf", "children": [0]}, {"id": 0, "type": "osd", "status": "destroyed", "reweight": 0}
        ]});
        let osds = parse_osds(&tree, &Value::Null);
        assert_eq!((osds[0].host.as_str(), osds[0].is_destroyed, osds[0].is_in), ("pve1", true, false));
    }
}
