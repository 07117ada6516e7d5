//! A node's power: losing it, powering off in an orderly way, and powering on again.

use std::io;
use std::time::Duration;

use super::systemd::{self, COROSYNC, GUESTS, Job, PMXCFS};
use crate::process::Process;
use crate::scheduler::Simulation;
use crate::world::World;

/// How long sessions and units continue to run after a power-off has been requested.
const GRACE_PERIOD: Duration = Duration::from_millis(500);

impl World {
    fn end_processes(&mut self, node: usize, spared: Option<u32>) {
        let processes = self.processes.iter().filter(|(pid, own)| own.node == node && Some(**pid) != spared);
        processes.map(|(pid, _)| *pid).collect::<Vec<_>>().into_iter().for_each(|pid| self.end_process(pid));
    }

    pub fn lose_power(&mut self, node: usize, has_committed: bool) {
        self.end_processes(node, None);
        let machine = &mut self.nodes[node];
        (machine.is_on, machine.has_booted, machine.controller_connection) = (false, false, None);
        (machine.pmxcfs, machine.served_certificate) = (None, None);
        machine.units.clear();
        machine.guests.lose_power();
        machine.disk.lose_power(self.now, has_committed);
        self.stop_corosync(node, false);
    }

    /// Whether every node has powered itself off.
    pub fn is_shut_down(&self) -> bool {
        self.nodes.iter().all(|machine| machine.is_shut_down)
    }
}

/// The job of `systemctl poweroff`.
pub fn power_off(process: &Process) -> io::Result<()> {
    let node = process.node;
    process.pause(GRACE_PERIOD)?;
    let mut world = process.enter()?;
    world.nodes[node].has_booted = false;
    world.end_processes(node, Some(process.pid));
    drop(world);
    [GUESTS, COROSYNC, PMXCFS].into_iter().try_for_each(|unit| systemd::run_job(process, Job::Stop, unit))?;
    let mut world = process.effect("power off".to_owned())?;
    world.running_guests(node).into_iter().for_each(|id| world.kill_guest(node, id));
    // Unmounting syncs every file.
    world.nodes[node].disk.tree.values_mut().for_each(|entry| entry.unsynced = None);
    world.lose_power(node, true);
    world.nodes[node].is_shut_down = true;
    Ok(())
}

/// Boots the nodes that have lost power. A node that has powered itself off stays off.
pub fn restore(simulation: &Simulation) {
    let node_count = simulation.world().nodes.len();
    for node in 0..node_count {
        let world = simulation.world();
        if !world.nodes[node].is_on && !world.nodes[node].is_shut_down {
            drop(world);
            systemd::boot(simulation, node);
        }
    }
}

/// Presses the power button of every node that is off.
pub fn power_on(simulation: &Simulation) {
    simulation.world().nodes.iter_mut().for_each(|machine| machine.is_shut_down = false);
    restore(simulation);
}
