//! `pvecm`. Each command makes its changes in the same order and with the same care as pve-cluster 9.1 does
//! (PVE/Cluster/Setup.pm and PVE/API2/ClusterConfig.pm), so that it can be interrupted in the same places.

use std::io::{self, ErrorKind};
use std::time::{Duration, SystemTime};

use host::{Cmd, FileSystem, Output};
use pve_lab::corosync_conf::{CorosyncConf, Link, Section, node_name};

use super::{Ran, certificates, fail, option, output, print, ssh};
use crate::node::corosync::AUTHKEY;
use crate::node::pmxcfs::SHARED_CONF;
use crate::process::Process;

pub const PERL_START_TIME: Duration = Duration::from_millis(500);
const ROOT_KEYS: &str = "/root/.ssh/authorized_keys";
const ROOT_KEYS_BACKUP: &str = "/root/.ssh/authorized_keys.org";
const SHARED_KEYS: &str = "/etc/pve/priv/authorized_keys";
const ROOT_PUBLIC_KEY: &str = "/root/.ssh/id_rsa.pub";
const AUTHORITY: &str = "/etc/pve/pve-root-ca.pem";
const AUTHORITY_KEY: &str = "/etc/pve/priv/pve-root-ca.key";
const KEY_MESSAGES: &str = "Corosync Cluster Engine Authentication key generator.\n\
    Gathering 2048 bits for key from /dev/urandom.\nWriting corosync key to /etc/corosync/authkey.\n";
const CREATE_MESSAGES: &str =
    "Writing corosync config to /etc/pve/corosync.conf\nRestart corosync and cluster filesystem\n";
const QUORUM_TIMEOUT_MESSAGE: &str = "got timeout when trying to ensure cluster certificates and base file \
    hierarchy is set up - no quorum (yet) or hung pmxcfs?\n";

pub fn run(process: &Process, args: &[&str]) -> Ran {
    process.pause(PERL_START_TIME)?;
    match args {
        // A failure inside a worker task does not affect the exit code.
        ["create", name, options @ ..] if !process.exists(SHARED_CONF) => {
            let messages =
                [if process.exists(AUTHKEY) { "" } else { KEY_MESSAGES }, CREATE_MESSAGES].concat();
            create(process, name, options)
                .map_or_else(|error| fail(0, &error.to_string()), |()| print(&messages))
        }
        ["create", ..] => fail(255, "cluster config '/etc/pve/corosync.conf' already exists\n"),
        ["updatecerts", options @ ..] => {
            let is_forced = options.contains(&"--force");
            match update_certificates(process, is_forced) {
                Err(error) if error.kind() == ErrorKind::TimedOut => fail(4, QUORUM_TIMEOUT_MESSAGE),
                Ok(()) if is_forced => print("(re)generate node files\ngenerate new node certificate\n"),
                result => result.and_then(|()| print("")),
            }
        }
        ["apiver"] => print("1\n"),
        ["delnode", name] if *name == process.node_name() => {
            fail(255, "Cannot delete myself from cluster!\n")
        }
        ["delnode", name] if !process.exists(SHARED_CONF) => fail(2, &unknown_node(name)),
        ["delnode", name] => delete_node(process, name).map(Some),
        ["expected", _] if !process.exists(SHARED_CONF) => fail(
            2,
            "Error: Corosync config '/etc/pve/corosync.conf' does not exist - is this node part of a cluster?\n",
        ),
        ["expected", count] => {
            let Ok(count) = count.parse() else { return Ok(None) };
            let mut world = process.effect(format!("pvecm expected {count}"))?;
            match world.corosync(process.node).is_some() {
                false => fail(1, "Cannot initialize CMAP service\n"),
                true if world.set_expected_votes(process.node, count) => print(""),
                true => fail(1, "Unable to set expected votes: CS_ERR_INVALID_PARAM\n"),
            }
        }
        _ => Ok(None),
    }
}

fn create(process: &Process, cluster_name: &str, options: &[&str]) -> io::Result<()> {
    create_root_key(process)?;
    link_root_keys(process)?;
    if !process.exists(AUTHKEY) {
        let key = process.enter()?.random.bytes(256);
        process.write_in_place(AUTHKEY, key)?;
        process.set_mode(AUTHKEY, 0o400)?;
    }
    let (mut node, mut links) = (Section::default(), std::collections::BTreeMap::new());
    node.set("name", process.node_name());
    node.set("nodeid", option(options, "--nodeid").unwrap_or("1"));
    node.set("quorum_votes", option(options, "--votes").unwrap_or("1"));
    for (number, value) in
        (0..8).filter_map(|number| Some((number, option(options, &format!("--link{number}"))?)))
    {
        let (address, priority) = value.split_once(",priority=").unwrap_or((value, ""));
        node.set(&format!("ring{number}_addr"), address);
        links.insert(number, Link { address: address.to_owned(), priority: priority.parse().ok() });
    }
    let own_address = process.enter()?.nodes[process.node].addresses[0].to_string();
    if links.is_empty() {
        node.set("ring0_addr", &own_address);
        links.insert(0, Link { address: own_address.clone(), priority: None });
    }
    write_conf(process, &CorosyncConf::create(cluster_name, node, &links, 125))?;
    merge_root_keys(process)?;
    process.pause(Duration::from_millis(100))?;
    create_node_files(process, false)?;
    let known_hosts = [process.node_name(), own_address].map(|name| host_key_line(process, &name) + "\n");
    process.write_like_pve("/etc/pve/priv/known_hosts", known_hosts.concat())?;
    if !process.is_link("/etc/ssh/ssh_known_hosts") {
        remove_if_present(process, "/etc/ssh/ssh_known_hosts")?;
        process.symlink("/etc/pve/priv/known_hosts".as_ref(), "/etc/ssh/ssh_known_hosts")?;
    }
    let restart = Cmd::new("systemctl", ["restart", "corosync", "pve-cluster"], Duration::from_secs(90));
    super::run(process, &restart).map(drop).map_err(io::Error::other)
}

pub fn write_conf(process: &Process, conf: &CorosyncConf) -> io::Result<()> {
    let staged = format!("{SHARED_CONF}.new");
    process.write_like_pve(&staged, conf.to_string())?;
    process.rename(&staged, SHARED_CONF)
}

fn unknown_node(name: &str) -> String {
    format!("Node/IP: {name} is not a known host of the cluster.\n")
}

pub fn delete_node(process: &Process, name: &str) -> io::Result<Output> {
    if !process.enter()?.is_pmxcfs_quorate(process.node) {
        return Err(io::Error::other("cluster not ready - no quorum?\n"));
    }
    with_cluster_lock(process, "file-corosync_conf", || delete_locked_node(process, name))
}

pub fn with_cluster_lock<T>(
    process: &Process,
    name: &str,
    work: impl FnOnce() -> io::Result<T>,
) -> io::Result<T> {
    let path = &format!("/etc/pve/priv/lock/{name}");
    process.create_dir_all("/etc/pve/priv/lock", 0o700)?;
    // `cfs_lock` tries for ten seconds, and asks pmxcfs to remove an expired lock each time.
    let is_locked = (0..10).any(|_| {
        process.create_dir(path).is_ok() || {
            let _ = process
                .set_modified(path, SystemTime::UNIX_EPOCH)
                .or_else(|_| process.pause(Duration::from_secs(1)));
            false
        }
    });
    if !is_locked {
        return Err(io::Error::other(format!("cfs-lock '{name}' error: got lock request timeout\n")));
    }
    let result = work();
    let _ = process.remove_dir(path);
    result
}

fn delete_locked_node(process: &Process, name: &str) -> io::Result<Output> {
    let mut conf =
        CorosyncConf::parse(&process.text(SHARED_CONF).unwrap_or_default()).map_err(io::Error::other)?;
    let id = conf.node(name).and_then(|node| node.get("nodeid")?.parse::<u32>().ok());
    let id = id.ok_or_else(|| io::Error::other(unknown_node(name)))?;
    conf.nodes_mut().retain(|node| node_name(node) != name);
    conf.increment_version();
    let mut world = process.effect(format!("corosync-cfgtool -k {name}"))?;
    let has_id = |member: &usize| world.corosync(*member).is_some_and(|corosync| corosync.own.id == id);
    let target = world.ring(process.node).into_iter().find(has_id);
    // The killed corosync exits at once, without telling the others (cfg.c, `message_handler_req_exec_cfg_killnode`).
    if let Some(member) = target.filter(|member| world.can_reach(process.node, *member)) {
        world.stop_corosync(member, false);
        world.set_unit_state(member, crate::node::systemd::COROSYNC, "failed");
    }
    drop(world);
    write_conf(process, &conf)?;
    let warning = if target.is_some() { "" } else { "Could not kill node (error = CS_ERR_NOT_EXIST)\n" };
    Ok(output(0, &format!("Killing node {id}\n"), warning))
}

/// `pvecm updatecerts`, which also runs before every start of pveproxy.
pub fn update_certificates(process: &Process, is_forced: bool) -> io::Result<()> {
    let node = process.node;
    create_root_key(process)?;
    if !process.wait_for(Duration::from_secs(80), move |world| world.is_pmxcfs_quorate(node))? {
        return Err(io::Error::new(ErrorKind::TimedOut, QUORUM_TIMEOUT_MESSAGE));
    }
    link_root_keys(process)?;
    create_node_files(process, is_forced)?;
    merge_root_keys(process)?;
    process.write_like_pve(
        &format!("/etc/pve/nodes/{}/ssh_known_hosts", process.node_name()),
        host_key_line(process, &process.node_name()),
    )?;
    process.create_dir_all("/etc/pve/priv/lock", 0o700)
}

fn host_key_line(process: &Process, name: &str) -> String {
    let key = process.text("/etc/ssh/ssh_host_rsa_key.pub").unwrap_or_default();
    format!("{name} {}", key.rsplit_once(' ').unwrap_or_default().0)
}

fn remove_if_present(process: &Process, path: &str) -> io::Result<()> {
    process
        .remove_file(path)
        .or_else(|error| if error.kind() == ErrorKind::NotFound { Ok(()) } else { Err(error) })
}

pub fn create_root_key(process: &Process) -> io::Result<()> {
    if process.exists(ROOT_PUBLIC_KEY) {
        return Ok(());
    }
    let name = process.node_name();
    let key = ssh::public_key(&mut process.enter()?.random, &name);
    process.write_in_place("/root/.ssh/id_rsa", "private key\n")?;
    process.set_mode("/root/.ssh/id_rsa", 0o600)?;
    process.write_in_place(ROOT_PUBLIC_KEY, key)
}

/// `setup_ssh_keys`
pub fn link_root_keys(process: &Process) -> io::Result<()> {
    process.create_dir_all("/etc/pve/priv", 0o700)?;
    let is_imported = !process.exists(SHARED_KEYS);
    if is_imported {
        process.write_in_place(SHARED_KEYS, process.text(ROOT_KEYS).unwrap_or_default())?;
    }
    if !process.is_link(ROOT_KEYS) {
        if process.exists(ROOT_KEYS) {
            process.rename(ROOT_KEYS, ROOT_KEYS_BACKUP)?;
        }
        process.symlink(SHARED_KEYS.as_ref(), ROOT_KEYS)?;
    }
    if is_imported { remove_if_present(process, ROOT_KEYS_BACKUP) } else { Ok(()) }
}

/// `ssh_merge_keys`
pub fn merge_root_keys(process: &Process) -> io::Result<()> {
    let texts =
        [SHARED_KEYS, ROOT_KEYS_BACKUP, ROOT_PUBLIC_KEY].map(|path| process.text(path).unwrap_or_default());
    let mut merged = String::new();
    for line in texts.iter().flat_map(|text| text.lines()) {
        if !(line.starts_with("ssh-rsa ") && line.split(' ').nth(1).is_some_and(|key| merged.contains(key))) {
            merged += &format!("{line}\n");
        }
    }
    process.write_like_pve(SHARED_KEYS, merged)?;
    remove_if_present(process, ROOT_KEYS_BACKUP)
}

/// `gen_pve_node_files`. openssl writes each file in place.
fn create_node_files(process: &Process, is_forced: bool) -> io::Result<()> {
    let name = process.node_name();
    for directory in ["lxc", "qemu-server", "openvz", "priv"] {
        process.create_dir_all(&format!("/etc/pve/nodes/{name}/{directory}"), 0o755)?;
    }
    let [key_path, path] = ["key", "pem"].map(|suffix| format!("/etc/pve/nodes/{name}/pve-ssl.{suffix}"));
    let has_new_authority = !process.exists(AUTHORITY) || !process.exists(AUTHORITY_KEY);
    for missing in [&key_path, AUTHORITY_KEY].into_iter().filter(|path| !process.exists(path)) {
        let key = certificates::new_key(&mut process.enter()?.random);
        process.write_in_place(missing, key)?;
    }
    let [key, authority_key] = [&key_path, AUTHORITY_KEY].map(|path| process.text(path).unwrap_or_default());
    let unusable =
        || io::Error::other("unable to generate pve certificate request: Could not find private key");
    if has_new_authority {
        process
            .write_in_place(AUTHORITY, certificates::new_authority(&authority_key).ok_or_else(unusable)?)?;
    }
    if is_forced || has_new_authority || !process.exists(&path) {
        let mut world = process.enter()?;
        let announced = world.pmxcfs(process.node).and_then(|pmxcfs| pmxcfs.address.parse().ok());
        let (address, serial) = (announced.ok_or_else(unusable)?, world.random.number() >> 1);
        drop(world);
        process.write_in_place(
            &path,
            certificates::issue(&name, address, &key, &authority_key, serial).ok_or_else(unusable)?,
        )?;
    }
    Ok(())
}
