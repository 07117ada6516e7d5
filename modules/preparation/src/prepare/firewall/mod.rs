//! Opens the ports that cluster nodes need in order to reach each other. They are opened for the addresses of the nodes
//! in the inventory group, and for clients that would otherwise lose access (`external_clients.rs`). A change that
//! could lock a client out is rolled back unless it is confirmed (`trial.rs`).
//!
//! If pve-firewall filters this node, the rules are added to its configuration (`cluster_fw.rs`) and no separate chain
//! exists. Otherwise, a systemd unit loads them into the chain SDDC-PVE at every boot (`chain.rs`).
//!
//! Rule precedence: if the administrator has a rule that drops a single address, that rule is meant for a specific
//! node, so it takes precedence over our rules. A rule that drops a port, a network or all traffic is meant for the
//! outside world, and a cluster cannot work unless its nodes are exempt. Our chain is therefore inserted before such a
//! rule; inserting it after that rule would disconnect existing clusters.
//!
//! In the pve-firewall configuration, all of the administrator's rules come first. Our rules precede only the default
//! policy, as do the built-in rules for corosync and `management`. On a node that drops nothing, the chain has no
//! effect, but it keeps the cluster connected if other traffic is blocked later.

mod chain;
mod cluster_fw;
mod external_clients;
mod rule;
pub mod trial;

use std::time::Duration;

use anyhow::anyhow;
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF, SHARED_CONF};
use formats::network::Network;
use host::{Cmd, Deadline, FileMode, Node, Progress, RunError};
use operation::cluster_lock::ClusterLock;
use tools::pve_firewall::{self, LOAD_TIMEOUT};
use tools::services::{self, systemctl};

use self::rule::Rule;
use super::Change;

/// The systemd unit that loads the chain. Its name is the same in every release.
pub const UNIT: &str = "sddc-pve-firewall.service";
/// Path of the unit file.
const UNIT_FILE: &str = "/etc/systemd/system/sddc-pve-firewall.service";
const ENABLED_LINK: &str = "/etc/systemd/system/multi-user.target.wants/sddc-pve-firewall.service";
const IPV4: &str = "iptables";
const IPV6: &str = "ip6tables";
/// Timeout for systemctl and iptables. It exceeds the unit's own timeout of 40 s, so that systemctl can report the
/// failed unit.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(50);

/// Whether pve-firewall filters this node and its configuration contains our rules.
pub fn is_managed_by_pve_firewall(node: &Node) -> anyhow::Result<bool> {
    Ok(pve_firewall::is_enabled(node)?
        && cluster_fw::has_managed_rules(&node.read(pve_firewall::PATH)?.unwrap_or_default()))
}

/// Whether the unit opens a port to all sources, as units written by an earlier release do.
pub fn is_open_to_all(node: &Node) -> anyhow::Result<bool> {
    Ok(chain::is_open_to_all(&node.read(UNIT_FILE)?.unwrap_or_default()))
}

/// The ports to open, in the format of the role variables: single ports or FIRST:LAST.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ports {
    /// TCP ports, opened for the nodes' addresses.
    pub tcp: Vec<String>,
    /// UDP ports, opened for the nodes' addresses.
    pub udp: Vec<String>,
    /// UDP ports, opened for the nodes' addresses and the link networks.
    pub corosync: Vec<String>,
}

/// The changes needed to open the ports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirewallPlan {
    /// The files to write. A file whose new content is empty is removed.
    pub changes: Vec<Change>,
    rules: Vec<Rule>,
    backend: Backend,
    is_loaded: bool,
    is_stuck: bool,
    /// Whether a change to `cluster.fw` has to wait, because the file is read-only until the node has quorum.
    pub is_postponed: bool,
}

/// The mechanism that opens the ports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Backend {
    PveFirewall,
    Chain,
}

/// Determines the changes needed to open the ports, without writing anything. `sources` holds the addresses, names and
/// networks of the group's nodes. Networks get access to the corosync ports only, because they may also contain other
/// hosts. The addresses that corosync uses stay open even if `sources` lacks them.
pub fn inspect(
    node: &Node,
    ports: &Ports,
    sources: &[String],
    timeout: Duration,
) -> anyhow::Result<FirewallPlan> {
    let group = rule::sources(node, &[sources, &links_in_use(node, sources)?].concat(), timeout)?;
    let backend = if pve_firewall::is_enabled(node)? { Backend::PveFirewall } else { Backend::Chain };
    let unit = node.read(UNIT_FILE)?.unwrap_or_default();
    let external =
        external_clients::inspect(node, ports, &group, &unit, backend == Backend::PveFirewall, timeout)?;
    let rules = [rule::for_group(ports, &group)?, rule::for_external_clients(ports, &external)?].concat();
    let program = programs(&rules).next().unwrap_or(IPV4);
    let is_stuck = chain::may_hang(&unit) && is_starting(node, timeout)?;
    let active =
        if is_stuck { ActiveRules::unknown(program) } else { ActiveRules::read(node, program, timeout)? };
    let mut changes = Vec::new();
    let mut add_change = |path: &str, before: String, after: String| {
        if before != after {
            changes.push(Change { path: path.to_owned(), before, after });
        }
    };
    let is_loaded = match backend {
        Backend::PveFirewall => {
            let before = node.read(pve_firewall::PATH)?.unwrap_or_default();
            let after = cluster_fw::with_rules(&before, &rules);
            let is_loaded = cluster_fw::is_loaded(&active, &after, &rules);
            add_change(pve_firewall::PATH, before, after);
            add_change(UNIT_FILE, unit, String::new());
            is_loaded && !chain::exists(&active)
        }
        Backend::Chain => {
            add_change(UNIT_FILE, unit, chain::unit(&rules, &external.controllers));
            chain::is_loaded(&active, &rules) && node.exists(ENABLED_LINK)
        }
    };
    // Nodes that join to restore quorum are not blocked in the meantime, because pve-firewall automatically allows
    // corosync traffic between the configured nodes.
    let is_postponed = changes.iter().any(|change| change.path == pve_firewall::PATH)
        && node.exists(SHARED_CONF)
        && tools::pmxcfs::members_if_mounted(node)?
            .is_some_and(|members| members.is_quorate() == Some(false));
    if is_postponed {
        return Ok(FirewallPlan {
            changes: Vec::new(),
            rules,
            backend,
            is_loaded: true,
            is_stuck,
            is_postponed,
        });
    }
    Ok(FirewallPlan { changes, rules, backend, is_loaded, is_stuck, is_postponed })
}

/// Returns the link addresses in this node's corosync.conf, except those above link 0 that a network in `sources` admits.
/// An inventory need not specify links, or list every member.
fn links_in_use(node: &Node, sources: &[String]) -> anyhow::Result<Vec<String>> {
    let Some(text) = node.read(LOCAL_CONF)? else { return Ok(Vec::new()) };
    let shared_text = node.read(SHARED_CONF)?;
    // The file is left over from a former cluster.
    if shared_text.is_none() && node.exists(host::pmxcfs::MEMBERS) {
        return Ok(Vec::new());
    }
    let conf = CorosyncConf::parse(&text)
        .or_else(|error| shared_text.and_then(|text| CorosyncConf::parse(&text).ok()).ok_or(error))
        .map_err(|error| {
            anyhow!("cannot read the link addresses from {LOCAL_CONF} ({error}): run sddc.pve.recover")
        })?;
    let networks: Vec<_> = sources.iter().filter_map(|source| source.parse::<Network>().ok()).collect();
    let is_needed = |(number, address): &(u8, String)| {
        *number == 0 || !networks.iter().any(|network| network.contains(address))
    };
    let links = conf.nodes().into_iter().flat_map(|member| member.links);
    Ok(links.filter(is_needed).map(|(_, address)| address).collect())
}

impl FirewallPlan {
    /// Whether any file or active rule has to change.
    pub fn is_needed(&self) -> bool {
        !self.changes.is_empty() || !self.is_loaded
    }

    /// Applies the changes and returns once the ports are open.
    pub fn apply(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        if !self.is_needed() {
            return Ok(());
        }
        let timeout = timeout.min(COMMAND_TIMEOUT);
        if self.is_stuck {
            // The processes of the stuck unit hold the iptables lock.
            systemctl(node, &["stop", UNIT], timeout)?;
        }
        match self.backend {
            Backend::PveFirewall => self.move_to_pve_firewall(node, timeout),
            Backend::Chain => self.load_chain(node, timeout),
        }
    }

    /// Arms the automatic rollback if the change could lock a client out. Call this before `apply`. A first-time chain
    /// cannot, because it only allows traffic.
    pub fn begin_trial(&self, node: &Node) -> anyhow::Result<()> {
        match self.unit_change().filter(|change| !change.before.is_empty()) {
            Some(change) if !self.only_allows_more(node, change)? => trial::begin(node, &change.before),
            _ => Ok(()),
        }
    }

    /// Whether the new chain only allows further sources, and comes before all other rules once it is loaded.
    fn only_allows_more(&self, node: &Node, change: &Change) -> anyhow::Result<bool> {
        if self.is_stuck || !chain::only_adds_sources(&change.before, &change.after) {
            return Ok(false);
        }
        for program in programs(&self.rules) {
            if chain::may_follow_drop(&ActiveRules::read(node, program, COMMAND_TIMEOUT)?) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn unit_change(&self) -> Option<&Change> {
        self.changes.iter().find(|change| change.path == UNIT_FILE)
    }

    fn load_chain(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        if let Some(change) = self.unit_change() {
            node.write(UNIT_FILE, change.after.as_bytes(), FileMode::Public)?;
        }
        // Enabling the unit also makes systemd reload the unit file (systemctl(1)).
        systemctl(node, &["enable", UNIT], timeout)?;
        // A reload replaces the rules atomically, whereas a restart would briefly leave corosync without them.
        systemctl(node, &["reload-or-restart", UNIT], timeout)
    }

    /// Moves the rules to pve-firewall. Our chain is removed last, because corosync packets would be dropped until
    /// pve-firewall has loaded the rules.
    fn move_to_pve_firewall(&self, node: &Node, timeout: Duration) -> anyhow::Result<()> {
        let deadline = Deadline::after(node, LOAD_TIMEOUT);
        if self.changes.iter().any(|change| change.path == pve_firewall::PATH) {
            let _lock = ClusterLock::acquire(node, pve_firewall::LOCK, deadline)?;
            // Edit the current content, because another member may have changed the file since the inspection.
            pve_firewall::edit(node, |text| cluster_fw::with_rules(text, &self.rules))?;
        }
        let cluster_fw_text = node.read(pve_firewall::PATH)?.unwrap_or_default();
        let description = "pve-firewall to load the rules from /etc/pve/firewall/cluster.fw (run \"pve-firewall compile\" to see \
             any errors)";
        for program in programs(&self.rules) {
            deadline.wait(node, description, Duration::from_millis(500), || {
                Ok(
                    if cluster_fw::is_loaded(
                        &ActiveRules::read(node, program, timeout)?,
                        &cluster_fw_text,
                        &self.rules,
                    ) {
                        Progress::Done(())
                    } else {
                        Progress::Pending(format!(
                            "the rules are missing from the output of {program} -S PVEFW-HOST-IN"
                        ))
                    },
                )
            })?;
        }
        remove_chain(node, timeout)
    }
}

/// Removes the chain and its unit.
fn remove_chain(node: &Node, timeout: Duration) -> anyhow::Result<()> {
    if node.exists(UNIT_FILE) {
        systemctl(node, &["disable", "--now", UNIT], timeout)?;
        node.remove(UNIT_FILE)?;
        systemctl(node, &["daemon-reload"], timeout)?;
    }
    // If netfilter-persistent has saved the chain, it is restored even without the unit.
    for program in [IPV4, IPV6] {
        if let Some(removal) = chain::removal(&ActiveRules::read(node, program, timeout)?) {
            let restore = format!("{program}-restore");
            node.run_ok(&Cmd::new(&restore, ["--wait", "--noflush"], timeout).stdin(removal.into()))?;
        }
    }
    Ok(())
}

/// Whether the unit is still starting or reloading.
fn is_starting(node: &Node, timeout: Duration) -> anyhow::Result<bool> {
    let states = services::query(node, &["sddc-pve-firewall"], timeout)?;
    Ok(states.values().any(|state| matches!(state.active.as_str(), "activating" | "reloading")))
}

/// The active rules of one address family, as listed by `-S`.
struct ActiveRules {
    is_ipv6: bool,
    text: String,
}

impl ActiveRules {
    /// Reads the active rules. The list is empty if iptables is not installed yet.
    fn read(node: &Node, program: &str, timeout: Duration) -> anyhow::Result<Self> {
        let text = match node.run(&Cmd::new(program, ["-w", "-S"], timeout)) {
            Ok(output) if output.is_success() => output.stdout,
            Ok(output) => anyhow::bail!("\"{program} -w -S\" failed: {}", output.tail()),
            Err(RunError::NotFound { .. }) => String::new(),
            Err(error) => return Err(error.into()),
        };
        Ok(Self { is_ipv6: program == IPV6, text })
    }

    /// Returns an empty rule list, for use while iptables cannot be queried.
    fn unknown(program: &str) -> Self {
        Self { is_ipv6: program == IPV6, text: String::new() }
    }

    fn contains(&self, line: &str) -> bool {
        self.text.lines().any(|active_line| active_line == line)
    }
}

/// Returns the iptables programs for the address families that occur in the rules.
fn programs(rules: &[Rule]) -> impl Iterator<Item = &'static str> {
    let has_family = |is_ipv6: bool| rules.iter().any(|rule| rule.is_ipv6 == is_ipv6);
    [IPV4, IPV6].into_iter().filter(move |program| has_family(*program == IPV6))
}

#[cfg(test)]
mod tests;
