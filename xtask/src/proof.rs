//! Starts `proof`, the program that has the lab and what is played on it. A program of its own, so that no other command waits
//! for it to compile. Knows nothing of its commands.

use anyhow::Result;

use crate::build;
use crate::command::Cmd;
use crate::project::Project;

/// Says that the test command has built the program: asking cargo again would wait for whatever it compiles.
pub const BUILT: &str = "SDDC_PVE_PROOF";

/// Builds it.
pub fn build(project: &Project) -> Result<()> {
    build::development(project, "build")?.args(["--bin", "proof"]).run()
}

/// The program, ready for its arguments.
pub fn program(project: &Project) -> Result<Cmd> {
    if std::env::var_os(BUILT).is_none() && !build::is_fresh(project) {
        build(project)?;
    }
    Ok(Cmd::new(build::developed(project, "proof")?))
}

/// Becomes the program, which so has our terminal, our signals and our exit status. Returns only when it can't be started.
pub fn become_it(project: &Project, args: &[impl AsRef<std::ffi::OsStr>]) -> Result<()> {
    Err(program(project)?.args(args).replace_us())
}
