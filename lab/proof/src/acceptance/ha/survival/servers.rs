//! Does to a server what needs a person in the data centre: cutting its power, restoring it, and replacing the server.

use std::env;

use anyhow::{Context, Result};

use crate::lab::{Lab, Node};
use xtask::command::Cmd;

const POWER_OFF: &str = "SDDC_PVE_POWER_OFF";
const POWER_ON: &str = "SDDC_PVE_POWER_ON";
const REINSTALL: &str = "SDDC_PVE_REINSTALL";

pub enum Servers<'a> {
    Lab(&'a Lab<'a>, Vec<Node>),
    /// Real nodes, for which environment variables have the commands.
    Real,
}

impl Servers<'_> {
    pub fn are_emulated(&self) -> bool {
        matches!(self, Self::Lab(..))
    }

    pub fn have_power_switch(&self) -> bool {
        self.are_emulated() || [POWER_OFF, POWER_ON].iter().all(|name| env::var_os(name).is_some())
    }

    pub fn power_off(&self, index: usize, name: &str) -> Result<()> {
        match self {
            Self::Lab(lab, nodes) => lab.kill(nodes[index]),
            Self::Real => run(POWER_OFF, name),
        }
    }

    pub fn power_on(&self, index: usize, name: &str) -> Result<()> {
        match self {
            Self::Lab(lab, nodes) => lab.start(nodes[index]),
            Self::Real => run(POWER_ON, name),
        }
    }

    pub fn reinstall(&self, index: usize, name: &str) -> Result<()> {
        match self {
            Self::Lab(lab, nodes) => lab.reset(&nodes[index..=index]).and_then(|()| lab.set_delays(false)),
            Self::Real => run(REINSTALL, name),
        }
    }
}

/// Runs the command in an environment variable, with the name of a node as its last argument.
fn run(variable: &str, name: &str) -> Result<()> {
    let command = env::var(variable)
        .with_context(|| format!("set {variable} to a command that takes a node's name"))?;
    Cmd::new("sh").args(["-c", &format!("{command} \"$0\""), name]).run()
}
