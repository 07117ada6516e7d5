//! Who separates itself, which member removes it, and which refusals do not apply.

use std::collections::BTreeSet;

use anyhow::{Context, ensure};
use formats::facts::{ClusterConfig, ClusterNode, ClusterState};
use formats::inventory::DesiredNode;
use module_support::comma_list;
use serde::Serialize;
use serde_json::{Value, json};

use super::spec::Args;
use crate::plan::Device;
use crate::qdevice;

const CEPH: &str = "ceph-services";
const STORAGES: &str = "shared-storages";
const HA: &str = "ha-active";
/// Refusals of a removal that end when the node has separated itself.
const SETTLED_BY_SEPARATION: [&str; 3] = ["node-online", "node-answers", HA];
/// Seconds that high availability stays disarmed beyond the work, and at most.
const SPARE: u64 = 120;
const LONGEST: u64 = 3600;

/// The fields of the result.
#[derive(Debug, Serialize)]
pub(super) struct Plan {
    pub(super) turns: Vec<Turn>,
    separated: Vec<String>,
    members: Vec<String>,
    staying: Vec<String>,
    member_keys: BTreeSet<String>,
    /// Remaining nodes that take no part in this run.
    #[serde(skip)]
    pub(super) unreached: Vec<String>,
    lost: Vec<String>,
    foreseen: Vec<&'static str>,
    removal_ignores: Vec<String>,
    separation_ignores: Vec<&'static str>,
    device: Option<Device>,
    disarm: bool,
    lifetime: u64,
}

/// A node that leaves.
#[derive(Debug, Serialize)]
pub(super) struct Turn {
    pub(super) name: String,
    /// Its host, if it has answered.
    host: Option<String>,
    /// As `pve_cluster_member` takes it.
    node: Value,
}

pub(super) fn plan(args: &Args) -> anyhow::Result<Plan> {
    let leavers = comma_list::split(&args.leave);
    let ignored = comma_list::split(&args.ignore);
    let is_ignored = |id: &str| ignored.iter().any(|ignored| ignored == id);
    let stays = args.nodes.iter().filter(|node| !leavers.contains(&node.name));
    let members: Vec<(&DesiredNode, &ClusterConfig)> =
        stays.clone().filter_map(|node| Some((node, cluster_of(node, &args.cluster_name)?))).collect();
    let (_, cluster) = members.first().with_context(|| {
        format!(
            "no quorate member of {} other than {} can be reached: sddc.pve.recover says what is wrong",
            args.cluster_name,
            leavers.join(", ")
        )
    })?;

    let turns: Vec<Turn> = leavers.iter().map(|name| turn(name, args)).collect();
    let silent: Vec<String> =
        turns.iter().filter(|turn| turn.host.is_none()).map(|turn| turn.name.clone()).collect();
    ensure!(
        !args.reachable || silent.is_empty(),
        "{} can't be reached, and nothing has changed",
        silent.join(", ")
    );
    // A node that is silent separates nothing, so what the cluster still sees of it counts.
    let all_separate = silent.iter().all(|name| args.unknown.contains(name));
    // Who ignores Ceph's daemons leaves Ceph as it is.
    let lost = if is_ignored(CEPH) { Vec::new() } else { silent };

    let mut removal_ignores: Vec<String> = ignored.iter().filter(|id| *id != STORAGES).cloned().collect();
    if lost.len() == leavers.len() {
        removal_ignores.push(CEPH.to_owned());
    }
    let separation =
        [(CEPH, is_ignored(CEPH)), (STORAGES, is_ignored(STORAGES) || args.returns), (HA, args.disarm)];
    // The others keep quorum: only a node that leaves could reset itself.
    let leaving = args.nodes.iter().filter(|node| leavers.contains(&node.name));
    let is_armed = leaving.filter_map(DesiredNode::facts).any(|facts| facts.ha.active);
    let device = device(args, cluster, &leavers)?;
    let is_armed = is_armed
        || device.is_some() && args.nodes.iter().filter_map(DesiredNode::facts).any(|of| of.ha.active);
    ensure!(
        device.is_none() || !is_armed || args.disarm,
        "high availability is active, and the quorum device is taken out while nodes leave: run again with -e pve_ha_disarm=true"
    );
    let mut foreseen = if all_separate { SETTLED_BY_SEPARATION.to_vec() } else { Vec::new() };
    foreseen.extend(device.map(|_| "qdevice"));
    let listed = cluster.nodes.iter().map(|node| node.name.clone());
    let staying = Vec::from_iter(listed.filter(|name| !leavers.contains(name)));
    let takes_part = |name: &&String| members.iter().any(|(node, _)| node.name == **name);
    let remaining = stays.filter(|node| staying.contains(&node.name)).filter_map(DesiredNode::facts);
    Ok(Plan {
        member_keys: remaining.flat_map(|facts| facts.root_keys.clone()).collect(),
        unreached: staying.iter().filter(|name| !takes_part(name)).cloned().collect(),
        separated: turns.iter().filter_map(|turn| turn.host.clone()).collect(),
        turns,
        members: members.iter().map(|(node, _)| host_of(node)).collect(),
        staying,
        lost,
        foreseen,
        device,
        removal_ignores,
        separation_ignores: separation.into_iter().filter(|(_, is_so)| *is_so).map(|(id, _)| id).collect(),
        disarm: args.disarm && is_armed,
        // Each node is separated, then removed.
        lifetime: lifetime(2 * args.timeout * leavers.len() as u64),
    })
}

/// What becomes of a quorum device, which is taken out first. It stays, and so refuses the removal, where the others need its vote.
fn device(args: &Args, cluster: &ClusterConfig, leavers: &[String]) -> anyhow::Result<Option<Device>> {
    let (leaving, staying): (Vec<_>, Vec<_>) =
        cluster.nodes.iter().partition(|node| leavers.contains(&node.name));
    let online = || cluster.nodes.iter().filter(|node| node.online == Some(true));
    let first = leavers.first();
    let left: u32 = online().filter(|node| Some(&node.name) != first).map(|node| node.votes).sum();
    let has_majority = 2 * left > cluster.nodes.iter().map(|node| node.votes).sum();
    let makes_way =
        cluster.qdevice_host.is_some() && !leaving.is_empty() && staying.len() > 1 && has_majority;
    // An earlier run may have taken it out.
    if !makes_way && cluster.qdevice_paused.is_none() {
        return Ok(None);
    }
    let has_answered =
        |name: &&str| args.nodes.iter().any(|node| node.name == *name && node.facts().is_some());
    let silent = Vec::from_iter(online().map(|node| node.name.as_str()).filter(|name| !has_answered(name)));
    ensure!(
        silent.is_empty(),
        "the quorum device is taken out while nodes leave, which needs {} in this run: make every member reachable, and use no \
         --limit",
        silent.join(", ")
    );
    let after = if args.returns { cluster.nodes.iter().collect() } else { staying };
    let helps = qdevice::helps(&Vec::from_iter(after.into_iter().map(ClusterNode::to_conf_node)));
    Ok(Some(if helps { Device::Returns } else { Device::Goes }))
}

/// Seconds for which high availability is disarmed, for work that may take so many.
pub(crate) fn lifetime(work: u64) -> u64 {
    (work + SPARE).min(LONGEST)
}

/// The cluster as a node lists it that is a quorate member of it.
fn cluster_of<'n>(node: &'n DesiredNode, name: &str) -> Option<&'n ClusterConfig> {
    let facts = node.facts().filter(|facts| facts.state == ClusterState::Member)?;
    facts.cluster.as_ref().filter(|cluster| cluster.name == name)
}

fn turn(name: &str, args: &Args) -> Turn {
    let known = args.nodes.iter().find(|node| node.name == name);
    let mut node = known
        .map_or_else(|| json!({ "name": name }), |node| json!(DesiredNode { host: None, ..node.clone() }));
    if let Some(facts) = known.and_then(DesiredNode::facts).filter(|facts| !facts.root_keys.is_empty()) {
        node["root_keys"] = json!(facts.root_keys);
        node["rejoins"] = json!(args.returns);
    }
    Turn { name: name.to_owned(), host: known.filter(|node| node.facts().is_some()).map(host_of), node }
}

fn host_of(node: &DesiredNode) -> String {
    node.host.clone().unwrap_or_else(|| node.name.clone())
}
