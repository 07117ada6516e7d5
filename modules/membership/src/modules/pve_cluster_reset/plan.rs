//! What resetting means for a node with these facts. Pure.

use formats::check::Check;
use formats::facts::{ClusterNode, ClusterState, FORMER_NAME, NodeFacts, Leftover};
use formats::network::addresses_equal;
use tools::ceph;

use super::spec::{Args, Scope};
use crate::dependents::Dependents;
use crate::leave::reset::{Other, Request};
use crate::pmxcfs_down;

/// Describes the refusals to reset a node that have an ID, for the documentation.
pub const REFUSALS: &[Check] = &[
    Check::error(
        "ceph-services",
        "The node has no Ceph daemons, which the cluster could no longer manage.",
        "Run `ceph` with `pve_ceph_drain` to move the node's data first, or with `pve_ceph_destroy` to \
         [remove Ceph and all its data](../collection/roles/ceph/README.md#remove-all-of-ceph).",
        (),
    ),
    Check::error(
        "shared-storages",
        "No guest that stays on the node has a disk on a shared storage that the other nodes continue to \
         use.",
        "Migrate the guests, or move their disks to the node's local storage. If you ignore this refusal, \
         the node keeps the shared storages, but no longer shares locks with the cluster.",
        (),
    ),
];

/// What is to be done.
pub(super) enum Plan {
    /// It is in no cluster, and nothing is left of one.
    Keep,
    /// It is to be separated.
    Reset(Request),
}

/// Decides; the error is every reason against it.
pub(super) fn plan(facts: &NodeFacts, dependents: &Dependents, args: &Args) -> Result<Plan, Vec<String>> {
    match facts.state {
        ClusterState::NotInstalled => {
            return Err(vec!["Proxmox VE is not installed on this node".to_owned()]);
        }
        ClusterState::Standalone => return Ok(Plan::Keep),
        ClusterState::Remnants if is_only_unfinished(facts) => return Ok(Plan::Keep),
        ClusterState::Remnants | ClusterState::Member | ClusterState::NoQuorum => {}
    }
    let faults = [
        unknown(facts),
        other_cluster(facts, args),
        armed(facts, args),
        guests(facts, args),
        renamed(facts, dependents, args),
        orphans(&facts.node, dependents, args),
        still_member(facts, args),
        ceph_services(facts, dependents, args),
        shared_storages(facts, dependents, args),
    ];
    let faults: Vec<String> = faults.into_iter().flatten().collect();
    if !faults.is_empty() {
        return Err(faults);
    }
    Ok(Plan::Reset(Request {
        cluster_name: args.confirm.clone(),
        node: facts.node.clone(),
        others: others(facts),
        former_names: former_names(facts)
            .filter_map(|trace| trace.path.rsplit('/').next())
            .chain(dependents.listed_as.iter().map(|(name, _)| name.as_str()))
            .map(str::to_owned)
            .collect(),
        leaves_ceph: dependents.ceph_access.is_some(),
        storages: if keeps_storages(args) { Vec::new() } else { dependents.storages.clone() },
    }))
}

/// The operation that is reported is settled before the facts are gathered, so this is another one's record.
fn is_only_unfinished(facts: &NodeFacts) -> bool {
    facts.remnants.iter().all(|trace| trace.id == "unfinished-operation")
}

/// The guards below would find no guests and no high availability.
fn unknown(facts: &NodeFacts) -> Option<String> {
    match facts.pmxcfs.mounted {
        true => facts.ensure_known(&["guests", "ha"]).err().map(|error| error.to_string()),
        false => {
            Some(format!("/etc/pve is not mounted, and a reset needs it: {}", pmxcfs_down::remedy(facts)))
        }
    }
}

fn other_cluster(facts: &NodeFacts, args: &Args) -> Option<String> {
    let cluster = facts.cluster.as_ref().filter(|cluster| cluster.name != args.confirm)?;
    Some(format!(
        "it is in cluster {:?}, but confirm is {:?}: name the cluster that it should leave",
        cluster.name, args.confirm
    ))
}

fn armed(facts: &NodeFacts, args: &Args) -> Option<String> {
    (facts.ha.active && !args.ignore.iter().any(|id| id == "ha-active")).then_some(())?;
    Some(
        "high availability is active on it, so losing quorum would fence it after 60 seconds: run again with -e \
         pve_ha_disarm=true, or disarm it first with pve_ha_disarm"
            .to_owned(),
    )
}

fn guests(facts: &NodeFacts, args: &Args) -> Option<String> {
    let unnamed = facts.guests.iter().map(|guest| guest.vmid).filter(|vmid| !args.guests.contains(vmid));
    let unnamed: Vec<String> = unnamed.map(|vmid| vmid.to_string()).collect();
    (!unnamed.is_empty()).then(|| {
        let below: String =
            former_names(facts).map(|trace| format!("; {} holds {}", trace.path, trace.detail)).collect();
        format!(
            "it has guests ({}), which no other node would know any more: migrate them, or name them in \
             guests{below}",
            unnamed.join(", ")
        )
    })
}

/// Who was renamed while it was a member goes on as one, under the name that the cluster has. No member could take the new name off the
/// list, and the guests below the old one are its own.
fn renamed(facts: &NodeFacts, dependents: &Dependents, args: &Args) -> Option<String> {
    let (name, guests) = dependents.listed_as.as_ref()?;
    let unnamed: Vec<String> =
        guests.iter().filter(|vmid| !args.guests.contains(vmid)).map(u32::to_string).collect();
    (args.scope == Scope::Leaving || !unnamed.is_empty()).then(|| {
        let below = match unnamed.is_empty() {
            true => String::new(),
            false => format!(", and below that name are its guests ({})", unnamed.join(", ")),
        };
        format!(
            "it was renamed: the cluster lists it as {name:?}{below}. Give it that name again (\"hostnamectl set-hostname {name}\", the same in \
             /etc/hosts, then reboot {})",
            facts.node
        )
    })
}

fn former_names(facts: &NodeFacts) -> impl Iterator<Item = &Leftover> {
    facts.remnants.iter().filter(|trace| trace.id == FORMER_NAME)
}

/// No other node keeps their configuration, and it would go from this one with that node's files.
fn orphans(own: &str, dependents: &Dependents, args: &Args) -> Option<String> {
    let mut lines = Vec::new();
    for (name, guests) in &dependents.orphans {
        let unnamed = guests.iter().filter(|vmid| !args.guests.contains(vmid));
        let unnamed: Vec<String> = unnamed.map(u32::to_string).collect();
        if !unnamed.is_empty() {
            lines.push(format!("{} below /etc/pve/nodes/{name}", unnamed.join(", ")));
        }
    }
    let name = dependents.orphans.keys().next()?;
    (!lines.is_empty()).then(|| {
        format!(
            "guests of nodes that are off would lose their configuration ({}): move it to where their disks are\n  mv \
             /etc/pve/nodes/{name}/qemu-server/ID.conf /etc/pve/nodes/{own}/qemu-server/ (or lxc)\n  or give it up, with a \
             copy kept: name them in guests",
            lines.join("; ")
        )
    })
}

fn ceph_services(facts: &NodeFacts, dependents: &Dependents, args: &Args) -> Option<String> {
    let is_ignored = args.ignore.iter().any(|ignored| ignored == "ceph-services");
    let (variable, when) = match args.scope {
        Scope::Cluster => {
            ("pve_reset_ignore", "Ceph is to stay as it is, though no node can change it any more")
        }
        Scope::Node | Scope::Leaving => ("pve_leave_ignore", "it comes back to the cluster at once"),
    };
    (!dependents.ceph.is_empty() && !is_ignored).then(|| {
        format!(
            "[ceph-services] Ceph has {} on it, which the cluster could not manage any more: {}; or ignore this \
             ({variable} of the playbooks) where {when}",
            dependents.ceph.join(", "),
            ceph::removal_hint(&facts.node)
        )
    })
}

/// Guests that nobody named are refused for themselves.
fn shared_storages(facts: &NodeFacts, dependents: &Dependents, args: &Args) -> Option<String> {
    (!keeps_storages(args)).then_some(())?;
    let stay = dependents.disks.iter().filter(|(vmid, _)| args.guests.contains(vmid));
    let lost: Vec<String> = stay.map(|(vmid, on)| format!("{vmid} on {}", on.join(", "))).collect();
    (!lost.is_empty()).then(|| {
        format!(
            "[shared-storages] these guests would lose their disks on shared storages: {}. Migrate them\n  or move the disks \
             to {}'s own storage: \"qm disk move ID DISK TO\", \"pct move-volume ID DISK TO\"\n  or keep the storages, \
             without common locks: -e '{{\"pve_leave_ignore\": [\"shared-storages\"]}}'",
            lost.join("; "),
            facts.node
        )
    })
}

/// Where the whole cluster ends, nobody goes on with them.
fn keeps_storages(args: &Args) -> bool {
    args.scope == Scope::Cluster || args.ignore.iter().any(|ignored| ignored == "shared-storages")
}

/// What is to be known of a node that may go.
pub(super) fn warnings(dependents: &Dependents, args: &Args) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(storages) = dependents.ceph_access.as_ref().filter(|storages| !storages.is_empty()) {
        lines.push(format!(
            "it has no access to the cluster's Ceph any more, so its storages {} are gone from it",
            storages.join(", ")
        ));
    }
    if !keeps_storages(args) && !dependents.storages.is_empty() {
        lines.push(format!(
            "it loses the cluster's shared storages {}, which the other nodes keep using",
            dependents.storages.join(", ")
        ));
    }
    if args.scope == Scope::Cluster && !dependents.ceph.is_empty() {
        lines.push(format!(
            "Ceph keeps running with {} here, and each node has a ceph.conf of its own from now on: form a cluster again \
             before you change anything in Ceph",
            dependents.ceph.join(", ")
        ));
    }
    if args.scope == Scope::Cluster && !dependents.storages.is_empty() {
        lines.push(format!(
            "every node keeps the shared storages {}, without common locks: until they are in one cluster again, let one of them \
             use these",
            dependents.storages.join(", ")
        ));
    }
    lines
}

fn still_member(facts: &NodeFacts, args: &Args) -> Option<String> {
    let cluster = facts.cluster.as_ref()?;
    let online: Vec<&ClusterNode> =
        cluster.nodes.iter().filter(|node| node.name != facts.node && node.online == Some(true)).collect();
    let names: Vec<&str> = online.iter().map(|node| node.name.as_str()).collect();
    let (votes, expected) = (sum(online.iter().copied()), sum(&cluster.nodes));
    match args.scope {
        Scope::Cluster => None,
        _ if online.is_empty() => None,
        Scope::Node => Some(format!(
            "{} would still count its vote: remove {} from the cluster right after (sddc.pve.remove, \
             scope=leaving), or take the whole cluster apart with scope=cluster on every node",
            names.join(", "),
            facts.node
        )),
        // Without quorum nobody could take it off the list.
        Scope::Leaving => (votes * 2 <= expected).then(|| {
            format!(
                "{} would be left without quorum ({votes} of {expected} votes), and could not remove it from the \
                 cluster: bring the other members up first\n  \
                 a cluster of two: take it apart with sddc.pve.reset",
                names.join(", ")
            )
        }),
    }
}

/// Members that are online, this one included.
pub(super) fn online(facts: &NodeFacts) -> Vec<String> {
    let nodes = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let is_on = |node: &&ClusterNode| node.name == facts.node || node.online == Some(true);
    nodes.filter(is_on).map(|node| node.name.clone()).collect()
}

fn sum<'a>(nodes: impl IntoIterator<Item = &'a ClusterNode>) -> u32 {
    nodes.into_iter().map(|node| node.votes).sum()
}

/// Every other node that the configuration lists, or of which files are left.
fn others(facts: &NodeFacts) -> Vec<Other> {
    let listed = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let is_own = |address: &String| facts.addresses.iter().any(|own| addresses_equal(&own.address, address));
    listed
        .filter(|node| node.name != facts.node)
        .map(|node| Other {
            name: node.name.clone(),
            addresses: node.links.values().filter(|address| !is_own(address)).cloned().collect(),
        })
        .collect()
}
