//! Removes a leaving node's access to the Ceph cluster. The other nodes continue to use it, and without shared
//! locks the two sides would overwrite each other's disks.

use formats::storages::LocalCeph;
use host::{FileMode, Node};
use tools::ceph;
use tools::mounts::mounted;

use super::shared_storages::STORAGE_CFG;

const ADMIN_KEYRING: &str = "/etc/pve/priv/ceph.client.admin.keyring";
/// The node's local keyrings: the copy of the admin keyring that `pveceph init` creates, and the keyring for creating
/// OSDs.
const LOCAL_KEYRINGS: [&str; 2] =
    ["/etc/ceph/ceph.client.admin.keyring", "/var/lib/ceph/bootstrap-osd/ceph.keyring"];
/// The Ceph files in /etc/pve, apart from the storage keys.
const FILES: [&str; 4] = [
    ADMIN_KEYRING,
    "/etc/pve/priv/ceph.mon.keyring",
    "/etc/pve/ceph/ceph.client.crash.keyring",
    "/etc/pve/ceph.conf",
];

/// Returns the mount points of the cluster's CephFS storages.
pub(super) fn mounts(node: &Node) -> anyhow::Result<Vec<String>> {
    let local_ceph = LocalCeph { monitors: &ceph::monitors(node)? };
    mounted(node, local_ceph.mounts(&node.read(STORAGE_CFG)?.unwrap_or_default()))
}

/// Removes the Ceph storages, keys and configuration. The configuration is removed last, so that an interrupted run can
/// be repeated.
pub(super) fn remove(node: &Node) -> anyhow::Result<()> {
    let text = node.read(STORAGE_CFG)?.unwrap_or_default();
    let monitors = ceph::monitors(node)?;
    let local_ceph = LocalCeph { monitors: &monitors };
    for id in local_ceph.storages(&text) {
        for extension in ["keyring", "secret"] {
            node.remove(&format!("/etc/pve/priv/ceph/{id}.{extension}"))?;
        }
    }
    let updated_text = local_ceph.without(&text);
    if updated_text != text {
        node.write(STORAGE_CFG, updated_text.as_bytes(), FileMode::Public)?;
    }
    // The keyring in /etc/ceph may belong to a different Ceph cluster.
    let admin_keyring = node.read(ADMIN_KEYRING)?;
    let [local_admin_path, bootstrap_path] = LOCAL_KEYRINGS;
    if admin_keyring.is_some() && node.read(local_admin_path)? == admin_keyring {
        node.remove(local_admin_path)?;
    }
    node.remove(bootstrap_path)?;
    FILES.into_iter().try_for_each(|path| node.remove(path).map(drop))
}
