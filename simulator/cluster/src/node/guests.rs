//! Guests: which of them are running, and how pve-guests.service starts and stops them. Every guest shuts down when it
//! is asked to, so a guest that is stopped by force is a violation.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::time::Duration;

use super::pmxcfs::guest_of;
use super::systemd::FOREVER;
use super::tree::descendants;
use crate::process::Process;
use crate::world::World;

const START_TIME: Duration = Duration::from_secs(2);
/// How long a guest's operating system needs to halt.
const HALT_TIME: Duration = Duration::from_secs(8);

/// The guests of a node that have been started.
#[derive(Clone, Default)]
pub struct Started {
    /// The time at which each guest halts, once it has been asked to.
    halt_times: BTreeMap<u32, Option<Duration>>,
    /// The guests that the node cannot be expected to remember: they lost power before they were asked to shut down or
    /// after a failed start, or were asked while the disk was full.
    pub forgotten: BTreeSet<u32>,
    /// The guests whose last start failed.
    failed: BTreeSet<u32>,
}

impl Started {
    pub fn lose_power(&mut self) {
        let crashed = std::mem::take(&mut self.halt_times).into_iter().filter(|(_, time)| time.is_none());
        self.forgotten.extend(crashed.map(|(id, _)| id).chain(std::mem::take(&mut self.failed)));
    }
}

/// The configuration of a guest.
pub struct Guest {
    pub id: u32,
    pub is_container: bool,
    text: String,
}

impl Guest {
    pub fn setting(&self, key: &str) -> Option<&str> {
        self.text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": "))
    }

    pub fn starts_on_boot(&self) -> bool {
        self.setting("onboot") == Some("1") && self.setting("template").is_none()
    }

    /// Guests without a startup order start last.
    fn order(&self) -> u32 {
        let mut properties = self.setting("startup").unwrap_or_default().split(',');
        properties.find_map(|property| property.strip_prefix("order=")?.parse().ok()).unwrap_or(u32::MAX)
    }
}

impl World {
    /// Returns the guests that a node owns, in startup order.
    pub fn local_guests(&self, node: usize) -> Vec<Guest> {
        let directory = format!("/etc/pve/nodes/{}", self.nodes[node].name);
        let files =
            self.pmxcfs(node).into_iter().flat_map(|pmxcfs| descendants(&pmxcfs.database.tree, &directory));
        let mut guests: Vec<_> = files
            .filter_map(|(path, entry)| {
                let (_, kind, id) = guest_of(path)?;
                Some(Guest { id, is_container: kind == "lxc", text: entry.text() })
            })
            .collect();
        guests.sort_by_key(|guest| (guest.order(), guest.id));
        guests
    }

    pub fn running_guests(&self, node: usize) -> BTreeSet<u32> {
        let halt_times = self.nodes[node].guests.halt_times.iter();
        halt_times.filter(|(_, time)| time.is_none_or(|time| self.now < time)).map(|(id, _)| *id).collect()
    }

    pub fn run_guest(&mut self, node: usize, id: u32) {
        self.changes += 1;
        self.nodes[node].guests.failed.remove(&id);
        self.nodes[node].guests.halt_times.insert(id, None);
    }

    pub fn kill_guest(&mut self, node: usize, id: u32) {
        if self.running_guests(node).contains(&id) {
            self.violate(format!("guest {id} was stopped by force"));
        }
        self.nodes[node].guests.halt_times.remove(&id);
    }
}

/// Starts a guest, or returns why it cannot start.
pub fn start(process: &Process, id: u32) -> io::Result<Result<(), String>> {
    let node = process.node;
    let mut world = process.effect(format!("start guest {id}"))?;
    if !world.is_pmxcfs_quorate(node) {
        world.nodes[node].guests.failed.insert(id);
        return Ok(Err("cluster not ready - no quorum?".to_owned()));
    } else if world.running_guests(node).contains(&id) {
        return Ok(Err(format!("VM {id} already running")));
    }
    world.run_guest(node, id);
    drop(world);
    process.pause(START_TIME).map(Ok)
}

/// Asks a guest to shut down, which needs no quorum. Returns whether it has halted in time. If not, it still halts.
pub fn shut_down(process: &Process, id: u32, timeout: Duration) -> io::Result<bool> {
    let mut world = process.effect(format!("shut down guest {id}"))?;
    let (now, machine) = (world.now, &mut world.nodes[process.node]);
    let Some(halt_time) = machine.guests.halt_times.get_mut(&id) else { return Ok(true) };
    let remaining = halt_time.get_or_insert(now + HALT_TIME).saturating_sub(now);
    machine.guests.forgotten.extend(machine.disk.is_full.then_some(id));
    drop(world);
    process.pause(remaining.min(timeout)).map(|()| remaining <= timeout)
}

/// Waits for quorum, and starts the guests with `onboot` (PVE/API2/Nodes.pm, `startall`). Returns false if pmxcfs is
/// not running.
pub fn start_all(process: &Process) -> io::Result<bool> {
    let node = process.node;
    if process.enter()?.pmxcfs(node).is_none() {
        return Ok(false);
    }
    process.wait_for(FOREVER, move |world| world.is_pmxcfs_quorate(node))?;
    let guests = process.enter()?.local_guests(node);
    for guest in guests.iter().filter(|guest| guest.starts_on_boot()) {
        if let Err(reason) = start(process, guest.id)? {
            process.enter()?.log(node, &format!("guest {} does not start: {reason}", guest.id));
        }
    }
    Ok(true)
}

/// Shuts the running guests down, in reverse startup order (PVE/API2/Nodes.pm, `stopall`).
pub fn stop_all(process: &Process) -> io::Result<()> {
    let node = process.node;
    let (guests, running) =
        process.enter().map(|world| (world.local_guests(node), world.running_guests(node)))?;
    let mut ids = guests.iter().rev().map(|guest| guest.id).filter(|id| running.contains(id));
    ids.try_for_each(|id| shut_down(process, id, HALT_TIME).map(drop))
}
