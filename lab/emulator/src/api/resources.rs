//! The cluster's nodes, guests and storages as the status daemons report them: `/cluster/resources` and `/nodes`.

use serde_json::{Value, json};

use super::user_cfg::{UserCfg, field};
use super::{ApiResult, Request, cluster_config, nodes as node};
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::{ceph, certificates, corosync, migration};

/// If this file exists, the emulator behaves as if the status daemon had reported no data about any node, as was the
/// case when transcripts 01 to 70 were recorded.
const NO_STATUS_MARKER: &str = "/var/lib/pve-lab/no-status";

/// `GET /cluster/resources`: lists only the guests and storages that the caller may audit.
pub fn list(request: &Request<'_>) -> ApiResult {
    let host = request.host;
    let is_allowed = |path: String, privilege: &str| request.caller.require(host, &path, privilege).is_ok();
    let zone = |node: Value| {
        let id = format!("network/{}/zone/localnetwork", node["node"].as_str().unwrap_or_default());
        json!({"id": id, "network": "localnetwork", "network-type": "zone", "node": node["node"], "status": "ok", "type": "network"})
    };
    let is_requested = |kind: &str| request.params.get("type").is_none_or(|requested| requested == kind);
    let mut list = Vec::new();
    if is_requested("vm") {
        list.extend(
            guests(host)
                .into_iter()
                .filter(|guest| is_allowed(format!("/vms/{}", guest["vmid"]), "VM.Audit")),
        );
    }
    if is_requested("node") {
        list.extend(nodes(host).into_iter().map(|node| {
            if node["status"] == "online" { merged(node, json!({"cgroup-mode": 2})) } else { node }
        }));
    }
    if is_requested("storage") {
        let path = |storage: &Value| format!("/storage/{}", storage["storage"].as_str().unwrap_or_default());
        list.extend(
            storages(host).into_iter().filter(|storage| is_allowed(path(storage), "Datastore.Audit")),
        );
    }
    if is_requested("sdn") {
        list.extend(nodes(host).into_iter().map(zone));
    }
    Ok(Value::from(list).into())
}

/// `GET /nodes`.
pub fn list_nodes(host: &Host) -> ApiResult {
    let with_fingerprint =
        |node: Value| match certificates::node_fingerprint(host, node["node"].as_str().unwrap_or_default()) {
            Ok(fingerprint) => merged(node, json!({"ssl_fingerprint": fingerprint})),
            Err(_) => node,
        };
    Ok(nodes(host).into_iter().map(with_fingerprint).collect::<Value>().into())
}

/// `GET /nodes/NODE/qemu` and `lxc`.
pub fn list_guests(request: &Request<'_>, is_container: bool) -> ApiResult {
    let host = request.host;
    let is_allowed =
        |guest: &&Guest| request.caller.require(host, &format!("/vms/{}", guest.id), "VM.Audit").is_ok();
    let node_guests = guests::local_guests(host, is_container);
    Ok(node_guests
        .iter()
        .filter(is_allowed)
        .map(|guest| state(guest, guests::is_running(host, guest.id)))
        .collect::<Value>()
        .into())
}

/// Returns a guest's status as reported by the node that hosts it.
pub fn state(guest: &Guest, is_running: bool) -> Value {
    let numeric_setting =
        |key: &str, default: u64| guest.value(key).and_then(|value| value.parse().ok()).unwrap_or(default);
    let (key, prefix) = if guest.is_container { ("hostname", "CT") } else { ("name", "VM ") };
    let mut state = json!({
        "cpu": 0, "cpus": numeric_setting("cores", 1) * numeric_setting("sockets", 1), "disk": 0, "maxdisk": guest.boot_disk_size(), "maxmem": numeric_setting("memory", 512) << 20,
        "mem": 0, "memhost": 0, "name": guest.value(key).map_or_else(|| format!("{prefix}{}", guest.id), str::to_owned),
        "netin": 0, "netout": 0, "status": if is_running { "running" } else { "stopped" }, "uptime": 0, "vmid": guest.id,
    });
    for key in ["tags", "lock"] {
        guest.value(key).into_iter().for_each(|value| state[key] = value.into());
    }
    if guest.value("template") == Some("1") {
        state["template"] = 1.into();
    }
    if is_running {
        state["pid"] = (1000 + guest.id).into();
    }
    state
}

pub(super) fn guests(host: &Host) -> Vec<Value> {
    let (cfg, members) = (UserCfg::load(host), members(host));
    let to_entry = |(node, guest): (String, Guest)| {
        let kind = if guest.is_container { "lxc" } else { "qemu" };
        let mut entry = json!({"id": format!("{kind}/{}", guest.id), "node": node, "status": "unknown", "type": kind, "vmid": guest.id});
        if members.contains(&(node.clone(), true)) {
            let mut state = state(&guest, guests::runs_on(host, &node, guest.id));
            state["maxcpu"] =
                state.as_object_mut().and_then(|state| state.remove("cpus")).unwrap_or_default();
            state.as_object_mut().and_then(|state| state.remove("pid"));
            let template = u8::from(guest.value("template") == Some("1"));
            entry =
                merged(merged(entry, state), json!({"diskread": 0, "diskwrite": 0, "template": template}));
        }
        let pool = cfg
            .entries("pool")
            .find(|pool| pool.list(field::POOL_GUESTS).contains(guest.id.to_string().as_str()));
        pool.into_iter().for_each(|pool| entry["pool"] = pool.get(field::ID).into());
        entry
    };
    guests::cluster_guests(host).into_iter().map(to_entry).collect()
}

pub(super) fn storages(host: &Host) -> Vec<Value> {
    let (configured, mut list) = (ceph::storages(host), Vec::new());
    for (node, is_online) in members(host) {
        let status = if is_online || host.exists(NO_STATUS_MARKER) { "available" } else { "unknown" };
        list.extend(configured.iter().filter(|storage| migration::is_available_on(storage, &node) && storage.setting("disable").is_none()).map(|storage| {
            json!({
                "content": storage.setting("content"), "disk": node::ROOT_DISK.0, "id": format!("storage/{node}/{}", storage.name),
                "maxdisk": node::ROOT_DISK.1, "node": node, "plugintype": storage.kind, "shared": u8::from(migration::is_shared(storage)),
                "status": status, "storage": storage.name, "type": "storage",
            })
        }));
    }
    list
}

/// Lists the nodes. They all run on the same host, so they report the same figures.
fn nodes(host: &Host) -> Vec<Value> {
    let local_status = node::status(host);
    let online_fields = json!({
        "cpu": 0, "disk": node::ROOT_DISK.0, "level": "", "maxcpu": local_status["cpuinfo"]["cpus"], "maxdisk": node::ROOT_DISK.1,
        "maxmem": local_status["memory"]["total"], "mem": local_status["memory"]["used"], "status": "online", "uptime": local_status["uptime"],
    });
    let entry = |(name, is_online): (String, bool)| {
        let extra = match (is_online, host.exists(NO_STATUS_MARKER)) {
            (true, false) => online_fields.clone(),
            (true, true) => json!({"status": "unknown"}),
            (false, _) => json!({"status": "offline"}),
        };
        merged(json!({"id": format!("node/{name}"), "node": name, "type": "node"}), extra)
    };
    members(host).into_iter().map(entry).collect()
}

/// Returns each node's name and whether it is online.
fn members(host: &Host) -> Vec<(String, bool)> {
    match corosync::cluster_state(host) {
        Some(state) => cluster_config::shuffled(
            state.members.into_iter().map(|member| (member.name, member.is_online)).collect(),
        ),
        None => vec![(host.nodename(), true)],
    }
}

pub(super) fn merged(mut object: Value, extra: Value) -> Value {
    extra.as_object().into_iter().flatten().for_each(|(key, value)| object[key] = value.clone());
    object
}
