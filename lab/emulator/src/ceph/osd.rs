//! `pveceph osd create` and `destroy`, and the OSD tree. If the kernel has no device-mapper, LVM and encryption are
//! unavailable. Each OSD then uses whole disks, and requests that would need only part of a disk are refused.

use std::fs;

use serde_json::{Map, Value, json};

use super::daemon::{self, Daemon};
use super::{disks, init, rados, volumes};
use crate::api::schema::{self, Kind, Param, optional, parse_boolean, required};
use crate::api::{ApiError, ApiResult, Params, Request, start_task};
use crate::host::Host;
use crate::tasks::Task;

pub const CREATE_SCHEMA: [Param; 8] = [
    required("dev", Kind::Text),
    optional("db_dev", Kind::Text),
    optional("db_dev_size", Kind::Number(1)),
    optional("wal_dev", Kind::Text),
    optional("wal_dev_size", Kind::Number(0)),
    optional("encrypted", Kind::Boolean),
    optional("crush-device-class", Kind::Text),
    optional("osds-per-device", Kind::Integer(1)),
];
pub const DESTROY_SCHEMA: [Param; 1] = [optional("cleanup", Kind::Boolean)];

const NO_MAPPER: &str = "this node's kernel has no device-mapper";

fn daemon(id: &str) -> Daemon<'_> {
    Daemon { kind: "osd", id }
}

/// `POST /nodes/X/ceph/osd`.
pub fn create(request: &Request<'_>) -> ApiResult {
    let (host, params) = (request.host, &request.params);
    init::check_initialised(host)?;
    schema::verify(&CREATE_SCHEMA, params)?;
    init::link_config(host)?;
    let param = |name: &str| params.get(name).map(String::as_str);
    for (size, device_param) in [("db_dev_size", "db_dev"), ("wal_dev_size", "wal_dev")] {
        if param(size).is_some() && param(device_param).is_none() {
            let message = format!("missing property - '{size}' requires this property");
            return Err(ApiError::parameters([(device_param.to_owned(), message)].into()));
        }
    }
    if param("osds-per-device").is_some() && (param("db_dev").is_some() || param("wal_dev").is_some()) {
        let problem = "cannot use 'osds-per-device' parameter with 'db_dev' or 'wal_dev'".to_owned();
        return Err(ApiError::parameters([("osds-per-device".to_owned(), problem)].into()));
    }
    let mut task_params = Params::new();
    for name in ["dev", "db_dev", "wal_dev"] {
        if let Some(path) = param(name) {
            task_params.insert(name.to_owned(), disks::block_device(path)?);
        }
    }
    // Whatever the cause of the failure, PVE waits for its timeout and then reports only the timeout.
    rados::send_all(host, &[json!({"prefix": "mon stat"})])
        .map_err(|_| ApiError::errno("got timeout\n", 4))?;
    let has_volumes = volumes::are_supported(host);
    for (name, path) in &task_params {
        disks::check_unused(host, path, has_volumes && name != "dev")?;
    }
    if has_volumes {
        for name in ["db_dev_size", "wal_dev_size", "encrypted", "osds-per-device"] {
            task_params.extend(param(name).map(|value| (name.to_owned(), value.to_owned())));
        }
    } else if param("encrypted").and_then(parse_boolean) == Some(true) {
        return Err(ApiError::die(format!("cannot encrypt '{}': {NO_MAPPER}\n", task_params["dev"])));
    }
    if !has_volumes && param("osds-per-device").is_some_and(|count| count != "1") {
        return Err(ApiError::die(format!(
            "cannot split '{}' between several OSDs: {NO_MAPPER}\n",
            task_params["dev"]
        )));
    }
    if let Some(class) = param("crush-device-class") {
        task_params.insert("class".to_owned(), class.to_owned());
    }
    let name = task_params["dev"].rsplit('/').next().unwrap_or_default().to_owned();
    start_task(request, "cephcreateosd", &name, task_params)
}

pub fn run_create(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let device = params["dev"].as_str();
    init::fetch_bootstrap_keyring(host)?;
    if volumes::are_supported(host) {
        return volumes::create(host, task, params);
    }
    task.line(&format!("create OSD on {device} (bluestore)"));
    for (name, role) in [("db_dev", "block.db"), ("wal_dev", "block.wal")] {
        if let Some(path) = params.get(name) {
            task.line(&format!("using whole device '{path}' for {role}"));
            daemon::wipe(host, task, path)?;
        }
    }
    // With LVM, an OSD's directory is a tmpfs that disappears when the disk is wiped or an attempt fails.
    let remove_directory =
        || disks::osd_on(host, device).map_or(Ok(()), |id| daemon(&id).remove_directory(host));
    remove_directory()?;
    daemon::wipe(host, task, device)?;
    let mut prepare_argv =
        vec!["ceph-volume", "raw", "prepare", "--bluestore", "--no-tmpfs", "--data", device];
    for (name, option) in
        [("db_dev", "--block.db"), ("wal_dev", "--block.wal"), ("class", "--crush-device-class")]
    {
        if let Some(value) = params.get(name) {
            prepare_argv.extend([option, value]);
        }
    }
    if let Err(error) = daemon::run_logged(host, task, &prepare_argv) {
        remove_directory()?;
        return Err(error);
    }
    let id = disks::osd_on(host, device)
        .ok_or_else(|| ApiError::die(format!("no OSD found on '{device}' after preparing it\n")))?;
    let osd = daemon(&id);
    daemon::run_logged(host, task, &["systemctl", "enable", &osd.unit()])?;
    daemon::run_logged(host, task, &["systemctl", "start", &osd.unit()])?;
    task.line(&format!("--> ceph-volume lvm activate successful for osd ID: {id}"));
    task.line(&format!("--> ceph-volume lvm create successful for: {device}"));
    daemon::run_or_warn(host, task, &["udevadm", "trigger", device]);
    Ok(())
}

/// `DELETE /nodes/X/ceph/osd/<id>`.
pub fn destroy(request: &Request<'_>, id: &str) -> ApiResult {
    let host = request.host;
    init::check_initialised(host)?;
    schema::verify(&DESTROY_SCHEMA, &request.params)?;
    let state = state(host, id)?;
    if state["in"] == 1 {
        return Err(ApiError::die("osd is in use (in == 1)\n"));
    }
    if state["up"] == 1 {
        return Err(ApiError::die("osd is still running (up == 1)\n"));
    }
    let mut params: Params = [("osdid".to_owned(), id.to_owned())].into();
    params.extend(request.params.clone());
    start_task(request, "cephdestroyosd", &format!("osd.{id}"), params)
}

fn state(host: &Host, id: &str) -> Result<Value, ApiError> {
    let map = rados::query(host, "osd dump")?;
    let osds = map["osds"].as_array().cloned().unwrap_or_default();
    let matching_osd =
        osds.into_iter().find(|osd| osd["osd"].as_u64().is_some_and(|number| number.to_string() == id));
    matching_osd.ok_or_else(|| ApiError::die(format!("no such OSD '{id}'\n")))
}

pub fn run_destroy(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let id = params["osdid"].as_str();
    let osd = daemon(id);
    task.line(&format!("destroy OSD {}", osd.name()));
    daemon::run_logged(host, task, &["systemctl", "disable", &osd.unit()])?;
    host.run(&["systemctl", "stop", &osd.unit()]);
    for (line, command) in [
        (
            format!("Remove {} from the CRUSH map", osd.name()),
            json!({"prefix": "osd crush remove", "name": osd.name()}),
        ),
        (
            format!("Remove the {} authentication key.", osd.name()),
            json!({"prefix": "auth del", "entity": osd.name()}),
        ),
        (format!("Remove OSD {}", osd.name()), json!({"prefix": "osd rm", "ids": [id]})),
        (
            format!("Remove {} mclock max capacity iops settings from config", osd.name()),
            json!({"prefix": "config rm", "who": osd.name(), "name": "osd_mclock_max_capacity_iops_hdd"}),
        ),
    ] {
        task.line(&line);
        daemon::mon_command(host, task, &command)?;
    }
    let cleanup = params.get("cleanup").and_then(|text| parse_boolean(text)) == Some(true);
    if volumes::are_supported(host) {
        volumes::destroy(host, task, id, cleanup);
        return Ok(());
    }
    let devices: Vec<String> = ["block", "block.db", "block.wal"]
        .iter()
        .filter_map(|name| fs::canonicalize(host.path(&format!("{}/{name}", osd.directory()))).ok())
        .map(|path| path.to_string_lossy().into_owned())
        .collect();
    if cleanup {
        for device in &devices {
            task.line(&format!("--> Zapping: {device}"));
            daemon::run_logged(host, task, &["wipefs", "--all", "--quiet", device])?;
            let output = format!("of={device}");
            host.run(&["dd", "if=/dev/zero", &output, "bs=1M", "count=10", "conv=fsync"]);
            task.line(&format!("--> Zapping successful for: {device}"));
            let pvremove_output = host.run(&["pvremove", device]);
            if !pvremove_output.succeeded() {
                let status = pvremove_output.status;
                task.line(&format!("command '/sbin/pvremove {device}' failed: exit code {status}"));
            }
            daemon::run_or_warn(host, task, &["udevadm", "trigger", device]);
        }
    }
    osd.remove_directory(host)
}

/// `POST /nodes/X/ceph/osd/<id>/in` and `out`.
pub fn mark(request: &Request<'_>, id: &str, verb: &str) -> ApiResult {
    init::check_initialised(request.host)?;
    rados::send(request.host, &json!({"prefix": format!("osd {verb}"), "ids": [id]}))?;
    Ok(Value::Null.into())
}

/// `GET /nodes/X/ceph/osd`: the CRUSH tree with the metadata that each OSD reports.
pub fn tree(host: &Host) -> ApiResult {
    let commands =
        ["osd dump", "osd df", "osd tree", "osd metadata", "osd perf"].map(|prefix| match prefix {
            "osd df" => json!({"prefix": prefix, "output_method": "tree"}),
            _ => json!({"prefix": prefix}),
        });
    let responses = rados::send_all(host, &commands).map_err(|error| error.to_api_error())?;
    let responses: Vec<Value> = responses.iter().map(rados::Response::json).collect();
    let [dump, usage, tree, metadata, latency] = responses.as_slice() else {
        return Err(ApiError::die("no response from the Ceph monitors\n"));
    };
    let nodes = tree["nodes"].as_array().cloned().unwrap_or_default();
    let lookup = |list: &Value, key: &str, id: &Value| {
        list.as_array()
            .and_then(|list| list.iter().find(|entry| entry[key] == *id))
            .cloned()
            .unwrap_or_default()
    };
    let facts = |id: &Value| Facts {
        state: lookup(&dump["osds"], "osd", id),
        usage: lookup(&usage["nodes"], "id", id),
        metadata: lookup(metadata, "id", id),
        latency: lookup(&latency["osdstats"]["osd_perf_infos"], "id", id)["perf_stats"].clone(),
    };
    let roots: Vec<Value> = nodes
        .iter()
        .filter(|node| node["type"] == "root")
        .map(|node| branch(node, &nodes, "", &facts))
        .collect();
    let flags = dump["flags"].as_str().unwrap_or_default();
    Ok(json!({"flags": flags, "root": {"children": roots, "leaf": 0}}).into())
}

/// The information that Ceph has about one OSD.
struct Facts {
    state: Value,
    usage: Value,
    metadata: Value,
    latency: Value,
}

fn branch(node: &Value, tree_nodes: &[Value], host_name: &str, facts: &dyn Fn(&Value) -> Facts) -> Value {
    let id = &node["id"];
    if node["type"] == "osd" {
        return leaf(node, host_name, &facts(id));
    }
    let name = node["name"].as_str().unwrap_or_default();
    let children = node["children"].as_array().cloned().unwrap_or_default();
    let children: Vec<Value> = children
        .iter()
        .filter_map(|child| tree_nodes.iter().find(|node| node["id"] == *child))
        .map(|child| branch(child, tree_nodes, name, facts))
        .collect();
    let mut map = json!({
        "id": id.to_string(), "leaf": 0, "name": name, "pgs": 0, "reweight": -1, "type": node["type"],
    });
    if node["type"] == "host" {
        let version = children.iter().find_map(|child| child["ceph_version_short"].as_str());
        map["version"] = json!(version);
    }
    if !children.is_empty() {
        map["children"] = Value::from(children);
    }
    map
}

fn leaf(node: &Value, host_name: &str, facts: &Facts) -> Value {
    let Facts { state, usage, metadata, latency } = facts;
    let bytes = |key: &str| usage[key].as_u64().unwrap_or(0) * 1024;
    let device = |key: &str| match metadata[key].as_str() {
        Some(name) if !name.is_empty() => json!(name),
        _ => Value::Null,
    };
    let has_dedicated = |role: &str| metadata[format!("bluefs_dedicated_{role}")] == "1";
    let mut map: Map<String, Value> = json!({
        "apply_latency_ms": latency["apply_latency_ms"], "commit_latency_ms": latency["commit_latency_ms"],
        "blfsdev": device("bluestore_bdev_dev_node"), "bytes_used": bytes("kb_used"), "total_space": bytes("kb"),
        "ceph_version": metadata["ceph_version"], "ceph_version_short": metadata["ceph_version_short"],
        "crush_weight": node["crush_weight"], "device_class": node["device_class"], "host": host_name,
        "dbdev": if has_dedicated("db") { device("bluefs_db_dev_node") } else { Value::Null },
        "waldev": if has_dedicated("wal") { device("bluefs_wal_dev_node") } else { Value::Null },
        "id": node["id"].to_string(), "in": state["in"], "leaf": 1, "name": node["name"],
        "osdtype": metadata["osd_objectstore"], "percent_used": usage["utilization"], "pgs": usage["pgs"],
        "reweight": node["reweight"], "status": node["status"], "type": "osd",
    })
    .as_object()
    .cloned()
    .unwrap_or_default();
    if state["up"] != 1 {
        map.insert("status".to_owned(), "down".into());
    }
    Value::Object(map)
}
