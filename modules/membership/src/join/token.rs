//! The way in with a token alone: a member that the token names is asked over ssh, admits this node and seals the
//! join material to the key that this node made; from there on it is a brokered join.

use anyhow::Context;
use formats::corosync_conf::LinkAddress;
use host::Node;
use operation::Run;
use secrecy::SecretString;
use serde::{Deserialize, Serialize};

use super::finish::Api;
use super::{MAY_BE_LISTED, Request, brokered, ensure_no_guests, expose};
use crate::credential::client::{PendingRequest, SshAccess};
use crate::credential::question::{Action, Question, Reply};
use crate::credential::token::Token;
use crate::credential::{issue, seal};

/// Note that a member may have admitted this node, and by which token or key of one join.
pub(super) const ASKED: &str = "token_asked";

/// A token and what is asked with it.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct TokenJoin {
    /// The token.
    #[serde(serialize_with = "expose")]
    pub token: SecretString,
    /// Node id; the lowest free one when none is given.
    pub nodeid: Option<u32>,
    /// Votes; 1 when none are given.
    pub votes: Option<u32>,
}

/// The question that a node asks with a token. In a run that must not change anything, a key that was not made yet
/// is only simulated.
pub fn question(
    node: &Node,
    token: &Token,
    name: &str,
    links: &[LinkAddress],
    is_check: bool,
) -> anyhow::Result<Question> {
    let (id, expires) = (&token.id, token.context.expires);
    let key = seal::persistent_request(node, name, &seal::Authentication::Token(id, expires), is_check)?;
    Ok(Question {
        action: Action::Look,
        cluster_name: token.context.cluster.clone(),
        node: name.to_owned(),
        public_key: key.public_key,
        links: links.to_vec(),
        ..Question::default()
    })
}

pub(super) fn run(run: &mut Run<'_>, request: &Request, how: &TokenJoin, api: Api) -> anyhow::Result<()> {
    let token = Token::parse(&how.token)?;
    let question = Question {
        action: Action::Join,
        nodeid: how.nodeid,
        votes: how.votes,
        ..question(run.node, &token, &request.node, &request.links, false)?
    };
    let material = run.step("ask a member with the token", |run| {
        let reply = admission(run, &SshAccess::from_token(&token), &question, &token.id)?;
        let material = reply.material.context("the member gave no join material")?;
        Ok((material, format!("token {}: admitted beside {} nodes", token.id, reply.nodes)))
    })?;
    brokered::run(run, request, &material, api)?;
    forget(run)
}

/// Asks members to admit this node until it is its turn. `id` is that of the token or key of one join.
pub(super) fn admission(
    run: &mut Run<'_>,
    door: &SshAccess,
    question: &Question,
    id: &str,
) -> anyhow::Result<Reply> {
    run.set_remote_leftovers(Some(MAY_BE_LISTED));
    run.mark(ASKED, id)?;
    let mut asking = PendingRequest::begin(run.node, door, question)?;
    let mut reply = run.wait_for_other_nodes(|run| {
        ensure_no_guests(run.node, &question.node)?;
        asking.try_members(run.deadline)
    })?;
    run.mark("nodes_before", &reply.nodes.to_string())?;
    reply.warnings.drain(..).for_each(|warning| run.warn(warning));
    Ok(reply)
}

/// Takes the token that this join spent off the cluster, if it was one by token.
pub(super) fn forget(run: &mut Run<'_>) -> anyhow::Result<()> {
    let Some(id) = run.mark_value(ASKED).filter(|id| !id.is_empty()).map(str::to_owned) else { return Ok(()) };
    run.step("forget the spent token", |run| {
        let forgotten = issue::revoke_in(run, std::slice::from_ref(&id));
        // It is of no more use to anybody but this node, and pruning removes it later.
        let detail = forgotten.map_or_else(|error| format!("not yet: {error:#}"), |ids| ids.join(", "));
        Ok(((), detail))
    })
}
