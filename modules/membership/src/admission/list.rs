//! Carries an admission out: the options of `quorum { }` that more nodes must not meet go first, then the nodes are listed in one
//! change of corosync.conf, and join material is sealed.

use std::time::Duration;

use anyhow::{Context, ensure};
use formats::corosync_conf::{AUTHKEY, ConfNode, CorosyncConf, SHARED_CONF};
use host::{Deadline, Node};
use operation::cluster_lock::{ClusterLock, COROSYNC_CONF_LOCK};
use operation::{Journal, Run};
use serde_json::{Value, json};

use super::{LOCK, Newcomer, RELOAD_TIME, Request, MembershipState, decide, newcomer_faults, outgrown, turn};
use crate::credential::is_same_secret;
use crate::credential::seal::{AuthKey, JoinData};
use crate::reload;

/// Keeps PVE's tools on this node from the same change (PVE/API2/ClusterConfig.pm, `local_cluster_lock`).
const PVECM_LOCK: &str = "/var/lock/pvecm.lock";
/// Note of the key of a node that asked for its own admission.
const ASKED_BY: &str = "asked_by";

/// Admits the nodes of a request that are not listed yet.
pub fn run(run: &mut Run<'_>, request: &Request) -> anyhow::Result<Value> {
    // A cluster of one is without quorum from its first admission on: the lock could not be given back, and would
    // stop the next admission. Nobody else can write there, and this node does one operation at a time.
    let is_alone = observe::shared_conf(run.node)?.is_some_and(|conf| conf.nodes().len() == 1);
    let lock = run.step("take the cluster's lock", |run| {
        if is_alone {
            return Ok((None, "not needed in a cluster of one".to_owned()));
        }
        let deadline = run.deadline.within(run.node, Duration::from_secs(30));
        Ok((Some(ClusterLock::acquire_for(run, LOCK, deadline)?), LOCK.to_owned()))
    })?;
    let conf = observe::shared_conf(run.node)?.context("this node is not in a cluster")?;
    ensure!(
        conf.cluster_name() == Some(&request.cluster_name),
        "this node is in cluster {:?}, not {:?}",
        conf.cluster_name().unwrap_or_default(),
        request.cluster_name
    );
    let standing = MembershipState::query(run.node, &conf)?;
    let decision = decide(&standing, &request.nodes).map_err(|faults| anyhow::anyhow!(faults.join("; ")))?;
    let before = standing.nodes.len();
    run.mark("nodes_before", &before.to_string())?;
    if let Some(key) = &request.asked_by {
        run.mark(ASKED_BY, key)?;
    }
    if !decision.outgrown.is_empty() {
        let keys = decision.outgrown.join(", ");
        run.step(&format!("take {keys} out of corosync.conf"), |run| {
            outgrown::take_out(run, &decision.outgrown).map(|lines| ((), lines.join(", ")))
        })?;
    }
    if request.for_pvecm {
        return Ok(json!({ "admitted": [], "nodes_before": before }));
    }
    let listed = list(run, &decision.admit, lock.as_ref());
    if listed.is_err() && !decision.outgrown.is_empty() {
        // As it was, unless one of them is listed.
        outgrown::put_back(run).context("can't restore what was taken out of corosync.conf")?;
    }
    listed?;
    let names: Vec<&String> = decision.admit.iter().map(|newcomer| &newcomer.name).collect();
    Ok(json!({ "admitted": names, "nodes_before": before }))
}

fn list(run: &mut Run<'_>, newcomers: &[Newcomer], lock: Option<&ClusterLock<'_>>) -> anyhow::Result<()> {
    if newcomers.is_empty() {
        return Ok(());
    }
    let marks: Vec<String> = newcomers.iter().map(|newcomer| format!("admitted_{}", newcomer.name)).collect();
    let names: Vec<&str> = newcomers.iter().map(|newcomer| newcomer.name.as_str()).collect();
    run.step(&format!("admit {}", names.join(", ")), |run| {
        marks.iter().try_for_each(|mark| run.mark(mark, "begun"))?;
        add_to_nodelist(run, newcomers)?;
        // corosync of a member that keeps the list before it would never let the new nodes in.
        // A cluster of one, which takes no lock, has its quorum back only by them. Former members still have certificates there.
        let awaited = Vec::from_iter(names.iter().filter(|_| lock.is_none()).map(|name| (*name).to_owned()));
        let deadline = run.deadline.within(run.node, RELOAD_TIME);
        let version = reload::wait_until_loaded_for(run.node, &awaited, deadline)?;
        marks.iter().try_for_each(|mark| run.mark(mark, &version.to_string()))?;
        Ok(((), format!("listed in config version {version}")))
    })?;
    lock.map_or(Ok(()), |lock| lock.renew_for(run))
}

/// Lists the nodes as PVE does (PVE/API2/ClusterConfig.pm, `addnode`), under its locks and in one change: its own program takes one
/// node and two seconds at a time, and has no quorum to list a second one beside a cluster of one.
fn add_to_nodelist(run: &mut Run<'_>, newcomers: &[Newcomer]) -> anyhow::Result<()> {
    let node = run.node;
    let _local = node.lock(PVECM_LOCK, run.deadline)?;
    let shared = || observe::shared_conf(node)?.context("this node is not in a cluster");
    // In a cluster of one nobody else writes, and a lock could not be given back without quorum.
    let is_alone = shared()?.nodes().len() == 1;
    let deadline = run.deadline;
    let _shared = (!is_alone).then(|| ClusterLock::acquire_for(run, COROSYNC_CONF_LOCK, deadline)).transpose()?;
    let mut conf = shared()?;
    let known = conf.problems();
    let before = conf.nodes();
    for newcomer in newcomers {
        let mut ahead = turn::over_the_api(node, &newcomer.name)?;
        ahead.retain(|name| newcomers.iter().all(|other| other.name != *name));
        ensure!(
            ahead.is_empty(),
            "{} is joining over the API: run this again when that is over",
            ahead.join(", ")
        );
        // PVE's tools may have listed somebody while the lock was waited for.
        let faults = newcomer_faults(&conf.nodes(), &before, newcomer);
        ensure!(faults.is_empty(), "{}", faults.join("; "));
        conf.put_node(&ConfNode {
            name: newcomer.name.clone(),
            nodeid: newcomer.nodeid.unwrap_or_else(|| conf.free_nodeid()),
            votes: newcomer.votes.unwrap_or(1),
            links: newcomer.links.clone(),
        });
        node.create_public_dir(&format!("/etc/pve/nodes/{}", newcomer.name))?;
    }
    reload::write_next(node, conf, &known)
}

/// Whether this member admitted a node, the last time it did, for the owner of a key.
pub fn was_asked_by(node: &Node, name: &str, public_key: &str) -> anyhow::Result<bool> {
    let mark = format!("admitted_{name}");
    let last = Journal::all(node)?.into_iter().rev().find(|journal| journal.marks.contains_key(&mark));
    let asked_by = last.and_then(|journal| journal.marks.get(ASKED_BY).cloned());
    Ok(asked_by.is_some_and(|key| is_same_secret(key.as_bytes(), public_key.as_bytes())))
}

/// The join material of a listed node, sealed to its key.
pub fn sealed_material(node: &Node, name: &str, public_key: &str) -> anyhow::Result<String> {
    sealed_material_among(node, name, public_key, &[])
}

/// The same for one of several that join together, and may bring quorum back by that.
pub fn sealed_material_among(
    node: &Node,
    name: &str,
    public_key: &str,
    joiners: &[String],
) -> anyhow::Result<String> {
    // Its admission may have been cut off before every corosync had it. What is sealed is read afterwards: a joiner with an
    // older list than the cluster's hangs.
    reload::wait_until_loaded_for(node, joiners, Deadline::after(node, RELOAD_TIME))?;
    let text = node.read(SHARED_CONF)?.context("this node is not in a cluster")?;
    let conf = CorosyncConf::parse(&text).context("cannot read \"/etc/pve/corosync.conf\"")?;
    ensure!(conf.node(name).is_some(), "node {name:?} is not listed in corosync.conf: admit it first");
    let key = node.read_bytes(AUTHKEY)?.with_context(|| format!("{AUTHKEY:?} is missing on this member"))?;
    let version = conf.config_version().context("corosync.conf has no config_version")?;
    let cluster = conf.cluster_name().unwrap_or_default();
    JoinData::new(node, cluster, name, &text, version, AuthKey::new(key)?).seal(public_key)
}
