//! `/cluster`: the status, the node list and the addition of a node (PVE/API2/ClusterConfig.pm).

use std::io;

use host::FileSystem;
use pve_lab::corosync_conf::{CorosyncConf, Section, node_name, text_map};
use serde_json::{Value, json};

use super::Form;
use crate::node::pmxcfs::SHARED_CONF;
use crate::process::Process;
use crate::programs::{certificates, pvecm, pvecm_add};

fn read_conf(process: &Process) -> io::Result<CorosyncConf> {
    let text = process.text(SHARED_CONF).ok_or_else(|| io::Error::other("node is not in a cluster"))?;
    CorosyncConf::parse(&text).map_err(io::Error::other)
}

pub fn status(process: &Process) -> io::Result<Value> {
    let members: Value = serde_json::from_str(&process.text("/etc/pve/.members").unwrap_or_default())?;
    let Some(nodes) = members["nodelist"].as_object() else {
        return Ok(json!([{"type": "node", "name": members["nodename"], "nodeid": 0, "online": 1}]));
    };
    let mut cluster = members["cluster"].clone();
    cluster["type"] = "cluster".into();
    let nodes = nodes.iter().map(
        |(name, node)| json!({"type": "node", "name": name, "nodeid": node["id"], "online": node["online"]}),
    );
    Ok([cluster].into_iter().chain(nodes).collect())
}

pub fn nodes(process: &Process) -> io::Result<Value> {
    Ok(read_conf(process)?.nodes().iter().map(text_map).collect())
}

/// Returns the node list with fingerprints. It fails while a node has no certificate.
pub fn join_information(process: &Process) -> io::Result<Value> {
    let describe = |node: &Section| {
        let path = format!("/etc/pve/nodes/{}/pve-ssl.pem", node_name(node));
        let pem = process.text(&path).ok_or_else(|| io::Error::other(format!("'{path}' does not exist!")))?;
        let fingerprint = certificates::fingerprint(&pem)
            .ok_or_else(|| io::Error::other(format!("unable to read certificate from '{path}'")))?;
        Ok(json!({"name": node_name(node), "pve_fp": fingerprint.to_string()}))
    };
    let nodes = read_conf(process)?.nodes().iter().map(describe).collect::<io::Result<Value>>()?;
    Ok(json!({"nodelist": nodes}))
}

/// Adds a node to corosync.conf, and returns the files that it needs. A single node takes no cluster lock.
pub fn add_node(process: &Process, name: &str, form: &Form) -> io::Result<Value> {
    if !process.enter()?.is_pmxcfs_quorate(process.node) {
        return Err(io::Error::other("cluster not ready - no quorum?"));
    }
    let add = || add_locked_node(process, name, form);
    match read_conf(process)?.nodes().len() {
        1 => add()?,
        _ => pvecm::with_cluster_lock(process, "file-corosync_conf", add)?,
    }
    pvecm_add::cluster_files(process)
}

fn add_locked_node(process: &Process, name: &str, form: &Form) -> io::Result<()> {
    let mut conf = read_conf(process)?;
    if conf.node(name).is_some() {
        return Err(io::Error::other(format!("can't add existing node '{name}'")));
    }
    let is_free = |id: &String| conf.nodes().iter().all(|node| node.get("nodeid") != Some(id));
    let id = form.get("nodeid").cloned().or_else(|| (1..u32::MAX).map(|id| id.to_string()).find(is_free));
    let mut node = Section::default();
    node.set("name", name);
    node.set("nodeid", id.unwrap_or_default());
    node.set("quorum_votes", form.get("votes").map_or("1", String::as_str));
    for number in conf.links() {
        let link = form.get(&format!("link{number}")).ok_or_else(|| {
            io::Error::other(format!("corosync: link {number} wasn't specified for the new node"))
        })?;
        node.set(&format!("ring{number}_addr"), link.split(',').next().unwrap_or_default());
    }
    for directory in ["lxc", "qemu-server", "openvz", "priv"] {
        process.create_dir_all(&format!("/etc/pve/nodes/{name}/{directory}"), 0o755)?;
    }
    if let Err(error) = pvecm::merge_root_keys(process) {
        process.enter()?.log(process.node, &format!("warning: cannot merge the keys: {error}"));
    }
    conf.nodes_mut().push(node);
    conf.increment_version();
    pvecm::write_conf(process, &conf)
}
