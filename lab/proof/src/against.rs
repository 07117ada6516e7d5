//! `cargo xtask measure --against COMMIT [ROUNDS]`: this checkout and another commit run `site.yml` in turn on nodes of the same
//! lab. Knows what to run and how to compare; where a play's time went is reported by `steps`.

use std::fmt::Write as _;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::lab::{LINKS, Lab, Node};
use crate::steps::{self, Step};
use crate::{calm, second_opinion};
use xtask::command::Cmd;
use xtask::package::Packages;
use xtask::project::Project;
use xtask::cannot_run::CannotRun;
use xtask::{build, stage, tree, venv};

/// Rounds by default.
pub const ROUNDS: usize = 3;
const FEW: u8 = 3;
const MANY: u8 = 9;
/// What is run in this order, the last in the first round only: it takes as long as all others.
const JOBS: [&str; 4] = ["three fresh nodes", "again, nothing to do", "a fourth node", "nine fresh nodes"];

/// A checkout whose playbooks are run.
struct Side {
    name: String,
    root: PathBuf,
    /// For each job, how long it took in each round.
    took: [Vec<Duration>; JOBS.len()],
    /// For each job, where the time of the last round went.
    steps: [Vec<Step>; JOBS.len()],
}

/// The command.
pub fn run(project: &Project, commit: &str, rounds: usize) -> Result<()> {
    stage::run(project, &[])?;
    venv::ensure(project)?;
    let lab = crate::lab::open(project)?;
    let mut sides = [
        Side::new("this checkout", project.root().to_owned()),
        Side::new(commit, checkout(project, commit)?),
    ];
    for round in 1..=rounds {
        for side in &mut sides {
            eprintln!("== round {round} of {rounds}: {}", side.name);
            side.round(project, &lab, round == 1)?;
        }
        print!("{}", table(&sides));
    }
    for side in &sides {
        for (job, steps) in JOBS.iter().zip(&side.steps) {
            println!("\n{}, {job}, by file and step:\n{}", side.name, steps::report(steps).trim_end());
        }
    }
    Ok(())
}

/// Another commit, checked out and built as its own users did.
fn checkout(project: &Project, commit: &str) -> Result<PathBuf> {
    let root = sources(project, commit)?;
    Cmd::cargo().args(["xtask", "stage"]).env_remove("CARGO_TARGET_DIR").dir(&root).run()?;
    Ok(root)
}

/// The collection of another commit with a binary that does the same, and takes a fraction of the time to build.
pub fn collections(project: &Project, commit: &str) -> Result<PathBuf> {
    // Two labs may ask at once.
    let _lock = lab_nodes::lock::acquire(&project.target().join("against"))?;
    // Releases have most of their dependencies in common.
    let other = Project::at(sources(project, commit)?).with_cargo_target(project.target().join("against/compiled"));
    if !other.staged().exists() {
        stage::assemble(&other, vec![build::for_earlier_release(&other)?])?;
    }
    Ok(other.collections())
}

/// Wheel and tarball of that collection, packed by the commit's own recipe.
pub fn packages(project: &Project, commit: &str) -> Result<Packages> {
    let (staged, root) =
        (collections(project, commit)?.join("ansible_collections/sddc/pve"), sources(project, commit)?);
    let place = root.join("target/packages");
    tree::remove(&place)?;
    // The recipe would compile it again.
    let programs = root.join("target/no-cargo");
    tree::remove(&programs)?;
    fs::create_dir_all(&programs)?;
    symlink("/bin/true", programs.join("cargo"))?;
    let wheel = venv::program(project, "python").args([
        "-m",
        "hatchling",
        "build",
        "--target",
        "wheel",
        "--directory",
    ]);
    wheel.arg(&place).env("PATH", &programs).dir(&root).read()?;
    let tarball = venv::program(project, "ansible-galaxy").args(["collection", "build", "--output-path"]);
    tarball.arg(&place).arg(staged).read()?;
    let made = tree::list(&place)?;
    let find =
        |ending: &str| made.iter().find(|file| file.extension().is_some_and(|end| end == ending)).cloned();
    Ok(Packages { wheel: find("whl").context("no wheel")?, tarball: find("gz").context("no tarball")? })
}

/// The files of another commit, below `target`, where the next one who asks finds them.
fn sources(project: &Project, commit: &str) -> Result<PathBuf> {
    let git = || Cmd::new("git").arg("-C").arg(project.root());
    let id =
        git().args(["rev-parse", "--verify", "--end-of-options", &format!("{commit}^{{commit}}")]).read();
    let id = id.context(CannotRun(format!("this clone has no {commit}: try \"git fetch --unshallow\"")))?;
    let short = id.get(..12).context("git names no commit")?;
    let root = project.target().join("against").join(short);
    if !root.join("Cargo.toml").exists() {
        git().args(["worktree", "prune"]).run()?;
        git().args(["worktree", "add", "--detach"]).arg(&root).arg(short).run()?;
    }
    Ok(root)
}

impl Side {
    fn new(name: &str, root: PathBuf) -> Side {
        Side { name: name.to_owned(), root, took: Default::default(), steps: Default::default() }
    }

    fn round(&mut self, project: &Project, lab: &Lab<'_>, with_many: bool) -> Result<()> {
        lab.down(false)?;
        lab.up(FEW)?;
        lab.set_delays(true)?;
        self.play(project, lab, 0, FEW)?;
        self.play(project, lab, 1, FEW)?;
        lab.add(&Node::first(FEW + 1)[usize::from(FEW)..])?;
        lab.set_delays(true)?;
        self.play(project, lab, 2, FEW + 1)?;
        if !with_many {
            return Ok(());
        }
        lab.down(false)?;
        lab.up(MANY)?;
        lab.set_delays(true)?;
        self.play(project, lab, 3, MANY)
    }

    /// Runs `site.yml` as this side's users do, with its own `ansible.cfg`, and has corosync confirm the result.
    fn play(&mut self, project: &Project, lab: &Lab<'_>, job: usize, nodes: u8) -> Result<()> {
        let idle = calm::wait()?;
        let play = venv::program(project, "ansible-playbook").arg("-i").arg(project.lab_inventory());
        let play = play.arg("playbooks/site.yml").dir(&self.root);
        let start = Instant::now();
        self.steps[job] = steps::timed(project, play, Cmd::run)?;
        let took = start.elapsed();
        second_opinion::await_healthy(lab, &Node::first(nodes), LINKS.len() as u8)?;
        eprintln!(
            "== {}, {}: {:.1} s, begun {:.0} % idle",
            self.name,
            JOBS[job],
            took.as_secs_f64(),
            idle * 1e2
        );
        self.took[job].push(took);
        Ok(())
    }
}

fn table([new, old]: &[Side; 2]) -> String {
    let mut table = format!("| `site.yml` | {} | {} | ratio |\n|---|---|---|---|\n", new.name, old.name);
    for (job, (new, old)) in JOBS.iter().zip(new.took.iter().zip(&old.took)) {
        let (new, old) = (median(new), median(old));
        let _ = writeln!(table, "| {job} | {new:.1} s | {old:.1} s | {:.2} |", new / old);
    }
    table
}

/// In seconds; of an even number, the later of the two in the middle.
fn median(times: &[Duration]) -> f64 {
    let mut times: Vec<f64> = times.iter().map(Duration::as_secs_f64).collect();
    times.sort_by(f64::total_cmp);
    times.get(times.len() / 2).copied().unwrap_or(f64::NAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_medians_are_compared() {
        let side = |name: &str, seconds: &[u64]| {
            let mut side = Side::new(name, PathBuf::new());
            side.took = std::array::from_fn(|_| seconds.iter().copied().map(Duration::from_secs).collect());
            side
        };
        let table = table(&[side("now", &[30, 90, 20]), side("then", &[60, 59, 61])]);
        assert!(table.contains("| a fourth node | 30.0 s | 60.0 s | 0.50 |\n"), "{table}");
        assert_eq!(table.lines().count(), 2 + JOBS.len());
    }
}
