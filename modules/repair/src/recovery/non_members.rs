//! Diagnoses the nodes that are not working members: they do not respond, have left the cluster in part, or never
//! belonged to it.

use formation::conf_change::conf_guard;
use formats::facts::{ClusterNode, ClusterState, FORMER_NAME, NodeFacts};
use formats::inventory::DesiredNode;

use super::cluster::{Cluster, has_left, is_active, is_masked, online_ids};
use super::{Action, Diagnosis, Problem, disarm_first, lost_members};

const STOP_COROSYNC: &str = "systemctl stop corosync";
const QUORUM_FIRST: &str = "restore quorum first";

/// Reports a node in the inventory that did not respond.
pub(super) fn report_unreachable(diagnosis: &mut Diagnosis, cluster: Option<&Cluster<'_>>, name: &str) {
    const RESTORE_SSH: &str = "use its console to add your public key to /root/.ssh/authorized_keys2";
    if cluster.is_some_and(|cluster| cluster.is_online_anywhere(name)) {
        let finding = "the node is online in the cluster, but the controller cannot log in";
        let hint = format!("check its address in the inventory; if your key is rejected, {RESTORE_SSH}");
        diagnosis.add(Action::Manual, "unreachable", name, finding, hint);
        return;
    }
    let hint = format!(
        "power the node on; if it is running and only SSH access is lost, as after a stuck join, {RESTORE_SSH}"
    );
    let finding = "the node is unreachable, so its state is unknown";
    advise_if_lost(diagnosis.add(Action::Manual, "unreachable", name, finding, hint), cluster);
}

/// Adds the step for a node that turns out to be permanently lost. Without a majority, that step belongs to `no-quorum` or
/// `forced-quorum`.
fn advise_if_lost(problem: &mut Problem, cluster: Option<&Cluster<'_>>) {
    match cluster {
        None => problem.hint.push_str(". If all members are lost, rebuild the cluster with sddc.pve.restore"),
        Some(cluster) if cluster.conf.node(&problem.node).is_none() => {
            problem.hint.push_str(". It is not a member, so you can also remove it from the inventory");
        }
        Some(cluster) if cluster.has_quorum() && !cluster.is_forced() => {
            problem.hint.push_str(". Only if it is permanently lost, remove it");
            problem.run_playbook(if lost_members::depends_on_device(cluster.conf) {
                conf_guard::lost_members_command(&cluster.conf.offline())
            } else {
                format!("sddc.pve.remove -e pve_remove={}", problem.node)
            });
        }
        Some(_) => {}
    }
}

/// Reports the nodes in corosync.conf that are not in the inventory and are not working members either.
pub(super) fn check_outside_inventory(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>) {
    // A renamed member is in the inventory under its new name.
    let is_renamed = |name: &str| {
        cluster
            .all_facts
            .iter()
            .any(|facts| facts.entry_under_former_name().is_some_and(|entry| entry.name == name))
    };
    for conf_node in &cluster.conf.nodes {
        let name = conf_node.name.as_str();
        if cluster.inventory.iter().any(|node| node.name == name) || is_renamed(name) {
            continue;
        }
        if conf_node.lacks_pmxcfs && !conf_node.has_certificate {
            report_corosync_only(diagnosis, cluster, name);
        } else if conf_node.lacks_pmxcfs {
            let finding = "the node votes but does not share /etc/pve, and is not in the inventory";
            diagnosis.add(
                Action::Manual,
                "unknown-node",
                name,
                finding,
                "add it to the inventory, so that it can be diagnosed",
            );
        } else if cluster.is_online_anywhere(name) {
            // The inventory need not list a working member.
        } else if !conf_node.has_certificate && cluster.has_quorum() {
            let finding =
                "the node is in corosync.conf, but is offline and has never been a Proxmox VE member";
            let problem =
                diagnosis.add(Action::Manual, "unknown-node", name, finding, "remove it from the cluster");
            problem.run_playbook(format!("sddc.pve.remove -e pve_remove={name}"));
        } else {
            let finding = "the node is in corosync.conf, but is offline and not in the inventory";
            let hint = "power the node on, and add it to the inventory";
            advise_if_lost(diagnosis.add(Action::Manual, "unknown-node", name, finding, hint), Some(cluster));
        }
    }
}

/// Reports a host in corosync.conf that is not meant to run pmxcfs. Returns whether it is such a host.
pub(super) fn check_corosync_only(
    diagnosis: &mut Diagnosis,
    cluster: &Cluster<'_>,
    facts: &NodeFacts,
) -> bool {
    let name = facts.node.as_str();
    let was_member = cluster.conf.node(name).is_some_and(|conf_node| conf_node.has_certificate);
    let lacks_proxmox = facts.state == ClusterState::NotInstalled || is_masked(facts, "pve-cluster");
    if was_member || !lacks_proxmox {
        return false;
    }
    if is_active(facts, "corosync") {
        report_corosync_only(diagnosis, cluster, name);
    } else {
        let finding = "the host is in corosync.conf, but does not run Proxmox VE";
        diagnosis.add(Action::Manual, "corosync-only", name, finding, "remove it from the inventory");
    }
    true
}

fn report_corosync_only(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>, name: &str) {
    let finding = "the host votes without running Proxmox VE, so it never receives a new corosync.conf";
    if cluster.is_quorate_without(name) {
        let hint = "stop its corosync, so that it can be removed from the cluster. It can then vote as a quorum device \
             instead (see sddc.pve.qdevice)";
        let problem = diagnosis.add(Action::Manual, "corosync-only", name, finding, hint);
        problem.run_on(name, "systemctl disable --now corosync");
    } else {
        let hint = "bring the other members online first, because quorum depends on its vote";
        diagnosis.add(Action::Manual, "corosync-only", name, finding, hint);
    }
}

/// Reports a node that belongs to another cluster, or that has leftovers and is not in corosync.conf.
pub(super) fn check_outsider(
    diagnosis: &mut Diagnosis,
    cluster_name: &str,
    cluster: Option<&Cluster<'_>>,
    inventory: &[DesiredNode],
    facts: &NodeFacts,
) {
    let name = facts.node.as_str();
    if let Some(conf) = &facts.cluster {
        if conf.name != cluster_name {
            let finding = format!("the node is in cluster \"{}\", not \"{cluster_name}\"", conf.name);
            let hint = "correct cluster_name, or remove the node from the inventory";
            diagnosis.add(Action::Manual, "other-cluster", name, finding, hint);
        }
        return;
    }
    let Some(leftover) = facts.leftovers.first().filter(|_| facts.operation.is_none()) else { return };
    // Guests are dealt with first, so that they are not deleted along with the leftovers.
    if let Some(former) = facts.leftovers.iter().find(|leftover| leftover.id == FORMER_NAME) {
        let finding = format!(
            "the configuration of the node's guests is stored under a former name, in {}",
            former.path
        );
        let problem =
            diagnosis.add(Action::Manual, "remnants", name, finding, "move it to the node's current name");
        let moves = former.detail.find(": mv ").map(|index| index + 2).unwrap_or_default();
        problem.run_on(name, &former.detail[moves..]);
        return;
    }
    let finding = format!("the node is not in a cluster, but has leftovers from one: {}", leftover.path);
    match cluster {
        Some(cluster) if cluster.conf.node(name).is_some() => {}
        Some(cluster) => {
            advise_leaving(diagnosis.add(Action::Manual, "remnants", name, finding, ""), cluster, facts)
        }
        None => advise_reset(
            diagnosis.add(Action::Manual, "remnants", name, finding, ""),
            cluster_name,
            inventory,
        ),
    }
}

/// Advises a reset, if it is certain that no node is a member.
fn advise_reset(problem: &mut Problem, cluster_name: &str, inventory: &[DesiredNode]) {
    let is_complete = |facts: &&NodeFacts| facts.unknown.is_empty() && facts.cluster_problem.is_none();
    let all_facts = inventory.iter().map(|node| node.facts().filter(is_complete));
    let Some(all_facts) = all_facts.collect::<Option<Vec<_>>>() else {
        "repair the other nodes first, because they may be members".clone_into(&mut problem.hint);
        return;
    };
    let guests = all_facts.into_iter().filter(|facts| !facts.leftovers.is_empty()).filter_map(guest_list);
    let guests = guests.collect::<Vec<_>>().join(",");
    "no member is left, so remove the leftovers. Each node keeps its guests".clone_into(&mut problem.hint);
    problem.run_playbook(if guests.is_empty() {
        format!("sddc.pve.reset -e pve_reset_confirm={cluster_name}")
    } else {
        format!("sddc.pve.reset -e pve_reset_confirm={cluster_name} -e pve_reset_guests={guests}")
    });
}

/// Reports a node that is in the cluster's corosync.conf, but whose own /etc/pve does not belong to a cluster.
pub(super) fn report_half_member(
    diagnosis: &mut Diagnosis,
    cluster: &Cluster<'_>,
    facts: &NodeFacts,
    conf_node: &ClusterNode,
) {
    // Whether the node is a member depends on the outcome of its unfinished operation.
    if facts.operation.is_some() || diagnosis.has("remnants", &facts.node) {
        return;
    }
    let name = facts.node.as_str();
    let is_configured =
        facts.leftovers.iter().any(|leftover| ["corosync-conf", "authkey"].contains(&&*leftover.id));
    if is_active(facts, "corosync") {
        let finding = "the node runs corosync and votes, but has its own /etc/pve, which it does not share with the cluster";
        let hint = "stop its corosync, so that it can be removed from the cluster. Its guests keep running";
        let problem = diagnosis.add(Action::Manual, "half-member", name, finding, hint);
        let offline = cluster.conf.offline();
        if cluster.is_quorate_without(name) {
            problem.run_on(name, STOP_COROSYNC);
        } else if offline.is_empty() {
            problem.run_on(name, STOP_COROSYNC);
            disarm_first(problem, cluster);
        } else {
            problem.hint =
                format!("bring {} online first, because quorum depends on its vote", offline.join(", "));
        }
    } else if !conf_node.has_certificate && !is_configured {
        let finding = "the node is in the cluster's corosync.conf, but has never finished joining";
        diagnosis.add(Action::Withdraw, "half-member", name, finding, "remove it from the cluster");
    } else if facts.leftovers.is_empty() && facts.guests.is_empty() {
        let finding = "the node is in the cluster's corosync.conf, but has been reinstalled";
        let problem = diagnosis.add(Action::Manual, "half-member", name, finding, "return it to the cluster");
        problem.run_playbook(format!("sddc.pve.reinstate -e pve_reinstate={name}"));
    } else {
        let finding =
            "the node is in the cluster's corosync.conf, but was separated by hand or did not finish joining";
        let problem = diagnosis.add(Action::Manual, "half-member", name, finding, "");
        advise_leaving(problem, cluster, facts);
        advise_lowering_votes(problem, cluster, facts);
    }
}

/// Advises the remaining members to stop expecting the votes of nodes that have left. No second partition can have
/// quorum if every missing node is verified to be outside the cluster.
fn advise_lowering_votes(problem: &mut Problem, cluster: &Cluster<'_>, facts: &NodeFacts) {
    let (online, missing): (Vec<&ClusterNode>, Vec<&ClusterNode>) =
        cluster.conf.nodes.iter().partition(|conf_node| cluster.is_online(&conf_node.name));
    let has_left = |conf_node: &&ClusterNode| cluster.facts(&conf_node.name).is_some_and(has_left);
    if cluster.has_quorum() || online.is_empty() || !missing.iter().all(has_left) {
        return;
    }
    problem.hint = if cluster.reference.ha.resources.is_empty() || facts.guests.is_empty() {
        "restore quorum without its vote, so that it can be removed".to_owned()
    } else {
        "shut down its HA guests, because HA will start them on a member. Then restore quorum without its vote"
    .to_owned()
    };
    let votes: u32 = online.iter().map(|conf_node| conf_node.votes).sum();
    problem.run_on(&cluster.reference.node, format!("pvecm expected {votes}"));
}

/// Reports a node that has a configuration of the cluster, but is not in the authoritative node list.
pub(super) fn report_unlisted(diagnosis: &mut Diagnosis, cluster: &Cluster<'_>, facts: &NodeFacts) {
    let name = facts.node.as_str();
    // The host name and corosync.conf differ in the middle of a rename. Recovering the operation resolves that.
    if facts.operation.as_ref().is_some_and(|operation| operation.kind == "rename") {
        return;
    }
    if let Some(former) = facts.entry_under_former_name().map(|conf_node| &conf_node.name) {
        let finding = format!(
            "the node was renamed, but the cluster knows it as {former} and stores its guests under that name"
        );
        let hint = format!("restore the name {former}, and use it in the inventory");
        diagnosis.add(Action::Manual, "renamed", name, finding, hint).run_on(
            name,
            format!(
                r"perl -pi -e 's/(?<![\w.-]){name}(?![\w-])/{former}/g' /etc/hostname /etc/hosts && hostname {former} && systemctl restart pve-cluster pveproxy pvedaemon pvestatd"
            ),
        );
        return;
    }
    let finding = "the node has been removed from the cluster but still has the cluster's old configuration";
    let hint = "stop its corosync, because it forms a separate cluster with other removed nodes";
    let problem = diagnosis.add(Action::Manual, "removed", name, finding, hint);
    if online_ids(facts).len() > 1 {
        problem.run_on(name, STOP_COROSYNC);
    } else {
        advise_leaving(problem, cluster, facts);
    }
}

/// Advises how a node leaves the cluster completely, so that it can join again.
fn advise_leaving(problem: &mut Problem, cluster: &Cluster<'_>, facts: &NodeFacts) {
    let name = &facts.node;
    let stray_voter =
        cluster.conf.nodes.iter().find(|conf_node| conf_node.lacks_pmxcfs && conf_node.name != *name);
    if let Some(other) = stray_voter {
        problem.hint = format!("follow the remedy for {} first", other.name);
        return;
    }
    let taken_over = taken_over_guests(cluster, facts);
    let leaving = leaving_together(cluster, facts);
    let names = leaving.iter().map(|other| other.node.as_str()).collect::<Vec<_>>().join(",");
    match leaving.into_iter().filter_map(guest_list).reduce(|all, more| format!("{all},{more}")) {
        _ if !cluster.has_quorum() => QUORUM_FIRST.clone_into(&mut problem.hint),
        Some(_) if !taken_over.is_empty() => {
            problem.hint = format!(
                "some of its guests ({taken_over}) now belong to other members, and must not run twice. Power the \
                 node off, and install Proxmox VE again"
            );
        }
        Some(_) if cluster.uninspected_member().is_some() => {
            problem.hint =
                "its guests may now belong to other members: make sure that every member is in the \
                 inventory and responds"
                    .to_owned();
        }
        None => {
            problem.hint =
                "let it leave and join again, or use sddc.pve.remove if it should stay standalone".to_owned();
            problem.run_playbook(format!("sddc.pve.rejoin -e pve_rejoin={names}"));
        }
        Some(guests) => {
            problem.hint =
                "remove it from the cluster. It keeps its guests, which continue to run, and can then join \
                 again with them"
                    .to_owned();
            problem
                .run_playbook(format!("sddc.pve.remove -e pve_remove={names} -e pve_leave_guests={guests}"));
        }
    }
}

/// Returns the IDs of the node's guests that an online member has as well, separated by commas.
fn taken_over_guests(cluster: &Cluster<'_>, facts: &NodeFacts) -> String {
    let members = cluster.members.iter().map(|(member, _)| member);
    let others = members.filter(|member| cluster.is_online(&member.node) && member.node != facts.node);
    let ids = others.flat_map(|member| &member.guests).map(|guest| guest.vmid);
    let shared = ids.filter(|vmid| facts.guests.iter().any(|guest| guest.vmid == *vmid));
    shared.map(|vmid| vmid.to_string()).collect::<Vec<_>>().join(", ")
}

/// Returns the nodes that must leave in the same run as this one, including itself. While quorum depends on lowered
/// expected votes, a removal is refused unless it covers every missing node.
fn leaving_together<'a>(cluster: &'a Cluster<'_>, facts: &'a NodeFacts) -> Vec<&'a NodeFacts> {
    let is_separated = |other: &&NodeFacts| {
        has_left(other)
            && !(other.leftovers.is_empty() && other.guests.is_empty())
            && taken_over_guests(cluster, other).is_empty()
    };
    let listed = cluster.conf.nodes.iter().filter_map(|conf_node| cluster.facts(&conf_node.name));
    let separated: Vec<&NodeFacts> = listed.filter(is_separated).collect();
    let is_among_them = separated.iter().any(|other| other.node == facts.node);
    if cluster.needs_lowered_votes() && is_among_them { separated } else { vec![facts] }
}

/// Returns the IDs of the guests in the node's own /etc/pve, if it has any.
fn guest_list(facts: &NodeFacts) -> Option<String> {
    let ids: Vec<_> = facts.guests.iter().map(|guest| guest.vmid.to_string()).collect();
    (!ids.is_empty()).then(|| ids.join(","))
}
