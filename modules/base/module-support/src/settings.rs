//! The common flow of modules that change cluster-wide settings through the API. They run on a quorate member and write
//! an audit entry.

use std::time::Duration;

use ansible_module::{Outcome, Returns};
use anyhow::ensure;
use host::{Deadline, Node};
use tools::names;
use tools::pvesh::{self, Change};

use crate::audit::{AuditPolicy, Entry};
use crate::steps::Steps;

/// Fails unless the caller is root and this node is a quorate member of the cluster. Without quorum, the node's copy of
/// the settings may be outdated.
pub fn ensure_member(node: &Node, cluster_name: &str) -> anyhow::Result<()> {
    names::ensure_root(node)?;
    let conf = observe::shared_conf(node)?;
    match conf.as_ref().and_then(|conf| conf.cluster_name()) {
        Some(actual_name) => ensure!(
            actual_name == cluster_name,
            "this node is in cluster {actual_name:?}, not in {cluster_name:?}"
        ),
        None => anyhow::bail!("this node is not in a cluster: run sddc.pve.site first"),
    }
    ensure!(
        observe::is_pmxcfs_quorate(node)?,
        "the cluster has no quorum: run sddc.pve.recover to diagnose the problem"
    );
    Ok(())
}

/// The parameters for one update of cluster settings.
pub struct SettingsUpdate<'a> {
    /// The name of the operation in the audit log.
    pub operation: &'a str,
    /// The name of the cluster.
    pub cluster_name: &'a str,
    /// What to do if the audit log cannot be written.
    pub audit: AuditPolicy,
    /// Timeout for the whole update, in seconds.
    pub timeout: u64,
    /// Whether check mode is enabled, in which nothing is changed.
    pub check_mode: bool,
}

impl SettingsUpdate<'_> {
    /// Applies the changes that `plan` returns, and returns their descriptions.
    pub fn apply(
        &self,
        node: &Node,
        steps: &mut Steps,
        plan: impl Fn() -> anyhow::Result<Vec<Change>>,
    ) -> anyhow::Result<Vec<String>> {
        let descriptions: Vec<String> = plan()?.into_iter().map(|change| change.description).collect();
        if !descriptions.is_empty() && !self.check_mode {
            self.audit.ensure_writable(node)?;
            let deadline = Deadline::after(node, Duration::from_secs(self.timeout));
            let result = steps.attempt(node, "apply the changes", || pvesh::apply(node, deadline, plan));
            let entry = Entry {
                cluster: self.cluster_name.to_owned(),
                operation: self.operation.to_owned(),
                subjects: descriptions.clone(),
                duration: steps.elapsed(node),
                ..Entry::default()
            };
            self.audit.record_result(node, entry, result, &mut steps.warnings)?;
        }
        Ok(descriptions)
    }

    /// Builds the outcome from the descriptions of the changes. `unchanged_msg` is the message to use if there are
    /// none.
    pub fn outcome<R: Returns>(&self, descriptions: &[String], unchanged_msg: &str) -> Outcome<R> {
        let msg = match (descriptions.is_empty(), self.check_mode) {
            (true, _) => unchanged_msg.to_owned(),
            (_, true) => format!("a real run would {}", descriptions.join("; ")),
            (_, false) => format!("done: {}", descriptions.join("; ")),
        };
        Outcome::new(!descriptions.is_empty(), msg)
    }
}
