//! The checks that can prevent the removal of a node, each with a stable ID. They perform no I/O.
//!
//! A check can only be ignored if that risks neither data nor quorum. The check for guests cannot be ignored, because
//! the cluster loses their configuration and only the backup copy remains. Instead, the caller must list each guest
//! that may be discarded.

use std::collections::BTreeSet;
use std::time::Duration;

use formation::conf_change::conf_guard;
use formats::check::Check;
use formats::finding::Finding;
use formats::votequorum;
use tools::{ceph, lrm};

use super::{Facts, Request};
use crate::leave;

/// IDs of the checks that a caller may ignore.
pub const IGNORABLE: [&str; 4] = ["node-answers", "replication", "ceph-services", "login-key"];
/// Time that corosync is given to notice that a node is offline. It considers the node online until the token and
/// consensus timeouts have expired, which takes 5 s with three nodes and half a minute with thirty.
const OFFLINE_DETECTION_TIMEOUT: Duration = Duration::from_secs(45);

/// Describes each check that can prevent a removal, for the documentation.
pub const REFUSALS: &[Check] = &[
    Check::mandatory(
        "own-node",
        "The member that performs the removal is not the node being removed.",
        "Run the module on another member.",
        (),
    ),
    Check::mandatory(
        "guests",
        "The node has no guests, apart from those that you have chosen to remove from the cluster with it.",
        "[Move them](remove-nodes.md#retire-a-node-that-has-guests) with `pve_leave_migrate=true`, or list them in \
         `pve_leave_guests` (`pve_reset_guests` for `reset`): a reachable node keeps them. See also [a lost \
         node](remove-nodes.md#remove-a-lost-node-that-had-guests).",
        (),
    ),
    Check::mandatory(
        "no-quorum",
        "The cluster has quorum.",
        "Bring the other members online. See [No quorum](troubleshooting.md#no-quorum).",
        (),
    ),
    Check::mandatory(
        "forced-quorum",
        "Quorum was not forced with C(pvecm expected), unless the members and the nodes that are verified to be stopped \
         have a majority.",
        "Bring the other members online. If they are permanently lost, see [No quorum](troubleshooting.md#no-quorum).",
        (),
    ),
    Check::mandatory(
        "quorum-forecast",
        "The remaining members keep quorum when the node leaves.",
        "Bring the other members online. To dissolve a two-node cluster, run `reset`.",
        (),
    ),
    Check::mandatory(
        "node-online",
        "The node is offline, and its corosync does not respond on any link.",
        "Make the node reachable from the controller so that the playbook can separate it, or power it off.",
        (),
    ),
    Check::error(
        "node-answers",
        "The addresses of an offline node are known, and no host responds at any of them, unless the node has been \
         verified to be standalone.",
        "Power the node off, or make it reachable from the controller.",
        (),
    ),
    Check::mandatory(
        "ha-resources",
        "No HA resource is assigned to the node.",
        "Set `pve_leave_migrate=true` if the node works. Otherwise, wait until the resources are recovered on other \
         nodes, or remove them from HA. See \
         also [frozen HA resources](troubleshooting.md#frozen-ha-resources).",
        (),
    ),
    Check::mandatory(
        "ha-active",
        "HA is no longer able to run guests on the node, and is not fencing it.",
        "Wait two minutes, or make the node reachable from the controller so that the playbook can separate \
         it.",
        (),
    ),
    Check::error(
        "ceph-services",
        "The node has no Ceph daemons. Nodes with OSDs must be removed one at a time, even if this check is ignored.",
        "Run `ceph` with `pve_ceph_drain` first. Ignore this check only if the node rejoins immediately, or was lost \
         together with its daemons.",
        (),
    ),
    Check::error(
        "replication",
        "No replication job has the node as its target. C(remove) replaces these jobs, and requires only that every \
         replicated guest still has a replica afterwards.",
        "Give another node the guest's storage and enough space, or ignore this check to \
         [accept the loss](remove-nodes.md#replicas). With `rejoin`, ignoring it keeps the jobs.",
        (),
    ),
    Check::error(
        "backup-job",
        "No guest that moves away depends on a backup job that runs only on the node.",
        "Edit the job so that it runs on all nodes and selects these guests.",
        (),
    ),
    Check::mandatory(
        "exit-node",
        "A node that is online is not the only exit node of an EVPN zone.",
        "Give the zone another exit node, and apply SDN.",
        (),
    ),
    Check::error(
        "login-key",
        "This run does not log in with one of the node's SSH keys, which the removal revokes on every \
         member.",
        "Log in with another key.",
        (),
    ),
    Check::mandatory(
        "qdevice",
        "The cluster has no quorum device.",
        "`remove` removes the device temporarily if the other nodes have a majority without it. Otherwise, bring \
         the other members online, or see [No quorum](troubleshooting.md#no-quorum) if they are permanently lost.",
        (),
    ),
    Check::mandatory(
        "pending-admission",
        "No other node has been admitted without ever coming online. Such a node could be starting right \
         now.",
        "Finish that join with `site`, or remove that node with `remove`.",
        (),
    ),
    Check::mandatory(
        "was-member",
        "A node that is withdrawn after an unfinished join has never been a member.",
        "Run `remove` to remove the node, or `rejoin` to let it leave and join again.",
        (),
    ),
];

/// Runs all checks and returns the findings, except those of ignorable checks that the request ignores.
pub fn refusals(facts: &Facts, request: &Request) -> Vec<Finding> {
    // The remedies of the other checks would lead back to this one.
    if let Some(finding) = check_not_pair(facts, request) {
        return vec![finding];
    }
    let results = [
        check_not_own_node(request),
        check_quorum_not_forced(facts),
        check_guests(facts, request),
        check_quorum(facts, request),
        check_quorum_without_node(facts, request),
        check_offline(facts, request),
        check_unreachable(facts, request),
        check_ha_resources(facts, request),
        check_ha_inactive(facts, request),
        check_ceph_daemons(facts, request),
        check_replication(facts, request),
        check_exit_node(facts, request),
        check_login_key(facts, request),
        check_qdevice(facts, request),
        check_pending_admissions(facts),
    ];
    let is_ignored =
        |finding: &Finding| IGNORABLE.contains(&finding.id.as_str()) && request.ignore.contains(&finding.id);
    results.into_iter().flatten().filter(|finding| !is_ignored(finding)).collect()
}

/// Whether all of these findings will clear without intervention, so that waiting is worthwhile. That is the case if
/// nothing responds at the node's addresses, and corosync or HA has not yet noticed that the node is offline. `waited`
/// is the time already spent waiting.
pub fn are_transient(facts: &Facts, findings: &[Finding], waited: Duration) -> bool {
    let is_transient = |finding: &Finding| match finding.id.as_str() {
        "node-online" => waited < OFFLINE_DETECTION_TIMEOUT,
        "ha-active" => facts.ha_status_expires,
        "ha-resources" => facts.is_ha_recovering,
        _ => false,
    };
    !findings.is_empty()
        && !facts.addresses.is_empty()
        && facts.responding_addresses.is_empty()
        && findings.iter().all(is_transient)
}

fn refusal(id: &'static str, text: String) -> Option<Finding> {
    Some(Finding::error(id, text))
}

fn check_not_own_node(request: &Request) -> Option<Finding> {
    (request.name == request.own_name).then_some(())?;
    refusal(
        "own-node",
        format!(
            "node \"{name}\" cannot remove itself from the cluster: run this on another member",
            name = request.name
        ),
    )
}

fn check_guests(facts: &Facts, request: &Request) -> Option<Finding> {
    // The check of the HA resources has the remedy for those.
    let guests: Vec<u32> = facts.guests.iter().copied().filter(|vmid| !facts.is_ha_resource(*vmid)).collect();
    let blocking_guests = guests.iter().filter(|vmid| !request.guests.contains(vmid));
    let blocking_guests: Vec<String> = blocking_guests.map(u32::to_string).collect();
    (!blocking_guests.is_empty()).then_some(())?;
    let (name, blocking_guests) = (&request.name, blocking_guests.join(", "));
    // The guests that are already listed may exist only in the /etc/pve of a node that was separated by hand.
    let all_guests: BTreeSet<&u32> = guests.iter().chain(&request.guests).collect();
    let all_guests = all_guests.into_iter().map(u32::to_string).collect::<Vec<_>>().join(",");
    let migrate = if request.retires { "set pve_leave_migrate=true to migrate" } else { "migrate" };
    let text = if may_be_running(facts, request) {
        format!(
            "node \"{name}\" has guests ({blocking_guests}): {migrate} them if it is a working member\n  or run \
         sddc.pve.remove -e pve_remove={name} -e pve_leave_guests={all_guests} (module option \"guests\"): a \
         reachable node keeps its own copy of its guests, which continue to run outside the cluster"
        )
    } else {
        format!(
            "node \"{name}\" has guests ({blocking_guests}): bring it online and migrate them. Only if it is powered \
         off, use pve_failover_guests for replicated ones, and move the others to another node in /etc/pve/nodes\n  or \
         discard them (a copy is kept): set pve_leave_guests={all_guests} (module option \"guests\")"
        )
    };
    refusal("guests", text)
}

/// Whether this member or the caller has seen a sign that the node is powered on, and may therefore be running its guests.
fn may_be_running(facts: &Facts, request: &Request) -> bool {
    facts.membership.online.contains(&request.name)
        || !facts.connected_links.is_empty()
        || !facts.responding_addresses.is_empty()
        // The caller can only have learnt these over a connection to the node.
        || request.is_verified_stopped
        || !request.root_keys.is_empty()
}

fn check_quorum(facts: &Facts, request: &Request) -> Option<Finding> {
    let needs_quorum = facts.conf_entry.is_some() || facts.leftovers.any_in_pmxcfs();
    (needs_quorum && !facts.membership.is_quorate).then_some(())?;
    let (expected, online) = facts.membership.votes();
    if facts.conf_entry.is_none() {
        // A member that was offline when the node list changed has an outdated configuration, so its corosync cannot
        // rejoin the cluster.
        return refusal(
            "no-quorum",
            format!(
                "\"{name}\" is no longer in corosync.conf, but removing its files requires quorum, and the cluster \
                 has {online} of {expected} votes: bring the other members online\n  if an outdated corosync.conf \
                 keeps one from rejoining, run sddc.pve.recover -e pve_recover=apply",
                name = request.name
            ),
        );
    }
    refusal(
        "no-quorum",
        format!(
            "the cluster has no quorum ({online} of {expected} votes): bring the other members online\n  only if \
             they are permanently lost, run {}",
            conf_guard::lost_members_command(&facts.membership.offline_members())
        ),
    )
}

fn check_quorum_not_forced(facts: &Facts) -> Option<Finding> {
    let needs_quorum = facts.conf_entry.is_some() || facts.leftovers.any_in_pmxcfs();
    (needs_quorum && facts.is_quorum_forced).then_some(())?;
    refusal("forced-quorum", conf_guard::forced_quorum_problem(&facts.membership.offline_members()))
}

/// Whether the other online members have more than half of the nodes' votes.
fn has_majority_without(facts: &Facts, name: &str) -> bool {
    let others = facts.membership.online_nodes().into_iter().filter(|member| member.name != name);
    2 * votequorum::votes(others) > facts.membership.votes().0
}

/// A working member cannot leave a cluster of two, even if `two_node` or a quorum device would preserve quorum.
fn check_not_pair(facts: &Facts, request: &Request) -> Option<Finding> {
    let (membership, name) = (&facts.membership, &request.name);
    let is_pair = membership.nodes.len() == 2 && membership.online.len() == 2;
    let is_other_member = membership.online.contains(name) && *name != request.own_name;
    (is_pair && is_other_member && !has_majority_without(facts, name)).then_some(())?;
    refusal(
        "quorum-forecast",
        format!(
            "{}\n  or power \"{name}\" off permanently, and run {}",
            leave::pair_problem(&request.cluster_name),
            conf_guard::lost_members_command(std::slice::from_ref(name))
        ),
    )
}

/// Says how to proceed if the other online members have no majority without the node.
fn majority_remedy(facts: &Facts, request: &Request) -> String {
    let (offline, name) = (facts.membership.offline_members(), &request.name);
    match offline.join(", ") {
        names if offline.contains(name) => format!(
            "bring {names} online\n  only if the loss is permanent, run {}",
            conf_guard::lost_members_command(&offline)
        ),
        names if !offline.is_empty() => format!("bring {names} online first"),
        _ => format!(
            "power \"{name}\" off permanently, and run {}",
            conf_guard::lost_members_command(std::slice::from_ref(name))
        ),
    }
}

/// An online node is separated before it is removed, so quorum must not depend on its vote.
fn check_quorum_without_node(facts: &Facts, request: &Request) -> Option<Finding> {
    let conf_entry =
        facts.conf_entry.as_ref().filter(|conf_entry| facts.membership.online.contains(&conf_entry.name))?;
    let (expected, online) = facts.membership.votes();
    let (membership, remaining_votes) = (&facts.membership, online - conf_entry.votes.min(online));
    let needed_votes = membership.options.quorum(&membership.nodes, membership.online.len() - 1);
    (membership.is_quorate && !membership.is_quorate_without(&conf_entry.name)).then_some(())?;
    refusal(
        "quorum-forecast",
        format!(
            "removing \"{name}\" would break quorum ({remaining_votes} of {expected} votes left, {needed_votes} needed): {}",
            majority_remedy(facts, request),
            name = request.name
        ),
    )
}

fn check_offline(facts: &Facts, request: &Request) -> Option<Finding> {
    facts.conf_entry.as_ref()?;
    let state = match (facts.membership.online.contains(&request.name), facts.connected_links.is_empty()) {
        (true, _) => "is online",
        (false, true) => return None,
        (false, false) => "is not currently a member, but its corosync responds on a link",
    };
    refusal(
        "node-online",
        format!(
            "node \"{name}\" {state}, so it would come back after its removal: make it reachable from the \
             controller and run sddc.pve.remove -e pve_remove={name}, which separates it first (module \
             pve_cluster_reset), or power it off",
            name = request.name
        ),
    )
}

fn check_unreachable(facts: &Facts, request: &Request) -> Option<Finding> {
    let is_online = facts.membership.online.contains(&request.name);
    (!is_online).then_some(())?;
    if facts.responding_addresses.is_empty() {
        let gap = facts.address_gap.as_ref()?;
        return refusal(
            "node-answers",
            format!("it is unknown whether node {:?} is off, because {gap}", request.name),
        );
    }
    refusal(
        "node-answers",
        format!(
            "a host responds at {addresses}, so node \"{name}\" appears to be running: make it reachable from the \
             controller and run sddc.pve.remove -e pve_remove={name}, or power it off\n  if that is a different host, \
             set pve_ignore_checks=node-answers",
            name = request.name,
            addresses = facts.responding_addresses.join(", ")
        ),
    )
}

fn check_ha_resources(facts: &Facts, request: &Request) -> Option<Finding> {
    (!facts.ha_resources.is_empty()).then_some(())?;
    if facts.is_ha_frozen {
        let (name, resources) = (&request.name, facts.ha_resources.join(", "));
        let text = format!(
            "HA has placed {resources} on node \"{name}\", and does not recover frozen resources. If the node is \
             powered off and HA is armed, {}",
            lrm::UNFREEZE_HINT
        );
        return refusal("ha-resources", text);
    }
    if request.retires && facts.membership.online.contains(&request.name) {
        let (name, resources) = (&request.name, facts.ha_resources.join(", "));
        let text = format!(
            "HA has placed {resources} on node \"{name}\": set pve_leave_migrate=true to migrate them, and do not \
             list them in pve_leave_guests"
        );
        return refusal("ha-resources", text);
    }
    let disabled = if may_be_running(facts, request) {
        ""
    } else {
        "\n  HA does not recover a disabled resource: if it is replicated, add its ID to pve_failover_guests"
    };
    refusal(
        "ha-resources",
        format!(
            "HA has placed {resources} on node \"{name}\", and they may still be running there: wait until they are \
             recovered on other nodes, migrate them, or remove them with ha-manager{disabled}",
            name = request.name,
            resources = facts.ha_resources.join(", ")
        ),
    )
}

fn check_ha_inactive(facts: &Facts, request: &Request) -> Option<Finding> {
    (facts.is_ha_armed && !request.is_verified_stopped).then_some(())?;
    refusal(
        "ha-active",
        format!(
            "HA may still be running guests on node \"{name}\", or is fencing it: wait two minutes, or make the \
             node reachable from the controller\n  if it is powered off and its clock was ahead, run \"rm \
             /etc/pve/nodes/{name}/lrm_status\"",
            name = request.name
        ),
    )
}

/// The caller fills in the Ceph daemons only for a node that is in corosync.conf.
fn check_ceph_daemons(facts: &Facts, request: &Request) -> Option<Finding> {
    (!facts.ceph_daemons.is_empty()).then_some(())?;
    refusal(
        "ceph-services",
        format!(
            "Ceph has {services} on node \"{name}\": {removal_hint}\n  if the node rejoins immediately, or was lost with \
             its daemons, set pve_ignore_checks=ceph-services",
            name = request.name,
            services = facts.ceph_daemons.join(", "),
            removal_hint = ceph::removal_hint(&request.name)
        ),
    )
}

fn check_replication(facts: &Facts, request: &Request) -> Option<Finding> {
    (facts.conf_entry.is_some() && !facts.replication_jobs.is_empty()).then_some(())?;
    let (name, jobs) = (&request.name, facts.replication_jobs.join(", "));
    let remedy = if request.rejoins {
        "set pve_ignore_checks=replication to keep these jobs, which fail until the node has joined again"
            .to_owned()
    } else {
        format!(
            "run sddc.pve.remove -e pve_remove={name}, which gives the guests other replicas\n  if you ignore this \
             check instead, the jobs will fail, and a VM without a second job can no longer migrate"
        )
    };
    refusal("replication", format!("guests are replicated to node \"{name}\" by {jobs}: {remedy}"))
}

/// The guests have already lost their way out if the node is offline.
fn check_exit_node(facts: &Facts, request: &Request) -> Option<Finding> {
    let (name, zones) = (&request.name, facts.roles.sole_exit_of.join(", "));
    (!zones.is_empty() && facts.membership.online.contains(name)).then_some(())?;
    refusal(
        "exit-node",
        format!(
            "node \"{name}\" is the only exit node of an EVPN zone ({zones}), whose guests would be cut off: give the \
             zone another exit node, and apply SDN"
        ),
    )
}

fn check_login_key(facts: &Facts, request: &Request) -> Option<Finding> {
    facts.revokes_login_key.then_some(())?;
    refusal(
        "login-key",
        format!(
            "this run logs in with an SSH key of node \"{name}\", which will be revoked on every member: log in with \
             another key, or set pve_ignore_checks=login-key",
            name = request.name
        ),
    )
}

fn check_qdevice(facts: &Facts, request: &Request) -> Option<Finding> {
    (facts.conf_entry.is_some() && facts.membership.has_qdevice).then_some(())?;
    let text = if has_majority_without(facts, &request.name) {
        "a quorum device is configured: use sddc.pve.remove, which removes it temporarily, or remove it first \
         (sddc.pve.qdevice -e pve_qdevice_state=absent)"
    .to_owned()
    } else {
        format!(
            "the quorum device must be removed first, but the other members need its vote: {}",
            majority_remedy(facts, request)
        )
    };
    refusal("qdevice", text)
}

/// A node hangs if it starts with a corosync.conf older than the cluster's, so nothing is changed while a node may be
/// starting.
fn check_pending_admissions(facts: &Facts) -> Option<Finding> {
    (!facts.other_pending_nodes.is_empty()).then_some(())?;
    refusal(
        "pending-admission",
        format!(
            "the join of {nodes} is unfinished (admitted, but never online), and corosync may be starting there: \
             finish that join (sddc.pve.site) or remove the node (sddc.pve.remove) first",
            nodes = facts.other_pending_nodes.join(", ")
        ),
    )
}

#[cfg(test)]
mod tests;
