//! What lets a node use its cluster's Ceph. It goes as the node leaves the others, who go on with that Ceph: two sides without common locks
//! would overwrite each other's disks.

use formats::storages::LocalCeph;
use host::{FileMode, Node};
use tools::ceph;
use tools::mounts::mounted;

use super::shared_storages::LIST;

const ADMIN: &str = "/etc/pve/priv/ceph.client.admin.keyring";
/// Of the administrator, as `pveceph init` leaves it; and of who makes OSDs.
const OWN_KEYS: [&str; 2] =
    ["/etc/ceph/ceph.client.admin.keyring", "/var/lib/ceph/bootstrap-osd/ceph.keyring"];
/// All in /etc/pve but the keys of storages.
const FILES: [&str; 4] = [
    ADMIN,
    "/etc/pve/priv/ceph.mon.keyring",
    "/etc/pve/ceph/ceph.client.crash.keyring",
    "/etc/pve/ceph.conf",
];

/// Where its CephFS are mounted.
pub(super) fn mounts(node: &Node) -> anyhow::Result<Vec<String>> {
    let own = LocalCeph { monitors: &ceph::monitors(node)? };
    mounted(node, own.mounts(&node.read(LIST)?.unwrap_or_default()))
}

/// Removes it. The configuration goes last: cut off before, this is done once more.
pub(super) fn forget(node: &Node) -> anyhow::Result<()> {
    let text = node.read(LIST)?.unwrap_or_default();
    let monitors = ceph::monitors(node)?;
    let own = LocalCeph { monitors: &monitors };
    for id in own.storages(&text) {
        for ending in ["keyring", "secret"] {
            node.remove(&format!("/etc/pve/priv/ceph/{id}.{ending}"))?;
        }
    }
    let kept = own.without(&text);
    if kept != text {
        node.write(LIST, kept.as_bytes(), FileMode::Public)?;
    }
    // Below /etc/ceph there may be the key of another Ceph.
    let admin = node.read(ADMIN)?;
    let [copy, bootstrap] = OWN_KEYS;
    if admin.is_some() && node.read(copy)? == admin {
        node.remove(copy)?;
    }
    node.remove(bootstrap)?;
    FILES.into_iter().try_for_each(|path| node.remove(path).map(drop))
}
