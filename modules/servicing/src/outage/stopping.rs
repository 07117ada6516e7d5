//! Shuts this node's guests down by descending startup order, as Proxmox VE does (PVE/API2/Nodes.pm, `stopall`). A slow
//! guest delays the next order only for a limited time, and then continues to shut down in the background. Guests are
//! stopped forcibly only at the deadline of the whole shutdown.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::ensure;
use formats::guest_config::GuestConfig;
use host::{Deadline, Node, Progress};
use tools::guests::{self, Kind};

use super::{POLL_INTERVAL, TOOL_TIMEOUT};
use crate::boot;
use crate::maintenance::{SHUTDOWN_TIMEOUT, StoppedGuest};

/// The maximum number of concurrent requests. Each `qm` call starts a Perl process that uses 150 MB of memory.
const MAX_PARALLEL: usize = 16;
/// The time reserved for each later startup order.
const RESERVED_PER_ORDER: Duration = Duration::from_secs(20);
/// A timeout that is long enough to deliver a request. The guest continues to shut down after the command has timed
/// out.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);
/// The interval at which a refused request is retried.
const RETRY_INTERVAL: Duration = Duration::from_secs(15);

struct Guest {
    id: StoppedGuest,
    config: GuestConfig,
}

/// The shutdown of this node's running guests.
pub(super) struct GuestShutdown<'n> {
    node: &'n Node,
    own_name: &'n str,
    deadline: Deadline,
    /// The reason why each guest's last shutdown request was refused.
    refused: BTreeMap<u32, String>,
    /// Notes for the user, one per line.
    pub(super) notes: Vec<String>,
}

impl<'n> GuestShutdown<'n> {
    pub(super) fn new(node: &'n Node, own_name: &'n str, deadline: Deadline) -> Self {
        Self { node, own_name, deadline, refused: BTreeMap::new(), notes: Vec::new() }
    }

    /// Requests the shutdown of the guests with this startup order. Waits until they have stopped, their `down` timeout
    /// has expired, or `limit` is reached.
    pub(super) fn shut_down_order(&mut self, order: u64, limit: Deadline) -> anyhow::Result<()> {
        let node = self.node;
        let group = self.running(|guest| guest.config.startup.order() == order)?;
        let longest_timeout = group.iter().map(|guest| down_timeout(&guest.config)).max();
        let limit = limit.within(node, longest_timeout.unwrap_or_default());
        let pending = self.request_shutdown(&group, limit);
        limit.wait(node, "the guests to shut down", POLL_INTERVAL, || {
            let is_done =
                limit.is_expired(node) || self.running(|guest| pending.contains(&guest.id.vmid))?.is_empty();
            Ok(if is_done { Progress::Done(()) } else { Progress::Pending(String::new()) })
        })
    }

    /// Shuts all guests down, and forcibly stops those that are still running at the deadline.
    pub(super) fn shut_down_all(&mut self) -> anyhow::Result<()> {
        let (node, deadline) = (self.node, self.deadline);
        let orders: BTreeSet<_> =
            self.running(|_| true)?.iter().map(|guest| guest.config.startup.order()).collect();
        if orders.is_empty() {
            return Ok(());
        }
        for (later_orders, order) in orders.into_iter().enumerate().rev() {
            self.shut_down_order(
                order,
                deadline.within(node, time_for_order(deadline.remaining(node), later_orders)),
            )?;
        }
        let mut next_retry = Deadline::after(node, Duration::ZERO);
        let overdue = deadline.wait(node, "the guests to shut down", POLL_INTERVAL, || {
            let mut remaining = self.running(|_| true)?;
            if remaining.is_empty() || deadline.is_expired(node) {
                return Ok(Progress::Done(remaining));
            }
            if next_retry.is_expired(node) {
                remaining.retain(|guest| self.refused.contains_key(&guest.id.vmid));
                self.request_shutdown(&remaining, Deadline::after(node, DELIVERY_TIMEOUT));
                next_retry = Deadline::after(node, RETRY_INTERVAL);
            }
            Ok(Progress::Pending(String::new()))
        })?;
        self.force_stop(&overdue)
    }

    /// Returns the running guests that satisfy `matches`. `qm` and `pct` take a second each, so each is called only if
    /// needed.
    fn running(&self, matches: impl Fn(&Guest) -> bool) -> anyhow::Result<Vec<Guest>> {
        let mut matching = Vec::new();
        for guest in observe::all_guests(self.node)?.remove(self.own_name).unwrap_or_default() {
            let id = StoppedGuest { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) };
            let guest = Guest { config: guests::config(self.node, self.own_name, id.kind, id.vmid)?, id };
            matching.extend(matches(&guest).then_some(guest));
        }
        for kind in [Kind::Qemu, Kind::Lxc] {
            if matching.iter().any(|guest| guest.id.kind == kind) {
                let running = guests::running(self.node, kind, TOOL_TIMEOUT)?;
                matching.retain(|guest| guest.id.kind != kind || running.contains(&guest.id.vmid));
            }
        }
        Ok(matching)
    }

    /// Sends a shutdown request to each guest. Returns the guests that accepted it and may still be running.
    fn request_shutdown(&mut self, group: &[Guest], limit: Deadline) -> BTreeSet<u32> {
        let (node, deadline) = (self.node, self.deadline);
        self.resume_paused(group);
        // If the HA state is unreadable, `qm` cannot forward a request to HA either.
        let managed = boot::managed_guests(node).unwrap_or_default();
        let results = node.parallel_map(group, MAX_PARALLEL, |Guest { id, config }| {
            let timeout = match () {
                // The command returns immediately, and HA stops the guest forcibly when the timeout expires.
                () if managed.contains(&id.vmid) => deadline.remaining(node),
                // Slow guests must not delay the requests to the other guests.
                () if group.len() > MAX_PARALLEL => DELIVERY_TIMEOUT.min(deadline.remaining(node)),
                () => limit.remaining(node).max(DELIVERY_TIMEOUT).min(deadline.remaining(node)),
            };
            let request_deadline = Deadline::after(node, Duration::from_secs(timeout.as_secs()));
            let shut_down = if config.lock.is_some() { guests::shut_down_locked } else { guests::shut_down };
            match shut_down(node, id.kind, id.vmid, timeout) {
                Ok(output) if output.is_success() => Ok(managed.contains(&id.vmid)),
                Ok(_) if request_deadline.is_expired(node) => Ok(true),
                Ok(output) => Err(output.tail().replace('\n', " | ")),
                Err(error) => Err(format!("{error:#}")),
            }
        });
        let mut pending = BTreeSet::new();
        for (guest, result) in group.iter().zip(results) {
            self.refused.remove(&guest.id.vmid);
            match result {
                Ok(is_pending) => pending.extend(is_pending.then_some(guest.id.vmid)),
                Err(reason) => _ = self.refused.insert(guest.id.vmid, reason),
            }
        }
        pending
    }

    /// Resumes paused VMs, which Proxmox VE refuses to shut down. If a VM cannot be resumed, that refusal is reported
    /// later.
    fn resume_paused(&mut self, group: &[Guest]) {
        if group.iter().all(|guest| guest.id.kind == Kind::Lxc) {
            return;
        }
        let paused = guests::paused(self.node, TOOL_TIMEOUT).unwrap_or_default();
        for guest in group.iter().filter(|guest| paused.contains(&guest.id.vmid)) {
            if guests::resume(self.node, guest.id.vmid).is_ok_and(|output| output.is_success()) {
                self.notes.push(format!(
                    "{} was paused and has been resumed so that it can shut down",
                    guest.id.display_name()
                ));
            }
        }
    }

    fn force_stop(&mut self, overdue: &[Guest]) -> anyhow::Result<()> {
        if overdue.is_empty() {
            return Ok(());
        }
        let node = self.node;
        // The results are ignored, because the list of running guests shows whether each stop succeeded.
        node.parallel_map(overdue, MAX_PARALLEL, |Guest { id, config }| {
            guests::stop(node, id.kind, id.vmid, config.lock.is_some()).is_ok()
        });
        let remaining: Vec<_> = self.running(|_| true)?.into_iter().map(|guest| guest.id).collect();
        for Guest { id, .. } in overdue.iter().filter(|guest| !remaining.contains(&guest.id)) {
            self.notes.push(match self.refused.get(&id.vmid) {
                Some(reason) => format!(
                    "{} refused to shut down ({reason}) and was stopped forcibly at the deadline",
                    id.display_name()
                ),
                None => format!(
                    "{} did not shut down in time and was stopped forcibly at the deadline",
                    id.display_name()
                ),
            });
        }
        let remaining: Vec<_> = remaining.iter().map(StoppedGuest::display_name).collect();
        ensure!(
            remaining.is_empty(),
            "{}",
            [&self.notes[..], &[format!("could not stop {}", remaining.join(", "))]].concat().join("; ")
        );
        Ok(())
    }
}

fn down_timeout(config: &GuestConfig) -> Duration {
    config.startup.down.map_or(SHUTDOWN_TIMEOUT, Duration::from_secs)
}

/// Returns how long a member waits at most for its guests with this startup order, if that can be determined.
pub(super) fn longest_wait(node: &Node, name: &str, order: u64) -> Option<Duration> {
    let mut longest = None;
    for guest in observe::all_guests(node).ok()?.remove(name)? {
        let config = guests::config(node, name, Kind::from_vmlist(&guest.kind), guest.vmid).ok()?;
        longest = longest.max((config.startup.order() == order).then(|| down_timeout(&config)));
    }
    longest
}

/// Returns how long one startup order may delay the next, given the remaining time and the number of later orders.
pub(super) fn time_for_order(remaining: Duration, later_orders: usize) -> Duration {
    let later_orders = u32::try_from(later_orders).unwrap_or(u32::MAX - 1);
    remaining
        .saturating_sub(RESERVED_PER_ORDER.saturating_mul(later_orders))
        .max(remaining / (later_orders + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_guest_leaves_time_for_the_later_orders() {
        let seconds =
            |remaining, later_orders| time_for_order(Duration::from_secs(remaining), later_orders).as_secs();
        assert_eq!([seconds(500, 0), seconds(500, 4), seconds(60, 5), seconds(0, 3)], [500, 420, 10, 0]);
    }
}
