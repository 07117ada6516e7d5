//! `cargo xtask test`: runs the selected tests, prints a line for each and a summary, and records the results of long
//! tests. Each test runs in a separate process (`cargo xtask layer NAME`) with a timeout and a log.

mod collection;
mod counts;
mod layers;
mod packages;
mod progress;
mod roles;
mod sanity;
mod schedule;
mod selection;
mod verdict;

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::PathBuf;
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use xtask::cannot_run;
use xtask::long_tests::{self, Pass, VERSION};

use crate::command::Cmd;
use crate::duration::format_duration;
use crate::project::Project;
use crate::{build, lab_number, proof, tool, tree};
use counts::TestCounts;
pub use layers::fast_temp_dir;
use layers::{Lane, Layer};
use progress::Progress;
use schedule::{LABS, Lab, Placement, Runner};
use selection::{Job, Selection};
use verdict::Verdict;

/// Time in seconds that a test gets to clean up after its timeout.
const GRACE_SECONDS: &str = "60";

/// One run of the command.
struct Run<'a> {
    project: &'a Project,
    selection: Selection,
    logs: PathBuf,
    progress: Progress,
    /// When the first long test started.
    long_tests_started: OnceLock<Instant>,
    /// Errors in the test runner itself. This lock also serialises updates to the list of long tests.
    errors: Mutex<Vec<String>>,
}

/// Runs the command `test [NAME… | --area AREA… | --stale MINUTES | --full | --ci]`.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    if args == ["--ci"] {
        return Err(Cmd::new(project.path(".ci/run")).exec());
    }
    let selection = Selection::from_args(args, &long_tests::read(project)?, VERSION)?;
    tool::require("git", "git")?;
    tool::require("timeout", "coreutils")?;
    tool::require("setpriv", "util-linux")?;
    let logs = project.target().join("test-logs");
    fs::create_dir_all(&logs).with_context(|| format!("can't create {}", logs.display()))?;
    let start = Instant::now();
    let names: Vec<&str> = selection.jobs.iter().map(|job| job.name.as_str()).collect();
    println!("running {} tests: {}\nlogs are in {}", names.len(), names.join(", "), logs.display());
    selection.notes.iter().for_each(|note| println!("{note}"));
    let needs_labs = selection.jobs.iter().any(|job| job.lane == Lane::Lab);
    if needs_labs {
        tool::require_lab_tools().context(
            "can't run the tests that need nodes (`cargo xtask test unit action` works without Docker)",
        )?;
        let (first, second) = (lab_number::number(), lab_number::second_lab());
        println!("the nodes of labs {first} and {second} will be replaced, and removed at the end");
    }
    let run = Run {
        project,
        selection,
        logs,
        progress: Progress::default(),
        long_tests_started: OnceLock::new(),
        errors: Mutex::default(),
    };
    let verdicts = run.progress.show_during(start, || schedule::run(&run.selection.jobs, &run));
    let has_image = verdicts.iter().any(|(name, verdict)| name == "image" && verdict.is_pass());
    let labs = LABS.into_iter().filter(|_| needs_labs && has_image);
    let teardown_errors = labs.filter_map(|lab| run.take_down(lab).err());
    let mut errors: Vec<String> =
        teardown_errors.map(|error| format!("can't remove a lab: {error:#}")).collect();
    errors.extend(run.errors.into_inner().unwrap_or_else(PoisonError::into_inner));
    println!("finished in {}\n{}", format_duration(start.elapsed()), verdict::summary(&verdicts));
    ensure!(errors.is_empty(), "{}", errors.join("\n"));
    let has_failed = verdicts.iter().any(|(_, verdict)| *verdict == Verdict::Failed);
    ensure!(!has_failed, "some tests failed: see {}", run.logs.display());
    Ok(())
}

/// Runs the command `layer NAME`, which runs one test with its output on the terminal.
pub fn run_one(project: &Project, args: &[String]) -> Result<()> {
    let [name] = args else { bail!("usage: cargo xtask layer NAME") };
    match Layer::find(name) {
        Some(layer) => (layer.run)(project),
        None => proof::exec(project, &["acceptance", name]),
    }
}

impl Runner for Run<'_> {
    fn run(&self, job: &Job, placement: Placement) -> Verdict {
        if job.is_long && !matches!(placement, Placement::Retry(_)) {
            let elapsed = self.long_tests_started.get_or_init(Instant::now).elapsed();
            if self.selection.time_limit.is_some_and(|limit| elapsed >= limit) {
                report(job, Verdict::NotRun, None, "the time limit was reached");
                return Verdict::NotRun;
            }
        }
        self.prepare(job, placement).and_then(|lab| self.execute(job, lab)).unwrap_or_else(|error| {
            report(job, Verdict::Failed, None, &format!("{error:#}"));
            Verdict::Failed
        })
    }

    fn finish(&self, job: &Job, verdict: Verdict, failed_prerequisite: Option<&str>) {
        if let Some(prerequisite) = failed_prerequisite {
            report(job, verdict, None, &format!("requires {prerequisite}"));
        }
        if verdict == Verdict::Flaky {
            let log = self.logs.join(format!("{}.first.log", job.name));
            report(job, verdict, None, &format!("the first attempt failed, see {}", log.display()));
        }
        let mut errors = self.errors.lock().unwrap_or_else(PoisonError::into_inner);
        if job.is_long
            && let Err(error) = self.record(job, verdict)
        {
            errors.push(format!("can't record the result of {}: {error:#}", job.name));
        }
    }
}

impl Run<'_> {
    /// Prepares and returns the test's lab, if it needs one.
    fn prepare(&self, job: &Job, placement: Placement) -> Result<Option<Lab>> {
        match placement {
            Placement::Local => Ok(None),
            Placement::SameNodes(lab) => Ok(Some(lab)),
            Placement::NewNodes(lab) => self.take_down(lab).map(|()| Some(lab)),
            Placement::Retry(lab) => {
                println!("retrying {} once on new nodes", job.name);
                self.keep_first_logs(&job.name)?;
                self.prepare(job, Placement::NewNodes(lab))
            }
        }
    }

    /// Renames the logs of a failed attempt, so that the retry does not overwrite them.
    fn keep_first_logs(&self, name: &str) -> Result<()> {
        for (dir, extension) in [(self.logs.clone(), ".log"), (self.project.target().join("acceptance"), "")]
        {
            let (from, to) =
                (dir.join(format!("{name}{extension}")), dir.join(format!("{name}.first{extension}")));
            if from.exists() {
                if to.is_dir() {
                    tree::remove(&to)?;
                }
                fs::rename(&from, &to).with_context(|| format!("can't rename {}", from.display()))?;
            }
        }
        Ok(())
    }

    fn execute(&self, job: &Job, lab: Option<Lab>) -> Result<Verdict> {
        let path = self.logs.join(format!("{}.log", job.name));
        let log = File::create(&path).with_context(|| format!("can't write {}", path.display()))?;
        let start = Instant::now();
        let progress_guard = self.progress.begin(&job.name, &path);
        // `timeout` runs in its own process group, so `setpriv` is needed to terminate it when this process is
        // interrupted.
        let status = Cmd::new("setpriv")
            .args(["--pdeathsig", "TERM"])
            .args(["timeout", "--kill-after", GRACE_SECONDS, &job.timeout.as_secs().to_string()])
            .args([&current_executable(), "layer", &job.name])
            .env("CARGO_TERM_COLOR", "never")
            .env("NO_COLOR", "1")
            .env("TERM", "dumb")
            .envs(self.environment(lab, job.prerequisites.contains(&"build")))
            .dir(self.project.root())
            .log(&log)?;
        drop(progress_guard);
        let passed = Verdict::Passed(start.elapsed());
        let log_text = String::from_utf8_lossy(&fs::read(&path)?).into_owned();
        let (verdict, detail) = match status.code() {
            Some(0) if job.description.is_empty() => (passed, counts::last_line(&log_text).to_owned()),
            Some(0) => (passed, counts::summary(&log_text)),
            Some(124 | 137) => {
                (Verdict::Failed, format!("timed out after {}", format_duration(start.elapsed())))
            }
            Some(code) if code == i32::from(cannot_run::STATUS) => {
                (Verdict::NotRun, counts::last_line(&log_text).to_owned())
            }
            _ => (Verdict::Failed, TestCounts::from_log(&log_text).to_string()),
        };
        report(job, verdict, Some(start.elapsed()), &detail);
        if verdict == Verdict::Failed {
            println!("--- {} ---\n{}\n---", path.display(), counts::excerpt(&log_text));
        }
        Ok(verdict)
    }

    fn record(&self, job: &Job, verdict: Verdict) -> Result<()> {
        let pass = Pass::today()?;
        long_tests::update(self.project, &job.name, |test| verdict.record(test, pass))
    }

    fn take_down(&self, lab: Lab) -> Result<()> {
        Cmd::new(current_executable())
            .args(["lab", "down"])
            .envs(self.environment(Some(lab), true))
            .read()
            .map(drop)
    }

    /// Returns the environment variables for a test. `is_built` means that the `build` layer has passed, so cargo need
    /// not run again.
    fn environment(&self, lab: Option<Lab>, is_built: bool) -> Vec<(&'static str, OsString)> {
        let lab_variable =
            (lab == Some(Lab::Second)).then(|| (lab_number::VARIABLE, lab_number::second_lab().into()));
        let staged = is_built.then(|| (build::STAGED_VARIABLE, self.project.root().into()));
        let manifest = self.project.path("xtask").into_os_string();
        lab_variable.into_iter().chain(staged).chain([("CARGO_MANIFEST_DIR", manifest)]).collect()
    }
}

/// Returns the path of this binary under /proc, because cargo may replace the file while the tests run.
fn current_executable() -> String {
    format!("/proc/{}/exe", std::process::id())
}

fn report(job: &Job, verdict: Verdict, elapsed: Option<Duration>, detail: &str) {
    let label = match verdict {
        Verdict::Passed(_) => "ok",
        Verdict::Flaky => "FLAKY",
        Verdict::Failed => "FAILED",
        Verdict::NotRun => "not run",
    };
    let elapsed = elapsed.map(format_duration).unwrap_or_default();
    let parts: Vec<&str> = [job.description, detail].into_iter().filter(|part| !part.is_empty()).collect();
    println!("{:24} {label:7} {elapsed:>8}  {}", job.name, parts.join(": "));
}
