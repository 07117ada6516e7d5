//! The state of the Ceph cluster as a whole: `pveceph status`, `/cluster/ceph/status` and `/cluster/ceph/metadata`.
//! Also `pveceph start` and `stop`.

use serde_json::{Map, Value, json};

use super::{init, rados};
use crate::api::{ApiError, ApiResult};
use crate::host::Host;

/// `pveceph status`: prints the output of `ceph -s`, with a timeout of fifteen seconds.
pub fn print_status(host: &Host) -> Result<(), ApiError> {
    init::check_initialised(host)?;
    let output = host.run(&["timeout", "15", "ceph", "-s"]);
    print!("{}", output.stdout);
    eprint!("{}", output.stderr);
    match output.status {
        0 => Ok(()),
        124 => Err(ApiError::errno("command 'ceph -s' failed: got timeout\n", 4)),
        status => Err(ApiError::errno(
            format!("command 'ceph -s' failed: exit code {status}\n"),
            u8::try_from(status).unwrap_or(255),
        )),
    }
}

/// `pveceph start` and `stop`: acts on all of this node's daemons, on those of one kind, or on a single daemon.
pub fn start_or_stop(host: &Host, verb: &str, service: Option<&str>) -> Result<(), ApiError> {
    init::check_initialised(host)?;
    let unit = match service.unwrap_or("ceph").split_once('.') {
        Some((kind, id)) => format!("ceph-{kind}@{id}.service"),
        None if service.is_none_or(|name| name == "ceph") => "ceph.target".to_owned(),
        None => format!("ceph-{}.target", service.unwrap_or_default()),
    };
    let output = host.run(&["systemctl", verb, &unit]);
    if output.succeeded() {
        Ok(())
    } else {
        Err(ApiError::die(format!("{}\ncommand 'systemctl {verb} {unit}' failed\n", output.stderr.trim())))
    }
}

fn query_all<const N: usize>(host: &Host, commands: [Value; N]) -> Result<[Value; N], ApiError> {
    let responses = rados::send_all(host, &commands).map_err(|error| {
        eprint!("{}", error.stderr);
        error.to_api_error()
    })?;
    let responses: Vec<Value> = responses.iter().map(rados::Response::json).collect();
    responses.try_into().map_err(|_| ApiError::die("no response from the Ceph monitors\n"))
}

/// `GET /cluster/ceph/status`: the status with full details of health, monitors and managers.
pub fn cluster(host: &Host) -> ApiResult {
    let [mut status, health, mons, managers] = query_all(
        host,
        [
            json!({"prefix": "status"}),
            json!({"prefix": "health", "detail": "detail"}),
            json!({"prefix": "mon dump"}),
            json!({"prefix": "mgr dump"}),
        ],
    )?;
    for (name, value) in [("health", health), ("monmap", mons), ("mgrmap", managers)] {
        status[name] = value;
    }
    Ok(status.into())
}

/// `GET /cluster/ceph/metadata`: the metadata that each daemon reports, keyed by its name and node.
pub fn metadata(host: &Host) -> ApiResult {
    let [mons, managers, servers, osds] = query_all(
        host,
        ["mon metadata", "mgr metadata", "mds metadata", "osd metadata"]
            .map(|prefix| json!({"prefix": prefix})),
    )?;
    let mut versions = Map::new();
    for daemon in [&mons, &managers, &osds].into_iter().filter_map(Value::as_array).flatten() {
        let (Some(node), Some(version)) =
            (daemon["hostname"].as_str(), daemon["ceph_version_short"].as_str())
        else {
            continue;
        };
        let commit = daemon["ceph_version"].as_str().and_then(|text| text.split(['(', ')']).nth(1));
        versions.insert(
            node.to_owned(),
            json!({
                "buildcommit": commit,
                "version": {"parts": version.split('.').collect::<Vec<_>>(), "str": version},
            }),
        );
    }
    let (mon, mgr, mds) = (by_name(&mons), by_name(&managers), by_name(&servers));
    Ok(json!({"mon": mon, "mgr": mgr, "mds": mds, "node": versions, "osd": osds}).into())
}

fn by_name(daemons: &Value) -> Map<String, Value> {
    let entries = daemons.as_array().cloned().unwrap_or_default().into_iter();
    entries
        .map(|mut daemon| {
            let text = |key: &str| daemon[key].as_str().unwrap_or_default().to_owned();
            let key = format!("{}@{}", text("name"), text("hostname"));
            daemon["direxists"] = json!(1);
            daemon["service"] = json!(1);
            (key, daemon)
        })
        .collect()
}

/// `GET /nodes/X/ceph/rules`.
pub fn rules(host: &Host) -> ApiResult {
    let rules = rados::query(host, "osd crush rule ls")?;
    let rules = rules.as_array().cloned().unwrap_or_default();
    Ok(Value::from(rules.into_iter().map(|name| json!({"name": name})).collect::<Vec<_>>()).into())
}
