//! Read-only checks of a node before it creates or joins a cluster, or of a member before other nodes join. Each check
//! has a stable ID. The checks run in parallel and produce a single report.

mod access;
mod clock;
mod cluster;
mod filter;
mod identity;
pub mod link_networks;
mod links;
mod machine;
mod membership;
mod network;
pub mod newer_release;
mod outcome;
mod system;
mod table;

use std::time::Duration;

use formats::check::{self, Check, Selection};
use formats::facts::NodeFacts;
use formats::finding::{Finding, Severity};
use formats::inventory::DesiredNode;
use host::Node;

use table::CHECKS;

/// The role for which a node is checked.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Purpose {
    /// The first node of a new cluster.
    Create,
    /// A node that joins an existing cluster.
    Join,
    /// A node that is already a member.
    Member,
}

/// A file that must have specific content.
#[derive(Clone, Debug, serde::Deserialize)]
pub struct RequiredFile {
    /// The path of the file.
    pub path: String,
    /// The SHA-256 digest of the expected content, in hexadecimal.
    pub sha256: String,
}

/// The desired state that the node is checked against, and the selection of checks.
#[derive(Clone, Debug, Default)]
pub struct Requirements {
    /// The name of the cluster.
    pub cluster_name: String,
    /// The cluster's nodes whose addresses are known.
    pub nodes: Vec<DesiredNode>,
    /// The nodes that were specified only by a name or an address.
    pub unresolved_nodes: Vec<String>,
    /// This node's name in `nodes`.
    pub own_name: String,
    /// The bridges that must be up.
    pub bridges: Vec<String>,
    /// The TCP ports that must be reachable on every other node.
    pub ports: Vec<u16>,
    /// The packages that must be installed.
    pub packages: Vec<String>,
    /// The files that must have specific content.
    pub files: Vec<RequiredFile>,
    /// The join method, if known.
    pub method: Option<String>,
    /// Whether this node imports its guests into the cluster.
    pub with_guests: bool,
    /// The checks whose failure does not fail the preflight.
    pub ignore: Vec<String>,
    /// The checks whose severity is lowered to a warning.
    pub advisory: Vec<&'static str>,
    /// The checks to skip.
    pub skip: Vec<String>,
    /// The only checks to run. If unset, all checks run.
    pub only: Option<Vec<String>>,
}

/// The inputs that every check receives.
struct Context<'a> {
    node: &'a Node,
    facts: &'a NodeFacts,
    requirements: &'a Requirements,
    purpose: Purpose,
    /// The timeout for each command and connection.
    timeout: Duration,
}

impl Context<'_> {
    /// Whether a join was interrupted or is running. The node's files in /etc/pve are then incomplete, and only
    /// `pve_cluster_join` can complete them, so they must not fail the checks that precede it.
    fn has_unfinished_join(&self) -> bool {
        self.facts.operation.as_ref().is_some_and(|operation| operation.kind == "join")
    }

    fn own_node(&self) -> Option<&DesiredNode> {
        self.requirements.nodes.iter().find(|node| node.name == self.requirements.own_name)
    }

    fn peers(&self) -> impl Iterator<Item = &DesiredNode> {
        self.requirements.nodes.iter().filter(|node| node.name != self.requirements.own_name)
    }

    /// Whether the check was explicitly requested in `only`.
    fn is_requested(&self, id: &str) -> bool {
        self.requirements.only.as_ref().is_some_and(|only| only.iter().any(|requested| requested == id))
    }
}

/// Runs the checks. An unknown ID in `ignore`, `skip` or `only` is an error, because a misspelt ID could hide a
/// problem.
pub fn run(
    node: &Node,
    facts: &NodeFacts,
    requirements: &Requirements,
    purpose: Purpose,
    timeout: Duration,
) -> anyhow::Result<Vec<Finding>> {
    let selection = Selection {
        only: requirements.only.as_deref(),
        skip: &requirements.skip,
        ignore: &requirements.ignore,
    };
    selection.ensure_known(CHECKS)?;
    let context = Context { node, facts, requirements, purpose, timeout };
    let checks: Vec<_> = selection.selected(CHECKS).collect();
    let mut findings = node.parallel_map(&checks, checks.len(), |check| selection.run_one(check, &context));
    for finding in findings.iter_mut().filter(|finding| requirements.advisory.contains(&finding.id.as_str()))
    {
        finding.severity = Severity::Warning;
    }
    Ok(findings)
}

/// Returns the descriptions of all preflight checks.
pub fn checks() -> Vec<Check> {
    check::describe(CHECKS)
}

#[cfg(test)]
mod tests;
