//! Decides from the option `preflight_results` which nodes get a join token. Performs no I/O.

use formats::facts::NodeFacts;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::spec::Args;
use super::tokens::Issuer;
use crate::modules::pve_preflight::spec::Output as Checked;

/// A node that gets a token.
pub(super) struct Joiner {
    pub(super) name: String,
    /// The key for which the token is encrypted.
    pub(super) public_key: String,
}

/// Returns the nodes that need a token, or every reason why they cannot all join.
pub(super) fn plan(facts: &NodeFacts, issuer: &Issuer, args: &Args) -> Result<Vec<Joiner>, Vec<String>> {
    let mut nodes: Vec<Checked> = Vec::new();
    let mut problems = Vec::new();
    for (index, result) in args.preflight_results.iter().flatten().enumerate() {
        match Checked::deserialize(result) {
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
                problems.extend(problem(&checked, facts, &args.cluster_name));
                nodes.push(checked);
            }
        }
    }
    nodes.retain(|checked| !checked.is_member && checked.node != facts.node);
    if !nodes.is_empty() {
        problems.extend_from_slice(&issuer.sshd_problems);
    }
    if !problems.is_empty() {
        return Err(problems);
    }
    let joiner = |checked: Checked| Some(Joiner { name: checked.node, public_key: checked.public_key? });
    Ok(nodes.into_iter().filter_map(joiner).collect())
}

fn defect(result: &Map<String, Value>) -> &'static str {
    let is_set = |flag: &str| result.get(flag) == Some(&Value::Bool(true));
    match (is_set("unreachable"), is_set("failed")) {
        (true, _) => "is from a host that was unreachable: make it reachable, and run the play again",
        (_, true) => "is from a host on which pve_preflight failed: correct that, and run the play again",
        _ => "is not a result of pve_preflight: run that module on every node, and register its result",
    }
}

fn problem(checked: &Checked, facts: &NodeFacts, cluster_name: &str) -> Option<String> {
    let name = &checked.node;
    let guests = checked.checks.iter().find(|check| check.id == "no-guests" && check.is_unmet());
    // A node that was admitted but has never joined has no certificate.
    let mut listed = facts.cluster.iter().flat_map(|cluster| &cluster.nodes);
    let was_member = listed.any(|listed| listed.name == *name && listed.has_certificate);
    if !checked.ok {
        Some(format!("{name} has failed the checks of pve_preflight: correct that, and run the play again"))
    } else if *name == facts.node {
        None
    } else if checked.is_member {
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
    } else if let Some(guests) = guests {
        Some(format!(
            "{name} cannot join with a token ({}): join it with sddc.pve.site and pve_join_with_guests",
            guests.finding
        ))
    } else {
        let problem =
            format!("{name} has no SSH host key to encrypt its token for: run \"ssh-keygen -A\" on it");
        checked.public_key.is_none().then_some(problem)
    }
}
