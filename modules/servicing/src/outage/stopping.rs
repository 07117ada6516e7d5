//! Shuts this node's guests down by descending startup order, as Proxmox VE does (PVE/API2/Nodes.pm, `stopall`). A slow guest delays the
//! next order only for a limited time, and keeps shutting down after that. Force is used only at the deadline of the whole shutdown.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::ensure;
use formats::guest_config::GuestConfig;
use host::{Deadline, Node, Progress};
use tools::guests::{self, Kind};

use super::{LOOK, TOOL_TIMEOUT, resources};
use crate::maintenance::{SHUTDOWN_TIMEOUT, Stopped};

/// Each `qm` is a Perl process of 150 MB.
const PARALLEL: usize = 16;
/// The time that is reserved for each later order.
const RESERVED: Duration = Duration::from_secs(20);
/// Enough to deliver a request. The guest continues to shut down after the command has timed out.
const DELIVERY: Duration = Duration::from_secs(5);
/// The interval at which a refused request is repeated.
const RETRY: Duration = Duration::from_secs(15);

struct Guest {
    id: Stopped,
    config: GuestConfig,
}

/// The shutdown of this node's running guests.
pub(super) struct Stopping<'n> {
    node: &'n Node,
    own: &'n str,
    deadline: Deadline,
    /// Why a guest's last request was refused.
    refused: BTreeMap<u32, String>,
    /// What the user should know, a line each.
    pub(super) notes: Vec<String>,
}

impl<'n> Stopping<'n> {
    pub(super) fn new(node: &'n Node, own: &'n str, deadline: Deadline) -> Self {
        Self { node, own, deadline, refused: BTreeMap::new(), notes: Vec::new() }
    }

    /// Asks the guests of one order to shut down, and waits until they are off, their `down` time is over, or `limit` is.
    pub(super) fn shut_down_order(&mut self, order: u64, limit: Deadline) -> anyhow::Result<()> {
        let node = self.node;
        let group = self.running(|guest| guest.config.startup.order() == order)?;
        let longest =
            group.iter().map(|guest| guest.config.startup.down.map_or(SHUTDOWN_TIMEOUT, Duration::from_secs)).max();
        let limit = limit.within(node, longest.unwrap_or_default());
        let pending = self.request(&group, limit);
        limit.wait(node, "the guests to shut down", LOOK, || {
            let is_done =
                limit.is_expired(node) || self.running(|guest| pending.contains(&guest.id.vmid))?.is_empty();
            Ok(if is_done { Progress::Done(()) } else { Progress::Pending(String::new()) })
        })
    }

    /// Shuts all guests down, and stops those by force that still run at the deadline.
    pub(super) fn shut_down_all(&mut self) -> anyhow::Result<()> {
        let (node, deadline) = (self.node, self.deadline);
        let orders =
            BTreeSet::from_iter(self.running(|_| true)?.iter().map(|guest| guest.config.startup.order()));
        if orders.is_empty() {
            return Ok(());
        }
        for (later, order) in orders.into_iter().enumerate().rev() {
            self.shut_down_order(order, deadline.within(node, share(deadline.remaining(node), later)))?;
        }
        let mut retry = Deadline::after(node, Duration::ZERO);
        let late = deadline.wait(node, "the guests to shut down", LOOK, || {
            let mut left = self.running(|_| true)?;
            if left.is_empty() || deadline.is_expired(node) {
                return Ok(Progress::Done(left));
            }
            if retry.is_expired(node) {
                left.retain(|guest| self.refused.contains_key(&guest.id.vmid));
                self.request(&left, Deadline::after(node, DELIVERY));
                retry = Deadline::after(node, RETRY);
            }
            Ok(Progress::Pending(String::new()))
        })?;
        self.force(&late)
    }

    /// The running guests among those that match. `qm` and `pct` take a second each, so only those that are needed are called.
    fn running(&self, matches: impl Fn(&Guest) -> bool) -> anyhow::Result<Vec<Guest>> {
        let mut all = Vec::new();
        for guest in observe::all_guests(self.node)?.remove(self.own).unwrap_or_default() {
            let id = Stopped { vmid: guest.vmid, kind: Kind::from_vmlist(&guest.kind) };
            let guest = Guest { config: guests::config(self.node, self.own, id.kind, id.vmid)?, id };
            all.extend(matches(&guest).then_some(guest));
        }
        for kind in [Kind::Qemu, Kind::Lxc] {
            if all.iter().any(|guest| guest.id.kind == kind) {
                let running = guests::running(self.node, kind, TOOL_TIMEOUT)?;
                all.retain(|guest| guest.id.kind != kind || running.contains(&guest.id.vmid));
            }
        }
        Ok(all)
    }

    /// Returns the guests that have accepted the request, and may not be off yet.
    fn request(&mut self, group: &[Guest], limit: Deadline) -> BTreeSet<u32> {
        let (node, deadline) = (self.node, self.deadline);
        self.resume_paused(group);
        // If HA's state can't be read, `qm` can't hand a request to it either.
        let managed = resources::managed(node).unwrap_or_default();
        let answers = node.parallel_map(group, PARALLEL, |Guest { id, config }| {
            let timeout = match () {
                // The command returns at once, and HA uses force when the timeout is over.
                () if managed.contains(&id.vmid) => deadline.remaining(node),
                // Slow guests must not keep the others from being asked.
                () if group.len() > PARALLEL => DELIVERY.min(deadline.remaining(node)),
                () => limit.remaining(node).max(DELIVERY).min(deadline.remaining(node)),
            };
            let timed_out = Deadline::after(node, Duration::from_secs(timeout.as_secs()));
            let shut_down = if config.lock.is_some() { guests::shut_down_locked } else { guests::shut_down };
            match shut_down(node, id.kind, id.vmid, timeout) {
                Ok(output) if output.is_success() => Ok(managed.contains(&id.vmid)),
                Ok(_) if timed_out.is_expired(node) => Ok(true),
                Ok(output) => Err(output.tail().replace('\n', " | ")),
                Err(error) => Err(format!("{error:#}")),
            }
        });
        let mut pending = BTreeSet::new();
        for (guest, answer) in group.iter().zip(answers) {
            self.refused.remove(&guest.id.vmid);
            match answer {
                Ok(is_pending) => pending.extend(is_pending.then_some(guest.id.vmid)),
                Err(why) => _ = self.refused.insert(guest.id.vmid, why),
            }
        }
        pending
    }

    /// Proxmox VE refuses to shut a paused VM down. If it can't be resumed, that refusal is reported.
    fn resume_paused(&mut self, group: &[Guest]) {
        if group.iter().all(|guest| guest.id.kind == Kind::Lxc) {
            return;
        }
        let paused = guests::paused(self.node, TOOL_TIMEOUT).unwrap_or_default();
        for guest in group.iter().filter(|guest| paused.contains(&guest.id.vmid)) {
            if guests::resume(self.node, guest.id.vmid).is_ok_and(|output| output.is_success()) {
                self.notes.push(format!(
                    "{} was paused, and was resumed so that it could shut down",
                    guest.id.title()
                ));
            }
        }
    }

    fn force(&mut self, late: &[Guest]) -> anyhow::Result<()> {
        if late.is_empty() {
            return Ok(());
        }
        let node = self.node;
        // The list of running guests shows whether it worked.
        node.parallel_map(late, PARALLEL, |Guest { id, config }| {
            guests::stop(node, id.kind, id.vmid, config.lock.is_some()).is_ok()
        });
        let left = Vec::from_iter(self.running(|_| true)?.into_iter().map(|guest| guest.id));
        for Guest { id, .. } in late.iter().filter(|guest| !left.contains(&guest.id)) {
            self.notes.push(match self.refused.get(&id.vmid) {
                Some(why) => format!(
                    "{} refused to shut down ({why}), and was stopped by force at the deadline",
                    id.title()
                ),
                None => format!(
                    "{} did not shut down in time, and was stopped by force at the deadline",
                    id.title()
                ),
            });
        }
        let left = Vec::from_iter(left.iter().map(Stopped::title));
        ensure!(
            left.is_empty(),
            "{}",
            [&self.notes[..], &[format!("{} can't be stopped", left.join(", "))]].concat().join("; ")
        );
        Ok(())
    }
}

/// How long one order may delay the next, given the time that is left and the number of later orders.
pub(super) fn share(left: Duration, later: usize) -> Duration {
    let later = u32::try_from(later).unwrap_or(u32::MAX - 1);
    left.saturating_sub(RESERVED.saturating_mul(later)).max(left / (later + 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_guest_leaves_time_for_the_later_orders() {
        let seconds = |left, later| share(Duration::from_secs(left), later).as_secs();
        assert_eq!([seconds(500, 0), seconds(500, 4), seconds(60, 5), seconds(0, 3)], [500, 420, 10, 0]);
    }
}
