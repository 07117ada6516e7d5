//! Finds network changes that the administrator has not applied, and that the next boot of this node would apply
//! (pve-manager `pvenetcommit.service` and `pve-sdn-commit`).

use formats::interfaces::{FILE, STAGED};
use host::Node;
use serde_json::Value;
use tools::{pvesh, sdn};

/// ID of the check that fails if the reboot of an update would apply such changes.
pub const PENDING_NETWORK: &str = "pending-network";

/// Describes the pending changes, each with its remedy.
pub fn describe(node: &Node, own_name: &str) -> anyhow::Result<Vec<String>> {
    let current = node.read_bytes(FILE)?;
    let is_staged = node.read_bytes(STAGED)?.is_some_and(|staged| Some(staged) != current);
    let mut messages = Vec::from_iter(is_staged.then(|| {
        format!(
            "the next boot of {own_name} applies the pending changes in {STAGED}: apply or revert them first in the \
             web interface (select the node, then System, Network)"
        )
    }));
    match sdn_objects(node) {
        Ok(objects) if objects.is_empty() => {}
        Ok(objects) => messages.push(format!(
            "the next boot of any node applies the pending SDN changes ({}) to the cluster: apply or revert them \
             first in the web interface (Datacenter, SDN)",
            objects.join(", ")
        )),
        Err(error) => messages.push(format!("cannot list the pending SDN changes, which a boot would apply: {error:#}")),
    }
    Ok(messages)
}

/// Lists the SDN objects with pending changes. The API is slow, so it is asked only about files that were written after
/// the configuration was last applied.
fn sdn_objects(node: &Node) -> anyhow::Result<Vec<String>> {
    let modified = |path: &str| node.files().metadata(path).ok().map(|file| file.modified);
    let is_edited = |name: &str| modified(&format!("/etc/pve/sdn/{name}.cfg")) > modified(sdn::APPLIED);
    let get = |path: &str| pvesh::get::<Value>(node, &format!("/cluster/sdn/{path}"), &["--pending", "1"]);
    let mut objects = Vec::new();
    let mut add = |list: &Value, kind: &str, key: &str| {
        for object in list.as_array().into_iter().flatten() {
            let name = object[key].as_str().unwrap_or_default();
            objects.extend(object["state"].as_str().map(|state| format!("{state} {kind} {name}")));
        }
    };
    for (file, kind) in [("zones", "zone"), ("controllers", "controller")] {
        if is_edited(file) {
            add(&get(file)?, kind, kind);
        }
    }
    if is_edited("vnets") || is_edited("subnets") {
        let vnets = get("vnets")?;
        add(&vnets, "VNet", "vnet");
        let unchanged = vnets.as_array().into_iter().flatten().filter(|vnet| vnet["state"].is_null());
        for name in unchanged.filter_map(|vnet| vnet["vnet"].as_str()).filter(|_| is_edited("subnets")) {
            add(&get(&format!("vnets/{name}/subnets"))?, "subnet", "subnet");
        }
    }
    if is_edited("fabrics") {
        let all = get("fabrics/all")?;
        add(&all["fabrics"], "fabric", "id");
        add(&all["nodes"], "fabric node", "node_id");
    }
    Ok(objects)
}
