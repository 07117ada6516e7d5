//! Prevents HA from moving guests back to a reinstalled node before its storage and networks are ready. HA maintenance
//! mode can only be enabled for a node that is already online, so `failback` is instead disabled on the affected
//! resources until the node is ready to run guests.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use formats::ha_config::{RuleIndex, Section};
use host::paths::HELD_FAILBACK;
use host::{Deadline, FileMode, Node};
use operation::cluster_lock::ClusterLock;
use tools::guests::{self, Kind};
use tools::lrm::ManagerStatus;
use tools::{ha_manager, pvesm, sdn};

use super::TOOL_TIMEOUT;
use super::disks::STORAGE_STATUS_TIMEOUT;
use super::member::online;

/// The resources that HA would move to a node as soon as it comes online.
#[derive(Debug, Default)]
pub struct FailbackResources {
    /// Resources whose failback can be suspended.
    pub suspendable: BTreeSet<String>,
    /// Resources in an HA group, whose failback is controlled by the group's `nofailback` setting.
    pub in_groups: Vec<String>,
}

/// Returns the resources that HA would move to the node `name`. Changes nothing.
pub fn resources_failing_back(node: &Node, name: &str) -> anyhow::Result<FailbackResources> {
    let (config, guests, mut resources) =
        (ha::Config::read(node)?, observe::all_guests(node)?, FailbackResources::default());
    if config.resources.is_empty() {
        return Ok(resources);
    }
    let (rules, online, held) = (config.placement(), online(node)?, held_for_other_nodes(node, "")?);
    let manager = ManagerStatus::read(node)?;
    let available_nodes: Vec<_> = online.iter().map(String::as_str).chain([name]).collect();
    let (rules, mut node_of) = (RuleIndex::new(&rules), BTreeMap::<String, &str>::new());
    for (host, node_guests) in &guests {
        node_of.extend(node_guests.iter().map(|guest| (guest.vmid.to_string(), host.as_str())));
    }
    for resource in config.resources.iter().filter(|resource| resource.state() == "started") {
        let sid = resource.sid();
        let runs_on = |host: &&str| node_of.get(&resource.id).is_some_and(|current| current == host);
        let preferred = rules.candidate_nodes(&sid, &available_nodes);
        // A resource in the error state does not move and cannot be modified.
        let can_move =
            online.iter().any(|host| runs_on(&host.as_str())) && manager.state_of(&sid) != Some("error");
        if !can_move || !preferred.contains(&name) || preferred.iter().any(runs_on) {
            continue;
        }
        let forbids_failback = |section: &Section| section.flag("nofailback") == Some(true);
        match resource.value("group") {
            Some(id) if config.groups.iter().any(|group| group.id == id && forbids_failback(group)) => {}
            Some(_) => resources.in_groups.push(sid),
            None if resource.flag("failback") == Some(false) && !held.contains(&sid) => {}
            None => _ = resources.suspendable.insert(sid),
        }
    }
    Ok(resources)
}

/// Disables `failback` on these resources until [`release`] is called for the node.
pub fn hold(node: &Node, name: &str, resources: &BTreeSet<String>) -> anyhow::Result<()> {
    if resources.is_empty() {
        return Ok(());
    }
    let sids: Vec<_> = held_for(node, name)?.union(resources).cloned().collect();
    node.create_private_dir(HELD_FAILBACK)?;
    node.write(&format!("{HELD_FAILBACK}/{name}"), (sids.join("\n") + "\n").as_bytes(), FileMode::Private)?;
    resources.iter().try_for_each(|sid| ha_manager::set(node, sid, &["--failback", "0"], TOOL_TIMEOUT))
}

/// Re-enables `failback` on the resources held for this node, except those that are also held for another node.
pub(super) fn release(node: &Node, name: &str) -> anyhow::Result<()> {
    let held = held_for(node, name)?;
    if held.is_empty() {
        return Ok(());
    }
    ensure_ready(node, &held)?;
    let _lock = ClusterLock::acquire(node, "sddc-pve-failback", Deadline::after(node, 5 * TOOL_TIMEOUT))?;
    let held_for_others = held_for_other_nodes(node, name)?;
    for sid in ha::Config::read(node)?.resources.iter().map(Section::sid) {
        if held.contains(&sid) && !held_for_others.contains(&sid) {
            ha_manager::set(node, &sid, &["--delete", "failback"], TOOL_TIMEOUT)?;
        }
    }
    node.remove(&format!("{HELD_FAILBACK}/{name}")).map(drop)
}

/// Fails unless this node has the SDN configuration and the storages that these resources need to start.
fn ensure_ready(node: &Node, resources: &BTreeSet<String>) -> anyhow::Result<()> {
    ensure!(!sdn::is_outdated(node)?, "the node has not loaded the SDN configuration");
    let mut needed = BTreeSet::new();
    for (host, node_guests) in observe::all_guests(node)? {
        for guest in node_guests
            .iter()
            .filter(|guest| resources.contains(&Kind::from_vmlist(&guest.kind).sid(guest.vmid)))
        {
            needed.extend(guests::config(node, &host, Kind::from_vmlist(&guest.kind), guest.vmid)?.storages);
        }
    }
    if !needed.is_empty() {
        let active = pvesm::active(node, STORAGE_STATUS_TIMEOUT)?;
        needed.retain(|storage| !active.contains_key(storage));
    }
    ensure!(needed.is_empty(), "storage {} is not active", Vec::from_iter(needed).join(", "));
    Ok(())
}

/// Returns the resources whose failback to the node `name` is suspended.
pub fn held_for(node: &Node, name: &str) -> anyhow::Result<BTreeSet<String>> {
    Ok(node
        .pmxcfs()
        .read(&format!("{HELD_FAILBACK}/{name}"))?
        .unwrap_or_default()
        .lines()
        .map(str::to_owned)
        .collect())
}

fn held_for_other_nodes(node: &Node, name: &str) -> anyhow::Result<BTreeSet<String>> {
    let mut sids = BTreeSet::new();
    for other in node.pmxcfs().list(HELD_FAILBACK)?.iter().filter(|other| *other != name) {
        sids.extend(held_for(node, other)?);
    }
    Ok(sids)
}
