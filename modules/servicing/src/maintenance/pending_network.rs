//! Finds network changes that the administrator has not applied, and that the next boot of this node would apply
//! (pve-manager `pvenetcommit.service` and `pve-sdn-commit`).

use std::collections::BTreeMap;

use formats::interfaces::{FILE, STAGED};
use formats::section_file::{Dialect, SectionFile};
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

/// Whether a section file says literally the same as its part of the applied configuration.
fn is_same(file: &SectionFile, applied: &Value) -> bool {
    let as_text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
    let settings = |object: &Value| {
        let all = object.as_object().into_iter().flatten().filter(|(key, _)| *key != "type");
        all.map(|(key, value)| (key.clone(), as_text(value))).collect::<BTreeMap<_, _>>()
    };
    let objects = applied["ids"].as_object().into_iter().flatten();
    objects.map(|(id, object)| (id.clone(), settings(object))).collect::<BTreeMap<_, _>>()
        == file.sections().map(|section| (section.id.clone(), section.to_map())).collect::<BTreeMap<_, _>>()
}

/// Lists the SDN objects with pending changes. The API is slow, so it is asked only about files that may differ from the
/// applied configuration.
fn sdn_objects(node: &Node) -> anyhow::Result<Vec<String>> {
    // Proxmox VE treats a damaged file as empty too.
    let applied: Value =
        serde_json::from_slice(&node.read_bytes(sdn::APPLIED)?.unwrap_or_default()).unwrap_or_default();
    let mut edited = Vec::new();
    for name in ["zones", "controllers", "vnets", "subnets", "fabrics"] {
        let path = format!("/etc/pve/sdn/{name}.cfg");
        let file = SectionFile::from_bytes(Dialect::of(&path), &node.read_bytes(&path)?.unwrap_or_default());
        edited.extend((!is_same(&file, &applied[name])).then_some(name));
    }
    let is_edited = |name: &str| edited.contains(&name);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_changes_are_found_by_content_because_a_rename_rewrites_the_applied_file() {
        let applied = serde_json::json!({"ids": {"v": {"type": "vnet", "zone": "vx", "tag": 7}}});
        let is_same =
            |text: &str, applied: &Value| is_same(&SectionFile::parse(Dialect::Plain, text), applied);
        assert!(is_same("vnet: v\n\tzone vx\n\ttag 7\n", &applied) && is_same("", &Value::Null));
        for file in ["", "vnet: v\n\tzone vx\n", "vnet: v\n\tzone vx\n\ttag 8\n"] {
            assert!(!is_same(file, &applied), "{file}");
        }
    }
}
