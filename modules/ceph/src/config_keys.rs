//! Keeps records for later runs in Ceph's config-key store.
//!
//! One type of record identifies an OSD whose replacement has been created. Once both OSDs exist, nothing else shows
//! which of them is to be removed. The other type lists permanently removed nodes and OSDs, so that their names can be
//! distinguished from mistyped ones.

use host::Node;
use serde_json::Value;

use super::{ceph_json, run_ceph};

const REPLACED_PREFIX: &str = "sddc_pve/succeeded/osd.";
const REMOVED_PREFIX: &str = "sddc_pve/gone/";
/// The prefix of disk encryption keys. Each encrypted OSD has one, `dm-crypt/osd/UUID/luks`, until it is destroyed
/// (KVMonitor.cc, `do_osd_new`).
const DISK_KEY_PREFIX: &str = "dm-crypt/osd/";

/// The records found in the store.
pub(super) struct Records {
    /// The IDs of the OSDs that have a replacement.
    pub replaced: Vec<u32>,
    /// The names of permanently removed nodes and OSDs.
    pub removed: Vec<String>,
    /// The number of encrypted OSDs.
    pub encrypted: usize,
}

/// Records that an OSD is to be removed once its data has moved to the replacement OSD. Called before the replacement
/// is created.
pub(super) fn mark_replaced(node: &Node, id: u32) -> anyhow::Result<()> {
    run_ceph(node, &["config-key", "set", &format!("{REPLACED_PREFIX}{id}"), "there"])
}

/// Deletes the replacement record of an OSD that has been removed.
pub(super) fn unmark_replaced(node: &Node, id: u32) -> anyhow::Result<()> {
    run_ceph(node, &["config-key", "rm", &format!("{REPLACED_PREFIX}{id}")])
}

/// Records that a node or an OSD has been removed permanently.
pub(super) fn mark_removed(node: &Node, name: &str) -> anyhow::Result<()> {
    run_ceph(node, &["config-key", "set", &format!("{REMOVED_PREFIX}{name}"), "gone"])
}

/// Reads all records.
pub(super) fn list(node: &Node) -> anyhow::Result<Records> {
    let keys = ceph_json(node, &["config-key", "ls"])?;
    let keys = || keys.as_array().into_iter().flatten().filter_map(Value::as_str);
    Ok(Records {
        replaced: keys().filter_map(|key| key.strip_prefix(REPLACED_PREFIX)?.parse().ok()).collect(),
        removed: keys().filter_map(|key| key.strip_prefix(REMOVED_PREFIX).map(str::to_owned)).collect(),
        encrypted: keys().filter(|key| key.starts_with(DISK_KEY_PREFIX) && key.ends_with("/luks")).count(),
    })
}
