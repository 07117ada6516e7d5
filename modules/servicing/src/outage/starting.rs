//! Starts this node's guests by ascending startup order, in step with the other members, and verifies that they are
//! running. A guest whose storage is not yet active delays the later orders for a limited time. A guest that fails does
//! not prevent others from starting.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::{bail, ensure};
use formats::guest_config::GuestConfig;
use host::deadline::Expired;
use host::{Deadline, Node, Progress};
use operation::Run;
use operation::journal::unix_seconds;
use tools::guests::{self, Kind};
use tools::lrm::ManagerStatus;
use tools::{pvesm, sdn};

use super::disks::STORAGE_STATUS_TIMEOUT;
use super::progress::{Attempt, OtherMembers};
use super::{POLL_INTERVAL, TOOL_TIMEOUT, resources};
use crate::boot;
use crate::maintenance::{StoppedGuest, running_guests};

/// The lock file that vzdump holds while it runs (pve-manager `PVE/VZDump.pm`).
const VZDUMP_LOCK: &str = "/run/vzdump.lock";
/// Timeout for a guest to be listed as running. An idle LRM first has to acquire its lock, which can take two minutes
/// after a reset.
const GUEST_START_TIMEOUT: Duration = Duration::from_secs(180);
const STORAGE_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Guests that are not running, each with the reason.
pub(super) type Failures = Vec<(StoppedGuest, String)>;

/// Removes stale backup locks unless a backup is running, as Proxmox VE does at boot (PVE/API2/Nodes.pm,
/// `remove_locks_on_startup`).
pub(super) fn remove_backup_locks(run: &mut Run<'_>, own_name: &str) -> anyhow::Result<()> {
    let node = run.node;
    let find_locked = || {
        let mut locked_guests = Vec::new();
        for guest in observe::all_guests(node)?.remove(own_name).unwrap_or_default() {
            let guest = StoppedGuest { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) };
            let lock = guests::config(node, own_name, guest.kind, guest.vmid)?.lock;
            locked_guests.extend((lock.as_deref() == Some("backup")).then_some(guest));
        }
        anyhow::Ok(locked_guests)
    };
    if find_locked()?.is_empty() {
        return Ok(());
    }
    let _vzdump = match node.lock(VZDUMP_LOCK, Deadline::after(node, Duration::from_secs(10))) {
        Err(error) if error.is::<Expired>() => return Ok(()),
        lock => lock?,
    };
    for guest in find_locked()? {
        run.warn(match guests::unlock(node, guest.kind, guest.vmid) {
            Ok(()) => format!("a stale backup lock was removed from {}", guest.display_name()),
            Err(error) => {
                format!("could not remove a stale backup lock from {}: {error:#}", guest.display_name())
            }
        });
    }
    Ok(())
}

/// Makes one attempt to start each guest, waiting up to `storage_timeout` for their storages.
pub(super) fn start_all(
    run: &mut Run<'_>,
    own_name: &str,
    guests_to_start: &[StoppedGuest],
    storage_timeout: Duration,
) -> anyhow::Result<Failures> {
    let node = run.node;
    if guests_to_start.is_empty() {
        return Ok(Vec::new());
    }
    let mut orders: BTreeMap<u64, BTreeMap<u32, (&StoppedGuest, GuestConfig)>> = BTreeMap::new();
    for guest in guests_to_start {
        let config = guests::config(node, own_name, guest.kind, guest.vmid)?;
        orders.entry(config.startup.order()).or_default().insert(guest.vmid, (guest, config));
    }
    let (mut attempt, mut other_members, mut failures) =
        (Attempt::default(), OtherMembers::find(node, own_name)?, Failures::new());
    attempt.save(node)?;
    let mut storages = Storages { active: BTreeSet::new(), deadline: Deadline::after(node, storage_timeout) };
    for (order, mut group) in orders {
        if other_members.lowest_before(order).is_some() {
            let notes = run.step("wait for lower startup orders on other nodes", |run| {
                Ok((
                    run.with_deadline_suspended(|run, _| {
                        other_members.await_lower_orders(node, order, run.deadline)
                    })?,
                    String::new(),
                ))
            })?;
            notes.into_iter().for_each(|note| run.warn(note));
        }
        while let Some((guest, config)) =
            storages.next_ready(node, &group)?.and_then(|vmid| group.remove(&vmid))
        {
            let start_result = run.step(&format!("start {}", guest.display_name()), |run| {
                await_delay(run, attempt.delay.1)?;
                start(run, own_name, guest).map(|was_started| (was_started, String::new()))
            });
            match start_result {
                Ok(true) => attempt.delay = (order, unix_seconds(node) + config.startup.up),
                Ok(false) => {}
                Err(error) if node.is_terminating() => return Err(error),
                Err(error) => failures.push((guest.clone(), format!("{error:#}"))),
            }
            attempt.done.insert(guest.vmid);
            attempt.save(node)?;
        }
    }
    let (local_guests, running_now) = (observe::guests(node, own_name)?, running_guests(node, own_name)?);
    let has_stopped = |guest: &&StoppedGuest| {
        local_guests.contains(&guest.vmid) && !running_now.contains(&(guest.vmid, guest.kind))
    };
    let stopped: Vec<_> = guests_to_start
        .iter()
        .filter(has_stopped)
        .filter(|guest| failures.iter().all(|(other, _)| other != *guest))
        .collect();
    failures.extend(
        stopped.into_iter().map(|guest| (guest.clone(), "it stopped again after it was started".to_owned())),
    );
    Attempt { finished_at: Some(unix_seconds(node)), ..attempt }.save(node)?;
    Ok(failures)
}

/// Waits until the storages are active for the HA guests that the held LRM would start. Returns the guests that still
/// cannot start at the deadline.
pub(super) fn await_ha_guests(node: &Node, own_name: &str, deadline: Deadline) -> anyhow::Result<Failures> {
    deadline.wait(node, "the storages of the HA guests", STORAGE_POLL_INTERVAL, || {
        let (waiting, mut unready) = (resources::waiting_for_lrm(node, own_name)?, Failures::new());
        if waiting.is_empty() {
            return Ok(Progress::Done(unready));
        }
        if sdn::is_outdated(node)? {
            let reason = "the LRM stays stopped because this node has not loaded the SDN configuration";
            return Ok(Progress::Done(waiting.into_iter().map(|guest| (guest, reason.to_owned())).collect()));
        }
        let active = pvesm::active(node, STORAGE_STATUS_TIMEOUT)?;
        for guest in waiting {
            let needed = guests::config(node, own_name, guest.kind, guest.vmid)?.storages;
            if let Some(storage) = needed.iter().find(|storage| !active.contains_key(*storage)) {
                unready
                    .push((guest, format!("the LRM stays stopped because storage {storage} is not active")));
            }
        }
        let is_done = unready.is_empty() || deadline.is_expired(node);
        Ok(if is_done { Progress::Done(unready) } else { Progress::Pending(String::new()) })
    })
}

/// The storages that are known to be active, and the deadline for the others to become active.
struct Storages {
    active: BTreeSet<String>,
    deadline: Deadline,
}

impl Storages {
    /// Returns the first guest whose storages are active. After the deadline, returns the first guest regardless, so
    /// that its failed start reports the reason.
    fn next_ready(
        &mut self,
        node: &Node,
        group: &BTreeMap<u32, (&StoppedGuest, GuestConfig)>,
    ) -> anyhow::Result<Option<u32>> {
        let (first, deadline) = (group.keys().next().copied(), self.deadline);
        let first_ready = |active: &BTreeSet<String>| {
            let mut ready = group.iter().filter(|(_, (_, config))| {
                config.volumes.iter().all(|volume| active.contains(&volume.storage))
            });
            ready.next().map(|(vmid, _)| *vmid)
        };
        if first_ready(&self.active) == first || deadline.is_expired(node) {
            return Ok(first);
        }
        deadline.wait(node, "the guests' storages", STORAGE_POLL_INTERVAL, || {
            // If one storage makes the query hang, guests on other storages must not wait for it.
            let Ok(active) = pvesm::active(node, STORAGE_STATUS_TIMEOUT) else {
                self.deadline = Deadline::after(node, Duration::ZERO);
                return Ok(Progress::Done(first));
            };
            self.active = active.into_keys().collect();
            Ok(match first_ready(&self.active).or(first.filter(|_| deadline.is_expired(node))) {
                None => Progress::Pending(String::new()),
                next => Progress::Done(next),
            })
        })
    }
}

fn await_delay(run: &mut Run<'_>, until: u64) -> anyhow::Result<()> {
    let node = run.node;
    let delay = Deadline::after(node, Duration::from_secs(until.saturating_sub(unix_seconds(node))));
    if delay.is_expired(node) {
        return Ok(());
    }
    run.with_deadline_suspended(|_, _| {
        delay.wait(node, "the startup delay of the previous guest", POLL_INTERVAL, || {
            Ok(if delay.is_expired(node) { Progress::Done(()) } else { Progress::Pending(String::new()) })
        })
    })
}

/// Starts a guest and waits until it is running. Returns false if there was nothing to start.
fn start(run: &mut Run<'_>, own_name: &str, guest: &StoppedGuest) -> anyhow::Result<bool> {
    let (node, StoppedGuest { vmid, kind }) = (run.node, guest);
    let Some(host) = host_of(node, guest)? else {
        run.warn(format!("{} was running before the shutdown but no longer exists", guest.display_name()));
        return Ok(false);
    };
    let lock = guests::config(node, &host, *kind, *vmid)?.lock;
    // A backup starts a stopped VM in a paused state, and stops it afterwards unless a start has resumed it
    // (PVE/QemuServer.pm, `vm_start`).
    let is_paused_for_backup = host == own_name
        && lock.as_deref() == Some("backup")
        && guests::paused(node, TOOL_TIMEOUT)?.contains(vmid);
    let (is_running, is_managed) = (
        !is_paused_for_backup && is_guest_running(node, own_name, guest)?,
        boot::managed_guests(node)?.contains(vmid),
    );
    if !is_running && !is_managed {
        ensure!(host == own_name, "it has moved to {host} and is stopped there");
        let output = guests::start(node, *kind, *vmid, run.deadline.remaining(node))?;
        if !output.is_success() && !is_guest_running(node, own_name, guest)? {
            let unlock_hint = lock.map(|_| {
                format!(
                    " (if no task holds the lock, run \"{} unlock {vmid}\" on {own_name})",
                    kind.program()
                )
            });
            let unlock_hint = unlock_hint.unwrap_or_default();
            bail!("{}{unlock_hint}", output.tail().replace('\n', " | "));
        }
    }
    // The request state is corrected for a running guest too, because HA would otherwise stop it.
    if !is_running && is_managed
        || resources::guests_in_state(node, |state| state == "stopped")?.contains(vmid)
    {
        resources::request_state(node, guest, "started")?;
    }
    if is_running {
        return Ok(false);
    }
    run.deadline.within(node, GUEST_START_TIMEOUT).wait(node, "the guest to start", POLL_INTERVAL, || {
        if is_guest_running(node, own_name, guest)? {
            return Ok(Progress::Done(true));
        }
        let has_ha_given_up =
            is_managed && ManagerStatus::read(node)?.state_of(&kind.sid(*vmid)) == Some("error");
        ensure!(!has_ha_given_up, "HA failed to start it: see \"journalctl -u pve-ha-lrm\" on its node");
        Ok(Progress::Pending("it is still stopped".to_owned()))
    })
}

fn host_of(node: &Node, guest: &StoppedGuest) -> anyhow::Result<Option<String>> {
    let is_same_guest = |other: &formats::facts::Guest| {
        other.vmid == guest.vmid && Kind::from_vmlist(&other.kind) == guest.kind
    };
    Ok(observe::all_guests(node)?
        .into_iter()
        .find(|(_, node_guests)| node_guests.iter().any(is_same_guest))
        .map(|(name, _)| name))
}

/// Returns whether the guest is running on its current node, to which HA may have moved it.
fn is_guest_running(node: &Node, own_name: &str, guest: &StoppedGuest) -> anyhow::Result<bool> {
    Ok(match host_of(node, guest)? {
        Some(host) if host == own_name => {
            guests::running(node, guest.kind, TOOL_TIMEOUT)?.contains(&guest.vmid)
        }
        Some(host) => guests::state_on(node, &host, guest.kind, guest.vmid)? != "stopped",
        None => false,
    })
}
