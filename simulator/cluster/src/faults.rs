//! The faults that can strike just before an effect.

use crate::node::disk::is_volatile;
use crate::node::pmxcfs::MOUNT_POINT;
use crate::node::systemd::JOB_PROCESS;
use crate::world::{Effect, World};

/// The part of a name that marks the product's temporary files.
pub const TEMPORARY_FILE: &str = ".sddc.";

/// A kind of fault. It strikes the process or node that is about to have an effect, and lasts until the playbook ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fault {
    /// The process is killed, together with the programs that it has started.
    Kill,
    /// The node loses power, and with it everything that was not synced.
    PowerLoss,
    /// The node loses power just after a commit of its file system's journal, so new files exist but may be empty.
    LatePowerLoss,
    /// Another node loses power.
    PeerPowerLoss,
    /// The controller dies. The modules that it has started run to their end.
    LostController,
    /// The node is cut off from the other nodes.
    Partition,
    /// The node's disk is full.
    FullDisk,
}

impl Fault {
    /// All faults, each with its name in case IDs.
    pub const ALL: [(Self, &str); 7] = [
        (Self::Kill, "kill"),
        (Self::PowerLoss, "power-loss"),
        (Self::LatePowerLoss, "late-power-loss"),
        (Self::PeerPowerLoss, "peer-power-loss"),
        (Self::LostController, "lost-controller"),
        (Self::Partition, "partition"),
        (Self::FullDisk, "full-disk"),
    ];

    /// Returns the name of the fault in case IDs.
    pub fn name(self) -> &'static str {
        Self::ALL[self as usize].1
    }

    /// Whether the fault can strike at this effect. systemd and the daemons of Proxmox VE are never killed.
    pub(crate) fn applies_to(self, effect: &Effect) -> bool {
        self != Self::Kill || effect.process != JOB_PROCESS
    }

    /// Whether the fault has the same consequences at an effect as at the one before it. For example, it makes no
    /// difference whether a power loss strikes before or after a write that is not synced.
    pub(crate) fn is_equivalent_at(self, previous: &Effect, effect: &Effect) -> bool {
        let (verb, object) = previous.description.split_once(' ').unwrap_or_default();
        let path = object.trim_start_matches("to ");
        let is_local_file_change = path.starts_with('/') && !path.starts_with(MOUNT_POINT);
        let follows_at_once = (&previous.node, &previous.process, previous.time)
            == (&effect.node, &effect.process, effect.time);
        match self {
            Self::LostController => previous.task == effect.task,
            _ if !follows_at_once || !is_local_file_change => false,
            Self::Kill => verb == "fsync",
            Self::PowerLoss => verb != "fsync",
            Self::LatePowerLoss => verb == "write" || is_volatile(path),
            Self::PeerPowerLoss | Self::Partition => true,
            Self::FullDisk => !["write", "mkdir"].contains(&verb) || is_volatile(path),
        }
    }
}

/// A fault, and the number of the effect at which it strikes.
pub type Injection = (Fault, usize);

impl World {
    /// Records an effect of a living process, and injects the faults that are due.
    pub fn record_effect(&mut self, pid: u32, description: String) {
        let (node, process, number) =
            (self.processes[&pid].node, self.processes[&pid].name.clone(), self.effects.len());
        self.check_root_login(node);
        let effect = Effect {
            node: self.nodes[node].name.clone(),
            process,
            task: self.task_count,
            time: self.now,
            description,
        };
        let due: Vec<_> = self.injections.extract_if(.., |(_, due)| *due == number).collect();
        // In the trace, an atomic write appears only as the rename that completes it.
        let is_detail =
            effect.description.starts_with("fsync ") || effect.description.contains(TEMPORARY_FILE);
        if !is_detail || !due.is_empty() {
            self.log(node, &format!("#{number} {}: {}", effect.process, effect.description));
        }
        for (fault, _) in due {
            if fault.applies_to(&effect) {
                self.inject(fault, node, pid);
            }
        }
        self.effects.push(effect);
    }

    fn inject(&mut self, fault: Fault, node: usize, pid: u32) {
        self.log(node, &format!("FAULT {}", fault.name()));
        (self.has_new_fault, self.last_fault_task) = (true, self.task_count);
        match fault {
            Fault::Kill => self.end_process(pid),
            Fault::PowerLoss | Fault::LatePowerLoss => self.lose_power(node, fault == Fault::LatePowerLoss),
            Fault::PeerPowerLoss => {
                let peer = (node + 1 + self.random.below(self.nodes.len() - 1)) % self.nodes.len();
                self.log(peer, "loses power");
                self.lose_power(peer, false);
            }
            Fault::LostController => self.is_controller_lost = true,
            Fault::Partition => {
                self.nodes[node].is_cut_off = true;
                self.update_rings();
            }
            Fault::FullDisk => self.nodes[node].disk.is_full = true,
        }
    }

    /// Ends the faults that last, apart from a power loss.
    pub fn clear_faults(&mut self) {
        self.is_controller_lost = false;
        for machine in &mut self.nodes {
            (machine.is_cut_off, machine.disk.is_full) = (false, false);
        }
        self.update_rings();
    }
}
