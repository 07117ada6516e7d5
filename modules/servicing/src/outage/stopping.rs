//! Shuts this node's guests down by descending startup order, as Proxmox VE does (PVE/API2/Nodes.pm, `stopall`). A slow guest delays the
//! next order only for a limited time, and keeps shutting down after that. Force is used only at the deadline of the whole shutdown.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use anyhow::ensure;
use formats::guest_config::GuestConfig;
use host::{Deadline, Node, Progress};
use tools::guests::{self, Kind};

use super::{LOOK, TOOL_TIMEOUT, resources};
use crate::maintenance::{SHUTDOWN, Stopped, running};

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

    /// The startup orders of the running guests.
    pub(super) fn orders(&self) -> anyhow::Result<BTreeSet<u64>> {
        Ok(self.running()?.iter().map(|guest| guest.config.startup.order()).collect())
    }

    /// Asks the guests of one order to shut down, and waits until they are off, their `down` time is over, or `limit` is.
    pub(super) fn shut_down_order(&mut self, order: u64, limit: Deadline) -> anyhow::Result<()> {
        let node = self.node;
        let mut group = self.running()?;
        group.retain(|guest| guest.config.startup.order() == order);
        let longest =
            group.iter().map(|guest| guest.config.startup.down.map_or(SHUTDOWN, Duration::from_secs)).max();
        let limit = limit.within(node, longest.unwrap_or_default());
        self.request(&group, limit);
        limit.wait(node, "the guests to shut down", LOOK, || {
            let now = running(node, self.own)?;
            let is_awaited = |guest: &Guest| {
                now.contains(&(guest.id.vmid, guest.id.kind)) && !self.refused.contains_key(&guest.id.vmid)
            };
            let is_done = limit.is_over(node) || !group.iter().any(is_awaited);
            Ok(if is_done { Progress::Done(()) } else { Progress::Pending(String::new()) })
        })
    }

    /// Shuts all guests down, and stops those by force that still run at the deadline.
    pub(super) fn shut_down_all(&mut self) -> anyhow::Result<()> {
        let (node, deadline) = (self.node, self.deadline);
        for (later, order) in self.orders()?.into_iter().enumerate().rev() {
            self.shut_down_order(order, deadline.within(node, share(deadline.left(node), later)))?;
        }
        let mut retry = Deadline::after(node, Duration::ZERO);
        let late = deadline.wait(node, "the guests to shut down", LOOK, || {
            let mut left = self.running()?;
            if left.is_empty() || deadline.is_over(node) {
                return Ok(Progress::Done(left));
            }
            if retry.is_over(node) {
                left.retain(|guest| self.refused.contains_key(&guest.id.vmid));
                self.request(&left, Deadline::after(node, DELIVERY));
                retry = Deadline::after(node, RETRY);
            }
            Ok(Progress::Pending(String::new()))
        })?;
        self.force(&late)
    }

    fn running(&self) -> anyhow::Result<Vec<Guest>> {
        let guest = |(vmid, kind)| {
            Ok(Guest { id: Stopped { vmid, kind }, config: guests::config(self.node, self.own, kind, vmid)? })
        };
        running(self.node, self.own)?.into_iter().map(guest).collect()
    }

    fn request(&mut self, group: &[Guest], limit: Deadline) {
        let (node, deadline) = (self.node, self.deadline);
        self.resume_paused(group);
        // If HA's state can't be read, `qm` can't hand a request to it either.
        let managed = resources::managed(node).unwrap_or_default();
        let refusals = node.together(group, PARALLEL, |Guest { id, config }| {
            let timeout = match () {
                // The command returns at once, and HA uses force when the timeout is over.
                () if managed.contains(&id.vmid) => deadline.left(node),
                // Slow guests must not keep the others from being asked.
                () if group.len() > PARALLEL => DELIVERY.min(deadline.left(node)),
                () => limit.left(node).max(DELIVERY).min(deadline.left(node)),
            };
            let timed_out = Deadline::after(node, Duration::from_secs(timeout.as_secs()));
            let shut_down = if config.lock.is_some() { guests::shut_down_locked } else { guests::shut_down };
            match shut_down(node, id.kind, id.vmid, timeout) {
                Ok(output) if output.is_success() || timed_out.is_over(node) => None,
                Ok(output) => Some(output.tail().replace('\n', " | ")),
                Err(error) => Some(format!("{error:#}")),
            }
        });
        for (guest, refusal) in group.iter().zip(refusals) {
            self.refused.remove(&guest.id.vmid);
            self.refused.extend(refusal.map(|why| (guest.id.vmid, why)));
        }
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
        node.together(late, PARALLEL, |Guest { id, config }| {
            guests::stop(node, id.kind, id.vmid, config.lock.is_some()).is_ok()
        });
        let left = Vec::from_iter(self.running()?.into_iter().map(|guest| guest.id));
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
