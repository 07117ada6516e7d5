//! Removes the shared storages from a node that leaves its cluster. The other nodes continue to use them, and without
//! shared locks the two sides would overwrite each other's disks. The cluster's own storage list is not changed.

use formats::storages;
use host::{FileMode, Node};
use tools::mounts::mounted;

pub(super) const STORAGE_CFG: &str = "/etc/pve/storage.cfg";
/// The directories and file extensions of storage passwords and keys. Each file is named after its storage ID
/// (PVE/Storage/{CIFS,PBS,RBD,CephFS}Plugin.pm).
const SECRETS: [(&str, &[&str]); 3] = [
    ("/etc/pve/priv/storage", &["pw", "enc", "master.pem"]),
    ("/etc/pve/priv/ceph", &["keyring", "secret"]),
    ("/etc/pve/priv", &["cred"]),
];

/// Returns this node's storage.cfg before and after removing the given storages, or `None` if it does not change.
pub fn plan_edit(node: &Node, ids: &[String]) -> anyhow::Result<Option<(String, String)>> {
    let text = node.pmxcfs().read(STORAGE_CFG)?.unwrap_or_default();
    let updated_text = storages::without(&text, ids);
    Ok((!ids.is_empty() && updated_text != text).then_some((text, updated_text)))
}

/// Returns the mount points of the given storages.
pub(super) fn mounts(node: &Node, ids: &[String]) -> anyhow::Result<Vec<String>> {
    let text = node.pmxcfs().read(STORAGE_CFG)?.unwrap_or_default();
    mounted(node, storages::mounts(&text, ids))
}

/// Removes the given storages from this node's storage.cfg, along with their passwords and keys.
pub(super) fn remove(node: &Node, ids: &[String]) -> anyhow::Result<()> {
    if let Some((_, updated_text)) = plan_edit(node, ids)? {
        node.write(STORAGE_CFG, updated_text.as_bytes(), FileMode::Public)?;
    }
    for id in ids {
        for (dir, extensions) in SECRETS {
            for extension in extensions {
                node.remove(&format!("{dir}/{id}.{extension}"))?;
            }
        }
    }
    Ok(())
}
