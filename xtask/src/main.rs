//! Build tool of the project: dispatches `cargo xtask COMMAND` and nothing else.
//! One file a command; what other tools need as well is in the library.

mod check;
mod proof;
mod release;
mod test;
mod tidy;

use std::process::ExitCode;

use anyhow::{Result, bail};
use xtask::{
    build, command, duration, lab_number, newcomer, package, project, reference, report, stage, tool, tree,
    unable, venv,
};

use project::Project;

const HELP: &str = "\
cargo xtask COMMAND

  demo                      three nodes on this machine, formed by playbooks/site.yml
  check                     after an edit: formats, invariants, the unit tests of what changed
  test                      unit and plugin tests, and a cluster of three nodes formed and checked in the lab
  test --ci                 runs .ci/run: the same, then linters, type checks and every other playbook
  test NAME…                these tests; the long ones are listed in xtask/long-tests.txt, which records their results
  test --area AREA…         the long tests of these areas
  test --stale MINUTES      the long tests whose last pass is oldest, on two labs for about that time
  test --full               every test, except for long tests that have passed with this version
  layer NAME                one test, its output on the terminal
  acceptance [SCENARIO…]    what users are promised, proven on the lab
  exposure HOST…            what machines show, compared with docs/security.md
  lab COMMAND               the lab's nodes: up, down, status, ssh, … (`cargo xtask lab help`)

  build [--target TRIPLE]   the static binary `pve`, its size and linkage checked
  docs                      writes the reference in docs/: modules, variables, checks
  stage [--target TRIPLE…]  the installable collection under target/collections, as it is shipped
  stage --quick | --pip     the same as tests build it, or as pip does
  package                   wheel and Galaxy tarball under target/packages
  release                   the same, but only if every long test has passed with this version
  venv                      ansible-core, Molecule and the linters under target/venv
  tidy                      the invariants that a look at the sources can decide
  faults [--write] [CELL…]  each step of each operation met by each fault, resumable: docs/crash-safety.md
  formation [--write]       the table of BENCHMARKS.md of clusters formed one by one and in waves
  bench [--write [ROUNDS]]  what a task costs by each way a module can come: BENCHMARKS.md
  soak [--rounds N] [--write]  form, add, rejoin, remove, reset, 50 times: what piles up, BENCHMARKS.md; resumable
  large [--write]           site.yml for up to 50 simulated nodes, and what each costs the controller: BENCHMARKS.md
  measure [--write]         durations and sizes, measured in the lab: BENCHMARKS.md
  measure --against COMMIT [ROUNDS]  site.yml of this checkout and of another commit in turn, step by step
";

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    unable::exit(run(&args))
}

fn run(args: &[String]) -> Result<()> {
    let (name, rest) = match args.split_first() {
        Some((name, rest)) => (name.as_str(), rest),
        None => ("help", args),
    };
    let project = Project::locate()?;
    match name {
        "build" => build::run(&project, rest),
        "docs" => reference::run(&project, rest),
        "stage" => stage::run(&project, rest),
        "package" => package::run(&project, rest),
        "venv" => venv::run(&project, rest),
        "test" => test::run(&project, rest),
        "layer" => test::run_one(&project, rest),
        "check" => check::run(&project, rest),
        "release" => release::run(&project, rest),
        "demo" => tool::for_lab().and_then(|()| proof::become_it(&project, args)),
        "tidy" => tidy::run(&project, rest),
        "acceptance" | "bench" | "exposure" | "faults" | "formation" | "lab" | "large" | "measure"
        | "soak" => proof::become_it(&project, args),
        "help" | "--help" | "-h" => {
            print!("{HELP}");
            Ok(())
        }
        _ => bail!("unknown command {name:?}\n\n{HELP}"),
    }
}
