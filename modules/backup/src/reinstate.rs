//! How reinstalled members come back. They stay in the cluster's list, so votes, guests, rules and jobs stay as they are, and each
//! joins under its former node id. Pure.

use std::collections::BTreeSet;

use formats::corosync_conf::{ConfNode, CorosyncConf, LinkAddress};
use formats::facts::{ClusterState, NodeFacts};
use formats::inventory::DesiredNode;
use membership::join::check::node_problems;
use observe::membership_state::MembershipState;
use serde::Serialize;

/// What is asked for.
pub struct Request<'a> {
    /// All nodes of the inventory.
    pub nodes: &'a [DesiredNode],
    /// Those that were reinstalled.
    pub names: &'a [String],
    /// How many hosts the controller speaks with at once.
    pub forks: usize,
}

/// A node that joins, as `pve_cluster_member` takes it.
#[derive(Debug, Serialize)]
pub struct Join {
    /// Node name.
    pub name: String,
    /// As the cluster lists them.
    pub links: Vec<LinkAddress>,
}

/// Who joins, as this member sees the cluster; the error is every reason against it. `ever` names all that have files in /etc/pve.
pub fn plan(
    member: &NodeFacts,
    ever: &BTreeSet<String>,
    request: &Request<'_>,
) -> Result<Vec<Join>, Vec<String>> {
    let Some((cluster, conf)) =
        member.cluster.as_ref().and_then(|cluster| Some((cluster, CorosyncConf::parse(&cluster.text).ok()?)))
    else {
        return Err(vec![
            "no member is left: sddc.pve.restore rebuilds the cluster from an archive".to_owned(),
        ]);
    };
    let standing = MembershipState::from_facts(&conf, cluster, member.state == ClusterState::Member);
    let (mut joins, mut faults) = (Vec::new(), Vec::new());
    for name in request.names {
        let Some(facts) = request.nodes.iter().find(|node| node.name == *name).and_then(DesiredNode::facts)
        else {
            faults.push(format!("{name} does not answer. If ssh refuses its new host key, remove the old one from your known_hosts"));
            continue;
        };
        let is_joining = facts.operation.as_ref().is_some_and(|operation| operation.kind == "join");
        let is_listed = conf.node(name).map(|listed| Join { name: name.clone(), links: links(&listed) });
        match (&facts.cluster, is_listed) {
            (_, Some(join)) if is_joining => joins.push(join),
            (Some(own), _) if own.name != cluster.name || facts.ca_fingerprint != member.ca_fingerprint => {
                faults.push(format!(
                    "{name} is in another cluster, or its /etc/pve is not mounted: see sddc.pve.recover"
                ));
            }
            (Some(_), _) => {}
            (None, Some(_)) if standing.online.contains(name) => {
                faults.push(format!("the former installation of {name} is still online: switch it off"));
            }
            (None, Some(join)) => {
                faults.extend(unfit(
                    facts,
                    &join.links,
                    member.version.as_ref().map(|version| version.major),
                ));
                joins.push(join);
            }
            // The cluster has gone on without it, and admits it as a new node.
            (None, None) if ever.contains(name) => {}
            (None, None) => faults.push(format!("{name} was never a member: sddc.pve.site joins it")),
        }
    }
    if faults.is_empty() && !joins.is_empty() {
        faults.extend(no_quorum(
            &standing,
            &Vec::from_iter(joins.iter().map(|join| join.name.clone())),
            request.forks,
        ));
    }
    if faults.is_empty() { Ok(joins) } else { Err(faults) }
}

/// The links of a listed node.
pub fn links(listed: &ConfNode) -> Vec<LinkAddress> {
    listed
        .links
        .iter()
        .map(|(number, address)| LinkAddress { number: *number, address: address.clone(), priority: None })
        .collect()
}

/// Why a freshly installed node can't take a place with these links, in a cluster of this major version.
pub fn unfit(facts: &NodeFacts, links: &[LinkAddress], major: Option<u32>) -> Vec<String> {
    let mut faults = node_problems(facts, links, false);
    if let Some((own, theirs)) = facts.version.as_ref().map(|version| version.major).zip(major)
        && own != theirs
    {
        faults.push(format!("it has Proxmox VE {own}, and the cluster has {theirs}: install that"));
    }
    faults.into_iter().map(|fault| format!("{}: {fault}", facts.node)).collect()
}

/// A warning if a freshly installed node has an older pve-manager than the cluster had.
pub fn outdated(facts: &NodeFacts, wanted: &str) -> Option<String> {
    let numbers = |version: &str| {
        Vec::from_iter(version.split(['.', '-', '~', '+']).map_while(|word| word.parse::<u32>().ok()))
    };
    let own = &facts.version.as_ref()?.manager;
    (numbers(own) < numbers(wanted)).then(|| {
        format!(
            "{} has Proxmox VE {own}, and the cluster had {wanted}. A VM with a newer machine version does not start there: update \
             the node first",
            facts.node
        )
    })
}

/// Why these nodes would wait for quorum in vain. Each waits within its task, so enough of them must be at it at once.
pub fn no_quorum(standing: &MembershipState, joiners: &[String], forks: usize) -> Option<String> {
    match (0..=joiners.len()).find(|count| standing.after_joining(&joiners[..*count]).is_quorate) {
        Some(count) if count <= forks => None,
        Some(count) => {
            Some(format!("{count} nodes must join at once for quorum: run this with --forks {count}"))
        }
        None => Some(
            "the cluster has no quorum even with these nodes: bring more members up, or see sddc.pve.recover"
                .to_owned(),
        ),
    }
}
