//! Shuts all guests of this node down within a deadline, as Proxmox VE does with a node: by falling order, those of one order together,
//! and by force in the end (PVE/API2/Nodes.pm, `stopall`). Its own command has no limit for the whole.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::ensure;
use formats::guest_config::GuestConfig;
use host::{Deadline, Node, Progress};
use tools::guests;

use super::LOOK;
use crate::maintenance::{SHUTDOWN, Stopped, running};

/// Each `qm` is a Perl of 150 MB.
const TOGETHER: usize = 16;
/// What each later order keeps of the time, however slow an earlier guest is.
const KEPT: Duration = Duration::from_secs(20);

/// Returns the guests whose power was taken.
pub(super) fn stop_all(
    node: &Node,
    own: &str,
    all: &[Stopped],
    deadline: Deadline,
) -> anyhow::Result<Vec<String>> {
    let mut orders: BTreeMap<u64, Vec<(&Stopped, GuestConfig)>> = BTreeMap::new();
    for guest in all {
        let config = guests::config(node, own, guest.kind, guest.vmid)?;
        orders.entry(config.startup.rank(guest.vmid).0).or_default().push((guest, config));
    }
    let mut forced = Vec::new();
    for (later, order) in orders.values().enumerate().rev() {
        let limit = deadline.within(node, share(deadline.left(node), later));
        let runs = |guest: &Stopped, now: &[(u32, guests::Kind)]| now.contains(&(guest.vmid, guest.kind));
        let asked = node.together(order, TOGETHER, |(guest, config)| {
            let patience = config.startup.down.map_or(SHUTDOWN, Duration::from_secs).min(limit.left(node));
            guests::shut_down(node, guest.kind, guest.vmid, patience).is_ok_and(|output| output.is_success())
        });
        // One of armed high availability is shut down after the program has ended.
        let now = limit.wait(node, "the guests to shut down", LOOK, || {
            let now = running(node, own)?;
            let is_awaited =
                order.iter().zip(&asked).any(|((guest, _), is_asked)| *is_asked && runs(guest, &now));
            Ok(if is_awaited && !limit.is_over(node) {
                Progress::Pending(String::new())
            } else {
                Progress::Done(now)
            })
        })?;
        let late = Vec::from_iter(order.iter().filter(|(guest, _)| runs(guest, &now)));
        // Whether that worked is seen in the end.
        node.together(&late, TOGETHER, |(guest, config)| {
            guests::stop(node, guest.kind, guest.vmid, config.lock.is_some()).is_ok()
        });
        forced.extend(late.iter().map(|(guest, _)| guest.title()));
    }
    let left =
        Vec::from_iter(running(node, own)?.into_iter().map(|(vmid, kind)| Stopped { vmid, kind }.title()));
    ensure!(left.is_empty(), "{} can't be stopped", left.join(", "));
    Ok(forced)
}

/// What one order may take of the time that is left, with so many orders after it.
fn share(left: Duration, later: usize) -> Duration {
    let later = u32::try_from(later).unwrap_or(u32::MAX - 1);
    left.saturating_sub(KEPT.saturating_mul(later)).max(left / (later + 1))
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
