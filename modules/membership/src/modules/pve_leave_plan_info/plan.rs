//! Decides which nodes separate themselves, which member removes them, and which checks do not apply.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, ensure};
use formats::facts::{ClusterConfig, ClusterNode, ClusterState, NodeFacts};
use formats::inventory::DesiredNode;
use module_support::comma_list;
use repair::qdevice;
use result_docs::Documented;
use serde::Serialize;
use serde_json::{Value, json};

use super::spec::Args;
use crate::plan::DeviceOutcome;

const CEPH_CHECK: &str = "ceph-services";
const STORAGES_CHECK: &str = "shared-storages";
const BACKUP_CHECK: &str = "backup-job";
const HA_CHECK: &str = "ha-active";
/// The removal checks that no longer apply once the node has separated itself.
const CLEARED_BY_SEPARATION: [&str; 3] = ["node-online", "node-answers", HA_CHECK];
/// Extra seconds for which HA stays disarmed, on top of the time that the work may take. `MAX_DISARM_SECONDS` limits
/// the total.
const DISARM_MARGIN_SECONDS: u64 = 120;
const MAX_DISARM_SECONDS: u64 = 3600;

/// The fields of the module's result.
#[derive(Debug, Serialize, Documented)]
pub struct Plan {
    /// The nodes that leave, in order.
    #[serde(rename = "turns")]
    pub(super) departures: Vec<Departure>,
    /// Nodes that are separated before the first node is removed.
    separated_first: Vec<String>,
    /// Hosts that separate themselves.
    separated: Vec<String>,
    /// Hosts of the remaining quorate members. The first one removes the nodes.
    members: Vec<String>,
    /// Nodes that remain in the cluster, including those that did not respond.
    staying: Vec<String>,
    /// Fingerprints of root's SSH keys on the remaining nodes.
    member_keys: BTreeSet<String>,
    /// Remaining nodes that do not take part in this run.
    #[serde(skip)]
    pub(super) unreachable_members: Vec<String>,
    /// Nodes that M(sddc.pve.pve_ceph_leave) removes from Ceph.
    lost: Vec<String>,
    /// The inventory's addresses of each leaving node.
    addresses: BTreeMap<String, Vec<String>>,
    /// Whether only working members leave. Otherwise the removal is a repair.
    is_optional: bool,
    /// Removal checks that no longer apply after the separation.
    #[serde(rename = "foreseen")]
    cleared_by_separation: Vec<&'static str>,
    /// Checks that M(sddc.pve.pve_cluster_member) ignores.
    removal_ignores: Vec<String>,
    /// Checks that M(sddc.pve.pve_cluster_reset) ignores.
    separation_ignores: Vec<&'static str>,
    /// If a quorum device is removed first, V(returns) when it is set up again afterwards and V(goes) when it is not.
    /// Otherwise C(null).
    #[result(kind = Str)]
    device: Option<DeviceOutcome>,
    /// Whether the cluster has no quorum device, and gets one after the removal.
    adds_device: bool,
    /// Whether the cluster has a quorum device afterwards.
    has_device: bool,
    /// The remaining nodes whose absence from this run prevents adding the quorum device.
    #[serde(skip)]
    pub(super) blocking_device: Vec<String>,
    /// IDs of the guests that are migrated to the remaining nodes first.
    moving: Vec<u32>,
    /// Whether HA is disarmed first.
    disarm: bool,
    /// Maximum time for which HA is disarmed, in seconds.
    #[serde(rename = "lifetime")]
    disarm_seconds: u64,
}

/// A node that leaves the cluster.
#[derive(Debug, Serialize, Documented)]
pub(super) struct Departure {
    /// Node name.
    pub(super) name: String,
    /// The node's inventory host, or C(null) if it did not respond.
    host: Option<String>,
    /// The node in the format that M(sddc.pve.pve_cluster_member) expects.
    #[result(kind = Dict)]
    node: Value,
}

pub(super) fn plan(args: &Args) -> anyhow::Result<Plan> {
    let leaving_names = comma_list::split(&args.leave);
    let ignored = comma_list::split(&args.ignore);
    let is_ignored = |id: &str| ignored.iter().any(|ignored| ignored == id);
    let other_nodes = args.nodes.iter().filter(|node| !leaving_names.contains(&node.name));
    let members: Vec<(&DesiredNode, &ClusterConfig)> = other_nodes
        .clone()
        .filter_map(|node| Some((node, quorate_cluster_config(node, &args.cluster_name)?)))
        .collect();
    let (_, cluster) = members.first().with_context(|| {
        format!(
            "no quorate member of {} other than {} can be reached: run sddc.pve.recover to diagnose the problem",
            args.cluster_name,
            leaving_names.join(", ")
        )
    })?;

    let departures: Vec<Departure> = leaving_names.iter().map(|name| departure(name, args)).collect();
    let unreachable: Vec<String> =
        departures.iter().filter(|entry| entry.host.is_none()).map(|entry| entry.name.clone()).collect();
    ensure!(
        !args.reachable || unreachable.is_empty(),
        "{} cannot be reached, so nothing was changed",
        unreachable.join(", ")
    );
    for node in args
        .nodes
        .iter()
        .filter(|node| args.returns && node.votes.is_none() && leaving_names.contains(&node.name))
    {
        let (name, votes) = (&node.name, cluster.node(&node.name).map_or(1, |entry| entry.votes));
        ensure!(
            votes == 1,
            "{name} has {votes} votes, but would rejoin with one, so nothing was changed: set its pve_votes in the inventory"
        );
    }
    // An unreachable node cannot separate itself, so its state as seen by the cluster still counts.
    let all_can_separate = unreachable.iter().all(|name| args.unknown.contains(name));
    // If the Ceph check is ignored, Ceph is left unchanged.
    let lost = if is_ignored(CEPH_CHECK) { Vec::new() } else { unreachable };

    let mut removal_ignores: Vec<String> =
        ignored.iter().filter(|id| ![STORAGES_CHECK, BACKUP_CHECK].contains(&id.as_str())).cloned().collect();
    if lost.len() == leaving_names.len() {
        removal_ignores.push(CEPH_CHECK.to_owned());
    }
    let separation_checks = [
        (CEPH_CHECK, is_ignored(CEPH_CHECK)),
        (STORAGES_CHECK, is_ignored(STORAGES_CHECK) || args.returns),
        (HA_CHECK, args.disarm),
    ];
    // The remaining members keep quorum, so only a leaving node could fence itself.
    let leaving = args.nodes.iter().filter(|node| leaving_names.contains(&node.name));
    let is_armed = leaving.filter_map(DesiredNode::facts).any(can_fence_itself);
    let device = plan_qdevice(args, cluster, &leaving_names)?;
    let is_armed_anywhere = args.nodes.iter().filter_map(DesiredNode::facts).any(can_fence_itself);
    let is_armed = is_armed || device.is_some() && is_armed_anywhere;
    ensure!(
        device.is_none() || !is_armed || args.disarm,
        "high availability is active, and the quorum device must be removed while nodes leave: run again with -e \
         pve_ha_disarm=true"
    );
    let mut cleared_by_separation =
        if all_can_separate { CLEARED_BY_SEPARATION.to_vec() } else { Vec::new() };
    cleared_by_separation.extend(device.map(|_| "qdevice"));
    cleared_by_separation.extend((!args.returns).then_some("replication"));
    // A node that has separated itself cannot be part of a second cluster.
    let is_separated =
        |name: &String| departures.iter().any(|entry| entry.name == *name && entry.host.is_some());
    let offline = cluster.offline();
    cleared_by_separation
        .extend((!offline.is_empty() && offline.iter().all(is_separated)).then_some("forced-quorum"));
    let separated_first = separated_first(args, cluster, &departures)?;
    let configured_names = cluster.nodes.iter().map(|node| node.name.clone());
    let staying: Vec<_> = configured_names.filter(|name| !leaving_names.contains(name)).collect();
    let is_participating = |name: &&String| members.iter().any(|(node, _)| node.name == **name);
    let remaining = other_nodes.filter(|node| staying.contains(&node.name)).filter_map(DesiredNode::facts);
    let leaving = args.nodes.iter().filter(|node| leaving_names.contains(&node.name));
    let is_in_play = |name: &&String| {
        members.iter().any(|(node, _)| node.name == **name && !args.excluded.contains(&inventory_host(node)))
    };
    let lacks_device = device.is_none() && lacks_qdevice(args, cluster, &leaving_names);
    let blocking_device: Vec<String> =
        staying.iter().filter(|name| lacks_device && !is_in_play(name)).cloned().collect();
    let adds_device = lacks_device && blocking_device.is_empty();
    Ok(Plan {
        adds_device,
        has_device: adds_device
            || device.map_or(cluster.qdevice_host.is_some(), |it| it == DeviceOutcome::Restored),
        blocking_device,
        moving: moving_guests(args, cluster, &leaving_names),
        addresses: leaving.map(|node| (node.name.clone(), addresses(node))).collect(),
        member_keys: remaining.flat_map(|facts| facts.root_keys.clone()).collect(),
        unreachable_members: staying.iter().filter(|name| !is_participating(name)).cloned().collect(),
        separated: departures.iter().filter_map(|entry| entry.host.clone()).collect(),
        separated_first,
        departures,
        members: members.iter().map(|(node, _)| inventory_host(node)).collect(),
        staying,
        lost,
        is_optional: leaving_names.iter().all(|name| is_working_member(name, args, cluster)),
        cleared_by_separation,
        device,
        removal_ignores,
        separation_ignores: separation_checks
            .into_iter()
            .filter(|(_, applies)| *applies)
            .map(|(id, _)| id)
            .collect(),
        // Until the device votes, the failure of one node could make HA reset the others.
        disarm: args.disarm && (is_armed || adds_device && is_armed_anywhere),
        // Each node is separated, then removed.
        disarm_seconds: disarm_duration(
            2 * args.timeout * (leaving_names.len() as u64 + u64::from(adds_device)),
        ),
    })
}

/// Returns the leaving nodes that are offline but reachable, if there are several and the online members have no majority.
/// No node can then be removed until enough of them are known not to form a second cluster.
fn separated_first(
    args: &Args,
    cluster: &ClusterConfig,
    departures: &[Departure],
) -> anyhow::Result<Vec<String>> {
    let offline = cluster.offline();
    let is_in_play =
        |entry: &&Departure| entry.host.as_ref().is_some_and(|host| !args.excluded.contains(host));
    let names = departures.iter().filter(is_in_play).map(|entry| entry.name.clone());
    let names: Vec<String> = names.filter(|name| offline.contains(name)).collect();
    if names.len() < 2 || has_online_majority(cluster) {
        return Ok(Vec::new());
    }
    for node in args.nodes.iter().filter(|node| names.contains(&node.name)) {
        ensure!(
            !quorate_cluster_config(node, &args.cluster_name).is_some_and(|own| {
                has_online_majority(own) && cluster.nodes.iter().all(|entry| own.node(&entry.name).is_some())
            }),
            "{} belongs to the majority of the cluster, and the members that would remain are cut off from it, so nothing \
             was changed: run sddc.pve.recover",
            node.name
        );
    }
    Ok(names)
}

/// Whether the nodes that are not known to be offline have more than half of the nodes' votes.
fn has_online_majority(cluster: &ClusterConfig) -> bool {
    let online = cluster.nodes.iter().filter(|node| node.online != Some(false));
    2 * online.map(|node| node.votes).sum::<u32>() > cluster.nodes.iter().map(|node| node.votes).sum()
}

/// A node that has left in maintenance mode keeps its watchdog for ten minutes, but has no quorum to lose.
fn can_fence_itself(facts: &NodeFacts) -> bool {
    facts.ha.active && facts.state != ClusterState::Standalone
}

/// Returns the guests that the working members among the leaving nodes hand over to the other nodes.
fn moving_guests(args: &Args, cluster: &ClusterConfig, leaving_names: &[String]) -> Vec<u32> {
    let is_emptied = |node: &&DesiredNode| {
        leaving_names.contains(&node.name) && is_working_member(&node.name, args, cluster)
    };
    let emptied = args.nodes.iter().filter(|_| args.migrate && !args.returns).filter(is_emptied);
    let guests = emptied.filter_map(DesiredNode::facts).flat_map(|facts| &facts.guests);
    guests.map(|guest| guest.vmid).filter(|vmid| !args.guests.contains(vmid)).collect()
}

/// Whether the remaining nodes should get a quorum device. That is also the case if an interrupted run has already removed
/// the nodes, but not if all names are unknown, and may be misspelt.
fn lacks_qdevice(args: &Args, cluster: &ClusterConfig, leaving_names: &[String]) -> bool {
    let staying = cluster.nodes.iter().filter(|node| !leaving_names.contains(&node.name));
    let staying: Vec<_> = staying.map(ClusterNode::to_conf_node).collect();
    args.has_qnetd
        && !args.returns
        && !cluster.qdevice
        && leaving_names.iter().any(|name| !args.unknown.contains(name))
        && qdevice::is_useful(&staying)
}

/// Decides what happens to a quorum device, which must be removed before nodes leave. If the other nodes need its vote,
/// the device is kept, and removing the nodes is then refused.
fn plan_qdevice(
    args: &Args,
    cluster: &ClusterConfig,
    leaving_names: &[String],
) -> anyhow::Result<Option<DeviceOutcome>> {
    let (leaving, staying): (Vec<_>, Vec<_>) =
        cluster.nodes.iter().partition(|node| leaving_names.contains(&node.name));
    let online = || cluster.nodes.iter().filter(|node| node.online == Some(true));
    let first_leaving = leaving_names.first();
    let remaining_votes: u32 =
        online().filter(|node| Some(&node.name) != first_leaving).map(|node| node.votes).sum();
    let has_majority = 2 * remaining_votes > cluster.nodes.iter().map(|node| node.votes).sum();
    let is_removable =
        cluster.qdevice_host.is_some() && !leaving.is_empty() && staying.len() > 1 && has_majority;
    // An earlier run may already have removed the device.
    if !is_removable && cluster.qdevice_paused.is_none() {
        return Ok(None);
    }
    let has_responded =
        |name: &&str| args.nodes.iter().any(|node| node.name == *name && node.facts().is_some());
    let unreachable: Vec<_> =
        online().map(|node| node.name.as_str()).filter(|name| !has_responded(name)).collect();
    ensure!(
        unreachable.is_empty(),
        "the quorum device must be removed while nodes leave, which requires {} to take part in this run: make every \
         member reachable, and run this without --limit",
        unreachable.join(", ")
    );
    let final_nodes = if args.returns { cluster.nodes.iter().collect() } else { staying };
    let is_still_useful =
        qdevice::is_useful(&final_nodes.into_iter().map(ClusterNode::to_conf_node).collect::<Vec<_>>());
    Ok(Some(if is_still_useful { DeviceOutcome::Restored } else { DeviceOutcome::Removed }))
}

/// Returns the number of seconds for which HA is disarmed, for work that may take up to `work_seconds`.
pub(crate) fn disarm_duration(work_seconds: u64) -> u64 {
    (work_seconds + DISARM_MARGIN_SECONDS).min(MAX_DISARM_SECONDS)
}

/// Returns the configuration of the cluster `name` as the node sees it, if the node is a quorate member of that
/// cluster.
fn quorate_cluster_config<'n>(node: &'n DesiredNode, name: &str) -> Option<&'n ClusterConfig> {
    let facts = node.facts().filter(|facts| facts.state == ClusterState::Member)?;
    facts.cluster.as_ref().filter(|cluster| cluster.name == name)
}

/// Whether the node has quorum by its own account, and is online under its own node ID according to `cluster`.
fn is_working_member(name: &str, args: &Args, cluster: &ClusterConfig) -> bool {
    let Some(entry) = cluster.nodes.iter().find(|entry| entry.name == name) else { return false };
    let has_quorum =
        |node: &DesiredNode| node.name == name && quorate_cluster_config(node, &args.cluster_name).is_some();
    args.nodes.iter().any(has_quorum)
        && entry.online == Some(true)
        && !entry.lacks_pmxcfs
        && cluster.nodes.iter().all(|other| other.name == name || other.nodeid != entry.nodeid)
}

fn departure(name: &str, args: &Args) -> Departure {
    let inventory_node = args.nodes.iter().find(|node| node.name == name);
    let mut node = inventory_node
        .map_or_else(|| json!({ "name": name }), |node| json!(DesiredNode { host: None, ..node.clone() }));
    if let Some(facts) =
        inventory_node.and_then(DesiredNode::facts).filter(|facts| !facts.root_keys.is_empty())
    {
        node["root_keys"] = json!(facts.root_keys);
        node["rejoins"] = json!(args.returns);
    }
    if !args.returns {
        node["retires"] = json!(true);
    }
    Departure {
        name: name.to_owned(),
        host: inventory_node.filter(|node| node.facts().is_some()).map(inventory_host),
        node,
    }
}

fn addresses(node: &DesiredNode) -> Vec<String> {
    let links = node.links.iter().flatten().map(|link| link.address.clone());
    links.chain([node.address.clone()]).collect()
}

fn inventory_host(node: &DesiredNode) -> String {
    node.host.clone().unwrap_or_else(|| node.name.clone())
}
