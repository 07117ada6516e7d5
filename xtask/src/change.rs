//! What git says of the change that is being tested.

use anyhow::{Context, Result};

use crate::command::Cmd;
use crate::project::Project;

/// Names the commit after which the change begins.
const BASE: &str = "SDDC_PVE_BASE";
/// Numbers the runs of CI, where a service does that.
const RUN: &str = "SDDC_PVE_RUN";

/// Seconds before the last commit in which commits count as one change.
const WORK: u64 = 3 * 60 * 60;

fn git(project: &Project, args: &[&str]) -> Result<String> {
    Ok(Cmd::new("git").args(args).dir(project.root()).read()?.trim_end().to_owned())
}

/// Paths that differ from a commit, new ones too.
pub fn since(project: &Project, commit: &str) -> Result<Vec<String>> {
    let changed = git(project, &["diff", "-z", "--name-only", "--no-renames", commit, "--"])?;
    let new = git(project, &["ls-files", "-z", "--others", "--exclude-standard"])?;
    Ok([changed, new].concat().split_terminator('\0').map(str::to_owned).collect())
}

/// The commit before the change: the one that is named, else the last one that is pushed. A fresh clone knows neither, and takes
/// the last hours of work; a shallow one may have nothing.
pub fn base(project: &Project) -> Result<Option<String>> {
    let head = git(project, &["rev-parse", "HEAD"])?;
    let named = std::env::var(BASE).ok().filter(|name| !name.is_empty());
    let time: u64 = git(project, &["log", "-1", "--format=%ct"])?.parse().context("the time of HEAD")?;
    let earlier = git(project, &["rev-list", "-1", &format!("--min-age={}", time - WORK), "HEAD"])?;
    let candidates = named.iter().map(String::as_str).chain(["@{upstream}", &earlier, "HEAD~"]);
    let common = |name| git(project, &["merge-base", "--end-of-options", name, "HEAD"]).ok();
    Ok(candidates.filter_map(common).find(|base| *base != head))
}

/// A number that grows from one run of CI to the next: a fresh clone remembers nothing but its commits.
pub fn run_number(project: &Project) -> Result<usize> {
    let number = match std::env::var(RUN) {
        Ok(number) => number,
        Err(_) if git(project, &["rev-parse", "--is-shallow-repository"])? == "true" => {
            git(project, &["log", "-1", "--format=%ct"])?
        }
        Err(_) => git(project, &["rev-list", "--count", "HEAD"])?,
    };
    number.parse().with_context(|| format!("{RUN}={number:?} is no number"))
}

/// Git's name for the sources as they are, committed or not: a tree written from an index of our own.
pub fn digest(project: &Project) -> Result<String> {
    let index = project.target().join("test-logs/index");
    let git = |args: &[&str]| Cmd::new("git").args(args).env("GIT_INDEX_FILE", &index).dir(project.root());
    git(&["add", "--all"]).read()?;
    Ok(git(&["write-tree"]).read()?.trim().to_owned())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_change_is_the_last_commits_and_what_is_not_committed() {
        let dir = tempfile::tempdir().unwrap();
        let project = Project::at(dir.path().to_owned());
        git(&project, &["init", "--quiet"]).unwrap();
        let commit = |file: &str, hour: u8| {
            fs::write(project.path(file), file).unwrap();
            git(&project, &["add", "--all"]).unwrap();
            let who =
                ["-c", "user.name=test", "-c", "user.email=test@example.org", "-c", "commit.gpgsign=false"];
            let commit = Cmd::new("git").args(who).args(["commit", "--quiet", "--message", file]);
            commit
                .env("GIT_COMMITTER_DATE", format!("2026-01-01T{hour}:00:00Z"))
                .dir(dir.path())
                .read()
                .unwrap();
        };
        commit("first", 10);
        assert_eq!(base(&project).unwrap(), None);
        commit("zwö", 20);
        commit("third", 22);
        fs::write(project.path("new file"), "").unwrap();
        assert_eq!(since(&project, &base(&project).unwrap().unwrap()).unwrap(), ["third", "zwö", "new file"]);
        assert_eq!(since(&project, "HEAD").unwrap(), ["new file"]);
    }
}
