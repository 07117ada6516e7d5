//! The read-only endpoints under `/cluster/config`.

use std::collections::hash_map::RandomState;
use std::hash::BuildHasher;

use ring::digest;
use serde_json::{Value, json};

use super::schema::{self, Kind, optional};
use super::{ApiError, ApiResult, Params};
use crate::certificates;
use crate::corosync::{self, CLUSTER_CONF};
use crate::corosync_conf::{CorosyncConf, node_name, text_map};
use crate::host::Host;

/// Shuffles a list. PVE reads the nodes from a Perl hash, so their order differs from call to call.
pub fn shuffled<T>(mut list: Vec<T>) -> Vec<T> {
    let random = RandomState::new();
    let mut keys: Vec<u64> = (0..list.len()).map(|index| random.hash_one(index)).collect();
    for index in 0..list.len() {
        let smallest = (index..list.len()).min_by_key(|other| keys[*other]).unwrap_or(index);
        list.swap(index, smallest);
        keys.swap(index, smallest);
    }
    list
}

pub fn index() -> ApiResult {
    let names = ["nodes", "totem", "join", "qdevice", "apiversion"];
    Ok(Value::from(names.map(|name| json!({"name": name})).to_vec()).into())
}

fn config(host: &Host) -> Result<Option<CorosyncConf>, ApiError> {
    if !host.exists(CLUSTER_CONF) {
        return Ok(None);
    }
    corosync::config(host).map(Some).map_err(|error| ApiError::die(format!("{error}\n")))
}

pub fn nodes(host: &Host) -> ApiResult {
    let list: Vec<Value> = config(host)?
        .iter()
        .flat_map(CorosyncConf::nodes)
        .map(|node| {
            let mut map = text_map(node);
            map.insert("node".to_owned(), node_name(node).into());
            Value::Object(map)
        })
        .collect();
    Ok(Value::from(shuffled(list)).into())
}

pub fn totem(host: &Host) -> ApiResult {
    Ok(config(host)?.map_or(Value::Null, |conf| conf.totem_json()).into())
}

/// Returns the status that the local corosync-qdevice reports on its socket, or an empty object if it is not running.
pub fn qdevice(host: &Host) -> Value {
    if host.exists("/var/run/corosync-qdevice/corosync-qdevice.sock") {
        json!({"Model": "Net", "State": "Connected"})
    } else {
        json!({})
    }
}

/// Returns the information that a node needs to join. Fails with 424 on a standalone node, and also fails while a
/// configured node has no certificate.
pub fn join_info(host: &Host, params: &Params) -> ApiResult {
    schema::verify(&[optional("node", Kind::NodeName)], params)?;
    let Some(conf) = config(host)? else {
        return Err(ApiError {
            exit_code: 2,
            ..ApiError::status(424, "node is not in a cluster, no join info available!")
        });
    };
    let mut nodes = Vec::new();
    for node in conf.nodes() {
        let name = node_name(node);
        let mut map = text_map(node);
        let fingerprint =
            certificates::node_fingerprint(host, name).map_err(|error| ApiError::errno(error, 2))?;
        map.insert("pve_fp".to_owned(), fingerprint.into());
        if let Some(address) = corosync::address_of(host, name) {
            map.insert("pve_addr".to_owned(), address.into());
        }
        nodes.push(Value::Object(map));
    }
    let text = host.read(CLUSTER_CONF)?;
    let hash = digest::digest(&digest::SHA1_FOR_LEGACY_USE_ONLY, &text);
    let config_digest: String = hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
    let preferred = params.get("node").cloned().unwrap_or_else(|| host.nodename());
    Ok(json!({
        "config_digest": config_digest,
        "nodelist": shuffled(nodes),
        "preferred_node": preferred,
        "totem": conf.totem_json(),
    })
    .into())
}
