//! Cuts and restores the power of a lab node or a real server, and replaces it.

use anyhow::Result;

use crate::lab::{Lab, Node};
use crate::real_servers::{POWER_OFF, POWER_ON, REINSTALL};

pub enum Servers<'a> {
    Lab(&'a Lab<'a>, Vec<Node>),
    Real,
}

impl Servers<'_> {
    pub fn are_emulated(&self) -> bool {
        matches!(self, Self::Lab(..))
    }

    pub fn have_power_switch(&self) -> bool {
        self.are_emulated() || POWER_OFF.is_possible() && POWER_ON.is_possible()
    }

    pub fn power_off(&self, index: usize, name: &str) -> Result<()> {
        match self {
            Self::Lab(lab, nodes) => lab.kill(nodes[index]),
            Self::Real => POWER_OFF.perform(name),
        }
    }

    pub fn power_on(&self, index: usize, name: &str) -> Result<()> {
        match self {
            Self::Lab(lab, nodes) => lab.start(nodes[index]),
            Self::Real => POWER_ON.perform(name),
        }
    }

    pub fn reinstall(&self, index: usize, name: &str) -> Result<()> {
        match self {
            Self::Lab(lab, nodes) => lab.reset(&nodes[index..=index]).and_then(|()| lab.set_delays(false)),
            Self::Real => REINSTALL.perform(name),
        }
    }
}
