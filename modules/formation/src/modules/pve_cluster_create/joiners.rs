//! Decides which nodes get a join token, and refuses whatever would make their joins fail. Performs no I/O.
//!
//! Each join is evaluated by the code that later admits the node.

use formats::corosync_conf::{ConfNode, LinkAddress, by_number};
use formats::facts::NodeFacts;
use formats::network::addresses_equal;
use observe::membership_state::MembershipState;

use super::checked::{CheckedNode, CheckedNodes};
use super::tokens::Issuer;
use crate::admission::{self, NewNode};
use crate::join::check;
use crate::preflight::link_networks::{self, Gap, MemberLinks};
use crate::preflight::newer_release;

/// A node that gets a token.
pub(super) struct Joiner {
    pub(super) name: String,
    /// The key for which the token is encrypted.
    pub(super) public_key: String,
    /// The links with which the node joins, as far as they are known.
    pub(super) links: Vec<LinkAddress>,
}

/// The cluster as it is when the nodes join, seen from the node that issues their tokens.
pub(super) struct Cluster<'a> {
    pub(super) facts: &'a NodeFacts,
    pub(super) issuer: &'a Issuer,
    pub(super) membership: MembershipState,
    pub(super) links: MemberLinks,
    /// Whether it is known that no join will specify links of its own.
    pub(super) are_links_final: bool,
}

/// The nodes that get a token. No token may be issued if there is a problem.
#[derive(Default)]
pub(super) struct Joins {
    pub(super) joiners: Vec<Joiner>,
    pub(super) warnings: Vec<String>,
    pub(super) problems: Vec<String>,
}

pub(super) fn plan(cluster: &Cluster<'_>, checked: &CheckedNodes) -> Joins {
    let mut joins = Joins::default();
    let mut taken = cluster.membership.nodes.clone();
    for node in &checked.nodes {
        if is_namesake(cluster, node) {
            joins
                .problems
                .push(format!("two nodes are named {:?}: give each node its own host name", node.name()));
        } else if node.result.is_member
            || node.name() == cluster.facts.node
            || has_joined_since(cluster, node)
        {
            joins.compare_member(cluster, node);
        } else if let Some(problem) = node_problem(cluster, node) {
            joins.problems.push(problem);
        } else {
            joins.warnings.extend(clone_warning(cluster, checked, node));
            joins.compare_versions(cluster.facts, node);
            joins.add(cluster, checked, node, &mut taken);
        }
    }
    if !joins.joiners.is_empty() {
        joins.problems.extend_from_slice(&cluster.issuer.problems);
        joins.problems.extend(admission::ha_problem(cluster.facts.ha.active, &cluster.membership));
        let unsupported = newer_release::join_problem(cluster.facts);
        joins
            .problems
            .extend(unsupported.map(|problem| format!("this node cannot admit others, because {problem}")));
    }
    joins
}

impl Joins {
    /// Plans a node's links and its admission. `taken` holds the members, and the nodes that join before this one.
    fn add(
        &mut self,
        cluster: &Cluster<'_>,
        checked: &CheckedNodes,
        node: &CheckedNode,
        taken: &mut Vec<ConfNode>,
    ) {
        let name = node.name().to_owned();
        let public_key = node.result.public_key.clone().unwrap_or_default();
        let Some(facts) = &node.facts else {
            return self.joiners.push(Joiner { name, public_key, links: Vec::new() });
        };
        let (links, gaps) = link_networks::complete(facts, &node.result.links, &cluster.links);
        let mut new_node = NewNode { name: name.clone(), links: by_number(&links), ..NewNode::default() };
        for gap in &gaps {
            let text = gap.describe(&name, &format!("the option \"link{}\" of pve_preflight", gap.number));
            // The option `links` of the join may still name the address.
            if !cluster.are_links_final && has_candidate(cluster, facts, &links, gap) {
                self.warnings.push(text)
            } else {
                self.problems.push(text)
            }
            new_node.links.insert(gap.number, format!("link {} of {name}", gap.number));
        }
        match link_networks::evaluate(facts, &new_node.links, &cluster.links.links) {
            Ok(warnings) => {
                self.warnings.extend(warnings.into_iter().map(|text| format!("on {name}, {text}")))
            }
            Err(problem) => self.problems.push(format!("on {name}, {problem}")),
        }
        // An unfinished join of a checked node is completed in the same run.
        let unfinished: Vec<String> = cluster
            .membership
            .pending
            .iter()
            .filter(|other| **other != name && checked.find(other).is_some())
            .cloned()
            .collect();
        let problems = match admission::decide(
            &cluster.membership.after_joining(&unfinished),
            std::slice::from_ref(&new_node),
        ) {
            Ok(decision) if decision.to_admit.is_empty() => Vec::new(),
            Ok(_) => admission::new_node_problems(taken, &cluster.membership.nodes, &new_node),
            Err(problems) => problems,
        };
        for problem in problems {
            if !self.problems.contains(&problem) {
                self.problems.push(problem);
            }
        }
        taken.push(ConfNode { name: name.clone(), nodeid: 0, votes: 1, links: new_node.links });
        self.joiners.push(Joiner { name, public_key, links });
    }

    /// Verifies that a member belongs to this node's cluster, and reports requested links that it does not have.
    fn compare_member(&mut self, cluster: &Cluster<'_>, node: &CheckedNode) {
        let name = node.name();
        let Some(entry) = cluster.membership.nodes.iter().find(|entry| entry.name == name) else {
            return self.problems.push(format!(
                "{name} is in a cluster of the same name, but {} does not list it as a member: run sddc.pve.recover, \
                 which shows whether it was removed or belongs to a separate cluster",
                cluster.facts.node
            ));
        };
        for LinkAddress { number, address, .. } in &node.result.links {
            if !entry.links.get(number).is_some_and(|configured| addresses_equal(configured, address)) {
                self.warnings.push(format!(
                    "link {number} of {name} is {}, not {address}: to change the links of a cluster, run sddc.pve.links",
                    entry.links.get(number).map_or("not configured", String::as_str)
                ));
            }
        }
    }

    fn compare_versions(&mut self, facts: &NodeFacts, node: &CheckedNode) {
        let theirs = node.facts.as_ref().and_then(|facts| facts.version.as_ref());
        let (Some(own), Some(theirs)) = (&facts.version, theirs) else { return };
        let difference = format!(
            "{} runs Proxmox VE {}, but {} runs {}",
            node.name(),
            theirs.manager,
            facts.node,
            own.manager
        );
        if theirs.major != own.major && !node.ignores("versions-match") {
            self.problems.push(format!(
                "{difference}: upgrade the older node first, or let pve_preflight ignore the check versions-match"
            ));
        } else if theirs.major == own.major
            && theirs.manager != own.manager
            && !node.ignores("package-versions-match")
        {
            self.warnings.push(format!("{difference}: update the older node"));
        }
    }
}

/// Whether the result is from another host than the online member of that name, because it lacks that member's address.
fn is_namesake(cluster: &Cluster<'_>, node: &CheckedNode) -> bool {
    let address = if node.name() == cluster.facts.node {
        cluster.facts.name_addresses.first()
    } else {
        let mut members = cluster.facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
        let member = members.find(|member| member.name == node.name() && member.online == Some(true));
        member.filter(|_| !node.result.is_member).and_then(|member| member.address.as_ref())
    };
    address.zip(node.facts.as_ref()).is_some_and(|(address, facts)| !facts.has_address(address))
}

/// Whether the node is a member although its result says otherwise, because its join was still running.
fn has_joined_since(cluster: &Cluster<'_>, node: &CheckedNode) -> bool {
    cluster.membership.online.contains(node.name())
        && cluster.issuer.host_keys.get(node.name()).is_some_and(|keys| node.has_host_key(keys))
}

/// Returns the reason why a node cannot join with a token, whatever its links are.
fn node_problem(cluster: &Cluster<'_>, node: &CheckedNode) -> Option<String> {
    let name = node.name();
    // A node that was admitted but has never joined has no certificate.
    let mut listed = cluster.facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    if listed.any(|listed| listed.name == name && listed.has_certificate) {
        return Some(format!(
            "the cluster lists {name} as a member, but that node is not in it: if it was reinstalled, run \
             sddc.pve.reinstate, and otherwise sddc.pve.remove -e pve_remove={name}"
        ));
    }
    if let Some(guests) = node.guests() {
        return Some(format!(
            "{name} cannot join with a token ({}): join it with sddc.pve.site and pve_join_with_guests",
            guests.finding
        ));
    }
    if node.result.public_key.is_none() {
        return Some(format!(
            "{name} has no SSH host key to encrypt its token for: run \"ssh-keygen -A\" on it"
        ));
    }
    let facts = node.facts.as_ref()?;
    let requested = &node.result.links;
    let link_problem =
        if requested.is_empty() { None } else { check::link_problems(facts, requested).into_iter().next() };
    let problem = link_problem.or_else(|| newer_release::join_problem(facts))?;
    Some(format!("{name} cannot join, because {problem}"))
}

/// Whether the node has an address that could serve a link: one of several in the link's network, or a free one in a
/// network that is reached through a router.
fn has_candidate(cluster: &Cluster<'_>, facts: &NodeFacts, links: &[LinkAddress], gap: &Gap) -> bool {
    let is_routed = |address: &String| {
        !links.iter().any(|link| addresses_equal(&link.address, address))
            && !address.starts_with("fe80:")
            && link_networks::addresses_near(cluster.facts, &[address]).is_empty()
    };
    !gap.candidates.is_empty() || facts.addresses.iter().any(|own| is_routed(&own.address))
}

/// Returns a warning if another node has the same SSH host key, and so can decrypt this node's token.
fn clone_warning(cluster: &Cluster<'_>, checked: &CheckedNodes, node: &CheckedNode) -> Option<String> {
    let key = node.result.public_key.as_ref()?;
    let others = checked
        .nodes
        .iter()
        .filter(|other| other.result.public_key.as_ref() == Some(key))
        .map(CheckedNode::name);
    let members = cluster
        .issuer
        .host_keys
        .iter()
        .filter(|(_, keys)| node.has_host_key(keys))
        .map(|(name, _)| name.as_str());
    let tokens = cluster.issuer.tokens.iter().filter(|token| token.recipient.as_ref() == Some(key));
    let twin = others
        .chain(members)
        .chain(tokens.filter_map(|token| token.node.as_deref()))
        .find(|other| *other != node.name())?;
    Some(format!(
        "{} has the same SSH host key as {twin}, so either can decrypt the other's token: on the clone, run \"rm \
         /etc/ssh/ssh_host_*; ssh-keygen -A; systemctl restart ssh\", then remove its old key on the controller, \
         and sddc.pve.trust if it has joined",
        node.name()
    ))
}
