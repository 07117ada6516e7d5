//! `pvecm add --use_ssh`: contacts the member over SSH instead of through its API, and fetches the key and the
//! configuration with rsync (`PVE/CLI/pvecm.pm`, `add`). The local checks run before root's SSH access is set up.

use super::Params;
use super::join::{assert_joinable, finish_with_files, prepare};
use super::schema;
use crate::corosync::{AUTHKEY, CLUSTER_CONF};
use crate::host::Host;
use crate::ssh_keys;
use crate::tasks::Task;

pub fn join_over_ssh(host: &Host, task: &Task, params: &Params) -> Result<(), String> {
    assert_joinable(host, task, params)?;
    prepare(host)?;
    ssh_keys::unmerge_known_hosts(host).map_err(|error| error.to_string())?;
    let peer = params["hostname"].as_str();
    copy_ssh_id(host, peer)?;
    let output = host.run(&["ssh", peer, "-o", "BatchMode=yes", "pvecm", "apiver"]);
    // If the member does not report a version, API version 0 is assumed, which still allows the join.
    let version = output.stdout.trim().parse::<u32>().unwrap_or(0);
    add_node(host, task, params, version)?;
    task.line("copy corosync auth key");
    let directory = format!("/var/lib/pve-cluster/.pvecm_add.tmp.{}", std::process::id());
    host.create_dir(&directory, 0o755).map_err(|error| error.to_string())?;
    let fetch_result = fetch(host, peer, &directory);
    for file in ["authkey", "corosync.conf"] {
        let _ = host.remove(&format!("{directory}/{file}"));
    }
    let _ = std::fs::remove_dir(host.path(&directory));
    fetch_result?;
    finish_with_files(host, task)
}

fn copy_ssh_id(host: &Host, peer: &str) -> Result<(), String> {
    let target = format!("root@{peer}");
    // ssh prompts for the host key and for passwords directly on the terminal.
    let output = host.system.run_interactive(&["ssh-copy-id", "-i", "/root/.ssh/id_rsa", &target]);
    if output.succeeded() {
        return Ok(());
    }
    let last_line = output.stderr.lines().rfind(|line| !line.trim().is_empty()).unwrap_or_default();
    // Messages from ssh are passed on, but those from ssh-copy-id itself are not.
    let reason = if last_line.contains("ssh-copy-id") || last_line.is_empty() {
        format!("exit code {}", output.status)
    } else {
        last_line.to_owned()
    };
    Err(format!("unable to copy ssh ID: {reason}"))
}

/// Adds this node to the member's node list. Because of `--force`, an existing entry with the same name is overwritten.
fn add_node(host: &Host, task: &Task, params: &Params, version: u32) -> Result<(), String> {
    let local_address = host.own_address().ok_or_else(|| format!("can't resolve '{}'", host.nodename()))?;
    let name = host.nodename();
    let peer = params["hostname"].as_str();
    let base_argv = ["ssh", peer, "-o", "BatchMode=yes", "pvecm", "addnode", &name, "--force", "1"];
    let mut argv: Vec<String> = base_argv.map(str::to_owned).to_vec();
    for option in ["nodeid", "votes"] {
        if let Some(value) = params.get(option) {
            argv.extend([format!("--{option}"), value.clone()]);
        }
    }
    let links: Vec<_> = params.iter().filter(|(name, _)| schema::link_number(name).is_some()).collect();
    if links.is_empty() {
        argv.extend([
            if version == 0 { "--link0" } else { "--new_node_ip" }.to_owned(),
            local_address.clone(),
        ]);
        task.line(&format!(
            "No cluster network links passed explicitly, fallback to local node IP '{local_address}'"
        ));
    }
    for (name, value) in links {
        argv.extend([format!("--{name}"), value.clone()]);
    }
    let argv: Vec<&str> = argv.iter().map(String::as_str).collect();
    let output = host.run(&argv);
    if output.succeeded() {
        return Ok(());
    }
    task.warn(output.stderr.trim_end());
    Err(format!("unable to add node: command failed ({})", argv.join(" ")))
}

fn fetch(host: &Host, peer: &str, directory: &str) -> Result<(), String> {
    let local_directory = host.path(directory).to_string_lossy().into_owned();
    let sources = [AUTHKEY, CLUSTER_CONF].map(|file| format!("[{peer}]:{file}"));
    let rsh = "--rsh=ssh -l root -o BatchMode=yes";
    let rsync_output = host.run(&["rsync", rsh, "-lpgoq", &sources[0], &sources[1], &local_directory]);
    if !rsync_output.succeeded() {
        return Err(format!("can't rsync data from host '{peer}'"));
    }
    let to_message = |error: std::io::Error| error.to_string();
    host.create_dir("/etc/corosync", 0o755).map_err(to_message)?;
    for (file, destination, mode) in
        [("authkey", AUTHKEY, 0o400), ("corosync.conf", "/etc/corosync/corosync.conf", 0o644)]
    {
        let content = host.read(&format!("{directory}/{file}")).map_err(to_message)?;
        host.write(destination, &content, mode).map_err(to_message)?;
    }
    Ok(())
}
