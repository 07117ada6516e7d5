//! Builds the collection and the packages of an earlier release from the git history.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;

use anyhow::{Context, Result};

use xtask::cannot_run::CannotRun;
use xtask::command::Cmd;
use xtask::package::Packages;
use xtask::project::Project;
use xtask::{stage, tree, venv};

/// The commit of release 1.3.0.
pub const RELEASE_1_3: &str = "8cd0e11e";

/// Builds the collection of another commit and returns its collections path. The binary behaves like the released one
/// but takes a fraction of the time to build.
pub fn collections(project: &Project, commit: &str) -> Result<PathBuf> {
    // Two labs may request the build concurrently.
    let _lock = lab_nodes::lock::acquire(&project.target().join("against"))?;
    // Releases share most of their dependencies, so they share a build directory.
    let other_project =
        Project::at(sources(project, commit)?).with_cargo_target(project.target().join("against/compiled"));
    if !other_project.staged().exists() {
        stage::earlier_release(&other_project)?;
    }
    Ok(other_project.collections())
}

/// Packages the collection of another commit as a wheel and a tarball, using that commit's own build configuration.
pub fn packages(project: &Project, commit: &str) -> Result<Packages> {
    let (staged, root) =
        (collections(project, commit)?.join("ansible_collections/sddc/pve"), sources(project, commit)?);
    let output_dir = root.join("target/packages");
    tree::remove(&output_dir)?;
    // Replace cargo with a no-op, because the wheel build would otherwise compile the binary again.
    let stub_dir = root.join("target/no-cargo");
    tree::remove(&stub_dir)?;
    fs::create_dir_all(&stub_dir)?;
    symlink("/bin/true", stub_dir.join("cargo"))?;
    let build_wheel = venv::program(project, "python").args([
        "-m",
        "hatchling",
        "build",
        "--target",
        "wheel",
        "--directory",
    ]);
    build_wheel.arg(&output_dir).env("PATH", &stub_dir).dir(&root).read()?;
    let build_tarball =
        venv::program(project, "ansible-galaxy").args(["collection", "build", "--output-path"]);
    build_tarball.arg(&output_dir).arg(staged).read()?;
    let artifacts = tree::list(&output_dir)?;
    let find = |extension: &str| {
        artifacts.iter().find(|file| file.extension().is_some_and(|actual| actual == extension)).cloned()
    };
    Ok(Packages {
        wheel: find("whl").context("the build produced no wheel")?,
        tarball: find("gz").context("the build produced no tarball")?,
    })
}

/// Checks out another commit below `target`, where later calls reuse it, and returns the path.
fn sources(project: &Project, commit: &str) -> Result<PathBuf> {
    let git = || Cmd::new("git").arg("-C").arg(project.root());
    let id =
        git().args(["rev-parse", "--verify", "--end-of-options", &format!("{commit}^{{commit}}")]).read();
    let id = id
        .context(CannotRun(format!("commit {commit} is not in this clone: try \"git fetch --unshallow\"")))?;
    let short_id = id.get(..12).context("git returned no commit ID")?;
    let root = project.target().join("against").join(short_id);
    if !root.join("Cargo.toml").exists() {
        tree::remove(&root)?;
        Cmd::new("git").args(["clone", "--quiet", "--no-checkout"]).arg(project.root()).arg(&root).run()?;
        Cmd::new("git").args(["checkout", "--quiet", "--detach", short_id]).dir(&root).run()?;
    }
    Ok(root)
}
