//! Starts `proof`, the program that has the lab and what is played on it. A program of its own, so that no other command waits
//! for it to compile. Knows nothing of its commands.

use anyhow::Result;

use crate::build;
use crate::command::Cmd;
use crate::project::Project;

/// The program, built if necessary and ready for its arguments.
pub fn program(project: &Project) -> Result<Cmd> {
    if !build::is_fresh(project) {
        build::development(project, "build")?.args(["--bin", "proof"]).run()?;
    }
    Ok(Cmd::new(build::developed(project, "proof")?))
}

/// Becomes the program, which so has our terminal, our signals and our exit status. Returns only when it can't be started.
pub fn become_it(project: &Project, args: &[impl AsRef<std::ffi::OsStr>]) -> Result<()> {
    Err(program(project)?.args(args).replace_us())
}
