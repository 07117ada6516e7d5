//! What Ceph's own store remembers for the next run: OSDs whose successors are in Ceph already, since once both are there nothing else shows
//! which one is to go; and what was taken away for good, to tell it from a name that was mistyped.

use host::Node;
use serde_json::Value;

use super::{ceph_json, run_ceph};

const SUCCEEDED: &str = "sddc_pve/succeeded/osd.";
const GONE: &str = "sddc_pve/gone/";
/// Of an encrypted OSD there is the key of its disk, as `dm-crypt/osd/UUID/luks` (KVMonitor.cc, `do_osd_new`), until it is destroyed.
const ENCRYPTED: &str = "dm-crypt/osd/";

/// What it remembers.
pub(super) struct Remembered {
    /// Numbers of the OSDs that have successors.
    pub succeeded: Vec<u32>,
    /// Names of what has gone for good.
    pub gone: Vec<String>,
    /// How many OSDs are encrypted.
    pub encrypted: usize,
}

/// Writes down that an OSD goes when its successor has its data, before that one is made.
pub(super) fn note(node: &Node, id: u32) -> anyhow::Result<()> {
    run_ceph(node, &["config-key", "set", &format!("{SUCCEEDED}{id}"), "there"])
}

/// Forgets it, as the OSD has gone.
pub(super) fn forget(node: &Node, id: u32) -> anyhow::Result<()> {
    run_ceph(node, &["config-key", "rm", &format!("{SUCCEEDED}{id}")])
}

/// Writes down that a node or an OSD has gone for good.
pub(super) fn note_gone(node: &Node, name: &str) -> anyhow::Result<()> {
    run_ceph(node, &["config-key", "set", &format!("{GONE}{name}"), "gone"])
}

/// All of it.
pub(super) fn list(node: &Node) -> anyhow::Result<Remembered> {
    let keys = ceph_json(node, &["config-key", "ls"])?;
    let keys = || keys.as_array().into_iter().flatten().filter_map(Value::as_str);
    Ok(Remembered {
        succeeded: keys().filter_map(|key| key.strip_prefix(SUCCEEDED)?.parse().ok()).collect(),
        gone: keys().filter_map(|key| key.strip_prefix(GONE).map(str::to_owned)).collect(),
        encrypted: keys().filter(|key| key.starts_with(ENCRYPTED) && key.ends_with("/luks")).count(),
    })
}
