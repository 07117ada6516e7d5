//! Plans the creation of a cluster and the join tokens from the node's facts. Performs no I/O.

use std::collections::BTreeMap;

use formats::corosync_conf::{CorosyncConf, NewCluster, by_number};
use formats::facts::{ClusterConfig, ClusterState, NodeFacts};
use module_support::session::links_or_default;
use observe::membership_state::MembershipState;
use tools::packages;

use super::checked::CheckedNodes;
use super::founder;
use super::joiners::{self, Cluster, Joiner};
use super::spec::Args;
use super::tokens::Issuer;
use crate::create::{self, Request};
use crate::join::check;
use crate::preflight::link_networks::{self, CHECK_ID, MemberLinks, SHARED_NETWORK_REMEDY};

/// What the module does on this node.
pub(super) struct Plan {
    pub(super) cluster: ClusterPlan,
    /// The nodes that get a token.
    pub(super) joiners: Vec<Joiner>,
    /// The IDs of the tokens of earlier runs that are revoked.
    pub(super) unneeded_tokens: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// What happens to the cluster itself.
pub(super) enum ClusterPlan {
    /// The cluster already exists.
    Exists,
    /// The cluster must be created.
    Create {
        /// The operation that creates it.
        request: Request,
        /// The corosync.conf that the operation will produce.
        conf: CorosyncConf,
    },
}

/// Every reason why nothing may be changed.
pub(super) struct Refusal {
    pub(super) summary: String,
    pub(super) problems: Vec<String>,
}

pub(super) fn plan(
    facts: &NodeFacts,
    issuer: &Issuer,
    checked: &CheckedNodes,
    args: &Args,
) -> Result<Plan, Refusal> {
    let cannot_create = |problems| Refusal {
        summary: format!("node {:?} cannot create cluster {:?}", facts.node, args.cluster_name),
        problems,
    };
    let cluster = plan_cluster(facts, checked, args).map_err(cannot_create)?;
    let joins = joiners::plan(&before_joins(facts, issuer, &cluster, args), checked);
    let problems = [&checked.problems[..], &joins.problems].concat();
    if !problems.is_empty() {
        return Err(Refusal { summary: format!("cannot form cluster {:?}", args.cluster_name), problems });
    }
    let mut risks = risks(facts, checked, args, &cluster);
    // A task without results has always created the cluster despite these.
    if args.preflight_results.is_some() && !risks.is_empty() {
        return Err(cannot_create(risks));
    }
    risks.extend(differences(facts, args));
    let warnings = [risks, joins.warnings].concat();
    Ok(Plan { cluster, joiners: joins.joiners, unneeded_tokens: issuer.unneeded.clone(), warnings })
}

/// Returns what could make a new cluster a duplicate, or less redundant than it seems.
fn risks(facts: &NodeFacts, checked: &CheckedNodes, args: &Args, plan: &ClusterPlan) -> Vec<String> {
    let ClusterPlan::Create { request, .. } = plan else { return Vec::new() };
    let mut risks = founder::unknown_hosts(args);
    // A caller that uses the nodes' locks has run the check itself.
    if args.claim.is_none() && !checked.nodes.iter().any(|node| node.ignores(CHECK_ID)) {
        let shared = link_networks::shared_network(facts, &by_number(&request.links));
        risks.extend(shared.map(|shared| {
            format!("{shared}: {SHARED_NETWORK_REMEDY}. To accept it, let pve_preflight ignore {CHECK_ID}")
        }));
    }
    risks
}

/// Describes the cluster that the nodes will join.
fn before_joins<'a>(
    facts: &'a NodeFacts,
    issuer: &'a Issuer,
    plan: &ClusterPlan,
    args: &Args,
) -> Cluster<'a> {
    let mut links = MemberLinks::of_member(facts);
    let membership = match plan {
        ClusterPlan::Create { request, conf } => {
            links.links = by_number(&request.links);
            let online = [facts.node.clone()].into();
            MembershipState { online, is_quorate: true, ..MembershipState::from_conf(conf) }
        }
        ClusterPlan::Exists => {
            let parse = |cluster: &ClusterConfig| {
                Some(MembershipState::from_facts(&CorosyncConf::parse(&cluster.text).ok()?, cluster, true))
            };
            facts.cluster.as_ref().and_then(parse).unwrap_or_default()
        }
    };
    Cluster { facts, issuer, membership, links, are_links_final: args.are_links_final }
}

fn plan_cluster(facts: &NodeFacts, checked: &CheckedNodes, args: &Args) -> Result<ClusterPlan, Vec<String>> {
    match &facts.cluster {
        None => plan_creation(facts, checked, args),
        Some(cluster) if cluster.name != args.cluster_name => Err(vec![format!(
            "this node is a member of another cluster, {:?}: run pve_cluster_reset first if it should leave that \
             cluster",
            cluster.name
        )]),
        Some(_) if facts.state == ClusterState::Member => Ok(ClusterPlan::Exists),
        Some(cluster) => Err(vec![format!(
            "this node is already in cluster {:?} but has no quorum: {}run sddc.pve.recover, which also cleans up \
             after an interrupted join",
            cluster.name,
            if cluster.nodes.len() > 1 { "bring the other nodes online, or " } else { "" }
        )]),
    }
}

fn plan_creation(facts: &NodeFacts, checked: &CheckedNodes, args: &Args) -> Result<ClusterPlan, Vec<String>> {
    if let Some(problem) = founder::problem(facts, checked, args) {
        return Err(vec![problem]);
    }
    let links = founder::links(facts, checked, args)?;
    let mut problems: Vec<String> = create::name_problem(&args.cluster_name).into_iter().collect();
    problems.extend(check::node_problems(facts, &links, true));
    if args.votes == 0 {
        problems.push(
            "the first node needs at least one vote, otherwise the cluster can never have quorum".to_owned(),
        );
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let request = Request {
        cluster_name: args.cluster_name.clone(),
        node: facts.node.clone(),
        links,
        nodeid: args.nodeid,
        votes: args.votes,
        token_coefficient: args.token_coefficient,
    };
    let conf = preview(&request, packages::token_coefficient(facts.version.as_ref()));
    Ok(ClusterPlan::Create { request, conf })
}

fn preview(request: &Request, token_coefficient: Option<u32>) -> CorosyncConf {
    CorosyncConf::create(&NewCluster {
        cluster_name: request.cluster_name.clone(),
        node: request.node.clone(),
        nodeid: request.nodeid,
        votes: request.votes,
        links: request.links.clone(),
        token_coefficient: request.token_coefficient.or(token_coefficient),
    })
}

/// Returns the settings of an existing cluster that differ from the arguments.
fn differences(facts: &NodeFacts, args: &Args) -> Vec<String> {
    let cluster = facts.cluster.as_ref();
    let own_entry = cluster.and_then(|cluster| cluster.nodes.iter().find(|node| node.name == facts.node));
    let Some(own_entry) = own_entry else { return Vec::new() };
    let mut warnings = Vec::new();
    let mut compare = |setting: &str, actual: String, requested: String| {
        if actual != requested {
            warnings.push(format!(
                "{setting} is {actual}, not {requested}: this module does not change an existing cluster"
            ));
        }
    };
    if args.links.is_some() {
        let requested: BTreeMap<u8, String> = by_number(&links_or_default(args.links.clone(), facts));
        compare("the set of links", format!("{:?}", own_entry.links), format!("{requested:?}"));
    }
    // The defaults only apply to a new cluster, so an existing one is not compared with them.
    if args.nodeid != 1 {
        compare("the node ID", own_entry.nodeid.to_string(), args.nodeid.to_string());
    }
    if args.votes != 1 {
        compare("the number of votes", own_entry.votes.to_string(), args.votes.to_string());
    }
    let conf = cluster.and_then(|cluster| CorosyncConf::parse(&cluster.text).ok());
    if let (Some(requested), Some(conf)) = (args.token_coefficient, conf) {
        let actual = conf.token_coefficient().map_or("not set".to_owned(), |value| value.to_string());
        compare("the token coefficient", actual, requested.to_string());
    }
    warnings
}
