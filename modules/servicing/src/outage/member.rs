//! A member's part of a shutdown. The leader asks for each by the ssh that Proxmox VE has between members, so these words stay the same in
//! every release.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, bail};
use formats::ceph::parse_global;
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF};
use host::{Cmd, Deadline, Node, Progress};
use tools::{ceph, guests, mounts, names, pmxcfs, services, tasks};

use super::hold::{self, Hold};
use super::progress::{Attempt, Status};
use super::start::{self, AT_BOOT};
use super::stopping::Stopping;
use super::{LOOK, TOOL_TIMEOUT};
use crate::maintenance::{Stopped, running_guests};

/// The program's word for it.
pub const COMMAND: &str = "__shutdown";
/// Who holds it has yet to report what the shutdown did.
pub const REPORTING: &str = "/run/sddc-pve/shutdown.lock";
/// Begins the line of an answer that lists the startup orders of the running guests.
pub(super) const ORDERS: &str = "startup orders:";
const OFF: &str = "sddc-pve-power-off.service";
/// For that report.
const LAST_WORDS: Duration = Duration::from_secs(10);

/// Does one part; returns what a person should know of it, a line each.
pub fn act(node: &Node, words: &[String]) -> anyhow::Result<String> {
    let number = |word: &String| word.parse::<u64>().with_context(|| format!("{word:?} is not a number"));
    let after = |word: &String| anyhow::Ok(Deadline::after(node, Duration::from_secs(number(word)?)));
    match words {
        [part] if part == "ready" => end_start(node)?,
        [part, seconds, osds] if part == "guests" => {
            return stop_guests(node, number(osds)?, after(seconds)?);
        }
        [part, osds] if part == "record" => {
            let own = names::own_name(node)?;
            let (now, mut notes) = end_jobs(node, &own)?;
            // Without a record the leader must not go on: a later one would lack the guests that are off by then.
            remember(node, &now, number(osds)?)?;
            let mut orders = BTreeSet::new();
            for guest in now {
                orders.insert(guests::config(node, &own, guest.kind, guest.vmid)?.startup.order());
            }
            notes.push(orders.iter().fold(ORDERS.to_owned(), |line, order| format!("{line} {order}")));
            return Ok(notes.join("\n"));
        }
        [part, order, limit, seconds] if part == "order" => {
            let own = names::own_name(node)?;
            let mut stopping = Stopping::new(node, &own, after(seconds)?);
            stopping.shut_down_order(number(order)?, after(limit)?)?;
            return Ok(stopping.notes.join("\n"));
        }
        [part, age] if part == "status" => {
            return Ok(serde_json::to_string(&Status::own(node, number(age)?)?)?);
        }
        [part, rest @ ..] if part == "off" => begin_power_off(node, rest)?,
        [part, seconds, first] if part == "last" => power_off(node, first, after(seconds)?)?,
        _ => bail!("{words:?} is not a part of a shutdown"),
    }
    Ok(String::new())
}

/// Why this is no moment to shut this node down.
pub fn obstacles(node: &Node) -> anyhow::Result<Vec<String>> {
    let mut found =
        BTreeSet::from_iter(tasks::running(node)?.iter().map(|task| format!("a {} is running", task.kind)));
    let other = operation::unfinished(node)?
        .filter(|journal| !["shutdown", start::KIND].contains(&journal.kind.as_str()));
    found.extend(other.map(|journal| format!("{} is unfinished", journal.title())));
    Ok(Vec::from_iter(found))
}

/// A line for each running guest with a lock that would keep it from starting again.
pub fn locked_guests(node: &Node, own: &str) -> anyhow::Result<Vec<String>> {
    let mut lines = Vec::new();
    for (vmid, kind) in running_guests(node, own)? {
        let lock = guests::config(node, own, kind, vmid)?.lock.filter(|lock| lock != "backup");
        let title = Stopped { vmid, kind }.title();
        lines.extend(lock.map(|lock| {
            format!("{title} on {own} is locked ({lock}). It is shut down like the others, but does not start again until it is unlocked")
        }));
    }
    Ok(lines)
}

/// The power may fail again while the cluster starts.
fn end_start(node: &Node) -> anyhow::Result<()> {
    AT_BOOT.stop(node)?;
    let is_starting = operation::unfinished(node)?.is_some_and(|journal| journal.kind == start::KIND);
    if is_starting
        && services::query(node, &["sddc-pve-operation"], TOOL_TIMEOUT)?.values().any(|unit| unit.is_active())
    {
        services::systemctl(node, &["kill", "--signal=KILL", operation::UNIT], TOOL_TIMEOUT)?;
    }
    Ok(())
}

fn stop_guests(node: &Node, osds: u64, deadline: Deadline) -> anyhow::Result<String> {
    let own = names::own_name(node)?;
    let mut stopping = Stopping::new(node, &own, deadline);
    let (now, mut notes) = end_jobs(node, &own)?;
    // A full disk must not leave guests running until the power goes.
    if let Err(error) = remember(node, &now, osds) {
        notes.push(format!("the guests that run were not noted, so those with onboot will start: {error:#}"));
    }
    stopping.notes = notes;
    stopping.shut_down_all()?;
    unmount_ceph(node)?;
    Ok(stopping.notes.join("\n"))
}

/// Ends scheduled jobs. Returns the guests that run then, and what the user should know.
fn end_jobs(node: &Node, own: &str) -> anyhow::Result<(Vec<Stopped>, Vec<String>)> {
    let mut notes = Vec::from_iter(
        hold::stop_scheduler(node).err().map(|error| format!("the scheduler was not stopped: {error:#}")),
    );
    // As pve-guests.service does first: a backup locks its guest, and may have started one that was off.
    if tasks::running(node)?.iter().any(tasks::Task::is_backup) {
        node.run(&Cmd::new("vzdump", ["--stop"], TOOL_TIMEOUT))?;
        notes.push("a backup was stopped".to_owned());
    }
    let now = Vec::from_iter(running_guests(node, own)?.into_iter().map(|(vmid, kind)| Stopped { vmid, kind }));
    Ok((now, notes))
}

fn remember(node: &Node, now: &[Stopped], osds: u64) -> anyhow::Result<()> {
    // Guests that the start is still trying count as running.
    let mut hold =
        if AT_BOOT.is_scheduled(node) { Hold::load(node)?.unwrap_or_default() } else { Hold::in_force(node)? };
    hold.guests.retain(|guest| !now.contains(guest));
    hold.guests.extend_from_slice(now);
    // The record of the guests must not depend on this. Without the list, the start waits for all configured nodes.
    hold.members.extend(online(node).unwrap_or_else(|_| configured(node)));
    hold.osds = hold.osds.max(osds);
    Attempt::forget(node)?;
    // In this order no boot finds guests held and nobody to start them.
    AT_BOOT.schedule_at_boot(node)?;
    hold.place(node)
}

/// A node hangs on its way down where a file system is mounted whose monitors are gone. pvestatd would mount it again.
fn unmount_ceph(node: &Node) -> anyhow::Result<()> {
    let Some(conf) = node.pmxcfs().read(ceph::CONF)?.map(|text| parse_global(&text)) else { return Ok(()) };
    let mounted = mounts::ceph_mounts(node, &conf.fsid, &conf.monitors)?;
    if !mounted.is_empty() {
        services::systemctl(node, &["stop", "pvestatd"], TOOL_TIMEOUT)?;
        mounts::unmount(node, mounted.iter().map(String::as_str));
    }
    Ok(())
}

pub(super) fn online(node: &Node) -> anyhow::Result<Vec<String>> {
    Ok(pmxcfs::members(node)?.online())
}

/// The nodes in corosync's own copy of its configuration, which does not need pmxcfs.
fn configured(node: &Node) -> Vec<String> {
    let conf = node.read(LOCAL_CONF).ok().flatten().and_then(|text| CorosyncConf::parse(&text).ok());
    conf.unwrap_or_default().nodes().into_iter().map(|listed| listed.name).collect()
}

/// In a unit, so that the leader has its answer first.
fn begin_power_off(node: &Node, words: &[String]) -> anyhow::Result<()> {
    if node.exists(&format!("/run/systemd/transient/{OFF}")) {
        return Ok(());
    }
    let (unit, program) = (format!("--unit={OFF}"), operation::program_path());
    let args =
        [&unit, "--description=sddc.pve: power off", "--collect", "--quiet", "--", &program, COMMAND, "last"];
    let args = args.into_iter().chain(words.iter().map(String::as_str));
    node.run_ok(&Cmd::new("systemd-run", args, TOOL_TIMEOUT)).map(drop)
}

/// `first` names the members that go before this one, with commas, or is "-". Whatever comes of the waits, the node goes.
fn power_off(node: &Node, first: &str, deadline: Deadline) -> anyhow::Result<()> {
    let _ = operation::wait_until_unloaded(node, operation::UNIT, Deadline::after(node, LAST_WORDS));
    let _ = node.lock(REPORTING, Deadline::after(node, LAST_WORDS));
    let _ = deadline.wait(node, "other nodes to power off first", LOOK, || {
        let is_on =
            first != "-" && online(node)?.iter().any(|name| first.split(',').any(|other| other == name));
        Ok(if is_on { Progress::Pending(first.to_owned()) } else { Progress::Done(()) })
    });
    services::systemctl(node, &["poweroff"], TOOL_TIMEOUT)
}
