//! OSDs and pools as Ceph has them, and whether every copy finds a place without some of the OSDs.

use std::collections::BTreeSet;

use formats::inventory::node_name;
use host::Node;
use serde_json::Value;

use super::ceph_json;

/// What of all room may be taken before Ceph warns (`mon_osd_nearfull_ratio`).
const NEARLY_FULL: f64 = 0.85;
/// Devices that Proxmox VE lists, by how the kernel calls them.
const LISTED: [&str; 6] = ["sd", "hd", "vd", "xvd", "nvme", "cciss"];

/// All OSDs, without what is on them.
pub(super) fn list(node: &Node) -> anyhow::Result<Vec<Osd>> {
    Ok(osds(&ceph_json(node, &["osd", "tree"])?, &Value::Null))
}

/// All pools.
pub(super) fn pools(node: &Node) -> anyhow::Result<Vec<Pool>> {
    let pools = ceph_json(node, &["osd", "pool", "ls", "detail"])?;
    Ok(pools_of(&pools, &ceph_json(node, &["osd", "crush", "rule", "dump"])?))
}

/// Devices with the databases of these OSDs, where those are on others than the data: the disk, and what of it the OSD uses.
pub(super) fn databases(node: &Node, osds: &[u32]) -> anyhow::Result<Vec<Vec<String>>> {
    let metadata = ceph_json(node, &["osd", "metadata"])?;
    let is_one = |osd: &&Value| {
        let is_asked = osd["id"].as_u64().is_some_and(|id| osds.iter().any(|one| u64::from(*one) == id));
        is_asked && osd["bluefs_dedicated_db"] == "1"
    };
    let text = |osd: &Value, key: &str| osd[key].as_str().unwrap_or_default().to_owned();
    let devices = |osd: &Value| {
        let disks = text(osd, "bluefs_db_devices");
        let disks = disks.split(',').filter(|name| !name.is_empty()).map(|name| format!("/dev/{name}"));
        disks.chain([text(osd, "bluefs_db_dev_node")]).collect()
    };
    Ok(metadata.as_array().into_iter().flatten().filter(is_one).map(devices).collect())
}

/// Those of these OSDs whose disks Proxmox VE does not list, wherever they are (PVE/Diskmanage.pm, `get_disks`): on several devices, as by
/// multipath and RAID, over iSCSI, or of another kind. Ceph keeps what an OSD has reported about itself when it began.
pub(super) fn unlisted(node: &Node, osds: &[u32]) -> anyhow::Result<Vec<u32>> {
    if osds.is_empty() {
        return Ok(Vec::new());
    }
    let metadata = ceph_json(node, &["osd", "metadata"])?;
    let is_listed = |id: &u32| {
        let osd = metadata.as_array().into_iter().flatten().find(|osd| osd["id"] == *id);
        let text = |key: &str| osd.and_then(|osd| osd[key].as_str()).unwrap_or_default();
        let device = text("bluestore_bdev_devices");
        let is_known = LISTED.iter().any(|kind| device.starts_with(kind)) && !device.contains(',');
        is_known
            && !text("device_paths")
                .split(',')
                .any(|path| path.starts_with(device) && path.contains("-iscsi-"))
    };
    Ok(osds.iter().copied().filter(|id| !is_listed(id)).collect())
}

/// All OSDs and pools.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Map {
    /// OSDs, also those that were destroyed and keep their place.
    pub osds: Vec<Osd>,
    /// Pools.
    pub pools: Vec<Pool>,
}

/// An OSD.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Osd {
    /// Its number.
    pub id: u32,
    /// The node, or whatever else it is below in the CRUSH map.
    pub host: String,
    /// Device class.
    pub class: String,
    /// Its weight in the CRUSH map.
    pub weight: f64,
    /// Whether its daemon runs.
    pub is_up: bool,
    /// Whether data is put on it.
    pub is_in: bool,
    /// Only its place is left, for a disk to come.
    pub is_destroyed: bool,
    total: u64,
    used: u64,
}

/// A pool.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Pool {
    /// Its name.
    pub name: String,
    /// Copies, or parts, of each object.
    pub size: usize,
    /// What no two of them may share: `host` or `osd`, in most maps.
    pub domain: String,
    /// The one class of devices that it uses.
    pub class: Option<String>,
}

impl Pool {
    fn takes(&self, osd: &Osd) -> bool {
        self.class.as_ref().is_none_or(|class| *class == osd.class)
    }
}

impl Map {
    /// Asks Ceph.
    pub fn look(node: &Node) -> anyhow::Result<Self> {
        let tree = ceph_json(node, &["osd", "tree"])?;
        let used = ceph_json(node, &["osd", "df"])?;
        Ok(Self { osds: osds(&tree, &used), pools: pools(node)? })
    }

    /// An OSD by its number.
    pub fn osd(&self, id: u32) -> Option<&Osd> {
        self.osds.iter().find(|osd| osd.id == id)
    }

    fn staying(&self, leaving: &[u32]) -> impl Iterator<Item = &Osd> {
        self.osds.iter().filter(move |osd| osd.is_up && osd.is_in && !leaving.contains(&osd.id))
    }

    /// Places for the copies of a pool, each of which must be somewhere else; `None` for racks and the like: Ceph itself says later whether the
    /// data has found its place.
    fn places<'m>(pool: &Pool, osds: impl Iterator<Item = &'m Osd>) -> Option<(usize, &'static str)> {
        let usable = osds.filter(|osd| pool.takes(osd));
        match pool.domain.as_str() {
            "osd" => Some((usable.count(), "OSDs")),
            "host" => Some((usable.map(|osd| osd.host.as_str()).collect::<BTreeSet<_>>().len(), "nodes")),
            _ => None,
        }
    }

    /// Nodes on which a pool would have OSDs without these.
    fn hosts(&self, pool: &Pool, leaving: &[u32]) -> BTreeSet<&str> {
        self.staying(leaving).filter(|osd| pool.takes(osd)).map(|osd| osd.host.as_str()).collect()
    }

    /// Pools whose copies would not all have a place without these OSDs. One that has too few with them as well loses none.
    pub fn homeless(&self, leaving: &[u32]) -> Vec<String> {
        let mut found = Vec::new();
        for pool in &self.pools {
            let Some((left, what)) = Self::places(pool, self.staying(leaving)) else { continue };
            let leavers = self.osds.iter().filter(|osd| leaving.contains(&osd.id));
            let now = Self::places(pool, self.staying(leaving).chain(leavers)).map_or(0, |(now, _)| now);
            if left < pool.size && left < now {
                found.push(format!(
                    "pool {} needs {} copies on different {what}, and {left} would be left",
                    pool.name, pool.size
                ));
            }
        }
        found
    }

    /// Whether the other OSDs have no room for what is on these: all that a pool may use, or those of a node where each node must have
    /// a copy.
    pub fn shortage(&self, leaving: &[u32]) -> Option<String> {
        let describe = |used: u64, room: u64, whose: &str| {
            (used as f64 > room as f64 * NEARLY_FULL).then(|| {
                format!(
                    "{} GiB are in use, and the other OSDs{whose} have {} GiB in all",
                    used >> 20,
                    room >> 20
                )
            })
        };
        for pool in &self.pools {
            let usable: Vec<&Osd> = self.osds.iter().filter(|osd| pool.takes(osd)).collect();
            let sums = |is_its: &dyn Fn(&Osd) -> bool| {
                let used: u64 = usable.iter().filter(|osd| is_its(osd)).map(|osd| osd.used).sum();
                let staying = self.staying(leaving).filter(|osd| pool.takes(osd) && is_its(osd));
                (used, staying.map(|osd| osd.total).sum::<u64>())
            };
            let (used, room) = sums(&|_| true);
            if let Some(text) = describe(used, room, "") {
                return Some(text);
            }
            let hosts = self.hosts(pool, leaving);
            if pool.domain != "host" || hosts.len() > pool.size {
                continue;
            }
            let loses =
                |host: &&&str| usable.iter().any(|osd| osd.host == ***host && leaving.contains(&osd.id));
            for host in hosts.iter().filter(loses) {
                let (used, room) = sums(&|osd| osd.host == *host);
                if let Some(text) = describe(used, room, &format!(" of {host}")) {
                    return Some(text);
                }
            }
        }
        None
    }
}

fn osds(tree: &Value, used: &Value) -> Vec<Osd> {
    let nodes: Vec<&Value> = tree["nodes"].as_array().into_iter().flatten().collect();
    let parent = |id: &Value| {
        nodes.iter().find(|node| node["children"].as_array().is_some_and(|children| children.contains(id)))
    };
    let used = |id: &Value, key: &str| {
        let mut lines = used["nodes"].as_array().into_iter().flatten();
        lines.find(|line| line["id"] == *id).and_then(|line| line[key].as_u64()).unwrap_or(0)
    };
    let osd = |node: &&&Value| {
        let id = &node["id"];
        let mut above = parent(id);
        while let Some(next) =
            above.filter(|node| node["type"] != "host").and_then(|node| parent(&node["id"]))
        {
            above = Some(next);
        }
        let host = above.or_else(|| parent(id)).and_then(|node| node["name"].as_str()).unwrap_or_default();
        Some(Osd {
            id: u32::try_from(id.as_u64()?).ok()?,
            host: node_name(host).to_owned(),
            class: node["device_class"].as_str().unwrap_or_default().to_owned(),
            weight: node["crush_weight"].as_f64().unwrap_or(0.0),
            is_up: node["status"] == "up",
            is_in: node["reweight"].as_f64().is_some_and(|weight| weight > 0.0),
            is_destroyed: node["status"] == "destroyed",
            total: used(id, "kb"),
            used: used(id, "kb_used"),
        })
    };
    nodes.iter().filter(|node| node["type"] == "osd").filter_map(|node| osd(&node)).collect()
}

fn pools_of(pools: &Value, rules: &Value) -> Vec<Pool> {
    let steps = |id: &Value| {
        let rule = rules.as_array().into_iter().flatten().find(|rule| rule["rule_id"] == *id);
        rule.and_then(|rule| rule["steps"].as_array()).into_iter().flatten()
    };
    // `default~ssd` is what of `default` has the class `ssd`.
    let class = |id: &Value| {
        let root = steps(id).find_map(|step| step["item_name"].as_str())?;
        root.split_once('~').map(|(_, class)| class.to_owned())
    };
    let domain = |id: &Value| {
        let steps = steps(id);
        let mut kinds = steps.filter(|step| step["op"].as_str().is_some_and(|op| op.starts_with("choose")));
        kinds.next_back().and_then(|step| step["type"].as_str()).unwrap_or_default().to_owned()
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

    /// As many nodes as there are numbers, with so many OSDs each of 8 GiB.
    fn map(counts: &[u32], size: u64, used: u64) -> Map {
        let (mut nodes, mut usage, mut id, mut hosts) = (Vec::new(), Vec::new(), 0u32, Vec::new());
        for (number, count) in counts.iter().enumerate() {
            let own: Vec<u32> = (id..id + count).collect();
            let bucket = -2 - i64::try_from(number).unwrap();
            hosts.push(bucket);
            nodes.push(
                json!({"id": bucket, "name": format!("pve{}", number + 1), "type": "host", "children": own}),
            );
            for osd in &own {
                nodes.push(json!({"id": osd, "type": "osd", "status": "up", "reweight": 1, "crush_weight": 0.0078, "device_class": "hdd"}));
                usage.push(json!({"id": osd, "kb": 8 << 20, "kb_used": used}));
            }
            id += count;
        }
        nodes.insert(0, json!({"id": -1, "name": "default", "type": "root", "children": hosts}));
        let pools = json!([{"pool_name": "vm", "size": size, "crush_rule": 0}]);
        let rules = json!([{"rule_id": 0, "steps": [{"op": "take"}, {"op": "chooseleaf_firstn", "type": "host"}, {"op": "emit"}]}]);
        Map {
            osds: osds(&json!({"nodes": nodes}), &json!({"nodes": usage})),
            pools: pools_of(&pools, &rules),
        }
    }

    #[test]
    fn copies_need_as_many_nodes_as_the_pool_wants() {
        let three = map(&[2, 1, 1], 3, 0);
        assert_eq!((three.osds[2].host.as_str(), three.osds[2].class.as_str()), ("pve2", "hdd"));
        assert!(three.homeless(&[0]).is_empty(), "the other OSD of the node takes them");
        assert_eq!(three.homeless(&[2]), ["pool vm needs 3 copies on different nodes, and 2 would be left"]);
        assert!(map(&[1, 1, 1, 1], 3, 0).homeless(&[3]).is_empty());
        assert!(map(&[1, 1, 1], 2, 0).homeless(&[0]).is_empty());
        // Two nodes and three copies: the third has no place, whatever goes.
        assert!(map(&[2, 1], 3, 0).homeless(&[0]).is_empty());
        assert_eq!(map(&[2, 1], 3, 0).homeless(&[2]).len(), 1);
    }

    #[test]
    fn a_disk_that_is_not_listed_is_not_gone() {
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
    fn data_needs_room_on_the_others() {
        assert_eq!(map(&[1, 1, 1, 1], 3, 5 << 20).shortage(&[3]), None);
        let message = map(&[1, 1, 1, 1], 3, 6 << 20).shortage(&[3]).unwrap();
        assert_eq!(message, "24 GiB are in use, and the other OSDs have 24 GiB in all");
    }

    #[test]
    fn where_each_node_has_a_copy_the_room_of_the_node_counts() {
        // Two OSDs on each of three nodes, 4.5 of 8 GiB used: in all there is room for one less, on the node there is not.
        let full = map(&[2, 2, 2], 3, 9 << 19);
        let message = full.shortage(&[0]).unwrap();
        assert_eq!(message, "9 GiB are in use, and the other OSDs of pve1 have 8 GiB in all");
        assert_eq!(map(&[2, 2, 2, 2], 3, 9 << 19).shortage(&[0]), None);
        assert_eq!(map(&[2, 2, 2], 3, 3 << 20).shortage(&[0]), None);
    }

    #[test]
    fn a_pool_of_one_class_has_only_the_devices_of_that_class() {
        let mut map = map(&[2, 2, 2, 1], 3, 0);
        for id in [0, 2, 4] {
            map.osds[id].class = "ssd".to_owned();
        }
        assert!(map.homeless(&[0]).is_empty());
        let rules = json!([{"rule_id": 1, "steps": [{"op": "take", "item_name": "default~ssd"}, {"op": "chooseleaf_firstn", "type": "host"}]}]);
        map.pools = pools_of(&json!([{"pool_name": "fast", "size": 3, "crush_rule": 1}]), &rules);
        assert_eq!(map.homeless(&[0]), ["pool fast needs 3 copies on different nodes, and 2 would be left"]);
        assert!(map.homeless(&[1]).is_empty());
    }

    #[test]
    fn one_that_is_below_a_host_by_another_bucket_is_of_the_host() {
        let tree = json!({"nodes": [
            {"id": -1, "type": "root", "name": "default", "children": [-2]}, {"id": -2, "type": "host", "name": "pve1", "children": [-3]},
            {"id": -3, "type": "chassis", "name": "shelf", "children": [0]}, {"id": 0, "type": "osd", "status": "destroyed", "reweight": 0}
        ]});
        let osds = osds(&tree, &Value::Null);
        assert_eq!((osds[0].host.as_str(), osds[0].is_destroyed, osds[0].is_in), ("pve1", true, false));
    }
}
