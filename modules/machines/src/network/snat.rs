//! Keeps the source NAT of SDN subnets working when the node's outgoing address or interface changes.
//!
//! Proxmox VE writes both into the `post-up` lines of its generated interfaces, as they are before the reload
//! (pve-network `Zones/SimplePlugin.pm`). ifupdown2 runs these lines at every reload, but never their `post-down`
//! counterparts. An outdated rule would therefore stay in front of the right one.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, ensure};
use formats::text::replace_lines;
use host::{Cmd, Node, RunError};
use serde::{Deserialize, Serialize};
use tools::links;
use tools::sdn::GENERATED;

const TIMEOUT: Duration = Duration::from_secs(20);
/// The IPv4 and IPv6 address to which Proxmox VE looks up the outgoing route. Nothing is sent to them.
const OUTSIDE: [&str; 2] = ["8.8.8.8", "2001:4860:4860::8888"];

/// The rule of one subnet. This is part of a stored format.
#[derive(Clone, Debug, Deserialize, Serialize, PartialEq, Eq)]
pub struct Rule {
    /// The guests' subnet.
    pub subnet: String,
    /// The outgoing interface.
    pub interface: String,
    /// The node's address that replaces those of the guests.
    pub source: IpAddr,
}

impl Rule {
    /// Parses a `post-up` or `post-down` line of the generated interfaces.
    pub fn parse(line: &str) -> Option<Self> {
        Self::parse_arguments(line.split_once(" nat ")?.1)
    }

    /// Parses a rule as iptables-save prints it.
    pub(super) fn parse_arguments(text: &str) -> Option<Self> {
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            [_, "POSTROUTING", "-s", subnet, "-o", interface, "-j", "SNAT", "--to-source", source] => {
                let subnet = subnet.trim_matches('\'').to_owned();
                Some(Self { subnet, interface: interface.to_owned(), source: source.parse().ok()? })
            }
            _ => None,
        }
    }

    fn outgoing_part(&self) -> String {
        format!("-o {} -j SNAT --to-source {}", self.interface, self.source)
    }

    fn command(&self, action: &str) -> Cmd {
        let (program, outgoing) =
            (if self.source.is_ipv6() { "ip6tables" } else { "iptables" }, self.outgoing_part());
        let args = ["-w", "-t", "nat", action, "POSTROUTING", "-s", &self.subnet];
        Cmd::new(program, args.into_iter().chain(outgoing.split(' ')), TIMEOUT)
    }

    fn is_loaded(&self, node: &Node) -> anyhow::Result<bool> {
        let output = node.run(&self.command("-C"))?;
        ensure!(matches!(output.code, Some(0 | 1)), "cannot read the NAT rules: {}", output.tail());
        Ok(output.is_success())
    }
}

/// Returns the rules in this node's generated interfaces.
pub fn rules(node: &Node) -> anyhow::Result<Vec<Rule>> {
    let mut rules: Vec<_> =
        node.read(GENERATED)?.unwrap_or_default().lines().filter_map(Rule::parse).collect();
    rules.dedup();
    Ok(rules)
}

/// Returns the generated interfaces with the given rules in place of those for the same subnets.
pub fn with_rules(generated: &str, rules: &[Rule]) -> String {
    replace_lines(generated, |line| {
        let old = Rule::parse(line)?;
        let new = rules.iter().find(|rule| rule.subnet == old.subnet)?;
        Some(line.replace(&old.outgoing_part(), &new.outgoing_part()))
    })
}

/// Makes the rules follow the current default route. `previous` are the rules before the reload.
pub(super) fn follow_route(node: &Node, previous: &[Rule]) -> anyhow::Result<()> {
    let generated = rules(node)?;
    let follow = |rule: &Rule| {
        let route = links::source_towards(node, OUTSIDE[usize::from(rule.source.is_ipv6())].parse()?);
        let (interface, source) = route
            .with_context(|| format!("the SNAT of the SDN subnet {} needs a default route", rule.subnet))?;
        anyhow::Ok(Rule { interface, source, subnet: rule.subnet.clone() })
    };
    let wanted: Vec<Rule> = generated.iter().map(follow).collect::<anyhow::Result<_>>()?;
    // The file comes first, because it tells a rollback which rules to remove.
    write(node, &wanted)?;
    load(node, &[previous, &generated].concat(), &wanted)
}

/// Restores the rules from before a change.
pub(super) fn restore(node: &Node, previous: &[Rule]) -> anyhow::Result<()> {
    load(node, &rules(node)?, previous)?;
    write(node, previous)
}

fn write(node: &Node, rules: &[Rule]) -> anyhow::Result<()> {
    let text = node.read(GENERATED)?.unwrap_or_default();
    let edited = with_rules(&text, rules);
    if edited == text { Ok(()) } else { node.rewrite(GENERATED, edited.as_bytes()).map(drop) }
}

/// Replaces all copies of each of the `old` rules that differs from the `wanted` one for its subnet.
fn load(node: &Node, old: &[Rule], wanted: &[Rule]) -> anyhow::Result<()> {
    for old in old {
        let Some(new) = wanted.iter().find(|new| new.subnet == old.subnet && *new != old) else { continue };
        if !new.is_loaded(node)? {
            node.run_ok(&new.command("-A"))?;
        }
        while old.is_loaded(node)? {
            node.run_ok(&old.command("-D"))?;
        }
        if new.source != old.source {
            forget_connections(node, old.source)?;
        }
    }
    Ok(())
}

/// Removes the translations to an address. The kernel would keep using each of them for as long as the guest sends packets.
fn forget_connections(node: &Node, source: IpAddr) -> anyhow::Result<()> {
    let output = match node.run(&Cmd::new(
        "conntrack",
        ["-D", "--src-nat", "--reply-dst", &source.to_string()],
        TIMEOUT,
    )) {
        // Only Proxmox VE 9 always has this program. Without it, the plan does not remove the address.
        Err(RunError::NotFound { .. }) => return Ok(()),
        output => output?,
    };
    // The exit code is also 1 if there was nothing to remove.
    ensure!(
        output.is_success() || output.stderr.contains(" 0 flow entries"),
        "cannot remove the connections that use {source}: {}",
        output.tail()
    );
    Ok(())
}
