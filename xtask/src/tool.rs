//! Ensures that required programs are installed. A missing program's Debian package is installed if possible.
//! Otherwise, the error explains how to install it.

use std::path::{Path, PathBuf};

use anyhow::{Result, bail};

use crate::command::Cmd;

const APT_LOCK: &str = "/run/lock/sddc-pve-apt.lock";

/// Ensures that a C linker and libc.a are installed, which static binaries require.
pub fn require_linker() -> Result<()> {
    require("gcc", "gcc")?;
    let has_static_libc = || {
        Cmd::new("gcc")
            .arg("-print-file-name=libc.a")
            .read()
            .is_ok_and(|path| Path::new(path.trim()).is_absolute())
    };
    ensure_installed("libc.a", "libc6-dev", has_static_libc)
}

/// Returns a Python 3.11 or later that can create virtual environments. The distribution's interpreter is preferred
/// because, unlike a pyenv build, it has profile-guided optimisation, and Ansible spends most of its time in the
/// interpreter.
pub fn python() -> Result<&'static str> {
    require("python3", "python3")?;
    let script_succeeds = |python: &str, script: &str| Cmd::new(python).args(["-c", script]).succeeds();
    let is_recent =
        |python: &&str| script_succeeds(python, "import sys; sys.exit(sys.version_info < (3, 11))");
    let Some(python) = ["/usr/bin/python3", "python3"].into_iter().find(is_recent) else {
        let version = Cmd::new("python3").arg("--version").read()?;
        bail!("{} is too old: put Python 3.11 or later first on PATH as python3", version.trim());
    };
    ensure_installed("the Python module venv", "python3-venv", || {
        script_succeeds(python, "import venv, ensurepip")
    })?;
    Ok(python)
}

/// Ensures that all prerequisites of a lab cluster are met. Call it before building anything for the lab.
pub fn require_lab_tools() -> Result<()> {
    require_docker()?;
    require_linker()?;
    python()?;
    require("ssh", "openssh-client")?;
    require("mmdebstrap", "mmdebstrap")
}

/// Ensures that the Docker client is installed and its engine responds.
pub fn require_docker() -> Result<()> {
    require("docker", "docker.io")?;
    if !Cmd::new("docker").arg("info").succeeds() {
        bail!(
            "the Docker engine does not respond: start it (systemctl start docker), and run this as root or as a \
             member of the docker group"
        );
    }
    Ok(())
}

/// Ensures that a program is on `PATH`, installing its package if necessary.
pub fn require(program: &str, package: &str) -> Result<()> {
    ensure_installed(program, package, || find(program).is_some())
}

/// Searches `PATH` for a program.
pub fn find(program: &str) -> Option<PathBuf> {
    which::which(program).ok()
}

/// Installs a Debian package if `is_installed` returns false. If that is not possible, fails with installation
/// instructions.
pub fn ensure_installed(requirement: &str, package: &str, is_installed: impl Fn() -> bool) -> Result<()> {
    if is_installed() {
        return Ok(());
    }
    if find("apt-get").is_none() {
        bail!("{requirement} is missing: install it (Debian package {package})");
    }
    if !is_root() {
        bail!("{requirement} is missing: run `apt-get install {package}` as root");
    }
    eprintln!("{requirement} is missing: installing the package {package}");
    if !install(package).succeeds() {
        apt_get(&["update", "-qq"]).run()?;
        install(package).run()?;
    }
    if !is_installed() {
        bail!("{requirement} is still missing after installing {package}");
    }
    Ok(())
}

fn install(package: &str) -> Cmd {
    apt_get(&["install", "-y", "-qq", "--no-install-recommends", package])
}

/// Returns an apt-get command that runs under a lock, because layers run concurrently and apt-get does not wait for its
/// own locks.
fn apt_get(args: &[&str]) -> Cmd {
    Cmd::new("flock")
        .args([&["--timeout", "600", APT_LOCK, "apt-get"], args].concat())
        .env("DEBIAN_FRONTEND", "noninteractive")
}

/// Returns whether this process runs as root.
pub fn is_root() -> bool {
    Cmd::new("id").arg("-u").read().is_ok_and(|id| id.trim() == "0")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_found_on_path() {
        assert!(find("sh").is_some());
        assert_eq!(find("no-such-program"), None);
    }

    #[test]
    fn nothing_is_installed_if_the_requirement_is_already_met() {
        ensure_installed("sh", "no-such-package", || true).unwrap();
    }
}
