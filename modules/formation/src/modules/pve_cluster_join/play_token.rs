//! Reads this node's entry in the option `join_tokens`, and gives the token back if the join fails.

use std::time::Duration;

use ansible_module::Failure;
use formats::facts::NodeFacts;
use formats::network::addresses_equal;
use host::{Deadline, Node};
use operation::audit::format_utc;

use super::spec::{Args, Output};
use crate::credential::client::{self, SshAccess};
use crate::credential::protocol::{Action, PeerRequest};
use crate::credential::token::Token;
use crate::credential::{self, Decrypted, seal};
use crate::join;

/// A member revokes the token only while no other node is joining.
const REVOCATION_TIMEOUT: Duration = Duration::from_secs(60);

/// Decrypts the token of the node `name`. Returns `None` if there is none, as in check mode.
pub(super) fn open(node: &Node, args: &Args, name: &str) -> anyhow::Result<Option<Decrypted>> {
    let encrypted =
        args.join_tokens.as_ref().and_then(|tokens| tokens.get(name)).filter(|token| !token.is_empty());
    encrypted
        .map(|encrypted| credential::open_join_token(node, &args.cluster_name, name, encrypted))
        .transpose()
}

/// Returns the address of the node that issued this member's token, if it does not belong to the member's cluster.
pub(super) fn foreign_issuer(node: &Node, args: &Args, facts: &NodeFacts) -> Option<String> {
    let cluster = facts.cluster.as_ref()?;
    // A member needs no token, so an unusable one is no problem.
    let token = Token::parse(&open(node, args, &facts.node).ok()??.secret).ok()?;
    let issuer = token.context.members.first()?.address.to_string();
    let mut others = cluster.nodes.iter().filter(|member| member.name != facts.node);
    let may_be_member =
        others.any(|member| member.address.as_ref().is_none_or(|address| addresses_equal(address, &issuer)));
    (!may_be_member).then_some(issuer)
}

/// Has a member revoke this node's token after a failed join, unless a recovery may still need it.
pub(super) fn revoke_after(node: &Node, args: &Args, failure: Failure<Output>) -> Failure<Output> {
    let is_still_listed = failure.shared.as_ref().is_some_and(|shared| shared.cause.is_some());
    let is_standalone =
        observe::own_cluster_name(node).is_none() && matches!(operation::unfinished(node), Ok(None));
    if args.keep_token || is_still_listed || !is_standalone {
        return failure;
    }
    let Ok(name) = tools::names::own_name(node) else { return failure };
    // A token that cannot be read has already caused the failure.
    let Some(token) =
        open(node, args, &name).ok().flatten().and_then(|token| Token::parse(&token.secret).ok())
    else {
        return failure;
    };
    match revoke(node, &token, &name) {
        Ok(()) => failure,
        Err(error) => failure.warn(format!(
            "cannot revoke the token of {name}, which expires at {}: {error:#}",
            format_utc(token.context.expires)
        )),
    }
}

fn revoke(node: &Node, token: &Token, name: &str) -> anyhow::Result<()> {
    let request = PeerRequest { action: Action::Revoke, ..join::peer_request(node, token, name, &[], true)? };
    client::send(node, &SshAccess::from_token(token), &request, Deadline::after(node, REVOCATION_TIMEOUT))?;
    seal::remove_keys(node)
}
