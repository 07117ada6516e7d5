//! Starts the binaries of the crate `proof`, which manage the lab and run the scenarios in it. They are separate from
//! this one, so that other commands do not have to wait for them to compile. Arguments are passed through unchanged.

use std::ffi::OsStr;

use anyhow::Result;

use crate::build;
use crate::command::Cmd;
use crate::project::Project;

/// Builds the binary that contains the command, and replaces this process with it, so that it takes over the terminal,
/// signals and exit status. Returns only if it cannot be started.
pub fn exec(project: &Project, args: &[impl AsRef<OsStr>]) -> Result<()> {
    let is_lab_command =
        args.first().is_some_and(|first| first.as_ref() == "demo" || first.as_ref() == "lab");
    let program = build::binary(project, if is_lab_command { "lab" } else { "proof" })?;
    Err(Cmd::new(program).args(args).exec())
}
