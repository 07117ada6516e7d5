//! `cargo xtask venv`: installs pinned versions of ansible-core, Molecule and the linters in `target/venv`. The
//! environment is recreated when the requirements change.

use std::fs;

use anyhow::{Context, Result};

use crate::command::Cmd;
use crate::project::Project;
use crate::tool;

const REQUIREMENTS: &str = "xtask/requirements.txt";
/// The file in the environment that holds the requirements from which ansible-core was installed.
const ANSIBLE_MARKER: &str = "ansible-from.txt";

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
    install(project, "made-from.txt", &["--no-deps", "--requirement"])
}

/// Like [`ensure`], but installs only ansible-core and its dependencies, which are enough to run playbooks.
pub fn ensure_ansible(project: &Project) -> Result<()> {
    install(project, ANSIBLE_MARKER, &["ansible-core", "--constraint"])
}

/// Like [`ensure`], but installs only the packages that `cargo xtask test` uses.
pub fn ensure_test_packages(project: &Project) -> Result<()> {
    let selection = ["ansible-core", "ansible-runner", "mitogen", "pytest", "--constraint"];
    install(project, "tests-from.txt", &selection)
}

/// Like [`ensure`], but installs only the packages that build the website.
pub fn ensure_mkdocs(project: &Project) -> Result<()> {
    let selection = ["ansible-core", "mkdocs-material", "markdown-it-py", "--constraint"];
    install(project, "mkdocs-from.txt", &selection)
}

/// Runs pip with `selection` and the path of the requirements, unless the file `marker` shows that this has been done.
fn install(project: &Project, marker: &str, selection: &[&str]) -> Result<()> {
    let requirements = fs::read_to_string(project.path(REQUIREMENTS)).context(REQUIREMENTS)?;
    let venv = project.venv();
    let is_current = |marker: &str| {
        fs::read_to_string(venv.join(marker)).is_ok_and(|installed| installed == requirements)
            && venv.join("bin/python").exists()
    };
    if is_current(marker) {
        return Ok(());
    }
    eprintln!("installing packages from {REQUIREMENTS} into {}", venv.display());
    if !is_current(ANSIBLE_MARKER) {
        Cmd::new(tool::python()?).args(["-m", "venv", "--clear"]).arg(&venv).run()?;
    }
    Cmd::new(project.venv_program("python"))
        .args(["-m", "pip", "install", "--quiet", "--disable-pip-version-check", "--no-compile"])
        .args(selection)
        .arg(project.path(REQUIREMENTS))
        .run()?;
    Cmd::new(project.venv_program("python")).args(["-c", COMPILE_SCRIPT]).args(ALWAYS_IMPORTED).run()?;
    // The markers are written last, so they are missing if the installation was interrupted.
    for path in [ANSIBLE_MARKER, marker].map(|name| venv.join(name)) {
        fs::write(&path, &requirements).with_context(|| format!("can't write {}", path.display()))?;
    }
    Ok(())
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
