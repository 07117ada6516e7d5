//! The steps of a shutdown that run on each member. The leader invokes them over the SSH access that Proxmox VE sets up
//! between members, so their arguments must stay the same in every release.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, bail};
use formats::corosync_conf::{CorosyncConf, LOCAL_CONF};
use host::paths::RUNTIME_DIR;
use host::{Cmd, Deadline, Lock, Node, Progress};
use observe::controller::Controller;
use operation::hold::{self, Hold};
use tools::{ceph, guests, mounts, names, pmxcfs, services, tasks};

use super::progress::{Attempt, Status};
use super::start::{self, AT_BOOT};
use super::stopping::GuestShutdown;
use super::{POLL_INTERVAL, TOOL_TIMEOUT};
use crate::boot;
use crate::maintenance::{StoppedGuest, running_guests};

/// The subcommand of the `pve` binary that runs one of these steps.
pub const COMMAND: &str = "__shutdown";
/// The lock file of [`delay_power_off`].
const REPORT_LOCK: &str = "/run/sddc-pve/shutdown.lock";
/// Prefix of the response line that lists the startup orders of the running guests.
pub(super) const ORDERS_PREFIX: &str = "startup orders:";
const POWER_OFF_UNIT: &str = "sddc-pve-power-off.service";
/// Timeout for each wait before the power-off. These waits give the module time to report its result.
const REPORT_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the step that `step_args` specifies. Returns the step's response, or its notes for the administrator, one per
/// line.
pub fn run_step(node: &Node, step_args: &[String]) -> anyhow::Result<String> {
    let parse_number =
        |argument: &String| argument.parse::<u64>().with_context(|| format!("{argument:?} is not a number"));
    let deadline_after =
        |argument: &String| anyhow::Ok(Deadline::after(node, Duration::from_secs(parse_number(argument)?)));
    match step_args {
        [step] if step == "ready" => abort_start(node)?,
        [step, seconds, osds] if step == "guests" => {
            return stop_guests(node, parse_number(osds)?, deadline_after(seconds)?);
        }
        [step, osds] if step == "record" => {
            let own_name = names::own_name(node)?;
            let (running_guests, mut notes) = stop_jobs(node, &own_name)?;
            // The leader must not continue unless this succeeds, because a later record would miss the guests that have
            // been shut down by then.
            record_guests(node, &running_guests, parse_number(osds)?)?;
            let mut orders = BTreeSet::new();
            for guest in running_guests {
                orders.insert(guests::config(node, &own_name, guest.kind, guest.vmid)?.startup.order());
            }
            notes.push(orders.iter().fold(ORDERS_PREFIX.to_owned(), |line, order| format!("{line} {order}")));
            return Ok(notes.join("\n"));
        }
        [step, order, limit, seconds] if step == "order" => {
            let own_name = names::own_name(node)?;
            let mut shutdown = GuestShutdown::new(node, &own_name, deadline_after(seconds)?);
            shutdown.shut_down_order(parse_number(order)?, deadline_after(limit)?)?;
            return Ok(shutdown.notes.join("\n"));
        }
        [step, age] if step == "status" => {
            return Ok(serde_json::to_string(&Status::local(node, parse_number(age)?)?)?);
        }
        [step, rest @ ..] if step == "off" => {
            let _lock = delay_power_off(node);
            begin_power_off(node, rest)?;
            return Ok(record_if_missed(node));
        }
        [step, seconds, predecessors] if step == "last" => {
            power_off(node, predecessors, deadline_after(seconds)?)?
        }
        _ => bail!("{step_args:?} is not a valid shutdown step"),
    }
    Ok(String::new())
}

/// Returns the reasons why this node should not be shut down right now.
pub fn obstacles(node: &Node) -> anyhow::Result<Vec<String>> {
    // The shutdown stops the guests anyway, and an interrupted one may still be doing so.
    let running = tasks::running(node)?.into_iter().filter(|task| !task.is_power_change());
    let mut reasons: BTreeSet<_> = running.map(|task| format!("{task} is running")).collect();
    let other_operation = operation::unfinished(node)?
        .filter(|journal| !["shutdown", start::KIND].contains(&journal.kind.as_str()));
    reasons.extend(other_operation.map(|journal| format!("{} is unfinished", journal.title())));
    Ok(Vec::from_iter(reasons))
}

/// Returns a warning for each running guest with a lock that would prevent it from starting again, and one if the
/// shutdown would stop the controller.
pub fn warnings(node: &Node, own_name: &str) -> anyhow::Result<Vec<String>> {
    let controller = Controller::detect(node)?;
    let controller_warning = |name: &str| {
        format!(
            "this playbook depends on {name}, so its output may end early. The shutdown continues without it: see \
             \"journalctl -u {}\" on the nodes afterwards",
            operation::UNIT
        )
    };
    let mut lines = Vec::from_iter(controller.is_this_node.then(|| controller_warning(own_name)));
    for (vmid, kind) in running_guests(node, own_name)? {
        let config = guests::config(node, own_name, kind, vmid)?;
        let guest_name = StoppedGuest { vmid, kind }.display_name();
        lines.extend(controller.is_in(&config).then(|| controller_warning(&guest_name)));
        lines.extend(config.lock.filter(|lock| lock != "backup").map(|lock| {
            format!("{guest_name} on {own_name} is locked ({lock}). It will be shut down like the other guests, but will not start \
                 again until it is unlocked")
        }));
    }
    Ok(lines)
}

/// Aborts a guest startup that is in progress. The power may fail again while the cluster is starting.
fn abort_start(node: &Node) -> anyhow::Result<()> {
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
    let own_name = names::own_name(node)?;
    let mut shutdown = GuestShutdown::new(node, &own_name, deadline);
    let (running_guests, mut notes) = stop_jobs(node, &own_name)?;
    // A full disk must not cause guests to keep running until the power is cut.
    if let Err(error) = record_guests(node, &running_guests, osds) {
        notes.push(not_recorded_note(&error));
        let remembered = hold::remember_unsaved(node, &running_guests);
        notes.extend(
            remembered.err().map(|error| format!("sddc.pve.start will not find them either: {error:#}")),
        );
    }
    shutdown.notes = notes;
    shutdown.shut_down_all()?;
    unmount_ceph(node)?;
    Ok(shutdown.notes.join("\n"))
}

/// Stops scheduled jobs and backups. Returns the guests that are running afterwards, and notes for the user.
fn stop_jobs(node: &Node, own_name: &str) -> anyhow::Result<(Vec<StoppedGuest>, Vec<String>)> {
    let mut notes = Vec::from_iter(
        hold::stop_scheduler(node).err().map(|error| format!("could not stop the scheduler: {error:#}")),
    );
    // pve-guests.service also stops backups first. A backup locks its guest, and may have started a guest that was
    // stopped.
    if tasks::running(node)?.iter().any(tasks::Task::is_backup) {
        node.run(&Cmd::new("vzdump", ["--stop"], TOOL_TIMEOUT))?;
        notes.push("a running backup was stopped".to_owned());
    }
    let running_guests: Vec<_> =
        running_guests(node, own_name)?.into_iter().map(|(vmid, kind)| StoppedGuest { vmid, kind }).collect();
    Ok((running_guests, notes))
}

fn record_guests(node: &Node, running_guests: &[StoppedGuest], osds: u64) -> anyhow::Result<()> {
    // Guests whose startup is still being retried count as running.
    let mut hold =
        if AT_BOOT.is_scheduled(node) { Hold::load(node)?.unwrap_or_default() } else { Hold::active(node)? };
    // So do the guests that Proxmox VE is about to start, for example as soon as the node has quorum.
    let is_about_to_start = !hold::is_holding(node) && hold::is_booting(node)?;
    let awaited = if is_about_to_start {
        boot::guests_started_at_boot(node, &names::own_name(node)?)?
    } else {
        Vec::new()
    };
    for guests in [&hold::unsaved_guests(node)?, &awaited, running_guests] {
        hold::add_guests(&mut hold.guests, guests);
    }
    // Recording the guests must not fail because the member list is unreadable. In that case the next startup waits for
    // all configured nodes.
    hold.members.extend(online(node).unwrap_or_else(|_| configured_nodes(node)));
    hold.osds = hold.osds.max(osds);
    Attempt::remove(node)?;
    // The unit is installed first, so that the node can never boot with its guests held and nothing to start them.
    AT_BOOT.schedule_at_boot(node)?;
    hold.activate(node)
}

/// Records the guests of a member that the leader could not reach in the earlier steps. Returns a note if that fails.
fn record_if_missed(node: &Node) -> String {
    if hold::is_holding(node) {
        return String::new();
    }
    let stopped = names::own_name(node).and_then(|own_name| stop_jobs(node, &own_name));
    let recorded = stopped.and_then(|(running_guests, _)| record_guests(node, &running_guests, 0));
    recorded.err().map(|error| not_recorded_note(&error)).unwrap_or_default()
}

fn not_recorded_note(error: &anyhow::Error) -> String {
    format!("could not record the running guests, so those with onboot will start instead: {error:#}")
}

/// Unmounts Ceph file systems, because a node hangs during shutdown if their monitors are already down. pvestatd is
/// stopped first, because it would otherwise mount them again.
fn unmount_ceph(node: &Node) -> anyhow::Result<()> {
    let Some(conf) = ceph::conf(node)?.global() else { return Ok(()) };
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

/// Returns the nodes in the local copy of corosync.conf, which is readable without pmxcfs.
fn configured_nodes(node: &Node) -> Vec<String> {
    let conf = node.read(LOCAL_CONF).ok().flatten().and_then(|text| CorosyncConf::parse(&text).ok());
    conf.unwrap_or_default().nodes().into_iter().map(|configured| configured.name).collect()
}

/// Makes a power-off wait until the returned lock is dropped, for at most [`REPORT_TIMEOUT`]. The lock is shared,
/// because the module of an interrupted run may still be running. A shutdown continues without it.
pub fn delay_power_off(node: &Node) -> Option<Lock> {
    node.create_private_dir(RUNTIME_DIR).ok()?;
    node.lock_shared(REPORT_LOCK, Deadline::after(node, Duration::ZERO)).ok()
}

/// Starts the power-off in a transient unit, so that the leader receives the response first.
fn begin_power_off(node: &Node, step_args: &[String]) -> anyhow::Result<()> {
    if node.exists(&format!("/run/systemd/transient/{POWER_OFF_UNIT}")) {
        return Ok(());
    }
    let (unit, program) = (format!("--unit={POWER_OFF_UNIT}"), operation::program_path());
    let args =
        [&unit, "--description=sddc.pve: power off", "--collect", "--quiet", "--", &program, COMMAND, "last"];
    let args = args.into_iter().chain(step_args.iter().map(String::as_str));
    node.run_ok(&Cmd::new("systemd-run", args, TOOL_TIMEOUT)).map(drop)
}

/// Powers this node off after the members in `predecessors`, which is a comma-separated list or "-" for none. The node
/// powers off even if a wait fails.
fn power_off(node: &Node, predecessors: &str, deadline: Deadline) -> anyhow::Result<()> {
    let _ = operation::wait_until_unloaded(node, operation::UNIT, Deadline::after(node, REPORT_TIMEOUT));
    let _ = node.lock(REPORT_LOCK, Deadline::after(node, REPORT_TIMEOUT));
    let _ = deadline.wait(node, "other nodes to power off first", POLL_INTERVAL, || {
        let is_waiting = predecessors != "-"
            && online(node)?.iter().any(|name| predecessors.split(',').any(|other| other == name));
        Ok(if is_waiting { Progress::Pending(predecessors.to_owned()) } else { Progress::Done(()) })
    });
    services::systemctl(node, &["poweroff"], TOOL_TIMEOUT)
}
