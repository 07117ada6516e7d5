//! How modules change the settings of a whole cluster through its API: on a member with quorum, with a line in the audit trail.

use std::time::Duration;

use ansible_module::Outcome;
use anyhow::ensure;
use host::{Deadline, Node};
use tools::names;
use tools::pvesh::{self, Change};

use crate::audit::{Audit, Entry};
use crate::steps::Steps;

/// Refuses anybody but root, and a node that is not in this cluster or may have outdated settings.
pub fn ensure_member(node: &Node, cluster_name: &str) -> anyhow::Result<()> {
    names::is_root(node)?;
    let conf = observe::shared_conf(node)?;
    match conf.as_ref().and_then(|conf| conf.cluster_name()) {
        Some(own) => ensure!(own == cluster_name, "this node is in cluster {own:?}, not in {cluster_name:?}"),
        None => anyhow::bail!("this node is in no cluster: run sddc.pve.site first"),
    }
    ensure!(
        observe::is_pmxcfs_quorate(node)?,
        "the cluster has no quorum: sddc.pve.recover says what is wrong"
    );
    Ok(())
}

/// A change of settings.
pub struct Work<'a> {
    /// Its name in the audit trail.
    pub operation: &'a str,
    /// The cluster.
    pub cluster_name: &'a str,
    /// What a trail that can't be written means.
    pub audit: Audit,
    /// Seconds for all of it.
    pub timeout: u64,
    /// Nothing is changed.
    pub is_check: bool,
}

impl Work<'_> {
    /// Makes the changes that `plan` finds; returns their lines.
    pub fn apply(
        &self,
        node: &Node,
        steps: &mut Steps,
        plan: impl Fn() -> anyhow::Result<Vec<Change>>,
    ) -> anyhow::Result<Vec<String>> {
        let lines: Vec<String> = plan()?.into_iter().map(|change| change.line).collect();
        if !lines.is_empty() && !self.is_check {
            self.audit.ensure_writable(node)?;
            let deadline = Deadline::after(node, Duration::from_secs(self.timeout));
            let done = steps.attempt(node, "change what differs", || pvesh::apply(node, deadline, plan));
            let entry = Entry {
                cluster: self.cluster_name.to_owned(),
                operation: self.operation.to_owned(),
                subjects: lines.clone(),
                duration: steps.elapsed(node),
                ..Entry::default()
            };
            self.audit.close(node, entry, done, &mut steps.warnings)?;
        }
        Ok(lines)
    }

    /// The result of these lines; `unchanged` is the message where there are none.
    pub fn outcome(&self, lines: &[String], unchanged: &str) -> Outcome {
        let msg = match (lines.is_empty(), self.is_check) {
            (true, _) => unchanged.to_owned(),
            (_, true) => format!("it would {}", lines.join("; ")),
            (_, false) => format!("done: {}", lines.join("; ")),
        };
        Outcome::new(!lines.is_empty(), msg).with("did", lines)
    }
}
