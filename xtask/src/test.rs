//! `cargo xtask test`: the chosen tests, one line each as it ends; and the closing count.
//! Each runs as a process of its own (`cargo xtask layer NAME`) with a deadline and its log; this file
//! knows nothing about what a test does.

mod choice;
mod collection;
mod lanes;
mod layers;
pub mod listing;
mod packages;
mod progress;
mod record;
mod roles;
mod sanity;
mod tally;

use std::ffi::OsString;
use std::fs::{self, File};
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use xtask::rota::Rota;
use xtask::unable;

use crate::command::Cmd;
use crate::duration::clock;
use crate::project::Project;
use crate::{build, change, lab_number, proof, stage, tool};
use choice::{Change, Choice, Job};
use layers::Lane;
use layers::Layer;
pub use layers::memory_or_disk;
use progress::Progress;
use record::Record;
use tally::Tally;

/// Seconds that a test has after its deadline to put its things away.
const GRACE: &str = "60";

/// How much longer the long form of a layer may take.
const LONGER: u32 = 5;

/// How a test ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Verdict {
    Passed,
    Failed,
    /// This machine or clone can't run it, or what it needs has failed.
    NotRun,
}

/// What every test is played with.
struct Run<'a> {
    project: &'a Project,
    choice: Choice,
    logs: PathBuf,
    record: Mutex<Record>,
    /// Only the whole product is long enough to be worth resuming, and only over the same sources.
    sources: Option<String>,
    progress: Progress,
}

/// The command: `test [--ci | --full | --slice NUMBER | NAME…]`.
pub fn run(project: &Project, args: &[String]) -> Result<()> {
    tool::need("git", "git")?;
    tool::need("timeout", "coreutils")?;
    tool::need("setpriv", "util-linux")?;
    let choice = Choice::of(args, &Rota::read()?, || {
        let paths = change::base(project)?.map(|base| change::since(project, &base)).transpose()?;
        Ok(Change { run: change::run_number(project)?, paths })
    })?;
    let labs = Lane::ALL
        .into_iter()
        .filter(|lane| lane.has_lab() && choice.jobs.iter().any(|job| job.lane == *lane));
    let labs: Vec<Lane> = labs.collect();
    let logs = project.target().join("test-logs");
    fs::create_dir_all(&logs).with_context(|| format!("can't make {}", logs.display()))?;
    let start = Instant::now();
    println!("running {} tests, logs in {}", choice.jobs.len(), logs.display());
    choice.notes.iter().for_each(|note| println!("{note}"));
    if !labs.is_empty() {
        tool::for_lab()
            .context("tests on nodes can't run; `cargo xtask test unit action` needs no Docker")?;
        println!("the lab's nodes are made anew, and removed at the end");
        proof::build(project)?;
    }
    let run = Run {
        project,
        record: Mutex::new(Record::open(project)),
        sources: choice.is_full.then(|| change::digest(project)).transpose()?,
        progress: Progress::default(),
        choice,
        logs,
    };
    let mut verdicts = run.progress.show_during(start, || {
        lanes::play(&run.choice.jobs, |job, before, lost| {
            run.play(job, before, lost).unwrap_or_else(|error| {
                report(job, Verdict::Failed, None, &format!("{error:#}"));
                Verdict::Failed
            })
        })
    });
    for lab in labs {
        if let Err(error) = run.take_down(lab) {
            println!("a lab could not be taken down: {error:#}");
            verdicts.push(("lab down", Verdict::Failed));
        }
    }
    let count = |wanted| verdicts.iter().filter(|(_, verdict)| *verdict == wanted).count();
    let (passed, failed, not_run) = (count(Verdict::Passed), count(Verdict::Failed), count(Verdict::NotRun));
    println!("in {}", clock(start.elapsed()));
    println!("{passed} passed, {failed} failed, {not_run} not run");
    if failed > 0 { bail!("not everything passed: see {}", run.logs.display()) } else { Ok(()) }
}

/// The command: `layer [--full] NAME`, one test with its output on the terminal.
pub fn run_one(project: &Project, args: &[String]) -> Result<()> {
    let (name, is_full) = match args {
        [name] => (name, false),
        [flag, name] if flag == "--full" => (name, true),
        _ => bail!("usage: cargo xtask layer [--full] NAME"),
    };
    match (Layer::named(name), name.strip_prefix("faults-")) {
        (Some(layer), _) => (layer.run)(project, is_full),
        (None, Some(row)) => proof::become_it(project, &["faults", "--workers", "2", &format!("{row}/")]),
        (None, None) => proof::become_it(project, &["acceptance", name]),
    }
}

impl Run<'_> {
    /// One test, unless it is known how it ends. `before` is the one that has just passed in its lane.
    fn play(&self, job: &Job, before: Option<&str>, lost: Option<&str>) -> Result<Verdict> {
        let record = || self.record.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(need) = lost {
            report(job, Verdict::NotRun, None, &format!("needs {need}"));
            return Ok(Verdict::NotRun);
        }
        let earlier = record()
            .last(job.name)
            .filter(|pass| pass.sources.is_some() && pass.sources == self.sources)
            .cloned();
        if let Some(pass) = earlier.filter(|_| !self.is_needed(job)) {
            report(job, Verdict::Passed, None, &format!("{}, same sources", pass.when));
            return Ok(Verdict::Passed);
        }
        // What any other test has left would make the outcome depend on the choice.
        if job.lane.has_lab() && (before.is_none() || before != job.follows) {
            self.take_down(job.lane)?;
        }
        let start = Instant::now();
        let verdict = self.start(job)?;
        if verdict == Verdict::Passed {
            record().add(job.name, start.elapsed().as_secs(), self.sources.clone())?;
        }
        Ok(verdict)
    }

    fn is_needed(&self, job: &Job) -> bool {
        self.choice.jobs.iter().any(|other| other.needs.contains(&job.name))
    }

    fn start(&self, job: &Job) -> Result<Verdict> {
        let path = self.logs.join(format!("{}.log", job.name));
        let log = File::create(&path).with_context(|| format!("can't write {}", path.display()))?;
        let start = Instant::now();
        let is_full = self.choice.is_full;
        let deadline = if is_full { job.deadline * LONGER } else { job.deadline };
        // All containers together get no more of a busy processor than one ordinary process (cgroup v1): without this, the
        // compilers beside them would starve the lab until its nodes lose each other. What the labs wait for comes first too.
        let niceness = if job.lane.has_lab() || self.is_needed(job) { "0" } else { "10" };
        let shown = self.progress.begin(job.name, &path);
        // timeout leads a process group of its own: when we are interrupted, setpriv has it end with us.
        let status = Cmd::new("setpriv")
            .args(["--pdeathsig", "TERM", "nice", "-n", niceness])
            .args(["timeout", "--kill-after", GRACE, &deadline.as_secs().to_string()])
            .arg(myself())
            .arg("layer")
            .args(is_full.then_some("--full"))
            .arg(job.name)
            .env("CARGO_TERM_COLOR", "never")
            .env("NO_COLOR", "1")
            .env("TERM", "dumb")
            .envs(self.environment(job.lane))
            .envs(job.needs.contains(&"build").then(|| (build::STAGED, self.project.root().into())))
            .envs(self.choice.has("shipped").then(|| (stage::SHIPPED, "1".into())))
            .dir(self.project.root())
            .log(&log)?;
        drop(shown);
        let printed = String::from_utf8_lossy(&fs::read(&path)?).into_owned();
        let (verdict, detail) = match status.code() {
            Some(0) if job.what.is_empty() => (Verdict::Passed, tally::last_line(&printed).to_owned()),
            Some(0) => (Verdict::Passed, tally::summary(&printed)),
            Some(124 | 137) => (Verdict::Failed, format!("not done after {}", clock(deadline))),
            Some(code) if code == i32::from(unable::STATUS) => {
                (Verdict::NotRun, tally::last_line(&printed).to_owned())
            }
            _ => (Verdict::Failed, Tally::read(&printed).to_string()),
        };
        report(job, verdict, Some(start.elapsed()), &detail);
        if verdict == Verdict::Failed {
            println!("--- {} ---\n{}\n---", path.display(), tally::excerpt(&printed));
        }
        Ok(verdict)
    }

    fn take_down(&self, lab: Lane) -> Result<()> {
        Cmd::new(myself()).args(["lab", "down"]).envs(self.environment(lab)).read().map(drop)
    }

    fn environment(&self, lane: Lane) -> Vec<(&'static str, OsString)> {
        let lab = (lane == Lane::SecondLab).then(|| (lab_number::VARIABLE, lab_number::beside().into()));
        let proof = lane.has_lab().then(|| (proof::BUILT, "1".into()));
        let manifest = self.project.path("xtask").into_os_string();
        lab.into_iter().chain(proof).chain([("CARGO_MANIFEST_DIR", manifest)]).collect()
    }
}

/// Our own executable by way of our process: cargo may replace the file while the tests run.
fn myself() -> String {
    format!("/proc/{}/exe", std::process::id())
}

fn report(job: &Job, verdict: Verdict, elapsed: Option<Duration>, detail: &str) {
    let word = match verdict {
        Verdict::Passed => "ok",
        Verdict::Failed => "FAILED",
        Verdict::NotRun => "not run",
    };
    let elapsed = elapsed.map(clock).unwrap_or_default();
    let parts: Vec<&str> = [job.what, detail].into_iter().filter(|part| !part.is_empty()).collect();
    println!("{:24} {word:7} {elapsed:>8}  {}", job.name, parts.join(": "));
}
