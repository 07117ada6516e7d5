//! Evaluates the option `preflight_results`, and issues a join token for each node that is not a member yet.

use std::collections::BTreeMap;

use ansible_module::{Failure, Outcome};
use formats::facts::NodeFacts;
use formats::finding::Finding;
use host::Node;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::spec::{Args, Output};
use crate::credential::{Kind, issue};
use crate::modules::pve_join_credential::{self, spec as credential};

/// The lifetime of a token in seconds. It grows with the number of nodes, because they join one after the other.
const BASE_LIFETIME: u64 = 3600;
const LIFETIME_PER_NODE: u64 = 60;

/// The fields of `pve_preflight`'s result that decide whether a node gets a token.
#[derive(Deserialize)]
pub(super) struct CheckedNode {
    node: String,
    ok: bool,
    is_member: bool,
    public_key: Option<String>,
    checks: Vec<Finding>,
}

/// Returns the nodes that need a token, or every reason why they cannot all join.
pub(super) fn joining_nodes(
    node: &Node,
    facts: &NodeFacts,
    args: &Args,
) -> Result<Vec<CheckedNode>, Vec<String>> {
    let (mut nodes, mut problems) = (Vec::<CheckedNode>::new(), Vec::new());
    for (index, result) in args.preflight_results.iter().flatten().enumerate() {
        match CheckedNode::deserialize(result) {
            Err(_) => {
                problems.push(format!("entry {} of \"preflight_results\" {}", index + 1, defect(result)))
            }
            Ok(checked) if nodes.iter().any(|other| other.node.eq_ignore_ascii_case(&checked.node)) => {
                problems.push(format!(
                    "two nodes are named {:?}: give each node its own host name",
                    checked.node
                ));
            }
            Ok(checked) => {
                problems.extend(checked.problem(node, facts, &args.cluster_name));
                nodes.push(checked);
            }
        }
    }
    nodes.retain(|checked| !checked.is_member && checked.node != facts.node);
    if !nodes.is_empty() {
        let sshd_problems = issue::problems(node, &issue::TokenOptions::default());
        problems.extend(sshd_problems.unwrap_or_else(|error| vec![format!("{error:#}")]));
    }
    if problems.is_empty() { Ok(nodes) } else { Err(problems) }
}

fn defect(result: &Map<String, Value>) -> &'static str {
    let is_set = |flag: &str| result.get(flag) == Some(&Value::Bool(true));
    match (is_set("unreachable"), is_set("failed")) {
        (true, _) => "is from a host that was unreachable: make it reachable, and run the play again",
        (_, true) => "is from a host on which pve_preflight failed: correct that, and run the play again",
        _ => "is not a result of pve_preflight: run that module on every node, and register its result",
    }
}

impl CheckedNode {
    fn problem(&self, node: &Node, facts: &NodeFacts, cluster_name: &str) -> Option<String> {
        let name = &self.node;
        let guests = self.checks.iter().find(|check| check.id == "no-guests" && check.is_unmet());
        // A node that was admitted but has never joined has no certificate.
        let was_member =
            facts.cluster.iter().flat_map(|cluster| &cluster.nodes).any(|listed| listed.name == *name)
                && node.exists(&format!("/etc/pve/nodes/{name}/pve-ssl.pem"));
        if !self.ok {
            Some(format!(
                "{name} has failed the checks of pve_preflight: correct that, and run the play again"
            ))
        } else if *name == facts.node {
            None
        } else if self.is_member {
            facts.cluster.is_none().then(|| {
                format!(
                    "{name} is already a member of {cluster_name:?}, but this task runs on {}, which would create a \
                     second cluster: put a member first in the inventory group",
                    facts.node
                )
            })
        } else if was_member {
            Some(format!(
                "the cluster lists {name} as a member, but that node is not in it: if it was reinstalled, run \
                 sddc.pve.reinstate, and otherwise sddc.pve.remove -e pve_remove={name}"
            ))
        } else if let Some(Finding { finding, .. }) = guests {
            Some(format!(
                "{name} cannot join with a token ({finding}): join it with sddc.pve.site and pve_join_with_guests"
            ))
        } else {
            let problem =
                format!("{name} has no SSH host key to encrypt its token for: run \"ssh-keygen -A\" on it");
            self.public_key.is_none().then_some(problem)
        }
    }
}

/// Issues the tokens, each encrypted for its node, and adds that change to the outcome.
pub(super) fn issue(
    node: &Node,
    args: &Args,
    nodes: &[CheckedNode],
    check_mode: bool,
    outcome: &mut Outcome<Output>,
) -> Result<BTreeMap<String, String>, Failure<Output>> {
    let mut tokens = BTreeMap::new();
    for checked in nodes {
        if check_mode {
            tokens.insert(checked.node.clone(), String::new());
            continue;
        }
        let request = credential::Args {
            cluster_name: args.cluster_name.clone(),
            r#type: Kind::Token,
            state: credential::State::Present,
            node: Some(checked.node.clone()),
            public_key: checked.public_key.clone(),
            ttl: Some(BASE_LIFETIME + LIFETIME_PER_NODE * nodes.len() as u64),
            id: None,
            from: Vec::new(),
            replaces: Vec::new(),
            audit: args.audit,
        };
        let issued = pve_join_credential::run(node, request, false).map_err(|failure| {
            let msg =
                format!("{}, but cannot issue a token for {}: {}", outcome.msg, checked.node, failure.msg);
            Failure { warnings: [outcome.warnings.clone(), failure.warnings].concat(), ..Failure::new(msg) }
        })?;
        outcome.warnings.extend(issued.warnings);
        tokens.extend(
            issued.output.and_then(|output| output.credential).map(|token| (checked.node.clone(), token)),
        );
    }
    if !nodes.is_empty() {
        let names = Vec::from_iter(nodes.iter().map(|checked| checked.node.as_str())).join(", ");
        let verb = if check_mode { "would issue" } else { "issued" };
        outcome.msg += &format!(", and {verb} join tokens for {names}");
        outcome.changed = true;
    }
    Ok(tokens)
}
