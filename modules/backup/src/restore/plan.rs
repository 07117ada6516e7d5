//! Whether these nodes can become the cluster of an archive, and its corosync.conf then. Pure.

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

/// What is asked for.
pub struct Request<'a> {
    /// The node that gets the archive.
    pub own: &'a str,
    /// It has got some of it already.
    pub has_begun: bool,
    /// All nodes of the inventory.
    pub nodes: &'a [DesiredNode],
    /// Members that do not come back.
    pub gone: &'a [String],
    /// How many hosts the controller speaks with at once.
    pub forks: usize,
}

/// The cluster that comes back.
#[derive(Debug)]
pub struct Plan {
    /// Its configuration.
    pub conf: CorosyncConf,
    /// Addresses of former members that no new node has, by name: nothing may answer there.
    pub vacant: Vec<(String, String)>,
    /// What differs from the archive.
    pub notes: Vec<String>,
}

/// Decides; the error is every reason against it.
pub fn plan(archive: &Archive, request: &Request<'_>) -> Result<Plan, Vec<String>> {
    let former = archive.conf().map_err(|error| vec![format!("{error:#}")])?;
    let (mut conf, mut faults, mut notes) = (former.clone(), Vec::new(), Vec::new());
    lost_members::remove_members(&mut conf, request.gone);
    let known = || request.nodes.iter().filter_map(DesiredNode::facts);
    for facts in known() {
        if let Some(cluster) = &facts.cluster {
            faults.push(format!(
                "{} is a member of {:?}. While a member lives, sddc.pve.reinstate brings the others back with all that has changed since",
                facts.node, cluster.name
            ));
        } else if request.gone.contains(&facts.node) {
            faults.push(format!(
                "{} is named as gone, and answers: take it out of pve_gone, or of the inventory",
                facts.node
            ));
        }
    }
    if former.node(request.own).is_none() {
        faults.push(format!("the archive has no member {}: give the nodes their former names", request.own));
    }
    let major = packages::major(&archive.manifest.pve_manager);
    for listed in conf.nodes() {
        let found = request.nodes.iter().find(|node| node.name == listed.name);
        let Some((node, facts)) = found.and_then(|node| Some((node, node.facts()?))) else {
            faults.push(format!("{0} does not answer, or is not in the inventory: install it, or go on without it: pve_gone={0}", listed.name));
            continue;
        };
        let placed = placed(&listed, node, facts);
        for (number, address) in
            placed.links.iter().filter(|(number, address)| listed.links[*number] != **address)
        {
            notes.push(format!(
                "link {number} of {} is on {address}, not on {}",
                listed.name, listed.links[number]
            ));
        }
        if facts.cluster.is_none() && !(request.has_begun && listed.name == request.own) {
            faults.extend(reinstate::unfit(facts, &reinstate::links(&placed), major));
            notes.extend(reinstate::outdated(facts, &archive.manifest.pve_manager));
        }
        conf.put_node(&placed);
    }
    if faults.is_empty() {
        faults.extend(conf.problems());
        let first = MembershipState { online: [request.own.to_owned()].into(), ..MembershipState::from_conf(&conf) };
        let others =
            Vec::from_iter(conf.nodes().into_iter().map(|node| node.name).filter(|name| name != request.own));
        faults.extend(reinstate::no_quorum(
            &MembershipState { is_quorate: first.can_establish_quorum(), ..first },
            &others,
            request.forks,
        ));
    }
    if !faults.is_empty() {
        return Err(faults);
    }
    notes.extend(left_out(archive, &former, request.gone));
    let taken =
        BTreeSet::from_iter(known().flat_map(|facts| &facts.addresses).map(|own| own.address.as_str()));
    let vacant =
        former.addresses().into_iter().filter(|(address, _)| !taken.iter().any(|own| addresses_equal(own, address)));
    Ok(Plan { conf, vacant: vacant.map(|(address, (name, _))| (name, address)).collect(), notes })
}

/// A link keeps its address where the new node has it, and else takes the inventory's.
fn placed(listed: &ConfNode, node: &DesiredNode, facts: &NodeFacts) -> ConfNode {
    let (mut placed, wanted) = (listed.clone(), node.addresses());
    for (number, address) in &mut placed.links {
        let is_own = facts.addresses.iter().any(|own| addresses_equal(&own.address, address));
        if let Some(other) = wanted.get(number).filter(|_| !is_own) {
            other.clone_into(address);
        }
    }
    placed
}

fn left_out(archive: &Archive, former: &CorosyncConf, gone: &[String]) -> Vec<String> {
    let mut notes = Vec::new();
    for name in gone.iter().filter(|name| archive.guests().values().any(|guest| guest.node == *name)) {
        notes.push(format!(
            "the guests of {name} are in /etc/pve/nodes/{name}: move them to the nodes that have their disks"
        ));
    }
    if former.has_qdevice() {
        notes.push("the cluster had a quorum device: sddc.pve.qdevice sets it up again".to_owned());
    }
    if archive.text("etc/pve/ceph.conf").contains("[mon.") {
        notes.push("ceph.conf and Ceph's keys come back, but no monitor and no OSD: Ceph's own data is not in the archive".to_owned());
    }
    notes
}
