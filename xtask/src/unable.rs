//! A test that can't run on this machine or in this clone. It has neither passed nor failed.

use std::fmt;
use std::process::ExitCode;

/// The exit status that says so, as in Automake's tests.
pub const STATUS: u8 = 77;

/// The error that says so, with the reason and its remedy.
#[derive(Debug)]
pub struct Unable(pub String);

impl fmt::Display for Unable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Unable {}

/// How a tool of the project ends.
pub fn exit(outcome: anyhow::Result<()>) -> ExitCode {
    let Err(error) = outcome else { return ExitCode::SUCCESS };
    eprintln!("xtask: {error:#}");
    if error.is::<Unable>() { ExitCode::from(STATUS) } else { ExitCode::FAILURE }
}
