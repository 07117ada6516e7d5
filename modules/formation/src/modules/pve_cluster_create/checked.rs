//! Reads the option `preflight_results`. Performs no I/O.

use formats::facts::NodeFacts;
use formats::finding::Finding;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::modules::pve_preflight::spec::Output;

/// The nodes whose results were passed to the module, in the given order.
#[derive(Default)]
pub(super) struct CheckedNodes {
    pub(super) nodes: Vec<CheckedNode>,
    /// The entries that cannot be used, each with the reason.
    pub(super) problems: Vec<String>,
}

/// A node that has passed its checks.
pub(super) struct CheckedNode {
    pub(super) result: Output,
    /// The facts in the result. Those of release 1.3.0 have none.
    pub(super) facts: Option<NodeFacts>,
}

impl CheckedNodes {
    pub(super) fn parse(entries: &[Map<String, Value>]) -> Self {
        let mut checked = Self::default();
        for (index, entry) in entries.iter().enumerate() {
            match Output::deserialize(entry) {
                Err(_) => checked.problems.push(format!(
                    "entry {} of \"preflight_results\" {}",
                    index + 1,
                    defect(entry)
                )),
                Ok(Output { node, .. }) if checked.find(&node).is_some() => {
                    checked
                        .problems
                        .push(format!("two nodes are named {node:?}: give each node its own host name"));
                }
                Ok(Output { node, ok: false, .. }) => checked.problems.push(format!(
                    "{node} has failed the checks of pve_preflight: correct that, and run the play again"
                )),
                Ok(mut result) => {
                    let facts = result.facts.take().map(NodeFacts::from);
                    checked.nodes.push(CheckedNode { result, facts });
                }
            }
        }
        checked
    }

    pub(super) fn find(&self, name: &str) -> Option<&CheckedNode> {
        self.nodes.iter().find(|checked| checked.name().eq_ignore_ascii_case(name))
    }

    /// Returns the nodes that were not members when they were checked, apart from the node `own_name`.
    pub(super) fn non_members(&self, own_name: &str) -> Vec<&CheckedNode> {
        self.nodes.iter().filter(|checked| !checked.result.is_member && checked.name() != own_name).collect()
    }
}

impl CheckedNode {
    pub(super) fn name(&self) -> &str {
        &self.result.node
    }

    /// Returns the finding that lists the node's guests, if it has any.
    pub(super) fn guests(&self) -> Option<&Finding> {
        self.result.checks.iter().find(|check| check.id == "no-guests" && check.is_unmet())
    }

    /// Whether the node's preflight was told to ignore or skip a check.
    pub(super) fn ignores(&self, id: &str) -> bool {
        self.result.ignored.iter().any(|ignored| ignored == id)
    }

    /// Whether the node has one of these SSH host keys.
    pub(super) fn has_host_key(&self, fingerprints: &[String]) -> bool {
        self.facts
            .iter()
            .flat_map(|facts| &facts.host_keys)
            .any(|key| fingerprints.contains(&key.fingerprint))
    }
}

fn defect(entry: &Map<String, Value>) -> String {
    let is_set = |flag: &str| entry.get(flag) == Some(&Value::Bool(true));
    // The entry has no node name, but Ansible's message names the host or its address.
    let message = entry.get("msg").and_then(Value::as_str).and_then(|message| message.lines().next());
    let detail = message
        .map(|line| format!(" ({})", line.trim_start_matches("Task failed: ").trim()))
        .unwrap_or_default();
    if is_set("unreachable") {
        format!("is from a host that was unreachable{detail}: make it reachable, and run the play again")
    } else if is_set("failed") {
        format!("is from a host on which pve_preflight failed{detail}: correct that, and run the play again")
    } else {
        "is not a result of pve_preflight: run that module on every node, and register its result".to_owned()
    }
}
