//! Decides which nodes join, groups them into batches, and finds the problems that prevent each join. The joins are
//! simulated in order, so each batch is evaluated against the cluster that results from the previous one.

use std::collections::BTreeSet;

use formation::admission::{self, NewNode};
use formation::conf_change::conf_guard;
use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterState, Ha, NodeFacts};
use formats::inventory::DesiredNode;
use formats::timeouts;
use observe::membership_state::MembershipState;
use repair::qdevice;

use super::forecast::advice;
use super::members::Cluster;
use super::{Action, Decision, Decisions, DeviceOutcome, Forecast, Plan, Request, refusal};

/// Plans the joins to an existing cluster.
pub(super) fn plan_joins(
    request: &Request,
    cluster: &Cluster<'_>,
    decisions: &mut Decisions,
    plan: &mut Plan,
) {
    let conf = match CorosyncConf::parse(&cluster.view.text) {
        Ok(conf) => conf,
        Err(error) => {
            let reason = format!("cannot parse the cluster's corosync.conf: {error}: correct it first");
            super::refuse_all(request, decisions, &reason);
            return;
        }
    };
    let is_quorate = cluster.quorum.quorate && cluster.facts.pmxcfs.quorate == Some(true);
    let membership = MembershipState::from_facts(&conf, cluster.view, is_quorate);
    let members = request.nodes.iter().filter_map(DesiredNode::facts).filter(|facts| {
        facts.cluster.as_ref().is_some_and(|config| config.name == cluster.view.name)
            && facts.state == ClusterState::Member
    });
    let ha = Ha { active: members.into_iter().any(|facts| facts.ha.active), ..cluster.facts.ha.clone() };
    let batch = Batch {
        conf,
        before: membership.clone(),
        after: membership,
        ha,
        nodes: Vec::new(),
        adds_nodes: false,
    };
    simulate(request, cluster.primary, batch, decisions, plan);
}

/// Plans the joins to a cluster that is about to be created.
pub(super) fn plan_joins_to_new_cluster(
    request: &Request,
    primary: &DesiredNode,
    conf: CorosyncConf,
    decisions: &mut Decisions,
    plan: &mut Plan,
) {
    let membership = MembershipState {
        online: BTreeSet::from([primary.name.clone()]),
        is_quorate: true,
        ..MembershipState::from_conf(&conf)
    };
    plan.forecast.push(Forecast::creation(&primary.name, &membership));
    let batch = Batch {
        conf,
        before: membership.clone(),
        after: membership,
        ha: primary.facts().map(|facts| facts.ha.clone()).unwrap_or_default(),
        nodes: Vec::new(),
        adds_nodes: false,
    };
    simulate(request, primary, batch, decisions, plan);
}

/// The simulated cluster while a batch is being assembled. All nodes of a batch are admitted before the first one is
/// started, and nothing else changes until the last one is online.
struct Batch {
    /// The configuration, including the nodes of the batch.
    conf: CorosyncConf,
    /// The state of the cluster before the batch.
    before: MembershipState,
    /// The state of the cluster once the nodes of the batch are online.
    after: MembershipState,
    /// The HA state of the member, or of the node that creates the cluster.
    ha: Ha,
    nodes: Vec<NewNode>,
    /// Whether the batch adds a node to the node list. All of its nodes are added in a single change.
    adds_nodes: bool,
}

impl Batch {
    /// Whether a node must wait for the next batch, because adding it could cost quorum or would exceed `limit`.
    fn is_full_for(&self, new_node: &NewNode, limit: Option<usize>) -> bool {
        let is_in_node_list = |name: &str| self.before.nodes.iter().any(|entry| entry.name == name);
        if self.nodes.is_empty() {
            return false;
        }
        if limit.is_some_and(|limit| self.nodes.len() >= limit) {
            return true;
        }
        // Nodes that are already in the node list must be online before any other node is admitted.
        if is_in_node_list(&new_node.name) || self.nodes.iter().any(|node| is_in_node_list(&node.name)) {
            return !(is_in_node_list(&new_node.name)
                && self.nodes.iter().all(|node| is_in_node_list(&node.name)));
        }
        let votes: u32 = self.nodes.iter().chain([new_node]).map(|node| node.votes.unwrap_or(1)).sum();
        i64::from(votes) > self.before.admissible_votes()
    }

    /// Adds the batch to the plan and treats its nodes as online from here on.
    fn finish(&mut self, plan: &mut Plan) {
        if self.nodes.is_empty() {
            return;
        }
        self.adds_nodes = false;
        let names: Vec<String> = self.nodes.drain(..).map(|node| node.name).collect();
        let forecast = Forecast::joins(names.clone(), &self.before, &self.after);
        self.after.is_quorate |= self.after.can_establish_quorum();
        self.before = self.after.clone();
        plan.forecast.push(forecast);
        plan.joins.extend(names.iter().cloned());
        plan.batches.push(names);
    }
}

fn simulate(
    request: &Request,
    primary: &DesiredNode,
    mut batch: Batch,
    decisions: &mut Decisions,
    plan: &mut Plan,
) {
    let is_unfinished = |node: &&DesiredNode| {
        let operation = node.facts().and_then(|facts| facts.operation.as_ref());
        operation.is_some_and(|operation| operation.kind == "join")
    };
    let unfinished: Vec<&str> =
        request.nodes.iter().filter(is_unfinished).map(|node| node.name.as_str()).collect();
    let may_lose_quorum = batch.before.quorum_depends_on(&unfinished);
    // If a node is already a member but its join is unfinished, the join is resumed, and that may fail.
    if may_lose_quorum && batch.ha.active && request.may_disarm {
        plan.disarms_ha = true;
        plan.notes.push(format!(
            "HA will be disarmed until the unfinished join of {} has been recovered, because quorum depends on it",
            unfinished.join(", ")
        ));
    }
    let joiners = join_order(request, &batch.after, decisions);
    let pauses_device = request.may_pause_device && batch.after.has_qdevice && !joiners.is_empty();
    let device_problems = if pauses_device { pause_device(request, &mut batch, plan) } else { Vec::new() };
    let nodes_with_guests =
        joiners.iter().filter(|node| node.facts().is_some_and(|facts| !facts.guests.is_empty()));
    let nodes_with_guests = nodes_with_guests.map(|node| node.name.as_str()).collect::<Vec<_>>().join(",");
    // A node with an unfinished join is finished or rolled back before any other node is admitted.
    let unfinished: Vec<_> = unfinished.iter().map(|name| (*name).to_owned()).collect();
    let cluster = primary.facts().and_then(|facts| facts.cluster.as_ref());
    let conf_refusals = cluster.map(|cluster| conf_guard::refusals(cluster, &unfinished)).unwrap_or_default();
    for node in joiners {
        let Some(facts) = node.facts() else { continue };
        let new_node = NewNode {
            name: node.name.clone(),
            links: node.addresses(),
            nodeid: node.nodeid,
            votes: node.votes,
        };
        if batch.is_full_for(&new_node, request.batch_limit) {
            batch.finish(plan);
        }
        let mut problems = joiner_problems(request, node, facts, primary, &nodes_with_guests);
        problems.extend(device_problems.iter().cloned());
        let rollback_risks_quorum = facts.is_in_transition() && may_lose_quorum;
        if facts.is_in_transition() {
            // The member was inspected slightly later and may already see this node online, although its join has not
            // finished.
            batch.before.online.remove(&node.name);
        }
        let candidates: Vec<NewNode> = batch.nodes.iter().chain([&new_node]).cloned().collect();
        let is_in_node_list = match admission::decide(&batch.before, &candidates) {
            Ok(decision) => !decision.to_admit.iter().any(|admitted| admitted.name == node.name),
            Err(admission_problems) => {
                problems.extend(admission_problems);
                false
            }
        };
        if !is_in_node_list {
            problems.extend(conf_refusals.iter().map(ToString::to_string));
        }
        if batch.before.online.contains(&node.name) {
            problems.push(format!(
                "a different host is already online in the cluster as {:?}: rename this node, or remove the other \
                 host from the cluster",
                node.name
            ));
        }
        let is_quorum_at_risk = rollback_risks_quorum || (batch.before.is_single_node() && !is_in_node_list);
        if is_quorum_at_risk && batch.ha.active && !request.may_disarm {
            problems.push(
                "high availability is active on the member, which would be fenced when it loses quorum during the \
                 join: run again with -e pve_ha_disarm=true"
                    .to_owned(),
            );
        }
        // If HA resources are configured, HA can become active at any moment.
        let is_ha_used = batch.ha.active || !batch.ha.resources.is_empty();
        if is_ha_used && !is_in_node_list {
            problems.extend(timeouts::problem(&batch.conf, batch.conf.nodes().len() + 1));
        }
        if !problems.is_empty() {
            decisions.insert(node.name.clone(), refusal(problems.join("; ")));
            continue;
        }
        if is_quorum_at_risk && is_ha_used && request.may_disarm && !plan.disarms_ha {
            plan.disarms_ha = true;
            plan.notes.push(format!(
                "HA will be disarmed until the joins have finished, because {} has no quorum until {} is online",
                primary.name, node.name
            ));
        }
        if !is_in_node_list {
            let nodeid = node.nodeid.unwrap_or_else(|| batch.conf.free_nodeid());
            batch.conf.upsert_node(&node.to_conf_node(nodeid));
            if !std::mem::replace(&mut batch.adds_nodes, true) {
                batch.conf.increment_version();
            }
            let lines = batch.conf.remove_incompatible_options();
            if !lines.is_empty() {
                batch.conf.increment_version();
                plan.notes.push(format!(
                    "\"{}\" will be removed from corosync.conf before {} is admitted: with more than two nodes, \
                     every partition of the cluster would have quorum",
                    lines.join("\", \""),
                    node.name
                ));
                plan.incompatible_options.extend(lines);
            }
        }
        batch.after.nodes = batch.conf.nodes();
        batch.after.options = batch.conf.quorum_options();
        batch.after.pending.remove(&node.name);
        batch.after.online.insert(node.name.clone());
        batch.nodes.push(new_node);
        plan.with_guests.extend(request.with_guests.contains(&node.name).then(|| node.name.clone()));
        let reason = match (facts.is_in_transition(), is_in_node_list) {
            (true, _) => {
                "an earlier run left an operation unfinished: the join will attach to it or roll it back first"
                    .to_owned()
            }
            (false, true) if batch.before.pending.contains(&node.name) => {
                "was admitted but never came online: will complete its join".to_owned()
            }
            (false, true) => format!(
                "former member that has been reinstalled: will join with its previous node ID. To also revoke its \
                 old keys and restore its Ceph daemons, run sddc.pve.reinstate -e pve_reinstate={}",
                node.name
            ),
            (false, false) => "not in a cluster: will join".to_owned(),
        };
        decisions.insert(node.name.clone(), Decision { action: Action::Join, reason });
    }
    batch.finish(plan);
    let is_paused =
        primary.facts().and_then(|facts| facts.cluster.as_ref()?.qdevice_paused.as_ref()).is_some();
    if pauses_device || request.may_pause_device && is_paused && !plan.joins.is_empty() {
        let (device, afterwards) = if qdevice::is_useful(&batch.after.nodes) {
            (DeviceOutcome::Restored, "and set up again afterwards")
        } else {
            (DeviceOutcome::Removed, "and not set up again, because an odd number of nodes does not need one")
        };
        plan.notes.push(format!("the quorum device will be removed before the nodes join, {afterwards}"));
        (plan.device, batch.after.has_qdevice) = (Some(device), device == DeviceOutcome::Restored);
    }
    plan.offline_members = batch.after.offline_members();
    if !plan.offline_members.is_empty() && !plan.joins.is_empty() {
        plan.notes.push(format!(
            "the joins change corosync.conf while these members are offline: {}. A member with the old file cannot \
             rejoin and disrupts the others: run sddc.pve.site as soon as all members are online again",
            plan.offline_members.join(", ")
        ));
    }
    plan.notes.extend(advice(&batch.after));
    plan.notes.extend(timeouts::problem(&batch.conf, batch.conf.nodes().len()));
    plan.conf_after = batch.conf.render();
}

/// Removes the quorum device from the simulated cluster, and returns the problems that would prevent its removal.
fn pause_device(request: &Request, batch: &mut Batch, plan: &mut Plan) -> Vec<String> {
    let is_available = |name: &&str| {
        batch.before.online.contains(*name)
            && request.nodes.iter().any(|node| node.name == *name && node.facts().is_some())
    };
    let names = batch.before.nodes.iter().map(|entry| entry.name.as_str());
    let missing = names.filter(|name| !is_available(name)).collect::<Vec<_>>().join(", ");
    let mut problems = Vec::new();
    if !missing.is_empty() {
        problems.push(format!(
            "the quorum device must be removed for a join, which requires every member to be online and included in \
             this run: bring {missing} online, and run this without --limit or serial"
        ));
    }
    if batch.conf.qdevice_host().is_none() {
        problems.push(
            "the cluster's quorum device does not use the net model: remove the device first".to_owned(),
        );
    }
    if batch.ha.active && !request.may_disarm {
        problems.push(
            "high availability is active, and the quorum device must be removed for a join: run again with -e \
             pve_ha_disarm=true"
                .to_owned(),
        );
    }
    if request.may_disarm && (batch.ha.active || !batch.ha.resources.is_empty()) {
        plan.disarms_ha = true;
        plan.notes.push("HA will be disarmed until the joins have finished".to_owned());
    }
    batch.conf.remove_qdevice();
    batch.conf.increment_version();
    for membership in [&mut batch.before, &mut batch.after] {
        (membership.has_qdevice, membership.options) = (false, batch.conf.quorum_options());
    }
    problems
}

/// Returns the joining nodes in join order. Nodes that are already admitted come first, because no other node can be
/// admitted until they are online. Nodes that request a specific node ID come next, so that the ID is not assigned to
/// another node.
fn join_order<'a>(
    request: &'a Request,
    membership: &MembershipState,
    decisions: &Decisions,
) -> Vec<&'a DesiredNode> {
    let mut nodes: Vec<&DesiredNode> = request
        .nodes
        .iter()
        .filter(|node| !decisions.contains_key(&node.name) && node.facts().is_some())
        .collect();
    nodes.sort_by_key(|node| {
        let is_in_node_list = membership.nodes.iter().any(|entry| entry.name == node.name);
        (!is_in_node_list, node.nodeid.is_none())
    });
    nodes
}

/// Returns the problems on the node itself that prevent it from joining. `nodes_with_guests` lists all joining nodes
/// that have guests.
fn joiner_problems(
    request: &Request,
    node: &DesiredNode,
    facts: &NodeFacts,
    primary: &DesiredNode,
    nodes_with_guests: &str,
) -> Vec<String> {
    let mut problems = Vec::new();
    if !facts.guests.is_empty() && !facts.is_in_transition() && !request.with_guests.contains(&node.name) {
        let guests: Vec<String> = facts.guests.iter().map(|guest| guest.vmid.to_string()).collect();
        problems.push(format!(
            "the node has guests ({}), and joining would replace their configuration: import them with -e \
             pve_join_with_guests={nodes_with_guests}, or create the cluster on this node",
            guests.join(", ")
        ));
    }
    let major = |version: Option<&str>| version.and_then(formats::package_version::major);
    if let (Some(own_major), Some(primary_major)) = (major(node.version()), major(primary.version()))
        && own_major != primary_major
    {
        problems.push(format!("the node runs Proxmox VE {own_major}, but {:?} runs Proxmox VE {primary_major}: upgrade the older node first", primary.name));
    }
    problems
}
