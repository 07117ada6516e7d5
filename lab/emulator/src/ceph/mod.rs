//! Proxmox VE's Ceph layer: `pveceph` and the API behind it. The Ceph daemons, units and programs are real. This module
//! emulates only PVE's own queries, file changes, checks and output.

mod conf;
mod daemon;
pub mod disks;
pub mod filesystem;
pub mod init;
pub mod mgr;
pub mod monitor;
pub mod osd;
pub mod pool;
mod rados;
mod status;
mod storage;
mod volumes;

use serde_json::Value;

use crate::api::{ApiError, ApiResult, Params, Request, not_modelled};
use crate::host::Host;
use crate::tasks::Task;

pub use rados::query;
pub use status::{print_status, start_or_stop};
pub use storage::{Storage, add as add_storage, remove as remove_storage, set as set_storage, storages};

/// Dispatches a request for a path under `/nodes/X/ceph` or `/nodes/X/disks`.
pub fn call(request: &Request<'_>, rest: &[&str]) -> ApiResult {
    let host = request.host;
    let privilege = if request.method == "GET" { "Sys.Audit" } else { "Sys.Modify" };
    request.caller.require(host, "/", privilege)?;
    if request.method == "GET" && rest[0] == "ceph" {
        init::check_initialised(host)?;
    }
    match (request.method, rest) {
        ("GET", ["disks", "list"]) => disks::list(host),
        ("POST", ["ceph", "init"]) => init::init(request),
        ("GET", ["ceph", "status"]) => status::cluster(host),
        ("GET", ["ceph", "mon"]) => monitor::list(host),
        ("POST", ["ceph", "mon", id]) => monitor::create(request, id),
        ("DELETE", ["ceph", "mon", id]) => monitor::destroy(request, id),
        ("GET", ["ceph", "mgr"]) => mgr::list(host),
        ("POST", ["ceph", "mgr", id]) => mgr::create(request, id),
        ("DELETE", ["ceph", "mgr", id]) => mgr::destroy(request, id),
        ("GET", ["ceph", "osd"]) => osd::tree(host),
        ("POST", ["ceph", "osd"]) => osd::create(request),
        ("DELETE", ["ceph", "osd", id]) => osd::destroy(request, id),
        ("POST", ["ceph", "osd", id, verb @ ("in" | "out")]) => osd::mark(request, id, verb),
        ("GET", ["ceph", "pool"]) => pool::list(host),
        ("POST", ["ceph", "pool"]) => pool::create(request),
        ("PUT", ["ceph", "pool", name]) => pool::set(request, name),
        ("DELETE", ["ceph", "pool", name]) => pool::destroy(request, name),
        ("GET", ["ceph", "pool", name, "status"]) => pool::status(host, name),
        ("GET", ["ceph", "mds"]) => filesystem::list_servers(host),
        ("POST", ["ceph", "mds", name]) => filesystem::create_server(request, name),
        ("DELETE", ["ceph", "mds", name]) => filesystem::destroy_server(request, name),
        ("GET", ["ceph", "fs"]) => filesystem::list(host),
        ("POST", ["ceph", "fs", name]) => filesystem::create(request, name),
        ("DELETE", ["ceph", "fs", name]) => filesystem::destroy(request, name),
        ("GET", ["ceph", "rules"]) => status::rules(host),
        ("GET", ["ceph", "cfg", "raw"]) => Ok(Value::from(host.read_text(conf::PATH)?).into()),
        _ => Err(not_modelled(request)),
    }
}

/// Dispatches a request for a path under `/cluster/ceph`.
pub fn call_cluster(request: &Request<'_>, rest: &[&str]) -> ApiResult {
    let host = request.host;
    request.caller.require(host, "/", "Sys.Audit")?;
    init::check_initialised(host)?;
    match (request.method, rest) {
        ("GET", ["status"]) => status::cluster(host),
        ("GET", ["metadata"]) => status::metadata(host),
        _ => Err(not_modelled(request)),
    }
}

/// Runs a Ceph task of the given kind.
pub fn run(host: &Host, task: &Task, kind: &str, params: &Params) -> Result<(), ApiError> {
    match kind {
        "cephcreatemon" => monitor::run_create(host, task, params),
        "cephdestroymon" => monitor::run_destroy(host, task, params),
        "cephcreatemgr" => mgr::run_create(host, task, params),
        "cephdestroymgr" => mgr::run_destroy(host, task, params),
        "cephcreateosd" => osd::run_create(host, task, params),
        "cephdestroyosd" => osd::run_destroy(host, task, params),
        "cephcreatepool" => pool::run_create(host, task, params),
        "cephsetpool" => pool::apply(host, task, params),
        "cephdestroypool" => pool::run_destroy(host, task, params),
        "cephcreatemds" => filesystem::run_create_server(host, task, params),
        "cephdestroymds" => filesystem::run_destroy_server(host, task, params),
        "cephfscreate" => filesystem::run_create(host, task, params),
        "cephfsdestroy" => filesystem::run_destroy(host, task, params),
        other => Err(ApiError::die(format!("no such worker '{other}'\n"))),
    }
}
