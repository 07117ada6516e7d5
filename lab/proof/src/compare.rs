//! `cargo xtask measure --against COMMIT [ROUNDS]`: compares this checkout with another commit by running `site.yml`
//! from each in turn on the same lab. The breakdown of each run's time comes from `steps`.

use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::lab::{LINKS, Lab, Node};
use crate::steps::{self, Step};
use crate::{idle_host, independent_check};
use xtask::cannot_run::CannotRun;
use xtask::command::Cmd;
use xtask::package::Packages;
use xtask::project::Project;
use xtask::{build, stage, tree, venv};

/// Default number of rounds.
pub const ROUNDS: usize = 3;
const SMALL_CLUSTER: u8 = 3;
const LARGE_CLUSTER: u8 = 9;
/// The timed jobs, in the order in which they run. The last one runs only in the first round because it takes as long
/// as all the others together.
const JOBS: [&str; 4] =
    ["three fresh nodes", "second run, nothing to do", "a fourth node", "nine fresh nodes"];

/// One of the two checkouts being compared, with its measurements.
struct Contender {
    name: String,
    root: PathBuf,
    /// For each job, its duration in each round.
    durations: [Vec<Duration>; JOBS.len()],
    /// For each job, the task timings of the last round.
    steps: [Vec<Step>; JOBS.len()],
}

/// Runs the comparison and prints the results.
pub fn run(project: &Project, commit: &str, rounds: usize) -> Result<()> {
    stage::run(project, &[])?;
    venv::ensure(project)?;
    let lab = crate::lab::open(project)?;
    let mut contenders = [
        Contender::new("this checkout", project.root().to_owned()),
        Contender::new(commit, checkout(project, commit)?),
    ];
    for round in 1..=rounds {
        for contender in &mut contenders {
            eprintln!("== round {round} of {rounds}: {}", contender.name);
            contender.run_round(project, &lab, round == 1)?;
        }
        print!("{}", table(&contenders));
    }
    for contender in &contenders {
        for (job, steps) in JOBS.iter().zip(&contender.steps) {
            println!("\n{}, {job}, by file and step:\n{}", contender.name, steps::report(steps).trim_end());
        }
    }
    Ok(())
}

/// Checks out another commit, builds it the way its users did, and returns the checkout's path.
fn checkout(project: &Project, commit: &str) -> Result<PathBuf> {
    let root = sources(project, commit)?;
    Cmd::cargo().args(["xtask", "stage"]).env_remove("CARGO_TARGET_DIR").dir(&root).run()?;
    Ok(root)
}

/// Builds the collection of another commit and returns its collections path. The binary behaves like the released one
/// but takes a fraction of the time to build.
pub fn collections(project: &Project, commit: &str) -> Result<PathBuf> {
    // Two labs may request the build concurrently.
    let _lock = lab_nodes::lock::acquire(&project.target().join("against"))?;
    // Releases share most of their dependencies, so they share a build directory.
    let other_project =
        Project::at(sources(project, commit)?).with_cargo_target(project.target().join("against/compiled"));
    if !other_project.staged().exists() {
        stage::assemble(&other_project, vec![build::for_earlier_release(&other_project)?])?;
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
        git().args(["worktree", "prune"]).run()?;
        git().args(["worktree", "add", "--detach"]).arg(&root).arg(short_id).run()?;
    }
    Ok(root)
}

impl Contender {
    fn new(name: &str, root: PathBuf) -> Contender {
        Contender { name: name.to_owned(), root, durations: Default::default(), steps: Default::default() }
    }

    fn run_round(&mut self, project: &Project, lab: &Lab<'_>, with_large_cluster: bool) -> Result<()> {
        lab.down(false)?;
        lab.up(SMALL_CLUSTER)?;
        lab.set_delays(true)?;
        self.run_job(project, lab, 0, SMALL_CLUSTER)?;
        self.run_job(project, lab, 1, SMALL_CLUSTER)?;
        lab.add(&Node::first(SMALL_CLUSTER + 1)[usize::from(SMALL_CLUSTER)..])?;
        lab.set_delays(true)?;
        self.run_job(project, lab, 2, SMALL_CLUSTER + 1)?;
        if !with_large_cluster {
            return Ok(());
        }
        lab.down(false)?;
        lab.up(LARGE_CLUSTER)?;
        lab.set_delays(true)?;
        self.run_job(project, lab, 3, LARGE_CLUSTER)
    }

    /// Runs and times `site.yml` as a user of this checkout would, with its own `ansible.cfg`, then verifies the result
    /// with corosync's tools.
    fn run_job(&mut self, project: &Project, lab: &Lab<'_>, job: usize, node_count: u8) -> Result<()> {
        let idle = idle_host::wait()?;
        let command = venv::program(project, "ansible-playbook").arg("-i").arg(project.lab_inventory());
        let command = command.arg("playbooks/site.yml").dir(&self.root);
        let start = Instant::now();
        self.steps[job] = steps::timed(project, command, Cmd::run)?;
        let elapsed = start.elapsed();
        independent_check::await_healthy(lab, &Node::first(node_count), LINKS.len() as u8)?;
        eprintln!(
            "== {}, {}: {:.1} s, CPU {:.0} % idle at the start",
            self.name,
            JOBS[job],
            elapsed.as_secs_f64(),
            idle * 1e2
        );
        self.durations[job].push(elapsed);
        Ok(())
    }
}

fn table([new, old]: &[Contender; 2]) -> String {
    let mut table = format!("| `site.yml` | {} | {} | ratio |\n|---|---|---|---|\n", new.name, old.name);
    for (job, (new, old)) in JOBS.iter().zip(new.durations.iter().zip(&old.durations)) {
        let (new, old) = (median(new), median(old));
        let _ = writeln!(table, "| {job} | {new:.1} s | {old:.1} s | {:.2} |", new / old);
    }
    table
}

/// Returns the median in seconds. For an even number of values, this is the larger of the two middle values.
fn median(durations: &[Duration]) -> f64 {
    let mut seconds: Vec<f64> = durations.iter().map(Duration::as_secs_f64).collect();
    seconds.sort_by(f64::total_cmp);
    seconds.get(seconds.len() / 2).copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_compares_the_medians() {
        let contender = |name: &str, seconds: &[u64]| {
            let mut contender = Contender::new(name, PathBuf::new());
            contender.durations =
                std::array::from_fn(|_| seconds.iter().copied().map(Duration::from_secs).collect());
            contender
        };
        let table = table(&[contender("now", &[30, 90, 20]), contender("then", &[60, 59, 61])]);
        assert!(table.contains("| a fourth node | 30.0 s | 60.0 s | 0.50 |\n"), "{table}");
        assert_eq!(table.lines().count(), 2 + JOBS.len());
    }
}
