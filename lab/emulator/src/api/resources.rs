//! Nodes, guests and storages of the cluster as the status daemons report them: `/cluster/resources` and `/nodes`.

use serde_json::{Value, json};

use super::user_cfg::{UserCfg, field};
use super::{Answer, Request, cluster_config, nodes as node};
use crate::guests::{self, Guest};
use crate::host::Host;
use crate::{ceph, certificates, corosync, migration};

/// With this file the status daemon has said nothing of nodes, as on those of the transcripts 01 to 70.
const SILENT: &str = "/var/lib/pve-lab/no-status";

/// `GET /cluster/resources`: a caller sees only the guests and storages that it may audit.
pub fn list(request: &Request<'_>) -> Answer {
    let host = request.host;
    let may = |path: String, privilege: &str| request.caller.require(host, &path, privilege).is_ok();
    let zone = |node: Value| {
        let id = format!("network/{}/zone/localnetwork", node["node"].as_str().unwrap_or_default());
        json!({"id": id, "network": "localnetwork", "network-type": "zone", "node": node["node"], "status": "ok", "type": "network"})
    };
    let wants = |kind: &str| request.params.get("type").is_none_or(|asked| asked == kind);
    let mut list = Vec::new();
    if wants("vm") {
        list.extend(
            guests(host).into_iter().filter(|guest| may(format!("/vms/{}", guest["vmid"]), "VM.Audit")),
        );
    }
    if wants("node") {
        list.extend(nodes(host).into_iter().map(|node| match node["status"] == "online" {
            true => merged(node, json!({"cgroup-mode": 2})),
            false => node,
        }));
    }
    if wants("storage") {
        let path = |storage: &Value| format!("/storage/{}", storage["storage"].as_str().unwrap_or_default());
        list.extend(storages(host).into_iter().filter(|storage| may(path(storage), "Datastore.Audit")));
    }
    if wants("sdn") {
        list.extend(nodes(host).into_iter().map(zone));
    }
    Ok(Value::from(list).into())
}

/// `GET /nodes`.
pub fn list_nodes(host: &Host) -> Answer {
    let with_fingerprint =
        |node: Value| match certificates::node_fingerprint(host, node["node"].as_str().unwrap_or_default()) {
            Ok(fingerprint) => merged(node, json!({"ssl_fingerprint": fingerprint})),
            Err(_) => node,
        };
    Ok(Value::from_iter(nodes(host).into_iter().map(with_fingerprint)).into())
}

/// `GET /nodes/NODE/qemu` and `lxc`.
pub fn list_guests(request: &Request<'_>, is_container: bool) -> Answer {
    let host = request.host;
    let may =
        |guest: &&Guest| request.caller.require(host, &format!("/vms/{}", guest.id), "VM.Audit").is_ok();
    let all = guests::of_node(host, is_container);
    Ok(Value::from_iter(all.iter().filter(may).map(|guest| state(guest, guests::is_running(host, guest.id))))
        .into())
}

/// A guest as its own node reports it.
pub fn state(guest: &Guest, is_running: bool) -> Value {
    let number =
        |key: &str, usual: u64| guest.value(key).and_then(|value| value.parse().ok()).unwrap_or(usual);
    let (key, word) = if guest.is_container { ("hostname", "CT") } else { ("name", "VM ") };
    let mut state = json!({
        "cpu": 0, "cpus": number("cores", 1) * number("sockets", 1), "disk": 0, "maxdisk": guest.boot_disk_size(), "maxmem": number("memory", 512) << 20,
        "mem": 0, "memhost": 0, "name": guest.value(key).map_or_else(|| format!("{word}{}", guest.id), str::to_owned),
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
    let shown = |(node, guest): (String, Guest)| {
        let kind = if guest.is_container { "lxc" } else { "qemu" };
        let mut shown = json!({"id": format!("{kind}/{}", guest.id), "node": node, "status": "unknown", "type": kind, "vmid": guest.id});
        if members.contains(&(node.clone(), true)) {
            let mut state = state(&guest, guests::runs_on(host, &node, guest.id));
            state["maxcpu"] =
                state.as_object_mut().and_then(|state| state.remove("cpus")).unwrap_or_default();
            state.as_object_mut().and_then(|state| state.remove("pid"));
            let template = u8::from(guest.value("template") == Some("1"));
            shown =
                merged(merged(shown, state), json!({"diskread": 0, "diskwrite": 0, "template": template}));
        }
        let pool = cfg
            .all("pool")
            .find(|pool| pool.list(field::POOL_GUESTS).contains(guest.id.to_string().as_str()));
        pool.into_iter().for_each(|pool| shown["pool"] = pool.get(field::ID).into());
        shown
    };
    guests::of_cluster(host).into_iter().map(shown).collect()
}

pub(super) fn storages(host: &Host) -> Vec<Value> {
    let (all, mut list) = (ceph::storages(host), Vec::new());
    for (node, is_online) in members(host) {
        let status = if is_online || host.exists(SILENT) { "available" } else { "unknown" };
        list.extend(all.iter().filter(|one| migration::is_on(one, &node) && one.setting("disable").is_none()).map(|one| {
            json!({
                "content": one.setting("content"), "disk": node::ROOT_DISK.0, "id": format!("storage/{node}/{}", one.name),
                "maxdisk": node::ROOT_DISK.1, "node": node, "plugintype": one.kind, "shared": u8::from(migration::is_shared(one)),
                "status": status, "storage": one.name, "type": "storage",
            })
        }));
    }
    list
}

/// All nodes are on one machine, and have its figures.
fn nodes(host: &Host) -> Vec<Value> {
    let own = node::status(host);
    let online = json!({
        "cpu": 0, "disk": node::ROOT_DISK.0, "level": "", "maxcpu": own["cpuinfo"]["cpus"], "maxdisk": node::ROOT_DISK.1,
        "maxmem": own["memory"]["total"], "mem": own["memory"]["used"], "status": "online", "uptime": own["uptime"],
    });
    let shown = |(name, is_online): (String, bool)| {
        let more = match (is_online, host.exists(SILENT)) {
            (true, false) => online.clone(),
            (true, true) => json!({"status": "unknown"}),
            (false, _) => json!({"status": "offline"}),
        };
        merged(json!({"id": format!("node/{name}"), "node": name, "type": "node"}), more)
    };
    members(host).into_iter().map(shown).collect()
}

/// Each node, and whether it is online.
fn members(host: &Host) -> Vec<(String, bool)> {
    match corosync::cluster_state(host) {
        Some(state) => cluster_config::any_order(
            state.members.into_iter().map(|member| (member.name, member.is_online)).collect(),
        ),
        None => vec![(host.nodename(), true)],
    }
}

pub(super) fn merged(mut object: Value, more: Value) -> Value {
    more.as_object().into_iter().flatten().for_each(|(key, value)| object[key] = value.clone());
    object
}
