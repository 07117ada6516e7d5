//! Has high availability rest while quorum is at stake: all watchdogs of the cluster are released, and nothing is started elsewhere. It is
//! armed again when the work is over, when the time is up, at the next boot or when anybody asks. The node has set that up before anything
//! is disarmed, and a mark in /etc/pve shows every member that it was this product.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{bail, ensure};
use host::paths::HA_DISARMED;
use host::{Cmd, Deadline, FileMode, Node, Progress};
use operation::Deferred;
use operation::audit::{self, Entry, format_utc};
use operation::journal::unix_seconds;
use tools::lrm::{self, DISARM_HINT, ManagerStatus, UNFREEZE_HINT};
use tools::{names, packages, services};

use super::{Config, TOOL};

/// The program's word for arming high availability again.
pub const COMMAND: &str = "__arm-ha";
/// Tried again, since there may be no quorum yet.
pub const ARM: Deferred = Deferred {
    unit: "sddc-pve-arm-ha",
    command: COMMAND,
    service_description: "Arm high availability again",
    timer_description: "End of disarmed high availability",
    unit_lines: "After=pve-cluster.service corosync.service\n",
    service_lines: "Type=exec\nRestartSec=10\n",
};
const COMMANDS: &str = "/etc/pve/ha/crm_commands";
const TIMEOUT: Duration = Duration::from_secs(20);
/// The manager and the nodes look every ten seconds, one after the other.
const LOOK: Duration = Duration::from_secs(1);
/// What arming takes at most; within 20 s as a rule.
const ARMING: Duration = Duration::from_secs(60);
/// Who is without quorum for longer won't have it soon.
const QUORUM: Duration = Duration::from_secs(30);
/// The first version of pve-ha-manager that can be disarmed.
const SINCE: [u32; 3] = [5, 1, 3];

/// What disarming found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disarmed {
    /// No node would reset itself.
    NotNeeded,
    /// Somebody else has disarmed it, who will arm it.
    ByOthers,
    /// It is disarmed, and armed again in time.
    Ours,
}

/// Whether high availability is to be disarmed before quorum may be lost: it is at work, or can be within seconds. An error where it can't be.
pub fn is_needed(node: &Node) -> anyhow::Result<bool> {
    let manager = ManagerStatus::read(node)?;
    let is_needed = !manager.is_disarmed() && is_in_use(node, &manager)?;
    if is_needed {
        ensure_able(node)?;
    }
    Ok(is_needed)
}

fn is_in_use(node: &Node, manager: &ManagerStatus) -> anyhow::Result<bool> {
    Ok(!Config::read(node)?.resources.is_empty() || !holding(node, manager)?.is_empty())
}

/// Nodes that hold their watchdog.
fn holding(node: &Node, manager: &ManagerStatus) -> anyhow::Result<Vec<String>> {
    let mut holding = Vec::new();
    for name in node.pmxcfs().list("/etc/pve/nodes")? {
        if lrm::is_armed(node, &name, manager)? {
            holding.push(name);
        }
    }
    Ok(holding)
}

/// Disarms it for so many seconds at most. Where that fails, it is armed as before.
pub fn disarm(node: &Node, lifetime: u64, deadline: Deadline) -> anyhow::Result<Disarmed> {
    let manager = ManagerStatus::read(node)?;
    let is_ours = node.pmxcfs().exists(HA_DISARMED)?;
    if manager.is_disarmed() && !is_ours {
        return await_settled(node, deadline).map(|()| Disarmed::ByOthers);
    }
    if !is_ours && !is_in_use(node, &manager)? {
        return Ok(Disarmed::NotNeeded);
    }
    let expires = unix_seconds(node) + lifetime;
    if !has_quorum(node)? {
        let is_armed = lrm::is_armed(node, &names::own_name(node)?, &manager)?;
        ensure!(
            !is_armed,
            "this node has no quorum, so high availability can't be disarmed, and resets it within a minute: \
             sddc.pve.recover says what is wrong"
        );
        // As a run left it that was cut off.
        if !is_ours {
            return Ok(Disarmed::NotNeeded);
        }
        return ARM.schedule(node, expires, lifetime).map(|()| Disarmed::Ours);
    }
    ensure_able(node)?;
    let rested = ARM.schedule(node, expires, lifetime).and_then(|()| rest(node, expires, deadline));
    let Err(error) = rested else { return Ok(Disarmed::Ours) };
    Err(match arm(node, Deadline::after(node, ARMING)) {
        Ok(_) => error.context("high availability was not disarmed, and is armed as before"),
        Err(arming) => error.context(format!("high availability was not disarmed, and {arming:#}")),
    })
}

fn ensure_able(node: &Node) -> anyhow::Result<()> {
    let version = packages::versions(node, &["pve-ha-manager"])?.remove("pve-ha-manager").unwrap_or_default();
    ensure!(
        is_able(&version),
        "pve-ha-manager {version:?} can't be disarmed, which needs 5.1.3: update it, or do it by hand: {DISARM_HINT}"
    );
    Ok(())
}

fn is_able(version: &str) -> bool {
    let numbers: Vec<u32> = version.split(['.', '-', '~', '+']).map_while(|word| word.parse().ok()).collect();
    numbers.as_slice() >= SINCE.as_slice()
}

fn rest(node: &Node, expires: u64, deadline: Deadline) -> anyhow::Result<()> {
    node.create_private_dir("/etc/pve/priv/sddc-pve")?;
    let mut members = disarmed_members(node)?;
    members.extend(online(node)?);
    let mark = format!("{}\n{}\n", format_utc(expires), Vec::from_iter(members).join(" "));
    node.write(HA_DISARMED, mark.as_bytes(), FileMode::Private)?;
    if !ManagerStatus::read(node)?.is_disarmed() {
        command(node, &["disarm-ha", "freeze"])?;
    }
    await_settled(node, deadline)
}

/// Members that were online when it was disarmed: the second line of the mark.
fn disarmed_members(node: &Node) -> anyhow::Result<BTreeSet<String>> {
    let mark = node.pmxcfs().read(HA_DISARMED)?.unwrap_or_default();
    Ok(mark.lines().skip(1).flat_map(str::split_whitespace).map(str::to_owned).collect())
}

fn online(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(tools::pmxcfs::members(node)?.online())
}

/// Members with resources that went offline while it was disarmed. No watchdog has reset them, so their guests may still run: an
/// armed manager would take their locks for proof of that reset, and start the guests a second time (PVE/HA/NodeStatus.pm, `fence_node`).
/// pve-ha-manager 5.2.0 leaves frozen resources alone, but its manual promises their recovery, so that is not relied on.
fn unfenced(node: &Node, unwatched: &BTreeSet<String>) -> anyhow::Result<Vec<String>> {
    if !ManagerStatus::read(node)?.is_disarmed() {
        return Ok(Vec::new());
    }
    let (conf, online) = (observe::shared_conf(node)?.unwrap_or_default(), online(node)?);
    let (resources, guests) = (Config::read(node)?.resources, observe::all_guests(node)?);
    let has_resource = |name: &String| {
        let mut own = guests.get(name).into_iter().flatten().map(|guest| guest.vmid.to_string());
        own.any(|vmid| resources.iter().any(|resource| resource.id == vmid && resource.is_recovered()))
    };
    let is_unfenced =
        |name: &String| conf.node(name).is_some() && !online.contains(name) && has_resource(name);
    Ok(unwatched.iter().filter(|name| is_unfenced(name)).cloned().collect())
}

/// A node may hold its watchdog for a moment after the manager counts it as disarmed (PVE/HA/LRM.pm, `work`).
fn await_settled(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    deadline.wait(node, "all watchdogs of high availability to be released", LOOK, || {
        let manager = ManagerStatus::read(node)?;
        let holding = holding(node, &manager)?;
        Ok(match (manager.is_fully_disarmed(), holding.is_empty()) {
            (true, true) => Progress::Done(()),
            (false, true) => Progress::Pending("the manager has not said so yet".to_owned()),
            (_, false) => Progress::Pending(format!("held on {}", holding.join(", "))),
        })
    })
}

fn command(node: &Node, words: &[&str]) -> anyhow::Result<()> {
    let args = std::iter::once("crm-command").chain(words.iter().copied());
    node.run_ok(&Cmd::new("ha-manager", args, TOOL)).map(drop)
}

/// Whether /etc/pve is there and takes changes. Without a cluster it always does.
fn has_quorum(node: &Node) -> anyhow::Result<bool> {
    let is_alone = node.is_pmxcfs_mounted() && observe::shared_conf(node)?.is_none();
    Ok(is_alone || observe::is_pmxcfs_quorate(node)?)
}

/// Whether this node has to arm it again, or may.
pub fn is_due(node: &Node) -> bool {
    ARM.is_scheduled(node) || node.exists(HA_DISARMED)
}

/// Arms it, where this product has disarmed it. Returns whether there was anything to do. Where it fails, this node goes on trying.
pub fn arm(node: &Node, deadline: Deadline) -> anyhow::Result<bool> {
    if !is_due(node) {
        return Ok(false);
    }
    let is_set = ARM.is_scheduled(node);
    if is_set {
        ARM.stop(node)?;
    }
    undo_disarm(node, deadline).map(|()| true).map_err(|error| {
        let goes_on = is_set && ARM.start(node).is_ok();
        // No command to arm it by hand: the cause may be a member whose guests would then run twice.
        let next = if goes_on { "this node tries again every 10 s" } else { "run this again" };
        anyhow::anyhow!("high availability is not armed again yet: {error:#}; {next}")
    })
}

fn undo_disarm(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    let what = "quorum, without which high availability can't be armed";
    deadline.within(node, QUORUM).wait(node, what, LOOK, || {
        Ok(if has_quorum(node)? { Progress::Done(()) } else { Progress::Pending("there is none".to_owned()) })
    })?;
    if node.pmxcfs().exists(HA_DISARMED)? {
        rearm(node, &disarmed_members(node)?, deadline)?;
        node.remove(HA_DISARMED)?;
    }
    ARM.clear(node)
}

/// Arms it, unless one of `unwatched` is offline: members that may have run guests while it was disarmed.
pub fn rearm(node: &Node, unwatched: &BTreeSet<String>, deadline: Deadline) -> anyhow::Result<()> {
    let unfenced = unfenced(node, unwatched)?.join(", ");
    if !unfenced.is_empty() {
        bail!(
            "{unfenced} went offline without a watchdog, and may still run its guests: {}",
            offline_remedy(&ManagerStatus::read(node)?)
        );
    }
    // Also where it seems armed: the manager may be about to take up the command that disarms it.
    command(node, &["arm-ha"])?;
    deadline.wait(node, "high availability to be armed", LOOK, || {
        let is_asked = node.pmxcfs().read(COMMANDS)?.is_some_and(|text| text.contains("arm-ha"));
        Ok(match (is_asked, ManagerStatus::read(node)?.is_disarmed()) {
            (false, false) => Progress::Done(()),
            (true, _) => Progress::Pending("no manager has picked up the command".to_owned()),
            (false, true) => Progress::Pending("it is disarmed".to_owned()),
        })
    })
}

/// What to do about an offline node whose resources the manager does not recover, because it is disarmed or they are frozen.
pub fn offline_remedy(manager: &ManagerStatus) -> String {
    let arm = "run \"ha-manager crm-command arm-ha\"";
    let steps = match (manager.is_disarmed(), manager.is_frozen()) {
        (true, true) => format!("{arm}; then {UNFREEZE_HINT}"),
        (true, false) => arm.to_owned(),
        (false, _) => UNFREEZE_HINT.to_owned(),
    };
    format!("bring the node back. Only if it is powered off, {steps}")
}

/// Describes the frozen resources of these offline nodes; `None` if they have none.
pub fn frozen(manager: &ManagerStatus, offline: &[String]) -> Option<String> {
    let by_node = offline.iter().map(|name| (manager.frozen_on(name).join(", "), name));
    let found = by_node.filter(|(resources, _)| !resources.is_empty());
    let found = Vec::from_iter(found.map(|(resources, name)| format!("{resources} on {name}")));
    (!found.is_empty())
        .then(|| format!("frozen HA resources of an offline node are not recovered: {}", found.join("; ")))
}

/// A warning, with its remedy, about resources that arming has left frozen. Without quorum, it is not known which nodes are offline.
pub fn left_frozen(node: &Node) -> anyhow::Result<Option<String>> {
    if !observe::is_pmxcfs_quorate(node)? {
        return Ok(None);
    }
    let (manager, online) = (ManagerStatus::read(node)?, online(node)?);
    let mut offline = node.pmxcfs().list("/etc/pve/nodes")?;
    offline.extend(
        observe::shared_conf(node)?.unwrap_or_default().nodes().into_iter().map(|member| member.name),
    );
    let offline =
        Vec::from_iter(BTreeSet::from_iter(offline).into_iter().filter(|name| !online.contains(name)));
    Ok(frozen(&manager, &offline).map(|text| format!("{text}: {}", offline_remedy(&manager))))
}

/// Disarms it so that its guests are started and shut down as any other. Nothing arms it again but [`rearm`].
pub fn let_go(node: &Node, deadline: Deadline) -> anyhow::Result<()> {
    if !ManagerStatus::read(node)?.is_disarmed() {
        command(node, &["disarm-ha", "ignore"])?;
    }
    await_settled(node, deadline)
}

/// Once the time is up or the node boots: what the unit runs. It fails, and is tried again, while an operation goes on here.
pub fn arm_as_unit(node: &Node) -> anyhow::Result<String> {
    let name = operation::UNIT.trim_end_matches(".service");
    let running = services::query(node, &[name], TIMEOUT)?;
    let is_busy = running.values().any(formats::facts::Service::is_active);
    ensure!(!is_busy, "an operation is in progress, which may cost quorum");
    let was_disarmed = node.exists(HA_DISARMED);
    undo_disarm(node, Deadline::after(node, ARMING))?;
    if !was_disarmed {
        return Ok("high availability was not disarmed any more".to_owned());
    }
    let entry = Entry {
        node: names::own_name(node).unwrap_or_default(),
        operation: "arm_high_availability".to_owned(),
        result: "succeeded".to_owned(),
        ..Entry::default()
    };
    // Nobody asked for it, so nobody is informed where no line can be written.
    let _ = audit::append(node, entry);
    // An error here would make the unit run again, with nothing left to arm.
    let frozen = left_frozen(node).ok().flatten().map(|warning| format!("; {warning}"));
    Ok(format!("high availability is armed again{}", frozen.unwrap_or_default()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_that_can_be_disarmed() {
        for (version, is) in [
            ("5.1.3", true),
            ("5.2.0", true),
            ("5.1.10-1", true),
            ("5.1.2", false),
            ("4.0.7", false),
            ("", false),
        ] {
            assert_eq!(is_able(version), is, "{version}");
        }
    }
}
