//! Starts `proof`, the binary that manages the lab and runs the scenarios in it. It is a separate binary, so that other
//! commands do not have to wait for it to compile. Its subcommands are passed through unchanged.

use anyhow::Result;

use crate::build;
use crate::command::Cmd;
use crate::project::Project;

/// Builds the binary if necessary, and returns a command that runs it.
pub fn program(project: &Project) -> Result<Cmd> {
    Ok(Cmd::new(build::binary(project, "proof")?))
}

/// Replaces this process with `proof`, which takes over the terminal, signals and exit status. Returns only if it
/// cannot be started.
pub fn exec(project: &Project, args: &[impl AsRef<std::ffi::OsStr>]) -> Result<()> {
    Err(program(project)?.args(args).exec())
}
