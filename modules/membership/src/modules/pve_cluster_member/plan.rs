//! Plans an admission from a member's facts, without any I/O.

use formation::admission::{Decision, NewNode, decide, ha_problem};
use formation::preflight::link_networks::{self, MemberLinks};
use formats::corosync_conf::{ConfNode, CorosyncConf, by_number};
use formats::facts::{Address, ClusterState, NodeFacts};
use observe::membership_state::MembershipState;

use super::spec::{Args, NodeArgs, State};

/// The planned admission, and its effect on corosync.conf.
pub(super) struct Plan {
    /// The requested nodes, with their links.
    pub(super) nodes: Vec<NewNode>,
    pub(super) warnings: Vec<String>,
    /// What to do for each node.
    pub(super) decision: Decision,
    /// The current corosync.conf.
    pub(super) before: String,
    /// corosync.conf after the admission.
    pub(super) after: String,
}

/// Plans the admission. The error lists every reason for refusing it.
pub(super) fn plan(facts: &NodeFacts, args: &Args) -> Result<Plan, Vec<String>> {
    let conf = parse_cluster_conf(facts, &args.cluster_name).map_err(|problem| vec![problem])?;
    let member = MemberLinks::of_member(facts);
    let nodes = args
        .nodes
        .iter()
        .map(|requested| with_links(requested, &conf, &member))
        .collect::<Result<Vec<_>, _>>()?;
    // A pending node may have left a single-node cluster without quorum. That node's own join must still be able to
    // continue.
    let is_quorate = facts.state == ClusterState::Member;
    let membership =
        facts.cluster.as_ref().map(|cluster| MembershipState::from_facts(&conf, cluster, is_quorate));
    let membership = membership.unwrap_or_default();
    let decision = decide(&membership, &nodes)?;
    let mut problems = Vec::new();
    let needs_key = |name: &String| args.state == State::Present && !decision.online.contains(name);
    for requested in
        args.nodes.iter().filter(|requested| needs_key(&requested.name) && requested.public_key.is_none())
    {
        problems.push(format!(
            "node {:?} requires the option \"public_key\": run pve_cluster_join with state=requested on that node, \
             and pass join_request.public_key",
            requested.name
        ));
    }
    let mut warnings = Vec::new();
    for new_node in
        decision.to_admit.iter().filter(|_| !args.ignore.iter().any(|id| id == link_networks::CHECK_ID))
    {
        match link_networks::evaluate(facts, &member.links, &new_node.links) {
            Ok(mismatches) => warnings.extend(mismatches),
            Err(crossed) => problems.push(crossed),
        }
    }
    if !decision.to_admit.is_empty() {
        problems.extend(facts.ensure_known(&["ha"]).err().map(|error| error.to_string()));
        problems.extend(ha_problem(facts.ha.active, &membership));
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let mut desired = conf.clone();
    if !desired.remove_quorum_options(&decision.incompatible_options).is_empty() {
        desired.increment_version();
    }
    let added_nodes = decision.to_admit.iter().filter(|_| args.state == State::Present);
    for new_node in added_nodes {
        desired.upsert_node(&ConfNode {
            name: new_node.name.clone(),
            nodeid: new_node.nodeid.unwrap_or_else(|| desired.free_nodeid()),
            votes: new_node.votes.unwrap_or(1),
            links: new_node.links.clone(),
        });
    }
    // All nodes are added in a single write.
    if args.state == State::Present && !decision.to_admit.is_empty() {
        desired.increment_version();
    }
    Ok(Plan { nodes, warnings, decision, before: conf.render(), after: desired.render() })
}

/// Chooses the links of a node that was given with its addresses. A node in the node list keeps its links.
fn with_links(
    requested: &NodeArgs,
    conf: &CorosyncConf,
    member: &MemberLinks,
) -> Result<NewNode, Vec<String>> {
    let new_node = requested.to_new_node();
    if requested.addresses.is_empty() || requested.links.as_ref().is_some_and(|links| !links.is_empty()) {
        return Ok(new_node);
    }
    let mut facts =
        NodeFacts { name_addresses: requested.address.iter().cloned().collect(), ..NodeFacts::default() };
    for text in &requested.addresses {
        let parts = text
            .split_once('/')
            .and_then(|(address, prefix)| Some((address.to_owned(), prefix.parse().ok()?)));
        let (address, prefix) = parts.ok_or_else(|| {
            vec![format!("{text:?} in \"addresses\" has no prefix length: use the form 10.10.1.24/24")]
        })?;
        facts.addresses.push(Address { interface: String::new(), address, prefix, mtu: None });
    }
    if let Some(listed) =
        conf.node(&requested.name).filter(|listed| listed.links.values().all(|link| facts.has_address(link)))
    {
        return Ok(NewNode { links: listed.links, ..new_node });
    }
    let (links, gaps) = link_networks::complete(&facts, &[], member);
    if !gaps.is_empty() {
        return Err(gaps.iter().map(|gap| gap.describe(&requested.name, "its \"links\"")).collect());
    }
    Ok(NewNode { links: by_number(&links), ..new_node })
}

fn parse_cluster_conf(facts: &NodeFacts, cluster_name: &str) -> Result<CorosyncConf, String> {
    let Some(cluster) = &facts.cluster else {
        return Err(format!("it is not in a cluster: run this on a member of {cluster_name:?}"));
    };
    if cluster.name != cluster_name {
        return Err(format!(
            "it is in cluster {:?}, not {cluster_name:?}: run this on a member of the requested cluster",
            cluster.name
        ));
    }
    CorosyncConf::parse(&cluster.text).map_err(|error| format!("its corosync.conf cannot be parsed: {error}"))
}
