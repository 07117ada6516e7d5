//! The ports that the nodes of a cluster need of each other: open for the group's addresses, and for who got in before and
//! would not any more (`others.rs`). A chain that takes the place of another one is on trial (`trial.rs`).
//!
//! Where pve-firewall filters this node, the ports are rules of its own configuration (`cluster_fw.rs`) and no chain of
//! ours is there. Elsewhere a unit loads them into the chain SDDC-PVE at every boot (`chain.rs`).
//!
//! Whose rules decide. A rule of the administrator that drops one address is about that node, so it stands: our rules
//! come behind it. A rule that drops a port, a network or everything is about the rest of the world, of which the
//! group's nodes are the exception that a cluster can't do without: our chain comes before it, since a chain behind it
//! would cut existing clusters off. In pve-firewall's configuration all rules of the administrator come before ours,
//! which only precede its policy; pve-firewall's own rules for corosync and `management` stand there too. On a node that
//! drops nothing the chain opens nothing, and keeps the cluster whole on the day that somebody closes the rest.

mod chain;
mod cluster_fw;
mod others;
mod rule;
pub mod trial;

use std::time::Duration;

use host::{Cmd, Deadline, FileMode, Node, Progress, RunError};
use operation::cluster_lock::ClusterLock;
use tools::pve_firewall::{self, LOADED_WITHIN};
use tools::services::{self, systemctl};

use self::rule::Rule;
use super::Change;

/// Loads the chain; its name is that of every release.
pub const UNIT: &str = "sddc-pve-firewall.service";
/// Where the unit is.
const UNIT_FILE: &str = "/etc/systemd/system/sddc-pve-firewall.service";
const ENABLED: &str = "/etc/systemd/system/multi-user.target.wants/sddc-pve-firewall.service";
const IPV4: &str = "iptables";
const IPV6: &str = "ip6tables";
/// How long systemctl and iptables may take: the unit itself gives up after 40 s, and then systemctl names it.
const ANSWERS_WITHIN: Duration = Duration::from_secs(50);

/// Whether pve-firewall filters this node and has our rules.
pub fn is_handed_over(node: &Node) -> anyhow::Result<bool> {
    Ok(pve_firewall::is_on(node)? && cluster_fw::has_own(&node.read(pve_firewall::PATH)?.unwrap_or_default()))
}

/// Whether the unit opens a port to everybody, as that of an earlier release does.
pub fn is_open_to_all(node: &Node) -> anyhow::Result<bool> {
    Ok(chain::is_open_to_all(&node.read(UNIT_FILE)?.unwrap_or_default()))
}

/// What is to be open, as the role's variables have it: single ports or FIRST:LAST.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ports {
    /// TCP, for the nodes' addresses.
    pub tcp: Vec<String>,
    /// UDP, for the nodes' addresses.
    pub udp: Vec<String>,
    /// UDP, for the nodes' addresses and the networks of the links.
    pub corosync: Vec<String>,
}

/// What has to be done so that the ports are open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Opening {
    /// The files that it writes; one whose new text is empty is removed.
    pub changes: Vec<Change>,
    rules: Vec<Rule>,
    way: Way,
    is_loaded: bool,
    is_stuck: bool,
    /// `cluster.fw` needs a change, and is read-only until the node has quorum.
    pub is_postponed: bool,
}

/// Who filters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    PveFirewall,
    Chain,
}

/// Looks; writes nothing. `sources`: addresses, names and networks of the group's nodes. Who is in a network may speak
/// corosync only, since others than nodes may be there too.
pub fn look(node: &Node, ports: &Ports, sources: &[String], timeout: Duration) -> anyhow::Result<Opening> {
    let group = rule::sources(node, sources, timeout)?;
    let way = if pve_firewall::is_on(node)? { Way::PveFirewall } else { Way::Chain };
    let unit = node.read(UNIT_FILE)?.unwrap_or_default();
    let others = others::look(node, ports, &group, &unit, way == Way::PveFirewall, timeout)?;
    let rules = [rule::all(ports, &group)?, rule::beside(ports, &others)?].concat();
    let program = programs(&rules).next().unwrap_or(IPV4);
    let is_stuck = chain::may_hang(&unit) && is_starting(node, timeout)?;
    let live = if is_stuck { Live::unknown(program) } else { Live::read(node, program, timeout)? };
    let mut changes = Vec::new();
    let mut change = |path: &str, before: String, after: String| {
        if before != after {
            changes.push(Change { path: path.to_owned(), before, after });
        }
    };
    let is_loaded = match way {
        Way::PveFirewall => {
            let before = node.read(pve_firewall::PATH)?.unwrap_or_default();
            let after = cluster_fw::with(&before, &rules);
            let is_loaded = cluster_fw::is_loaded(&live, &after, &rules);
            change(pve_firewall::PATH, before, after);
            change(UNIT_FILE, unit, String::new());
            is_loaded && !chain::is_there(&live)
        }
        Way::Chain => {
            change(UNIT_FILE, unit, chain::unit(&rules, &others.controllers));
            chain::is_loaded(&live, &rules) && node.exists(ENABLED)
        }
    };
    // Nodes that join to bring quorum back get through meanwhile: pve-firewall allows corosync between the listed nodes by itself.
    let is_postponed = changes.iter().any(|change| change.path == pve_firewall::PATH)
        && node.exists(formats::corosync_conf::SHARED_CONF)
        && tools::pmxcfs::members_if_mounted(node)?
            .is_some_and(|members| members.is_quorate() == Some(false));
    if is_postponed {
        return Ok(Opening { changes: Vec::new(), rules, way, is_loaded: true, is_stuck, is_postponed });
    }
    Ok(Opening { changes, rules, way, is_loaded, is_stuck, is_postponed })
}

impl Opening {
    /// Whether there is anything to do.
    pub fn is_needed(&self) -> bool {
        !self.changes.is_empty() || !self.is_loaded
    }

    /// Does it, and returns when the ports are open.
    pub fn apply(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        if !self.is_needed() {
            return Ok(());
        }
        let timeout = timeout.min(ANSWERS_WITHIN);
        if self.is_stuck {
            // Its processes hold the lock of iptables.
            systemctl(node, &["stop", UNIT], timeout)?;
        }
        match self.way {
            Way::PveFirewall => self.hand_to_pve_firewall(node, timeout),
            Way::Chain => self.load_chain(node, timeout),
        }
    }

    /// Puts a chain on trial that takes the place of another, before it is applied. What comes new lets in only, and shuts
    /// nobody out.
    pub fn begin_trial(&self, node: &Node) -> anyhow::Result<()> {
        match self.unit().filter(|change| !change.before.is_empty()) {
            Some(change) => trial::begin(node, &change.before),
            None => Ok(()),
        }
    }

    fn unit(&self) -> Option<&Change> {
        self.changes.iter().find(|change| change.path == UNIT_FILE)
    }

    fn load_chain(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        if let Some(change) = self.unit() {
            node.write(UNIT_FILE, change.after.as_bytes(), FileMode::Public)?;
        }
        // This also makes systemd read the unit again (systemctl(1)).
        systemctl(node, &["enable", UNIT], timeout)?;
        // A reload replaces the rules at once; a restart would leave corosync without them for a moment.
        systemctl(node, &["reload-or-restart", UNIT], timeout)
    }

    /// Our chain goes last: without it and before pve-firewall has the rules, corosync's packets would be dropped.
    fn hand_to_pve_firewall(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        let deadline = Deadline::after(node, LOADED_WITHIN);
        if self.changes.iter().any(|change| change.path == pve_firewall::PATH) {
            let _lock = ClusterLock::take(node, pve_firewall::LOCK, deadline)?;
            // Another member may have written.
            pve_firewall::edit(node, |text| cluster_fw::with(text, &self.rules))?;
        }
        let written = node.read(pve_firewall::PATH)?.unwrap_or_default();
        let what = "pve-firewall to load the rules of /etc/pve/firewall/cluster.fw (\"pve-firewall compile\" says \
                    what keeps it from that)";
        for program in programs(&self.rules) {
            deadline.wait(node, what, Duration::from_millis(500), || {
                Ok(match cluster_fw::is_loaded(&Live::read(node, program, timeout)?, &written, &self.rules) {
                    true => Progress::Done(()),
                    false => Progress::Pending(format!("{program} -S PVEFW-HOST-IN lacks them")),
                })
            })?;
        }
        take_away(node, timeout)
    }
}

/// Removes the chain and its unit.
fn take_away(node: &Node, timeout: Duration) -> anyhow::Result<()> {
    if node.exists(UNIT_FILE) {
        systemctl(node, &["disable", "--now", UNIT], timeout)?;
        node.remove(UNIT_FILE)?;
        systemctl(node, &["daemon-reload"], timeout)?;
    }
    // What netfilter-persistent has saved of the chain comes back without the unit.
    for program in [IPV4, IPV6] {
        if let Some(removal) = chain::removal(&Live::read(node, program, timeout)?) {
            let restore = format!("{program}-restore");
            node.run_ok(&Cmd::new(&restore, ["--wait", "--noflush"], timeout).stdin(removal.into()))?;
        }
    }
    Ok(())
}

/// Whether systemd waits for the unit to have started or reloaded.
fn is_starting(node: &Node, timeout: Duration) -> anyhow::Result<bool> {
    let states = services::query(node, &["sddc-pve-firewall"], timeout)?;
    Ok(states.values().any(|state| matches!(state.active.as_str(), "activating" | "reloading")))
}

/// The rules in force, as `-S` lists them.
struct Live {
    is_ipv6: bool,
    text: String,
}

impl Live {
    /// Nothing is in force where iptables is still to be installed.
    fn read(node: &Node, program: &str, timeout: Duration) -> anyhow::Result<Self> {
        let text = match node.run(&Cmd::new(program, ["-w", "-S"], timeout)) {
            Ok(output) if output.is_success() => output.stdout,
            Ok(output) => anyhow::bail!("\"{program} -w -S\" fails: {}", output.tail()),
            Err(RunError::NotFound { .. }) => String::new(),
            Err(error) => return Err(error.into()),
        };
        Ok(Self { is_ipv6: program == IPV6, text })
    }

    /// While nobody can ask.
    fn unknown(program: &str) -> Self {
        Self { is_ipv6: program == IPV6, text: String::new() }
    }

    fn has(&self, line: &str) -> bool {
        self.text.lines().any(|known| known == line)
    }
}

/// Of the address families that the rules are about.
fn programs(rules: &[Rule]) -> impl Iterator<Item = &'static str> {
    let has = |is_ipv6: bool| rules.iter().any(|rule| rule.is_ipv6 == is_ipv6);
    [IPV4, IPV6].into_iter().filter(move |program| has(*program == IPV6))
}

#[cfg(test)]
mod tests;
