//! What the user asks of a node's pool.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use module_support::disk_lists;
use serde_json::Value;

/// The pool that a node should have.
pub(crate) struct Request<'a> {
    pub(crate) own_name: &'a str,
    pub(crate) name: &'a str,
    /// Whether the node has a storage on a pool of this name, or will have one when it has joined.
    pub(crate) has_storage: bool,
    /// The disks for a new pool, as the user has named them.
    pub(crate) listed: &'a [String],
    /// The disks that are listed for the other nodes.
    pub(crate) listed_elsewhere: BTreeMap<&'a str, Vec<String>>,
    pub(crate) raid: Option<&'a str>,
    pub(crate) ashift: u8,
    pub(crate) timeout: Duration,
}

/// Returns the disks that the inventory lists for each node.
pub(crate) fn inventory_disks<'a>(
    values: Option<&BTreeMap<String, Value>>,
    hosts: Option<&'a BTreeMap<String, String>>,
) -> anyhow::Result<BTreeMap<&'a str, Vec<String>>> {
    let (Some(values), Some(hosts)) = (values, hosts) else {
        return Ok(BTreeMap::new());
    };
    let nodes: Vec<_> = hosts.iter().map(|(name, host)| (name.as_str(), Some(host.as_str()))).collect();
    disk_lists::ensure_known_nodes("pve_zfs_disks", values, &nodes)?;
    let path = |value: &Value| {
        let path = value.as_str().map(str::to_owned);
        path.with_context(|| {
            format!("pve_zfs_disks contains {value}: list each disk by its path in /dev/disk/by-id")
        })
    };
    let paths = |(name, host)| {
        Ok((name, disk_lists::of_node(values, name, host).iter().map(path).collect::<anyhow::Result<_>>()?))
    };
    nodes.into_iter().map(paths).collect()
}
