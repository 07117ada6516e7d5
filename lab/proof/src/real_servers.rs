//! Does to a real server what needs a person in the data centre, or a command that the user has named in its place.

use std::env;
use std::io::{self, IsTerminal};

use anyhow::{Result, ensure};
use xtask::command::Cmd;

/// Something that a scenario cannot do over SSH.
pub struct Action {
    /// The environment variable with a command, which gets the node's name as its last argument.
    pub variable: &'static str,
    request: &'static str,
}

pub const POWER_OFF: Action = Action { variable: "SDDC_PVE_POWER_OFF", request: "Cut the power of" };
pub const POWER_ON: Action = Action { variable: "SDDC_PVE_POWER_ON", request: "Power on" };
pub const REINSTALL: Action = Action { variable: "SDDC_PVE_REINSTALL", request: "Reinstall or roll back" };

impl Action {
    pub fn has_command(&self) -> bool {
        env::var_os(self.variable).is_some()
    }

    /// Whether there is a command, or a person to ask.
    pub fn is_possible(&self) -> bool {
        self.has_command() || io::stdin().is_terminal()
    }

    pub fn perform(&self, name: &str) -> Result<()> {
        if let Ok(command) = env::var(self.variable) {
            return Cmd::new("sh").args(["-c", &format!("{command} \"$0\""), name]).run();
        }
        ensure!(self.is_possible(), "set {} to a command that takes a node's name", self.variable);
        println!("{} {name}, and then press Enter.", self.request);
        ensure!(io::stdin().read_line(&mut String::new())? > 0, "the input has ended");
        Ok(())
    }
}
