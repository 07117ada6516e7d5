//! The cluster as a decision about its list of nodes needs it.

use std::collections::BTreeSet;
use std::time::Duration;

use formats::corosync_conf::{ConfNode, CorosyncConf};
use formats::facts::ClusterConfig;
use formats::pmxcfs::certificate;
use formats::votequorum::{self, Options};
use host::Node;
use tools::{names, quorumtool};

const TOOL_TIMEOUT: Duration = Duration::from_secs(10);

/// The cluster as a decision needs it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Standing {
    /// Listed nodes.
    pub nodes: Vec<ConfNode>,
    /// Names of those that are online.
    pub online: BTreeSet<String>,
    /// Names of those that have never been members: their admission has not ended.
    pub pending: BTreeSet<String>,
    /// Whether there is quorum.
    pub is_quorate: bool,
    /// Whether a quorum device is configured.
    pub has_qdevice: bool,
    /// How corosync counts votes.
    pub options: Options,
    /// What stops PVE's own tools in corosync.conf.
    pub unread: Vec<String>,
}

impl Standing {
    /// A cluster with this configuration of which nobody is online.
    pub fn configured(conf: &CorosyncConf) -> Self {
        Self {
            nodes: conf.nodes(),
            has_qdevice: conf.has_qdevice(),
            options: conf.quorum_options(),
            unread: conf.unread().to_vec(),
            ..Self::default()
        }
    }

    /// As the facts of a member show it.
    pub fn shown(conf: &CorosyncConf, cluster: &ClusterConfig, is_quorate: bool) -> Self {
        let named = |is_it: &dyn Fn(&formats::facts::ClusterNode) -> bool| {
            cluster.nodes.iter().filter(|node| is_it(node)).map(|node| node.name.clone()).collect()
        };
        Self {
            online: named(&|node| node.online == Some(true)),
            pending: named(&|node| node.online != Some(true) && !node.has_certificate),
            is_quorate,
            ..Self::configured(conf)
        }
    }

    /// As corosync and pmxcfs of this node show it.
    pub fn of(node: &Node, conf: &CorosyncConf) -> anyhow::Result<Self> {
        let status = quorumtool::query(node, TOOL_TIMEOUT)?.unwrap_or_default();
        // Of two with one id, only this node can tell that it is the one.
        let own = names::own_name(node)?;
        let mut standing = Self { is_quorate: status.quorum.quorate, ..Self::configured(conf) };
        for listed in &standing.nodes {
            let name = &listed.name;
            if status.quorum.members.contains(&listed.nodeid) && (*name == own || !conf.shares_id(name)) {
                standing.online.insert(name.clone());
            } else if !node.exists(&certificate(name)) {
                standing.pending.insert(name.clone());
            }
        }
        Ok(standing)
    }

    /// As it is once those of these nodes that are listed have come up.
    pub fn once_joined(&self, names: &[String]) -> Self {
        let mut joined = self.clone();
        for name in names.iter().filter(|name| self.nodes.iter().any(|listed| listed.name == **name)) {
            joined.pending.remove(name);
            joined.online.insert(name.clone());
        }
        joined.is_quorate |= !names.is_empty() && joined.starts();
        joined
    }

    /// Those that are online.
    pub fn up(&self) -> Vec<&ConfNode> {
        self.nodes.iter().filter(|node| self.online.contains(&node.name)).collect()
    }

    /// Members that are off.
    pub fn absent(&self) -> Vec<String> {
        let names = self.nodes.iter().map(|node| &node.name);
        names.filter(|name| !self.online.contains(*name) && !self.pending.contains(*name)).cloned().collect()
    }

    /// Votes that are expected, and those that are online.
    pub fn votes(&self) -> (u32, u32) {
        (votequorum::votes(&self.nodes), votequorum::votes(self.up()))
    }

    /// Whether those that are online keep quorum when one of them goes.
    pub fn is_quorate_without(&self, name: &str) -> bool {
        let before = self.up();
        let left: Vec<&ConfNode> = before.iter().copied().filter(|node| node.name != name).collect();
        self.options.is_quorate(&self.nodes, &before, &left)
    }

    /// Whether quorum is lost when these nodes go, as those do whose joins are undone.
    pub fn hangs_on(&self, names: &[&str]) -> bool {
        let before = self.up();
        let left: Vec<&ConfNode> =
            before.iter().copied().filter(|node| !names.contains(&node.name.as_str())).collect();
        self.is_quorate && left.len() < before.len() && !self.options.is_quorate(&self.nodes, &before, &left)
    }

    /// Whether those that are online get quorum where there was none.
    pub fn starts(&self) -> bool {
        let up = self.up();
        self.options.is_quorate(&self.nodes, &up, &up)
            && (!self.options.wait_for_all || up.len() == self.nodes.len())
    }

    /// Whether this is a cluster of one: it loses quorum with its first admission until a new node is up, and admits all the same.
    pub fn is_alone(&self) -> bool {
        self.nodes.len() == 1
    }

    /// Votes that may be admitted together and come up later, while those that are online stay quorate. A majority is asked
    /// for whatever `two_node` and tie breakers would allow: the next failure would meet a cluster that hangs on them. A cluster of
    /// one takes two votes: whichever of them comes up brings quorum back.
    pub fn room(&self) -> i64 {
        if self.is_alone() { self.majority_room().max(2) } else { self.majority_room() }
    }

    /// Votes beside which those that are online have a majority.
    pub fn majority_room(&self) -> i64 {
        let (expected, online) = self.votes();
        2 * i64::from(online) - i64::from(expected) - 1
    }
}
