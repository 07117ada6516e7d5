//! Pools: `pveceph pool create`, `set`, `destroy`, `ls` and `get`. A failure inside a task is reported only in that
//! task, and the command still exits with 0.

use serde_json::{Map, Value, json};

use super::daemon;
use super::{init, rados, storage};
use crate::api::schema::{self, Kind, Param, optional, parse_boolean, required};
use crate::api::{ApiError, ApiResult, Params, Request, start_task};
use crate::corosync;
use crate::host::Host;
use crate::tasks::Task;

const AUTOSCALE_MODES: &[&str] = &["on", "off", "warn"];
const APPLICATIONS: &[&str] = &["rbd", "cephfs", "rgw"];

pub const CREATE_SCHEMA: [Param; 13] = [
    required("name", Kind::Text),
    optional("size", Kind::Range(1, 7)),
    optional("min_size", Kind::Range(1, 7)),
    optional("pg_num", Kind::Range(1, 32_768)),
    optional("pg_num_min", Kind::Range(0, 32_768)),
    optional("pg_autoscale_mode", Kind::OneOf(AUTOSCALE_MODES)),
    optional("application", Kind::OneOf(APPLICATIONS)),
    optional("crush_rule", Kind::Text),
    optional("target_size", Kind::Text),
    optional("target_size_ratio", Kind::Number(0)),
    optional("add_storages", Kind::Boolean),
    optional("erasure-coding", Kind::Text),
    optional("node", Kind::Text),
];
pub const SET_SCHEMA: [Param; 11] = [
    required("name", Kind::Text),
    optional("size", Kind::Range(1, 7)),
    optional("min_size", Kind::Range(1, 7)),
    optional("pg_num", Kind::Range(1, 32_768)),
    optional("pg_num_min", Kind::Range(0, 32_768)),
    optional("pg_autoscale_mode", Kind::OneOf(AUTOSCALE_MODES)),
    optional("application", Kind::OneOf(APPLICATIONS)),
    optional("crush_rule", Kind::Text),
    optional("target_size", Kind::Text),
    optional("target_size_ratio", Kind::Number(0)),
    optional("node", Kind::Text),
];
pub const DESTROY_SCHEMA: [Param; 4] = [
    required("name", Kind::Text),
    optional("force", Kind::Boolean),
    optional("remove_storages", Kind::Boolean),
    optional("remove_ecprofile", Kind::Boolean),
];

/// A pool's settings in the order in which PVE applies them.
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
pub fn create(request: &Request<'_>) -> ApiResult {
    let host = request.host;
    schema::verify(&CREATE_SCHEMA, &request.params)?;
    init::check_initialised(host)?;
    if !corosync::has_quorum(host) {
        return Err(ApiError::die("cluster not ready - no quorum?\n"));
    }
    if request.params.contains_key("erasure-coding") {
        return Err(crate::modelled::not_modelled_error(host, "an erasure-coded Ceph pool"));
    }
    if is_set(&request.params, "add_storages") {
        storage::check_name_unused(host, &request.params["name"])?;
    }
    rados::query(host, "mon stat")?;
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

fn is_set(params: &Params, name: &str) -> bool {
    params.get(name).and_then(|text| parse_boolean(text)) == Some(true)
}

pub fn run_create(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let name = params["name"].as_str();
    create_with_defaults(host, task, name, &params["pg_num"])?;
    apply(host, task, params)?;
    if is_set(params, "add_storages") {
        storage::add(
            host,
            &format!("rbd: {name}"),
            &["content rootdir,images", "krbd 0", &format!("pool {name}")],
        )?;
    }
    Ok(())
}

/// Creates a pool with the default number of replicas. It is not an error if the pool already exists.
pub fn create_with_defaults(host: &Host, task: &Task, name: &str, pg_count: &str) -> Result<(), ApiError> {
    let pg_count: u64 = pg_count.parse().unwrap_or(128);
    daemon::mon_command(host, task, &json!({"prefix": "osd pool create", "pool": name, "pg_num": pg_count}))
        .map(drop)
}

/// Applies the settings that differ from the pool's current ones.
pub fn apply(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let name = params["name"].as_str();
    let current =
        daemon::mon_command(host, task, &json!({"prefix": "osd pool get", "pool": name, "var": "all"}))?
            .json();
    for setting in SETTINGS {
        let Some(value) = params.get(setting) else { continue };
        if has_value(&current[setting], value) {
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
        daemon::mon_command(host, task, &command)?;
    }
    Ok(())
}

fn has_value(current: &Value, desired: &str) -> bool {
    match current {
        Value::String(current) => current == desired,
        other => format!("{other}") == desired,
    }
}

/// `PUT /nodes/X/ceph/pool/<name>`.
pub fn set(request: &Request<'_>, name: &str) -> ApiResult {
    let mut params = request.params.clone();
    params.insert("name".to_owned(), name.to_owned());
    schema::verify(&SET_SCHEMA, &params)?;
    init::check_initialised(request.host)?;
    start_task(request, "cephsetpool", name, params)
}

/// `DELETE /nodes/X/ceph/pool/<name>`.
pub fn destroy(request: &Request<'_>, name: &str) -> ApiResult {
    let mut params = request.params.clone();
    params.insert("name".to_owned(), name.to_owned());
    schema::verify(&DESTROY_SCHEMA, &params)?;
    init::check_initialised(request.host)?;
    if !is_set(&params, "force") {
        let using_storage = storage::storages_using_pool(request.host, name)
            .into_iter()
            .find(|_| has_images(request.host, name));
        if let Some(storage) = using_storage {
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
    daemon::mon_command(host, task, &json!({"prefix": "osd pool get", "pool": name, "var": "size"}))?;
    if is_set(params, "remove_storages") {
        for storage in storage::storages_using_pool(host, name) {
            storage::remove(host, &storage)?;
        }
    }
    let delete = json!({
        "prefix": "osd pool delete", "pool": name, "pool2": name, "yes_i_really_really_mean_it": true,
    });
    daemon::mon_command(host, task, &delete).map(drop)
}

/// `GET /nodes/X/ceph/pool`.
pub fn list(host: &Host) -> ApiResult {
    init::check_initialised(host)?;
    let commands = ["osd dump", "df", "osd crush rule dump", "osd pool autoscale-status"];
    let responses =
        rados::send_all(host, &commands.map(|prefix| json!({"prefix": prefix}))).map_err(|error| {
            eprint!("{}", error.stderr);
            error.to_api_error()
        })?;
    let responses: Vec<Value> = responses.iter().map(rados::Response::json).collect();
    let [dump, usage, rules, autoscale] = responses.as_slice() else {
        return Err(ApiError::die("no response from the Ceph monitors\n"));
    };
    let find = |list: &Value, key: &str, value: &Value| {
        list.as_array()
            .and_then(|list| list.iter().find(|entry| entry[key] == *value))
            .cloned()
            .unwrap_or_default()
    };
    let pools = dump["pools"].as_array().cloned().unwrap_or_default();
    let list = pools.iter().map(|pool| {
        let name = &pool["pool_name"];
        let stats = find(&usage["pools"], "name", name)["stats"].clone();
        let autoscale = find(autoscale, "pool_name", name);
        let option = |key: &str| pool["options"].get(key).cloned().unwrap_or_default();
        json!({
            "application_metadata": pool["application_metadata"], "autoscale_status": autoscale,
            "bytes_used": stats["bytes_used"], "crush_rule": pool["crush_rule"].to_string(),
            "crush_rule_name": find(rules, "rule_id", &pool["crush_rule"])["rule_name"],
            "min_size": pool["min_size"], "percent_used": stats["percent_used"],
            "pg_autoscale_mode": pool["pg_autoscale_mode"], "pg_num": pool["pg_num"],
            "pg_num_final": autoscale["pg_num_final"], "pg_num_min": option("pg_num_min"),
            "pool": pool["pool"].to_string(), "pool_name": name, "size": pool["size"],
            "target_size": option("target_size_bytes"), "target_size_ratio": option("target_size_ratio"),
            "type": if pool["type"] == 3 { "erasure" } else { "replicated" },
        })
    });
    Ok(Value::from(list.collect::<Vec<_>>()).into())
}

/// `GET /nodes/X/ceph/pool/<name>/status`.
pub fn status(host: &Host, name: &str) -> ApiResult {
    init::check_initialised(host)?;
    let current = rados::send(host, &json!({"prefix": "osd pool get", "pool": name, "var": "all"}))?.json();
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
        map.insert(key.to_owned(), flag(&current[key]));
    }
    map.insert("id".to_owned(), current["pool_id"].clone());
    map.insert("name".to_owned(), name.into());
    Ok(Value::Object(map).into())
}
