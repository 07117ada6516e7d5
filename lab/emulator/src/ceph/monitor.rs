//! `pveceph mon create` and `destroy`, and the listing of monitors.

use std::net::IpAddr;

use serde_json::{Value, json};

use super::conf::CephConf;
use super::daemon::{self, Daemon};
use super::init::{self, ADMIN_KEYRING, CRASH_KEYRING, MON_KEYRING};
use super::{mgr, rados};
use crate::api::schema::{self, Kind, Param, optional};
use crate::api::{ApiError, ApiResult, Params, Request, start_task, with_cluster_lock};
use crate::host::Host;
use crate::tasks::Task;

pub const CREATE_SCHEMA: [Param; 2] = [optional("monid", Kind::Text), optional("mon-address", Kind::Address)];
/// A marker file that is written when a monitor is purged. PVE assumes that the monitor still exists until pvestatd has
/// read the next ceph.conf. The emulator imitates this by failing the next attempt to create a monitor.
pub(super) const PURGED_MARKER: &str = "/var/lib/pve-lab/shared/purged-monitor";
const MONMAP_PATH: &str = "/tmp/monmap";
/// The number of attempts to reach the first monitor. Each takes up to five seconds.
const FIRST_MONITOR_ATTEMPTS: u32 = 12;

fn daemon(id: &str) -> Daemon<'_> {
    Daemon { kind: "mon", id }
}

/// `POST /nodes/X/ceph/mon/<monid>`.
pub fn create(request: &Request<'_>, id: &str) -> ApiResult {
    let host = request.host;
    schema::verify(&CREATE_SCHEMA, &request.params)?;
    init::check_initialised(host)?;
    init::link_config(host)?;
    let conf = CephConf::load(host);
    let monmap = match rados::send_all(host, &[json!({"prefix": "mon dump"})]) {
        Ok(responses) => responses.first().map(|response| response.json()).unwrap_or_default(),
        Err(_) if !conf.mon_hosts().is_empty() || host.exists(PURGED_MARKER) => {
            if host.exists(PURGED_MARKER) {
                host.remove(PURGED_MARKER)?;
            }
            return Err(ApiError::die("Could not connect to ceph cluster despite configured monitors\n"));
        }
        Err(error) => {
            eprint!("{}", error.stderr);
            Value::Null
        }
    };
    let address = match request.params.get("mon-address") {
        Some(address) => address.clone(),
        None => public_address(host, &conf)?,
    };
    let mons = monmap["mons"].as_array().cloned().unwrap_or_default();
    if mons.iter().any(|mon| address_of(mon) == address) {
        return Err(ApiError::die(format!("monitor address '{address}' already in use\n")));
    }
    if mons.iter().any(|mon| mon["name"] == id) {
        return Err(ApiError::die(format!("monitor '{id}' already exists\n")));
    }
    let params =
        [("monid", id), ("address", &address)].map(|(key, value)| (key.to_owned(), value.to_owned()));
    start_task(request, "cephcreatemon", &format!("mon.{id}"), params.into())
}

/// Returns this node's address in the public network, and fails unless there is exactly one.
fn public_address(host: &Host, conf: &CephConf) -> Result<String, ApiError> {
    let Some(network) = conf.get("global", "public_network") else {
        return host.own_address().ok_or_else(|| ApiError::die("unable to find local address\n"));
    };
    let mut candidates: Vec<String> = host
        .system
        .addresses()
        .into_iter()
        .filter(|address| network.split(',').any(|network| is_in_network(*address, network.trim())))
        .map(|address| address.to_string())
        .collect();
    candidates.dedup();
    match candidates.as_slice() {
        [] => Err(ApiError::die(format!(
            "No active IP found for the requested ceph public network '{network}' on node '{}'\n",
            host.nodename()
        ))),
        [address] => Ok(address.clone()),
        addresses => Err(ApiError::die(format!(
            "Multiple IPs for ceph public network '{network}' detected on {}:\n{}\nuse 'mon-address' to specify one of them.\n",
            host.nodename(),
            addresses.join("\n")
        ))),
    }
}

fn is_in_network(address: IpAddr, network: &str) -> bool {
    let Some((base, length)) = network.split_once('/') else { return false };
    let (Ok(base), Ok(length)) = (base.parse::<IpAddr>(), length.parse::<u32>()) else { return false };
    let same_prefix =
        |a: u128, b: u128, bits: u32| length <= bits && (length == 0 || (a ^ b) >> (bits - length) == 0);
    match (address, base) {
        (IpAddr::V4(a), IpAddr::V4(b)) => same_prefix(u32::from(a).into(), u32::from(b).into(), 32),
        (IpAddr::V6(a), IpAddr::V6(b)) => same_prefix(a.into(), b.into(), 128),
        _ => false,
    }
}

/// Returns a monitor's address from the monitor map, without the port.
fn address_of(mon: &Value) -> String {
    let address = mon["public_addr"].as_str().or_else(|| mon["addr"].as_str()).unwrap_or_default();
    let address = address.rsplit_once(':').map_or(address, |(address, _)| address);
    address.trim_matches(['[', ']']).to_owned()
}

/// Runs the creation task. It holds the ceph.conf lock throughout, so a concurrent attempt to create another monitor
/// waits for ten seconds and then fails.
pub fn run_create(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let (id, address) = (params["monid"].as_str(), params["address"].as_str());
    with_cluster_lock(host, init::LOCK, || {
        let mut conf = CephConf::load(host);
        let is_first = conf.mon_hosts().is_empty();
        let mon = daemon(id);
        if !host.exists(MON_KEYRING) {
            create_keyring(host, task)?;
        }
        let address_vector = if address.contains(':') {
            format!("[v2:[{address}]:3300,v1:[{address}]:6789]")
        } else {
            format!("[v2:{address}:3300,v1:{address}:6789]")
        };
        let mut monmaptool_argv = vec!["monmaptool", "--addv", id, &address_vector, "--print", MONMAP_PATH];
        if is_first {
            monmaptool_argv.splice(1..1, ["--create", "--clobber"]);
        } else {
            let getmap_output = host.run(&["ceph", "mon", "getmap", "-o", MONMAP_PATH]);
            if !getmap_output.succeeded() {
                return Err(ApiError::die(format!(
                    "cannot get the monitor map: {}\n",
                    getmap_output.stderr.trim()
                )));
            }
        }
        daemon::run_logged(host, task, &monmaptool_argv)?;
        mon.create_directory(host)?;
        daemon::run_logged(
            host,
            task,
            &["ceph-mon", "--mkfs", "-i", id, "--monmap", MONMAP_PATH, "--keyring", MON_KEYRING],
        )?;
        mon.set_owner(host, task)?;
        host.remove(MONMAP_PATH)?;
        let hosts: Vec<String> = conf.mon_hosts().iter().map(|host| (*host).to_owned()).collect();
        let hosts: Vec<&str> = hosts.iter().map(String::as_str).chain([address]).collect();
        conf.set_mon_hosts(&hosts);
        conf.set("global", "ms_bind_ipv4", if address.contains(':') { "false" } else { "true" });
        conf.set("global", "ms_bind_ipv6", if address.contains(':') { "true" } else { "false" });
        conf.set(&mon.name(), "public_addr", address);
        conf.save(host)?;
        daemon::run_logged(host, task, &["systemctl", "start", &mon.unit()])?;
        if is_first {
            configure_first_monitor(host, task, &mut conf)?;
        }
        daemon::run_logged(host, task, &["systemctl", "enable", &mon.unit()])?;
        if is_first {
            mgr::create_daemon(host, task, id)?;
        }
        Ok(())
    })
}

fn create_keyring(host: &Host, task: &Task) -> Result<(), ApiError> {
    task.line("creating new monitor keyring");
    let temporary = "/var/lib/ceph/tmp/mon.keyring";
    let run_quietly = |argv: &[&str]| {
        let output = host.run(argv);
        if output.succeeded() { Ok(()) } else { Err(ApiError::die(output.stderr)) }
    };
    run_quietly(&["mkdir", "-p", "/var/lib/ceph/tmp"])?;
    run_quietly(&[
        "ceph-authtool",
        "--create-keyring",
        temporary,
        "--gen-key",
        "-n",
        "mon.",
        "--cap",
        "mon",
        "allow *",
    ])?;
    run_quietly(&["ceph-authtool", temporary, "--import-keyring", ADMIN_KEYRING])?;
    host.write(MON_KEYRING, &host.read(temporary)?, 0o600)?;
    host.remove(temporary)?;
    task.line(&format!("creating {MON_KEYRING}"));
    task.line(&format!("importing contents of {ADMIN_KEYRING} into {MON_KEYRING}"));
    Ok(())
}

/// Waits until the first monitor responds, then applies PVE's initial settings.
fn configure_first_monitor(host: &Host, task: &Task, conf: &mut CephConf) -> Result<(), ApiError> {
    task.line(
        "created the first monitor, assume it's safe to disable insecure global ID reclaim for new setup",
    );
    let reclaim = json!({
        "prefix": "config set", "who": "mon", "name": "auth_allow_insecure_global_id_reclaim", "value": "false",
    });
    for _ in 1..FIRST_MONITOR_ATTEMPTS {
        if rados::send_all(host, std::slice::from_ref(&reclaim)).is_ok() {
            break;
        }
    }
    daemon::mon_command(host, task, &reclaim)?;
    task.line("Configuring keyring for ceph-crash.service");
    let key = json!({
        "prefix": "auth get-or-create", "entity": "client.crash", "format": "plain",
        "caps": ["mon", "profile crash", "mgr", "profile crash"],
    });
    host.write(CRASH_KEYRING, daemon::mon_command(host, task, &key)?.output.as_bytes(), 0o640)?;
    conf.set("client.crash", "keyring", "/etc/pve/ceph/$cluster.$name.keyring");
    Ok(conf.save(host)?)
}

/// `DELETE /nodes/X/ceph/mon/<monid>`.
pub fn destroy(request: &Request<'_>, id: &str) -> ApiResult {
    let host = request.host;
    init::check_initialised(host)?;
    let directory = daemon(id).directory();
    if !host.exists(&directory) {
        return Err(ApiError::errno(
            format!("monitor filesystem '{directory}' does not exist on this node\n"),
            2,
        ));
    }
    let monmap = rados::query(host, "mon dump")?;
    if monmap["mons"].as_array().is_some_and(|mons| mons.len() < 2) {
        return Err(ApiError::die("can't remove last monitor\n"));
    }
    start_task(request, "cephdestroymon", &format!("mon.{id}"), [("monid".to_owned(), id.to_owned())].into())
}

pub fn run_destroy(host: &Host, task: &Task, params: &Params) -> Result<(), ApiError> {
    let mon = daemon(&params["monid"]);
    with_cluster_lock(host, init::LOCK, || {
        let monmap = daemon::mon_command(host, task, &json!({"prefix": "mon dump"}))?.json();
        let mons = monmap["mons"].as_array().cloned().unwrap_or_default();
        let address = mons.iter().find(|entry| entry["name"] == mon.id).map(address_of).unwrap_or_default();
        daemon::mon_command(host, task, &json!({"prefix": "mon remove", "name": mon.id}))?;
        daemon::run_logged(host, task, &["systemctl", "stop", &mon.unit()])?;
        daemon::run_logged(host, task, &["systemctl", "disable", &mon.unit()])?;
        let mut conf = CephConf::load(host);
        let hosts: Vec<String> = conf.mon_hosts().iter().map(|host| (*host).to_owned()).collect();
        conf.set_mon_hosts(
            &hosts.iter().map(String::as_str).filter(|host| *host != address).collect::<Vec<_>>(),
        );
        conf.remove(&mon.name());
        conf.save(host)?;
        mon.remove_directory(host)
    })
}

/// `GET /nodes/X/ceph/mon`.
pub fn list(host: &Host) -> ApiResult {
    let responses =
        rados::send_all(host, &[json!({"prefix": "quorum_status"}), json!({"prefix": "mon metadata"})])
            .map_err(|error| error.to_api_error())?;
    let [status, metadata] = responses.as_slice() else {
        return Err(ApiError::die("no response from the Ceph monitors\n"));
    };
    let (status, metadata) = (status.json(), metadata.json());
    let metadata_entries = metadata.as_array().cloned().unwrap_or_default();
    let quorum = status["quorum"].as_array().cloned().unwrap_or_default();
    let list = status["monmap"]["mons"].as_array().cloned().unwrap_or_default().into_iter().map(|mon| {
        let name = mon["name"].clone();
        let info = metadata_entries.iter().find(|info| info["name"] == name).cloned().unwrap_or_default();
        let in_quorum = quorum.contains(&mon["rank"]);
        let mut entry = json!({
            "addr": mon["addr"], "ceph_version": info["ceph_version"], "host": info.get("hostname").unwrap_or(&name),
            "ceph_version_short": info["ceph_version_short"], "direxists": 1, "name": name, "rank": mon["rank"],
            "service": 1, "state": if in_quorum { "running" } else { "stopped" },
        });
        if in_quorum {
            entry["quorum"] = json!(1);
        }
        entry
    });
    Ok(Value::from(list.collect::<Vec<_>>()).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_matches_only_its_own_network() {
        let is_member = |address: &str, network| is_in_network(address.parse().unwrap(), network);
        assert!(is_member("10.88.0.11", "10.88.0.0/24"));
        assert!(!is_member("10.89.0.11", "10.88.0.0/24"));
        assert!(is_member("fd00::11", "fd00::/64"));
        assert!(!is_member("fd00::11", "10.88.0.0/24"));
    }

    #[test]
    fn a_monitor_address_is_returned_without_its_port() {
        assert_eq!(address_of(&json!({"public_addr": "10.88.0.11:6789/0"})), "10.88.0.11");
        assert_eq!(address_of(&json!({"addr": "[fd00::11]:6789/0"})), "fd00::11");
    }
}
