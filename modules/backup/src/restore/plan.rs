//! Checks whether the given nodes can form the archived cluster, and computes its new corosync.conf. This module
//! performs no I/O.

use std::collections::BTreeSet;

use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::NodeFacts;
use formats::inventory::DesiredNode;
use formats::network::addresses_equal;
use formats::package_version;
use observe::membership_state::MembershipState;
use repair::recovery::lost_members;

use crate::archive::Archive;
use crate::{reinstate, subscription};

/// The input for planning a full restore.
pub struct Request<'a> {
    /// The node on which the archive is restored.
    pub own_name: &'a str,
    /// Whether an earlier run has already restored part of the archive on that node.
    pub has_begun: bool,
    /// All nodes in the inventory.
    pub nodes: &'a [DesiredNode],
    /// The members that are permanently lost.
    pub lost_nodes: &'a [String],
    /// The number of hosts that the controller works on in parallel.
    pub forks: usize,
}

/// The cluster as it will be restored.
#[derive(Debug)]
pub struct Plan {
    /// The new corosync.conf.
    pub conf: CorosyncConf,
    /// The names and addresses of former members whose addresses are not used by any new node. The restore is refused
    /// if a host responds at one of these addresses.
    pub unused_addresses: Vec<(String, String)>,
    /// Warnings about differences from the archived cluster.
    pub warnings: Vec<String>,
}

/// Plans the restore, or returns all the problems that prevent it.
pub fn plan(archive: &Archive, request: &Request<'_>) -> Result<Plan, Vec<String>> {
    let archived_conf = archive.conf().map_err(|error| vec![format!("{error:#}")])?;
    let (mut conf, mut problems, mut warnings) = (archived_conf.clone(), Vec::new(), Vec::new());
    lost_members::remove_members(&mut conf, request.lost_nodes);
    let all_facts = || request.nodes.iter().filter_map(DesiredNode::facts);
    for facts in all_facts() {
        if let Some(cluster) = &facts.cluster {
            problems.push(format!(
                "{} is still a member of {:?}. As long as one member survives, use sddc.pve.reinstate: it restores \
                 the other members and keeps all changes made since the archive was created",
                facts.node, cluster.name
            ));
        } else if request.lost_nodes.contains(&facts.node) {
            problems.push(format!(
                "{} is listed in pve_gone, but it responds: remove it from pve_gone or from the inventory",
                facts.node
            ));
        }
    }
    if archived_conf.node(request.own_name).is_none() {
        problems.push(format!(
            "{} is not a member of the archived cluster: give the nodes their previous names",
            request.own_name
        ));
    }
    let major = package_version::major(&archive.manifest.pve_manager);
    for conf_node in conf.nodes() {
        let inventory_node = request.nodes.iter().find(|node| node.name == conf_node.name);
        let Some((node, facts)) = inventory_node.and_then(|node| Some((node, node.facts()?))) else {
            problems.push(format!("{0} does not respond or is not in the inventory: install it, or continue without it by setting \
                 pve_gone={0}", conf_node.name));
            continue;
        };
        let updated = with_new_addresses(&conf_node, node, facts);
        for (number, address) in
            updated.links.iter().filter(|(number, address)| conf_node.links[*number] != **address)
        {
            warnings.push(format!(
                "link {number} of {} uses {address} instead of {}",
                conf_node.name, conf_node.links[number]
            ));
        }
        if facts.cluster.is_none() && !(request.has_begun && conf_node.name == request.own_name) {
            problems.extend(reinstate::join_problems(facts, &reinstate::links(&updated), major));
            warnings.extend(reinstate::outdated_warning(facts, &archive.manifest.pve_manager));
        }
        warnings.extend(subscription::restore_warning(archive, &conf_node.name));
        conf.upsert_node(&updated);
    }
    if problems.is_empty() {
        problems.extend(conf.problems());
        let first_node_only = MembershipState {
            online: [request.own_name.to_owned()].into(),
            ..MembershipState::from_conf(&conf)
        };
        let other_nodes: Vec<_> =
            conf.nodes().into_iter().map(|node| node.name).filter(|name| name != request.own_name).collect();
        problems.extend(reinstate::quorum_problem(
            &MembershipState { is_quorate: first_node_only.can_establish_quorum(), ..first_node_only },
            &other_nodes,
            request.forks,
        ));
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    warnings.extend(not_restored_warnings(archive, &archived_conf, request.lost_nodes));
    let used_addresses: BTreeSet<_> =
        all_facts().flat_map(|facts| &facts.addresses).map(|assigned| assigned.address.as_str()).collect();
    let unused = archived_conf
        .addresses()
        .into_iter()
        .filter(|(address, _)| !used_addresses.iter().any(|assigned| addresses_equal(assigned, address)));
    Ok(Plan {
        conf,
        unused_addresses: unused.map(|(address, (name, _))| (name, address)).collect(),
        warnings,
    })
}

/// Returns the node's entry for the new corosync.conf. A link keeps its archived address if the new node has that
/// address, and otherwise gets the address from the inventory.
fn with_new_addresses(conf_node: &ConfNode, node: &DesiredNode, facts: &NodeFacts) -> ConfNode {
    let (mut updated, inventory_addresses) = (conf_node.clone(), node.addresses());
    for (number, address) in &mut updated.links {
        let is_assigned = facts.addresses.iter().any(|assigned| addresses_equal(&assigned.address, address));
        if let Some(new_address) = inventory_addresses.get(number).filter(|_| !is_assigned) {
            new_address.clone_into(address);
        }
    }
    updated
}

fn not_restored_warnings(
    archive: &Archive,
    archived_conf: &CorosyncConf,
    lost_nodes: &[String],
) -> Vec<String> {
    let mut warnings = Vec::new();
    for name in lost_nodes.iter().filter(|name| archive.guests().values().any(|guest| guest.node == *name)) {
        warnings.push(format!(
            "{name}'s guests remain in /etc/pve/nodes/{name}: move them to the nodes that have their disks"
        ));
    }
    if archived_conf.has_qdevice() {
        warnings.push("the cluster had a quorum device: run sddc.pve.qdevice to set it up again".to_owned());
    }
    if archive.text("etc/pve/ceph.conf").contains("[mon.") {
        warnings.push("ceph.conf and the Ceph keys are restored, but monitors and OSDs are not: the archive does not contain \
             Ceph's own data".to_owned());
    }
    warnings
}
