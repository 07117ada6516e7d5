//! Who has quorum, as corosync's votequorum counts it (votequorum(5), `exec/votequorum.c` of corosync 3.1). Pure: whoever asks
//! whether votes suffice, or which options of `quorum { }` go together, asks here.

use crate::corosync_conf::{ConfNode, CorosyncConf, Section};

/// `quorum { }` of corosync.conf, as far as it changes how votes are counted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// Of two nodes each has quorum alone.
    pub two_node: bool,
    /// Who has no quorum gets it when every node is there, or by a part that has it; follows `two_node` where nothing is said.
    pub wait_for_all: bool,
    /// With each node that is lost fewer votes are expected, ten seconds later.
    pub last_man_standing: bool,
    /// Of two halves the one with this node has quorum: `lowest`, `highest` or node ids (`auto_tie_breaker_node`).
    pub auto_tie_breaker: Option<String>,
    /// Nodes that are shut down are not expected.
    pub allow_downscale: bool,
    /// What a node expects that starts, in place of what the nodelist says.
    pub expected_votes: Option<u32>,
    /// A quorum device, and its votes where they are given.
    pub device: Option<Option<u32>>,
}

/// Options that corosync reads again when corosync.conf changes: they can go without a restart.
const READ_AGAIN: [&str; 2] = ["two_node", "expected_votes"];

/// Votes of nodes.
pub fn votes<'n>(nodes: impl IntoIterator<Item = &'n ConfNode>) -> u32 {
    nodes.into_iter().map(|node| node.votes).sum()
}

impl CorosyncConf {
    /// How votes are counted.
    pub fn quorum_options(&self) -> Options {
        self.quorum().map(Options::of).unwrap_or_default()
    }

    /// The quorum device's votes, 0 where none is configured.
    pub fn qdevice_votes(&self) -> u32 {
        self.quorum_options().device_votes(&self.nodes())
    }
}

impl Options {
    /// As the section has them.
    fn of(quorum: &Section) -> Self {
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

    /// Votes of the quorum device: where none are given, one less than there are nodes.
    pub fn device_votes(&self, nodes: &[ConfNode]) -> u32 {
        self.device.map_or(0, |given| given.unwrap_or_else(|| votes(nodes).saturating_sub(1)))
    }

    /// Votes that are expected once all nodes were there.
    pub fn expected(&self, nodes: &[ConfNode]) -> u32 {
        (votes(nodes) + self.device_votes(nodes)).max(self.expected_votes.unwrap_or(0))
    }

    /// Votes that so many nodes need which are left of these.
    pub fn quorum(&self, nodes: &[ConfNode], left: usize) -> u32 {
        // It looks at those it sees, however many are listed.
        if self.is_two_node() && left <= 2 { 1 } else { self.expected(nodes) / 2 + 1 }
    }

    /// Whether a part has quorum that was together with the nodes of `before`; the device votes for this part.
    pub fn is_quorate(&self, nodes: &[ConfNode], before: &[&ConfNode], part: &[&ConfNode]) -> bool {
        let (own, needed) = (votes(part.iter().copied()), self.quorum(nodes, part.len()));
        let is_half = own == self.expected(nodes) / 2 && before.len() - part.len() < needed as usize;
        own + self.device_votes(nodes) >= needed || (is_half && self.breaks_tie(nodes, before, part))
    }

    /// How many of the nodes that are up may fail at once, whichever they are, before the others lose quorum.
    pub fn tolerated_failures(&self, nodes: &[ConfNode], up: &[&ConfNode]) -> usize {
        let mut up = up.to_vec();
        // The heaviest first.
        up.sort_by_key(|node| std::cmp::Reverse(node.votes));
        let has_quorum = |failed: &usize| {
            let left = &up[*failed..];
            !left.is_empty()
                && votes(left.iter().copied()) + self.device_votes(nodes) >= self.quorum(nodes, left.len())
        };
        (1..=up.len()).take_while(has_quorum).count()
    }

    fn is_two_node(&self) -> bool {
        // With both corosync goes by the other.
        self.two_node && self.auto_tie_breaker.is_none()
    }

    fn breaks_tie(&self, nodes: &[ConfNode], before: &[&ConfNode], part: &[&ConfNode]) -> bool {
        // With an odd number corosync goes by it only where every start waits for all.
        let rule = self.auto_tie_breaker.as_deref().filter(|_| self.wait_for_all || votes(nodes) % 2 == 0);
        let ids = || before.iter().map(|node| node.nodeid);
        let decisive = match rule {
            None => None,
            Some("lowest") => ids().min(),
            Some("highest") => ids().max(),
            Some(list) => {
                list.split_whitespace().filter_map(|id| id.parse().ok()).find(|id| ids().any(|of| of == *id))
            }
        };
        decisive.is_some_and(|id| part.iter().any(|node| node.nodeid == id))
    }

    /// Whether nodes that start apart could each have quorum by the votes they are told to expect.
    fn expects_too_few(&self, nodes: &[ConfNode]) -> bool {
        self.expected_votes.is_some_and(|expected| nodes.len() > 2 && 2 * (expected / 2 + 1) <= votes(nodes))
    }

    /// Options that must go before the cluster has these nodes, and can without a restart of corosync.
    pub fn outgrown(&self, nodes: &[ConfNode]) -> Vec<&'static str> {
        let has_device = self.device.is_some();
        let is_out = [
            self.two_node && (nodes.len() > 2 || has_device),
            self.expects_too_few(nodes) || (has_device && self.expected_votes.is_some()),
        ];
        READ_AGAIN.into_iter().zip(is_out).filter(|(_, is_out)| *is_out).map(|(key, _)| key).collect()
    }

    /// These options without some of [`Options::outgrown`].
    pub fn without(&self, keys: &[&str]) -> Self {
        let is_out = |key: &str| keys.contains(&key);
        Self {
            two_node: self.two_node && !is_out("two_node"),
            expected_votes: self.expected_votes.filter(|_| !is_out("expected_votes")),
            ..self.clone()
        }
    }

    /// What is wrong with the options for these nodes: corosync would not start, or parts of the cluster would go on apart.
    pub fn faults(&self, nodes: &[ConfNode]) -> Vec<String> {
        const APART: &str = "parts of the cluster that don't see each other would each have quorum";
        const DEVICE: &str = "corosync does not start with it beside a quorum device";
        const UNGIVEN: &str =
            "corosync does not start without \"votes\" in \"device { }\", since not every node has one vote";
        let has_device = self.device.is_some();
        let expected = format!("expected_votes: {}", self.expected_votes.unwrap_or(0));
        let is_uneven = nodes.iter().any(|node| node.votes != 1);
        let is_odd = votes(nodes) % 2 == 1;
        let is_ambiguous =
            self.auto_tie_breaker.is_some() && self.last_man_standing && is_odd && !self.wait_for_all;
        let found = [
            (self.is_two_node() && nodes.len() > 2, "two_node: 1", APART),
            (self.expects_too_few(nodes), expected.as_str(), APART),
            (has_device && self.two_node, "two_node: 1", DEVICE),
            (has_device && self.last_man_standing, "last_man_standing: 1", DEVICE),
            (has_device && self.auto_tie_breaker.is_some(), "auto_tie_breaker: 1", DEVICE),
            (has_device && self.allow_downscale, "allow_downscale: 1", DEVICE),
            (has_device && self.expected_votes.is_some(), expected.as_str(), DEVICE),
            (
                is_ambiguous,
                "last_man_standing: 1",
                "corosync does not start with it and auto_tie_breaker, but with wait_for_all, where the votes are odd",
            ),
        ];
        let count = nodes.len();
        let mut faults = Vec::new();
        for (_, line, why) in found.into_iter().filter(|(is_so, ..)| *is_so) {
            faults.push(format!("quorum has \"{line}\" with {count} nodes: {why}: take that line out"));
        }
        if self.device == Some(None) && is_uneven {
            faults.push(UNGIVEN.to_owned());
        }
        faults
    }
}

#[cfg(test)]
mod tests;
