//! The result of a run on disposable nodes: a summary and the logs, in one archive.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use xtask::command::Cmd;
use xtask::duration::format_duration;
use xtask::long_tests::{self, Pass, VERSION};
use xtask::project::Project;

use super::hosts::Host;

pub struct Outcome {
    scenario: &'static str,
    verdict: Verdict,
    detail: String,
}

#[derive(Clone, Copy, PartialEq)]
enum Verdict {
    Passed(Duration),
    Failed,
    NotRun,
}

impl Outcome {
    pub fn passed(scenario: &'static str, duration: Duration) -> Self {
        Self { scenario, verdict: Verdict::Passed(duration), detail: format_duration(duration) }
    }

    pub fn failed(scenario: &'static str, reason: &str) -> Self {
        Self { scenario, verdict: Verdict::Failed, detail: reason.replace('\n', " ") }
    }

    pub fn not_run(scenario: &'static str, reason: &str) -> Self {
        Self { scenario, verdict: Verdict::NotRun, detail: reason.to_owned() }
    }
}

/// The outcomes of a run. They are saved after each scenario, so that an interrupted run loses only the current one.
pub struct Results<'a> {
    project: &'a Project,
    /// Has the output of each scenario, and receives the summary and the archive.
    dir: &'a Path,
    hosts: &'a [Host],
    /// The commit under test. It is read at the start, because a recorded pass changes a tracked file.
    commit: String,
    outcomes: Vec<Outcome>,
}

impl<'a> Results<'a> {
    pub fn new(project: &'a Project, dir: &'a Path, hosts: &'a [Host], scenarios: &[&'static str]) -> Self {
        let outcomes = scenarios.iter().map(|name| Outcome::not_run(name, "the run was interrupted"));
        let git = Cmd::new("git").args(["describe", "--always", "--dirty", "--exclude=*"]);
        let commit = git.dir(project.root()).read().unwrap_or_else(|_| "unknown".to_owned());
        Self { project, dir, hosts, commit, outcomes: outcomes.collect() }
    }

    /// Writes the archive with this outcome. A pass is also recorded in the list of long tests, so that a release need
    /// not repeat the scenario.
    pub fn add(&mut self, outcome: Outcome) -> Result<()> {
        let (scenario, verdict) = (outcome.scenario, outcome.verdict);
        let entry = self.outcomes.iter_mut().find(|entry| entry.scenario == scenario);
        *entry.with_context(|| format!("{scenario} is not part of this run"))? = outcome;
        self.write()?;
        if let Verdict::Passed(duration) = verdict {
            let pass = Pass::today()?;
            long_tests::update(self.project, scenario, |test| test.record_pass(pass, duration))?;
        }
        Ok(())
    }

    pub fn has_failure(&self) -> bool {
        self.outcomes.iter().any(|outcome| outcome.verdict == Verdict::Failed)
    }

    pub fn archive(&self) -> PathBuf {
        self.dir.join("result.tar.gz")
    }

    pub fn table(&self) -> String {
        let row = |outcome: &Outcome| {
            let verdict = match outcome.verdict {
                Verdict::Passed(_) => "passed",
                Verdict::Failed => "FAILED",
                Verdict::NotRun => "not run",
            };
            format!("- {}: {verdict} ({})\n", outcome.scenario, outcome.detail)
        };
        self.outcomes.iter().map(row).collect()
    }

    fn write(&self) -> Result<()> {
        let systems: String =
            self.hosts.iter().map(|host| format!("- {}: {}\n", host.name(), host.system())).collect();
        let summary = format!(
            "# sddc.pve {VERSION} (commit {}), {}\n\n## Scenarios\n\n{}\n## Hosts\n\n{systems}",
            self.commit.trim(),
            Pass::today()?.date,
            self.table()
        );
        fs::write(self.dir.join("result.md"), summary)?;

        let target = self.project.target();
        let mut files = vec![self.dir.join("result.md")];
        for outcome in &self.outcomes {
            // A scenario that has not started may have logs of an earlier run.
            let output = self.dir.join(format!("{}.log", outcome.scenario));
            if output.exists() {
                files.push(output);
                files.extend(logs(&target.join("acceptance").join(outcome.scenario))?);
            }
        }
        let names: Result<Vec<&Path>, _> = files.iter().map(|file| file.strip_prefix(&target)).collect();
        Cmd::new("tar").arg("-czf").arg(self.archive()).args(names?).dir(&target).read()?;
        Ok(())
    }
}

/// Lists the logs in the directory of a scenario. Its other files include archives with the cluster's keys.
fn logs(dir: &Path) -> Result<Vec<PathBuf>> {
    if !dir.exists() {
        return Ok(Vec::new());
    }
    let mut paths: Vec<PathBuf> = fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<Result<_>>()?;
    paths.retain(|path| path.extension().is_some_and(|name| name == "log" || name == "differences"));
    paths.sort();
    Ok(paths)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a project with the long tests `a` and `b`, and the directory for the results.
    fn project_with_two_tests(root: &Path) -> (Project, PathBuf) {
        let project = Project::at(root.to_owned());
        let dir = project.target().join("disposable");
        fs::create_dir_all(&dir).unwrap();
        fs::create_dir_all(project.path("xtask")).unwrap();
        fs::write(project.path(long_tests::FILE), "[area]\na 1 never\nb 1 never\n").unwrap();
        (project, dir)
    }

    #[test]
    fn the_archive_has_the_summary_and_the_logs_of_this_run_and_nothing_else() {
        let root = tempfile::tempdir().unwrap();
        let project = Project::at(root.path().to_owned());
        for file in [
            "disposable/a.log",
            "disposable/known_hosts",
            "acceptance/a/site.log",
            "acceptance/a/cluster.age",
            "acceptance/b/earlier.log",
        ] {
            let path = project.target().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        let dir = project.target().join("disposable");
        let hosts = [Host::new("root@a", Ok("name: one\nsystem: pve-manager/9.1\nsystem: UEFI".to_owned()))];
        let mut results = Results::new(&project, &dir, &hosts, &["a", "b"]);
        results.add(Outcome::failed("a", "see a.log")).unwrap();
        results.add(Outcome::not_run("b", "no host")).unwrap();
        assert!(results.has_failure());
        let listing = Cmd::new("tar").arg("-tzf").arg(results.archive()).read().unwrap();
        assert_eq!(listing, "disposable/result.md\ndisposable/a.log\nacceptance/a/site.log\n");
        let summary = fs::read_to_string(dir.join("result.md")).unwrap();
        let end =
            "- a: FAILED (see a.log)\n- b: not run (no host)\n\n## Hosts\n\n- one: pve-manager/9.1, UEFI\n";
        assert!(summary.ends_with(end), "{summary}");
    }

    #[test]
    fn an_interrupted_run_keeps_the_scenarios_that_have_finished() {
        let root = tempfile::tempdir().unwrap();
        let (project, dir) = project_with_two_tests(root.path());

        let mut results = Results::new(&project, &dir, &[], &["a", "b"]);
        results.add(Outcome::passed("a", Duration::from_secs(90))).unwrap();

        let tests = long_tests::read(&project).unwrap();
        assert_eq!((tests[0].is_current(VERSION), tests[1].is_current(VERSION)), (true, false));
        let tar = Cmd::new("tar").arg("-xzOf").arg(results.archive()).arg("disposable/result.md");
        let summary = tar.read().unwrap();
        assert!(
            summary.contains("- a: passed (1:30 min)\n- b: not run (the run was interrupted)\n"),
            "{summary}"
        );
    }

    #[test]
    fn only_a_change_from_before_the_run_marks_the_commit_as_dirty() {
        let root = tempfile::tempdir().unwrap();
        let (project, dir) = project_with_two_tests(root.path());
        let git = |args: &str| {
            let git = Cmd::new("git").args(["-c", "user.name=test", "-c", "user.email=test@example.org"]);
            git.args(args.split(' ')).dir(root.path()).read().unwrap()
        };
        git("init");
        git("add xtask");
        git("commit --no-gpg-sign --no-verify --message=test");
        let commit = git("rev-parse --short HEAD").trim().to_owned();
        let run = || {
            let mut results = Results::new(&project, &dir, &[], &["a", "b"]);
            for scenario in ["a", "b"] {
                results.add(Outcome::passed(scenario, Duration::from_secs(90))).unwrap();
            }
            fs::read_to_string(dir.join("result.md")).unwrap()
        };

        let first = run();
        assert!(first.contains(&format!("(commit {commit})")), "{first}");
        let second = run();
        assert!(second.contains(&format!("(commit {commit}-dirty)")), "{second}");
    }
}
