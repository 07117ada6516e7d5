//! `/version`, `/cluster/status`, `/cluster/tasks`.

use serde_json::{Map, Value, json};

use super::ApiResult;
use super::cluster_config::shuffled;
use crate::host::Host;
use crate::{corosync, tasks};

pub const VERSION: &str = "9.2.11";
pub const REPOSITORY_ID: &str = "14a22df3";

pub fn version() -> ApiResult {
    Ok(json!({"release": "9.2", "repoid": REPOSITORY_ID, "version": VERSION}).into())
}

/// Lists the cluster and its nodes. A standalone node lists only itself, with node ID 0.
pub fn status(host: &Host) -> ApiResult {
    let local_name = host.nodename();
    let node_entry = |name: &str, id: u64, online: bool, address: Option<String>| {
        let mut map = Map::new();
        map.insert("id".to_owned(), format!("node/{name}").into());
        if let Some(address) = address {
            map.insert("ip".to_owned(), address.into());
        }
        map.insert("level".to_owned(), "".into());
        map.insert("local".to_owned(), u8::from(name == local_name).into());
        map.insert("name".to_owned(), name.into());
        map.insert("nodeid".to_owned(), id.into());
        map.insert("online".to_owned(), u8::from(online).into());
        map.insert("type".to_owned(), "node".into());
        Value::Object(map)
    };
    let Some(state) = corosync::cluster_state(host) else {
        return Ok(json!([node_entry(&local_name, 0, true, host.own_address())]).into());
    };
    let mut list = vec![json!({
        "id": "cluster", "name": state.name, "nodes": state.nodes, "quorate": u8::from(state.is_quorate),
        "type": "cluster", "version": state.version,
    })];
    for member in shuffled(state.members) {
        list.push(node_entry(&member.name, member.id, member.is_online, member.address));
    }
    Ok(Value::from(list).into())
}

/// Lists the cluster's finished tasks. In the emulator, each node reports only its own.
pub fn tasks(host: &Host) -> ApiResult {
    let list: Vec<Value> = tasks::finished(host)
        .into_iter()
        .map(|mut task| {
            task.remove("pid");
            task.remove("pstart");
            task.insert("saved".to_owned(), "1".into());
            Value::Object(task)
        })
        .collect();
    Ok(Value::from(list).into())
}
