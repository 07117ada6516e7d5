//! Checks whether the given nodes can form the archived cluster, and computes its new corosync.conf. Pure.

use std::collections::BTreeSet;

use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::NodeFacts;
use formats::inventory::DesiredNode;
use formats::network::addresses_equal;
use membership::recovery::lost_members;
use observe::membership_state::MembershipState;
use tools::packages;

use crate::archive::Archive;
use crate::reinstate;

/// The input for planning a full restore.
pub struct Request<'a> {
    /// The node on which the archive is restored.
    pub own: &'a str,
    /// Whether an earlier run has already restored part of the archive on that node.
    pub has_begun: bool,
    /// All nodes in the inventory.
    pub nodes: &'a [DesiredNode],
    /// The members that are permanently lost.
    pub gone: &'a [String],
    /// The number of hosts that the controller works on in parallel.
    pub forks: usize,
}

/// The cluster as it will be restored.
#[derive(Debug)]
pub struct Plan {
    /// The new corosync.conf.
    pub conf: CorosyncConf,
    /// The names and addresses of former members whose addresses no new node uses. No host may respond at these
    /// addresses.
    pub unused_addresses: Vec<(String, String)>,
    /// Warnings about differences from the archived cluster.
    pub notes: Vec<String>,
}

/// Plans the restore, or returns all the problems that prevent it.
pub fn plan(archive: &Archive, request: &Request<'_>) -> Result<Plan, Vec<String>> {
    let former = archive.conf().map_err(|error| vec![format!("{error:#}")])?;
    let (mut conf, mut problems, mut notes) = (former.clone(), Vec::new(), Vec::new());
    lost_members::remove_members(&mut conf, request.gone);
    let known = || request.nodes.iter().filter_map(DesiredNode::facts);
    for facts in known() {
        if let Some(cluster) = &facts.cluster {
            problems.push(format!(
                "{} is still a member of {:?}. As long as one member survives, use sddc.pve.reinstate: it restores \
                 the other members and keeps all changes made since the archive was created",
                facts.node, cluster.name
            ));
        } else if request.gone.contains(&facts.node) {
            problems.push(format!(
                "{} is listed as gone, but it responds: remove it from pve_gone or from the inventory",
                facts.node
            ));
        }
    }
    if former.node(request.own).is_none() {
        problems.push(format!("{} is not a member of the archived cluster: give the nodes their previous names", request.own));
    }
    let major = packages::major(&archive.manifest.pve_manager);
    for listed in conf.nodes() {
        let found = request.nodes.iter().find(|node| node.name == listed.name);
        let Some((node, facts)) = found.and_then(|node| Some((node, node.facts()?))) else {
            problems.push(format!("{0} does not respond or is not in the inventory: install it, or continue without it by setting \
                 pve_gone={0}", listed.name));
            continue;
        };
        let updated = with_new_addresses(&listed, node, facts);
        for (number, address) in
            updated.links.iter().filter(|(number, address)| listed.links[*number] != **address)
        {
            notes.push(format!(
                "link {number} of {} uses {address} instead of {}",
                listed.name, listed.links[number]
            ));
        }
        if facts.cluster.is_none() && !(request.has_begun && listed.name == request.own) {
            problems.extend(reinstate::join_problems(facts, &reinstate::links(&updated), major));
            notes.extend(reinstate::outdated_warning(facts, &archive.manifest.pve_manager));
        }
        conf.upsert_node(&updated);
    }
    if problems.is_empty() {
        problems.extend(conf.problems());
        let first = MembershipState { online: [request.own.to_owned()].into(), ..MembershipState::from_conf(&conf) };
        let others =
            Vec::from_iter(conf.nodes().into_iter().map(|node| node.name).filter(|name| name != request.own));
        problems.extend(reinstate::quorum_problem(
            &MembershipState { is_quorate: first.can_establish_quorum(), ..first },
            &others,
            request.forks,
        ));
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    notes.extend(not_restored_warnings(archive, &former, request.gone));
    let taken =
        BTreeSet::from_iter(known().flat_map(|facts| &facts.addresses).map(|own| own.address.as_str()));
    let vacant =
        former.addresses().into_iter().filter(|(address, _)| !taken.iter().any(|own| addresses_equal(own, address)));
    Ok(Plan { conf, unused_addresses: vacant.map(|(address, (name, _))| (name, address)).collect(), notes })
}

/// Returns the node's entry for the new corosync.conf. A link keeps its archived address if the new node has that
/// address, and otherwise gets the address from the inventory.
fn with_new_addresses(listed: &ConfNode, node: &DesiredNode, facts: &NodeFacts) -> ConfNode {
    let (mut updated, wanted) = (listed.clone(), node.addresses());
    for (number, address) in &mut updated.links {
        let is_own = facts.addresses.iter().any(|own| addresses_equal(&own.address, address));
        if let Some(other) = wanted.get(number).filter(|_| !is_own) {
            other.clone_into(address);
        }
    }
    updated
}

fn not_restored_warnings(archive: &Archive, former: &CorosyncConf, gone: &[String]) -> Vec<String> {
    let mut notes = Vec::new();
    for name in gone.iter().filter(|name| archive.guests().values().any(|guest| guest.node == *name)) {
        notes.push(format!(
            "the guests of {name} are in /etc/pve/nodes/{name}: move them to the nodes that have their disks"
        ));
    }
    if former.has_qdevice() {
        notes.push("the cluster had a quorum device: run sddc.pve.qdevice to set it up again".to_owned());
    }
    if archive.text("etc/pve/ceph.conf").contains("[mon.") {
        notes.push("ceph.conf and the Ceph keys are restored, but monitors and OSDs are not: the archive does not contain \
             Ceph's own data".to_owned());
    }
    notes
}
