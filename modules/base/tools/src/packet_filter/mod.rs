//! Predicts whether the node's packet filter accepts a packet, from the output of `iptables-save` and `nft --json list
//! ruleset`. Only conditions on protocol, port, source, source set, interface and connection state are modelled. A rule
//! with any other condition may or may not match, and an outcome that depends on it is reported as unknown.

mod ipset;
mod iptables;
mod nft;

use std::net::IpAddr;
use std::time::Duration;

use formats::network::Network;
use host::{Cmd, Node, RunError};

/// An incoming packet that opens a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Packet {
    /// The protocol: `tcp` or `udp`.
    pub protocol: &'static str,
    /// The destination port.
    pub port: u16,
    /// The source address.
    pub source: IpAddr,
    /// The interface on which the packet arrives, if known.
    pub interface: Option<String>,
}

/// The filter's decision about a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Decision {
    /// The packet is accepted.
    Accepted,
    /// The packet is dropped or rejected.
    Dropped,
    /// The decision depends on a condition that is not modelled.
    Unknown,
}

/// A condition of a rule.
#[derive(Clone, Debug, PartialEq)]
enum Condition {
    Protocol(String),
    Ports(Vec<(u16, u16)>),
    Sources(Vec<Network>),
    Interface(String),
    /// A condition on the connection state: `true` if it matches new connections, `false` if it matches only others.
    NewConnection(bool),
    /// The negation of a condition.
    Not(Box<Condition>),
    Unknown,
}

/// What a rule does with a packet that it matches.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Verdict {
    Accept,
    Drop,
    Jump(String),
    Goto(String),
    Return,
    Continue,
}

#[derive(Clone, Debug, PartialEq)]
struct Rule {
    conditions: Vec<Condition>,
    verdict: Verdict,
}

/// A table with its chains by name, and the entry chains for incoming packets with their policies.
#[derive(Clone, Debug, Default, PartialEq)]
struct Table {
    is_ipv4: bool,
    is_ipv6: bool,
    chains: Vec<(String, Vec<Rule>)>,
    entry_chains: Vec<(String, Decision)>,
}

/// All rules that apply to incoming packets on this node.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Filter {
    tables: Vec<Table>,
}

impl Filter {
    /// Reads this node's rules. Returns `None` if neither iptables nor nft is installed.
    pub fn read(node: &Node, timeout: Duration) -> anyhow::Result<Option<Self>> {
        let run_tool = |program: &str, args: &[&str]| -> anyhow::Result<Option<String>> {
            match node.run(&Cmd::new(program, args.iter().copied(), timeout)) {
                Ok(output) if output.is_success() => Ok(Some(output.stdout)),
                Ok(output) => anyhow::bail!("{program:?} failed: {}", output.tail()),
                Err(RunError::NotFound { .. }) => Ok(None),
                Err(error) => Err(error.into()),
            }
        };
        let mut filter = Self::default();
        let mut has_tool = false;
        // nft also lists the tables that iptables stores in nftables, but without the iptables-specific matches. Those
        // duplicates are skipped.
        let mut iptables_tables = Vec::new();
        let mut sets = None;
        for (program, is_ipv4) in [("iptables-save", true), ("ip6tables-save", false)] {
            if let Some(text) = run_tool(program, &["-t", "filter"])? {
                if text.lines().next().is_some_and(|first_line| first_line.contains("(nf_tables)")) {
                    iptables_tables.push(if is_ipv4 { "ip filter" } else { "ip6 filter" });
                }
                if sets.is_none() && text.contains(" --match-set ") {
                    sets = Some(
                        run_tool("ipset", &["save"])?.map(|text| ipset::parse(&text)).unwrap_or_default(),
                    );
                }
                let no_sets = ipset::Sets::new();
                filter.tables.push(iptables::parse(&text, is_ipv4, sets.as_ref().unwrap_or(&no_sets)));
                has_tool = true;
            }
        }
        if let Some(text) = run_tool("nft", &["--json", "list", "ruleset"])? {
            let native_tables = nft::parse(&text)?
                .into_iter()
                .filter(|(table_name, _)| !iptables_tables.contains(&table_name.as_str()));
            filter.tables.extend(native_tables.map(|(_, table)| table));
            has_tool = true;
        }
        Ok(has_tool.then_some(filter))
    }

    /// Returns a copy of the filter in which the given chain has no rules.
    #[must_use]
    pub fn without_chain(&self, name: &str) -> Self {
        let mut filter = self.clone();
        let chains = filter.tables.iter_mut().flat_map(|table| &mut table.chains);
        chains.filter(|(chain_name, _)| chain_name == name).for_each(|(_, rules)| rules.clear());
        filter
    }

    /// Whether any table has a chain with this name.
    pub fn has_chain(&self, name: &str) -> bool {
        self.tables.iter().any(|table| table.chains.iter().any(|(chain_name, _)| chain_name == name))
    }

    /// Evaluates a packet. It is accepted only if every table accepts it.
    pub fn evaluate(&self, packet: &Packet) -> Decision {
        let mut decision = Decision::Accepted;
        let applies = |table: &&Table| match packet.source {
            IpAddr::V4(_) => table.is_ipv4,
            IpAddr::V6(_) => table.is_ipv6,
        };
        for table in self.tables.iter().filter(applies) {
            for (chain, policy) in &table.entry_chains {
                match table.walk(chain, packet, 0).unwrap_or(*policy) {
                    Decision::Dropped => return Decision::Dropped,
                    Decision::Unknown => decision = Decision::Unknown,
                    Decision::Accepted => {}
                }
            }
        }
        decision
    }
}

impl Table {
    /// Returns the rules of a chain, creating the chain if it does not exist.
    fn chain(&mut self, name: &str) -> &mut Vec<Rule> {
        let index = self.chains.iter().position(|(chain_name, _)| chain_name == name).unwrap_or_else(|| {
            self.chains.push((name.to_owned(), Vec::new()));
            self.chains.len() - 1
        });
        &mut self.chains[index].1
    }

    /// Evaluates a packet against a chain. Returns `None` if it reaches the end of the chain or a return rule.
    fn walk(&self, chain: &str, packet: &Packet, depth: usize) -> Option<Decision> {
        let (mut may_accept, mut may_drop) = (false, false);
        let with_uncertainty = |outcome: Option<Decision>, may_accept: bool, may_drop: bool| match outcome {
            Some(Decision::Dropped) if may_accept => Some(Decision::Unknown),
            Some(Decision::Accepted) if may_drop => Some(Decision::Unknown),
            None if may_accept || may_drop => Some(Decision::Unknown),
            other => other,
        };
        // Chains cannot form loops, but the depth is limited as a precaution.
        if depth > 16 {
            return Some(Decision::Unknown);
        }
        let rules = self.chains.iter().find(|(name, _)| name == chain).map(|(_, rules)| rules);
        for rule in rules.into_iter().flatten() {
            let is_match = rule.matches(packet);
            if is_match == Some(false) {
                continue;
            }
            let outcome = match &rule.verdict {
                Verdict::Continue => continue,
                Verdict::Accept => Some(Decision::Accepted),
                Verdict::Drop => Some(Decision::Dropped),
                Verdict::Jump(target) => match self.walk(target, packet, depth + 1) {
                    None => continue,
                    outcome => outcome,
                },
                Verdict::Goto(target) => self.walk(target, packet, depth + 1),
                Verdict::Return => None,
            };
            match (is_match, outcome) {
                (Some(_), outcome) => return with_uncertainty(outcome, may_accept, may_drop),
                (None, Some(Decision::Accepted)) => may_accept = true,
                (None, Some(Decision::Dropped)) => may_drop = true,
                (None, _) => (may_accept, may_drop) = (true, true),
            }
        }
        // If an earlier rule may have matched, the result is unknown and the caller's policy cannot decide it.
        with_uncertainty(None, may_accept, may_drop)
    }
}

impl Rule {
    /// Whether the rule matches the packet; `None` if that cannot be determined.
    fn matches(&self, packet: &Packet) -> Option<bool> {
        let results: Vec<Option<bool>> =
            self.conditions.iter().map(|condition| condition.holds(packet)).collect();
        if results.contains(&Some(false)) {
            return Some(false);
        }
        if results.contains(&None) { None } else { Some(true) }
    }
}

impl Condition {
    fn holds(&self, packet: &Packet) -> Option<bool> {
        match self {
            Condition::Protocol(protocol) => {
                Some(protocol == packet.protocol || (protocol == "all" || protocol == "0"))
            }
            Condition::Ports(ranges) => {
                Some(ranges.iter().any(|(first, last)| (*first..=*last).contains(&packet.port)))
            }
            Condition::Sources(networks) => {
                let source = packet.source.to_string();
                Some(networks.iter().any(|network| network.contains(&source)))
            }
            Condition::Interface(pattern) => {
                let name = packet.interface.as_deref()?;
                Some(match pattern.strip_suffix(['+', '*']) {
                    Some(prefix) => name.starts_with(prefix),
                    None => name == pattern,
                })
            }
            Condition::NewConnection(is_new) => Some(*is_new),
            Condition::Not(inner) => inner.holds(packet).map(|holds| !holds),
            Condition::Unknown => None,
        }
    }
}

/// Parses a network. A single address is treated as a network of one host.
pub fn parse_network(text: &str) -> Option<Network> {
    if text.contains('/') {
        return text.parse().ok();
    }
    let length = if text.contains(':') { 128 } else { 32 };
    Network::containing(text, length)
}

#[cfg(test)]
mod tests;
