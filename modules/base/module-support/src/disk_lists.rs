//! Reads an inventory variable that lists the disks of each node. Its value on a host is either that host's list, or a
//! mapping from node or host names to lists.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use serde_json::Value;

use crate::comma_list;

/// The value of the variable on each inventory host.
pub type ByHost = BTreeMap<String, Value>;

/// Returns the disks of the node `name`, whose inventory host may have another name.
pub fn of_node(values: &ByHost, name: &str, host: Option<&str>) -> Vec<Value> {
    let host = host.unwrap_or(name);
    let value = match values.get(host) {
        Some(Value::Object(by_name)) => by_name.get(name).or_else(|| by_name.get(host)),
        list => list,
    };
    match value {
        None | Some(Value::Null) => Vec::new(),
        Some(Value::Array(disks)) => disks.clone(),
        Some(Value::String(text)) => {
            comma_list::split(std::slice::from_ref(text)).into_iter().map(Value::from).collect()
        }
        Some(single_disk) => vec![single_disk.clone()],
    }
}

/// Fails if disks are listed under a name that is neither a node nor a host in `nodes`. They would otherwise be ignored.
pub fn ensure_known_nodes(
    variable: &str,
    values: &ByHost,
    nodes: &[(&str, Option<&str>)],
) -> anyhow::Result<()> {
    let is_known = |listed: &str| nodes.iter().any(|(name, host)| *name == listed || *host == Some(listed));
    let listed = values.values().filter_map(Value::as_object).flat_map(|by_name| by_name.keys());
    let unknown: BTreeSet<&str> = listed.map(String::as_str).filter(|name| !is_known(name)).collect();
    ensure!(
        unknown.is_empty(),
        "{variable} lists {}, but there is no such node: the nodes are {}",
        Vec::from_iter(unknown).join(", "),
        nodes.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
    );
    Ok(())
}
