//! Checks that the node is compatible with the desired cluster and has no leftovers from an earlier one.

use std::collections::BTreeSet;
use std::net::IpAddr;

use formats::facts::{ClusterNode, NodeFacts};
use formats::finding::Finding;
use formats::inventory::{self, DesiredNode};
use formats::network::addresses_equal;
use formats::package_version::major;

use super::{Context, Purpose};

pub(super) const IN_TRANSITION: &str =
    "an earlier run left an operation unfinished: the next step will attach to it or roll it back first";

pub(super) fn cluster_name_valid(context: &Context<'_>) -> anyhow::Result<Finding> {
    let name = &context.requirements.cluster_name;
    match inventory::cluster_name_problem(name) {
        None => Finding::passed(format!("{name:?}")),
        Some(problem) => Finding::failed(problem, "change cluster_name"),
    }
}

pub(super) fn inventory_consistent(context: &Context<'_>) -> anyhow::Result<Finding> {
    let mut problems = inventory::problems(&context.requirements.nodes);
    let mut seen = BTreeSet::new();
    let names = context.requirements.unresolved_nodes.iter().filter(|name| name.parse::<IpAddr>().is_err());
    for name in names.map(|name| inventory::node_name(name).to_ascii_lowercase()) {
        if !seen.insert(name.clone()) {
            problems.push(format!("two nodes have the name {name:?}"));
        }
    }
    if problems.is_empty() {
        return Finding::passed(format!("{} nodes", context.requirements.nodes.len()));
    }
    Finding::failed(problems.join("; "), "correct the inventory")
}

pub(super) fn versions_match(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(own_version) = &context.facts.version else {
        return Finding::skipped("Proxmox VE is not installed");
    };
    let peer_versions: Vec<(&str, &str)> =
        context.peers().filter_map(|peer| Some((peer.name.as_str(), peer.version()?))).collect();
    if peer_versions.is_empty() {
        return Finding::skipped("the other nodes' versions are not known");
    }
    let mismatches: Vec<String> = peer_versions
        .iter()
        .filter(|(_, version)| major(version) != Some(own_version.major))
        .map(|(name, version)| format!("{name} runs {version}"))
        .collect();
    if mismatches.is_empty() {
        return Finding::passed(format!(
            "{} other nodes also run version {}",
            peer_versions.len(),
            own_version.major
        ));
    }
    Finding::failed(
        format!("this node runs {}, but {}", own_version.manager, mismatches.join(", ")),
        "run sddc.pve.upgrade first, because mixed major versions are supported only during an upgrade",
    )
}

pub(super) fn not_in_foreign_cluster(context: &Context<'_>) -> anyhow::Result<Finding> {
    match &context.facts.cluster {
        None => Finding::passed("the node is not in a cluster"),
        Some(cluster) if cluster.name == context.requirements.cluster_name => {
            Finding::passed(format!("the node is in cluster {:?}", cluster.name))
        }
        Some(cluster) => Finding::failed(
            format!("the node is in cluster {:?}, not {:?}", cluster.name, context.requirements.cluster_name),
            "correct cluster_name or the inventory, or remove the node from its cluster first",
        ),
    }
}

pub(super) fn no_name_clash(context: &Context<'_>) -> anyhow::Result<Finding> {
    let Some(own_node) = context.own_node() else {
        return Finding::skipped("this node is not one of the requested nodes");
    };
    let peer_facts: Vec<&NodeFacts> = context.peers().filter_map(DesiredNode::facts).collect();
    let mut has_member_facts = false;
    for cluster in peer_facts.iter().filter_map(|facts| facts.cluster.as_ref()) {
        if cluster.name != context.requirements.cluster_name || context.purpose == Purpose::Member {
            continue;
        }
        has_member_facts = true;
        for entry in &cluster.nodes {
            let is_same_name = entry.name == own_node.name;
            if is_same_name && entry.online != Some(true) && links_match(own_node, entry) {
                // The entry belongs to this node's own unfinished join, which will be completed.
                continue;
            }
            let conflicting_link = own_node
                .links()
                .into_iter()
                .find(|link| entry.links.values().any(|address| addresses_equal(address, &link.address)));
            match conflicting_link {
                _ if is_same_name => {
                    return Finding::failed(
                        format!(
                            "cluster {:?} already has a different node named {:?}",
                            cluster.name, own_node.name
                        ),
                        "rename this node, or remove the old one from the cluster",
                    );
                }
                Some(link) => {
                    return Finding::failed(
                        format!(
                            "this node's address {} is already used by {:?} in cluster {:?}",
                            link.address, entry.name, cluster.name
                        ),
                        "give this node a unique address",
                    );
                }
                None => {}
            }
        }
    }
    if has_member_facts {
        Finding::passed("the node's name and addresses are not in use in the cluster")
    } else {
        Finding::skipped("no facts are available from any member")
    }
}

fn links_match(own_node: &DesiredNode, entry: &ClusterNode) -> bool {
    let links = own_node.addresses();
    links.len() == entry.links.len()
        && links.iter().all(|(number, address)| {
            entry.links.get(number).is_some_and(|entry_address| addresses_equal(entry_address, address))
        })
}

pub(super) fn no_guests(context: &Context<'_>) -> anyhow::Result<Finding> {
    if context.purpose != Purpose::Join {
        return Finding::skipped("the node is not joining a cluster");
    }
    context.facts.ensure_known(&["guests"])?;
    let guests = &context.facts.guests;
    if guests.is_empty() && context.facts.is_in_transition() {
        return Finding::skipped(IN_TRANSITION);
    }
    if guests.is_empty() {
        anyhow::ensure!(
            context.facts.pmxcfs.mounted,
            "cannot list the guests, because /etc/pve is not mounted"
        );
        return Finding::passed("no guests");
    }
    let descriptions: Vec<String> =
        guests.iter().map(|guest| format!("{} ({})", guest.vmid, guest.kind)).collect();
    if context.requirements.with_guests {
        return Finding::passed(format!("the node's guests will be imported: {}", descriptions.join(", ")));
    }
    Finding::failed(
        format!("the node has guests: {}", descriptions.join(", ")),
        "import the guests (pve_join_with_guests, or the module option \"with_guests\"), or create the cluster on \
         this node",
    )
}

pub(super) fn no_leftovers(context: &Context<'_>) -> anyhow::Result<Finding> {
    if context.purpose == Purpose::Member {
        return super::outcome::no_unfinished_operation(context);
    }
    if context.facts.is_in_transition() {
        return Finding::skipped(IN_TRANSITION);
    }
    let leftovers = &context.facts.leftovers;
    if leftovers.is_empty() {
        return Finding::passed("no leftovers from an earlier cluster");
    }
    let descriptions: Vec<String> =
        leftovers.iter().map(|leftover| format!("{}: {}", leftover.path, leftover.detail)).collect();
    Finding::failed(descriptions.join("; "), formats::facts::leftover_remedy(leftovers))
}

pub(super) fn corosync_not_running(context: &Context<'_>) -> anyhow::Result<Finding> {
    if context.purpose == Purpose::Member {
        return Finding::skipped("the node is a member");
    }
    if context.facts.is_in_transition() {
        return Finding::skipped(IN_TRANSITION);
    }
    let is_active = context.facts.services.get("corosync").is_some_and(|unit| unit.is_active());
    if !(is_active || context.facts.quorum.is_some()) {
        Finding::passed("corosync is not running")
    } else {
        Finding::failed(
            "corosync is running, although the node is not in the requested cluster",
            "if \"corosync-cmapctl totem.cluster_name\" shows the intended cluster, correct cluster_name. Otherwise \
         remove the node from that cluster with sddc.pve.reset or, if corosync is the only leftover, run \
         \"systemctl disable --now corosync\"",
        )
    }
}
