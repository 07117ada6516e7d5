//! What prevents removing a node, each by a stable id. Pure.
//!
//! What may be ignored is what costs no data and no quorum. Guests are named one by one instead: the cluster forgets their
//! configuration, of which only the copy stays.

use std::time::Duration;

use formats::check::Check;
use formats::finding::Finding;
use tools::{ceph, lrm};

use super::{Facts, Request};

/// Ids that a caller may ignore.
pub const IGNORABLE: [&str; 4] = ["node-answers", "replication", "ceph-services", "login-key"];
/// corosync takes a node for online until its token and the consensus without it have timed out: 5 s for three nodes, half a
/// minute for thirty.
const NOTICE: Duration = Duration::from_secs(45);

/// Describes every refusal to remove a node, for the documentation.
pub const REFUSALS: &[Check] = &[
    Check::mandatory(
        "own-node",
        "The member that performs the removal is not the node being removed.",
        "Run the module on another member.",
        (),
    ),
    Check::mandatory(
        "guests",
        "The node has no guests, apart from those that you have agreed to give up.",
        "Migrate the guests, or [move their \
         configurations](../collection/roles/leave/README.md#a-lost-node-that-had-guests) if the node is \
         lost. To give them up, list them in `pve_leave_guests` (`pve_reset_guests` for `reset`). A copy of \
         their configurations is kept.",
        (),
    ),
    Check::mandatory(
        "no-quorum",
        "The cluster has quorum.",
        "Bring the other members online. See [No quorum](trouble.md#no-quorum).",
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
        "No host responds at the addresses of an offline node, unless the node has been verified to be \
         standalone.",
        "Power the node off, or make it reachable from the controller.",
        (),
    ),
    Check::mandatory(
        "ha-resources",
        "No HA resource is assigned to the node.",
        "Wait until the resources are recovered on other nodes, migrate them, or remove them from HA. See \
         also [frozen HA resources](trouble.md#frozen-ha-resources).",
        (),
    ),
    Check::mandatory(
        "ha-active",
        "HA can no longer be running guests on the node, and is not fencing it.",
        "Wait two minutes, or make the node reachable from the controller so that the playbook can separate \
         it.",
        (),
    ),
    Check::error(
        "ceph-services",
        "The node has no Ceph daemons. Nodes with OSDs must be removed one at a time, even if this refusal \
         is ignored.",
        "Run `ceph` with `pve_ceph_drain` first. Ignore this refusal only if the node rejoins immediately, \
         or was lost together with its daemons.",
        (),
    ),
    Check::error(
        "replication",
        "No replication job has the node as its target.",
        "Remove the jobs with `pvesr delete JOB`. Add `--force` if the node is offline.",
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
        "`remove` takes the device out temporarily if the other nodes have a majority without it. Otherwise, \
         first run `qdevice` with `pve_qdevice_state=absent`.",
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

/// Every reason against it, none ignored that may not be.
pub fn refusals(facts: &Facts, request: &Request) -> Vec<Finding> {
    let all = [
        own_node(request),
        guests(facts, request),
        no_quorum(facts, request),
        forecast(facts, request),
        online(facts, request),
        answers(facts, request),
        ha_placed(facts, request),
        ha_armed(facts, request),
        ceph_services(facts, request),
        replication(facts, request),
        login_key(facts, request),
        qdevice(facts),
        pending(facts),
    ];
    let is_ignored =
        |fault: &Finding| IGNORABLE.contains(&fault.id.as_str()) && request.ignore.contains(&fault.id);
    all.into_iter().flatten().filter(|fault| !is_ignored(fault)).collect()
}

/// Whether these reasons end by themselves, so that it is worth to wait: nothing answers at the node's addresses, and corosync or
/// high availability has not noticed yet. `waited` for so long already.
pub fn will_end(facts: &Facts, request: &Request, faults: &[Finding], waited: Duration) -> bool {
    let goes = |vmid: &u32| {
        request.guests.contains(vmid) || facts.ha_placed.iter().any(|id| id.ends_with(&format!(":{vmid}")))
    };
    let ends = |fault: &Finding| match fault.id.as_str() {
        "node-online" => waited < NOTICE,
        "ha-active" => facts.is_ha_silent,
        "ha-resources" => facts.is_ha_recovering,
        "guests" => facts.is_ha_recovering && facts.guests.iter().all(goes),
        _ => false,
    };
    !faults.is_empty() && !facts.addresses.is_empty() && facts.answers.is_empty() && faults.iter().all(ends)
}

fn fault(id: &'static str, text: String) -> Option<Finding> {
    Some(Finding::error(id, text))
}

fn own_node(request: &Request) -> Option<Finding> {
    (request.name == request.own_name).then_some(())?;
    fault(
        "own-node",
        format!(
            "node \"{name}\" can't remove itself from the cluster: ask another member",
            name = request.name
        ),
    )
}

fn guests(facts: &Facts, request: &Request) -> Option<Finding> {
    let unnamed = facts.guests.iter().filter(|vmid| !request.guests.contains(vmid));
    let unnamed: Vec<String> = unnamed.map(u32::to_string).collect();
    (!unnamed.is_empty()).then_some(())?;
    fault(
        "guests",
        format!(
            "node \"{name}\" has guests ({unnamed}): migrate them\n  if it is lost: move their configuration from \
             /etc/pve/nodes/{name} to another node's directory\n  or give it up, with a copy kept: name them in guests (pve_leave_guests of the playbooks)",
            name = request.name,
            unnamed = unnamed.join(", ")
        ),
    )
}

fn no_quorum(facts: &Facts, request: &Request) -> Option<Finding> {
    let is_needed = facts.listed.is_some() || facts.leftovers.is_in_cluster();
    (is_needed && !facts.standing.is_quorate).then_some(())?;
    let (expected, online) = facts.standing.votes();
    if facts.listed.is_none() {
        // Who was off while the list changed has the older configuration, with which corosync does not stay.
        return fault(
            "no-quorum",
            format!(
                "\"{name}\" is no longer listed, but removing its files needs quorum, and the cluster has {online} of \
                 {expected} votes: bring the other members up\n  \
                 one that stays out has an old corosync.conf: sddc.pve.recover -e pve_recover=apply",
                name = request.name
            ),
        );
    }
    fault(
        "no-quorum",
        format!(
            "the cluster has no quorum ({online} of {expected} votes): bring the other members up\n  \
             only if they are off for good: sddc.pve.recover -e pve_recover=apply -e pve_gone={}",
            facts.standing.offline_members().join(",")
        ),
    )
}

/// An online node is separated before it is removed: its vote must not be what quorum hangs on.
fn forecast(facts: &Facts, request: &Request) -> Option<Finding> {
    let listed = facts.listed.as_ref().filter(|listed| facts.standing.online.contains(&listed.name))?;
    let (expected, online) = facts.standing.votes();
    let (standing, rest) = (&facts.standing, online - listed.votes.min(online));
    let needed = standing.options.quorum(&standing.nodes, standing.online.len() - 1);
    (standing.is_quorate && !standing.is_quorate_without(&listed.name)).then_some(())?;
    fault(
        "quorum-forecast",
        format!(
            "removing \"{name}\" would cost quorum ({rest} of {expected} votes left, {needed} needed): bring the other \
             members up\n  a cluster of two: take it apart with sddc.pve.reset, and go on with one node\n  or switch \
             \"{name}\" off for good, then \"pvecm expected {rest}\" and \"pvecm delnode {name}\" here",
            name = request.name
        ),
    )
}

fn online(facts: &Facts, request: &Request) -> Option<Finding> {
    facts.listed.as_ref()?;
    let what = match (facts.standing.online.contains(&request.name), facts.connected.is_empty()) {
        (true, _) => "is online",
        (false, true) => return None,
        (false, false) => "is not a member now, but its corosync answers on a link",
    };
    fault(
        "node-online",
        format!(
            "node \"{name}\" {what}, and would come back after its removal: separate it with pve_cluster_reset \
             (scope=leaving), or switch it off",
            name = request.name
        ),
    )
}

fn answers(facts: &Facts, request: &Request) -> Option<Finding> {
    let is_online = facts.standing.online.contains(&request.name);
    (!is_online && !facts.answers.is_empty()).then_some(())?;
    fault(
        "node-answers",
        format!(
            "a machine answers at {addresses} of \"{name}\", so the node is not off: switch it off, or show over its \
             own connection that it is not in a cluster (proven_stopped)",
            name = request.name,
            addresses = facts.answers.join(", ")
        ),
    )
}

fn ha_placed(facts: &Facts, request: &Request) -> Option<Finding> {
    (!facts.ha_placed.is_empty()).then_some(())?;
    if facts.is_ha_frozen {
        let (name, resources) = (&request.name, facts.ha_placed.join(", "));
        let text = format!(
            "high availability has {resources} on node \"{name}\", and recovers none that is frozen. If the node is powered off \
             and HA is armed, {}",
            lrm::UNFREEZE_HINT
        );
        return fault("ha-resources", text);
    }
    fault(
        "ha-resources",
        format!(
            "high availability has {resources} on node \"{name}\": wait until they are recovered elsewhere, migrate \
             them, or remove them with ha-manager; until then they may be running there",
            name = request.name,
            resources = facts.ha_placed.join(", ")
        ),
    )
}

fn ha_armed(facts: &Facts, request: &Request) -> Option<Finding> {
    (facts.is_ha_armed && !request.is_proven_stopped).then_some(())?;
    fault(
        "ha-active",
        format!(
            "high availability may still run guests on node \"{name}\", or is fencing it: wait two minutes, or separate \
             the node over its own connection\n  \
             if it is off and its clock was ahead: \"rm /etc/pve/nodes/{name}/lrm_status\"",
            name = request.name
        ),
    )
}

/// Asked of Ceph for a node that is listed.
fn ceph_services(facts: &Facts, request: &Request) -> Option<Finding> {
    (!facts.ceph.is_empty()).then_some(())?;
    fault(
        "ceph-services",
        format!(
            "Ceph has {services} on node \"{name}\": {farewell}\n  \
             if the node comes back at once, or is lost with them: ignore this (pve_leave_ignore of the playbooks)",
            name = request.name,
            services = facts.ceph.join(", "),
            farewell = ceph::removal_hint(&request.name)
        ),
    )
}

fn replication(facts: &Facts, request: &Request) -> Option<Finding> {
    (facts.listed.is_some() && !facts.replication.is_empty()).then_some(())?;
    // Without the option a job goes only when its target was cleaned over ssh (PVE/Replication.pm, `replicate`).
    let command = match facts.standing.online.contains(&request.name) {
        true => "pvesr delete JOB",
        false => "pvesr delete JOB --force",
    };
    fault(
        "replication",
        format!(
            "guests are replicated to node \"{name}\" by {jobs}: remove these jobs ({command}). If you ignore this, they fail, and \
             a VM without a second job can no longer migrate",
            name = request.name,
            jobs = facts.replication.join(", ")
        ),
    )
}

fn login_key(facts: &Facts, request: &Request) -> Option<Finding> {
    facts.has_login_key.then_some(())?;
    fault(
        "login-key",
        format!(
            "this run logs in with an ssh key of node \"{name}\", which is revoked on every member: log in with another key, or \
             ignore this (pve_leave_ignore of the playbooks)",
            name = request.name
        ),
    )
}

fn qdevice(facts: &Facts) -> Option<Finding> {
    (facts.listed.is_some() && facts.standing.has_qdevice).then_some(())?;
    fault(
        "qdevice",
        "a quorum device is configured: sddc.pve.remove takes it out meanwhile, where the others have a majority without it; \
         else remove it first (sddc.pve.qdevice -e pve_qdevice_state=absent)"
        .to_owned(),
    )
}

/// A node that starts with a corosync.conf older than the cluster's hangs: nothing is changed while one may.
fn pending(facts: &Facts) -> Option<Finding> {
    (!facts.pending.is_empty()).then_some(())?;
    fault(
        "pending-admission",
        format!(
            "{nodes} listed and never online, and may be starting now: finish that join (sddc.pve.site) or remove it \
             (sddc.pve.remove) first",
            nodes = facts.pending.join(", ")
        ),
    )
}

#[cfg(test)]
mod tests;
