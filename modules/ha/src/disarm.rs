//! Disarms HA while quorum is at risk: all watchdogs in the cluster are released, and no guest is recovered on another
//! node.
//!
//! HA is rearmed when the work has finished, when the time limit expires, at the next boot, or on request. The node
//! schedules the rearming before it disarms anything, and a marker file in /etc/pve tells every member that this
//! collection disarmed HA.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use formats::package_version;
use host::paths::HA_DISARMED;
use host::{Cmd, Deadline, FileMode, Node, Progress};
use operation::audit::{self, Entry, format_utc};
use operation::journal::unix_seconds;
use tools::lrm::{self, DISARM_HINT, ManagerStatus, UNFREEZE_HINT};
use tools::{names, packages, services};

pub use super::rearm_unit::{COMMAND, REARM_UNIT, is_rearm_pending};
use super::{COMMAND_QUEUE_FILE, Config, HA_MANAGER_TIMEOUT, awaiting_disks};

const TIMEOUT: Duration = Duration::from_secs(20);
/// The interval between status polls. The manager and then the nodes each update their state every ten seconds.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Timeout for arming HA, which usually takes less than 20 s.
const ARM_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for quorum. A node that is without quorum for longer is unlikely to regain it soon.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(30);
/// The first version of pve-ha-manager that can be disarmed.
const MIN_VERSION: &str = "5.1.3";

/// The result of disarming HA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disarmed {
    /// Nothing was disarmed, because no node would fence itself.
    NotNeeded,
    /// HA was already disarmed outside this collection, and must be rearmed the same way.
    Externally,
    /// This collection has disarmed HA and scheduled its rearming.
    ByCollection,
}

/// Returns whether HA must be disarmed before quorum may be lost, because it is active or could become active within
/// seconds. Fails if disarming is needed but the installed version does not support it.
pub fn is_needed(node: &Node) -> anyhow::Result<bool> {
    let manager = ManagerStatus::read(node)?;
    let is_needed = !manager.is_disarmed() && is_in_use(node, &manager)?;
    if is_needed {
        ensure_supported(node)?;
    }
    Ok(is_needed)
}

fn is_in_use(node: &Node, manager: &ManagerStatus) -> anyhow::Result<bool> {
    Ok(!Config::read(node)?.resources.is_empty() || !nodes_with_watchdog(node, manager)?.is_empty())
}

/// Returns the nodes whose watchdog is active.
fn nodes_with_watchdog(node: &Node, manager: &ManagerStatus) -> anyhow::Result<Vec<String>> {
    let mut armed_nodes = Vec::new();
    for name in node.pmxcfs().list("/etc/pve/nodes")? {
        if lrm::is_armed(node, &name, manager)? {
            armed_nodes.push(name);
        }
    }
    Ok(armed_nodes)
}

/// Disarms HA for at most `lifetime` seconds. If disarming fails, HA is rearmed.
pub fn disarm(node: &Node, lifetime: u64, deadline: Deadline) -> anyhow::Result<Disarmed> {
    let manager = ManagerStatus::read(node)?;
    let has_marker = node.pmxcfs().exists(HA_DISARMED)?;
    if manager.is_disarmed() && !has_marker {
        return wait_until_disarmed(node, deadline).map(|()| Disarmed::Externally);
    }
    if !has_marker && !is_in_use(node, &manager)? {
        return Ok(Disarmed::NotNeeded);
    }
    let expires = unix_seconds(node) + lifetime;
    if !has_quorum(node)? {
        let is_armed = lrm::is_armed(node, &names::own_name(node)?, &manager)?;
        ensure!(
            !is_armed,
            "this node has no quorum, so HA cannot be disarmed and will fence the node within a minute: run \
             sddc.pve.recover to diagnose the problem"
        );
        // If the marker exists, an interrupted run has left HA disarmed, and only the timer needs to be renewed.
        if !has_marker {
            return Ok(Disarmed::NotNeeded);
        }
        return REARM_UNIT.schedule(node, expires, lifetime).map(|()| Disarmed::ByCollection);
    }
    ensure_supported(node)?;
    let result =
        REARM_UNIT.schedule(node, expires, lifetime).and_then(|()| mark_and_disarm(node, expires, deadline));
    let Err(error) = result else { return Ok(Disarmed::ByCollection) };
    Err(match arm(node, Deadline::after(node, ARM_TIMEOUT)) {
        Ok(_) => error.context("HA could not be disarmed and remains armed"),
        Err(rearm_error) => error.context(format!("HA could not be disarmed, and {rearm_error:#}")),
    })
}

fn ensure_supported(node: &Node) -> anyhow::Result<()> {
    let version = packages::versions(node, &["pve-ha-manager"])?.remove("pve-ha-manager").unwrap_or_default();
    ensure!(
        package_version::is_at_least(&version, MIN_VERSION),
        "pve-ha-manager {version:?} cannot be disarmed ({MIN_VERSION} or later is required). Update it, or disarm HA \
         manually: {DISARM_HINT}"
    );
    Ok(())
}

fn mark_and_disarm(node: &Node, expires: u64, deadline: Deadline) -> anyhow::Result<()> {
    node.create_private_dir("/etc/pve/priv/sddc-pve")?;
    let mut members = disarmed_members(node)?;
    members.extend(online_members(node)?);
    let marker = format!("{}\n{}\n", format_utc(expires), Vec::from_iter(members).join(" "));
    node.write(HA_DISARMED, marker.as_bytes(), FileMode::Private)?;
    if !ManagerStatus::read(node)?.is_disarmed() {
        crm_command(node, &["disarm-ha", "freeze"])?;
    }
    wait_until_disarmed(node, deadline)
}

/// Returns the members that were online when HA was disarmed, from the second line of the marker file.
fn disarmed_members(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let marker = node.pmxcfs().read(HA_DISARMED)?.unwrap_or_default();
    Ok(marker.lines().skip(1).flat_map(str::split_whitespace).map(str::to_owned).collect())
}

fn online_members(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(tools::pmxcfs::members(node)?.online())
}

/// Returns the members with HA resources that went offline while HA was disarmed.
///
/// No watchdog has reset them, so their guests may still be running. An armed manager would acquire their locks, treat
/// that as proof of fencing, and start the guests a second time (PVE/HA/NodeStatus.pm, `fence_node`). pve-ha-manager
/// 5.2.0 does not recover frozen resources, but its manual states that it does, so this code does not rely on that
/// behaviour.
fn unfenced_members(node: &Node, members_while_disarmed: &BTreeSet<String>) -> anyhow::Result<Vec<String>> {
    if !ManagerStatus::read(node)?.is_disarmed() {
        return Ok(Vec::new());
    }
    let (conf, online) = (observe::shared_conf(node)?.unwrap_or_default(), online_members(node)?);
    let (resources, guests) = (Config::read(node)?.resources, observe::all_guests(node)?);
    let has_resource = |name: &String| {
        let mut guest_ids = guests.get(name).into_iter().flatten().map(|guest| guest.vmid.to_string());
        guest_ids
            .any(|vmid| resources.iter().any(|resource| resource.id == vmid && resource.is_recoverable()))
    };
    let is_unfenced =
        |name: &String| conf.node(name).is_some() && !online.contains(name) && has_resource(name);
    Ok(members_while_disarmed.iter().filter(|name| is_unfenced(name)).cloned().collect())
}

/// Waits until the manager reports that HA is disarmed and all watchdogs are released. A node may keep its watchdog
/// briefly after the manager considers it disarmed (PVE/HA/LRM.pm, `work`).
fn wait_until_disarmed(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    deadline.wait(node, "all HA watchdogs to be released", POLL_INTERVAL, || {
        let manager = ManagerStatus::read(node)?;
        let armed_nodes = nodes_with_watchdog(node, &manager)?;
        Ok(match (manager.is_fully_disarmed(), armed_nodes.is_empty()) {
            (true, true) => Progress::Done(()),
            (false, true) => {
                Progress::Pending("the HA manager has not yet confirmed that HA is disarmed".to_owned())
            }
            (_, false) => Progress::Pending(format!("still active on {}", armed_nodes.join(", "))),
        })
    })
}

fn crm_command(node: &Node, subcommand: &[&str]) -> anyhow::Result<()> {
    let args = std::iter::once("crm-command").chain(subcommand.iter().copied());
    node.run_ok(&Cmd::new("ha-manager", args, HA_MANAGER_TIMEOUT)).map(drop)
}

/// Returns whether /etc/pve is mounted and writable. On a standalone node it is always writable.
fn has_quorum(node: &Node) -> anyhow::Result<bool> {
    let is_standalone = node.is_pmxcfs_mounted() && observe::shared_conf(node)?.is_none();
    Ok(is_standalone || observe::is_pmxcfs_quorate(node)?)
}

/// Rearms HA if this collection disarmed it, and returns whether there was anything to do. After a failure, the node
/// that scheduled the rearming keeps retrying.
pub fn arm(node: &Node, deadline: Deadline) -> anyhow::Result<bool> {
    if !is_rearm_pending(node) {
        return Ok(false);
    }
    let is_scheduled = REARM_UNIT.is_scheduled(node);
    if is_scheduled {
        REARM_UNIT.stop(node)?;
    }
    undo_disarm(node, deadline).map(|()| true).map_err(|error| {
        let is_retrying = is_scheduled && REARM_UNIT.start(node).is_ok();
        // The message does not suggest a command to arm HA manually, because the cause may be an offline member whose
        // guests would then run twice.
        let next_step = if is_retrying { "this node retries every 10 s" } else { "run this again" };
        anyhow::anyhow!("HA has not been rearmed yet: {error:#}; {next_step}")
    })
}

fn undo_disarm(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    let description = "quorum, which is required to arm HA";
    deadline.within(node, QUORUM_TIMEOUT).wait(node, description, POLL_INTERVAL, || {
        Ok(if has_quorum(node)? { Progress::Done(()) } else { Progress::Pending("no quorum".to_owned()) })
    })?;
    if node.pmxcfs().exists(HA_DISARMED)? {
        rearm(node, &disarmed_members(node)?, deadline)?;
        node.remove(HA_DISARMED)?;
    }
    REARM_UNIT.clear(node)
}

/// Arms HA. `members_while_disarmed` lists the members that may have run guests while HA was disarmed. Fails if one of
/// them is offline and has HA resources.
pub fn rearm(
    node: &Node,
    members_while_disarmed: &BTreeSet<String>,
    deadline: Deadline,
) -> anyhow::Result<()> {
    let unfenced = unfenced_members(node, members_while_disarmed)?.join(", ");
    if !unfenced.is_empty() {
        bail!(
            "{unfenced} went offline without an active watchdog and may still be running guests: {}",
            offline_remedy(&ManagerStatus::read(node)?)
        );
    }
    // Send the command even if HA appears to be armed, because the manager may be about to process a queued disarm
    // command.
    crm_command(node, &["arm-ha"])?;
    deadline.wait(node, "HA to be armed", POLL_INTERVAL, || {
        let is_queued = node.pmxcfs().read(COMMAND_QUEUE_FILE)?.is_some_and(|text| text.contains("arm-ha"));
        Ok(match (is_queued, ManagerStatus::read(node)?.is_disarmed()) {
            (false, false) => Progress::Done(()),
            (true, _) => Progress::Pending("no HA manager has picked up the command".to_owned()),
            (false, true) => Progress::Pending("HA is still disarmed".to_owned()),
        })
    })
}

/// Returns the remedy for an offline node whose resources the manager does not recover, because HA is disarmed or the
/// resources are frozen.
pub fn offline_remedy(manager: &ManagerStatus) -> String {
    let arm_hint = "run \"ha-manager crm-command arm-ha\"";
    let steps = match (manager.is_disarmed(), manager.is_frozen()) {
        (true, true) => format!("{arm_hint}; then {UNFREEZE_HINT}"),
        (true, false) => arm_hint.to_owned(),
        (false, _) => UNFREEZE_HINT.to_owned(),
    };
    format!("bring the node back online. Alternatively, and only if it is powered off, {steps}")
}

/// Describes the frozen resources of the given offline nodes. Returns `None` if they have none.
pub fn describe_frozen(manager: &ManagerStatus, offline: &[String]) -> Option<String> {
    let by_node = offline.iter().map(|name| (manager.frozen_on(name).join(", "), name));
    let frozen = by_node.filter(|(resources, _)| !resources.is_empty());
    let frozen: Vec<_> = frozen.map(|(resources, name)| format!("{resources} on {name}")).collect();
    (!frozen.is_empty())
        .then(|| format!("frozen HA resources on offline nodes are not recovered: {}", frozen.join("; ")))
}

/// Returns a warning, including the remedy, about resources that are still frozen after arming. Returns `None` without
/// quorum, because it is then unknown which nodes are offline.
pub fn frozen_warning(node: &Node) -> anyhow::Result<Option<String>> {
    if !observe::is_pmxcfs_quorate(node)? {
        return Ok(None);
    }
    let (manager, online) = (ManagerStatus::read(node)?, online_members(node)?);
    let mut offline = node.pmxcfs().list("/etc/pve/nodes")?;
    offline.extend(
        observe::shared_conf(node)?.unwrap_or_default().nodes().into_iter().map(|member| member.name),
    );
    let offline: Vec<_> =
        BTreeSet::from_iter(offline).into_iter().filter(|name| !online.contains(name)).collect();
    Ok(describe_frozen(&manager, &offline).map(|text| format!("{text}: {}", offline_remedy(&manager))))
}

/// Disarms HA in `ignore` mode, so that its guests can be started and shut down like any other guest. No timer is set:
/// only [`rearm`] arms HA again.
pub fn disarm_and_ignore_resources(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    if !ManagerStatus::read(node)?.is_disarmed() {
        crm_command(node, &["disarm-ha", "ignore"])?;
    }
    wait_until_disarmed(node, deadline)
}

/// Rearms HA from the systemd unit, when the time limit expires or the node boots. Fails while an operation is running
/// on this node, so that systemd retries later.
pub fn arm_as_unit(node: &Node) -> anyhow::Result<String> {
    let name = operation::UNIT.trim_end_matches(".service");
    let units = services::query(node, &[name], TIMEOUT)?;
    let is_busy = units.values().any(formats::facts::Service::is_active);
    ensure!(!is_busy, "an operation that may cause a loss of quorum is in progress");
    let was_disarmed = node.exists(HA_DISARMED);
    undo_disarm(node, Deadline::after(node, ARM_TIMEOUT))?;
    if !was_disarmed {
        return Ok("HA was already armed".to_owned());
    }
    let entry = Entry {
        node: names::own_name(node).unwrap_or_default(),
        operation: "arm_high_availability".to_owned(),
        result: "succeeded".to_owned(),
        ..Entry::default()
    };
    // Errors are ignored, because this runs unattended and there is no caller to report them to.
    let _ = audit::append(node, entry);
    // Errors are ignored, because a failure would restart the unit although there is nothing left to arm.
    let frozen = frozen_warning(node).ok().flatten();
    let mut lines = vec!["HA has been rearmed".to_owned()];
    lines.extend(frozen.into_iter().chain(awaiting_disks::after_arming(node)));
    Ok(lines.join("; "))
}
