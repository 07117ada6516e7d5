//! Reports that a test cannot run on this host or in this clone. Such a test has neither passed nor failed.

use std::fmt;
use std::process::ExitCode;

/// The exit status of a test that cannot run, following Automake's convention.
pub const STATUS: u8 = 77;

/// The error returned by a test that cannot run. It contains the reason and the remedy.
#[derive(Debug)]
pub struct CannotRun(pub String);

impl fmt::Display for CannotRun {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for CannotRun {}

/// Prints a tool's error, if any, and returns the matching exit code.
pub fn exit(outcome: anyhow::Result<()>) -> ExitCode {
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    eprintln!("xtask: {error:#}");
    if error.is::<CannotRun>() { ExitCode::from(STATUS) } else { ExitCode::FAILURE }
}
