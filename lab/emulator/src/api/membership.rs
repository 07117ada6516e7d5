//! Changes that a member makes to the cluster's node list: `POST` and `DELETE /cluster/config/nodes/X`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::json;

use super::schema::{self, Kind, Param, optional, parse_boolean, required};
use super::{ApiError, Params, Reply, lock};
use crate::corosync::{self, AUTHKEY, CLUSTER_CONF};
use crate::corosync_conf::{CorosyncConf, Link, Section, node_name};
use crate::delays::Step;
use crate::host::Host;
use crate::pmxcfs::QuorumView;

pub const ADD_SCHEMA: [Param; 7] = [
    required("node", Kind::NodeName),
    optional("apiversion", Kind::Text),
    optional("force", Kind::Boolean),
    optional("link[n]", Kind::Links),
    optional("new_node_ip", Kind::Address),
    optional("nodeid", Kind::Integer(1)),
    optional("votes", Kind::Integer(0)),
];

/// How long to wait for the remaining nodes to notice that a killed corosync has left.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

fn invalid_config(problem: &str, exit_code: u8) -> ApiError {
    ApiError {
        errors: [("error0".to_owned(), problem.to_owned())].into(),
        exit_code,
        ..ApiError::die("invalid corosync.conf\n")
    }
}

/// Returns the corosync configuration, or the error that PVE reports on a standalone node.
fn member_config(host: &Host) -> Result<CorosyncConf, ApiError> {
    if !host.exists(CLUSTER_CONF) {
        return Err(invalid_config("no nodes found", 2));
    }
    let conf = corosync::config(host).map_err(|error| ApiError::die(format!("{error}\n")))?;
    if conf.nodes().is_empty() {
        return Err(invalid_config("no nodes found", 255));
    }
    Ok(conf)
}

fn write_config(host: &Host, conf: &mut CorosyncConf) -> Result<(), ApiError> {
    conf.increment_version();
    host.write(&format!("{CLUSTER_CONF}.new"), conf.to_string().as_bytes(), 0o640)?;
    std::fs::rename(host.path(&format!("{CLUSTER_CONF}.new")), host.path(CLUSTER_CONF))?;
    Ok(())
}

/// Fails without quorum, and while the cached mode of /etc/pve/local shows none (PVE/Cluster.pm, `check_cfs_quorum`).
fn check_quorum(host: &Host) -> Result<(), ApiError> {
    let link = std::fs::symlink_metadata(host.path("/etc/pve/local"));
    if !corosync::has_quorum(host) || link.is_ok_and(|link| link.permissions().readonly()) {
        return Err(ApiError::die("cluster not ready - no quorum?\n"));
    }
    Ok(())
}

fn with_config_lock<T>(host: &Host, work: impl FnOnce() -> Result<T, ApiError>) -> Result<T, ApiError> {
    check_quorum(host)?;
    // A single-node cluster does not take the cluster lock. Nothing competes for it, and the node could not release it
    // once a second node is in the node list (PVE/API2/ClusterConfig.pm, config_change_lock).
    let is_single_node = corosync::config(host).is_ok_and(|conf| conf.nodes().len() <= 1);
    lock::with_local_lock(host, || {
        if is_single_node { work() } else { lock::with_cluster_lock(host, "file-corosync_conf", work) }
    })
}

/// Admits a node: adds it to corosync.conf and returns the data that it needs to join.
pub fn add(host: &Host, params: &Params) -> Result<Reply, ApiError> {
    schema::verify(&ADD_SCHEMA, params)?;
    if host.exists(CLUSTER_CONF) {
        check_quorum(host)?;
    }
    with_config_lock(host, || add_locked(host, params))
}

fn add_locked(host: &Host, params: &Params) -> Result<Reply, ApiError> {
    let mut conf = member_config(host)?;
    let errors = conf.errors();
    if !errors.is_empty() {
        let errors = errors.into_iter().enumerate().map(|(index, error)| (format!("error{index}"), error));
        return Err(ApiError { errors: errors.collect(), ..invalid_config("", 255) });
    }
    let name = params["node"].as_str();
    let is_forced = params.get("force").and_then(|text| parse_boolean(text)).unwrap_or(false);
    let mut stdout = String::new();
    let links = requested_links(&conf, params)?;
    let existing = conf.node(name).cloned();
    check_links(&conf, &links, name)?;
    if existing.is_some() {
        if !is_forced {
            return Err(ApiError::die(format!("can't add existing node '{name}'\n")));
        }
        stdout = format!("forcing overwrite of configured node '{name}'\n");
    }
    let existing_id = existing.as_ref().and_then(|node| node.get("nodeid")).map(str::to_owned);
    let id = params.get("nodeid").cloned().or(existing_id).unwrap_or_else(|| free_id(&conf));
    let mut node = Section::default();
    node.set("name", name);
    node.set("nodeid", id);
    node.set("quorum_votes", params.get("votes").map_or("1", String::as_str));
    for (number, link) in &links {
        node.set(&format!("ring{number}_addr"), &link.address);
    }
    conf.nodes_mut().retain(|other| node_name(other) != name);
    conf.nodes_mut().push(node);
    write_config(host, &mut conf)?;
    let _ = host.create_dir(&format!("/etc/pve/nodes/{name}"), 0o755);
    let key = host.read(AUTHKEY)?;
    let data = json!({
        "corosync_authkey": key.iter().map(|byte| char::from(*byte)).collect::<String>(),
        "corosync_conf": conf.to_string(),
        "warnings": [],
    });
    Ok(Reply { data, stdout, total: None })
}

fn free_id(conf: &CorosyncConf) -> String {
    let used_ids: BTreeSet<u64> =
        conf.nodes().iter().filter_map(|node| node.get("nodeid")?.parse().ok()).collect();
    (1..).find(|id| !used_ids.contains(id)).unwrap_or(1).to_string()
}

fn requested_links(
    conf: &CorosyncConf,
    params: &Params,
) -> Result<std::collections::BTreeMap<u8, Link>, ApiError> {
    let mut links = schema::links(params);
    if links.is_empty() {
        let Some(address) = params.get("new_node_ip") else {
            return Err(ApiError::die(
                "no links and no fallback ip (new_node_ip) given, cannot join cluster\n",
            ));
        };
        if conf.links().len() > 1 {
            return Err(ApiError::die(
                "no links given but multiple links found on other nodes, fallback only supported on single-link clusters\n",
            ));
        }
        let link_number = conf.links().first().copied().unwrap_or(0);
        links.insert(link_number, Link { address: address.clone(), priority: None });
    }
    Ok(links)
}

/// Checks that the new node has exactly the cluster's links, and that no other node uses the same address on a link.
fn check_links(
    conf: &CorosyncConf,
    links: &std::collections::BTreeMap<u8, Link>,
    name: &str,
) -> Result<(), ApiError> {
    let configured = conf.links();
    if let Some(missing) = configured.iter().find(|number| !links.contains_key(number)) {
        return Err(ApiError::die(format!(
            "corosync: link {missing} exists in cluster config but wasn't specified for new node\n"
        )));
    }
    for (number, link) in links {
        if !configured.contains(number) {
            return Err(ApiError::die(format!(
                "corosync: link {number} specified for new node doesn't exist in cluster config\n"
            )));
        }
        let key = format!("ring{number}_addr");
        let owner = conf
            .nodes()
            .iter()
            .filter(|node| node_name(node) != name)
            .find(|node| node.get(&key) == Some(link.address.as_str()));
        if let Some(owner) = owner {
            return Err(ApiError::die(format!(
                "corosync: address '{}' already used on link {key} by node '{}'\n",
                link.address,
                node_name(owner)
            )));
        }
    }
    Ok(())
}

/// Removes a node from corosync.conf and makes corosync drop it. The API of the removed node is not contacted.
pub fn remove(host: &Host, name: &str) -> Result<Reply, ApiError> {
    // An address is rejected as an invalid node name, even though the search below would match it.
    schema::verify(&[required("node", Kind::NodeName)], &[("node".to_owned(), name.to_owned())].into())?;
    if host.exists(CLUSTER_CONF) {
        check_quorum(host)?;
    }
    let unknown_node_error = |exit_code| {
        ApiError::errno(format!("Node/IP: {name} is not a known host of the cluster.\n"), exit_code)
    };
    if !host.exists(CLUSTER_CONF) {
        return Err(unknown_node_error(2));
    }
    with_config_lock(host, || {
        let mut conf = member_config(host)?;
        let entry = conf
            .nodes()
            .iter()
            .find(|node| {
                node.texts().any(|(key, text)| text == name && (key == "name" || key.starts_with("ring")))
            })
            .cloned()
            .ok_or_else(|| unknown_node_error(255))?;
        let node = node_name(&entry).to_owned();
        if node == host.nodename() {
            return Err(ApiError::die("Cannot delete myself from cluster!\n"));
        }
        let id = entry.get("nodeid").unwrap_or_default().to_owned();
        let kill_output = host.run(&["corosync-cfgtool", "-k", &id]);
        if kill_output.stderr.trim().is_empty() {
            wait_until_node_left(host, &id);
        } else {
            eprintln!("{}", kill_output.stderr.trim_end());
        }
        conf.nodes_mut().retain(|other| node_name(other) != node);
        write_config(host, &mut conf)?;
        let stdout = format!("Killing node {id}\n");
        Ok(Reply { stdout, ..Reply::default() })
    })
}

/// Waits until the killed node has left the membership. A write that follows the kill is delivered only after the
/// remaining nodes have noticed, so it never reaches the killed node.
fn wait_until_node_left(host: &Host, id: &str) {
    let deadline = Instant::now() + LEAVE_TIMEOUT;
    let is_member = || {
        let output = corosync::quorumtool(host, &["-s"]);
        QuorumView::from_quorumtool(&output.stdout)
            .is_some_and(|view| id.parse().is_ok_and(|id| view.members.contains(&id)))
    };
    while is_member() && Instant::now() < deadline {
        host.delays.sleep(Step::MembershipPoll);
    }
}
