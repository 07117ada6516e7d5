//! Carries out an admission. It first removes the options in `quorum { }` that are unsafe with more nodes, then adds
//! all nodes in a single change to corosync.conf, and finally encrypts the join data.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{AUTHKEY, ConfNode, CorosyncConf, SHARED_CONF};
use host::{Deadline, Node};
use operation::cluster_lock::{COROSYNC_CONF_LOCK, ClusterLock, NODELIST_LOCK};
use operation::{Journal, Run};

use super::{
    Admission, MembershipState, NewNode, RELOAD_TIMEOUT, Request, decide, join_lock, new_node_problems,
    quorum_options,
};
use crate::conf_change::{conf_guard, reload};
use crate::credential::is_same_secret;
use crate::credential::seal::{AuthKey, JoinData};

/// Lock that keeps the Proxmox VE tools on this node from making the same change concurrently
/// (PVE/API2/ClusterConfig.pm, `local_cluster_lock`).
const PVECM_LOCK: &str = "/var/lock/pvecm.lock";
/// Journal mark that holds the public key of a node that requested its own admission.
const REQUESTER_KEY_MARK: &str = "asked_by";

/// Admits the requested nodes that are not in corosync.conf yet.
pub fn run(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Admission> {
    // A single-node cluster loses quorum with its first admission, so the lock could not be released and would block
    // the next admission. The lock is not needed either: no other node can write, and this node runs one operation at a
    // time.
    let is_single_node = observe::shared_conf(run.node)?.is_some_and(|conf| conf.nodes().len() == 1);
    let lock = run.step("take the cluster's lock", |run| {
        if is_single_node {
            return Ok((None, "not needed in a single-node cluster".to_owned()));
        }
        let deadline = run.deadline.within(run.node, Duration::from_secs(30));
        Ok((Some(ClusterLock::acquire_for(run, NODELIST_LOCK, deadline)?), NODELIST_LOCK.to_owned()))
    })?;
    let conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
    ensure!(
        conf.cluster_name() == Some(&request.cluster_name),
        "this node is in cluster {:?}, not {:?}",
        conf.cluster_name().unwrap_or_default(),
        request.cluster_name
    );
    let membership = MembershipState::query(run.node, &conf)?;
    let decision =
        decide(&membership, &request.nodes).map_err(|problems| anyhow::anyhow!(problems.join("; ")))?;
    if !decision.to_admit.is_empty() {
        conf_guard::ensure_none(&conf_guard::query(run.node, &[])?)?;
    }
    let nodes_before = membership.nodes.len();
    run.mark("nodes_before", &nodes_before.to_string())?;
    if let Some(key) = &request.requester_key {
        run.mark(REQUESTER_KEY_MARK, key)?;
    }
    if !decision.incompatible_options.is_empty() {
        let option_names = decision.incompatible_options.join(", ");
        run.step(&format!("take {option_names} out of corosync.conf"), |run| {
            quorum_options::remove(run, &decision.incompatible_options).map(|lines| ((), lines.join(", ")))
        })?;
    }
    if request.for_pvecm {
        return Ok(Admission { admitted: Vec::new(), nodes_before });
    }
    let add_result = add_nodes(run, &decision.to_admit, lock.as_ref());
    if add_result.is_err() && !decision.incompatible_options.is_empty() {
        // Restore the quorum options, unless one of the new nodes was added after all.
        quorum_options::restore(run)
            .context("cannot restore the quorum options that were removed from corosync.conf")?;
    }
    add_result?;
    let admitted = decision.to_admit.iter().map(|new_node| new_node.name.clone()).collect();
    Ok(Admission { admitted, nodes_before })
}

fn add_nodes(run: &mut Run<'_>, new_nodes: &[NewNode], lock: Option<&ClusterLock<'_>>) -> anyhow::Result<()> {
    if new_nodes.is_empty() {
        return Ok(());
    }
    let marks: Vec<String> = new_nodes.iter().map(|new_node| format!("admitted_{}", new_node.name)).collect();
    let names: Vec<&str> = new_nodes.iter().map(|new_node| new_node.name.as_str()).collect();
    run.step(&format!("admit {}", names.join(", ")), |run| {
        for mark in &marks {
            run.mark(mark, "begun")?;
        }
        add_to_nodelist(run, new_nodes)?;
        // A member whose corosync still uses the previous node list would never accept the new nodes.
        //
        // A single-node cluster (the case without a lock) regains quorum only through the new nodes. They are passed
        // explicitly because the certificates of former members are still in /etc/pve.
        let awaited_nodes: Vec<_> =
            names.iter().filter(|_| lock.is_none()).map(|name| (*name).to_owned()).collect();
        let deadline = run.deadline.within(run.node, RELOAD_TIMEOUT);
        let version = reload::wait_until_loaded_for(run.node, &awaited_nodes, deadline)?;
        for mark in &marks {
            run.mark(mark, &version.to_string())?;
        }
        Ok(((), format!("added in config version {version}")))
    })?;
    lock.map_or(Ok(()), |lock| lock.renew_for(run))
}

/// Adds the nodes in a single change, in the same way and under the same locks as Proxmox VE
/// (PVE/API2/ClusterConfig.pm, `addnode`). The Proxmox VE tool adds one node at a time, takes two seconds for each, and
/// lacks the quorum to add a second node to a single-node cluster.
fn add_to_nodelist(run: &mut Run<'_>, new_nodes: &[NewNode]) -> anyhow::Result<()> {
    let node = run.node;
    let _local_lock = node.lock(PVECM_LOCK, run.deadline)?;
    let read_shared_conf = || observe::shared_conf(node)?.context("this node is not in a cluster");
    // A single-node cluster has no other writers, and the lock could not be released without quorum.
    let is_single_node = read_shared_conf()?.nodes().len() == 1;
    let deadline = run.deadline;
    let _cluster_lock =
        (!is_single_node).then(|| ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, deadline)).transpose()?;
    let mut conf = read_shared_conf()?;
    let existing_problems = conf.problems();
    let previous_nodes = conf.nodes();
    for new_node in new_nodes {
        let mut api_joiners = join_lock::joining_over_api(node, &new_node.name)?;
        api_joiners.retain(|name| new_nodes.iter().all(|other| other.name != *name));
        ensure!(
            api_joiners.is_empty(),
            "{} is joining over the API: run this again when that join has finished",
            api_joiners.join(", ")
        );
        // The Proxmox VE tools may have added a node while this operation was waiting for the lock.
        let problems = new_node_problems(&conf.nodes(), &previous_nodes, new_node);
        ensure!(problems.is_empty(), "{}", problems.join("; "));
        conf.upsert_node(&ConfNode {
            name: new_node.name.clone(),
            nodeid: new_node.nodeid.unwrap_or_else(|| conf.free_nodeid()),
            votes: new_node.votes.unwrap_or(1),
            links: new_node.links.clone(),
        });
        node.create_public_dir(&format!("/etc/pve/nodes/{}", new_node.name))?;
    }
    reload::write_next_version(node, conf, &existing_problems)
}

/// Whether this member's most recent admission of the node `name` was requested by the owner of `public_key`.
pub fn was_requested_by(node: &Node, name: &str, public_key: &str) -> anyhow::Result<bool> {
    let mark = format!("admitted_{name}");
    let last_admission =
        Journal::all(node)?.into_iter().rev().find(|journal| journal.marks.contains_key(&mark));
    let requester_key = last_admission.and_then(|journal| journal.marks.get(REQUESTER_KEY_MARK).cloned());
    Ok(requester_key.is_some_and(|key| is_same_secret(key.as_bytes(), public_key.as_bytes())))
}

/// Returns the join data for an admitted node, encrypted with its public key.
pub fn encrypted_join_data(node: &Node, name: &str, public_key: &str) -> anyhow::Result<String> {
    encrypted_join_data_in_batch(node, name, public_key, &[])
}

/// Like [`encrypted_join_data`], for one of several `joining_nodes` that join together and may restore quorum by doing
/// so.
pub fn encrypted_join_data_in_batch(
    node: &Node,
    name: &str,
    public_key: &str,
    joining_nodes: &[String],
) -> anyhow::Result<String> {
    // The admission may have been interrupted before corosync loaded it on every member. The file is read only after
    // this wait, because a joining node hangs if its node list is older than the cluster's.
    reload::wait_until_loaded_for(node, joining_nodes, Deadline::after(node, RELOAD_TIMEOUT))?;
    let text = node.read(SHARED_CONF)?.context("this node is not in a cluster")?;
    let conf = CorosyncConf::parse(&text).context("cannot read \"/etc/pve/corosync.conf\"")?;
    ensure!(conf.node(name).is_some(), "node {name:?} is not in corosync.conf: admit it first");
    let key = node.read_bytes(AUTHKEY)?.with_context(|| format!("{AUTHKEY:?} is missing on this member"))?;
    let version = conf.config_version().context("corosync.conf has no config_version")?;
    let cluster = conf.cluster_name().unwrap_or_default();
    JoinData::new(node, cluster, name, &text, version, AuthKey::new(key)?).seal(node, public_key)
}
