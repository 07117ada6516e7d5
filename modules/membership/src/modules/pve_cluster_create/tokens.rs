//! Inspects whether this node can admit nodes with tokens, and issues them.

use std::collections::BTreeMap;

use anyhow::Context;
use host::Node;
use module_support::audit::Entry;

use super::joiners::Joiner;
use super::spec::Args;
use crate::credential::issue::{self, TokenOptions};
use crate::credential::{Handover, Kind};

/// The lifetime of a token in seconds. It grows with the number of nodes, because they join one after the other.
const BASE_LIFETIME: u64 = 3600;
const LIFETIME_PER_NODE: u64 = 60;

/// What the plan needs to know about this node besides its facts.
#[derive(Default)]
pub(super) struct Issuer {
    /// The reasons why sshd would refuse a token.
    pub(super) sshd_problems: Vec<String>,
}

pub(super) fn inspect(node: &Node, args: &Args) -> Issuer {
    if args.preflight_results.is_none() {
        return Issuer::default();
    }
    let problems = issue::problems(node, &TokenOptions::default());
    Issuer { sshd_problems: problems.unwrap_or_else(|error| vec![format!("{error:#}")]) }
}

/// Issues a token for each node, and returns them encrypted for their nodes.
pub(super) fn issue(
    node: &Node,
    args: &Args,
    joiners: &[Joiner],
    warnings: &mut Vec<String>,
) -> anyhow::Result<BTreeMap<String, String>> {
    let ttl = BASE_LIFETIME + LIFETIME_PER_NODE * joiners.len() as u64;
    let mut tokens = BTreeMap::new();
    for joiner in joiners {
        let token = issue_one(node, args, joiner, ttl, warnings)
            .with_context(|| format!("cannot issue a token for {}", joiner.name))?;
        tokens.insert(joiner.name.clone(), token);
    }
    Ok(tokens)
}

fn issue_one(
    node: &Node,
    args: &Args,
    joiner: &Joiner,
    ttl: u64,
    warnings: &mut Vec<String>,
) -> anyhow::Result<String> {
    args.audit.ensure_writable(node)?;
    issue::revoke_leftovers(node, |token| warnings.push(issue::leftover_message(&token.id)))?;
    let options = TokenOptions {
        cluster_name: args.cluster_name.clone(),
        node: Some(joiner.name.clone()),
        ttl,
        is_audit_optional: args.audit == module_support::audit::AuditPolicy::BestEffort,
        ..TokenOptions::default()
    };
    let issued = issue::token(node, &options)?;
    let entry = Entry {
        operation: "issue_token".to_owned(),
        method: Some(Kind::Token.as_str().to_owned()),
        credential: Some(issued.id.clone()),
        result: "succeeded".to_owned(),
        ..Entry::for_cluster(&args.cluster_name, vec![joiner.name.clone()])
    };
    let handover = Handover::new(
        node,
        &issued.id,
        Kind::Token,
        &args.cluster_name,
        &joiner.name,
        &issued.text,
        issued.expires,
    );
    match args.audit.record(node, entry, warnings).and_then(|()| handover.seal(node, &joiner.public_key)) {
        Ok(encrypted) => issued.mark_delivered().map(|()| encrypted),
        Err(error) => Err(issued.revoke(node, error).1),
    }
}
