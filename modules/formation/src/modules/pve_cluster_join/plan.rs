//! Decides from a node's facts what the join has to do. Performs no I/O.

use formats::corosync_conf::LinkAddress;
use formats::facts::{ClusterState, NodeFacts};
use module_support::session::links_or_default;

use super::spec::Args;
use crate::join::check;

/// What is known about a member besides its facts.
pub(super) struct Membership {
    /// Whether the node has everything that the last step of a join gives it.
    pub(super) is_complete: bool,
    /// The address of a node outside this node's cluster that has issued a token for it.
    pub(super) foreign_issuer: Option<String>,
}

/// The action that the module takes.
pub(super) enum Plan {
    /// There is nothing to do.
    Unchanged(Reason),
    /// The node is a member but lacks its certificate or keys, because an earlier join was interrupted late.
    Finish { links: Vec<LinkAddress> },
    /// The node joins the cluster, if the pre-checks of its method pass.
    Join { links: Vec<LinkAddress> },
}

/// Why a node is left unchanged.
#[derive(Clone, Copy)]
pub(super) enum Reason {
    /// The node is a member, and its join is complete.
    Member,
    /// The first member has no quorum while the second node joins, which may be happening in this very task.
    MemberWithoutQuorum,
    /// In check mode, the node that issues the tokens has not created the cluster, as it has in a real run.
    NoToken,
}

/// Chooses the action, or returns every reason why the node cannot join.
pub(super) fn plan(
    facts: &NodeFacts,
    membership: &Membership,
    args: &Args,
    check_mode: bool,
) -> Result<Plan, Vec<String>> {
    let lacks_token = args.join_tokens.as_ref().is_some_and(|tokens| !tokens.contains_key(&facts.node));
    let links = links_or_default(args.links.clone(), facts);
    if let Some(issuer) = &membership.foreign_issuer {
        return Err(vec![format!(
            "it is in a cluster that does not include {issuer}, which issued its token: run sddc.pve.recover, which shows \
             which of the two clusters to keep"
        )]);
    }
    match (&facts.cluster, facts.state) {
        (None, _) if check_mode && lacks_token => Ok(Plan::Unchanged(Reason::NoToken)),
        (Some(cluster), _) if cluster.name != args.cluster_name => Err(vec![format!(
            "it is a member of another cluster, {:?}: remove it from that cluster and reset it first",
            cluster.name
        )]),
        (Some(_), ClusterState::Member) if membership.is_complete => Ok(Plan::Unchanged(Reason::Member)),
        (Some(_), ClusterState::Member) => Ok(Plan::Finish { links }),
        (Some(_), ClusterState::NoQuorum) if lacks_token => Ok(Plan::Unchanged(Reason::MemberWithoutQuorum)),
        (Some(_), ClusterState::NoQuorum) => Err(vec![
            "it is already in this cluster but has no quorum: start the other members, and see \"journalctl -u \
             corosync\" on this node"
                .to_owned(),
        ]),
        _ => {
            let problems = check::node_problems(facts, &links, args.with_guests);
            if problems.is_empty() { Ok(Plan::Join { links }) } else { Err(problems) }
        }
    }
}
