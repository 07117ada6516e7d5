//! Inspects whether this node can admit nodes with tokens, issues the tokens, and revokes those of earlier runs.

use std::collections::BTreeMap;
use std::net::IpAddr;

use anyhow::Context;
use formats::facts::{ClusterState, NodeFacts};
use host::Node;
use module_support::audit::{self, AuditPolicy};
use module_support::session::own_address;

use super::checked::{CheckedNode, CheckedNodes};
use super::joiners::Joiner;
use super::spec::Args;
use crate::conf_change::conf_guard;
use crate::credential::issue::{self, Issued, TokenOptions};
use crate::credential::registry::RegisteredToken;
use crate::credential::{Handover, Kind};
use crate::preflight::link_networks;

/// The lifetime of a token in seconds. It grows with the number of nodes, because they join one after the other.
const BASE_LIFETIME: u64 = 3600;
const LIFETIME_PER_NODE: u64 = 60;

/// What the plan needs to know about this node besides its facts.
#[derive(Default)]
pub(super) struct Issuer {
    /// The reasons why the joining nodes could not use a token from this node.
    pub(super) problems: Vec<String>,
    /// The fingerprints of each member's SSH host keys.
    pub(super) host_keys: BTreeMap<String, Vec<String>>,
    /// The tokens that this module has issued earlier.
    pub(super) tokens: Vec<RegisteredToken>,
    /// The IDs of those tokens that no join needs any more.
    pub(super) unneeded: Vec<String>,
}

pub(super) fn inspect(node: &Node, facts: &NodeFacts, checked: &CheckedNodes) -> anyhow::Result<Issuer> {
    let mut issuer = Issuer::default();
    if checked.nodes.is_empty() || !facts.pmxcfs.mounted {
        return Ok(issuer);
    }
    issuer.tokens = issue::play_tokens(node)?;
    if facts.state == ClusterState::Member {
        issuer.unneeded = issue::unneeded(node, &issuer.tokens)?;
    }
    for member in facts.cluster.iter().flat_map(|cluster| &cluster.nodes) {
        let keys = issue::published_host_keys(node, &member.name)?;
        issuer.host_keys.insert(member.name.clone(), keys.into_iter().map(|key| key.fingerprint).collect());
    }
    issuer
        .host_keys
        .insert(facts.node.clone(), facts.host_keys.iter().map(|key| key.fingerprint.clone()).collect());
    let joining = checked.non_members(&facts.node);
    if joining.is_empty() {
        return Ok(issuer);
    }
    let for_each_node = || node.parallel_map(&joining, 8, |joiner| access_problems(node, facts, joiner));
    let (problems, admission) = node.join(for_each_node, || ensure_can_admit(node, facts));
    for problem in problems.into_iter().flatten().chain(admission.err().map(|error| format!("{error:#}"))) {
        if !issuer.problems.contains(&problem) {
            issuer.problems.push(problem);
        }
    }
    Ok(issuer)
}

fn ensure_can_admit(node: &Node, facts: &NodeFacts) -> anyhow::Result<()> {
    if facts.state != ClusterState::Member {
        // `pvecm create` generates a missing CA.
        return Ok(());
    }
    observe::node_certificate::ensure_ca_usable(node)?;
    conf_guard::ensure_none(&conf_guard::query(node, &[])?)
}

/// Returns the reasons why sshd would refuse a node's token, or why their clocks would make it invalid.
fn access_problems(node: &Node, facts: &NodeFacts, joiner: &CheckedNode) -> Vec<String> {
    let sources = joiner.facts.as_ref().map_or_else(Vec::new, |theirs| {
        let near = link_networks::addresses_near(theirs, &[&own_address(facts)]);
        let all = || theirs.addresses.iter().map(|own| own.address.as_str()).collect();
        if near.is_empty() { all() } else { near }.into_iter().map(str::to_owned).collect()
    });
    let options = TokenOptions { from: sources, ..TokenOptions::default() };
    let mut problems = issue::problems(node, &options).unwrap_or_else(|error| vec![format!("{error:#}")]);
    let address = joiner.facts.as_ref().and_then(|theirs| own_address(theirs).parse::<IpAddr>().ok());
    if let Some(address) = address.filter(|_| !joiner.ignores("clock-agrees")) {
        let clocks = observe::clocks::compare(node, &[(joiner.name(), address)])
            .ok()
            .filter(|clocks| clocks.is_fatal());
        problems
            .extend(clocks.map(|clocks| format!("on {}, {}; {}", facts.node, clocks.finding, clocks.hint)));
    }
    problems
}

/// Revokes tokens of earlier runs. They are useless to anybody, so a failure is only a warning.
pub(super) fn revoke(node: &Node, args: &Args, ids: &[String], warnings: &mut Vec<String>) -> Vec<String> {
    let revoked = issue::revoke(node, ids).unwrap_or_else(|error| {
        warnings.push(format!("cannot revoke the tokens of earlier runs: {error:#}"));
        Vec::new()
    });
    for id in &revoked {
        audit::record_or_warn(
            node,
            issue::audit_entry("revoke_token", &args.cluster_name, id, None),
            warnings,
        );
    }
    revoked
}

/// Issues a token for each node, and returns them encrypted for their nodes. If one cannot be issued, the others are
/// revoked again.
pub(super) fn issue(
    node: &Node,
    args: &Args,
    joiners: &[Joiner],
    warnings: &mut Vec<String>,
) -> anyhow::Result<BTreeMap<String, String>> {
    if joiners.is_empty() {
        return Ok(BTreeMap::new());
    }
    args.audit.ensure_writable(node)?;
    issue::revoke_leftovers(node, |token| warnings.push(issue::leftover_message(&token.id)))?;
    let ttl = BASE_LIFETIME + LIFETIME_PER_NODE * joiners.len() as u64;
    let mut issued = Vec::new();
    let mut encrypted = BTreeMap::new();
    for joiner in joiners {
        let result = issue::token(node, &options(args, joiner, ttl)).and_then(|token| {
            let text = encrypt(node, args, joiner, &token, warnings);
            issued.push(token);
            text
        });
        match result.with_context(|| format!("cannot issue a token for {}", joiner.name)) {
            Ok(text) => encrypted.insert(joiner.name.clone(), text),
            Err(error) => {
                for token in issued {
                    let id = token.id.clone();
                    if revoke(node, args, std::slice::from_ref(&id), warnings).contains(&id) {
                        token.mark_delivered()?;
                    }
                }
                return Err(error);
            }
        };
    }
    for token in issued {
        token.mark_delivered()?;
    }
    Ok(encrypted)
}

fn options(args: &Args, joiner: &Joiner, ttl: u64) -> TokenOptions {
    TokenOptions {
        cluster_name: args.cluster_name.clone(),
        node: Some(joiner.name.clone()),
        recipient: Some(joiner.public_key.clone()),
        ttl,
        is_audit_optional: args.audit == AuditPolicy::BestEffort,
        ..TokenOptions::default()
    }
}

/// Records a token in the audit log, and encrypts it for its node.
fn encrypt(
    node: &Node,
    args: &Args,
    joiner: &Joiner,
    token: &Issued<'_>,
    warnings: &mut Vec<String>,
) -> anyhow::Result<String> {
    let cluster = &args.cluster_name;
    args.audit.record(
        node,
        issue::audit_entry("issue_token", cluster, &token.id, Some(&joiner.name)),
        warnings,
    )?;
    Handover::new(node, &token.id, Kind::Token, cluster, &joiner.name, &token.text, token.expires)
        .with_links(&joiner.links)
        .seal(node, &joiner.public_key)
}
