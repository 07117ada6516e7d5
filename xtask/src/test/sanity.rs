//! Runs `ansible-test sanity`, which Ansible's own collections must pass. It asks git for the list of files, so it runs
//! on a copy of the staged collection that is a separate git repository.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use super::collection::{prepare, program};
use crate::command::Cmd;
use crate::project::Project;
use crate::tree::Tree;

/// A replacement for the pip installer that ansible-test would download. It installs the pip that is bundled with
/// Python, and is stored in ansible-test's cache once for each version that a supported ansible-core requests.
const PIP_INSTALLER: &str = "import ensurepip\n\nensurepip.bootstrap(upgrade=True)\n";
const PIP_FILES: [&str; 2] = ["get_pip_24_2.py", "get_pip_25_2.py"];

/// The sanity tests that ansible-test lists but may skip here, with the reason.
const SKIPPABLE: [(&str, &str); 2] = [
    ("pslint", "requires PowerShell, and the collection contains no PowerShell code"),
    ("shellcheck", "requires ShellCheck, and the collection contains no shell scripts"),
];

/// Runs every sanity test of the installed ansible-core.
pub fn sanity(project: &Project) -> Result<()> {
    prepare(project)?;
    let copy = copy_collection(project)?;
    let home = project.target().join("sanity/home");
    let cache = home.join(".ansible/test/cache");
    fs::create_dir_all(&cache).with_context(|| format!("can't create {}", cache.display()))?;
    for file in PIP_FILES {
        fs::write(cache.join(file), PIP_INSTALLER)?;
    }
    let ansible_test = || {
        program(project, "ansible-test")
            .arg("sanity")
            .env("HOME", &home)
            .env("LC_ALL", "C.UTF-8")
            .env_remove("ANSIBLE_COLLECTIONS_PATH")
            .dir(&copy)
    };
    let test_names = ansible_test().arg("--list-tests").read()?;
    let script = "import sys; print('%d.%d' % sys.version_info[:2])";
    let version = program(project, "python").args(["-c", script]).read()?;
    let output = ansible_test().args(["--color", "no", "--venv", "--python", version.trim()]).output()?;
    let log_text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    println!("{log_text}");
    ensure!(output.status.success(), "ansible-test sanity: {}", output.status);
    let mut run_count = 0;
    for test in test_names.lines().map(str::trim).filter(|line| !line.is_empty()) {
        let reason = SKIPPABLE.iter().find(|(name, _)| *name == test).map(|(_, reason)| *reason);
        let has_run = log_text.contains(&format!("Running sanity test \"{test}\""))
            && !log_text.contains(&format!("Skipping sanity test \"{test}\""));
        match (has_run, reason) {
            (true, _) => run_count += 1,
            (false, Some(reason)) => println!("skipped {test}: {reason}"),
            (false, None) => anyhow::bail!("ansible-test unexpectedly skipped {test}"),
        }
    }
    println!("{run_count} sanity tests on Python {}", version.trim());
    Ok(())
}

/// Copies the staged collection into a separate git repository.
fn copy_collection(project: &Project) -> Result<PathBuf> {
    let copy = project.target().join("sanity/ansible_collections/sddc/pve");
    let mut tree = Tree::default();
    tree.put_directory(std::path::Path::new(""), &project.staged())?;
    tree.install(&copy)?;
    // The output that ansible-test writes inside the collection must not be checked.
    fs::write(copy.join(".gitignore"), "/tests/output/\n")?;
    let git = |args: &[&str]| Cmd::new("git").args(args).dir(&copy).read();
    git(&["init", "--quiet", "."])?;
    git(&["add", "--all"])?;
    Ok(copy)
}
