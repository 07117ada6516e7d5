//! Calculates quorum the way corosync's votequorum does (votequorum(5), `exec/votequorum.c` in corosync 3.1). All other
//! code relies on this module to determine whether there are enough votes and which options in `quorum { }` are
//! compatible.

use crate::corosync_conf::{ConfNode, CorosyncConf, Section};
use crate::facts::Quorum;

/// The options in the `quorum { }` section of corosync.conf that affect how votes are counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// Whether either node of a two-node cluster has quorum on its own.
    pub two_node: bool,
    /// Whether a node without quorum only gains it once all nodes are present, or by joining a quorate partition. It
    /// defaults to the value of `two_node`.
    pub wait_for_all: bool,
    /// Whether the expected votes are lowered ten seconds after a node is lost.
    pub last_man_standing: bool,
    /// Selects the node whose half of the cluster keeps quorum in an even split: `lowest`, `highest` or a list of node
    /// IDs (`auto_tie_breaker_node`).
    pub auto_tie_breaker: Option<String>,
    /// Whether nodes that are shut down are removed from the expected votes.
    pub allow_downscale: bool,
    /// The votes that a starting node expects, overriding the total of the node list.
    pub expected_votes: Option<u32>,
    /// `Some` if a quorum device is configured, containing its votes if they are specified.
    pub device: Option<Option<u32>>,
}

/// The options that corosync reloads when corosync.conf changes, so that they can be removed without a restart.
const RELOADABLE_OPTIONS: [&str; 2] = ["two_node", "expected_votes"];

/// Returns the total votes of the given nodes.
pub fn votes<'n>(nodes: impl IntoIterator<Item = &'n ConfNode>) -> u32 {
    nodes.into_iter().map(|node| node.votes).sum()
}

impl CorosyncConf {
    /// Returns the options that affect how votes are counted.
    pub fn quorum_options(&self) -> Options {
        self.quorum().map(Options::from_section).unwrap_or_default()
    }

    /// Returns the votes of the quorum device, or 0 if none is configured.
    pub fn qdevice_votes(&self) -> u32 {
        self.quorum_options().device_votes(&self.nodes())
    }
}

impl Options {
    /// Reads the options from the `quorum` section.
    fn from_section(quorum: &Section) -> Self {
        let number = |key: &str| quorum.value(key).and_then(|value| value.parse::<u32>().ok());
        let is_on = |key: &str| number(key).is_some_and(|value| value != 0);
        let tie_breaker = || quorum.value("auto_tie_breaker_node").unwrap_or("lowest").to_owned();
        let device = quorum.section("device").filter(|device| device.value("model").is_some());
        let two_node = is_on("two_node");
        Self {
            two_node,
            wait_for_all: number("wait_for_all").map_or(two_node, |value| value != 0),
            last_man_standing: is_on("last_man_standing"),
            auto_tie_breaker: is_on("auto_tie_breaker").then(tie_breaker),
            allow_downscale: is_on("allow_downscale"),
            expected_votes: number("expected_votes").filter(|votes| *votes > 0),
            device: device.map(|device| device.value("votes").and_then(|votes| votes.parse().ok())),
        }
    }

    /// Returns the votes of the quorum device. They default to one less than the number of nodes.
    pub fn device_votes(&self, nodes: &[ConfNode]) -> u32 {
        self.device.map_or(0, |configured| configured.unwrap_or_else(|| votes(nodes).saturating_sub(1)))
    }

    /// Returns the expected votes once all nodes have been present.
    pub fn expected(&self, nodes: &[ConfNode]) -> u32 {
        (votes(nodes) + self.device_votes(nodes)).max(self.expected_votes.unwrap_or(0))
    }

    /// Returns the votes required for quorum when `remaining` of the nodes are still present.
    pub fn quorum(&self, nodes: &[ConfNode], remaining: usize) -> u32 {
        // corosync considers the nodes that it currently sees, regardless of how many are configured.
        if self.is_two_node() && remaining <= 2 { 1 } else { self.expected(nodes) / 2 + 1 }
    }

    /// Returns whether `partition` has quorum after splitting off from the membership `before`. The quorum device is
    /// assumed to vote for this partition.
    pub fn is_quorate(&self, nodes: &[ConfNode], before: &[&ConfNode], partition: &[&ConfNode]) -> bool {
        let (partition_votes, needed) =
            (votes(partition.iter().copied()), self.quorum(nodes, partition.len()));
        let is_half =
            partition_votes == self.expected(nodes) / 2 && before.len() - partition.len() < needed as usize;
        partition_votes + self.device_votes(nodes) >= needed
            || (is_half && self.breaks_tie(nodes, before, partition))
    }

    /// Returns whether corosync requires fewer votes for quorum than these options and nodes do, as it does after
    /// `pvecm expected`. This lasts until the missing nodes return or corosync reloads its configuration.
    pub fn is_lowered(&self, nodes: &[ConfNode], running: &Quorum) -> bool {
        let needed = self.quorum(nodes, running.members.len());
        // `last_man_standing` lowers the expected votes safely, but only a tie-breaker takes it down to a single vote.
        let is_automatic = self.last_man_standing && (running.quorum > 1 || self.auto_tie_breaker.is_some());
        running.expected_votes < self.expected(nodes) && running.quorum < needed && !is_automatic
    }

    /// Returns whether a partition has quorum only because its expected votes were lowered. The missing nodes may then
    /// have a quorum of their own. `nodes` must be the node list that corosync has loaded.
    pub fn is_forced(&self, nodes: &[ConfNode], running: &Quorum) -> bool {
        running.quorate
            && self.is_lowered(nodes, running)
            && running.total_votes < self.quorum(nodes, running.members.len())
    }

    /// Returns how many of the online nodes can fail simultaneously, in the worst case, without the rest losing quorum.
    pub fn tolerated_failures(&self, nodes: &[ConfNode], online: &[&ConfNode]) -> usize {
        let mut online = online.to_vec();
        // The worst case is that the nodes with the most votes fail first.
        online.sort_by_key(|node| std::cmp::Reverse(node.votes));
        let has_quorum = |failed: &usize| {
            let remaining = &online[*failed..];
            !remaining.is_empty()
                && votes(remaining.iter().copied()) + self.device_votes(nodes)
                    >= self.quorum(nodes, remaining.len())
        };
        (1..=online.len()).take_while(has_quorum).count()
    }

    fn is_two_node(&self) -> bool {
        // If both options are set, corosync uses `auto_tie_breaker`.
        self.two_node && self.auto_tie_breaker.is_none()
    }

    fn breaks_tie(&self, nodes: &[ConfNode], before: &[&ConfNode], partition: &[&ConfNode]) -> bool {
        // With an odd number of votes, corosync only applies the tie-breaker if `wait_for_all` is set.
        let rule = self.auto_tie_breaker.as_deref().filter(|_| self.wait_for_all || votes(nodes) % 2 == 0);
        let ids = || before.iter().map(|node| node.nodeid);
        let decisive = match rule {
            None => None,
            Some("lowest") => ids().min(),
            Some("highest") => ids().max(),
            Some(list) => list
                .split_whitespace()
                .filter_map(|id| id.parse().ok())
                .find(|id| ids().any(|candidate| candidate == *id)),
        };
        decisive.is_some_and(|id| partition.iter().any(|node| node.nodeid == id))
    }

    /// Returns whether `expected_votes` is so low that partitions that start separately could each have quorum.
    fn expects_too_few(&self, nodes: &[ConfNode]) -> bool {
        self.expected_votes.is_some_and(|expected| nodes.len() > 2 && 2 * (expected / 2 + 1) <= votes(nodes))
    }

    /// Returns the options that are incompatible with this node list and can be removed without restarting corosync.
    pub fn incompatible_options(&self, nodes: &[ConfNode]) -> Vec<&'static str> {
        let has_device = self.device.is_some();
        let is_removed = [
            self.two_node && (nodes.len() > 2 || has_device),
            self.expects_too_few(nodes) || (has_device && self.expected_votes.is_some()),
        ];
        RELOADABLE_OPTIONS
            .into_iter()
            .zip(is_removed)
            .filter(|(_, is_removed)| *is_removed)
            .map(|(key, _)| key)
            .collect()
    }

    /// Returns a copy without the given keys, which come from [`Options::incompatible_options`].
    pub fn without(&self, keys: &[&str]) -> Self {
        let is_removed = |key: &str| keys.contains(&key);
        Self {
            two_node: self.two_node && !is_removed("two_node"),
            expected_votes: self.expected_votes.filter(|_| !is_removed("expected_votes")),
            ..self.clone()
        }
    }

    /// Returns the problems with these options for the given nodes: either corosync would not start, or the cluster
    /// could split into several quorate partitions.
    pub fn problems(&self, nodes: &[ConfNode]) -> Vec<String> {
        const SPLIT_BRAIN: &str = "partitions that cannot reach each other would each have quorum";
        const DEVICE_CONFLICT: &str = "corosync does not start if this is combined with a quorum device";
        const DEVICE_VOTES_MISSING: &str = "corosync does not start without \"votes\" in \"device { }\", because not every node has exactly one \
             vote";
        let has_device = self.device.is_some();
        let expected = format!("expected_votes: {}", self.expected_votes.unwrap_or(0));
        let has_weighted_votes = nodes.iter().any(|node| node.votes != 1);
        let is_odd = votes(nodes) % 2 == 1;
        let is_ambiguous =
            self.auto_tie_breaker.is_some() && self.last_man_standing && is_odd && !self.wait_for_all;
        let rules = [
            (self.is_two_node() && nodes.len() > 2, "two_node: 1", SPLIT_BRAIN),
            (self.expects_too_few(nodes), expected.as_str(), SPLIT_BRAIN),
            (has_device && self.two_node, "two_node: 1", DEVICE_CONFLICT),
            (has_device && self.last_man_standing, "last_man_standing: 1", DEVICE_CONFLICT),
            (has_device && self.auto_tie_breaker.is_some(), "auto_tie_breaker: 1", DEVICE_CONFLICT),
            (has_device && self.allow_downscale, "allow_downscale: 1", DEVICE_CONFLICT),
            (has_device && self.expected_votes.is_some(), expected.as_str(), DEVICE_CONFLICT),
            (
                is_ambiguous,
                "last_man_standing: 1",
                "with an odd number of votes, corosync does not start if this is combined with auto_tie_breaker, \
                 unless wait_for_all is set",
            ),
        ];
        let count = nodes.len();
        let mut problems = Vec::new();
        for (_, line, reason) in rules.into_iter().filter(|(applies, ..)| *applies) {
            problems.push(format!(
                "the quorum section has \"{line}\" with {count} nodes: {reason}: remove that line"
            ));
        }
        if self.device == Some(None) && has_weighted_votes {
            problems.push(DEVICE_VOTES_MISSING.to_owned());
        }
        problems
    }
}

#[cfg(test)]
mod tests;
