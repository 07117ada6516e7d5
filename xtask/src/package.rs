//! `cargo xtask package`: builds the wheel and the Galaxy tarball in `target/packages`, with their checksums. The same
//! commit and Rust version always produce identical files.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use serde_json::Value;

use crate::command::Cmd;
use crate::project::Project;
use crate::tree::{self, list};
use crate::{build, stage, venv};

/// The size of the largest tarball that Ansible Galaxy accepts, in bytes.
const GALAXY_LIMIT: u64 = 20_000_000;

/// The paths of the built packages.
pub struct Packages {
    /// The package for pip.
    pub wheel: PathBuf,
    /// The package for ansible-galaxy.
    pub tarball: PathBuf,
}

/// Runs the `package` command.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    if !args.is_empty() {
        bail!("usage: cargo xtask package");
    }
    stage::run(project, &[])?;
    let packages = package(project, &project.target().join("packages"))?;
    for path in [&packages.wheel, &packages.tarball] {
        println!("{}: {:.2} MB", path.display(), fs::metadata(path)?.len() as f64 / 1e6);
    }
    ensure_fits_galaxy(&packages.tarball)
}

/// Fails if the tarball is too large for Galaxy. Only a tarball with the optimised binaries is expected to fit.
pub fn ensure_fits_galaxy(tarball: &Path) -> Result<()> {
    let size = fs::metadata(tarball).with_context(|| format!("can't read {}", tarball.display()))?.len();
    ensure!(
        size <= GALAXY_LIMIT,
        "{} has {size} bytes, and Galaxy accepts at most {GALAXY_LIMIT}: make the binaries smaller",
        tarball.display()
    );
    Ok(())
}

/// Packs the staged collection as a wheel and as a tarball. The output directory is emptied first.
pub fn package(project: &Project, output_dir: &Path) -> Result<Packages> {
    venv::ensure(project)?;
    tree::remove(output_dir)?;
    fs::create_dir_all(output_dir).with_context(|| format!("can't create {}", output_dir.display()))?;
    let time = commit_time(project)?;
    let packages =
        Packages { wheel: wheel(project, output_dir, &time)?, tarball: tarball(project, output_dir)? };
    let names = [&packages.wheel, &packages.tarball].map(|path| path.file_name().unwrap_or_default());
    fs::write(output_dir.join("SHA256SUMS"), Cmd::new("sha256sum").args(names).dir(output_dir).read()?)?;
    Ok(packages)
}

/// Returns the time of the last commit in seconds, the format of `SOURCE_DATE_EPOCH`.
fn commit_time(project: &Project) -> Result<String> {
    let time = Cmd::new("git").args(["log", "-1", "--format=%ct"]).dir(project.root()).read()?;
    Ok(time.trim().to_owned())
}

/// Builds the wheel with the same build backend that pip uses.
fn wheel(project: &Project, output_dir: &Path, time: &str) -> Result<PathBuf> {
    venv::program(project, "python")
        .args(["-m", "hatchling", "build", "--target", "wheel", "--directory"])
        .arg(output_dir)
        .env("SOURCE_DATE_EPOCH", time)
        .env(build::STAGED_VARIABLE, project.root())
        .read()?;
    list(output_dir)?.pop().context("hatchling did not produce a wheel")
}

/// Builds the tarball of the staged collection in `output_dir`. ansible-galaxy adds files in directory order and
/// records the current time, so its archive is repacked with sorted files and a fixed time.
pub fn tarball(project: &Project, output_dir: &Path) -> Result<PathBuf> {
    let time = commit_time(project)?;
    let work_dir = output_dir.join("work");
    let unpacked = work_dir.join("unpacked");
    fs::create_dir_all(&unpacked)?;
    venv::program(project, "ansible-galaxy")
        .args(["collection", "build", "--output-path"])
        .arg(&work_dir)
        .arg(project.staged())
        .read()?;
    let galaxy_tarball = list(&work_dir)?.pop().context("ansible-galaxy did not produce a tarball")?;
    Cmd::new("tar").arg("-xzf").arg(&galaxy_tarball).arg("-C").arg(&unpacked).read()?;
    sort_files(&unpacked)?;

    let mut names: Vec<_> =
        fs::read_dir(&unpacked)?.map(|entry| Ok(entry?.file_name())).collect::<Result<_>>()?;
    names.sort();
    let tarball = output_dir.join(galaxy_tarball.file_name().unwrap_or_default());
    Cmd::new("tar")
        .args(["--create", "--format=gnu", "--sort=name", "--owner=0", "--group=0", "--numeric-owner"])
        .args([
            "--mode=u=rwX,go=rX",
            &format!("--mtime=@{time}"),
            "--use-compress-program=gzip -n9",
            "--file",
        ])
        .arg(&tarball)
        .arg("-C")
        .arg(&unpacked)
        .args(names)
        .read()?;
    tree::remove(&work_dir)?;
    Ok(tarball)
}

/// Sorts the file list and updates its checksum in the manifest.
fn sort_files(unpacked: &Path) -> Result<()> {
    let edit_json = |name: &str, edit: &dyn Fn(&mut Value) -> Result<()>| {
        let path = unpacked.join(name);
        let text = fs::read_to_string(&path).with_context(|| format!("can't read {name}"))?;
        let mut value = serde_json::from_str(&text).with_context(|| name.to_owned())?;
        edit(&mut value)?;
        fs::write(&path, serde_json::to_string_pretty(&value)?).with_context(|| format!("can't write {name}"))
    };
    edit_json("FILES.json", &|list| {
        let files = list["files"].as_array_mut().context("FILES.json lists no files")?;
        files.sort_by(|a, b| a["name"].as_str().cmp(&b["name"].as_str()));
        Ok(())
    })?;
    let sum = Cmd::new("sha256sum").arg("FILES.json").dir(unpacked).read()?;
    edit_json("MANIFEST.json", &|manifest| {
        manifest["file_manifest_file"]["chksum_sha256"] = sum.split(' ').next().unwrap_or_default().into();
        Ok(())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tarball_of_more_than_20_mb_is_refused() {
        let tarball = tempfile::NamedTempFile::new().unwrap();
        tarball.as_file().set_len(20_000_000).unwrap();
        ensure_fits_galaxy(tarball.path()).unwrap();
        tarball.as_file().set_len(20_000_001).unwrap();
        assert!(ensure_fits_galaxy(tarball.path()).unwrap_err().to_string().contains("has 20000001 bytes"));
    }

    #[test]
    fn the_file_list_is_sorted_and_its_checksum_is_updated() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("FILES.json"), r#"{"files":[{"name":"b"},{"name":"a"}],"format":1}"#)
            .unwrap();
        fs::write(dir.path().join("MANIFEST.json"), r#"{"file_manifest_file":{"chksum_sha256":"old"}}"#)
            .unwrap();
        sort_files(dir.path()).unwrap();
        let read = |name: &str| fs::read_to_string(dir.path().join(name)).unwrap();
        assert!(read("FILES.json").find("\"a\"") < read("FILES.json").find("\"b\""));
        let sum = Cmd::new("sha256sum").arg(dir.path().join("FILES.json")).read().unwrap();
        assert!(read("MANIFEST.json").contains(&sum[..64]));
    }
}
