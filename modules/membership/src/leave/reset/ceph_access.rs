//! Removes a leaving node's access to the Ceph cluster. The other nodes continue to use it, and without shared
//! locks the two sides would overwrite each other's disks.

use formats::encoding::{decode, encode};
use formats::etc_pve::{self, Kind};
use formats::storages::{self, LocalCeph, Storages};
use host::{FileMode, Node};
use tools::ceph;
use tools::mounts::mounted;

use super::shared_storages::remove_secrets;

const ADMIN_KEYRING: &str = "/etc/pve/priv/ceph.client.admin.keyring";
/// The node's local keyrings: the copy of the admin keyring that `pveceph init` creates, and the keyring for creating
/// OSDs.
const LOCAL_KEYRINGS: [&str; 2] =
    ["/etc/ceph/ceph.client.admin.keyring", "/var/lib/ceph/bootstrap-osd/ceph.keyring"];

/// Returns the mount points of the cluster's CephFS storages.
pub(super) fn mounts(node: &Node) -> anyhow::Result<Vec<String>> {
    let local_ceph = LocalCeph { monitors: &ceph::monitors(node)? };
    let storages = Storages::parse(&node.read(storages::PATH)?.unwrap_or_default());
    mounted(node, storages.mounts(&local_ceph.storages(&storages)))
}

/// Removes the Ceph storages, keys and configuration. The configuration is removed last, so that an interrupted run can
/// be repeated.
pub(super) fn remove(node: &Node) -> anyhow::Result<()> {
    let text = decode(&node.read_bytes(storages::PATH)?.unwrap_or_default());
    let ids = LocalCeph { monitors: &ceph::monitors(node)? }.storages(&Storages::parse(&text));
    remove_secrets(node, &ids)?;
    if !ids.is_empty() {
        node.write(storages::PATH, &encode(&storages::without(&text, &ids)), FileMode::Public)?;
    }
    // The keyring in /etc/ceph may belong to a different Ceph cluster.
    let admin_keyring = node.read(ADMIN_KEYRING)?;
    let [local_admin_path, bootstrap_path] = LOCAL_KEYRINGS;
    if admin_keyring.is_some() && node.read(local_admin_path)? == admin_keyring {
        node.remove(local_admin_path)?;
    }
    node.remove(bootstrap_path)?;
    let mut files = observe::etc_pve::files(node)?;
    files.retain(|path| etc_pve::kind(path) == Some(Kind::Ceph));
    files.sort_by_key(|path| path == ceph::CONF);
    files.iter().try_for_each(|path| node.remove(path).map(drop))
}
