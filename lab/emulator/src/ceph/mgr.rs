//! `pveceph mgr create` and `destroy`, and the listing of managers.

use serde_json::{Value, json};

use super::daemon::{self, Daemon};
use super::{init, rados};
use crate::api::schema::{self, Kind, Param, optional};
use crate::api::{ApiError, ApiResult, Params, Request, start_task};
use crate::host::Host;
use crate::tasks::Task;

pub const CREATE_SCHEMA: [Param; 1] = [optional("id", Kind::Text)];

fn daemon(id: &str) -> Daemon<'_> {
    Daemon { kind: "mgr", id }
}

/// `POST /nodes/X/ceph/mgr/<id>`.
pub fn create(request: &Request<'_>, id: &str) -> ApiResult {
    let host = request.host;
    init::check_installed(host, "ceph-mgr")?;
    init::check_initialised(host)?;
    schema::verify(&CREATE_SCHEMA, &request.params)?;
    init::link_config(host)?;
    start_task(request, "cephcreatemgr", &format!("mgr.{id}"), [("id".to_owned(), id.to_owned())].into())
}

pub fn run_create(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    daemon::mon_command(host, task, &json!({"prefix": "mgr stat"}))?;
    create_daemon(host, task, &params["id"])
}

/// Creates and starts a manager. Also used for the manager that is created along with the first monitor.
pub fn create_daemon(host: &Host, task: &Task, id: &str) -> Result<(), ApiError> {
    let mgr = daemon(id);
    let directory = mgr.directory();
    if host.exists(&directory) {
        return Err(ApiError::die(format!("ceph manager directory '{directory}' already exists\n")));
    }
    task.line(&format!("creating manager directory '{directory}'"));
    mgr.create_directory(host)?;
    task.line(&format!("creating keys for '{}'", mgr.name()));
    mgr.create_key(host, task, &["mon", "allow profile mgr", "osd", "allow *", "mds", "allow *"])?;
    task.line("setting owner for directory");
    mgr.set_owner(host, task)?;
    mgr.enable_and_start(host, task)
}

/// `DELETE /nodes/X/ceph/mgr/<id>`.
pub fn destroy(request: &Request<'_>, id: &str) -> ApiResult {
    init::check_initialised(request.host)?;
    let directory = daemon(id).directory();
    if !request.host.exists(&directory) {
        return Err(ApiError::errno(format!("ceph manager directory '{directory}' not found\n"), 2));
    }
    start_task(request, "cephdestroymgr", &format!("mgr.{id}"), [("id".to_owned(), id.to_owned())].into())
}

pub fn run_destroy(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let mgr = daemon(&params["id"]);
    mgr.disable_and_stop(host, task)?;
    task.line(&format!("removing manager directory '{}'", mgr.directory()));
    mgr.remove_directory(host)?;
    task.line(&format!("removing authkeys for {}", mgr.name()));
    daemon::mon_command(host, task, &json!({"prefix": "auth del", "entity": mgr.name()})).map(drop)
}

/// `GET /nodes/X/ceph/mgr`.
pub fn list(host: &Host) -> ApiResult {
    let responses =
        rados::send_all(host, &[json!({"prefix": "mgr dump"}), json!({"prefix": "mgr metadata"})])
            .map_err(|error| error.to_api_error())?;
    let [map, metadata] = responses.as_slice() else {
        return Err(ApiError::die("no response from the Ceph monitors\n"));
    };
    let map = map.json();
    let list = metadata.json().as_array().cloned().unwrap_or_default().into_iter().map(|info| {
        let state = if map["active_name"] == info["name"] { "active" } else { "standby" };
        json!({
            "addr": info["addr"], "ceph_version": info["ceph_version"], "host": info["hostname"],
            "ceph_version_short": info["ceph_version_short"], "direxists": 1, "name": info["name"],
            "service": 1, "state": state,
        })
    });
    Ok(Value::from(list.collect::<Vec<_>>()).into())
}
