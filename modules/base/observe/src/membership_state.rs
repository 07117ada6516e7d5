//! The membership and vote arithmetic of a cluster, as needed for decisions about its node list.

use std::collections::BTreeSet;
use std::time::Duration;

use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::{ClusterConfig, Quorum};
use formats::pmxcfs::certificate_path;
use formats::votequorum::{self, Options};
use host::Node;
use tools::{names, quorumtool};

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// The configured nodes of a cluster, which of them are online, and how their votes are counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MembershipState {
    /// The nodes listed in corosync.conf.
    pub nodes: Vec<ConfNode>,
    /// The names of the nodes that are online.
    pub online: BTreeSet<String>,
    /// The names of the nodes that have been admitted but have not joined yet.
    pub pending: BTreeSet<String>,
    /// Whether the cluster has quorum.
    pub is_quorate: bool,
    /// Whether a quorum device is configured.
    pub has_qdevice: bool,
    /// The options that control how corosync counts votes.
    pub options: Options,
    /// The parts of corosync.conf that Proxmox VE's own tools cannot parse.
    pub unparsable: Vec<String>,
}

impl MembershipState {
    /// Creates the state of a cluster with this configuration and no node online.
    pub fn from_conf(conf: &CorosyncConf) -> Self {
        Self {
            nodes: conf.nodes(),
            has_qdevice: conf.has_qdevice(),
            options: conf.quorum_options(),
            unparsable: conf.pve_syntax_errors().to_vec(),
            ..Self::default()
        }
    }

    /// Creates the state from the facts of a member.
    pub fn from_facts(conf: &CorosyncConf, cluster: &ClusterConfig, is_quorate: bool) -> Self {
        let names_where = |predicate: &dyn Fn(&formats::facts::ClusterNode) -> bool| {
            cluster.nodes.iter().filter(|node| predicate(node)).map(|node| node.name.clone()).collect()
        };
        Self {
            online: names_where(&|node| node.online == Some(true)),
            pending: names_where(&|node| node.online != Some(true) && !node.has_certificate),
            is_quorate,
            ..Self::from_conf(conf)
        }
    }

    /// Queries the state from corosync and pmxcfs on this node.
    pub fn query(node: &Node, conf: &CorosyncConf) -> anyhow::Result<Self> {
        let status = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default();
        // If two nodes share an ID, the ID does not show which of them is online. In that case only this node itself is
        // counted as online.
        let own_name = names::own_name(node)?;
        let mut state = Self { is_quorate: status.quorum.quorate, ..Self::from_conf(conf) };
        for configured in &state.nodes {
            let name = &configured.name;
            if status.quorum.members.contains(&configured.nodeid)
                && (*name == own_name || !conf.has_duplicate_id(name))
            {
                state.online.insert(name.clone());
            } else if !node.exists(&certificate_path(name)) {
                state.pending.insert(name.clone());
            }
        }
        Ok(state)
    }

    /// Returns the state after the named nodes have joined. Names that are not in the node list are ignored.
    pub fn after_joining(&self, names: &[String]) -> Self {
        let mut joined = self.clone();
        for name in names.iter().filter(|name| self.nodes.iter().any(|configured| configured.name == **name))
        {
            joined.pending.remove(name);
            joined.online.insert(name.clone());
        }
        joined.is_quorate |= !names.is_empty() && joined.can_establish_quorum();
        joined
    }

    /// Returns the nodes that are online.
    pub fn online_nodes(&self) -> Vec<&ConfNode> {
        self.nodes.iter().filter(|node| self.online.contains(&node.name)).collect()
    }

    /// Returns the names of the members that are offline, excluding pending nodes.
    pub fn offline_members(&self) -> Vec<String> {
        let names = self.nodes.iter().map(|node| &node.name);
        names.filter(|name| !self.online.contains(*name) && !self.pending.contains(*name)).cloned().collect()
    }

    /// Returns the number of expected votes and the number of online votes.
    pub fn votes(&self) -> (u32, u32) {
        (votequorum::votes(&self.nodes), votequorum::votes(self.online_nodes()))
    }

    /// Whether the remaining nodes keep quorum if the named node goes offline.
    pub fn is_quorate_without(&self, name: &str) -> bool {
        let online = self.online_nodes();
        let remaining: Vec<&ConfNode> = online.iter().copied().filter(|node| node.name != name).collect();
        self.options.is_quorate(&self.nodes, &online, &remaining)
    }

    /// Whether quorum is lost if these nodes go offline, as happens when their joins are rolled back.
    pub fn quorum_depends_on(&self, names: &[&str]) -> bool {
        let online = self.online_nodes();
        let remaining: Vec<&ConfNode> =
            online.iter().copied().filter(|node| !names.contains(&node.name.as_str())).collect();
        self.is_quorate
            && remaining.len() < online.len()
            && !self.options.is_quorate(&self.nodes, &online, &remaining)
    }

    /// Whether the online nodes can establish quorum when the cluster had none before.
    pub fn can_establish_quorum(&self) -> bool {
        let online = self.online_nodes();
        self.options.is_quorate(&self.nodes, &online, &online)
            && (!self.options.wait_for_all || online.len() == self.nodes.len())
    }

    /// Whether this is a single-node cluster. Such a cluster has no quorum from the time it admits a node until that
    /// node is online, but is still allowed to admit nodes.
    pub fn is_single_node(&self) -> bool {
        self.nodes.len() == 1
    }

    /// Returns how many votes can be admitted before their nodes come online, without the online nodes losing quorum.
    ///
    /// A majority is required even if `two_node` or a tie breaker would allow less, because otherwise the next failure
    /// would hit a cluster whose quorum depends on those options. A single-node cluster can admit two votes, since
    /// either new node restores quorum when it comes online.
    pub fn admissible_votes(&self) -> i64 {
        if self.is_single_node() { self.majority_margin().max(2) } else { self.majority_margin() }
    }

    /// Returns how many offline votes can be added while the online nodes keep a majority.
    pub fn majority_margin(&self) -> i64 {
        let (expected, online) = self.votes();
        2 * i64::from(online) - i64::from(expected) - 1
    }
}

/// Returns whether a partition has quorum only because its expected votes were lowered, so that the missing nodes may
/// have a quorum of their own. The nodes in `stopped` are known not to be part of another partition.
pub fn is_quorum_forced(conf: &CorosyncConf, running: &Quorum, stopped: &[String]) -> bool {
    let mut nodes = conf.nodes();
    // corosync has not loaded an entry with a duplicate node ID, so it does not expect that vote.
    nodes.dedup_by_key(|node| node.nodeid);
    let is_stopped =
        |node: &&ConfNode| stopped.contains(&node.name) && !running.members.contains(&node.nodeid);
    let total_votes = running.total_votes + votequorum::votes(nodes.iter().filter(is_stopped));
    conf.quorum_options().is_forced(&nodes, &Quorum { total_votes, ..running.clone() })
}
