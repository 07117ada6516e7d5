//! Joining a cluster: `POST /cluster/config/join` and `pvecm add`. Makes the same changes to the joining node as PVE,
//! in the same order, so a failure leaves the same state behind as on PVE.

use std::io;
use std::net::IpAddr;

use serde_json::Value;

use super::schema::{self, Kind, Param, optional, required};
use super::{Params, updatecerts};
use crate::corosync::{self, AUTHKEY, CLUSTER_CONF};
use crate::delays::Step;
use crate::host::Host;
use crate::http::client::{Client, ClientError};
use crate::pmxcfs::{DATABASE, LocalDatabase};
use crate::ssh_keys;
use crate::tasks::{Task, epoch};

pub const SCHEMA: [Param; 7] = [
    required("hostname", Kind::Text),
    required("fingerprint", Kind::Fingerprint),
    required("password", Kind::MaxLength(128)),
    optional("force", Kind::Boolean),
    optional("link[n]", Kind::Links),
    optional("nodeid", Kind::Integer(1)),
    optional("votes", Kind::Integer(0)),
];

/// The terminal on which `pvecm add` prompts the user.
pub trait Terminal {
    /// Shows the prompt and returns the line that was entered, or `None` at the end of the input.
    fn prompt(&self, prompt: &str) -> Option<String>;
}

struct NoTerminal;

impl Terminal for NoTerminal {
    fn prompt(&self, _: &str) -> Option<String> {
        None
    }
}

pub fn run(host: &Host, task: &Task, params: &Params) -> Result<(), String> {
    join(host, task, params, &NoTerminal)
}

/// Runs the part of a join that `pvecm add` and the API share, starting with the checks.
pub fn join(host: &Host, task: &Task, params: &Params, terminal: &dyn Terminal) -> Result<(), String> {
    prepare(host)?;
    assert_joinable(host, task, params)?;
    let peer = params["hostname"].as_str();
    task.line(&format!("Establishing API connection with host '{peer}'"));
    let mut client = connect(task, peer, params.get("fingerprint").map(String::as_str), terminal)?;
    host.delays.sleep(Step::JoinLogin);
    client.login(params.get("password").map_or("", String::as_str)).map_err(|error| error.to_string())?;
    task.line("Login succeeded.");
    task.line("check cluster join API version");
    let version = client
        .get("/cluster/config/apiversion")
        .map_err(|error| error.to_string())?
        .as_str()
        .and_then(|text| text.parse::<u32>().ok())
        .unwrap_or(0);
    if version < 1 {
        return Err("error: incompatible join API version on cluster node (needs at least 1)".to_owned());
    }
    let request = addition_request(host, task, params)?;
    task.line("Request addition of this node");
    let path = format!("/cluster/config/nodes/{}", host.nodename());
    let join_data = match client.post(&path, &request) {
        Ok(join_data) => join_data,
        Err(error) => return Err(report_rejection(task, &error)),
    };
    task.line("Join request OK, finishing setup locally");
    finish(host, task, &join_data)
}

/// Sets up SSH on the joining node. PVE does this before it checks anything or contacts the cluster.
pub fn prepare(host: &Host) -> Result<(), String> {
    let to_message = |error: io::Error| error.to_string();
    ssh_keys::permit_root_login(host).map_err(to_message)?;
    ssh_keys::ensure_root_key(host).map_err(to_message)?;
    ssh_keys::link_authorized_keys(host).map_err(to_message)?;
    ssh_keys::unmerge_known_hosts(host).map_err(to_message)
}

/// Checks that the node may join, and reports every reason why it may not.
pub fn assert_joinable(host: &Host, task: &Task, params: &Params) -> Result<(), String> {
    let mut problems: Vec<String> = Vec::new();
    if host.exists(AUTHKEY) {
        problems.push(format!("authentication key '{AUTHKEY}' already exists"));
    }
    if host.exists(CLUSTER_CONF) {
        problems.push(format!("cluster config '{CLUSTER_CONF}' already exists"));
    }
    let guests = host.read_text("/etc/pve/.vmlist").unwrap_or_default();
    if guests.contains("\"ids\"") {
        problems.push("this host already contains virtual guests".to_owned());
    }
    if corosync::is_running(host) {
        problems.push("corosync is already running, is this node already in a cluster?!".to_owned());
    }
    let local_addresses = host.system.addresses();
    for (number, link) in schema::links(params) {
        let address: Option<IpAddr> =
            link.address.parse().ok().or_else(|| host.system.resolve(&link.address).ok());
        match address {
            None => problems.push(format!("link{number}: cannot resolve '{}'\n", link.address)),
            Some(address) if !local_addresses.contains(&address) => problems
                .push(format!("link{number}: cannot use IP '{}', not found on local node!\n", link.address)),
            Some(_) => {}
        }
    }
    if problems.is_empty() {
        return Ok(());
    }
    let list: String = problems.iter().map(|problem| format!("* {problem}\n")).collect();
    let is_forced = params.get("force").and_then(|text| schema::parse_boolean(text)).unwrap_or(false);
    if is_forced {
        task.warn(&format!("warning: ignore the following errors:\n{}", list.trim_end_matches('\n')));
        return Ok(());
    }
    task.print(&format!("detected the following error(s):\n{list}"));
    Err("Check if node may join a cluster failed!".to_owned())
}

fn connect(
    task: &Task,
    peer: &str,
    expected_fingerprint: Option<&str>,
    terminal: &dyn Terminal,
) -> Result<Client, String> {
    let server_fingerprint = Client::probe(peer).map_err(|error| error.to_string())?;
    match expected_fingerprint {
        Some(expected_fingerprint) if expected_fingerprint.eq_ignore_ascii_case(&server_fingerprint) => {}
        Some(_) => return Err(format!("fingerprint '{server_fingerprint}' not verified, abort!")),
        None => {
            task.line(&format!("The authenticity of host '{peer}' can't be established."));
            task.line(&format!("X509 SHA256 key fingerprint is {server_fingerprint}."));
            let prompt = "Are you sure you want to continue connecting (yes/no)? ";
            task.print(prompt);
            let answer = terminal.prompt("").unwrap_or_default();
            if answer.trim() != "yes" {
                return Err("Fingerprint not verified, abort!".to_owned());
            }
        }
    }
    Ok(Client::new(peer, server_fingerprint))
}

/// Builds the parameters of the request that is sent to the member.
fn addition_request(host: &Host, task: &Task, params: &Params) -> Result<Params, String> {
    let mut request = Params::from([("apiversion".to_owned(), "1".to_owned())]);
    for (name, value) in params {
        if schema::link_number(name).is_some() || matches!(name.as_str(), "force" | "nodeid" | "votes") {
            request.insert(name.clone(), value.clone());
        }
    }
    let local_address = host.own_address().ok_or_else(|| format!("can't resolve '{}'", host.nodename()))?;
    if !params.keys().any(|name| schema::link_number(name).is_some()) {
        task.line(&format!(
            "No cluster network links passed explicitly, fallback to local node IP '{local_address}'"
        ));
    }
    request.insert("new_node_ip".to_owned(), local_address);
    Ok(request)
}

fn report_rejection(task: &Task, error: &ClientError) -> String {
    task.line(&format!("An error occurred on the cluster node: {}", error.message.trim_end()));
    for problem in error.errors.values() {
        task.line(&format!("! {}", problem.trim_end()));
    }
    "Cluster join aborted!".to_owned()
}

/// Decodes the corosync key, which is sent as a JSON string with one code point per byte.
fn key_bytes(text: &str) -> Option<Vec<u8>> {
    text.chars().map(|c| u8::try_from(u32::from(c)).ok()).collect()
}

/// Turns the node into a member, using the join data from the existing member's response.
pub fn finish(host: &Host, task: &Task, join_data: &Value) -> Result<(), String> {
    let to_message = |error: io::Error| error.to_string();
    for warning in join_data["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
        task.warn(&format!("cluster: {warning}"));
    }
    let conf = join_data["corosync_conf"].as_str().ok_or("no corosync config in answer")?;
    let key =
        join_data["corosync_authkey"].as_str().and_then(key_bytes).ok_or("no corosync key in answer")?;
    host.create_dir("/etc/corosync", 0o755).map_err(to_message)?;
    // A real join through the API leaves the key world-readable, unlike cluster creation and a join over SSH.
    host.write(AUTHKEY, &key, 0o644).map_err(to_message)?;
    host.write("/etc/corosync/corosync.conf", conf.as_bytes(), 0o644).map_err(to_message)?;
    finish_with_files(host, task)
}

/// Completes a join once the key and the configuration are in place.
pub fn finish_with_files(host: &Host, task: &Task) -> Result<(), String> {
    let to_message = |error: io::Error| error.to_string();
    task.line("stopping pve-cluster service");
    let stop_output = host.run(&["systemctl", "stop", "pve-cluster"]);
    if !stop_output.succeeded() {
        return Err(format!("can't stop pve-cluster service: {}", stop_output.stderr.trim()));
    }
    backup_database(host, task).map_err(to_message)?;
    for suffix in ["", "-wal", "-shm"] {
        host.remove(&format!("{DATABASE}{suffix}")).map_err(to_message)?;
    }
    let start_output = host.run(&["systemctl", "start", "corosync", "pve-cluster"]);
    if !start_output.succeeded() {
        let stderr = start_output.stderr.trim_end();
        let (head, last) = stderr.rsplit_once('\n').unwrap_or(("", stderr));
        if !head.is_empty() {
            task.warn(head);
        }
        return Err(format!("starting pve-cluster failed: {last}"));
    }
    task.print("waiting for quorum...");
    wait_for_quorum(host);
    task.line("OK");
    updatecerts::run(host, true, &|line| task.line(line)).map_err(to_message)?;
    task.line("merge authorized SSH keys");
    if let Err(error) = updatecerts::finish(host) {
        remove_node_files(host);
        return Err(error.to_string());
    }
    task.line("generated new node certificate, restart pveproxy and pvedaemon services");
    host.run(&["systemctl", "reload-or-restart", "pvedaemon", "pveproxy"]);
    task.line(&format!("successfully added node '{}' to cluster.", host.nodename()));
    Ok(())
}

/// Deletes the node's certificate, key and known hosts file. In the only real join that was observed to fail this late,
/// these files were missing afterwards even though they had been written.
fn remove_node_files(host: &Host) {
    for file in ["pve-ssl.pem", "pve-ssl.key", "ssh_known_hosts"] {
        let _ = host.remove(&host.node_file(file));
    }
}

/// Waits for quorum with no timeout, as PVE does. A test that needs the wait to end must kill the process.
fn wait_for_quorum(host: &Host) {
    let is_quorate = || corosync::cluster_state(host).is_some_and(|state| state.is_quorate);
    while !is_quorate() {
        host.delays.sleep(Step::LockAttempt);
    }
}

fn backup_database(host: &Host, task: &Task) -> io::Result<()> {
    let directory = "/var/lib/pve-cluster/backup";
    host.create_dir(directory, 0o700)?;
    let name = format!("{directory}/config-{}.sql.gz", epoch());
    task.line(&format!("backup old database to '{name}'"));
    let dump = LocalDatabase::at(&host.path(DATABASE)).dump()?;
    let uncompressed_path = name.trim_end_matches(".gz");
    host.write(uncompressed_path, dump.as_bytes(), 0o644)?;
    let path = host.path(uncompressed_path).to_string_lossy().into_owned();
    let gzip_output = host.run(&["gzip", "-f", &path]);
    if gzip_output.succeeded() {
        Ok(())
    } else {
        Err(io::Error::other(format!("gzip: {}", gzip_output.stderr.trim())))
    }
}
