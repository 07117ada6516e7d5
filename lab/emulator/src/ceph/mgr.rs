//! `pveceph mgr create` and `destroy`, and the list of managers.

use serde_json::{Value, json};

use super::daemon::{self, Daemon};
use super::{init, monitors};
use crate::api::schema::{self, Kind, Param, optional};
use crate::api::{Answer, ApiError, Params, Request, start_task};
use crate::host::Host;
use crate::tasks::Task;

pub const CREATE: [Param; 1] = [optional("id", Kind::Text)];

fn daemon(id: &str) -> Daemon<'_> {
    Daemon { kind: "mgr", id }
}

/// `POST /nodes/X/ceph/mgr/<id>`.
pub fn create(request: &Request<'_>, id: &str) -> Answer {
    let host = request.host;
    init::check_installed(host, "ceph-mgr")?;
    init::check_initialised(host)?;
    schema::verify(&CREATE, &request.params)?;
    init::link(host)?;
    start_task(request, "cephcreatemgr", &format!("mgr.{id}"), [("id".to_owned(), id.to_owned())].into())
}

pub fn run_create(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    daemon::command_monitors(host, task, &json!({"prefix": "mgr stat"}))?;
    make(host, task, &params["id"])
}

/// Makes a manager, also that of the first monitor's node.
pub fn make(host: &Host, task: &Task, id: &str) -> Result<(), ApiError> {
    let mgr = daemon(id);
    let directory = mgr.directory();
    if host.exists(&directory) {
        return Err(ApiError::die(format!("ceph manager directory '{directory}' already exists\n")));
    }
    task.line(&format!("creating manager directory '{directory}'"));
    mgr.make_directory(host)?;
    task.line(&format!("creating keys for '{}'", mgr.name()));
    mgr.make_key(host, task, &["mon", "allow profile mgr", "osd", "allow *", "mds", "allow *"])?;
    task.line("setting owner for directory");
    mgr.hand_over(host, task)?;
    mgr.enable_and_start(host, task)
}

/// `DELETE /nodes/X/ceph/mgr/<id>`.
pub fn destroy(request: &Request<'_>, id: &str) -> Answer {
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
    daemon::command_monitors(host, task, &json!({"prefix": "auth del", "entity": mgr.name()})).map(drop)
}

/// `GET /nodes/X/ceph/mgr`.
pub fn list(host: &Host) -> Answer {
    let answers =
        monitors::send_all(host, &[json!({"prefix": "mgr dump"}), json!({"prefix": "mgr metadata"})])
            .map_err(|silence| silence.error())?;
    let [map, metadata] = answers.as_slice() else { return Err(ApiError::die("got no answer\n")) };
    let map = map.json();
    let list = metadata.json().as_array().cloned().unwrap_or_default().into_iter().map(|about| {
        let state = if map["active_name"] == about["name"] { "active" } else { "standby" };
        json!({
            "addr": about["addr"], "ceph_version": about["ceph_version"], "host": about["hostname"],
            "ceph_version_short": about["ceph_version_short"], "direxists": 1, "name": about["name"],
            "service": 1, "state": state,
        })
    });
    Ok(Value::from(list.collect::<Vec<_>>()).into())
}
