//! The cluster's record of the members' root keys whose comment is not `root@NODE`, as on a node that was cloned or
//! renamed. Once such a node is lost or reinstalled, nothing else identifies its key.

use formats::root_keys;
use host::{FileMode, Node};
use tools::ssh_keys;

use crate::trust::revoked_keys::parse_record;

/// Path of the record. Each line holds the fingerprint of a key and the name of its node. The last line for a node has
/// its current key.
pub const RECORD_PATH: &str = "/etc/pve/priv/sddc-pve/member-keys";
/// The key that Proxmox VE authorises on every member (PVE/Cluster/Setup.pm, `ssh_merge_keys`).
pub(crate) const ROOT_KEY: &str = "/root/.ssh/id_rsa.pub";

/// The content of the record.
pub struct Record(String);

impl Record {
    /// Reads the record. A missing record is treated as empty.
    pub fn read(node: &Node) -> anyhow::Result<Self> {
        Ok(Self(node.pmxcfs().read(RECORD_PATH)?.unwrap_or_default()))
    }

    /// Returns the fingerprints of all keys that the node `name` has had, oldest first.
    pub fn keys_of(&self, name: &str) -> Vec<String> {
        let lines = parse_record(&self.0).filter(|(_, owner)| *owner == name);
        lines.map(|(fingerprint, _)| fingerprint.to_owned()).collect()
    }

    /// Returns the fingerprint of the current key of the node `name`.
    pub fn current_key_of(&self, name: &str) -> Option<String> {
        self.keys_of(name).pop()
    }
}

/// Returns the fingerprint of this node's root key if it has yet to be recorded. Once a node is in the record, all of
/// its later keys are recorded, so that the earlier ones no longer count as being in use.
pub(crate) fn unrecorded_key(node: &Node, own_name: &str) -> anyhow::Result<Option<String>> {
    let line = node.read(ROOT_KEY)?.unwrap_or_default();
    let Some(fingerprint) = root_keys::key_of(&line).and_then(ssh_keys::fingerprint_of) else {
        return Ok(None);
    };
    let is_identified = match Record::read(node)?.current_key_of(own_name) {
        Some(current) => current == fingerprint,
        None => {
            root_keys::comment_of(&line).and_then(|comment| comment.strip_prefix("root@")) == Some(own_name)
        }
    };
    Ok((!is_identified).then_some(fingerprint))
}

/// Records this node's root key if necessary. Call this on only one member at a time.
pub(crate) fn record_own_key(node: &Node, own_name: &str) -> anyhow::Result<()> {
    let Some(fingerprint) = unrecorded_key(node, own_name)? else { return Ok(()) };
    let Record(text) = Record::read(node)?;
    let separator = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    node.create_private_dir("/etc/pve/priv/sddc-pve")?;
    node.write(
        RECORD_PATH,
        format!("{text}{separator}{fingerprint} {own_name}\n").as_bytes(),
        FileMode::Private,
    )
    .map(drop)
}
