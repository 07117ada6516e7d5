//! Decides which nodes separate themselves, which member removes them, and which refusals do not apply.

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
/// The removal refusals that no longer apply once the node has separated itself.
const CLEARED_BY_SEPARATION: [&str; 3] = ["node-online", "node-answers", HA];
/// Seconds for which HA stays disarmed in addition to the time that the work may take. `MAX_DISARM_SECONDS` limits the
/// total.
const DISARM_MARGIN_SECONDS: u64 = 120;
const MAX_DISARM_SECONDS: u64 = 3600;

/// The fields of the module's result.
#[derive(Debug, Serialize)]
pub(super) struct Plan {
    pub(super) turns: Vec<Departure>,
    separated: Vec<String>,
    members: Vec<String>,
    staying: Vec<String>,
    member_keys: BTreeSet<String>,
    /// Remaining nodes that do not take part in this run.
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

/// A node that leaves the cluster.
#[derive(Debug, Serialize)]
pub(super) struct Departure {
    pub(super) name: String,
    /// The node's inventory host, if it responded.
    host: Option<String>,
    /// The node in the format that `pve_cluster_member` expects.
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
            "no quorate member of {} other than {} can be reached: run sddc.pve.recover to diagnose the problem",
            args.cluster_name,
            leavers.join(", ")
        )
    })?;

    let turns: Vec<Departure> = leavers.iter().map(|name| departure(name, args)).collect();
    let unreachable: Vec<String> =
        turns.iter().filter(|turn| turn.host.is_none()).map(|turn| turn.name.clone()).collect();
    ensure!(
        !args.reachable || unreachable.is_empty(),
        "{} cannot be reached, so nothing was changed",
        unreachable.join(", ")
    );
    // An unreachable node cannot separate itself, so its state as seen by the cluster still counts.
    let all_separate = unreachable.iter().all(|name| args.unknown.contains(name));
    // If the Ceph refusal is ignored, Ceph is left unchanged.
    let lost = if is_ignored(CEPH) { Vec::new() } else { unreachable };

    let mut removal_ignores: Vec<String> = ignored.iter().filter(|id| *id != STORAGES).cloned().collect();
    if lost.len() == leavers.len() {
        removal_ignores.push(CEPH.to_owned());
    }
    let separation =
        [(CEPH, is_ignored(CEPH)), (STORAGES, is_ignored(STORAGES) || args.returns), (HA, args.disarm)];
    // The remaining members keep quorum, so only a leaving node could fence itself.
    let leaving = args.nodes.iter().filter(|node| leavers.contains(&node.name));
    let is_armed = leaving.filter_map(DesiredNode::facts).any(|facts| facts.ha.active);
    let device = device(args, cluster, &leavers)?;
    let is_armed = is_armed
        || device.is_some() && args.nodes.iter().filter_map(DesiredNode::facts).any(|node_facts| node_facts.ha.active);
    ensure!(
        device.is_none() || !is_armed || args.disarm,
        "high availability is active, and the quorum device must be removed while nodes leave: run again with -e \
         pve_ha_disarm=true"
    );
    let mut foreseen = if all_separate { CLEARED_BY_SEPARATION.to_vec() } else { Vec::new() };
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
        separation_ignores: separation.into_iter().filter(|(_, applies)| *applies).map(|(id, _)| id).collect(),
        disarm: args.disarm && is_armed,
        // Each node is separated, then removed.
        lifetime: lifetime(2 * args.timeout * leavers.len() as u64),
    })
}

/// Decides what happens to a quorum device, which must be removed before nodes leave. If the other nodes need its vote,
/// it is kept, and the removal is then refused.
fn device(args: &Args, cluster: &ClusterConfig, leavers: &[String]) -> anyhow::Result<Option<Device>> {
    let (leaving, staying): (Vec<_>, Vec<_>) =
        cluster.nodes.iter().partition(|node| leavers.contains(&node.name));
    let online = || cluster.nodes.iter().filter(|node| node.online == Some(true));
    let first = leavers.first();
    let left: u32 = online().filter(|node| Some(&node.name) != first).map(|node| node.votes).sum();
    let has_majority = 2 * left > cluster.nodes.iter().map(|node| node.votes).sum();
    let is_removable =
        cluster.qdevice_host.is_some() && !leaving.is_empty() && staying.len() > 1 && has_majority;
    // An earlier run may already have removed the device.
    if !is_removable && cluster.qdevice_paused.is_none() {
        return Ok(None);
    }
    let has_responded =
        |name: &&str| args.nodes.iter().any(|node| node.name == *name && node.facts().is_some());
    let unreachable = Vec::from_iter(online().map(|node| node.name.as_str()).filter(|name| !has_responded(name)));
    ensure!(
        unreachable.is_empty(),
        "the quorum device must be removed while nodes leave, which requires {} to take part in this run: make every \
         member reachable, and do not use --limit",
        unreachable.join(", ")
    );
    let after = if args.returns { cluster.nodes.iter().collect() } else { staying };
    let helps = qdevice::is_useful(&Vec::from_iter(after.into_iter().map(ClusterNode::to_conf_node)));
    Ok(Some(if helps { Device::Returns } else { Device::Goes }))
}

/// Returns the number of seconds for which HA is disarmed, for work that may take `work` seconds.
pub(crate) fn lifetime(work: u64) -> u64 {
    (work + DISARM_MARGIN_SECONDS).min(MAX_DISARM_SECONDS)
}

/// Returns the configuration of the cluster `name` as the node sees it, if the node is a quorate member of that
/// cluster.
fn cluster_of<'n>(node: &'n DesiredNode, name: &str) -> Option<&'n ClusterConfig> {
    let facts = node.facts().filter(|facts| facts.state == ClusterState::Member)?;
    facts.cluster.as_ref().filter(|cluster| cluster.name == name)
}

fn departure(name: &str, args: &Args) -> Departure {
    let known = args.nodes.iter().find(|node| node.name == name);
    let mut node = known
        .map_or_else(|| json!({ "name": name }), |node| json!(DesiredNode { host: None, ..node.clone() }));
    if let Some(facts) = known.and_then(DesiredNode::facts).filter(|facts| !facts.root_keys.is_empty()) {
        node["root_keys"] = json!(facts.root_keys);
        node["rejoins"] = json!(args.returns);
    }
    Departure { name: name.to_owned(), host: known.filter(|node| node.facts().is_some()).map(host_of), node }
}

fn host_of(node: &DesiredNode) -> String {
    node.host.clone().unwrap_or_else(|| node.name.clone())
}
