//! Combines the facts of all reachable nodes into one view of the cluster, on which the diagnoses are based.

use formation::conf_change::conf_guard;
use formats::corosync_conf::CorosyncConf;
use formats::facts::{ClusterConfig, ClusterState, NodeFacts};
use formats::inventory::DesiredNode;
use observe::membership_state::MembershipState;

/// The cluster as its reachable nodes report it.
pub(super) struct Cluster<'a> {
    /// All nodes in the inventory.
    pub(super) inventory: &'a [DesiredNode],
    /// The nodes that reported all of their facts.
    pub(super) all_facts: &'a [&'a NodeFacts],
    /// Those of the nodes that have a configuration of this cluster.
    pub(super) members: Vec<(&'a NodeFacts, &'a ClusterConfig)>,
    /// The member whose configuration is authoritative.
    pub(super) reference: &'a NodeFacts,
    /// The authoritative configuration.
    pub(super) conf: &'a ClusterConfig,
    /// The problems because of which `conf` must not be copied to a node.
    pub(super) defects: Vec<String>,
}

impl<'a> Cluster<'a> {
    /// Returns `None` if no node has a configuration of the cluster `name`.
    pub(super) fn find(
        name: &str,
        inventory: &'a [DesiredNode],
        all_facts: &'a [&'a NodeFacts],
    ) -> Option<Self> {
        let members = all_facts.iter().filter_map(|facts| Some((*facts, facts.cluster.as_ref()?)));
        let members: Vec<_> = members.filter(|(_, conf)| conf.name == name).collect();
        // Prefer a member with a majority, then one with a forced quorum, then the newest configuration, then a member
        // that has completed its join, and finally one whose corosync is running.
        let (reference, conf) = members.iter().copied().max_by_key(|(facts, conf)| {
            let quorum = (is_quorate(facts) && !is_forced(facts, &[]), is_quorate(facts));
            (quorum, conf.config_version, facts.fingerprint.is_some(), facts.quorum.is_some())
        })?;
        let defects =
            CorosyncConf::parse(&conf.text).map(|conf| conf_guard::defects(&conf)).unwrap_or_default();
        Some(Self { inventory, all_facts, members, reference, conf, defects })
    }

    /// Returns whether quorum was forced, and nodes that may still run corosync could have a quorum of their own.
    pub(super) fn is_forced(&self) -> bool {
        let left = self.all_facts.iter().filter(|facts| has_left(facts)).map(|facts| facts.node.clone());
        self.has_quorum() && is_forced(self.reference, &left.collect::<Vec<_>>())
    }

    /// Returns whether quorum depends on lowered expected votes, even if the missing nodes have left.
    pub(super) fn needs_lowered_votes(&self) -> bool {
        is_forced(self.reference, &[])
    }

    pub(super) fn has_quorum(&self) -> bool {
        is_quorate(self.reference)
    }

    /// Returns whether `conf` is certain to be the newest configuration.
    pub(super) fn is_certain(&self) -> bool {
        self.has_quorum() && !self.is_forced()
            || self.conf.nodes.iter().all(|conf_node| self.facts(&conf_node.name).is_some())
    }

    pub(super) fn facts(&self, name: &str) -> Option<&'a NodeFacts> {
        self.all_facts.iter().copied().find(|facts| facts.node == name)
    }

    /// Returns whether a node is in the corosync membership of the reference member.
    pub(super) fn is_online(&self, name: &str) -> bool {
        self.conf.node(name).is_some_and(|conf_node| online_ids(self.reference).contains(&conf_node.nodeid))
    }

    /// Returns whether a node is in the corosync membership of any member.
    pub(super) fn is_online_anywhere(&self, name: &str) -> bool {
        self.members
            .iter()
            .any(|(_, conf)| conf.node(name).is_some_and(|conf_node| conf_node.online == Some(true)))
    }

    /// Returns whether a node is connected to the quorate members, but its /etc/pve has an older corosync.conf.
    pub(super) fn has_outdated_pmxcfs(&self, name: &str) -> bool {
        let is_outdated = |(facts, conf): &(&NodeFacts, &ClusterConfig)| {
            facts.node == name && is_quorate(facts) && conf.config_version < self.conf.config_version
        };
        self.is_online(name) && self.members.iter().any(is_outdated)
    }

    /// Returns whether the cluster has quorum and keeps it without this node's vote.
    pub(super) fn is_quorate_without(&self, name: &str) -> bool {
        self.has_quorum()
            && CorosyncConf::parse(&self.conf.text).is_ok_and(|conf| {
                MembershipState::from_facts(&conf, self.conf, true).is_quorate_without(name)
            })
    }

    /// Returns an online member whose state is not known, because it did not respond or is not in the inventory.
    pub(super) fn uninspected_member(&self) -> Option<&'a str> {
        let mut names = self.conf.nodes.iter().map(|conf_node| conf_node.name.as_str());
        names.find(|name| self.is_online(name) && self.facts(name).is_none())
    }

    /// Returns a quorate member that would be fenced if it lost quorum.
    pub(super) fn member_with_active_ha(&self) -> Option<&'a NodeFacts> {
        self.members.iter().map(|(facts, _)| *facts).find(|facts| facts.ha.active && is_quorate(facts))
    }

    /// Joins the names of the configured nodes whose IDs are in `ids`.
    pub(super) fn partition_name(&self, ids: &[u32]) -> String {
        let selected = self.conf.nodes.iter().filter(|conf_node| ids.contains(&conf_node.nodeid));
        selected.map(|conf_node| conf_node.name.as_str()).collect::<Vec<_>>().join("+")
    }
}

pub(super) fn is_quorate(facts: &NodeFacts) -> bool {
    facts.state == ClusterState::Member
}

fn is_forced(facts: &NodeFacts, stopped: &[String]) -> bool {
    let conf = facts.cluster.as_ref().and_then(|conf| CorosyncConf::parse(&conf.text).ok());
    conf.zip(facts.quorum.as_ref())
        .is_some_and(|(conf, running)| observe::membership_state::is_quorum_forced(&conf, running, stopped))
}

/// Returns whether a node is verified to be outside every cluster.
pub(super) fn has_left(facts: &NodeFacts) -> bool {
    facts.cluster.is_none() && !is_active(facts, "corosync")
}

/// Returns the IDs of the nodes in this node's partition.
pub(super) fn online_ids(facts: &NodeFacts) -> &[u32] {
    facts.quorum.as_ref().map_or(&[], |quorum| &quorum.members)
}

pub(super) fn is_active(facts: &NodeFacts, unit: &str) -> bool {
    facts.services.get(unit).is_some_and(|service| service.is_active())
}

pub(super) fn is_masked(facts: &NodeFacts, unit: &str) -> bool {
    facts.services.get(unit).is_some_and(|service| service.enabled.starts_with("masked"))
}
