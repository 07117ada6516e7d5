//! The lab and the demo. They are separate from the scenarios in `main.rs`, so that the demo does not have to wait for
//! those to compile.

pub mod demo;
pub mod independent_check;
pub mod lab;
pub mod wait;

use std::process::ExitCode;

use anyhow::{Result, bail};
use xtask::project::Project;

/// A command that `cargo xtask` delegates to a program of this crate: its name, and the function that takes its arguments.
pub type Command = (&'static str, fn(&Project, &[String]) -> Result<()>);

/// Runs the command that the first argument names, in the lab that the environment selects.
pub fn dispatch(commands: &[Command]) -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    xtask::cannot_run::exit(run(commands, &args))
}

fn run(commands: &[Command], args: &[String]) -> Result<()> {
    let Some((_, command)) =
        commands.iter().find(|(name, _)| args.first().is_some_and(|first| first == name))
    else {
        bail!("invalid arguments {args:?}: run `cargo xtask` to list the commands");
    };
    let project = Project::locate()?;
    lab::layout::select(xtask::lab_number::number())?;
    command(&project, &args[1..])
}
