//! Turns the arguments into the state that the cluster is expected to have. Performs no I/O.

use anyhow::ensure;
use formats::check::{self, Selection};
use formats::corosync_conf::ConfNode;
use formats::facts::NodeFacts;
use formats::pmxcfs::Members;

use super::names;
use super::spec::Args;
use crate::causes;
use crate::validate::{self, Expected};

/// The node's cluster, as far as it could be read.
pub(super) struct Cluster {
    pub(super) name: Option<String>,
    /// The node list of corosync.conf.
    pub(super) nodes: Option<Vec<ConfNode>>,
    pub(super) members: Option<Members>,
    /// Whether the node is known not to be in a cluster.
    pub(super) is_standalone: bool,
}

impl Cluster {
    /// Whether the node list in these later facts is longer.
    pub(super) fn has_grown(&self, facts: &NodeFacts) -> bool {
        self.nodes
            .as_ref()
            .zip(facts.cluster.as_ref())
            .is_some_and(|(before, now)| now.nodes.len() > before.len())
    }
}

/// What the module does.
pub(super) enum Plan {
    /// In check mode, the earlier tasks have not created or joined the cluster.
    NotYetInCluster,
    Validate {
        expected: Box<Expected>,
        /// In check mode, the requested nodes that only a real run would have joined.
        unjoined: Vec<String>,
    },
}

pub(super) fn plan(cluster: &Cluster, args: &Args, check_mode: bool) -> anyhow::Result<Plan> {
    ensure!(
        args.stable_for < args.timeout,
        "option \"stable_for\" ({}) must be less than \"timeout\" ({})",
        args.stable_for,
        args.timeout
    );
    let is_preview = check_mode && !args.report_only;
    if is_preview && cluster.is_standalone {
        return Ok(Plan::NotYetInCluster);
    }
    let cluster_name = args.cluster_name.clone().or_else(|| cluster.name.clone());
    ensure!(
        cluster_name.is_some() || args.report_only,
        "this node is not in a cluster: create one with pve_cluster_create, or join an existing one"
    );
    let listed = cluster.nodes.as_deref().unwrap_or_default();
    let resolve = |name: &str| {
        let alias = args.host_aliases.as_ref().and_then(|aliases| aliases.get(name));
        names::resolve(name, alias.map(String::as_str), listed, cluster.members.as_ref())
    };
    let resolve_all = |names: &Vec<String>| names.iter().map(|name| resolve(name)).collect::<Vec<_>>();
    let mut nodes = args.nodes.as_ref().map(resolve_all);
    let mut unjoined = Vec::new();
    if is_preview
        && cluster.nodes.is_some()
        && let Some(nodes) = &mut nodes
    {
        unjoined = nodes.extract_if(.., |name| listed.iter().all(|node| node.name != *name)).collect();
    }
    let expected = Expected {
        cluster_name: cluster_name.unwrap_or_default(),
        nodes,
        not_joining: resolve_all(&args.failed_hosts),
        known_offline: resolve_all(&args.offline_nodes),
        ignore: check::resolve_nodes(&args.ignore, resolve),
        is_read_only: check_mode,
        ..args.clone().into()
    };
    let ignored_ids = check::ignored_ids(&expected.ignore);
    let selection = Selection { ignore: &ignored_ids, ..expected.selection() };
    selection.ensure_known(&[&validate::checks(), causes::CHECKS].concat())?;
    Ok(Plan::Validate { expected: Box::new(expected), unjoined })
}
