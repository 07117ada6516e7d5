//! `cargo xtask check`: the quick check to run after an edit. It verifies formatting and invariants, and runs the unit
//! tests of the changed crates. It needs neither root privileges nor Docker.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Result, ensure};

use crate::command::Cmd;
use crate::project::Project;
use crate::{test, tidy, venv};

/// Runs the `check` command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    ensure!(args.is_empty(), "usage: cargo xtask check");
    let changed = changed_paths(project)?;
    let changed_files = |extension: &str| -> Vec<&String> {
        changed.iter().filter(|path| path.ends_with(extension) && project.path(path).exists()).collect()
    };
    Cmd::cargo().args(["fmt", "--all", "--check"]).dir(project.root()).run()?;
    tidy::run(project, &[])?;
    for (program, option, files) in
        [("yamllint", "--strict", changed_files(".yml")), ("ruff", "check", changed_files(".py"))]
    {
        if !files.is_empty() {
            venv::ensure(project)?;
            venv::program(project, program).arg(option).args(files).run()?;
        }
    }
    let manifests: BTreeSet<PathBuf> =
        changed_files(".rs").into_iter().filter_map(|path| manifest(project, path)).collect();
    if manifests.is_empty() {
        println!("no Rust code has changed: run `cargo xtask test` to test the playbooks");
    }
    for manifest in manifests {
        let cargo = Cmd::cargo()
            .args(["test", "--locked", "--quiet", "--no-fail-fast", "--manifest-path"])
            .arg(manifest);
        cargo.dir(project.root()).env_remove("SDDC_PVE_LAB").env("TMPDIR", test::fast_temp_dir()).run()?;
    }
    Ok(())
}

/// Returns the paths with uncommitted changes or, if there are none, the paths that the last commit changed.
fn changed_paths(project: &Project) -> Result<Vec<String>> {
    let git = |args: &str| Cmd::new("git").args(args.split(' ')).dir(project.root()).read();
    let mut paths =
        git("diff -z --name-only --no-renames HEAD --")? + &git("ls-files -z --others --exclude-standard")?;
    if paths.is_empty() {
        paths = git("diff-tree -z -r -m --root --name-only --no-commit-id HEAD --")?;
    }
    Ok(paths.split_terminator('\0').map(str::to_owned).collect())
}

/// Returns the manifest of the crate that contains `path`.
fn manifest(project: &Project, path: &str) -> Option<PathBuf> {
    let directories = Path::new(path).ancestors().filter(|directory| !directory.as_os_str().is_empty());
    directories
        .map(|directory| project.root().join(directory).join("Cargo.toml"))
        .find(|manifest| manifest.exists())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn uncommitted_changes_take_precedence_over_the_last_commit() {
        let dir = tempfile::tempdir().unwrap();
        let project = Project::at(dir.path().to_owned());
        let git = |args: &str| Cmd::new("git").args(args.split(' ')).dir(dir.path()).read().unwrap();
        git("init --quiet");
        for file in ["first", "zwö"] {
            std::fs::write(project.path(file), file).unwrap();
            git("add --all");
            git(
                "-c user.name=test -c user.email=test@example.org -c commit.gpgsign=false commit --quiet --message test",
            );
        }
        assert_eq!(changed_paths(&project).unwrap(), ["zwö"]);
        std::fs::write(project.path("first"), "").unwrap();
        std::fs::write(project.path("new file"), "").unwrap();
        assert_eq!(changed_paths(&project).unwrap(), ["first", "new file"]);
    }

    #[test]
    fn a_file_maps_to_the_manifest_of_its_crate() {
        let project = Project::locate().unwrap();
        assert_eq!(
            manifest(&project, "modules/ceph/src/plan/disks.rs"),
            Some(project.path("modules/ceph/Cargo.toml"))
        );
        assert_eq!(manifest(&project, "docs/example.rs"), None);
    }
}
