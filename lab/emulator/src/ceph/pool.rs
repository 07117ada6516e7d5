//! Pools: `pveceph pool create`, `set`, `destroy`, `ls` and `get`. What fails inside a task is reported there and nowhere else:
//! the command still ends with 0.

use serde_json::{Map, Value, json};

use super::daemon;
use super::{init, monitors, storage};
use crate::api::schema::{self, Kind, Param, optional, required, truth};
use crate::api::{Answer, ApiError, Params, Request, start_task};
use crate::corosync;
use crate::host::Host;
use crate::tasks::Task;

const MODES: &[&str] = &["on", "off", "warn"];
const APPLICATIONS: &[&str] = &["rbd", "cephfs", "rgw"];

pub const CREATE: [Param; 13] = [
    required("name", Kind::Text),
    optional("size", Kind::Within(1, 7)),
    optional("min_size", Kind::Within(1, 7)),
    optional("pg_num", Kind::Within(1, 32_768)),
    optional("pg_num_min", Kind::Within(0, 32_768)),
    optional("pg_autoscale_mode", Kind::OneOf(MODES)),
    optional("application", Kind::OneOf(APPLICATIONS)),
    optional("crush_rule", Kind::Text),
    optional("target_size", Kind::Text),
    optional("target_size_ratio", Kind::Number(0)),
    optional("add_storages", Kind::Boolean),
    optional("erasure-coding", Kind::Text),
    optional("node", Kind::Text),
];
pub const SET: [Param; 11] = [
    required("name", Kind::Text),
    optional("size", Kind::Within(1, 7)),
    optional("min_size", Kind::Within(1, 7)),
    optional("pg_num", Kind::Within(1, 32_768)),
    optional("pg_num_min", Kind::Within(0, 32_768)),
    optional("pg_autoscale_mode", Kind::OneOf(MODES)),
    optional("application", Kind::OneOf(APPLICATIONS)),
    optional("crush_rule", Kind::Text),
    optional("target_size", Kind::Text),
    optional("target_size_ratio", Kind::Number(0)),
    optional("node", Kind::Text),
];
pub const DESTROY: [Param; 4] = [
    required("name", Kind::Text),
    optional("force", Kind::Boolean),
    optional("remove_storages", Kind::Boolean),
    optional("remove_ecprofile", Kind::Boolean),
];

/// Settings of a pool in the order in which PVE applies them.
const SETTINGS: [&str; 9] = [
    "size",
    "application",
    "min_size",
    "crush_rule",
    "target_size_ratio",
    "target_size",
    "pg_num_min",
    "pg_autoscale_mode",
    "pg_num",
];

/// `POST /nodes/X/ceph/pool`.
pub fn create(request: &Request<'_>) -> Answer {
    let host = request.host;
    schema::verify(&CREATE, &request.params)?;
    init::check_initialised(host)?;
    if !corosync::has_quorum(host) {
        return Err(ApiError::die("cluster not ready - no quorum?\n"));
    }
    if request.params.contains_key("erasure-coding") {
        return Err(crate::modelled::refusal(host, "an erasure coded pool of Ceph"));
    }
    if truth_of(&request.params, "add_storages") {
        storage::check_free(host, &request.params["name"])?;
    }
    monitors::json_of(host, "mon stat")?;
    let mut params = request.params.clone();
    for (name, value) in [
        ("size", "3"),
        ("min_size", "2"),
        ("pg_num", "128"),
        ("pg_autoscale_mode", "warn"),
        ("application", "rbd"),
    ] {
        params.entry(name.to_owned()).or_insert_with(|| value.to_owned());
    }
    let name = params["name"].clone();
    start_task(request, "cephcreatepool", &name, params)
}

fn truth_of(params: &Params, name: &str) -> bool {
    params.get(name).and_then(|text| truth(text)) == Some(true)
}

pub fn run_create(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let name = params["name"].as_str();
    make(host, task, name, &params["pg_num"])?;
    apply(host, task, params)?;
    if truth_of(params, "add_storages") {
        storage::add(
            host,
            &format!("rbd: {name}"),
            &["content rootdir,images", "krbd 0", &format!("pool {name}")],
        )?;
    }
    Ok(())
}

/// A pool of the default size. One that exists is no error.
pub fn make(host: &Host, task: &Task, name: &str, groups: &str) -> Result<(), ApiError> {
    let groups: u64 = groups.parse().unwrap_or(128);
    daemon::command_monitors(
        host,
        task,
        &json!({"prefix": "osd pool create", "pool": name, "pg_num": groups}),
    )
    .map(drop)
}

/// Applies the settings that differ.
pub fn apply(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let name = params["name"].as_str();
    let now =
        daemon::command_monitors(host, task, &json!({"prefix": "osd pool get", "pool": name, "var": "all"}))?
            .json();
    for setting in SETTINGS {
        let Some(value) = params.get(setting) else { continue };
        if same(&now[setting], value) {
            task.line(&format!("skipping '{setting}', did not change"));
            continue;
        }
        task.line(&format!("pool {name}: applying {setting} = {value}"));
        let command = match setting {
            "application" => json!({
                "prefix": "osd pool application enable", "pool": name, "app": value, "yes_i_really_mean_it": true,
            }),
            "size" if value == "1" => json!({
                "prefix": "osd pool set", "pool": name, "var": setting, "val": value, "yes_i_really_mean_it": true,
            }),
            "target_size" => {
                json!({"prefix": "osd pool set", "pool": name, "var": "target_size_bytes", "val": value})
            }
            _ => json!({"prefix": "osd pool set", "pool": name, "var": setting, "val": value}),
        };
        daemon::command_monitors(host, task, &command)?;
    }
    Ok(())
}

fn same(now: &Value, wanted: &str) -> bool {
    match now {
        Value::String(now) => now == wanted,
        other => format!("{other}") == wanted,
    }
}

/// `PUT /nodes/X/ceph/pool/<name>`.
pub fn set(request: &Request<'_>, name: &str) -> Answer {
    let mut params = request.params.clone();
    params.insert("name".to_owned(), name.to_owned());
    schema::verify(&SET, &params)?;
    init::check_initialised(request.host)?;
    start_task(request, "cephsetpool", name, params)
}

/// `DELETE /nodes/X/ceph/pool/<name>`.
pub fn destroy(request: &Request<'_>, name: &str) -> Answer {
    let mut params = request.params.clone();
    params.insert("name".to_owned(), name.to_owned());
    schema::verify(&DESTROY, &params)?;
    init::check_initialised(request.host)?;
    if !truth_of(&params, "force") {
        let used = storage::of_pool(request.host, name).into_iter().find(|_| has_images(request.host, name));
        if let Some(storage) = used {
            return Err(ApiError::die(format!("ceph pool '{name}' still in use by storage '{storage}'\n")));
        }
    }
    start_task(request, "cephdestroypool", name, params)
}

fn has_images(host: &Host, pool: &str) -> bool {
    !host.run(&["timeout", "10", "rbd", "ls", "--pool", pool]).stdout.trim().is_empty()
}

pub fn run_destroy(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let name = params["name"].as_str();
    daemon::command_monitors(host, task, &json!({"prefix": "osd pool get", "pool": name, "var": "size"}))?;
    if truth_of(params, "remove_storages") {
        for storage in storage::of_pool(host, name) {
            storage::remove(host, &storage)?;
        }
    }
    let delete = json!({
        "prefix": "osd pool delete", "pool": name, "pool2": name, "yes_i_really_really_mean_it": true,
    });
    daemon::command_monitors(host, task, &delete).map(drop)
}

/// `GET /nodes/X/ceph/pool`.
pub fn list(host: &Host) -> Answer {
    init::check_initialised(host)?;
    let commands = ["osd dump", "df", "osd crush rule dump", "osd pool autoscale-status"];
    let answers =
        monitors::send_all(host, &commands.map(|prefix| json!({"prefix": prefix}))).map_err(|silence| {
            eprint!("{}", silence.noise);
            silence.error()
        })?;
    let answers: Vec<Value> = answers.iter().map(monitors::Answer::json).collect();
    let [dump, usage, rules, scale] = answers.as_slice() else {
        return Err(ApiError::die("got no answer\n"));
    };
    let find = |list: &Value, key: &str, value: &Value| {
        list.as_array()
            .and_then(|list| list.iter().find(|one| one[key] == *value))
            .cloned()
            .unwrap_or_default()
    };
    let pools = dump["pools"].as_array().cloned().unwrap_or_default();
    let list = pools.iter().map(|pool| {
        let name = &pool["pool_name"];
        let stats = find(&usage["pools"], "name", name)["stats"].clone();
        let scale = find(scale, "pool_name", name);
        let option = |key: &str| pool["options"].get(key).cloned().unwrap_or_default();
        json!({
            "application_metadata": pool["application_metadata"], "autoscale_status": scale,
            "bytes_used": stats["bytes_used"], "crush_rule": pool["crush_rule"].to_string(),
            "crush_rule_name": find(rules, "rule_id", &pool["crush_rule"])["rule_name"],
            "min_size": pool["min_size"], "percent_used": stats["percent_used"],
            "pg_autoscale_mode": pool["pg_autoscale_mode"], "pg_num": pool["pg_num"],
            "pg_num_final": scale["pg_num_final"], "pg_num_min": option("pg_num_min"),
            "pool": pool["pool"].to_string(), "pool_name": name, "size": pool["size"],
            "target_size": option("target_size_bytes"), "target_size_ratio": option("target_size_ratio"),
            "type": if pool["type"] == 3 { "erasure" } else { "replicated" },
        })
    });
    Ok(Value::from(list.collect::<Vec<_>>()).into())
}

/// `GET /nodes/X/ceph/pool/<name>/status`.
pub fn status(host: &Host, name: &str) -> Answer {
    init::check_initialised(host)?;
    let now = monitors::send(host, &json!({"prefix": "osd pool get", "pool": name, "var": "all"}))?.json();
    let mut map = Map::new();
    let flag = |value: &Value| value.as_bool().map_or(value.clone(), |flag| u8::from(flag).into());
    for key in [
        "crush_rule",
        "fast_read",
        "hashpspool",
        "min_size",
        "nodeep-scrub",
        "nodelete",
        "nopgchange",
        "noscrub",
        "nosizechange",
        "pg_autoscale_mode",
        "pg_num",
        "pgp_num",
        "size",
        "use_gmt_hitset",
        "write_fadvise_dontneed",
    ] {
        map.insert(key.to_owned(), flag(&now[key]));
    }
    map.insert("id".to_owned(), now["pool_id"].clone());
    map.insert("name".to_owned(), name.into());
    Ok(Value::Object(map).into())
}
