//! Removes the shared storages from a node that leaves its cluster. The other nodes continue to use them, and without
//! shared locks the two sides would overwrite each other's disks. The cluster's own storage list is not changed.

use formats::encoding::{decode, encode};
use formats::etc_pve::{self, Subject};
use formats::storages;
use host::{FileMode, Node};
use tools::mounts::mounted;

/// Returns this node's storage.cfg before and after removing the given storages, or `None` if it does not change.
pub fn plan_edit(node: &Node, ids: &[String]) -> anyhow::Result<Option<(String, String)>> {
    let text = decode(&node.pmxcfs().read_bytes(storages::PATH)?.unwrap_or_default());
    let updated_text = storages::without(&text, ids);
    Ok((updated_text != text).then_some((text, updated_text)))
}

/// Returns the mount points of the given storages.
pub(super) fn mounts(node: &Node, ids: &[String]) -> anyhow::Result<Vec<String>> {
    mounted(node, observe::storage_list(node)?.mounts(ids))
}

/// Removes the given storages from this node's storage.cfg, along with their passwords and keys.
pub(super) fn remove(node: &Node, ids: &[String]) -> anyhow::Result<()> {
    if let Some((_, updated_text)) = plan_edit(node, ids)? {
        node.write(storages::PATH, &encode(&updated_text), FileMode::Public)?;
    }
    remove_secrets(node, ids)
}

/// Removes the passwords and keys of the given storages.
pub(super) fn remove_secrets(node: &Node, ids: &[impl AsRef<str>]) -> anyhow::Result<()> {
    let is_secret =
        |path: &&String| ids.iter().any(|id| etc_pve::owner(path, Subject::Storage) == Some(id.as_ref()));
    observe::etc_pve::files(node)?.iter().filter(is_secret).try_for_each(|path| node.remove(path).map(drop))
}
