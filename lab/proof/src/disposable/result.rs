//! The result of a run on disposable nodes: a summary and the logs, in one archive.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Result;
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

#[derive(PartialEq)]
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

    pub fn has_failed(&self) -> bool {
        self.verdict == Verdict::Failed
    }
}

/// Records the scenarios that have passed in the list of long tests, so that a release need not repeat them.
pub fn record(project: &Project, outcomes: &[Outcome]) -> Result<()> {
    for outcome in outcomes {
        if let Verdict::Passed(duration) = outcome.verdict {
            let pass = Pass::today()?;
            long_tests::update(project, outcome.scenario, |test| test.record_pass(pass, duration))?;
        }
    }
    Ok(())
}

pub fn table(outcomes: &[Outcome]) -> String {
    let row = |outcome: &Outcome| {
        let verdict = match outcome.verdict {
            Verdict::Passed(_) => "passed",
            Verdict::Failed => "FAILED",
            Verdict::NotRun => "not run",
        };
        format!("- {}: {verdict} ({})\n", outcome.scenario, outcome.detail)
    };
    outcomes.iter().map(row).collect()
}

/// Writes the summary into `dir`, which has the output of each scenario, and returns the path of the archive.
pub fn write(project: &Project, dir: &Path, hosts: &[Host], outcomes: &[Outcome]) -> Result<PathBuf> {
    let git = Cmd::new("git").args(["describe", "--always", "--dirty", "--exclude=*"]).dir(project.root());
    let commit = git.read().unwrap_or_else(|_| "unknown".to_owned());
    let systems: String =
        hosts.iter().map(|host| format!("- {}: {}\n", host.name(), host.system())).collect();
    let summary = format!(
        "# sddc.pve {VERSION} (commit {}), {}\n\n## Scenarios\n\n{}\n## Hosts\n\n{systems}",
        commit.trim(),
        Pass::today()?.date,
        table(outcomes)
    );
    fs::write(dir.join("result.md"), summary)?;

    let mut files = vec![dir.join("result.md")];
    for outcome in outcomes {
        // A scenario that has not started may have logs of an earlier run.
        let output = dir.join(format!("{}.log", outcome.scenario));
        if output.exists() {
            files.push(output);
            files.extend(logs(&project.target().join("acceptance").join(outcome.scenario))?);
        }
    }
    let archive = dir.join("result.tar.gz");
    let names: Result<Vec<&Path>, _> = files.iter().map(|file| file.strip_prefix(project.target())).collect();
    Cmd::new("tar").arg("-czf").arg(&archive).args(names?).dir(project.target()).read()?;
    Ok(archive)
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
        let outcomes = [Outcome::failed("a", "see a.log"), Outcome::not_run("b", "no host")];
        let archive = write(&project, &dir, &hosts, &outcomes).unwrap();
        let listing = Cmd::new("tar").arg("-tzf").arg(archive).read().unwrap();
        assert_eq!(listing, "disposable/result.md\ndisposable/a.log\nacceptance/a/site.log\n");
        let summary = fs::read_to_string(dir.join("result.md")).unwrap();
        let end =
            "- a: FAILED (see a.log)\n- b: not run (no host)\n\n## Hosts\n\n- one: pve-manager/9.1, UEFI\n";
        assert!(summary.ends_with(end), "{summary}");
    }
}
