//! Plans the reset of a node from its facts, without any I/O.

use formats::check::Check;
use formats::facts::{ClusterNode, ClusterState, FORMER_NAME, Leftover, NodeFacts};
use formats::network::addresses_equal;
use repair::recovery::pmxcfs_down;
use tools::ceph;

use super::spec::{Args, Scope};
use crate::leave::dependents::Dependents;
use crate::leave::reset::{OtherNode, Request};

/// Documentation entries for the reset checks that have an ID.
pub const REFUSALS: &[Check] = &[
    Check::error(
        "ceph-services",
        "The node has no Ceph daemons, which the cluster could no longer manage.",
        "Run `ceph` with `pve_ceph_drain` to move the node's data first, or with `pve_ceph_destroy` to \
         [remove Ceph and all its data](ceph.md#remove-all-of-ceph).",
        (),
    ),
    Check::error(
        "shared-storages",
        "No guest that stays on the node has a disk on a shared storage that the other nodes continue to \
         use.",
        "Migrate the guests, or move their disks to the node's local storage. If you ignore this check, the node \
         keeps the shared storages, but no longer shares locks with the cluster.",
        (),
    ),
];

/// The action that the node needs.
pub(super) enum Plan {
    /// The node is not in a cluster and has no leftovers from one.
    Unchanged,
    /// The node must be reset.
    Reset(Request),
}

/// Plans the reset. The error lists every reason for refusing it.
pub(super) fn plan(facts: &NodeFacts, dependents: &Dependents, args: &Args) -> Result<Plan, Vec<String>> {
    match facts.state {
        ClusterState::NotInstalled => {
            return Err(vec!["Proxmox VE is not installed on this node".to_owned()]);
        }
        ClusterState::Standalone => return Ok(Plan::Unchanged),
        ClusterState::Leftovers if has_only_unfinished_operation(facts) => return Ok(Plan::Unchanged),
        ClusterState::Leftovers | ClusterState::Member | ClusterState::NoQuorum => {}
    }
    let problems = [
        check_facts_complete(facts),
        check_cluster_name(facts, args),
        check_ha_inactive(facts, args),
        check_tasks(dependents),
        check_guests(facts, args),
        check_not_renamed(facts, dependents, args),
        check_orphaned_guests(&facts.node, dependents, args),
        check_other_members(facts, args),
        check_ceph_daemons(facts, dependents, args),
        check_shared_storages(facts, dependents, args),
    ];
    let problems: Vec<String> = problems.into_iter().flatten().collect();
    if !problems.is_empty() {
        return Err(problems);
    }
    Ok(Plan::Reset(Request {
        cluster_name: args.confirm.clone(),
        node: facts.node.clone(),
        others: other_nodes(facts),
        former_names: former_names(facts)
            .filter_map(|leftover| leftover.path.rsplit('/').next())
            .chain(dependents.former_name.iter().map(|(name, _)| name.as_str()))
            .map(str::to_owned)
            .collect(),
        leaves_ceph: dependents.ceph_access.is_some(),
        storages: if keeps_storages(args) { Vec::new() } else { dependents.shared_storages.clone() },
        drops_replication: args.scope == Scope::Leaving && facts.cluster.is_some(),
    }))
}

/// Whether the only leftover is an unfinished operation. An earlier reset is recovered before the facts are gathered,
/// so the journal belongs to a different operation.
fn has_only_unfinished_operation(facts: &NodeFacts) -> bool {
    facts.leftovers.iter().all(|leftover| leftover.id == "unfinished-operation")
}

/// Refuses the reset if the facts are incomplete, because the checks below could then miss guests or active HA.
fn check_facts_complete(facts: &NodeFacts) -> Option<String> {
    if facts.pmxcfs.mounted {
        facts.ensure_known(&["guests", "ha"]).err().map(|error| error.to_string())
    } else {
        Some(format!("/etc/pve is not mounted, and a reset needs it: {}", pmxcfs_down::remedy(facts)))
    }
}

fn check_cluster_name(facts: &NodeFacts, args: &Args) -> Option<String> {
    let cluster = facts.cluster.as_ref().filter(|cluster| cluster.name != args.confirm)?;
    let variable = if args.scope == Scope::Leaving { "cluster_name" } else { "pve_reset_confirm" };
    Some(format!(
        "it is in cluster {:?}, not in {:?}: set {variable} (module option \"confirm\") to the cluster that the node \
         should leave",
        cluster.name, args.confirm
    ))
}

fn check_ha_inactive(facts: &NodeFacts, args: &Args) -> Option<String> {
    (facts.ha.active && !args.ignore.iter().any(|id| id == "ha-active")).then_some(())?;
    Some(
        "high availability is active on it, so it would be fenced 60 seconds after losing quorum: run again with -e \
         pve_ha_disarm=true, or disarm HA first with pve_ha_disarm"
            .to_owned(),
    )
}

fn check_tasks(dependents: &Dependents) -> Option<String> {
    let tasks = dependents.tasks.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
    (!tasks.is_empty()).then(|| {
        format!("it is busy with {tasks}, which would fail when pmxcfs stops: wait until that has finished")
    })
}

fn check_guests(facts: &NodeFacts, args: &Args) -> Option<String> {
    let blocking_guests =
        facts.guests.iter().map(|guest| guest.vmid).filter(|vmid| !args.guests.contains(vmid));
    let blocking_guests: Vec<String> = blocking_guests.map(|vmid| vmid.to_string()).collect();
    (!blocking_guests.is_empty()).then(|| {
        let details: String =
            former_names(facts).map(|leftover| format!("; {} holds {}", leftover.path, leftover.detail)).collect();
        let guests = blocking_guests.join(", ");
        if args.scope == Scope::Leaving && facts.cluster.is_none() {
            return format!(
                "it has guests ({guests}) in its own /etc/pve, and a member may have taken them over: run \
                 sddc.pve.recover, which shows the next step{details}"
            );
        }
        let variable = if args.scope == Scope::Leaving { "pve_leave_guests" } else { "pve_reset_guests" };
        format!(
            "it has guests ({guests}), which no other node would know about afterwards: migrate them, or add them to \
             {variable} (module option \"guests\") to keep them running on this node{details}"
        )
    })
}

/// Refuses a node that was renamed while it was a member. Such a node remains a member under its old name, so no other
/// member could remove it by its new name. The guests stored under the old name also belong to it.
fn check_not_renamed(facts: &NodeFacts, dependents: &Dependents, args: &Args) -> Option<String> {
    let (name, guests) = dependents.former_name.as_ref()?;
    let blocking_guests: Vec<String> =
        guests.iter().filter(|vmid| !args.guests.contains(vmid)).map(u32::to_string).collect();
    (args.scope == Scope::Leaving || !blocking_guests.is_empty()).then(|| {
        let details = if blocking_guests.is_empty() {
            String::new()
        } else {
            format!(", and its guests ({}) are stored under that name", blocking_guests.join(", "))
        };
        format!(
            "it was renamed: the cluster lists it as {name:?}{details}. Restore that name (run \"hostnamectl \
             set-hostname {name}\", update /etc/hosts to match, then reboot {})",
            facts.node
        )
    })
}

fn former_names(facts: &NodeFacts) -> impl Iterator<Item = &Leftover> {
    facts.leftovers.iter().filter(|leftover| leftover.id == FORMER_NAME)
}

/// Refuses to delete the guests of offline nodes. No other node keeps their configuration, and this node's copy would
/// be deleted together with the offline node's directory.
fn check_orphaned_guests(own_name: &str, dependents: &Dependents, args: &Args) -> Option<String> {
    let mut locations = Vec::new();
    for (name, guests) in &dependents.orphans {
        let blocking_guests = guests.iter().filter(|vmid| !args.guests.contains(vmid));
        let blocking_guests: Vec<String> = blocking_guests.map(u32::to_string).collect();
        if !blocking_guests.is_empty() {
            locations.push(format!("{} in /etc/pve/nodes/{name}", blocking_guests.join(", ")));
        }
    }
    let name = dependents.orphans.keys().next()?;
    (!locations.is_empty()).then(|| {
        format!(
            "guests of offline nodes would lose their configuration ({}): move it to the node with their disks\n  mv \
             /etc/pve/nodes/{name}/qemu-server/ID.conf /etc/pve/nodes/{own_name}/qemu-server/ (or lxc)\n  or discard them \
             (a copy is kept) by adding them to pve_reset_guests (module option \"guests\")",
            locations.join("; ")
        )
    })
}

fn check_ceph_daemons(facts: &NodeFacts, dependents: &Dependents, args: &Args) -> Option<String> {
    let is_ignored = args.ignore.iter().any(|ignored| ignored == "ceph-services");
    let condition = match args.scope {
        Scope::Cluster => "Ceph should keep running unmanaged",
        Scope::Node | Scope::Leaving => "the node rejoins immediately",
    };
    (!dependents.ceph_daemons.is_empty() && !is_ignored).then(|| {
        format!(
            "[ceph-services] Ceph has {} on it, which the cluster could no longer manage: {}; or set \
             pve_ignore_checks=ceph-services if {condition}",
            dependents.ceph_daemons.join(", "),
            ceph::removal_hint(&facts.node)
        )
    })
}

/// Refuses if a guest would lose its disks on shared storages. Only the guests listed in `guests` are considered,
/// because any other guest already fails `check_guests`.
fn check_shared_storages(facts: &NodeFacts, dependents: &Dependents, args: &Args) -> Option<String> {
    (!keeps_storages(args)).then_some(())?;
    let remaining_guests = dependents.shared_disks.iter().filter(|(vmid, _)| args.guests.contains(vmid));
    let affected: Vec<String> =
        remaining_guests.map(|(vmid, storage_ids)| format!("{vmid} on {}", storage_ids.join(", "))).collect();
    (!affected.is_empty()).then(|| {
        format!(
            "[shared-storages] these guests would lose their disks on shared storages: {}. Migrate them\n  or move \
             the disks to storage on {}: \"qm disk move ID DISK TO\", \"pct move-volume ID DISK TO\"\n  or keep \
             the storages, without shared locks: set pve_ignore_checks=shared-storages",
            affected.join("; "),
            facts.node
        )
    })
}

/// Whether the node keeps the shared storages. It always does if the whole cluster is dissolved, because no cluster
/// remains to use them.
fn keeps_storages(args: &Args) -> bool {
    args.scope == Scope::Cluster || args.ignore.iter().any(|ignored| ignored == "shared-storages")
}

/// Returns the warnings for a reset that has passed all checks.
pub(super) fn warnings(dependents: &Dependents, args: &Args) -> Vec<String> {
    let mut messages = Vec::new();
    if let Some(storages) = dependents.ceph_access.as_ref().filter(|storages| !storages.is_empty()) {
        messages.push(format!(
            "the node loses access to the cluster's Ceph, so its storages {} are removed",
            storages.join(", ")
        ));
    }
    if !keeps_storages(args) && !dependents.shared_storages.is_empty() {
        messages.push(format!(
            "the node loses the cluster's shared storages {}, which the other nodes continue to use",
            dependents.shared_storages.join(", ")
        ));
    }
    if dependents.has_vnets && (args.scope == Scope::Cluster || !keeps_storages(args)) {
        messages.push(
            "the node keeps its own copy of the SDN configuration, with the tunnels and address ranges of the \
             cluster's VNets: delete the VNets that it should not share, and apply SDN on it"
                .to_owned(),
        );
    }
    if args.scope == Scope::Cluster && !dependents.ceph_daemons.is_empty() {
        messages.push(format!(
            "Ceph keeps running with {} on this node, and each node now has its own ceph.conf: form a cluster again \
             before you change anything in Ceph",
            dependents.ceph_daemons.join(", ")
        ));
    }
    if args.scope == Scope::Cluster && !dependents.shared_storages.is_empty() {
        messages.push(format!(
            "every node keeps the shared storages {}, without shared locks: use them on only one node until the \
             nodes form a cluster again",
            dependents.shared_storages.join(", ")
        ));
    }
    messages
}

fn check_other_members(facts: &NodeFacts, args: &Args) -> Option<String> {
    let cluster = facts.cluster.as_ref()?;
    let online: Vec<&ClusterNode> =
        cluster.nodes.iter().filter(|node| node.name != facts.node && node.online == Some(true)).collect();
    let names: Vec<&str> = online.iter().map(|node| node.name.as_str()).collect();
    let (votes, expected) = (total_votes(online.iter().copied()), total_votes(&cluster.nodes));
    match args.scope {
        Scope::Cluster => None,
        _ if online.is_empty() => None,
        Scope::Node => Some(format!(
            "{} would still count its vote: run sddc.pve.remove -e pve_remove={}, or dissolve the whole cluster with \
             sddc.pve.reset (module options scope=leaving and scope=cluster respectively)",
            names.join(", "),
            facts.node
        )),
        // Without quorum, no member could remove the node from corosync.conf.
        Scope::Leaving if cluster.nodes.len() == 2 => {
            (votes * 2 <= expected).then(|| crate::leave::pair_problem(&cluster.name))
        }
        Scope::Leaving => (votes * 2 <= expected).then(|| {
            format!(
                "{} would be left without quorum ({votes} of {expected} votes), and could not remove it from the \
                 cluster: bring the other members online first",
                names.join(", ")
            )
        }),
    }
}

/// Returns the members that are online, including this node.
pub(super) fn online_members(facts: &NodeFacts) -> Vec<String> {
    let nodes = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let is_online = |node: &&ClusterNode| node.name == facts.node || node.online == Some(true);
    nodes.filter(is_online).map(|node| node.name.clone()).collect()
}

fn total_votes<'a>(nodes: impl IntoIterator<Item = &'a ClusterNode>) -> u32 {
    nodes.into_iter().map(|node| node.votes).sum()
}

/// Returns every other node in the cluster configuration, with its addresses, except any that this node also has.
fn other_nodes(facts: &NodeFacts) -> Vec<OtherNode> {
    let nodes = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let is_own =
        |address: &String| facts.addresses.iter().any(|local| addresses_equal(&local.address, address));
    nodes
        .filter(|node| node.name != facts.node)
        .map(|node| OtherNode {
            name: node.name.clone(),
            addresses: node.links.values().filter(|address| !is_own(address)).cloned().collect(),
        })
        .collect()
}
