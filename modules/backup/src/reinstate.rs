//! Plans how reinstalled members rejoin the cluster. They stay in the node list, so votes, guests, rules and jobs are
//! unaffected, and each joins under its previous node ID. This module performs no I/O.

use std::collections::BTreeSet;
use std::net::IpAddr;

use formation::join::check::node_problems;
use formats::corosync_conf::{ConfNode, CorosyncConf, LinkAddress};
use formats::facts::{ClusterState, NodeFacts};
use formats::inventory::DesiredNode;
use formats::package_version;
use observe::membership_state::MembershipState;
use serde::Serialize;

/// The input for planning a reinstatement.
pub struct Request<'a> {
    /// All nodes in the inventory.
    pub nodes: &'a [DesiredNode],
    /// The names of the reinstalled nodes.
    pub names: &'a [String],
    /// The number of hosts that the controller works on in parallel.
    pub forks: usize,
}

/// A joining node, in the form that `pve_cluster_member` accepts.
#[derive(Debug, Serialize)]
pub struct Join {
    /// The node's name in the cluster.
    pub name: String,
    /// The node's links, as configured in corosync.conf.
    pub links: Vec<LinkAddress>,
}

/// Returns the nodes that must join, based on this member's view of the cluster, or all the problems that prevent it.
/// `known_nodes` lists every node that has files in /etc/pve.
pub fn plan(
    member: &NodeFacts,
    known_nodes: &BTreeSet<String>,
    request: &Request<'_>,
) -> Result<Vec<Join>, Vec<String>> {
    let Some((cluster, conf)) =
        member.cluster.as_ref().and_then(|cluster| Some((cluster, CorosyncConf::parse(&cluster.text).ok()?)))
    else {
        return Err(vec![
            "no member of the cluster remains: run sddc.pve.restore to rebuild the cluster from an archive"
                .to_owned(),
        ]);
    };
    let membership_state = MembershipState::from_facts(&conf, cluster, member.state == ClusterState::Member);
    let (mut joins, mut problems) = (Vec::new(), Vec::new());
    for name in request.names {
        let Some(facts) = request.nodes.iter().find(|node| node.name == *name).and_then(DesiredNode::facts)
        else {
            problems.push(format!("{name} does not respond. If SSH rejects its new host key, remove the old key from your known_hosts"));
            continue;
        };
        let is_joining = facts.operation.as_ref().is_some_and(|operation| operation.kind == "join");
        let configured_join =
            conf.node(name).map(|conf_node| Join { name: name.clone(), links: links(&conf_node) });
        match (&facts.cluster, configured_join) {
            (_, Some(join)) if is_joining => joins.push(join),
            (Some(node_cluster), _)
                if node_cluster.name != cluster.name || facts.ca_key_digest != member.ca_key_digest =>
            {
                problems.push(format!(
                    "{name} is in another cluster, or its /etc/pve is not mounted: run sddc.pve.recover to diagnose \
                     the problem"
                ));
            }
            (Some(_), _) => {}
            (None, Some(_)) if membership_state.online.contains(name) => {
                problems.push(format!("the previous installation of {name} is still online: power it off"));
            }
            (None, Some(join)) if join.links.iter().any(is_named) => {
                problems.extend(join.links.iter().filter(|link| is_named(link)).map(|link| {
                    format!(
                        "{name}: corosync.conf has the host name {:?} for its link {}, but a node joins only with IP addresses: \
                         on a member, replace that name with its address in /etc/pve/corosync.conf, increase config_version in \
                         the same edit, and run this again",
                        link.address, link.number
                    )
                }));
            }
            (None, Some(join)) => {
                problems.extend(join_problems(
                    facts,
                    &join.links,
                    member.version.as_ref().map(|version| version.major),
                ));
                joins.push(join);
            }
            // The node has been removed from the node list, so the cluster admits it as a new node.
            (None, None) if known_nodes.contains(name) => {}
            (None, None) => problems
                .push(format!("{name} was never a member: run sddc.pve.site to add it to the cluster")),
        }
    }
    if problems.is_empty() && !joins.is_empty() {
        problems.extend(quorum_problem(
            &membership_state,
            &joins.iter().map(|join| join.name.clone()).collect::<Vec<_>>(),
            request.forks,
        ));
    }
    if problems.is_empty() { Ok(joins) } else { Err(problems) }
}

fn is_named(link: &LinkAddress) -> bool {
    link.address.parse::<IpAddr>().is_err()
}

/// Describes how a node is reinstated, given its entry in corosync.conf and the Ceph release of its daemons.
pub fn describe_changes(conf_node: Option<&ConfNode>, ceph_release: Option<&str>) -> String {
    let join = match conf_node {
        Some(ConfNode { nodeid, links, .. }) => {
            let addresses: Vec<String> =
                links.iter().map(|(number, address)| format!("link {number}: {address}")).collect();
            format!("with its previous node ID {nodeid} ({})", addresses.join(", "))
        }
        None => "as a new node".to_owned(),
    };
    let packages = ceph_release.map(|release| format!(", and gets the packages of Ceph {release}"));
    format!("it is prepared as by sddc.pve.site, then joins {join}{}", packages.unwrap_or_default())
}

/// Returns the link addresses of a node in corosync.conf.
pub fn links(conf_node: &ConfNode) -> Vec<LinkAddress> {
    conf_node
        .links
        .iter()
        .map(|(number, address)| LinkAddress { number: *number, address: address.clone(), priority: None })
        .collect()
}

/// Returns the problems that prevent a freshly installed node from joining with these links, in a cluster of this major
/// version.
pub fn join_problems(facts: &NodeFacts, links: &[LinkAddress], major: Option<u32>) -> Vec<String> {
    let mut problems = node_problems(facts, links, false);
    if let Some((node_major, cluster_major)) = facts.version.as_ref().map(|version| version.major).zip(major)
        && node_major != cluster_major
    {
        problems.push(format!("it runs Proxmox VE {node_major}, but the cluster runs {cluster_major}: install the cluster's version"));
    }
    problems.into_iter().map(|problem| format!("{}: {problem}", facts.node)).collect()
}

/// Returns a warning if a freshly installed node has an older pve-manager than the cluster had.
pub fn outdated_warning(facts: &NodeFacts, cluster_version: &str) -> Option<String> {
    let node_version = &facts.version.as_ref()?.manager;
    package_version::compare(node_version, cluster_version).is_lt().then(|| {
        format!(
            "{} runs Proxmox VE {node_version}, but the cluster ran {cluster_version}. A VM with a newer machine version will not \
             start on this node: update the node first",
            facts.node
        )
    })
}

/// Returns the reason why these joining nodes would never reach quorum, if there is one. Each node waits for quorum
/// within its own task, so enough of those tasks must run in parallel.
pub fn quorum_problem(
    membership_state: &MembershipState,
    joiners: &[String],
    forks: usize,
) -> Option<String> {
    match (0..=joiners.len()).find(|count| membership_state.after_joining(&joiners[..*count]).is_quorate) {
        Some(count) if count <= forks => None,
        Some(count) => Some(format!(
            "{count} nodes must join at the same time to reach quorum: run this again with --forks {count}"
        )),
        None => Some(
            "the cluster would have no quorum even with these nodes: bring more members online, or run \
             sddc.pve.recover"
                .to_owned(),
        ),
    }
}
