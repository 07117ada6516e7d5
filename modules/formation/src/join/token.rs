//! Joins using only a token. This node contacts one of the members listed in the token over SSH. The member admits it
//! and encrypts the join data for the key that this node generated. The rest is a brokered join.

use std::time::Duration;

use anyhow::Context;
use formats::corosync_conf::LinkAddress;
use host::Node;
use operation::Run;
use secrecy::SecretString;
use serde::{Deserialize, Serialize};

use super::finish::ApiRestart;
use super::{LEFTOVER_ENTRY_HINT, Request, brokered, ensure_no_guests, expose};
use crate::credential::client::{PendingRequest, SshAccess};
use crate::credential::protocol::{Action, PeerRequest, Reply};
use crate::credential::token::Token;
use crate::credential::{issue, seal};

/// The journal mark recording that a member may have admitted this node. Its value is the ID of the token or single-use
/// key.
pub(super) const REQUESTED_MARK: &str = "token_asked";

/// The parameters of a join with a token.
#[derive(Clone, Debug, Deserialize, Serialize)]
pub struct TokenJoin {
    /// The token as issued by a member.
    #[serde(serialize_with = "expose")]
    pub token: SecretString,
    /// Node ID. Defaults to the lowest free ID.
    pub nodeid: Option<u32>,
    /// Number of votes. Defaults to 1.
    pub votes: Option<u32>,
}

/// Builds the request that a node sends with a token. In check mode, a newly generated key is not stored.
pub fn peer_request(
    node: &Node,
    token: &Token,
    name: &str,
    links: &[LinkAddress],
    check_mode: bool,
) -> anyhow::Result<PeerRequest> {
    let id = &token.id;
    let expires = token.context.expires;
    let key = seal::persistent_request(node, name, &seal::Authentication::Token(id, expires), check_mode)?;
    Ok(PeerRequest {
        action: Action::Precheck,
        cluster_name: token.context.cluster.clone(),
        node: name.to_owned(),
        public_key: key.public_key,
        links: links.to_vec(),
        ..PeerRequest::default()
    })
}

pub(super) fn run(
    run: &mut Run<'_>,
    request: &Request,
    token_join: &TokenJoin,
    api_restart: ApiRestart,
) -> anyhow::Result<()> {
    let token = Token::parse(&token_join.token)?;
    let admission_request = PeerRequest {
        action: Action::Join,
        nodeid: token_join.nodeid,
        votes: token_join.votes,
        ..peer_request(run.node, &token, &request.node, &request.links, false)?
    };
    let join_data = run.step("ask a member with the token", |run| {
        let reply = request_admission(run, &SshAccess::from_token(&token), &admission_request, &token.id)?;
        let join_data = reply.material.context("the member did not return any join data")?;
        Ok((join_data, format!("token {}: admitted to a cluster of {} nodes", token.id, reply.nodes)))
    })?;
    brokered::run(run, request, &join_data, api_restart)?;
    revoke_spent(run)
}

/// Requests this node's admission from the members, and retries while other nodes are joining. `id` identifies the
/// token or single-use key.
pub(super) fn request_admission(
    run: &mut Run<'_>,
    access: &SshAccess,
    peer_request: &PeerRequest,
    id: &str,
) -> anyhow::Result<Reply> {
    run.set_remote_leftovers(Some(LEFTOVER_ENTRY_HINT));
    run.mark(REQUESTED_MARK, id)?;
    let mut pending_request = PendingRequest::begin(run.node, access, peer_request)?;
    let mut reply = run.wait_for_other_nodes(|run| {
        ensure_no_guests(run.node, &peer_request.node)?;
        // A member must not admit this node after the request has timed out, so it waits only while there is ample time.
        let has_time = run.deadline.remaining(run.node) > Duration::from_secs(60);
        pending_request.set_max_wait(if has_time { 10 } else { 0 });
        pending_request.try_members(run.deadline)
    })?;
    run.mark("nodes_before", &reply.nodes.to_string())?;
    for warning in reply.warnings.drain(..) {
        run.warn(warning);
    }
    Ok(reply)
}

/// Revokes the token that this join spent, if it used one.
pub(super) fn revoke_spent(run: &mut Run<'_>) -> anyhow::Result<()> {
    let Some(id) = run.mark_value(REQUESTED_MARK).filter(|id| !id.is_empty()).map(str::to_owned) else {
        return Ok(());
    };
    run.step("forget the spent token", |run| {
        let revoked = issue::revoke_in(run, std::slice::from_ref(&id));
        // A failure is harmless: no other node can use the token, and pruning removes it later.
        let detail = revoked.map_or_else(|error| format!("postponed: {error:#}"), |ids| ids.join(", "));
        Ok(((), detail))
    })
}

/// Revokes the tokens of earlier runs of a play that this join has made useless, and those that have expired.
pub(super) fn revoke_unneeded(run: &mut Run<'_>) {
    let unneeded = issue::play_tokens(run.node).and_then(|tokens| issue::unneeded(run.node, &tokens));
    if let Err(error) = unneeded.and_then(|ids| issue::revoke_in(run, &ids)) {
        run.warn(format!("cannot revoke the tokens of earlier runs, which sddc.pve.token lists: {error:#}"));
    }
}
