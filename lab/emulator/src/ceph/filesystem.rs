//! Metadata servers and file systems: `pveceph mds create`, `mds destroy`, `fs create`, `fs destroy` and the
//! corresponding listings.

use serde_json::{Value, json};

use super::conf::CephConf;
use super::daemon::{self, Daemon};
use super::{init, pool, rados, storage};
use crate::api::schema::{self, Kind, Param, optional, parse_boolean};
use crate::api::{ApiError, ApiResult, Params, Request, start_task, with_cluster_lock};
use crate::host::Host;
use crate::tasks::Task;

pub const CREATE_SERVER_SCHEMA: [Param; 2] =
    [optional("name", Kind::Text), optional("hotstandby", Kind::Boolean)];
pub const CREATE_SCHEMA: [Param; 3] = [
    optional("name", Kind::Text),
    optional("pg_num", Kind::Range(8, 32_768)),
    optional("add-storage", Kind::Boolean),
];
pub const DESTROY_SCHEMA: [Param; 3] = [
    optional("name", Kind::Text),
    optional("remove-storages", Kind::Boolean),
    optional("remove-pools", Kind::Boolean),
];
/// The minimum number of placement groups for a metadata pool.
const MIN_METADATA_PGS: u32 = 8;

fn daemon(id: &str) -> Daemon<'_> {
    Daemon { kind: "mds", id }
}

/// `POST /nodes/X/ceph/mds/<name>`.
pub fn create_server(request: &Request<'_>, id: &str) -> ApiResult {
    let host = request.host;
    init::check_installed(host, "ceph-mds")?;
    init::check_initialised(host)?;
    schema::verify(&CREATE_SERVER_SCHEMA, &request.params)?;
    init::link_config(host)?;
    let mut params = request.params.clone();
    params.insert("name".to_owned(), id.to_owned());
    start_task(request, "cephcreatemds", &format!("mds.{id}"), params)
}

pub fn run_create_server(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let mds = daemon(&params["name"]);
    with_cluster_lock(host, init::LOCK, || {
        let mut conf = CephConf::load(host);
        if conf.has_section(&mds.name()) {
            return Err(ApiError::die(format!(
                "MDS '{}' already referenced in ceph config, abort!\n",
                mds.id
            )));
        }
        conf.set("mds", "keyring", "/var/lib/ceph/mds/ceph-$id/keyring");
        conf.set(&mds.name(), "host", &host.nodename());
        conf.set(&mds.name(), "mds_standby_for_name", "pve");
        if params.get("hotstandby").and_then(|text| parse_boolean(text)) == Some(true) {
            conf.set(&mds.name(), "mds_standby_replay", "true");
        }
        task.line(&format!("creating MDS directory '{}'", mds.directory()));
        mds.create_directory(host)?;
        task.line(&format!("creating keys for '{}'", mds.name()));
        mds.create_key(host, task, &["mon", "allow profile mds", "osd", "allow rwx", "mds", "allow *"])?;
        task.line("setting ceph as owner for service directory");
        mds.set_owner(host, task)?;
        conf.save(host)?;
        mds.enable_and_start(host, task)
    })
}

/// `DELETE /nodes/X/ceph/mds/<name>`.
pub fn destroy_server(request: &Request<'_>, id: &str) -> ApiResult {
    init::check_initialised(request.host)?;
    if !CephConf::load(request.host).has_section(&daemon(id).name()) {
        return Err(ApiError::die(format!("no such MDS '{id}'\n")));
    }
    start_task(request, "cephdestroymds", &format!("mds.{id}"), [("name".to_owned(), id.to_owned())].into())
}

pub fn run_destroy_server(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let mds = daemon(&params["name"]);
    with_cluster_lock(host, init::LOCK, || {
        mds.disable_and_stop(host, task)?;
        task.line(&format!("removing ceph-mds directory '{}'", mds.directory()));
        mds.remove_directory(host)?;
        task.line(&format!("removing ceph auth for '{}'", mds.name()));
        daemon::mon_command(host, task, &json!({"prefix": "auth del", "entity": mds.name()}))?;
        let mut conf = CephConf::load(host);
        conf.remove(&mds.name());
        Ok(conf.save(host)?)
    })
}

/// Returns the active and standby metadata servers with their states.
fn servers(host: &Host) -> Result<Vec<Value>, ApiError> {
    let map = rados::query(host, "fs dump")?;
    let standby = map["standbys"].as_array().cloned().unwrap_or_default();
    let active = map["filesystems"].as_array().cloned().unwrap_or_default().into_iter().flat_map(|fs| {
        let info = fs["mdsmap"]["info"].as_object().cloned().unwrap_or_default();
        info.into_iter().map(|(_, server)| server)
    });
    Ok(active.chain(standby).collect())
}

/// `GET /nodes/X/ceph/mds`.
pub fn list_servers(host: &Host) -> ApiResult {
    let running = servers(host)?;
    let conf = CephConf::load(host);
    let list = conf.daemons("mds").into_iter().map(|id| {
        let info = running.iter().find(|server| server["name"] == id);
        let mut entry = json!({
            "direxists": 1, "host": conf.get(&format!("mds.{id}"), "host"), "name": id, "service": 1,
            "state": info.map_or("stopped", |server| server["state"].as_str().unwrap_or("stopped")),
        });
        if let Some(server) = info {
            entry["addr"] = server["addr"].clone();
            entry["rank"] = server["rank"].clone();
        }
        entry
    });
    Ok(Value::from(list.collect::<Vec<_>>()).into())
}

/// `POST /nodes/X/ceph/fs/<name>`.
pub fn create(request: &Request<'_>, name: &str) -> ApiResult {
    let host = request.host;
    schema::verify(&CREATE_SCHEMA, &request.params)?;
    init::check_initialised(host)?;
    if servers(host)?.is_empty() {
        return Err(ApiError::die("no running Metadata Server (MDS) found!\n"));
    }
    if is_set(&request.params, "add-storage") {
        storage::check_name_unused(host, name)?;
    }
    let mut params = request.params.clone();
    params.insert("name".to_owned(), name.to_owned());
    start_task(request, "cephfscreate", name, params)
}

fn is_set(params: &Params, name: &str) -> bool {
    params.get(name).and_then(|text| parse_boolean(text)) == Some(true)
}

pub fn run_create(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let name = params["name"].as_str();
    let pg_count: u32 = params.get("pg_num").and_then(|text| text.parse().ok()).unwrap_or(128);
    let (data, metadata) = (format!("{name}_data"), format!("{name}_metadata"));
    for (kind, pool, pg_count) in
        [("data", &data, pg_count), ("metadata", &metadata, (pg_count / 4).max(MIN_METADATA_PGS))]
    {
        task.line(&format!("creating {kind} pool '{pool}'..."));
        let pg_count = pg_count.to_string();
        pool::create_with_defaults(host, task, pool, &pg_count)?;
        let mut settings: Params =
            [("name".to_owned(), pool.clone()), ("pg_num".to_owned(), pg_count)].into();
        if kind == "data" {
            settings.insert("application".to_owned(), "cephfs".to_owned());
        }
        pool::apply(host, task, &settings)?;
    }
    task.line(&format!("configuring new CephFS '{name}'"));
    daemon::mon_command(
        host,
        task,
        &json!({"prefix": "fs new", "fs_name": name, "metadata": metadata, "data": data}),
    )?;
    task.line(&format!("Successfully create CephFS '{name}'"));
    if is_set(params, "add-storage") {
        task.line(&format!("Adding '{name}' to storage configuration..."));
        let settings = [
            format!("path /mnt/pve/{name}"),
            "content backup,iso,vztmpl".to_owned(),
            format!("fs-name {name}"),
        ];
        storage::add(host, &format!("cephfs: {name}"), &settings.each_ref().map(String::as_str))?;
    }
    Ok(())
}

/// `DELETE /nodes/X/ceph/fs/<name>`.
pub fn destroy(request: &Request<'_>, name: &str) -> ApiResult {
    let mut params = request.params.clone();
    params.insert("name".to_owned(), name.to_owned());
    schema::verify(&DESTROY_SCHEMA, &params)?;
    init::check_initialised(request.host)?;
    start_task(request, "cephfsdestroy", name, params)
}

pub fn run_destroy(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let name = params["name"].as_str();
    let filesystems = daemon::mon_command(host, task, &json!({"prefix": "fs ls"}))?.json();
    let Some(filesystem) =
        filesystems.as_array().and_then(|filesystems| filesystems.iter().find(|fs| fs["name"] == name))
    else {
        return Err(ApiError::die(format!("no such cephfs '{name}'\n")));
    };
    let is_active = |server: &Value| server["state"].as_str().is_some_and(|state| state == "up:active");
    if servers(host)?.iter().any(is_active) {
        return Err(ApiError::die(format!("ceph fs '{name}' is not disabled.\n")));
    }
    if is_set(params, "remove-storages") {
        storage::remove(host, name)?;
    }
    daemon::mon_command(
        host,
        task,
        &json!({"prefix": "fs rm", "fs_name": name, "yes_i_really_mean_it": true}),
    )?;
    if is_set(params, "remove-pools") {
        let data = filesystem["data_pools"].as_array().cloned().unwrap_or_default();
        for pool in data.iter().chain([&filesystem["metadata_pool"]]).filter_map(Value::as_str) {
            task.line(&format!("removing pool '{pool}'"));
            let delete = json!({
                "prefix": "osd pool delete", "pool": pool, "pool2": pool, "yes_i_really_really_mean_it": true,
            });
            daemon::mon_command(host, task, &delete)?;
        }
    }
    Ok(())
}

/// `GET /nodes/X/ceph/fs`.
pub fn list(host: &Host) -> ApiResult {
    init::check_initialised(host)?;
    let filesystems = rados::query(host, "fs ls")?;
    let list = filesystems.as_array().cloned().unwrap_or_default().into_iter().map(|fs| {
        json!({"name": fs["name"], "data_pool": fs["data_pools"][0], "metadata_pool": fs["metadata_pool"],
               "data_pools": fs["data_pools"]})
    });
    Ok(Value::from(list.collect::<Vec<_>>()).into())
}
