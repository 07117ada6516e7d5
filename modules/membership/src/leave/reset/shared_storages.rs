//! The storages that a node shares with its cluster. They go from the node as it leaves the others, who go on with them: two sides
//! without common locks would overwrite each other's disks. The cluster's own list stays as it is.

use formats::storages;
use host::{FileMode, Node};
use tools::mounts::mounted;

pub(super) const LIST: &str = "/etc/pve/storage.cfg";
/// The names of their passwords and keys, without the id before the dot (PVE/Storage/{CIFS,PBS,RBD,CephFS}Plugin.pm).
const SECRETS: [(&str, &[&str]); 3] = [
    ("/etc/pve/priv/storage", &["pw", "enc", "master.pem"]),
    ("/etc/pve/priv/ceph", &["keyring", "secret"]),
    ("/etc/pve/priv", &["cred"]),
];

/// This node's list of storages before and after it has left without these; `None` where that is the same.
pub fn change(node: &Node, ids: &[String]) -> anyhow::Result<Option<(String, String)>> {
    let text = node.pmxcfs().read(LIST)?.unwrap_or_default();
    let kept = storages::without(&text, ids);
    Ok((!ids.is_empty() && kept != text).then_some((text, kept)))
}

/// Where they are mounted.
pub(super) fn mounts(node: &Node, ids: &[String]) -> anyhow::Result<Vec<String>> {
    let text = node.pmxcfs().read(LIST)?.unwrap_or_default();
    mounted(node, storages::mounts(&text, ids))
}

/// Removes them from this node's list, with their passwords and keys.
pub(super) fn forget(node: &Node, ids: &[String]) -> anyhow::Result<()> {
    if let Some((_, kept)) = change(node, ids)? {
        node.write(LIST, kept.as_bytes(), FileMode::Public)?;
    }
    for id in ids {
        for (dir, endings) in SECRETS {
            for ending in endings {
                node.remove(&format!("{dir}/{id}.{ending}"))?;
            }
        }
    }
    Ok(())
}
