//! The simulator's faults, as the lab injects them.

use anyhow::Result;
use lab_nodes::Fault as LabFault;

use crate::acceptance::context::ScenarioContext;
use crate::acceptance::interruptions::controller_loss;
use crate::lab::{LINKS, Lab, Node};
use crate::stop_at_step;

/// A fault that lasts until the playbook ends. docs/contributing/simulator.md describes each one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Kill,
    PowerLoss,
    PeerPowerLoss,
    LostController,
    Partition,
    FullDisk,
}

impl Fault {
    /// Returns the simulator's name for the fault.
    pub fn name(self) -> &'static str {
        match self {
            Self::Kill => "kill",
            Self::PowerLoss => "power-loss",
            Self::PeerPowerLoss => "peer-power-loss",
            Self::LostController => "lost-controller",
            Self::Partition => "partition",
            Self::FullDisk => "full-disk",
        }
    }

    /// Injects the fault into `victim` while the operation on `node` is paused. The operation continues if it survives.
    pub fn inject(self, ctx: &ScenarioContext<'_>, node: Node, victim: Node) -> Result<()> {
        match self {
            Self::Kill => return stop_at_step::kill(&ctx.lab, victim),
            Self::PowerLoss => return ctx.lab.kill(victim),
            Self::PeerPowerLoss => ctx.lab.kill(victim)?,
            Self::LostController => controller_loss::kill(ctx)?,
            Self::Partition => change_partition(ctx, victim, "--append")?,
            Self::FullDisk => ctx.lab.set_fault(victim, &LabFault::DiskFull("/".to_owned()), true)?,
        }
        stop_at_step::resume(&ctx.lab, node)
    }

    /// Ends the fault.
    pub fn clear(self, ctx: &ScenarioContext<'_>, victim: Node) -> Result<()> {
        match self {
            Self::Kill | Self::LostController => Ok(()),
            Self::PowerLoss | Self::PeerPowerLoss => ctx.lab.start(victim),
            Self::Partition => change_partition(ctx, victim, "--delete"),
            Self::FullDisk => ctx.lab.set_fault(victim, &LabFault::DiskFull("/".to_owned()), false),
        }
    }
}

/// Adds or removes the rules that drop all packets between a node and the other nodes. The controller still reaches it.
fn change_partition(ctx: &ScenarioContext<'_>, node: Node, action: &str) -> Result<()> {
    for other in Lab::nodes()?.into_iter().filter(|other| *other != node) {
        let addresses = LINKS.map(|link| other.address(link)).join(",");
        for (host, source) in [(node, addresses), (other, LINKS.map(|link| node.address(link)).join(","))] {
            ctx.sh(host, &format!("iptables -t mangle {action} PREROUTING -s {source} -j DROP"))?;
        }
    }
    Ok(())
}
