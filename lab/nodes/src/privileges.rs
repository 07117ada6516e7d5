//! Checks the requirements on the lab host: installed programs, and root privileges for a few of them. Installs
//! nothing.

use std::ffi::OsStr;

use anyhow::{Result, ensure};
use command::Cmd;

/// Returns whether this process runs as root.
pub fn is_root() -> bool {
    nix::unistd::geteuid().is_root()
}

/// Returns the command prefix for a program that requires root privileges.
pub(crate) fn sudo() -> &'static [&'static str] {
    if is_root() { &[] } else { &["sudo", "--non-interactive"] }
}

/// Returns a command that runs `program` as root.
pub(crate) fn as_root(program: impl AsRef<OsStr>) -> Cmd {
    match sudo() {
        [sudo, options @ ..] => Cmd::new(sudo).args(options).arg(program),
        [] => Cmd::new(program),
    }
}

/// Fails unless this process runs as root or can use sudo without a password. `feature` names what the privileges are
/// required for.
pub fn require_root(feature: &str) -> Result<()> {
    ensure!(
        as_root("true").succeeds(),
        "root privileges are required to use {feature}: run this as root, or allow passwordless sudo"
    );
    Ok(())
}

/// Fails if a program is not installed.
pub(crate) fn require_program(program: &str, package: &str) -> Result<()> {
    ensure!(which::which(program).is_ok(), "{program} is missing: install the package {package}");
    Ok(())
}
