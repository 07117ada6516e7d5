//! Makes a member announce a new address. pmxcfs resolves the node's name only when it starts, and the other members
//! send API requests and migrations to the address that it found then (pve-cluster `src/pmxcfs/pmxcfs.c`).

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{anyhow, bail, ensure};
use formats::facts::NodeFacts;
use formats::hosts_file::{self, NodeEntry};
use formats::inventory::DesiredNode;
use formats::network::addresses_equal;
use host::{Deadline, Node, Progress};
use observe::gather::gather;
use tools::{names, pmxcfs, services, tasks};

const RESTART_TIMEOUT: Duration = Duration::from_secs(120);
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A change of the address that a member announces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AddressChange {
    /// The address that pmxcfs announces now.
    pub from: String,
    /// The address in the inventory.
    pub to: String,
    /// Why the restart is left for a later run, if it is.
    pub obstacle: Option<String>,
}

impl AddressChange {
    /// Returns the change that a node needs, if any. Fails if the facts show that it is unsafe, unless the node's name
    /// has already moved. A member without quorum is left for a later run, because restarting pve-cluster could also
    /// start its corosync.
    pub fn plan(desired: &DesiredNode, facts: &NodeFacts) -> anyhow::Result<Option<Self>> {
        let (name, to) = (&desired.name, &desired.address);
        let announced = facts.pmxcfs.address.as_ref().filter(|address| address.parse::<IpAddr>().is_ok());
        let Some(from) = announced.filter(|_| facts.pmxcfs.quorate == Some(true)) else { return Ok(None) };
        let other_addresses = facts.addresses.iter().map(|local| local.address.clone()).collect();
        let entry = NodeEntry { name: name.clone(), address: to.clone(), other_addresses };
        // An inventory value that is not an address is refused when the inventory is verified.
        if hosts_file::may_resolve_to(&entry, from) || to.parse::<IpAddr>().is_err() {
            return Ok(None);
        }
        let change = Self { from: from.clone(), to: to.clone(), obstacle: None };
        match change.ensure_safe(name, facts) {
            Ok(()) => Ok(Some(change)),
            Err(error) => change.postpone_or_refuse(error, facts).map(Some),
        }
    }

    fn ensure_safe(&self, name: &str, facts: &NodeFacts) -> anyhow::Result<()> {
        let (from, to) = (&self.from, &self.to);
        facts.ensure_known(&["addresses", "ha"])?;
        ensure!(
            facts.has_address(to),
            "{name} cannot move from {from} to {to}, because it does not have that address: correct its pve_address, or \
             configure the address on the node"
        );
        if let Some(number) = self.link_by_name(name, facts).filter(|_| !self.has_name_moved(facts)) {
            bail!(
                "{name} cannot move from {from} to {to}, because corosync.conf has its name as the address of link \
                 {number}, which would move too: set its pve_link{number} to {to}, and run sddc.pve.links first"
            );
        }
        ensure!(
            !facts.ha.active,
            "{name} must restart pve-cluster to move from {from} to {to}, and HA would fence it if that failed: run \
             sddc.pve.maintenance -e pve_maintenance={name}, then run this again"
        );
        Ok(())
    }

    /// Returns a link that uses the old address by way of the node's short or fully qualified name.
    fn link_by_name(&self, name: &str, facts: &NodeFacts) -> Option<u8> {
        let own_entry = facts.cluster.as_ref()?.nodes.iter().find(|member| member.name == name)?;
        let is_own_name =
            |text: &String| text.split('.').next().is_some_and(|label| label.eq_ignore_ascii_case(name));
        let link = facts.links.iter().find(|link| {
            addresses_equal(&link.address, &self.from)
                && own_entry.links.get(&link.number).is_some_and(is_own_name)
        })?;
        Some(link.number)
    }

    /// Whether the node's name already resolves to the new address, so that only the restart remains.
    fn has_name_moved(&self, facts: &NodeFacts) -> bool {
        let resolves_to =
            |address: &str| facts.name_addresses.iter().any(|resolved| addresses_equal(resolved, address));
        resolves_to(&self.to) && !resolves_to(&self.from)
    }

    /// Fails with `error` if this run would move the node's name. Otherwise a refusal would prevent nothing, so only
    /// the restart is postponed.
    fn postpone_or_refuse(self, error: anyhow::Error, facts: &NodeFacts) -> anyhow::Result<Self> {
        if self.has_name_moved(facts) {
            Ok(Self { obstacle: Some(format!("{error:#}")), ..self })
        } else {
            Err(error)
        }
    }

    /// Like [`Self::plan`], but inspects this node, and also considers whether something needs /etc/pve.
    pub(super) fn inspect(
        node: &Node,
        desired: &DesiredNode,
        timeout: Duration,
    ) -> anyhow::Result<Option<Self>> {
        if announced(node, &desired.name).is_none_or(|address| addresses_equal(&address, &desired.address)) {
            return Ok(None);
        }
        let facts = gather(node, timeout);
        let Some(change) = Self::plan(desired, &facts)? else { return Ok(None) };
        let operation = operation::unfinished(node)?.map(|journal| format!("the operation {}", journal.id));
        let task = tasks::running(node)?.first().map(ToString::to_string);
        if let Some(activity) = operation.or(task) {
            let error = anyhow!(
                "{} must restart pve-cluster to move to {}, which would disturb {activity}: run this again when that has \
                 finished",
                desired.name,
                change.to
            );
            return change.postpone_or_refuse(error, &facts).map(Some);
        }
        Ok(Some(change))
    }

    /// Restarts pmxcfs, and waits until it announces the new address and accepts writes. /etc/hosts must already have
    /// been changed.
    pub fn apply(&self, node: &Node, deadline: Deadline) -> anyhow::Result<()> {
        let name = names::own_name(node)?;
        let resolved = names::resolve(node, &name, LOOKUP_TIMEOUT)?;
        ensure!(
            resolved.iter().any(|address| addresses_equal(address, &self.to)),
            "{name} does not resolve to {} although /etc/hosts says so: list \"files\" first for hosts in \
             /etc/nsswitch.conf, then run this again",
            self.to
        );
        let deadline = deadline.within(node, RESTART_TIMEOUT);
        services::systemctl(node, &["restart", "pve-cluster"], RESTART_TIMEOUT)?;
        deadline.wait(node, "pmxcfs to announce the new address", POLL_INTERVAL, || {
            Ok(match announced(node, &name) {
                Some(address) if !addresses_equal(&address, &self.from) => Progress::Done(()),
                Some(address) => Progress::Pending(format!("it announces {address}")),
                None => Progress::Pending("it announces no address".to_owned()),
            })
        })?;
        observe::wait_until_writable(node, deadline)
    }
}

/// Returns the address that pmxcfs announces for a node. A pmxcfs that does not answer is reported by the validation.
fn announced(node: &Node, name: &str) -> Option<String> {
    pmxcfs::members_if_mounted(node).ok()??.nodelist.remove(name)?.ip
}
