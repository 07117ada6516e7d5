//! `cargo xtask venv`: installs pinned versions of ansible-core, Molecule and the linters in `target/venv`. The
//! environment is recreated when the requirements change.

use std::fs;

use anyhow::{Context, Result};

use crate::command::Cmd;
use crate::project::Project;
use crate::tool;

const REQUIREMENTS: &str = "xtask/requirements.txt";

/// The packages that are compiled to bytecode in advance, because some tests run Ansible without permission to write
/// bytecode files. Compiling all packages would take longer than installing them.
const ALWAYS_IMPORTED: [&str; 5] = ["ansible", "cryptography", "jinja2", "packaging", "yaml"];
const COMPILE_SCRIPT: &str = "import compileall, sys, sysconfig; site = sysconfig.get_path('purelib'); \
                       sys.exit(not all(compileall.compile_dir(f'{site}/{name}', quiet=1) for name in sys.argv[1:]))";

/// The ansible-core versions that are tested, oldest first. `target/venv` uses the oldest.
pub const TESTED_VERSIONS: [&str; 4] = ["2.19.14", "2.20.10", "2.21.5", "2.22.0"];

/// Runs the `venv` command.
pub fn run(project: &Project, _args: &[String]) -> Result<()> {
    ensure(project)
}

/// Creates the environment, unless it already exists and was created from the same requirements.
pub fn ensure(project: &Project) -> Result<()> {
    let requirements = fs::read_to_string(project.path(REQUIREMENTS)).context(REQUIREMENTS)?;
    let venv = project.venv();
    // The marker is written last, so it is missing if the creation of the environment was interrupted.
    let marker = venv.join("made-from.txt");
    if fs::read_to_string(&marker).is_ok_and(|installed| installed == requirements)
        && venv.join("bin/python").exists()
    {
        return Ok(());
    }
    let python = tool::python()?;
    eprintln!("creating {} from {REQUIREMENTS} (takes about a minute)", venv.display());
    Cmd::new(python).args(["-m", "venv", "--clear"]).arg(&venv).run()?;
    Cmd::new(project.venv_program("python"))
        .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-deps"])
        .arg("--no-compile")
        .arg("--requirement")
        .arg(project.path(REQUIREMENTS))
        .run()?;
    Cmd::new(project.venv_program("python")).args(["-c", COMPILE_SCRIPT]).args(ALWAYS_IMPORTED).run()?;
    fs::write(&marker, requirements).with_context(|| format!("can't write {}", marker.display()))
}

/// Returns a command for a program in the environment. It runs in the root of the checkout, with the environment first
/// on `PATH`.
pub fn program(project: &Project, name: &str) -> Cmd {
    let path = std::env::var("PATH").unwrap_or_default();
    Cmd::new(project.venv_program(name))
        .env("PATH", format!("{}:{path}", project.venv().join("bin").display()))
        .env("VIRTUAL_ENV", project.venv())
        .env_remove("PYTHONPATH")
        .dir(project.root())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_environment_uses_the_oldest_tested_version() {
        let requirements = include_str!("../requirements.txt");
        assert!(requirements.contains(&format!("\nansible-core=={}\n", TESTED_VERSIONS[0])));
    }
}
