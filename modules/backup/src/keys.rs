//! Finds the root SSH keys of a member's previous installation. Proxmox VE only ever adds keys to the shared file, so
//! anyone with the old boot disk would otherwise keep root access to every member.

use formats::root_keys;
use host::Node;
use tools::root_access;

/// Returns root's public keys on this node, in base64. One of them may be the controller's key.
pub fn local_public_keys(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut keys = Vec::new();
    for name in node.list("/root/.ssh")?.iter().filter(|name| name.ends_with(".pub")) {
        let text = node.read(&format!("/root/.ssh/{name}"))?.unwrap_or_default();
        keys.extend(root_keys::effective_lines(&text).iter().map(|line| line.key.to_owned()));
    }
    Ok(keys)
}

/// Returns the keys that this node authorises under the names of the given members, except for the members' current
/// keys.
pub fn stale_keys(node: &Node, names: &[String], current_keys: &[String]) -> anyhow::Result<Vec<String>> {
    let (files, mut keys) = (root_access::key_files(node, &[])?, Vec::new());
    for name in names {
        keys.extend(files.keys_of_node(node, name)?.into_iter().filter(|key| !current_keys.contains(key)));
    }
    Ok(keys)
}
