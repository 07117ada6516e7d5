//! Checks of a node before it becomes part of a cluster, or of a member before more join it. Each is a value
//! with a stable id; all run, side by side, and one report comes of it. Reads only.

mod access;
mod clock;
mod cluster;
mod filter;
mod identity;
mod links;
mod machine;
mod membership;
mod network;
mod system;
mod table;

use std::time::Duration;

use formats::check::{self, Check, Selection};
use formats::facts::NodeFacts;
use formats::finding::{Finding, Severity};
use formats::inventory::WantedNode;
use host::Node;

use table::CHECKS;

/// What the node is to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The first node of a new cluster.
    Create,
    /// A node that joins one.
    Join,
    /// A member already.
    Member,
}

/// A file that is to have a certain content.
#[derive(Clone, Debug, serde::Deserialize)]
pub struct WantedFile {
    /// Its path.
    pub path: String,
    /// SHA-256 of its content, in hexadecimal.
    pub sha256: String,
}

/// What is checked against.
#[derive(Clone, Debug, Default)]
pub struct Wanted {
    /// The cluster.
    pub cluster_name: String,
    /// Its nodes whose addresses are known.
    pub nodes: Vec<WantedNode>,
    /// Those of which only a name or an address is known.
    pub named: Vec<String>,
    /// This node's name in `nodes`.
    pub own: String,
    /// Bridges that are to be up.
    pub bridges: Vec<String>,
    /// TCP ports that are to be reachable on every other node.
    pub ports: Vec<u16>,
    /// Packages that are to be installed.
    pub packages: Vec<String>,
    /// Files that are to have a certain content.
    pub files: Vec<WantedFile>,
    /// The method by which nodes are to join, where that is known.
    pub method: Option<String>,
    /// Whether this node takes its guests along.
    pub with_guests: bool,
    /// Checks that are not to fail the whole.
    pub ignore: Vec<String>,
    /// Checks that only warn.
    pub advisory: Vec<&'static str>,
    /// Checks that are not to be made.
    pub skip: Vec<String>,
    /// The only checks to run; all when absent.
    pub only: Option<Vec<String>>,
}

/// What a check has to look at.
struct Context<'a> {
    node: &'a Node,
    facts: &'a NodeFacts,
    wanted: &'a Wanted,
    purpose: Purpose,
    /// For each program and connection.
    timeout: Duration,
}

impl Context<'_> {
    fn own(&self) -> Option<&WantedNode> {
        self.wanted.nodes.iter().find(|node| node.name == self.wanted.own)
    }

    fn peers(&self) -> impl Iterator<Item = &WantedNode> {
        self.wanted.nodes.iter().filter(|node| node.name != self.wanted.own)
    }

    /// Whether the check was asked for by its name.
    fn is_asked_for(&self, id: &str) -> bool {
        self.wanted.only.as_ref().is_some_and(|only| only.iter().any(|wanted| wanted == id))
    }
}

/// Runs the checks. Unknown ids in `ignore`, `skip` and `only` are an error: a misspelt one would hide something.
pub fn run(
    node: &Node,
    facts: &NodeFacts,
    wanted: &Wanted,
    purpose: Purpose,
    timeout: Duration,
) -> anyhow::Result<Vec<Finding>> {
    let selection = Selection { only: wanted.only.as_deref(), skip: &wanted.skip, ignore: &wanted.ignore };
    selection.ensure_known(CHECKS)?;
    let context = Context { node, facts, wanted, purpose, timeout };
    let mut findings = match node.is_sequential() {
        true => selection.run(CHECKS, &context),
        false => selection.run_in_parallel(CHECKS, &context),
    };
    for finding in findings.iter_mut().filter(|finding| wanted.advisory.contains(&finding.id.as_str())) {
        finding.severity = Severity::Warning;
    }
    Ok(findings)
}

/// What is checked.
pub fn checks() -> Vec<Check> {
    check::describe(CHECKS)
}

#[cfg(test)]
mod tests;
