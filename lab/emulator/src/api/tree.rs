//! Routing: maps each method and path to its handler, checks who may call it, and defines what `pvesh ls` lists.

use serde_json::{Value, json};

use crate::host::Host;
use crate::{ceph, modelled};

use super::not_modelled;
use super::schema::{self};
use super::worker::{self, TaskRequest};
use super::{
    ApiResult, Params, Reply, Request, access, acl, backups, cluster, cluster_config, create, groups,
    high_availability, join, membership, nodes, notifications, passwords, pools, qemu, resources, roles,
    settings, storage, users, zfs,
};

/// An entry in the listing of a path: its name, whether it is a directory, and whether it supports `create`.
pub type Child = (&'static str, bool, bool);

/// Handles one request. Requests for other nodes are not handled here, because the HTTP layer forwards them.
pub fn call(request: &Request<'_>) -> ApiResult {
    let host = request.host;
    if let Some(feature) = modelled::unmodelled_in_call(request.method, request.path, &request.params) {
        return Err(modelled::not_modelled_error(host, &feature));
    }
    let parts: Vec<&str> = request.path.split('/').filter(|part| !part.is_empty()).collect();
    match (request.method, parts.as_slice()) {
        ("GET", ["version"]) => cluster::version(),
        ("GET", ["access", "ticket"]) => Ok(Reply::default()),
        ("POST", ["access", "ticket"]) => access::login(request),
        (_, ["access", "users", rest @ ..]) => users::call(request, rest),
        (_, ["access", "groups", id @ ..]) => groups::call(request, id.first().copied()),
        (_, ["access", "roles", id @ ..]) => roles::call(request, id.first().copied()),
        ("GET", ["access", "domains"]) => users::realms(),
        ("GET", ["access", "acl"]) => acl::list_entries(request),
        ("PUT", ["access", "acl"]) => acl::change(request),
        ("GET", ["access", "permissions"]) => acl::permissions(request),
        ("PUT", ["access", "password"]) => passwords::change_password(request),
        (_, ["pools", id @ ..]) => pools::call(request, id.first().copied()),
        (_, ["storage", id @ ..]) => storage::call(request, id.first().copied()),
        ("GET", ["cluster", "status"]) => {
            request.caller.require(host, "/", "Sys.Audit")?;
            cluster::status(host)
        }
        (_, ["cluster", "ha", rest @ ..]) if !rest.is_empty() => high_availability::call(request, rest),
        (_, ["cluster", "notifications", rest @ ..]) => notifications::call(request, rest),
        ("DELETE", ["cluster", "replication", id]) => zfs::delete_replication_job(request, id),
        ("POST", ["cluster", "backup"]) => backups::change(request, None),
        ("PUT" | "DELETE", ["cluster", "backup", id]) => backups::change(request, Some(id)),
        ("GET", ["nodes", _, "storage", id, "content"]) => {
            if request.params.contains_key("content") {
                backups::list_backups(host, id)
            } else {
                backups::list_backups_and_disks(host, id)
            }
        }
        ("GET", ["nodes", _, kind @ ("qemu" | "lxc")]) => resources::list_guests(request, *kind == "lxc"),
        (_, ["nodes", _, "qemu", rest @ ..]) => qemu::call(request, rest),
        ("GET", ["cluster", "nextid"]) => qemu::next_id(host),
        ("GET", ["cluster", "resources"]) => resources::list(request),
        ("GET", ["cluster", "options"]) => settings::options(host),
        ("PUT", ["cluster", "options"]) => settings::change_options(request),
        ("GET", ["cluster", "config", ..]) => {
            request.caller.require(host, "/", "Sys.Audit")?;
            read_config(request, &parts[2..])
        }
        (_, ["cluster", "ceph", rest @ ..]) if !rest.is_empty() => ceph::call_cluster(request, rest),
        ("GET", ["cluster", "tasks"]) => cluster::tasks(host),
        ("POST", ["cluster", "config"]) => {
            request.caller.require_root()?;
            create::check(host, &request.params)?;
            start(request, "clustercreate", &request.params["clustername"])
        }
        ("POST", ["cluster", "config", "join"]) => {
            request.caller.require_root()?;
            schema::verify(&join::SCHEMA, &request.params)?;
            start(request, "clusterjoin", "")
        }
        ("POST", ["cluster", "config", "nodes", node]) => {
            request.caller.require_root()?;
            let mut params = request.params.clone();
            params.insert("node".to_owned(), (*node).to_owned());
            membership::add(host, &params)
        }
        ("DELETE", ["cluster", "config", "nodes", node]) => {
            request.caller.require_root()?;
            membership::remove(host, node)
        }
        ("GET", ["nodes"]) => resources::list_nodes(host),
        (method, ["nodes", node, rest @ ..]) if !rest.is_empty() => nodes::call(request, method, node, rest),
        ("GET", path) if children(path).is_some() => {
            let list = children(path).unwrap_or_default();
            Ok(list.iter().map(|(name, ..)| json!({"subdir": name})).collect::<Vec<_>>())
                .map(|list| Value::from(list).into())
        }
        _ => Err(not_modelled(request)),
    }
}

/// Returns the node that the path refers to, unless it is the local node.
pub fn remote_node(host: &Host, path: &str) -> Option<String> {
    let mut parts = path.split('/').filter(|part| !part.is_empty());
    let node = parts.next().filter(|first| *first == "nodes").and(parts.next())?;
    parts.next()?;
    (node != "localhost" && node != host.nodename()).then(|| node.to_owned())
}

fn read_config(request: &Request<'_>, subpath: &[&str]) -> ApiResult {
    let host = request.host;
    match subpath {
        [] => cluster_config::index(),
        ["apiversion"] => Ok(Value::from("1").into()),
        ["qdevice"] => Ok(cluster_config::qdevice(host).into()),
        ["totem"] => cluster_config::totem(host),
        ["join"] => cluster_config::join_info(host, &request.params),
        ["nodes"] => cluster_config::nodes(host),
        _ => Err(not_modelled(request)),
    }
}

fn start(request: &Request<'_>, kind: &str, id: &str) -> ApiResult {
    start_task(request, kind, id, request.params.clone())
}

/// Starts a task of a kind that `worker` implements, and returns its UPID.
pub fn start_task(request: &Request<'_>, kind: &str, id: &str, params: Params) -> ApiResult {
    let task_request =
        TaskRequest { kind: kind.to_owned(), id: id.to_owned(), user: request.caller.user.clone(), params };
    Ok(Value::from(worker::start(request.host, &request.caller, task_request)?).into())
}

/// Returns the entries under a path, for `pvesh ls`.
pub fn children(path: &[&str]) -> Option<Vec<Child>> {
    Some(match path {
        [] => vec![
            ("access", true, false),
            ("cluster", true, false),
            ("nodes", true, false),
            ("pools", true, false),
            ("storage", true, false),
            ("version", false, false),
        ],
        ["cluster", "config"] => vec![
            ("apiversion", false, false),
            ("join", false, true),
            ("nodes", true, false),
            ("qdevice", false, false),
            ("totem", false, false),
        ],
        _ => return None,
    })
}
